//! Why a block could not be written.

use std::sync::Arc;

use thiserror::Error;
use vivace_block::limits::TOO_LARGE;
use vivace_block_reader::{Corrupt, Stretch};
use vivace_model::TraceId;

/// What can go wrong in encoding, whatever the sink is.
#[derive(Debug, Error)]
pub enum EncodeError {
    /// There is nothing to write: a block has at least one span.
    #[error("no spans to write")]
    Empty,
    /// Only versions 4 and 5 are written.
    #[error("writing blocks in format {0} is not supported")]
    Format(vivace_block::Format),
    /// Rows ascend by trace id.
    #[error(
        "cannot write trace {next} after trace {last}: traces must be written in trace ID order"
    )]
    Order { last: TraceId, next: TraceId },
    #[error("zstd: {0}")]
    Zstd(std::io::Error),
    /// The batches fit into several blocks; see [`crate::split()`].
    #[error("trace {trace} is {TOO_LARGE}: it exceeds the limit of {limit} bytes")]
    TraceTooLarge { trace: TraceId, limit: u64 },
    /// Readers would refuse the block.
    #[error("the spans are {TOO_LARGE}: {size} {what} exceed the limit of {limit}")]
    TooLarge {
        what: &'static str,
        size: u64,
        limit: u64,
    },
    #[error("footer: {0}")]
    Footer(#[from] parquet::errors::ParquetError),
}

/// Why a block could not be written.
#[derive(Debug, Error)]
pub enum WriteError {
    #[error(transparent)]
    Encode(#[from] EncodeError),
    /// What the sink said.
    #[error("{0}")]
    Sink(std::io::Error),
}

/// Why rows could not be copied.
#[derive(Debug, Error)]
pub enum CopyError {
    /// A column of a source is not as the format says. `file` is tenant/block/object.
    #[error("{file}: {corrupt}")]
    Corrupt { file: Arc<str>, corrupt: Corrupt },
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl CopyError {
    pub(crate) fn corrupt(source: &Stretch<'_>, corrupt: Corrupt) -> Self {
        Self::Corrupt {
            file: source.file().clone(),
            corrupt,
        }
    }
}

impl From<EncodeError> for CopyError {
    fn from(error: EncodeError) -> Self {
        Self::Write(WriteError::Encode(error))
    }
}

impl EncodeError {
    pub(crate) fn check(what: &'static str, size: u64, limit: u64) -> Result<(), Self> {
        match size <= limit {
            true => Ok(()),
            false => Err(Self::TooLarge { what, size, limit }),
        }
    }

    /// The same spans fail again.
    pub fn is_retryable(&self) -> bool {
        false
    }
}
