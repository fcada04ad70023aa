//! Earlier versions of a tenant's set, in an object of its own.
//!
//! A version is archived before it is replaced, so the history holds only versions that were in force, and lacks none after a crash.

use serde::{Deserialize, Serialize};
use vivace_shards::side;
use vivace_storage::{Modification, ObjectVersion, Storage};

use crate::limits::VERSIONS;
use crate::object::{self, Entry, PolicyStoreError, RETRY, Revision};

#[derive(Serialize, Deserialize)]
struct History {
    tenant: String,
    lineage: String,
    /// Newest first.
    versions: Vec<Revision>,
}

fn key(tenant: &str) -> String {
    object::tenant_key("vivace_policies", tenant)
}

async fn read(
    storage: &Storage,
    tenant: &str,
    lineage: &str,
) -> Result<(Vec<Revision>, Option<ObjectVersion>), PolicyStoreError> {
    let key = key(tenant);
    let warn = |why: String| {
        tracing::warn!(
            tenant,
            object = key,
            error = why,
            "failed to parse the history of sampling policies; earlier versions cannot be restored"
        );
    };
    let (history, version) = object::read_replaceable::<History>(storage, &key, warn).await?;
    let history = history.filter(|history| history.lineage == lineage);
    let versions = history.map(|history| history.versions);
    Ok((versions.unwrap_or_default(), version))
}

/// The current version and those before it, newest first.
pub async fn list(
    storage: &Storage,
    tenant: &str,
    current: Entry,
) -> Result<Vec<Revision>, PolicyStoreError> {
    let (mut versions, _) = read(storage, tenant, &current.lineage).await?;
    versions.retain(|earlier| earlier.version < current.revision.version);
    versions.insert(0, current.revision);
    versions.truncate(VERSIONS);
    Ok(versions)
}

/// Adds the version that is about to be replaced.
pub async fn archive(
    storage: &Storage,
    tenant: &str,
    current: &Entry,
) -> Result<(), PolicyStoreError> {
    let add = async || -> Result<Modification<()>, PolicyStoreError> {
        let (mut versions, stored) = read(storage, tenant, &current.lineage).await?;
        if versions.contains(&current.revision) {
            return Ok(Modification::Unchanged(()));
        }
        versions.retain(|other| other.version != current.revision.version);
        versions.push(current.revision.clone());
        versions.sort_by_key(|revision| std::cmp::Reverse(revision.version));
        // After the object was restored from a backup, higher versions would crowd this one out.
        let newer = versions
            .iter()
            .take_while(|other| other.version > current.revision.version)
            .count();
        versions.drain(..newer.saturating_sub(VERSIONS));
        versions.truncate(newer.min(VERSIONS) + VERSIONS);
        let history = History {
            tenant: tenant.to_owned(),
            lineage: current.lineage.clone(),
            versions,
        };
        let bytes = side::blocking(move || object::print(&history)).await?;
        Ok(Modification::Changed((), bytes, stored))
    };
    let key = key(tenant);
    let modified = storage.modify_document(&key, RETRY, add).await?;
    modified.map_err(|error| PolicyStoreError::of_modification(key, error))
}
