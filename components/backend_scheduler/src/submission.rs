//! Operators ask for traces to be removed.

use std::rc::Rc;
use std::sync::Arc;

use uuid::Uuid;
use vivace_boxed::boxed;
use vivace_protocol::backend_work::Criteria;
use vivace_shards::breathe;

use crate::deps::CompactionOverrides;
use crate::deps::FoundTraces;
use crate::inner::{Inner, now};
use crate::jobs::{Job, Stage, Task, nanos};
use crate::limits::{BLOCKS_PER_BREATH, JOBS_PER_BREATH, TRACE_IDS};
use crate::redaction::batch::{AWAITS_LOG, Batch};
use crate::redaction::submit::{check, include, is_extended, overlaps};
use crate::state::State;
use crate::work_list::Trouble;
use crate::{Hiding, Repeat, Scheduler, SchedulerRefusal};

const EXTENDED_QUERY: &str = "a query with more than = on span and resource attributes";

/// A redaction that was accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Submitted {
    /// Empty if there is nothing to do.
    pub batch: String,
    /// Blocks that are looked at. Others may follow: those that are being compacted now.
    pub jobs: usize,
    /// The traces that match, if they were counted.
    pub traces: Option<usize>,
    /// Traces with maps or lists that the query's patterns could not be applied to. They are not removed.
    /// None: the scheduler has not looked inside maps and lists at all, as release 0.4 does not.
    pub unexamined: Option<usize>,
}

impl Scheduler {
    /// Removes traces from all blocks of a tenant, or only counts them. It is durable when this resolves, and done some time later.
    #[boxed]
    pub async fn redact(
        &self,
        tenant: &str,
        criteria: Criteria,
        dry_run: bool,
    ) -> Result<Submitted, SchedulerRefusal> {
        check(&criteria).map_err(SchedulerRefusal::Invalid)?;
        self.inner.wait_for_role().await;
        if !is_extended(&criteria) {
            return self.submit(tenant, criteria, dry_run, false).await;
        }
        let FoundTraces { ids, unexamined } = self.inner.find_traces(tenant, &criteria).await?;
        let traces = Some(ids.len());
        let submitted = match ids.len() {
            0 => Submitted::default(),
            1..=TRACE_IDS => {
                self.submit(tenant, Criteria::TraceIds(ids), dry_run, false)
                    .await?
            }
            count => {
                return Err(SchedulerRefusal::Invalid(format!(
                    "the query matches {count} traces, and nothing was removed: the limit for {EXTENDED_QUERY} is {TRACE_IDS}; narrow its time range"
                )));
            }
        };
        Ok(Submitted {
            traces,
            unexamined: Some(unexamined),
            ..submitted
        })
    }

    /// As [`Self::redact`], with the number of matching traces. A query or a dry run that matches none starts nothing, so a corrected one
    /// can follow at once. Trace IDs are redacted in any case: their spans may still arrive. The tenant's dry run, if any, is canceled.
    #[boxed]
    pub async fn count_and_redact(
        &self,
        tenant: &str,
        criteria: Criteria,
        dry_run: bool,
    ) -> Result<Submitted, SchedulerRefusal> {
        check(&criteria).map_err(SchedulerRefusal::Invalid)?;
        self.inner.wait_for_role().await;
        self.inner.check_open()?;
        self.inner.cancel_dry_run(tenant);
        if is_extended(&criteria) {
            if !dry_run {
                return self.redact(tenant, criteria, false).await;
            }
            let found = self.inner.find_traces(tenant, &criteria).await?;
            return Ok(Submitted {
                traces: Some(found.ids.len()),
                unexamined: Some(found.unexamined),
                ..Submitted::default()
            });
        }
        if !dry_run && matches!(criteria, Criteria::Query { .. }) {
            return self.submit(tenant, criteria, false, true).await;
        }
        // Hidden traces would not be counted.
        let is_stalled = self.inner.check_may_follow(tenant, &criteria)?;
        let traces = self.inner.deps.hider.count(tenant, &criteria).await;
        let submitted = match dry_run && (traces == Some(0) || (is_stalled && traces.is_some())) {
            true => Submitted::default(),
            false => match self.redact(tenant, criteria, dry_run).await {
                Err(SchedulerRefusal::NoBlocks { .. }) if traces == Some(0) => Submitted::default(),
                Err(SchedulerRefusal::NoBlocks { .. }) if dry_run && traces.is_some() => {
                    Submitted::default()
                }
                submitted => submitted?,
            },
        };
        Ok(Submitted {
            traces,
            ..submitted
        })
    }

    /// `needs_match`: start nothing if the query is known to match no trace.
    #[boxed]
    async fn submit(
        &self,
        tenant: &str,
        criteria: Criteria,
        dry_run: bool,
        needs_match: bool,
    ) -> Result<Submitted, SchedulerRefusal> {
        let inner = &*self.inner;
        inner.check_open()?;
        // Traces may be on their way to the first block.
        let (blocks, without) = match inner.blocks_to_redact(tenant, &criteria).await {
            Err(refused @ SchedulerRefusal::NoBlocks { .. }) if !dry_run => {
                (Vec::new(), Some(refused))
            }
            blocks => (blocks?, None),
        };
        inner.check_open()?;
        let criteria = Arc::new(criteria);
        let id: Arc<str> = crate::new_id().into();
        let tenant: Arc<str> = tenant.into();
        if dry_run {
            inner.check_no_redaction(&tenant)?;
        }
        inner.check_may_follow(&tenant, &criteria)?;
        {
            let state = &mut *inner.state.borrow_mut();
            let (id, tenant) = (Arc::clone(&id), Arc::clone(&tenant));
            let mut batch = Batch::new(id, tenant, Arc::clone(&criteria), dry_run, now());
            if let Some(mut stalled) = state.batches.remove(&batch.tenant) {
                batch.inherit(&mut stalled, &mut state.jobs);
                batch.predecessor = Some(Box::new(stalled));
            }
            state.batches.add(batch);
        }
        let _undo = Undo {
            inner,
            tenant: &tenant,
            batch: &id,
        };
        let has_blocks = without.is_none() || !inner.deps.blocklist.unreadable(&tenant).is_empty();
        let hiding = match dry_run {
            true => Hiding::default(),
            false => (inner.deps.hider.hide((&tenant, &id), &criteria, has_blocks)).await?,
        };
        let traces = hiding.matched.filter(|_| needs_match);
        if traces == Some(0) {
            return Ok(Submitted {
                traces,
                ..Submitted::default()
            });
        }
        if let Some(refused) = without.filter(|_| !hiding.may_exist) {
            return Err(refused);
        }
        let jobs = inner.begin_redaction(&tenant, &id, blocks, hiding.awaits_log);
        let jobs = jobs.await?;
        inner.write_redaction(&tenant, &id).await?;
        tracing::info!(
            msg = "redaction submitted",
            tenant = &*tenant,
            batch = &*id,
            jobs,
            dry_run
        );
        inner.ready.notify_waiters();
        Ok(Submitted {
            batch: id.to_string(),
            jobs,
            traces,
            unexamined: None,
        })
    }
}

impl Inner {
    /// Returns the traces of a query that workers may not be able to run.
    async fn find_traces(
        &self,
        tenant: &str,
        criteria: &Criteria,
    ) -> Result<FoundTraces, SchedulerRefusal> {
        self.check_open()?;
        if !self.deps.hider.can_hide(criteria) {
            return Err(SchedulerRefusal::Invalid(format!(
                "this scheduler has no ingest.kafka configured, so it cannot run {EXTENDED_QUERY}; search for the traces, and redact them by ID"
            )));
        }
        self.check_may_follow(tenant, criteria)?;
        self.deps.hider.find(tenant, criteria).await
    }

    /// Runs a redaction again, for the blocks that are not known to be clean.
    pub(crate) async fn repeat_redaction(&self, repeat: Repeat) -> Result<(), SchedulerRefusal> {
        let (tenant, id) = (&repeat.tenant, &repeat.batch);
        self.cancel_dry_run(tenant);
        self.check_no_redaction(tenant)?;
        let criteria = Arc::new(repeat.criteria);
        let mut batch = Batch::new(Arc::clone(id), Arc::clone(tenant), criteria, false, now());
        batch.seen = repeat.clean;
        self.state.borrow_mut().batches.add(batch);
        let _undo = Undo {
            inner: self,
            tenant,
            batch: id,
        };
        self.write_redaction(tenant, id).await
    }

    /// Its jobs change nothing, so those that workers are running may go on. Their reports are rejected.
    fn cancel_dry_run(&self, tenant: &str) {
        let state = &mut *self.state.borrow_mut();
        let batch = state.batches.get(tenant);
        if let Some(batch) = batch.filter(|batch| batch.dry_run && batch.is_durable) {
            let id = Arc::clone(&batch.id);
            tracing::info!(msg = "dry run canceled", tenant, batch = &*id);
            forget_batch(state, tenant, &id);
        }
    }

    /// Refuses a redaction while the tenant has another, unless that is stalled: workers remove all hidden traces, so the new one does
    /// the rest of its work. Returns whether there is such a one.
    fn check_may_follow(
        &self,
        tenant: &str,
        criteria: &Criteria,
    ) -> Result<bool, SchedulerRefusal> {
        let (state, hider) = (self.state.borrow(), &self.deps.hider);
        match state.batches.get(tenant) {
            Some(batch)
                if batch.is_stalled(&state.jobs)
                    && hider.can_hide(&batch.criteria)
                    && hider.can_hide(criteria) =>
            {
                Ok(true)
            }
            _ => self.check_no_redaction(tenant).map(|()| false),
        }
    }

    fn check_no_redaction(&self, tenant: &str) -> Result<(), SchedulerRefusal> {
        match self.state.borrow().batches.get(tenant) {
            None => Ok(()),
            Some(batch) => Err(SchedulerRefusal::UnderRedaction {
                tenant: tenant.to_owned(),
                batch: batch.id.to_string(),
            }),
        }
    }

    /// The blocks that may have what is looked for.
    async fn blocks_to_redact(
        &self,
        tenant: &str,
        criteria: &Criteria,
    ) -> Result<Vec<Uuid>, SchedulerRefusal> {
        let not_now = |why| {
            Err(SchedulerRefusal::NotNow {
                tenant: tenant.to_owned(),
                why,
            })
        };
        if CompactionOverrides::of(&self.deps.limits, tenant).compaction_disabled {
            return not_now("compaction is disabled for it");
        }
        if self.deps.tenants().is_none() {
            return not_now("the blocklist has not been polled yet; submit again in a minute");
        }
        let live = self.deps.blocklist.for_queries(tenant).live;
        let mut blocks = Vec::new();
        for some in live.chunks(BLOCKS_PER_BREATH) {
            {
                let state = self.state.borrow();
                let holders = some.iter();
                let mut holders =
                    holders.filter_map(|meta| state.jobs.holder(tenant, &meta.block_id));
                let redacted = |job: &Job| {
                    job.stage == Stage::Succeeded && matches!(job.task, Task::Redaction { .. })
                };
                let running = state.batches.get(tenant).filter(|batch| !batch.dry_run);
                if running.is_none_or(|batch| batch.is_stalled(&state.jobs))
                    && holders.any(redacted)
                {
                    return not_now(
                        "the output blocks of its last redaction are not in the blocklist yet; submit again in a few minutes",
                    );
                }
            }
            let wanted = some.iter().filter(|meta| overlaps(meta, criteria));
            blocks.extend(wanted.map(|meta| meta.block_id));
            breathe().await;
        }
        if blocks.is_empty() {
            return Err(SchedulerRefusal::NoBlocks {
                tenant: tenant.to_owned(),
                in_window: !live.is_empty(),
            });
        }
        Ok(blocks)
    }

    /// Makes a job for each block that is not being compacted.
    async fn begin_redaction(
        &self,
        tenant: &Arc<str>,
        id: &Arc<str>,
        blocks: Vec<Uuid>,
        awaits_log: bool,
    ) -> Result<usize, SchedulerRefusal> {
        let mut count = 0;
        for some in blocks.chunks(JOBS_PER_BREATH) {
            {
                let state = &mut *self.state.borrow_mut();
                let batch = state.batches.get_mut(tenant);
                let Some(batch) = batch.filter(|batch| batch.id == *id) else {
                    return Err(self.lost());
                };
                for block in some {
                    count += usize::from(include(batch, &mut state.jobs, *block, now()));
                }
            }
            breathe().await;
        }
        let mut state = self.state.borrow_mut();
        let batch = state.batches.get_mut(tenant);
        let Some(batch) = batch.filter(|batch| batch.id == *id) else {
            return Err(self.lost());
        };
        if batch.dry_run {
            // It tells of what is there now.
            batch.skipped.clear();
            if count == 0 {
                return Err(SchedulerRefusal::NotNow {
                    tenant: tenant.to_string(),
                    why: "all of its blocks are being compacted; submit again in a few minutes",
                });
            }
        }
        if awaits_log {
            batch.quiet_until = AWAITS_LOG;
        }
        let delay = &self.config.settings.provider.redaction.rescan_delay;
        batch.rescan_at = now().saturating_add(nanos(delay.as_std()));
        Ok(count)
    }

    fn lost(&self) -> SchedulerRefusal {
        let why = "the lease was lost".to_owned();
        let standing_by = self.check_open().err();
        standing_by.unwrap_or(SchedulerRefusal::NotDurable { why })
    }

    async fn write_redaction(&self, tenant: &str, id: &str) -> Result<(), SchedulerRefusal> {
        let held = self.held.borrow().as_ref().map(Rc::clone);
        let Some(held) = held else {
            return Err(self.lost());
        };
        let written = self.write_work(&held).await;
        written.map_err(|trouble| match trouble {
            Trouble::Raced => self.lost(),
            Trouble::Store(error) => SchedulerRefusal::NotDurable {
                why: error.to_string(),
            },
        })?;
        // It is gone if the lease was lost in the meantime; whoever has it knows the redaction.
        let state = &mut *self.state.borrow_mut();
        if let Some(batch) = state.batches.get_mut(tenant)
            && &*batch.id == id
        {
            batch.is_durable = true;
            if let Some(stalled) = batch.predecessor.take() {
                let earlier = Arc::clone(&stalled.id);
                tracing::info!(
                    tenant,
                    batch = id,
                    earlier = &*earlier,
                    "a redaction has taken over the remaining blocks of a stalled one"
                );
                self.deps
                    .hider
                    .finish(&earlier, stalled.into_examined(&state.jobs));
            }
        }
        Ok(())
    }
}

/// Forgets a redaction that was given up before it was durable.
struct Undo<'a> {
    inner: &'a Inner,
    tenant: &'a Arc<str>,
    batch: &'a Arc<str>,
}

impl Drop for Undo<'_> {
    fn drop(&mut self) {
        let state = &mut *self.inner.state.borrow_mut();
        let batch = state.batches.get(self.tenant);
        let is_done = batch.is_none_or(|batch| batch.id != *self.batch || batch.is_durable);
        if !is_done {
            forget_batch(state, self.tenant, self.batch);
        }
    }
}

/// Removes all its jobs too: another redaction would skip the blocks that they hold. A stalled one that it has taken over goes on.
fn forget_batch(state: &mut State, tenant: &str, id: &Arc<str>) {
    if let Some(mut batch) = state.batches.remove(tenant)
        && let Some(mut stalled) = batch.predecessor.take()
    {
        stalled.inherit(&mut batch, &mut state.jobs);
        state.batches.add(*stalled);
    }
    let ours = |job: &&Job| matches!(&job.task, Task::Redaction { batch, .. } if batch == id);
    let jobs = state.jobs.iter().filter(ours);
    let jobs: Vec<String> = jobs.map(|job| job.id.clone()).collect();
    for job in jobs {
        state.jobs.forget(&job);
    }
}
