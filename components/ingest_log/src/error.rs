use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// What can go wrong with the log. Cheap to clone: one failed write answers a whole group.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("ingest log: {0}")]
    Config(String),

    #[error(
        "ingest log: {} has format version {found}; this program reads version {supported}. \
         Start the version that wrote it, or point the log at another directory",
        file.display()
    )]
    UnknownVersion {
        file: PathBuf,
        found: String,
        supported: u32,
    },

    #[error("ingest log: {} is damaged: {what}", file.display())]
    Damaged { file: PathBuf, what: String },

    #[error("ingest log: {} is in use by another process", path.display())]
    Locked { path: PathBuf },

    #[error(
        "ingest log: disk full at {}: {free_bytes} bytes free, {needed_bytes} needed{shortage}",
        path.display()
    )]
    DiskFull {
        path: PathBuf,
        free_bytes: u64,
        needed_bytes: u64,
        shortage: Shortage,
    },

    #[error(
        "ingest log: partition {partition} uses {used_bytes} bytes of disk, its limit is {limit_bytes}: writes resume when its records have been consumed"
    )]
    Full {
        partition: u32,
        used_bytes: u64,
        limit_bytes: u64,
    },

    #[error(
        "ingest log: partition {partition} has {pending_bytes} bytes waiting for the disk \
         (limit {limit_bytes})"
    )]
    Busy {
        partition: u32,
        pending_bytes: u64,
        limit_bytes: u64,
    },

    #[error("ingest log: record of {bytes} bytes is larger than the limit of {limit_bytes}")]
    TooLarge { bytes: u64, limit_bytes: u64 },

    #[error("ingest log: partition {partition} does not belong to shard {shard}")]
    NotOwned { partition: u32, shard: usize },

    #[error("ingest log: consumer group {group:?}: {what}")]
    Group { group: String, what: String },

    #[error(
        "ingest log: partition {partition} has no record {offset} \
         (it holds {start_offset}..{end_offset})"
    )]
    NotFound {
        partition: u32,
        offset: u64,
        start_offset: u64,
        end_offset: u64,
    },

    #[error(
        "ingest log: cannot append to partition {partition} at offset {offset}: the next offset is {end_offset}"
    )]
    Misplaced {
        partition: u32,
        offset: u64,
        end_offset: u64,
    },

    #[error("ingest log: closed")]
    Closed,

    #[error("ingest log: cannot {what} {}: {source}", path.display())]
    Io {
        what: &'static str,
        path: PathBuf,
        source: Arc<io::Error>,
    },
}

/// What a full disk lacks. Its text continues the message of [`Error::DiskFull`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    /// The log's own check: a new segment would not leave `min_free_bytes`.
    #[error(
        " for a new segment (ingest_log.embedded.segment_size) and the space that must stay free \
         (ingest_log.embedded.min_free_bytes); free some space, enlarge the volume, or lower both settings"
    )]
    Reserve,
    #[error("; free some space, or enlarge the volume")]
    Bytes,
    #[error(
        "; the file system refuses new data although bytes are free, so it has probably run out of inodes (see `df -i`)"
    )]
    Inodes,
    #[error("; the disk quota for bytes or inodes is used up")]
    Quota,
}

impl Shortage {
    /// Explains an error for which [`is_full`] holds.
    pub(crate) fn of(error: &io::Error, free_bytes: u64, needed_bytes: u64) -> Self {
        match error.kind() {
            io::ErrorKind::QuotaExceeded => Self::Quota,
            // A file system keeps some bytes for its own records, so a narrow margin proves nothing.
            _ if free_bytes >= needed_bytes.saturating_add(1 << 20) => Self::Inodes,
            _ => Self::Bytes,
        }
    }
}

impl Error {
    /// Whether the same call can succeed later, without a change of its arguments or a restart.
    pub fn is_retryable(&self) -> bool {
        match self {
            Error::DiskFull { .. } | Error::Full { .. } | Error::Busy { .. } | Error::Io { .. } => {
                true
            }
            // The process is going down: a client does well to try again, elsewhere or later.
            Error::Closed => true,
            Error::Config(_)
            | Error::UnknownVersion { .. }
            | Error::Damaged { .. }
            | Error::Locked { .. }
            | Error::TooLarge { .. }
            | Error::NotOwned { .. }
            | Error::Group { .. }
            | Error::Misplaced { .. }
            | Error::NotFound { .. } => false,
        }
    }
}

/// Whether the disk, or the quota on it, is exhausted.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_write_is_explained_by_the_free_space() {
        let explained = |kind: io::ErrorKind, free_bytes| {
            Shortage::of(&kind.into(), free_bytes, 64 << 20).to_string()
        };
        assert!(explained(io::ErrorKind::StorageFull, 1 << 30).contains("out of inodes"));
        assert!(explained(io::ErrorKind::StorageFull, 64 << 20).contains("enlarge"));
        assert!(explained(io::ErrorKind::QuotaExceeded, 1 << 30).contains("quota"));
    }
}
