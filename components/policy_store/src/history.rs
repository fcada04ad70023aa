//! Earlier versions of a tenant's set, in an object of its own.
//!
//! A version is archived before it is replaced, so the history holds only versions that were in force, and lacks none after a crash.

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use vivace_shards::side;
use vivace_storage::{Storage, Version};

use crate::limits::{ATTEMPTS, VERSIONS};
use crate::object::{self, Entry, Revision, StoreError, Unreadable};
use crate::write::pause;

#[derive(Serialize, Deserialize)]
struct History {
    tenant: String,
    lineage: String,
    /// Newest first.
    versions: Vec<Revision>,
}

/// At the root, since a folder would be taken for a tenant. No tenant has a `=`; the hash suits every store and file system.
fn key(tenant: &str) -> String {
    let hash = Uuid::new_v5(&Uuid::NAMESPACE_OID, tenant.as_bytes());
    format!("vivace_policies={}.json", hash.simple())
}

async fn read(
    storage: &Storage,
    tenant: &str,
    lineage: &str,
) -> Result<(Vec<Revision>, Option<Version>), StoreError> {
    let key = key(tenant);
    let Some((bytes, version)) = storage.get_versioned(&key).await? else {
        return Ok((Vec::new(), None));
    };
    let versions = match side::blocking(move || object::parse::<History>(&bytes)).await? {
        Ok(history) if history.lineage == lineage => history.versions,
        Ok(_) => Vec::new(),
        Err(why @ Unreadable::Newer(_)) => return Err(StoreError::Unreadable { key, why }),
        Err(Unreadable::Damaged(why)) => {
            tracing::warn!(
                tenant,
                object = key,
                why,
                "failed to parse the history of sampling policies; earlier versions cannot be restored"
            );
            Vec::new()
        }
    };
    Ok((versions, Some(version)))
}

/// The current version and those before it, newest first.
pub async fn list(
    storage: &Storage,
    tenant: &str,
    current: Entry,
) -> Result<Vec<Revision>, StoreError> {
    let (mut versions, _) = read(storage, tenant, &current.lineage).await?;
    versions.retain(|earlier| earlier.version < current.revision.version);
    versions.insert(0, current.revision);
    versions.truncate(VERSIONS);
    Ok(versions)
}

/// Adds the version that is about to be replaced.
pub async fn archive(storage: &Storage, tenant: &str, current: &Entry) -> Result<(), StoreError> {
    for attempt in 0..ATTEMPTS {
        let (mut versions, stored) = read(storage, tenant, &current.lineage).await?;
        if versions.contains(&current.revision) {
            return Ok(());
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
        if storage
            .put_if(&key(tenant), bytes, stored.as_ref())
            .await?
            .is_some()
        {
            return Ok(());
        }
        pause(storage, attempt).await;
    }
    Err(StoreError::Contended(key(tenant)))
}
