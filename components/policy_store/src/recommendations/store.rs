//! `vivace_recommendations=<hash of the tenant>.json`.

use uuid::Uuid;
use vivace_shards::side;
use vivace_storage::{Storage, Version};

use super::list::List;
use crate::limits::ATTEMPTS;
use crate::object::{self, StoreError, Unreadable};
use crate::policies::Policies;
use crate::refusal::PolicyApiError;
use crate::write::pause;

/// At the root and with a `=`, like the history of policies.
fn key(tenant: &str) -> String {
    let hash = Uuid::new_v5(&Uuid::NAMESPACE_OID, tenant.as_bytes());
    format!("vivace_recommendations={}.json", hash.simple())
}

/// Without a version there is no object.
pub async fn read(storage: &Storage, tenant: &str) -> Result<(List, Option<Version>), StoreError> {
    let key = key(tenant);
    let Some((bytes, version)) = storage.get_versioned(&key).await? else {
        return Ok((List::new(tenant), None));
    };
    let list = match side::blocking(move || object::parse::<List>(&bytes)).await? {
        Ok(list) => list,
        Err(why @ Unreadable::Newer(_)) => return Err(StoreError::Unreadable { key, why }),
        Err(Unreadable::Damaged(why)) => {
            tracing::warn!(
                tenant,
                object = key,
                why,
                "failed to parse the sampling recommendations; dismissed ones may come back"
            );
            List::new(tenant)
        }
    };
    Ok((list, Some(version)))
}

impl Policies {
    /// Changes a tenant's list durably. `change` is called again if another writer was faster.
    pub(crate) async fn change_recommendations(
        &self,
        storage: &Storage,
        tenant: &str,
        change: impl Fn(&mut List) -> Result<(), PolicyApiError>,
    ) -> Result<List, PolicyApiError> {
        let _turn = self.0.writing.lock().await;
        for attempt in 0..ATTEMPTS {
            let (before, version) = read(storage, tenant).await?;
            let mut list = before.clone();
            change(&mut list)?;
            if list == before {
                return Ok(list);
            }
            let written = storage
                .put_if(&key(tenant), object::print(&list), version.as_ref())
                .await;
            let written = written.inspect_err(|_| self.0.metrics.failed_writes.inc());
            if written.map_err(StoreError::from)?.is_some() {
                return Ok(list);
            }
            pause(storage, attempt).await;
        }
        self.0.metrics.failed_writes.inc();
        Err(StoreError::Contended(key(tenant)).into())
    }
}
