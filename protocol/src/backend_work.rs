//! Jobs on blocks: what a backend-worker is told by the scheduler, and what it tells.

use std::sync::Arc;

use uuid::Uuid;
use vivace_block::keys::DATA;
use vivace_block::limits::TOO_LARGE;

/// A job for a worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assigned {
    /// Stays the same when the job is done again.
    pub id: String,
    pub tenant: String,
    pub work: Work,
}

/// What there is to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// Make one block of these; of a single one, drop the traces that have expired. One that can stay is its own output.
    Compaction { inputs: Vec<Uuid> },
    /// Mark and delete what is too old.
    Retention,
    /// Remove traces from a block.
    Redaction(Redaction),
}

/// Which traces of a block have to go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redaction {
    pub block: Uuid,
    pub criteria: Arc<Criteria>,
    /// Only count them.
    pub dry_run: bool,
}

/// Traces to be removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Criteria {
    /// Those with these ids.
    TraceIds(Vec<[u8; 16]>),
    /// Those with a span that matches.
    Query {
        text: String,
        /// Only traces with a span that overlaps this: first and last Unix nanosecond.
        window: Option<(i64, i64)>,
    },
}

/// How a job has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The inputs are replaced by these; none if nothing was left of them.
    Compacted {
        outputs: Vec<Uuid>,
    },
    /// Of retention.
    Done,
    /// The same, with blocks in which traces may have expired. Each becomes a compaction of one block.
    Retained {
        due: Vec<Uuid>,
    },
    Redacted {
        traces_found: u64,
    },
    /// The job is done again later.
    Failed {
        why: String,
        kind: FailureKind,
    },
}

impl Outcome {
    /// A failure of no particular kind.
    pub fn failed(why: String) -> Self {
        let kind = FailureKind::Other;
        Self::Failed { why, kind }
    }
}

/// What the scheduler does about a failed job depends on this.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailureKind {
    #[default]
    Other,
    /// The output would exceed a limit of the block format.
    TooLarge,
    /// The rows of this input could not be read.
    UnreadableInput(Uuid),
}

impl FailureKind {
    /// For the report of a worker.
    pub fn name(self) -> String {
        match self {
            Self::Other => "other".to_owned(),
            Self::TooLarge => "too_large".to_owned(),
            Self::UnreadableInput(block) => format!("unreadable_input:{block}"),
        }
    }

    /// Workers of Tempo and of 0.2 report no kind, so theirs is read off the error's text.
    pub fn of_report(name: &str, error: &str) -> Self {
        let block = match name {
            "too_large" => return Self::TooLarge,
            "" if error.contains(TOO_LARGE) => return Self::TooLarge,
            "" => return Self::of_file(error),
            name => name.strip_prefix("unreadable_input:"),
        };
        block
            .and_then(|block| block.parse().ok())
            .map_or(Self::Other, Self::UnreadableInput)
    }

    /// For the key of a block's rows that could not be read.
    pub fn of_file(key: &str) -> Self {
        let folder = key
            .split_once(&format!("/{DATA}"))
            .map(|(folder, _)| folder);
        let block = folder.and_then(|folder| folder.rsplit('/').next()?.parse().ok());
        block.map_or(Self::Other, Self::UnreadableInput)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_decides_only_for_a_worker_that_reports_no_kind() {
        let block = Uuid::from_u128(7);
        let unreadable =
            format!("failed to read an input block: t/{block}/data.parquet: truncated");
        let texts = [
            "no luck",
            "the spans are too large for one block: 2 bytes",
            &unreadable,
        ];
        let kinds = [
            FailureKind::Other,
            FailureKind::TooLarge,
            FailureKind::UnreadableInput(block),
        ];
        for (kind, own) in kinds.into_iter().zip(texts) {
            assert_eq!(FailureKind::of_report("", own), kind);
            for text in texts {
                assert_eq!(FailureKind::of_report(&kind.name(), text), kind);
            }
        }
    }
}
