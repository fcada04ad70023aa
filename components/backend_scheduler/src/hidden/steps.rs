//! The steps of a redaction beside its jobs: the barrier before `redaction done`, and the verification after it.
//!
//! Each step waits for a position or checks blocks, and can be repeated. A scheduler that has just acquired the lease begins with a new
//! barrier, since a later one is always safe.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;
use vivace_redaction::{Barrier, Document, Released, RunningRedaction, tombstones};
use vivace_shards::time::{Instant, unix_nanos};

use super::HiddenTraces;
use super::log::{IngestLog, IsServed};
use super::waits::{Awaited, Cause};
use crate::limits::{REPEATS_MOST, TRACE_IDS};
use crate::{Criteria, Repeat};

/// The last check of a tenant's blocks lets other redactions go on after this time.
const VERIFICATION_SLICE: Duration = Duration::from_secs(10);

/// How far a redaction is, as the holder of the lease knows it.
#[derive(Default)]
pub(super) struct Progress {
    pub batch: String,
    pub barrier: Option<Barrier>,
    /// Blocks of the log below the barrier that the scheduler's own list lacked. None: the barrier has not passed.
    unlisted: Option<BTreeSet<Uuid>>,
    /// The scheduler's own list has them all.
    is_listed: bool,
    is_past_samplers: bool,
    /// Blocks without the traces.
    clean: HashSet<Uuid>,
    /// Times that it was done.
    runs: u32,
}

impl Progress {
    pub(super) fn new(batch: &str) -> Self {
        Self {
            batch: batch.to_owned(),
            ..Self::default()
        }
    }

    /// It is done, and begins again with a new barrier.
    pub(super) fn finish(&mut self, clean: HashSet<Uuid>) {
        *self = Self {
            clean,
            runs: self.runs + 1,
            ..Self::new(&self.batch)
        };
    }
}

pub(super) fn of_store(error: impl std::fmt::Display) -> Awaited {
    Cause::ObjectStore.because(error)
}

impl HiddenTraces {
    /// Changes a tenant's entry, if it still has the batch. `what` gets the batch too.
    pub(super) async fn change_entry(
        &self,
        tenant: &str,
        batch: &str,
        what: impl Fn(&mut RunningRedaction, &str, &mut Released) + Send + Sync + 'static,
    ) -> Result<(), Awaited> {
        let (tenant, batch) = (tenant.to_owned(), batch.to_owned());
        let change = move |document: &mut Document| {
            if let Some(entry) = document.pending.get_mut(&tenant)
                && entry.includes(&batch)
            {
                what(Arc::make_mut(entry), &batch, &mut document.released);
            }
        };
        self.change(change).await.map(drop).map_err(of_store)
    }

    /// Stores a redaction's barrier, and when it was verified.
    async fn store_progress(
        &self,
        tenant: &str,
        batch: &str,
        barrier: Barrier,
        verified_at: u64,
    ) -> Result<(), Awaited> {
        let stored = self.change_entry(tenant, batch, move |entry, batch, _| {
            if let Some(stored) = entry.progress_mut(batch) {
                (*stored.0, *stored.1) = (barrier.clone(), verified_at);
            }
        });
        stored.await
    }

    /// Takes a barrier if there is none. Succeeds when it has passed and the blocks have been listed since.
    async fn pass_barrier(
        &self,
        tenant: &str,
        progress: &mut Progress,
        holds_up: IsServed<'_>,
    ) -> Result<(), Awaited> {
        let barrier = match &progress.barrier {
            Some(barrier) => barrier,
            None => {
                let is_served = |partition| self.queries.has_live_store(partition);
                let barrier = self.log.barrier(tenant, &is_served).await?;
                self.store_progress(tenant, &progress.batch, barrier.clone(), 0)
                    .await?;
                progress.barrier.insert(barrier)
            }
        };
        if !self.log.has_passed(tenant, barrier, holds_up).await? {
            progress.barrier = None;
            return Err(Cause::BlockBuilder.because("the Kafka log was truncated or recreated"));
        }
        let poller = self.context.query_poller.as_ref();
        let listed = poller.unwrap_or(&self.context.poller).refresh(tenant);
        listed.await.map_err(of_store)
    }

    /// Succeeds when the scheduler's own list has all blocks of the log below a barrier, so that workers can get jobs on them.
    pub(super) async fn list_log(
        &self,
        tenant: &str,
        criteria: &Criteria,
        progress: &mut Progress,
    ) -> Result<(), Awaited> {
        if progress.is_listed {
            return Ok(());
        }
        if progress.barrier.is_none() {
            let document = self.change(|_| {}).await.map_err(of_store)?;
            // The object was deleted, or Tempo's scheduler has accepted the redaction.
            if !document
                .pending
                .get(tenant)
                .is_some_and(|entry| entry.includes(&progress.batch))
            {
                match self.to_redact(tenant, criteria).await {
                    Ok(traces) if traces.is_empty() => {}
                    Ok(traces) => {
                        (self.add(tenant, &progress.batch, traces).await).map_err(of_store)?
                    }
                    Err(error) => {
                        tracing::warn!(tenant, %error, "failed to hide the traces of a redaction in progress; submit it again when it is done")
                    }
                }
            }
        }
        let unlisted = match &mut progress.unlisted {
            Some(unlisted) => unlisted,
            None => {
                self.pass_barrier(tenant, progress, &|_| false).await?;
                progress.unlisted.insert(self.fresh_blocks(tenant))
            }
        };
        while let Some(&block) = unlisted.first() {
            let is_fresh = self.context.storage.is_fresh(tenant, block).await;
            if is_fresh.map_err(of_store)? {
                return Err(Cause::Publication.because(format!("block {block}")));
            }
            unlisted.pop_first();
        }
        if self.context.query_poller.is_some() {
            (self.context.poller.refresh(tenant).await).map_err(of_store)?;
        }
        progress.is_listed = true;
        Ok(())
    }

    /// Checks that no block has the traces once the samplers have forgotten them, and all that was acknowledged by then is in blocks.
    /// Some: they are in a new block, and workers have to remove them.
    pub(super) async fn verify(
        &self,
        tenant: &str,
        entry: &Arc<RunningRedaction>,
        progress: &mut Progress,
    ) -> Result<Option<Repeat>, Awaited> {
        let batch = &progress.batch.clone();
        if let Some(samplers) = self.queries.samplers_of(tenant)
            && !progress.is_past_samplers
        {
            let mut pending = samplers.forget(tenant, batch).await;
            if matches!(pending, Ok(Some(_))) && *batch != entry.batch {
                // Samplers of release 0.3 know only the last redaction, which has all traces.
                pending = samplers.forget(tenant, &entry.batch).await;
            }
            if let Some(partition) = pending.map_err(|error| Cause::Sampler.because(error))? {
                let why = format!("the spans have not expired in adaptive partition {partition}");
                return Err(Cause::Sampler.because(why));
            }
            (progress.is_past_samplers, progress.barrier) = (true, None);
        }
        // A live store keeps what is not committed, even if Kafka has deleted it.
        let is_served = |partition| self.queries.has_live_store(partition);
        self.pass_barrier(tenant, progress, &is_served).await?;
        let (listed, began) = (unix_nanos(), Instant::now());
        // First: a poll may move a block from this list to the other.
        if let Some(block) = self.context.query_blocklist.unreadable(tenant).first() {
            return Err(Cause::UnreadableBlock.because(format!("the meta of block {block}")));
        }
        let blocks = self.context.query_blocklist.for_queries(tenant);
        let has_traces = async |meta| match self.queries.traces_in_block(meta, &entry.traces).await
        {
            Ok(found) => Ok(found.iter().any(|id| entry.belongs_to(batch, id))),
            Err(error) => Err(Cause::UnreadableBlock.because(error)),
        };
        for meta in blocks.live.iter() {
            let block = meta.block_id;
            if progress.clean.contains(&block) {
                continue;
            }
            if began.elapsed() > VERIFICATION_SLICE {
                return Err(Cause::Verification.because(format!("block {block} is next")));
            }
            if !has_traces(meta).await? {
                progress.clean.insert(block);
            } else if *batch != entry.batch {
                // The jobs of a later redaction remove all hidden traces.
                let joined =
                    self.change_entry(tenant, batch, |entry, batch, _| entry.join_next(batch));
                return joined.await.map(|()| None);
            } else if progress.runs <= REPEATS_MOST {
                progress.barrier = None;
                let ids = entry.traces.iter().take(TRACE_IDS).map(|id| id.0);
                return Ok(Some(Repeat {
                    tenant: tenant.into(),
                    batch: entry.batch.as_str().into(),
                    criteria: Criteria::TraceIds(ids.collect()),
                    clean: progress.clean.clone(),
                }));
            } else {
                tracing::error!(tenant, batch = entry.batch, %block, "spans of redacted traces keep arriving and being stored; stop their sender, and submit the redaction again");
            }
        }
        // Lookups read these until their successors are listed, or for two poll periods.
        for meta in blocks.marked.iter() {
            if has_traces(meta).await? {
                let why = format!(
                    "block {} is marked for deletion, and still read",
                    meta.block_id
                );
                return Err(Cause::Verification.because(why));
            }
        }
        let barrier = progress.barrier.clone().unwrap_or_default();
        if let IngestLog::Kafka(..) = &self.log {
            let written = tombstones::write(
                &self.context.storage,
                tenant,
                Arc::clone(entry),
                batch.clone(),
                barrier.clone(),
            );
            written.await.map_err(of_store)?;
            self.prune_at.update(|at| at.or(Some(Instant::now())));
        }
        self.store_progress(tenant, batch, barrier, listed).await?;
        // If it has to be verified again, it may have more traces by then.
        *progress = Progress::new(batch);
        Ok(None)
    }
}
