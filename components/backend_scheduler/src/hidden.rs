//! Traces that are being removed: hidden from the acknowledgement on, until they are in no block and no file of the ingest log.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use uuid::Uuid;
use vivace_messages::{Message, TraceSourceError};
use vivace_model::TraceId;
use vivace_protocol::internal::TraceSet;
use vivace_query_frontend_io::ShardQueries;
use vivace_redaction::{RunningRedaction, VALID_FOR};
use vivace_shards::BoxError;
use vivace_shards::peer::Peers;
use vivace_shards::time::{Instant, sleep, timeout};
use vivace_storage::Blocklist;

use crate::{Criteria, Hiding, SchedulerContext, SchedulerRefusal, TraceHider};

/// How long traces are counted. A redaction goes on without the count.
const COUNT_PATIENCE: Duration = Duration::from_secs(20);

pub(crate) struct HiddenTraces {
    context: SchedulerContext,
    queries: ShardQueries,
    /// None: the ingest log is at Kafka, which deletes records by their age.
    shards: Option<Peers<Message>>,
    /// Files of the ingest log are being overwritten.
    is_erasing: Cell<bool>,
    /// By batch: how far the ingest log had its traces once no sampler could forward them any more.
    forwarded: RefCell<BTreeMap<String, RunningRedaction>>,
    /// By batch: the fresh blocks that there were when its traces had left the ingest log.
    fresh: RefCell<BTreeMap<String, BTreeSet<Uuid>>>,
    /// By batch: since when only live stores may have its traces.
    finished: RefCell<BTreeMap<String, Instant>>,
}

impl HiddenTraces {
    pub fn new(
        context: SchedulerContext,
        queries: ShardQueries,
        shards: Option<Peers<Message>>,
    ) -> Self {
        Self {
            context,
            queries,
            shards,
            is_erasing: Cell::new(false),
            forwarded: RefCell::default(),
            fresh: RefCell::default(),
            finished: RefCell::default(),
        }
    }

    /// Whether this process can search live data and blocks.
    fn can_search(&self) -> bool {
        self.shards.is_some() || !self.context.limits.config().ingest.kafka.topic.is_empty()
    }

    fn has_live_stores(&self) -> bool {
        self.shards.is_none() && self.can_search()
    }

    /// Whether the live stores of a cluster have released the spans of a finished redaction. Until then a lookup by ID would find them: they
    /// keep committed records for `complete_block_timeout`, and with them those that came up to as long before.
    fn is_past_live_stores(&self, batch: &str) -> bool {
        let stay = self
            .context
            .limits
            .config()
            .live_store
            .complete_block_timeout
            .as_std();
        let mut finished = self.finished.borrow_mut();
        let since = finished
            .entry(batch.to_owned())
            .or_insert_with(Instant::now);
        !self.has_live_stores() || since.elapsed() >= stay.saturating_mul(2)
    }

    /// The traces to hide, and how far the ingest log has spans of theirs. True: that is not known yet.
    async fn to_redact(
        &self,
        tenant: &str,
        criteria: &Criteria,
    ) -> Result<(RunningRedaction, bool), SchedulerRefusal> {
        let unreadable = self.context.blocklist.unreadable(tenant);
        if !unreadable.is_empty() {
            tracing::warn!(
                tenant,
                blocks = ?unreadable,
                "the redaction skips blocks whose meta is damaged; submit it again if they are repaired"
            );
        }
        let mut listed = RunningRedaction::default();
        if let Criteria::TraceIds(ids) = criteria {
            listed.traces.extend(ids.iter().map(|id| TraceId(*id)));
        }
        if !self.can_search() {
            tracing::warn!(
                tenant,
                "ingest.kafka is not configured, so the redaction covers only the blocks in the bucket; spans that are still in Kafka or in live stores are not removed"
            );
            // Nobody here can run a query over all blocks: each worker runs it on the block that it rewrites.
            return Ok((listed, false));
        }
        let why = match self.queries.to_redact(tenant, criteria).await {
            Ok(found) => return Ok((found, false)),
            Err(TraceSourceError::Failed(why) | TraceSourceError::Damaged { cause: why, .. }) => {
                return Err(SchedulerRefusal::SearchFailed { why });
            }
            Err(error) => error.to_string(),
        };
        if self.shards.is_some() || listed.traces.is_empty() {
            return Err(SchedulerRefusal::SearchUnavailable { why });
        }
        // No commit reaches this offset, and an empty `until` would count as covered.
        listed.until.insert(0, u64::MAX);
        listed.log = self.context.query_blocklist.for_queries(tenant).commits.log;
        Ok((listed, true))
    }

    /// The blocks that queries see, and that no job can be made for yet.
    fn fresh_blocks(&self, tenant: &str) -> BTreeSet<Uuid> {
        let ids = |list: &Blocklist| -> BTreeSet<Uuid> {
            list.for_queries(tenant)
                .live
                .iter()
                .map(|meta| meta.block_id)
                .collect()
        };
        match Arc::ptr_eq(&self.context.query_blocklist, &self.context.blocklist) {
            true => BTreeSet::new(),
            false => &ids(&self.context.query_blocklist) - &ids(&self.context.blocklist),
        }
    }

    /// Whether no sampler can bring the traces back, and what samplers have forwarded of them has left the ingest log.
    async fn is_past_samplers(
        &self,
        tenant: &str,
        redaction: &RunningRedaction,
    ) -> Result<bool, BoxError> {
        let Some(samplers) = self.queries.samplers_of(tenant) else {
            return Ok(true);
        };
        if !self.forwarded.borrow().contains_key(&redaction.batch) {
            if !samplers.forget(tenant, &redaction.batch).await? {
                return Ok(false);
            }
            let ids = Criteria::TraceIds(redaction.traces.iter().map(|id| id.0).collect());
            let live = self.queries.to_redact(tenant, &ids).await?;
            self.forwarded
                .borrow_mut()
                .insert(redaction.batch.clone(), live);
        }
        let commits = self.context.blocklist.for_queries(tenant).commits;
        let forwarded = self.forwarded.borrow();
        Ok(forwarded
            .get(&redaction.batch)
            .is_some_and(|live| live.is_in_blocks(&commits)))
    }

    /// Overwrites what the ingest log and the adaptive log had. True: it is done.
    async fn erase(&self) -> Result<bool, BoxError> {
        let Some(shards) = &self.shards else {
            return Ok(true);
        };
        let begin = !self.is_erasing.replace(true);
        let asked = (0..shards.count())
            .map(|shard| shards.ask(shard, |reply| Message::Erase { begin, reply }));
        let mut erased = try_join_all(asked).await?;
        if let Some(samplers) = self.queries.samplers() {
            erased.push(samplers.erase(begin).await?);
        }
        let is_done = erased.into_iter().all(|erased| erased);
        self.is_erasing.set(!is_done);
        Ok(is_done)
    }
}

impl TraceHider for HiddenTraces {
    fn count<'a>(
        &'a self,
        tenant: &'a str,
        criteria: &'a Criteria,
    ) -> LocalBoxFuture<'a, Option<usize>> {
        async move {
            if !self.can_search() {
                return None;
            }
            let count = self.queries.count_to_redact(tenant, criteria);
            let why = match timeout(COUNT_PATIENCE, count).await {
                Ok(Ok(count)) => return Some(count),
                Ok(Err(error)) => error.to_string(),
                Err(_) => format!("the search took longer than {COUNT_PATIENCE:?}"),
            };
            tracing::warn!(tenant, why, "failed to count the traces of a redaction");
            None
        }
        .boxed_local()
    }

    fn hide<'a>(
        &'a self,
        tenant: &'a str,
        batch: &'a str,
        criteria: &'a Criteria,
    ) -> LocalBoxFuture<'a, Result<Hiding, SchedulerRefusal>> {
        async move {
            let (mut found, awaits_log) = self.to_redact(tenant, criteria).await?;
            let has_searched = self.can_search() && matches!(criteria, Criteria::Query { .. });
            let hiding = Hiding {
                matched: has_searched.then_some(found.traces.len()),
                is_live: !found.until.is_empty()
                    || !self.fresh_blocks(tenant).is_empty()
                    || self.queries.samplers_of(tenant).is_some(),
                awaits_log,
            };
            if hiding.matched == Some(0) {
                return Ok(hiding);
            }
            // The redaction that this one replaces may still wait for samplers or live stores.
            if (self.queries.samplers_of(tenant).is_some() || self.has_live_stores())
                && let Some(earlier) = self.context.redactions.all().get(tenant)
            {
                found.traces.extend(earlier.traces.iter().copied());
            }
            let redaction = Arc::new(RunningRedaction {
                batch: batch.to_owned(),
                ..found
            });
            let changed = vivace_redaction::change(&self.context.storage, |all| {
                all.insert(tenant.to_owned(), Arc::clone(&redaction));
            });
            let changed = changed
                .await
                .map_err(|error| SchedulerRefusal::NotDurable {
                    why: error.to_string(),
                })?;
            self.context.redactions.replace(changed);
            if self.shards.is_none() {
                // From then on nobody answers who does not know of it.
                sleep(VALID_FOR).await;
            }
            Ok(hiding)
        }
        .boxed_local()
    }

    fn cover_log<'a>(&'a self, tenant: &'a str) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move {
            let Some(pending) = self.context.redactions.of(tenant)? else {
                return Ok(());
            };
            let ids = Criteria::TraceIds(pending.traces.iter().map(|id| id.0).collect());
            let covered = Arc::new(RunningRedaction {
                batch: pending.batch.clone(),
                ..self.queries.to_redact(tenant, &ids).await?
            });
            let changed = vivace_redaction::change(&self.context.storage, |all| {
                if let Some(one) = all.get_mut(tenant).filter(|one| one.batch == covered.batch) {
                    *one = Arc::clone(&covered);
                }
            });
            self.context.redactions.replace(changed.await?);
            Ok(())
        }
        .boxed_local()
    }

    fn is_in_blocks(&self, tenant: &str) -> bool {
        let Ok(redaction) = self.context.redactions.of(tenant) else {
            return false;
        };
        let Some(redaction) = redaction else {
            return true;
        };
        let listed = &self.context.query_blocklist;
        if !listed.is_complete() || !redaction.is_in_blocks(&listed.for_queries(tenant).commits) {
            return false;
        }
        // Later blocks are built without the traces.
        let (fresh, mut awaited) = (self.fresh_blocks(tenant), self.fresh.borrow_mut());
        let awaited = awaited
            .entry(redaction.batch.clone())
            .or_insert_with(|| fresh.clone());
        awaited.is_disjoint(&fresh)
    }

    fn keep<'a>(&'a self, batches: &'a [String]) -> LocalBoxFuture<'a, Result<(), BoxError>> {
        async move {
            let all = self.context.redactions.all();
            let is_pending = |batch: &String| all.values().any(|one| one.batch == *batch);
            self.forwarded
                .borrow_mut()
                .retain(|batch, _| is_pending(batch));
            self.fresh.borrow_mut().retain(|batch, _| is_pending(batch));
            self.finished
                .borrow_mut()
                .retain(|batch, _| is_pending(batch));
            let (mut staying, mut failure) = (batches.to_vec(), None);
            for (tenant, one) in &all {
                if !batches.contains(&one.batch) && !one.traces.is_empty() {
                    match self.is_past_samplers(tenant, one).await {
                        Ok(true) if self.is_past_live_stores(&one.batch) => continue,
                        Ok(_) => {}
                        Err(error) => failure = Some(error),
                    }
                    staying.push(one.batch.clone());
                }
            }
            let outcome = failure.map_or(Ok(()), Err);
            // Not one that was begun while samplers were asked.
            let goes =
                |one: &RunningRedaction| is_pending(&one.batch) && !staying.contains(&one.batch);
            if !all.values().any(|one| goes(one)) {
                return outcome;
            }
            if all.values().any(|one| goes(one) && !one.traces.is_empty()) {
                // Nobody has them any more, but for the files.
                let changed = vivace_redaction::change(&self.context.storage, |all| {
                    for one in all.values_mut().filter(|one| goes(one)) {
                        *one = Arc::new(RunningRedaction {
                            batch: one.batch.clone(),
                            until: one.until.clone(),
                            log: one.log,
                            traces: TraceSet::default(),
                        });
                    }
                });
                self.context.redactions.replace(changed.await?);
                self.is_erasing.set(false);
            }
            if self.erase().await? {
                let changed = vivace_redaction::change(&self.context.storage, |all| {
                    all.retain(|_, one| !goes(one));
                });
                self.context.redactions.replace(changed.await?);
            }
            outcome
        }
        .boxed_local()
    }
}
