//! The outcome of storing a batch in a partition.

use vivace_model::TraceId;

/// What became of a push that did not fail.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pushed {
    /// Bytes of the record that was written.
    pub record_bytes: u64,
    /// Spans that were filtered out, by discard reason. They are counted where they were filtered.
    pub discarded: Vec<(&'static str, u64)>,
    /// The traces that were filtered out, if the limit of live traces is among the reasons.
    pub rejected_traces: Vec<TraceId>,
}

/// Why a push failed. Nothing of the batch may have been stored, or all of it: a client that tries again can store it twice, and readers
/// take one of the two.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PushError {
    /// Too much is going on (queue full, memory, index full): slow down and come again.
    #[error("{0}")]
    Busy(String),
    /// It does not work at the moment (starting, stopping, disk full): come again.
    #[error("{0}")]
    Unavailable(String),
    /// It took too long.
    #[error("{0}")]
    Timeout(String),
    /// The record exceeds what the log takes: a smaller request may pass, this one never.
    #[error("{0}")]
    TooLarge(String),
    /// Something is wrong that a retry does not help.
    #[error("{0}")]
    Other(String),
}

impl PushError {
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Busy(_) | Self::Unavailable(_) | Self::Timeout(_)
        )
    }

    /// The label of `tempo_distributor_produce_failures_total`.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Busy(_) => "buffer-full",
            Self::Timeout(_) => "timeout",
            Self::TooLarge(_) => "record-too-large",
            Self::Unavailable(_) | Self::Other(_) => "other",
        }
    }
}
