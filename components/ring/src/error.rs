//! What can go wrong with a ring.

use std::net::SocketAddr;

use crate::desc::Unreadable;
use crate::lifecycle::PartitionChangeError;
use crate::limits::PARTITIONS;

/// Each text says what, and with what.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A key of the configuration that cannot be followed.
    #[error("{key}: {why}")]
    Setting { key: String, why: String },

    #[error("gossip cannot listen on {address}: {source}")]
    Listen {
        address: SocketAddr,
        source: std::io::Error,
    },

    #[error(transparent)]
    Side(#[from] vivace_shards::side::Error),

    /// The store has not answered, or has refused.
    #[error("{store} at {address} cannot {operation}: {why}")]
    Store {
        store: &'static str,
        address: String,
        operation: &'static str,
        why: String,
    },

    /// Something else is in the ring's key.
    #[error("cannot decode the value of key {key}: {source}")]
    Unreadable {
        key: &'static str,
        source: Unreadable,
    },

    #[error("failed to update the ring: {tries} compare-and-swap conflicts in a row")]
    Contended { tries: u32 },

    /// No other member, though the configuration asks for one.
    #[error("found {found} of {wanted} cluster members after {tries} attempts to join {members}")]
    NotJoined {
        found: usize,
        wanted: usize,
        tries: u32,
        members: String,
    },

    #[error("cannot change partition {partition}: {source}")]
    Refused {
        partition: u32,
        source: PartitionChangeError,
    },

    #[error("partition {partition} exceeds the limit of {PARTITIONS} partitions")]
    TooManyPartitions { partition: u32 },

    #[error("a live store must register before it can own a partition")]
    NotRegistered,

    #[error("the {what} of an instance has {bytes} bytes; the limit is {limit}")]
    LongName {
        what: &'static str,
        bytes: usize,
        limit: usize,
    },
}

impl Error {
    /// Whether the same call can succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Side(error) => error.is_retryable(),
            Self::Listen { .. }
            | Self::Store { .. }
            | Self::Contended { .. }
            | Self::NotJoined { .. } => true,
            Self::Refused { source, .. } => *source == PartitionChangeError::Locked,
            Self::Setting { .. }
            | Self::Unreadable { .. }
            | Self::TooManyPartitions { .. }
            | Self::NotRegistered
            | Self::LongName { .. } => false,
        }
    }

    /// A key of the configuration that cannot be followed.
    pub(crate) fn setting(key: impl Into<String>, why: impl Into<String>) -> Self {
        let (key, why) = (key.into(), why.into());
        Self::Setting { key, why }
    }
}
