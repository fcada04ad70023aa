//! Every maximum of the usage tracker.

use std::time::Duration;

/// Longer attribute values are truncated in usage labels.
pub const LABEL_VALUE_BYTES: usize = 256;

/// Memory of all usage series of a process, each counted as its labels and `SERIES_OVERHEAD`. Further ones overflow.
pub const USAGE_BYTES: usize = 64 << 20;
pub const SERIES_OVERHEAD: usize = 64;

/// Tenants with usage series.
pub const TENANTS: usize = 10_000;

/// Tenants whose dimensions a shard keeps compiled.
pub const CACHED_PLANS: usize = 1024;

/// Label values of one request that are summed up before they are added to the shared series.
pub const PENDING_BYTES: usize = 256 << 10;

/// The longest pause between two purges of stale series, and the shortest.
pub const PURGE_INTERVALS: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(1));
