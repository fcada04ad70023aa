//! Every maximum of the usage tracker and of forwarders.

use std::time::Duration;

/// Longer attribute values are truncated in usage labels.
pub const LABEL_VALUE_BYTES: usize = 256;

/// Memory of all usage series of a process, each counted as its labels and `SERIES_OVERHEAD`. Further ones overflow.
pub const USAGE_BYTES: usize = 64 << 20;
pub const SERIES_OVERHEAD: usize = 64;

/// Tenants with usage series, and tenants with series of their own in a shard's forwarder metrics.
pub const TENANTS: usize = 10_000;

/// Tenants whose dimensions a shard keeps compiled.
pub const CACHED_PLANS: usize = 1024;

/// Label values of one request that are summed up before they are added to the shared series.
pub const PENDING_BYTES: usize = 256 << 10;

/// The longest pause between two purges of stale series, and the shortest.
pub const PURGE_INTERVALS: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(1));

/// Waiting requests and workers for each shard, forwarder and tenant.
pub const QUEUE_REQUESTS: usize = 100;
pub const QUEUE_WORKERS: usize = 2;

/// Tenants with requests under way for each shard and forwarder.
pub const QUEUES: usize = 1024;

/// Bytes of a shard's requests that wait or are being sent, for all forwarders: at most so many, and at most this part of the shard's memory.
pub const QUEUED_BYTES: u64 = 64 << 20;
pub const QUEUED_SHARE: u64 = 16;

/// Of one request to one endpoint.
pub const SEND_TIMEOUT_SECONDS: i64 = 10;

/// How long queues are drained at shutdown.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Spans that a filter looks at before other tasks get their turn.
pub const SPANS_AT_ONCE: usize = 64;

/// Log lines a second for each shard and forwarder.
pub const LOG_LINES_PER_SECOND: u32 = 1;
