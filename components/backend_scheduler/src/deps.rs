//! What the scheduler reads and writes: the blocklist, the overrides, the bucket and the pending redactions.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use vivace_protocol::backend_work::Criteria;
use vivace_shards::BoxError;
use vivace_storage::Blocklist;
use vivace_tenants::ShardLimits;

use crate::{SchedulerRefusal, SchedulerStore};

/// What a tenant's overrides say about its blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionOverrides {
    /// `compaction.compaction_window`; zero: that of the scheduler's configuration.
    pub compaction_window: Duration,
    /// `compaction.compaction_disabled`; it stops retention, too.
    pub compaction_disabled: bool,
}

impl CompactionOverrides {
    /// Returns a tenant's current overrides.
    pub fn of(limits: &ShardLimits, tenant: &str) -> Self {
        let limits = limits.of(tenant);
        let compaction = &limits.limits.compaction;
        Self {
            compaction_window: compaction.compaction_window.as_std(),
            compaction_disabled: compaction.compaction_disabled,
        }
    }
}

/// What [`TraceHider::hide`] has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hiding {
    /// Traces that match the query. None for trace IDs, and where only workers run the query.
    pub matched: Option<usize>,
    /// Some of their spans may not be in blocks yet.
    pub is_live: bool,
    /// The end of the ingest log is not known: the redaction must not finish before [`TraceHider::cover_log`] has succeeded.
    pub awaits_log: bool,
}

/// Hides the traces of a redaction from all queries until they are removed.
///
/// A trait, because the real one needs a query frontend, live stores and Kafka: the scheduler's tests set the number of matches and
/// Kafka's outages directly.
pub trait TraceHider {
    /// How many of the traces that are asked for exist. None: that cannot be found out now.
    fn count<'a>(
        &'a self,
        tenant: &'a str,
        criteria: &'a Criteria,
    ) -> LocalBoxFuture<'a, Option<usize>>;

    /// Hides the traces that are asked for. It is durable when this resolves.
    fn hide<'a>(
        &'a self,
        tenant: &'a str,
        batch: &'a str,
        criteria: &'a Criteria,
    ) -> LocalBoxFuture<'a, Result<Hiding, SchedulerRefusal>>;

    /// Records durably how far the ingest log may have spans of a tenant's hidden traces.
    fn cover_log<'a>(&'a self, tenant: &'a str) -> LocalBoxFuture<'a, Result<(), BoxError>>;

    /// Whether all spans that a tenant's redaction has to remove are in blocks that are listed.
    fn is_in_blocks(&self, tenant: &str) -> bool;

    /// These redactions are under way; what others have hidden is removed from all blocks. Called again and again.
    fn keep<'a>(&'a self, batches: &'a [String]) -> LocalBoxFuture<'a, Result<(), BoxError>>;
}

/// What the scheduler is connected to.
#[derive(Clone)]
pub struct SchedulerDeps {
    pub blocklist: Arc<Blocklist>,
    pub limits: Rc<ShardLimits>,
    pub store: Rc<SchedulerStore>,
    pub hider: Rc<dyn TraceHider>,
}

impl SchedulerDeps {
    /// Returns all tenants that have blocks, compacted ones included. None: the first poll has not finished.
    pub(crate) fn tenants(&self) -> Option<Vec<String>> {
        let list = &self.blocklist;
        list.is_complete().then(|| list.tenants())
    }
}
