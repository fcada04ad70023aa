//! The set that is in force for a tenant.

use serde::Serialize;
use serde_json::Value;
use uuid::Uuid;
use vivace_sampling::{Policy, PolicySet, Problem};
use vivace_shards::time::unix_nanos;
use xxhash_rust::xxh64::xxh64;

/// Where a tenant's set comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PolicySource {
    /// `adaptive_traces`, with `overrides.defaults.adaptive_traces`.
    Configuration,
    /// The tenant's entry in the overrides file, or that of `*`.
    Overrides,
    /// The HTTP API.
    Stored,
}

/// An active set.
#[derive(Debug)]
pub struct Effective {
    /// Every policy has an ID. Expired policies are still in it: see `Policy::mode_at`.
    pub set: PolicySet,
    /// Counts the tenant's writes through the API; 0 if there were none.
    pub version: u64,
    pub source: PolicySource,
    /// Of the settings, the policies and which of them have expired; not of version or source. Equal in all processes.
    pub fingerprint: u64,
}

impl Effective {
    /// `now` is in Unix seconds.
    pub(crate) fn new(set: PolicySet, source: PolicySource, now: u64) -> Self {
        let in_force = |policy: &Policy| Policy {
            mode: policy.mode_at(now),
            version_created_at: None,
            version_created_by: None,
            ..policy.clone()
        };
        let content = PolicySet {
            version: 0,
            policies: set.policies.iter().map(in_force).collect(),
            ..set.clone()
        };
        Self {
            fingerprint: hash(&content.to_value()),
            version: set.version,
            set,
            source,
        }
    }
}

/// Reads a stored or configured set. Policies of files get IDs from their names, so all processes agree on them.
pub(crate) fn parse(document: &Value, version: u64) -> Result<PolicySet, Vec<Problem>> {
    let mut set = PolicySet::from_value(document)?.set;
    set.version = version;
    for Policy { id, name, .. } in &mut set.policies {
        id.get_or_insert_with(|| Uuid::new_v5(&Uuid::NAMESPACE_OID, name.as_bytes()).to_string());
    }
    Ok(set)
}

pub(crate) fn hash(value: &Value) -> u64 {
    xxh64(value.to_string().as_bytes(), 0)
}

pub(crate) fn unix_seconds() -> u64 {
    unix_nanos() / 1_000_000_000
}
