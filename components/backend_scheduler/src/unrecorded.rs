//! Retention while the store is full.
//!
//! No lease can be written then, and so no job recorded, but only retention makes room. It needs neither: marking and deleting old blocks
//! does no harm when it is done twice, or by two workers at once.

use std::cell::RefCell;
use std::collections::BTreeMap;

use vivace_protocol::backend_work::{Assigned, Work};
use vivace_shards::time::Instant;

use crate::deps::CompactionOverrides;
use crate::inner::Inner;
use crate::limits::RETENTION_WHEN_FULL;

/// How the ids of these jobs begin.
const PREFIX: &str = "unrecorded-";

/// When tenants have had such a job.
#[derive(Default)]
pub(crate) struct Unrecorded(RefCell<BTreeMap<String, Instant>>);

pub(crate) fn is_unrecorded(job: &str) -> bool {
    job.starts_with(PREFIX)
}

impl Inner {
    /// None: the store has room, or no tenant's turn has come.
    pub(crate) fn unrecorded_retention(&self) -> Option<Assigned> {
        if !self.deps.store.is_full() {
            return None;
        }
        let interval = self.config.settings.provider.retention.interval.as_std();
        let mut recent = self.unrecorded.0.borrow_mut();
        recent.retain(|_, at| at.elapsed() < interval.min(RETENTION_WHEN_FULL));
        let is_due = |tenant: &String| {
            !recent.contains_key(tenant)
                && !CompactionOverrides::of(&self.deps.limits, tenant).compaction_disabled
        };
        let tenant = self.deps.tenants()?.into_iter().find(is_due)?;
        tracing::warn!(
            tenant,
            "the store is full; running retention without the lease. Compaction and redaction resume when there is space"
        );
        recent.insert(tenant.clone(), Instant::now());
        Some(Assigned {
            id: format!("{PREFIX}{}", crate::new_id()),
            tenant,
            work: Work::Retention,
        })
    }
}
