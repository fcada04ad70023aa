//! Every maximum of the Kafka receiver that is not a setting.

use std::time::Duration;

/// Bytes of a partition from its first record that is not durable on. A larger record is read all the same.
pub const PARTITION_BYTES: usize = 4 << 20;
/// The same for all partitions of a receiver.
pub const RECEIVER_BYTES: usize = 32 << 20;
/// What a record counts besides its bytes, which bounds the number of small ones.
pub const RECORD_OVERHEAD_BYTES: usize = 2 << 10;
/// Bytes that librdkafka fetches ahead; the fetches under way come on top.
pub const PREFETCH_BYTES: usize = 8 << 20;

/// Records of a partition in flight at first. Each durable one allows one more, and a refusal only one in all.
pub const FIRST_WINDOW: usize = 16;
/// Jaeger records that wait for a shard share a request up to this size, counted with their overhead.
pub const MERGED_BYTES: usize = 1 << 20;
/// Records that are read before results are looked at again.
pub const POLL_RECORDS: usize = 256;

/// How long a full partition may hold up the others before it is paused, which discards what was prefetched for it.
pub const PAUSE_AFTER: Duration = Duration::from_millis(500);
/// A partition that was refused this recently is paused as soon as it is full.
pub const THROTTLED_FOR: Duration = Duration::from_secs(10);
/// Shortest wait before a retry.
pub const MIN_BACKOFF: Duration = Duration::from_millis(10);

/// How often timers are looked at.
pub const TICK: Duration = Duration::from_millis(50);
/// How often the gauges are updated.
pub const GAUGE_INTERVAL: Duration = Duration::from_secs(1);
/// How often the end offsets are fetched, for the consumer lag.
pub const LAG_INTERVAL: Duration = Duration::from_secs(5);
/// Timeout of a request to a broker, such as a commit.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause after a request that failed.
pub const REQUEST_PAUSE: Duration = Duration::from_millis(250);
/// Longest `max_fetch_wait`: connections that are silent for 15 s are closed.
pub const MAX_FETCH_WAIT: Duration = Duration::from_secs(10);
/// How long the first offsets of new partitions are looked up.
pub const LOOKUP_PATIENCE: Duration = Duration::from_secs(30);
/// How long a rebalance or a shutdown waits for the records in flight. The next owner reads the rest again.
pub const DRAIN_WAIT: Duration = Duration::from_secs(4);
/// How long a shutdown waits for the last commit and for leaving the group.
pub const STOP_WAIT: Duration = Duration::from_secs(8);
/// From a fatal error of a client to the next client.
pub const RESTART_PAUSE: Duration = Duration::from_secs(5);

/// Log lines a second about records.
pub const LINES_PER_SECOND: u32 = 5;
/// Longest value of an extracted header; the rest is cut off.
pub const HEADER_VALUE_BYTES: usize = 256;
/// What extracted headers may add to a request, beyond its own size.
pub const HEADER_GROWTH_BYTES: usize = 8 << 20;
/// A larger record is converted on a side thread.
pub const ON_SHARD_BYTES: usize = 32 << 10;
