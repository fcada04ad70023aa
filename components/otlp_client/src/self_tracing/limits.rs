//! Every limit of self-tracing that the environment does not set.

use std::time::Duration;

/// Bytes of the spans that wait for export on one shard, whatever `OTEL_BSP_MAX_QUEUE_SIZE` says.
pub const QUEUE_BYTES: u64 = 4 << 20;

/// A request takes no more spans once it has this many bytes.
pub const BATCH_BYTES: u64 = 1 << 20;

/// The largest number that an `OTEL_*` variable may have, as OpenTelemetry recommends.
pub const NUMBER_MAX: u64 = i32::MAX as u64;

/// Tries of one request, if the endpoint is unavailable or throttles.
pub const TRIES: u32 = 3;

/// The wait before the second try, which is then doubled, and the most that a `Retry-After` can ask for.
pub const FIRST_BACKOFF: Duration = Duration::from_secs(1);
pub const BACKOFF_MAX: Duration = Duration::from_secs(10);

/// How long a stopping process tries to export what is queued.
pub const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Between two warnings of a shard about failed exports.
pub const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A longer `tracestate` is not propagated.
pub const TRACESTATE_BYTES: usize = 512;

/// Request headers that become attributes of one span.
pub const HEADERS: usize = 32;
