//! One redaction, in memory and in `batches.pb` (block-format.md §1.5).

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use uuid::Uuid;
use vivace_protocol::backend_work::Criteria;
use vivace_protocol::tempopb::backend_scheduler::{RedactionBatch, RedactionMode};

use super::submit::wanted;
use crate::jobs::{Job, Jobs, Stage, Task};

/// The `quiet_until` of a batch that waits for the end offsets of the ingest log. Older releases keep such a batch open too.
pub(crate) const AWAITS_LOG: i64 = i64::MAX;

pub(crate) struct Batch {
    pub id: Arc<str>,
    pub tenant: Arc<str>,
    pub criteria: Arc<Criteria>,
    pub dry_run: bool,
    /// All times are Unix nanoseconds; 0: not set.
    pub created: i64,
    /// Compactions that had blocks of the tenant. What became of these is looked at when they have ended.
    pub skipped: Vec<String>,
    pub rescan_at: i64,
    /// It is not done before then, so that everybody has listed the blocks that it has rewritten. 0 while it rewrites any. Or [`AWAITS_LOG`].
    pub quiet_until: i64,
    /// Whether it would be there after a crash. No job is done before.
    pub is_durable: bool,
    /// When it had a turn.
    pub served: u64,
    /// Blocks that are looked at, or were. After a start nothing is known of them, and all are looked at again.
    pub seen: HashSet<Uuid>,
    /// Everything is in blocks, and what came into them since the beginning is looked at too.
    pub is_complete: bool,
    /// Jobs that wait, by the time from which on they may be done.
    waiting: BTreeSet<(i64, String)>,
    running: usize,
    /// The open jobs that have failed before.
    failing: BTreeSet<String>,
    /// The tenant's blocks whose meta cannot be read. It is not done while there are any.
    pub unreadable: Vec<Uuid>,
    /// The blocks whose jobs it has taken over. A late report may be for the traces of the earlier redaction alone.
    inherited: Vec<Uuid>,
    /// The stalled redaction whose place it takes, until it is durable.
    pub predecessor: Option<Box<Self>>,
}

fn failing_job<'j>(jobs: &'j Jobs, id: &str) -> Option<&'j Job> {
    jobs.get(id)
        .filter(|job| job.failures > 0 && job.stage != Stage::Succeeded)
}

impl Batch {
    pub(crate) fn new(
        id: Arc<str>,
        tenant: Arc<str>,
        criteria: Arc<Criteria>,
        dry_run: bool,
        now: i64,
    ) -> Self {
        Self {
            id,
            tenant,
            criteria,
            dry_run,
            created: now,
            skipped: Vec::new(),
            rescan_at: 0,
            quiet_until: 0,
            is_durable: false,
            served: 0,
            seen: HashSet::new(),
            is_complete: dry_run,
            waiting: BTreeSet::new(),
            running: 0,
            failing: BTreeSet::new(),
            unreadable: Vec::new(),
            inherited: Vec::new(),
            predecessor: None,
        }
    }

    pub(crate) fn is_ready(&self, now: i64) -> bool {
        let first = self.waiting.first();
        first.is_some_and(|(again_at, _)| *again_at <= now)
    }

    pub(super) fn start_next(&mut self) -> Option<String> {
        let (_, job) = self.waiting.pop_first()?;
        self.running += 1;
        Some(job)
    }

    /// A job waits, or waits again.
    pub(crate) fn wait(&mut self, job: &Job) {
        if job.failures > 0 {
            self.failing.insert(job.id.clone());
        }
        self.waiting.insert((job.again_at, job.id.clone()));
    }

    /// A job that ran, or waited to be done again since `again_at`, has ended or failed.
    pub(crate) fn end(&mut self, job: &Job) {
        self.failing.remove(&job.id);
        if !self.waiting.remove(&(job.again_at, job.id.clone())) {
            self.running = self.running.saturating_sub(1);
        }
    }

    /// Jobs that are not done.
    pub(crate) fn open(&self) -> usize {
        self.waiting.len() + self.running
    }

    /// Whether each job that it still waits for has failed before.
    pub(super) fn awaits_only_failures(&self, jobs: &Jobs) -> bool {
        self.open() == self.failing.len()
            && self
                .skipped
                .iter()
                .all(|id| failing_job(jobs, id).is_some())
    }

    /// Names a block that it cannot examine or rewrite, with the reason.
    pub(crate) fn obstacle(&self, jobs: &Jobs) -> Option<String> {
        let job = self
            .failing
            .iter()
            .chain(&self.skipped)
            .find_map(|id| failing_job(jobs, id));
        match job {
            _ if self.dry_run => None,
            Some(job) => Some(format!("job {}, which fails: {}", job.id, job.why)),
            None => self
                .unreadable
                .first()
                .map(|block| format!("block {block}, whose meta cannot be read")),
        }
    }

    /// Whether nothing is left but obstacles, and no job runs. The tenant's next redaction may then take over.
    pub(crate) fn is_stalled(&self, jobs: &Jobs) -> bool {
        self.is_complete
            && self.running == 0
            && self.awaits_only_failures(jobs)
            && self.obstacle(jobs).is_some()
    }

    /// Takes over the failing jobs of another redaction. They keep their IDs, from which the IDs of their outputs follow.
    pub(crate) fn inherit(&mut self, from: &mut Self, jobs: &mut Jobs) {
        for id in std::mem::take(&mut from.failing) {
            jobs.change(&id, |job| {
                if let Task::Redaction {
                    batch, redaction, ..
                } = &mut job.task
                {
                    (*batch, redaction.criteria) =
                        (Arc::clone(&self.id), Arc::clone(&self.criteria));
                    self.inherited.push(redaction.block);
                }
                from.end(job);
                self.wait(job);
            });
        }
    }

    /// Returns the blocks that are known to have none of its traces.
    pub(crate) fn into_examined(mut self, jobs: &Jobs) -> HashSet<Uuid> {
        for block in &self.inherited {
            self.seen.remove(block);
        }
        self.seen
            .retain(|block| jobs.holder(&self.tenant, block).is_none());
        self.seen
    }

    /// What it waits for. `has_other_wait`: the last of them need not be named.
    pub(super) fn waiting_for(&self, has_other_wait: bool) -> Option<String> {
        match (self.open(), self.skipped.first()) {
            (0, None) if has_other_wait => None,
            (0, None) => Some("all processes to poll the blocklist".to_owned()),
            (0, Some(job)) => Some(format!("compaction job {job}")),
            (open, _) => Some(format!("workers: {open} of its jobs are open")),
        }
    }

    /// Takes notice of a job, if it belongs here.
    pub(super) fn count(&mut self, job: &Job) {
        match &job.task {
            Task::Redaction { batch, .. } if *batch == self.id => match job.stage {
                Stage::Running => self.running += 1,
                Stage::Pending | Stage::Failed => self.wait(job),
                Stage::Succeeded => {}
            },
            _ => {}
        }
    }

    pub(crate) fn print(&self) -> RedactionBatch {
        let (trace_ids, query, window) = wanted(&self.criteria);
        let mode = match self.dry_run {
            true => RedactionMode::DryRun,
            false => RedactionMode::Apply,
        };
        RedactionBatch {
            batch_id: self.id.to_string(),
            tenant_id: self.tenant.to_string(),
            trace_ids,
            created_at_unix_nano: self.created,
            skipped_compaction_job_ids: self.skipped.clone(),
            rescan_after_unix_nano: self.rescan_at,
            query,
            mode: mode.into(),
            quiesce_until_unix_nano: self.quiet_until,
            start_time_unix_nano: window.0,
            end_time_unix_nano: window.1,
        }
    }

    pub(crate) fn read(batch: RedactionBatch) -> Result<Self, String> {
        let window = (batch.start_time_unix_nano, batch.end_time_unix_nano);
        let criteria = super::submit::criteria(&batch.trace_ids, batch.query, window)?;
        let dry_run = match RedactionMode::try_from(batch.mode) {
            Ok(mode) => mode == RedactionMode::DryRun,
            Err(_) => return Err(format!("unknown mode {}", batch.mode)),
        };
        if batch.batch_id.is_empty() || batch.tenant_id.is_empty() {
            return Err("missing batch ID or tenant".to_owned());
        }
        let (id, tenant) = (batch.batch_id.into(), batch.tenant_id.into());
        let created = batch.created_at_unix_nano;
        let mut read = Self::new(id, tenant, Arc::new(criteria), dry_run, created);
        read.skipped = batch.skipped_compaction_job_ids;
        read.rescan_at = batch.rescan_after_unix_nano;
        read.quiet_until = batch.quiesce_until_unix_nano;
        read.is_durable = true;
        Ok(read)
    }
}
