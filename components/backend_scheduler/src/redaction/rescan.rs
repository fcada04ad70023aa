//! Blocks that were being compacted when a redaction reached them, and its end.
//!
//! Compaction and retention go on meanwhile. Each block that is listed after the barrier has a job of the redaction, which holds it, or
//! is an input of a compaction, whose output takes its place.

use std::sync::Arc;

use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_storage::TenantBlocks;

use super::batch::{AWAITS_LOG, Batch};
use super::{Batches, submit};
use crate::Config;
use crate::jobs::{Job, Jobs, Stage, Task, nanos};
use crate::limits::FAILURES_WITHOUT_INPUT;

impl Batches {
    /// Tenants whose redaction has something to look at, or is done.
    pub(crate) fn due(&self, jobs: &Jobs, now: i64) -> Vec<Arc<str>> {
        let has_ended = |id: &str| {
            jobs.get(id)
                .is_some_and(|job| job.stage == Stage::Succeeded || job.has_failed_to_read())
        };
        let due = self.by_tenant.values().filter(|batch| {
            let rescan = (batch.skipped.iter()).any(|id| batch.rescan_at <= now || has_ended(id));
            let is_idle = batch.awaits_only_failures(jobs);
            batch.is_durable
                && (rescan || (is_idle && (!batch.is_complete || batch.quiet_until <= now)))
        });
        due.map(|batch| Arc::clone(&batch.tenant)).collect()
    }

    /// Looks at what became of blocks that were being compacted; ends the redaction when all is done, and returns it then.
    pub(crate) fn go_on(
        &mut self,
        tenant: &str,
        jobs: &mut Jobs,
        (live, listed): (&[Arc<BlockMeta>], &TenantBlocks),
        is_in_blocks: bool,
        config: &Config,
        now: i64,
    ) -> Option<Batch> {
        let batch = self.by_tenant.get_mut(tenant)?;
        let settings = &config.settings;
        if !batch.skipped.is_empty() {
            let redaction = &settings.provider.redaction;
            let delay = redaction.rescan_delay.as_std();
            let patience = nanos(delay.saturating_mul(redaction.max_rescan_generations));
            let is_periodic = batch.rescan_at <= now;
            if is_periodic {
                batch.rescan_at = now.saturating_add(nanos(delay));
            }
            for id in std::mem::take(&mut batch.skipped) {
                let job = jobs.get(&id);
                // Since the end of the job, or since the beginning.
                let since = job.map_or(0, |job| job.ended.max(batch.created));
                let is_late = since.saturating_add(patience) <= now;
                let blocks = match job.map(|job| successors(job, jobs, live, listed)) {
                    Some(Became::Blocks(blocks)) => blocks,
                    Some(Became::Unlisted) if !is_late => {
                        batch.skipped.push(id);
                        continue;
                    }
                    Some(Became::Open) => {
                        if is_late && is_periodic {
                            tracing::warn!(
                                tenant,
                                batch = &*batch.id,
                                job = id,
                                "a redaction is still waiting for an overdue compaction job"
                            );
                        }
                        batch.skipped.push(id);
                        continue;
                    }
                    Some(Became::Unlisted) | None => {
                        tracing::error!(
                            tenant,
                            batch = &*batch.id,
                            job = id,
                            "blocks were compacted while a redaction started, and the output block is not in the blocklist: if it exists, it has not been redacted; submit the redaction again"
                        );
                        continue;
                    }
                };
                if jobs.get(&id).is_some_and(|job| job.stage == Stage::Failed) {
                    jobs.forget(&id);
                }
                for block in blocks {
                    submit::include(batch, jobs, block, now);
                }
            }
        }
        if !batch.awaits_only_failures(jobs) || batch.quiet_until == AWAITS_LOG {
            return None;
        }
        if !batch.dry_run && batch.unreadable != listed.unreadable {
            // A block that can be read again has yet to be examined.
            batch.is_complete = false;
            batch.unreadable.clone_from(&listed.unreadable);
        }
        // A worker reports a job when the new block is written. Until that is published, others still read the old one.
        let is_replaced = |meta: &Arc<BlockMeta>| {
            let holder = jobs.holder(tenant, &meta.block_id);
            holder.is_some_and(|job| matches!(job.task, Task::Redaction { .. }))
        };
        let is_settled =
            batch.dry_run || (batch.obstacle(jobs).is_none() && !live.iter().any(is_replaced));
        if is_settled && !batch.dry_run && batch.quiet_until == 0 {
            let quiet = settings.maintenance_interval.as_std().saturating_mul(2);
            batch.quiet_until = now.saturating_add(nanos(quiet.max(config.list_age)));
        }
        if !batch.is_complete && is_in_blocks {
            batch.is_complete = true;
            let unseen = live.iter().map(|meta| meta.block_id);
            let unseen: Vec<Uuid> = unseen.filter(|id| !batch.seen.contains(id)).collect();
            for block in unseen {
                submit::include(batch, jobs, block, now);
            }
        }
        let is_idle = batch.skipped.is_empty() && batch.open() == 0;
        if !(batch.is_complete && is_idle && is_settled && batch.quiet_until <= now) {
            return None;
        }
        tracing::info!(
            msg = "redaction done",
            tenant,
            batch = &*batch.id,
            dry_run = batch.dry_run
        );
        self.by_tenant.remove(tenant)
    }
}

/// What became of a compaction's inputs.
enum Became {
    /// Their spans are in these blocks.
    Blocks(Vec<Uuid>),
    /// That can't be said before the job has ended.
    Open,
    /// A block that is not listed yet.
    Unlisted,
}

fn successors(job: &Job, jobs: &Jobs, live: &[Arc<BlockMeta>], listed: &TenantBlocks) -> Became {
    let Task::Compaction {
        inputs, outputs, ..
    } = &job.task
    else {
        return Became::Blocks(Vec::new());
    };
    let among = |wanted: &[Uuid]| -> Vec<Uuid> {
        let ids = live.iter().map(|meta| meta.block_id);
        ids.filter(|id| wanted.contains(id)).collect()
    };
    match job.stage {
        Stage::Succeeded => {
            // An output may be in the next job already, or have expired.
            let is_live = |block: &Uuid| {
                jobs.holder(&job.tenant, block).is_some() || !among(&[*block]).is_empty()
            };
            let (left, gone): (Vec<Uuid>, Vec<Uuid>) = outputs.iter().copied().partition(is_live);
            let is_marked = |block: &Uuid| {
                listed
                    .compacted
                    .iter()
                    .any(|one| one.meta.block_id == *block)
            };
            match gone.iter().all(is_marked) {
                true => Became::Blocks(left),
                // The output waits to be published.
                false if !among(inputs).is_empty() => Became::Open,
                false => Became::Unlisted,
            }
        }
        Stage::Failed => {
            let left = among(inputs);
            let lacks_input = left.len() < inputs.len() && job.failures >= FAILURES_WITHOUT_INPUT;
            if !job.is_dead() && !lacks_input && !job.has_failed_to_read() {
                // It is tried again, and then tells what has been done.
                return Became::Open;
            }
            let replaces = |meta: &&Arc<BlockMeta>| {
                let replaced = meta.replaces.as_ref().map(|replaces| &replaces.blocks);
                replaced.is_some_and(|blocks| blocks.iter().any(|block| inputs.contains(block)))
            };
            let written = live.iter().filter(replaces).map(|meta| meta.block_id);
            Became::Blocks(written.chain(left).collect())
        }
        Stage::Pending | Stage::Running => Became::Open,
    }
}
