//! Why rows of a block can't be looked at.

use std::sync::Arc;

use thiserror::Error;
use vivace_block_reader::ReadError;

/// `file` is tenant/block/object. A `BatchChunk` or `JoinedChunk` never fails.
#[derive(Debug, Error)]
pub enum LoadError {
    #[error(transparent)]
    Read(#[from] ReadError),
    /// Trace by id still works for such a block.
    #[error(
        "{file}: search in vParquet3 is not supported; rewrite such blocks with `vivace backend compact`"
    )]
    Version3 { file: Arc<str> },
    /// The block has no such rows: a mistake of the caller, or a block that was opened again and is another one.
    #[error(
        "{file}: rows {start}-{end} of row group {group} are out of range: the block has {groups} row groups, and this one has {rows} rows"
    )]
    NoRows {
        file: Arc<str>,
        group: usize,
        groups: usize,
        start: u32,
        end: u32,
        rows: u32,
    },
    /// Others use the memory at this moment.
    #[error("{file}: not enough memory for {bytes} bytes of column {column}")]
    NoRoom {
        file: Arc<str>,
        column: Box<str>,
        bytes: usize,
    },
    /// Fewer rows at once may do.
    #[error(
        "{file}: rows {start}-{end} of row group {group}: reading column {column} exceeds the memory limit of {limit} bytes for these rows"
    )]
    TooMuch {
        file: Arc<str>,
        group: usize,
        start: u32,
        end: u32,
        column: Box<str>,
        limit: usize,
    },
    /// A chunk of a rollup was asked for something in which the spans of a series may differ, or one of a projection for what it lacks.
    #[error("the query reads a field that is not a dimension of the rollup")]
    NotADimension,
    /// A chunk of a projection is damaged.
    #[error("{0}")]
    Projection(&'static str),
}

impl LoadError {
    /// Whether another try may help: when the bytes did not come, or there was no memory.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Read(error) => error.is_retryable(),
            Self::NoRoom { .. } => true,
            Self::Version3 { .. }
            | Self::NoRows { .. }
            | Self::TooMuch { .. }
            | Self::Projection(_)
            | Self::NotADimension => false,
        }
    }
}
