//! Why a section is not in blocks yet. All of it is tried again, for ever: the log keeps the records until it is done.

use std::path::PathBuf;

use thiserror::Error;
use uuid::Uuid;
use vivace_model::TraceId;
use vivace_shards::BoxError;
use vivace_shards::peer::AskError;

#[derive(Debug, Error)]
pub enum Error {
    /// The log does not give the records, or does not take the commit.
    #[error("cannot {what} the ingest log: {source}")]
    Log {
        what: &'static str,
        source: BoxError,
    },
    /// The folder of local blocks.
    #[error("cannot {what} {}: {source}", path.display())]
    Folder {
        what: &'static str,
        path: PathBuf,
        source: std::io::Error,
    },
    /// The block cannot be made.
    #[error("cannot build block {block} of tenant {tenant}: {why}")]
    Build {
        tenant: String,
        block: Uuid,
        why: String,
    },
    /// The shard that is to build it does not answer.
    #[error("failed to build a block: {0}")]
    Shard(#[from] AskError),
    /// The spans have to be split into several blocks.
    #[error("trace {0} does not fit into one block")]
    TraceTooLarge(TraceId),
    /// The store refuses.
    #[error("cannot upload block {block} of tenant {tenant}: {source}")]
    Upload {
        tenant: String,
        block: Uuid,
        source: BoxError,
    },
    /// The store takes too long.
    #[error(
        "upload of block {block} of tenant {tenant} timed out: live_store.flush_op_timeout is {seconds} s"
    )]
    Slow {
        tenant: String,
        block: Uuid,
        seconds: u64,
    },
}
