//! `vivace_policies.json`: the current sets of all tenants.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use vivace_shards::side;

use crate::limits::ATTEMPTS;

/// At the root of the bucket. `vivace-config` reserves the name.
pub const KEY: &str = "vivace_policies.json";
/// Of this object and of the histories. It only grows when older releases must not write them any more.
pub const FORMAT: u64 = 1;

/// Why the policies could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error(transparent)]
    Storage(#[from] vivace_storage::Error),
    #[error(transparent)]
    Side(#[from] side::Error),
    #[error("cannot parse {key} in object storage: {why}")]
    Unreadable { key: String, why: Unreadable },
    #[error("failed to update {0}: other writers were faster {ATTEMPTS} times; retry")]
    Contended(String),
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
