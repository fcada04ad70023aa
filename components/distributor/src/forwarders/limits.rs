//! Every maximum of forwarders.

use std::time::Duration;

/// Tenants with series of their own in a shard's metrics.
pub const TENANTS: usize = 10_000;

/// Waiting requests and workers for each shard, forwarder and tenant.
pub const QUEUE_REQUESTS: usize = 100;
pub const QUEUE_WORKERS: usize = 2;

/// Tenants with requests under way for each shard and forwarder.
pub const QUEUES: usize = 1024;

/// Bytes of a shard's requests that wait or are being sent, for all forwarders: at most so many, and at most this part of the memory budget.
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
