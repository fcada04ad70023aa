//! Why blocks can't be merged.

use crate::{CopyError, WriteError};
use thiserror::Error;
use vivace_block_reader::ReadError;

#[derive(Debug, Error)]
pub enum Error {
    #[error("failed to read an input block: {0}")]
    Read(#[from] ReadError),
    #[error("failed to write the compacted block: {0}")]
    Write(#[from] WriteError),
    /// Queries that count look at blocks with factor 1 only.
    #[error("cannot compact blocks with different replication factors ({0} and {1})")]
    Replication(u32, u32),
    #[error("nothing to compact")]
    NoInputs,
}

impl From<CopyError> for Error {
    fn from(error: CopyError) -> Self {
        match error {
            CopyError::Corrupt { file, corrupt } => {
                Self::Read(ReadError::Corrupt { file, corrupt })
            }
            CopyError::Write(error) => Self::Write(error),
        }
    }
}

impl Error {
    /// Whether another try may help.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Read(error) => error.is_retryable(),
            Self::Write(WriteError::Sink(_)) => true,
            Self::Write(_) | Self::Replication(..) | Self::NoInputs => false,
        }
    }
}
