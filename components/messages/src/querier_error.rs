//! Why a lookup or a job failed. A job never leaves a block out by itself: its caller decides whether a partial answer will do.

use std::io;

use thiserror::Error;
use uuid::Uuid;
use vivace_block::BlockMeta;
use vivace_engine::{PlanError, QueryError};
use vivace_protocol::internal::{Gap, Gaps};
use vivace_shards::memory::OverBudget;
use vivace_traceql::ParseError;

use crate::{LiveStoreError, no_memory};

const RESULTS: &str = "the query results";

/// An object that could not be read.
#[derive(Clone, Debug, Error)]
pub enum ObjectReadError {
    #[error("object not found")]
    NotFound,
    /// The object is there and will never be readable as it is: truncated or too large.
    #[error("{0}")]
    Damaged(String),
    /// The store refuses this object, perhaps for good: it is archived, or its encryption key is unavailable.
    #[error("{0}")]
    Refused(String),
    #[error("{text}")]
    Other { text: String, retryable: bool },
}

impl ObjectReadError {
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::NotFound | Self::Damaged(_) | Self::Refused(_) => false,
            Self::Other { retryable, .. } => *retryable,
        }
    }
}

#[derive(Debug, Error)]
pub enum QuerierError {
    /// The list of blocks has not been read since the start.
    #[error("the blocklist is not available: {why}")]
    NotListed { why: String },
    /// An object cannot be read.
    #[error("cannot read {object} of block {block} of tenant {tenant}: {source}")]
    Read {
        tenant: String,
        block: Uuid,
        object: String,
        source: ObjectReadError,
    },
    /// A block is not what it should be.
    #[error("block {block} of tenant {tenant} cannot be searched: {why}")]
    Corrupt {
        tenant: String,
        block: Uuid,
        why: String,
    },
    /// A block has been deleted since the list was taken: what it had has expired, or is in the block that replaced it.
    #[error("block {block} of tenant {tenant} was compacted or deleted during the query")]
    Outdated { tenant: String, block: Uuid },
    /// There is no memory for what has to be read.
    #[error("not enough memory to read block {block}: {why}")]
    Memory { block: Uuid, why: String },
    /// Traces that lie in several places can't be put together.
    #[error("not enough memory to combine the spans of traces: {why}")]
    Gather { why: String },
    /// There is no memory for what the query finds.
    #[error("not enough memory for the query results: {why}")]
    JobOutput { why: String },
    /// What the query needs would not fit into memory even if nothing else ran.
    #[error("{why}")]
    TooLarge { why: String },
    /// Live data cannot be read back from the log.
    #[error(transparent)]
    Live(#[from] LiveStoreError),
    /// The query can't be evaluated on the data.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// The query is none that runs.
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error(transparent)]
    MetricsPlan(#[from] vivace_query_metrics::PlanError),
    #[error("math expressions not supported")]
    NoPipeline,
    /// What came as a query is none.
    #[error(transparent)]
    Text(#[from] ParseError),
    /// A mistake of ours.
    #[error("internal error: {why}")]
    Internal { why: String },
}

/// `Ranges` carries it through the block reader, and [`QuerierError::of_read`] takes it out again.
impl From<QuerierError> for io::Error {
    fn from(error: QuerierError) -> Self {
        Self::other(error)
    }
}

impl QuerierError {
    /// There is no memory for what a query has found.
    pub fn of_results(over: OverBudget) -> Self {
        let why = over.to_string();
        match over.is_permanent {
            false => Self::JobOutput { why },
            true => Self::TooLarge {
                why: no_memory(RESULTS, over).to_string(),
            },
        }
    }

    /// There is no memory for the spans of the traces that are being put together.
    pub fn of_traces(over: OverBudget) -> Self {
        let why = over.to_string();
        match over.is_permanent {
            false => Self::Gather { why },
            true => Self::TooLarge {
                why: no_memory("the spans of a trace", over).to_string(),
            },
        }
    }

    /// There is no memory for what has to be read of a block.
    pub fn of_block(block: Uuid, over: OverBudget) -> Self {
        let why = over.to_string();
        match over.is_permanent {
            false => Self::Memory { block, why },
            true => Self::TooLarge {
                why: no_memory(&format!("the columns of block {block}"), over).to_string(),
            },
        }
    }

    /// The block reader only learns that it gets no memory. `refused` is the reason, which decides whether a retry can help.
    pub fn with_refusal(self, refused: Option<OverBudget>) -> Self {
        match (self, refused) {
            (Self::Memory { block, .. }, Some(over)) if over.is_permanent => {
                Self::of_block(block, over)
            }
            (other, _) => other,
        }
    }

    /// The error of a failed read of the querier's `Ranges`.
    pub fn of_read(meta: &BlockMeta, error: io::Error) -> Self {
        error.downcast().unwrap_or_else(|other| Self::Corrupt {
            tenant: meta.tenant_id.clone(),
            block: meta.block_id,
            why: other.to_string(),
        })
    }

    /// The block that is at fault, if no retry can help and other blocks are not affected.
    pub fn damaged_block(&self) -> Option<Uuid> {
        match self {
            Self::Corrupt { block, .. }
            | Self::Read {
                block,
                source:
                    ObjectReadError::NotFound
                    | ObjectReadError::Damaged(_)
                    | ObjectReadError::Refused(_),
                ..
            } => Some(*block),
            _ => None,
        }
    }

    /// Records a damaged block as a gap of a partial answer. Any other error comes back.
    pub fn into_gap(self, gaps: &mut Gaps) -> Result<Uuid, Self> {
        let Some(block) = self.damaged_block() else {
            return Err(self);
        };
        gaps.add(Gap::Block(block), &self.to_string());
        Ok(block)
    }

    /// Whether the same lookup may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::NotListed { .. }
            | Self::Outdated { .. }
            | Self::Memory { .. }
            | Self::Gather { .. }
            | Self::JobOutput { .. } => true,
            Self::Read { source, .. } => source.is_retryable(),
            Self::Live(error) => error.is_retryable(),
            Self::Corrupt { .. }
            | Self::TooLarge { .. }
            | Self::Query(_)
            | Self::Plan(_)
            | Self::MetricsPlan(_)
            | Self::NoPipeline
            | Self::Text(_)
            | Self::Internal { .. } => false,
        }
    }
}
