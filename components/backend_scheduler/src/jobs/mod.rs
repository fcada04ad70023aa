//! Jobs that are known: what they are about, how far they are, and which blocks they hold.

pub(crate) mod json;
mod table;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use uuid::Uuid;
use vivace_limits::Backoff;
use vivace_protocol::backend_work::{Assigned, FailureKind, Redaction, Work};
use vivace_protocol::tempopb::backend_scheduler::JobType;

pub(crate) use self::table::{Jobs, SHARDS, shard_of};
use crate::limits::{MOST_FAILURES, PAUSE_FIRST, PAUSE_MOST, REDACTION_PAUSE_MOST};
use crate::status::JobState;

/// A job, from the time on when it is decided.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Job {
    pub id: String,
    pub tenant: Arc<str>,
    pub task: Task,
    pub stage: Stage,
    /// Who has it, or had it last.
    pub worker: String,
    /// Unix nanoseconds; 0: not yet.
    pub created: i64,
    pub started: i64,
    pub ended: i64,
    /// How often it was handed out again.
    pub retries: u32,
    /// How often it has failed since the scheduler started, and why last.
    pub failures: u32,
    pub why: String,
    pub failure: FailureKind,
    /// A worker was allowed to write the meta of the output, and its request may still arrive.
    pub may_have_output: bool,
    /// It is not done again before this time, in Unix nanoseconds.
    pub again_at: i64,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Task {
    Compaction {
        inputs: Vec<Uuid>,
        outputs: Vec<Uuid>,
        /// Only our workers can merge them; see [`crate::selection::CompactionCandidate::is_mixed`].
        is_mixed: bool,
    },
    Retention,
    Redaction {
        batch: Arc<str>,
        redaction: Redaction,
        /// The block was written anew, without the traces.
        is_replaced: bool,
    },
}

/// As Tempo has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// Of a redaction that waits for a worker.
    Pending,
    Running,
    /// A compaction that is tried again when its time has come.
    Failed,
    Succeeded,
}

impl Task {
    pub(crate) fn kind(&self) -> JobType {
        match self {
            Self::Compaction { .. } => JobType::Compaction,
            Self::Retention => JobType::Retention,
            Self::Redaction { .. } => JobType::Redaction,
        }
    }
}

/// For people, and for labels of metrics of ours.
pub(crate) fn name_of(kind: JobType) -> &'static str {
    match kind {
        JobType::Compaction => "compaction",
        JobType::Retention => "retention",
        JobType::Redaction => "redaction",
        JobType::Unspecified => "unspecified",
    }
}

impl Job {
    pub(crate) fn new(id: String, tenant: Arc<str>, task: Task, now: i64) -> Self {
        Self {
            id,
            tenant,
            task,
            stage: Stage::Pending,
            worker: String::new(),
            created: now,
            started: 0,
            ended: 0,
            retries: 0,
            failures: 0,
            why: String::new(),
            failure: FailureKind::Other,
            may_have_output: false,
            again_at: 0,
        }
    }

    /// The blocks that no other job may have: those that it works on, and those that it has replaced, since they are listed for a while.
    pub(crate) fn blocks(&self) -> &[Uuid] {
        match &self.task {
            // It was only looked at.
            Task::Compaction {
                inputs, outputs, ..
            } if self.stage == Stage::Succeeded && inputs == outputs => &[],
            Task::Compaction { inputs, .. } => inputs,
            Task::Redaction {
                redaction,
                is_replaced,
                ..
            } if !redaction.dry_run && (self.stage != Stage::Succeeded || *is_replaced) => {
                std::slice::from_ref(&redaction.block)
            }
            Task::Retention | Task::Redaction { .. } => &[],
        }
    }

    /// It has failed so often that it is left alone.
    pub(crate) fn is_dead(&self) -> bool {
        self.stage == Stage::Failed && self.failures >= MOST_FAILURES
    }

    /// Whether it is a compaction that has failed to read an input. It has written no output, so other jobs may take its blocks.
    pub(crate) fn has_failed_to_read(&self) -> bool {
        self.stage == Stage::Failed
            && matches!(self.failure, FailureKind::UnreadableInput(_))
            && !self.may_have_output
    }

    /// The input of a wide compaction whose rows could not be read. Such a job has written no output.
    pub(crate) fn unreadable_input(&self) -> Option<Uuid> {
        let inputs = self.blocks();
        let is_named = |block: &&Uuid| self.failure == FailureKind::UnreadableInput(**block);
        let is_wide = self.has_failed_to_read() && inputs.len() > 2;
        is_wide.then(|| inputs.iter().find(is_named).copied())?
    }

    /// Frees all inputs but this one and one more: a job with a single input would be part of retention.
    pub(crate) fn narrow_to(&mut self, unreadable: Uuid) {
        if let Task::Compaction { inputs, .. } = &mut self.task {
            let other = inputs.iter().copied().find(|block| *block != unreadable);
            inputs.retain(|block| *block == unreadable || Some(*block) == other);
        }
    }

    pub(crate) fn start(&mut self, worker: &str, now: i64) {
        self.stage = Stage::Running;
        worker.clone_into(&mut self.worker);
        (self.started, self.ended) = (now, 0);
    }

    /// It is done again after a pause that grows; a compaction at most [`MOST_FAILURES`] times, a retention never.
    /// Nor is a merge whose output would be too large: it would fail in the same way.
    pub(crate) fn fail(&mut self, why: String, kind: FailureKind, now: i64) {
        self.failures = self.failures.saturating_add(1);
        if self.blocks().len() > 1 && kind == FailureKind::TooLarge {
            self.failures = self.failures.max(MOST_FAILURES);
        }
        self.ended = now;
        (self.why, self.failure) = (why, kind);
        let longest = match self.task {
            Task::Redaction { .. } => REDACTION_PAUSE_MOST,
            _ => PAUSE_MOST,
        };
        let pause = Backoff::new(PAUSE_FIRST, longest).delay_after(self.failures);
        self.again_at = now.saturating_add(nanos(pause));
        self.stage = match self.task {
            // It has to be done, and so waits as before.
            Task::Redaction { .. } => Stage::Pending,
            Task::Compaction { .. } | Task::Retention => Stage::Failed,
        };
    }

    /// What the worker is told.
    pub(crate) fn assigned(&self) -> Assigned {
        Assigned {
            id: self.id.clone(),
            tenant: self.tenant.to_string(),
            work: match &self.task {
                Task::Compaction { inputs, .. } => Work::Compaction {
                    inputs: inputs.clone(),
                },
                Task::Retention => Work::Retention,
                Task::Redaction { redaction, .. } => Work::Redaction(redaction.clone()),
            },
        }
    }

    pub(crate) fn shown_state(&self) -> JobState {
        match self.stage {
            Stage::Pending if self.failures > 0 => JobState::Failed,
            Stage::Pending => JobState::Pending,
            Stage::Running => JobState::Running,
            Stage::Succeeded => JobState::Done,
            Stage::Failed if self.is_dead() => JobState::Dead,
            Stage::Failed => JobState::Failed,
        }
    }
}

pub(crate) fn nanos(duration: std::time::Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}
