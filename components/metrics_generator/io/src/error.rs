//! What can go wrong with a queue.

use std::path::PathBuf;

/// Each text says what, and with which file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        operation: &'static str,
        path: PathBuf,
        source: std::io::Error,
    },

    /// Made by a later release.
    #[error("{} has queue format version {version}; this release supports {}", path.display(), crate::queue::VERSION)]
    Version { path: PathBuf, version: u8 },

    /// Two processes would write to one queue.
    #[error("the queue {} is in use by another process", path.display())]
    InUse { path: PathBuf },

    #[error("an entry of {bytes} bytes is longer than the limit of {limit}")]
    TooLarge { bytes: usize, limit: usize },
}

impl Error {
    /// Whether the same call can succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Io { .. } | Self::InUse { .. } => true,
            Self::Version { .. } | Self::TooLarge { .. } => false,
        }
    }

    /// For `map_err`.
    pub(crate) fn io(
        operation: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io {
            operation,
            path,
            source,
        }
    }
}
