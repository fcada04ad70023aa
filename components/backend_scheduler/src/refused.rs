//! Why the scheduler does not do what it was asked for.

use thiserror::Error;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SchedulerRefusal {
    /// Another instance gives out the jobs.
    #[error(
        "this backend-scheduler is on standby; {holder}. If the active scheduler has stopped or crashed, a standby takes over within about a minute: retry then"
    )]
    StandingBy {
        /// Who has the lease, as a phrase.
        holder: String,
    },
    /// What was decided is not durable, so that nobody may act on it. The same request gets the same answer later.
    #[error("failed to flush cache to store: {why}")]
    NotDurable { why: String },
    /// What a redaction selects cannot be searched for now.
    #[error("cannot search for the traces to redact now, so nothing was removed; retry: {why}")]
    SearchUnavailable { why: String },
    #[error("failed to search for the traces to redact, so nothing was removed: {why}")]
    SearchFailed { why: String },
    #[error("job {job} not found")]
    UnknownJob { job: String },
    /// An outcome that does not belong to such a job.
    #[error("invalid result for job {job} of type {kind}")]
    WrongOutcome { job: String, kind: &'static str },
    /// What is to be redacted is not said clearly.
    #[error("{0}")]
    Invalid(String),
    #[error("tenant {tenant} cannot be redacted now: {why}")]
    NotNow { tenant: String, why: &'static str },
    #[error(
        "tenant {tenant} already has a redaction in progress: batch {batch}; submit again when it is done"
    )]
    UnderRedaction { tenant: String, batch: String },
    #[error("tenant {tenant} has no blocks{}", if *.in_window { " in this window" } else { "" })]
    NoBlocks { tenant: String, in_window: bool },
}

impl SchedulerRefusal {
    /// Whether the same request may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::StandingBy { .. }
            | Self::NotDurable { .. }
            | Self::SearchUnavailable { .. }
            | Self::NotNow { .. }
            | Self::UnderRedaction { .. } => true,
            Self::UnknownJob { .. }
            | Self::WrongOutcome { .. }
            | Self::Invalid(_)
            | Self::SearchFailed { .. }
            | Self::NoBlocks { .. } => false,
        }
    }
}
