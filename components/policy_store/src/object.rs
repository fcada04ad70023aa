//! `vivace_policies.json`: the current sets of all tenants.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use uuid::Uuid;
use vivace_shards::{rand, side};
use vivace_storage::{ConflictRetry, ModifyError, ObjectVersion, Storage};

use crate::limits::{ATTEMPTS, RETRY_PAUSE};

/// At the root of the bucket. `vivace-config` reserves the name.
pub const KEY: &str = "vivace_policies.json";
/// Of this object and of the histories. It only grows when older releases must not write them any more.
pub const FORMAT: u64 = 1;

/// The pause is random, grows with the attempts, and is no shorter than the store wants between two writes.
pub const RETRY: ConflictRetry = ConflictRetry {
    attempts: ATTEMPTS,
    pause: |storage, attempt| {
        let most = RETRY_PAUSE * (attempt + 1) / ATTEMPTS;
        storage.write_interval() + most.mul_f64(rand::below(1000) as f64 / 1000.0)
    },
};

/// Why the policies could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum PolicyStoreError {
    #[error(transparent)]
    Storage(#[from] vivace_storage::Error),
    #[error(transparent)]
    Side(#[from] side::Error),
    #[error("cannot parse {key} in object storage: {why}")]
    Unreadable { key: String, why: Unreadable },
    #[error("failed to update {0}: other writers were faster {ATTEMPTS} times; retry")]
    Contended(String),
}

impl PolicyStoreError {
    pub(crate) fn of_modification(key: String, error: ModifyError) -> Self {
        match error {
            ModifyError::Write(error) => Self::Storage(error),
            ModifyError::Contended => Self::Contended(key),
        }
    }
}

/// Why an object cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("{0}; restore or delete the object")]
    Damaged(String),
    #[error("it has format {0} of a newer release, and this one reads format {FORMAT}")]
    Newer(u64),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Object {
    /// Grows with each write.
    pub serial: u64,
    #[serde(default)]
    pub sampled: Sampled,
    /// Each is parsed by itself, as an [`Entry`], so that a bad one harms only its tenant.
    pub tenants: BTreeMap<String, Value>,
    /// Fields of newer releases, which are written back.
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

/// One version of a tenant's set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Revision {
    pub version: u64,
    pub created_at: String,
    /// None: the stored set was deleted, and the overrides or the configuration apply.
    #[serde(deserialize_with = "Option::deserialize")]
    pub set: Option<Value>,
}

/// A tenant that has used the API.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Entry {
    #[serde(flatten)]
    pub revision: Revision,
    /// Random. It tells this tenant's history from one that was left when the object was deleted.
    pub lineage: String,
    /// IDs of the last writes, oldest first.
    #[serde(default)]
    pub writes: Vec<String>,
}

/// The tenants that have had active policies at some time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sampled {
    #[serde(default)]
    pub tenants: BTreeSet<String>,
    /// Some once the default set has been active: it has applied to every tenant but these.
    #[serde(default)]
    pub all_but: Option<BTreeSet<String>>,
}

impl Sampled {
    pub fn contains(&self, tenant: &str) -> bool {
        let all_but = self.all_but.as_ref();
        self.tenants.contains(tenant) || all_but.is_some_and(|exempt| !exempt.contains(tenant))
    }

    pub fn extend(&mut self, other: &Self) {
        self.tenants.extend(other.tenants.iter().cloned());
        match (&mut self.all_but, &other.all_but) {
            (Some(exempt), Some(other)) => exempt.retain(|tenant| other.contains(tenant)),
            (None, other) => self.all_but.clone_from(other),
            (Some(_), None) => {}
        }
    }
}

impl Object {
    /// None if the tenant has never used the API, or if its entry is damaged.
    pub fn entry(&self, tenant: &str) -> Option<Entry> {
        Entry::deserialize(self.tenants.get(tenant)?).ok()
    }

    /// The tenant's version, and its stored set if it has one. A damaged entry gives something that is no valid set.
    pub fn set(&self, tenant: &str) -> (u64, Option<&Value>) {
        static DAMAGED: Value = Value::Bool(false);
        let Some(entry) = self.tenants.get(tenant) else {
            return (0, None);
        };
        let set = entry.get("set").unwrap_or(&DAMAGED);
        (
            entry["version"].as_u64().unwrap_or(0),
            Some(set).filter(|set| !set.is_null()),
        )
    }
}

/// Of a tenant's own object. At the root, since a folder would be taken for a tenant. No tenant has a `=`; the hash suits every store
/// and file system.
pub fn tenant_key(name: &str, tenant: &str) -> String {
    let hash = Uuid::new_v5(&Uuid::NAMESPACE_OID, tenant.as_bytes());
    format!("{name}={}.json", hash.simple())
}

/// Reads an object that may be replaced if it is damaged: that is passed to `on_damage`, and gives a version without content.
pub async fn read_replaceable<T: DeserializeOwned + Send + 'static>(
    storage: &Storage,
    key: &str,
    on_damage: impl FnOnce(String),
) -> Result<(Option<T>, Option<ObjectVersion>), PolicyStoreError> {
    let read = storage.read_document::<_, PolicyStoreError>(key, |bytes| parse::<T>(&bytes));
    match read.await? {
        None => Ok((None, None)),
        Some((Ok(content), version)) => Ok((Some(content), Some(version))),
        Some((Err(Unreadable::Damaged(why)), version)) => {
            on_damage(why);
            Ok((None, Some(version)))
        }
        Some((Err(why @ Unreadable::Newer(_)), _)) => Err(PolicyStoreError::Unreadable {
            key: key.to_owned(),
            why,
        }),
    }
}

/// Reads an object that [`print`] has written.
pub fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Unreadable> {
    let damaged = |error: serde_json::Error| Unreadable::Damaged(error.to_string());
    let mut fields: Map<String, Value> = serde_json::from_slice(bytes).map_err(damaged)?;
    match fields.remove("format").and_then(|format| format.as_u64()) {
        Some(FORMAT) => serde_json::from_value(fields.into()).map_err(damaged),
        Some(newer) if newer > FORMAT => Err(Unreadable::Newer(newer)),
        _ => Err(Unreadable::Damaged("it has no format version".to_owned())),
    }
}

/// The content with the format version in front.
pub fn print(content: &impl Serialize) -> Bytes {
    #[derive(Serialize)]
    struct Versioned<'a, T> {
        format: u64,
        #[serde(flatten)]
        content: &'a T,
    }
    let versioned = Versioned {
        format: FORMAT,
        content,
    };
    // Invariant: the contents are structs of numbers, strings and JSON values, which always serialize.
    serde_json::to_vec(&versioned)
        .expect("plain data serializes")
        .into()
}
