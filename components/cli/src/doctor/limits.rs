//! Thresholds of findings, and bounds of measurements.

use std::time::Duration;

/// How long the checks may take, and the range of `--timeout`.
pub const TIMEOUT: Duration = Duration::from_secs(20);
pub const TIMEOUTS: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(3600);

/// Locked memory of a shard's two rings, of 1,024 and 256 entries.
pub const RING_BYTES: u64 = 136 << 10;

/// Each connection and each segment of a log takes one.
pub const OPEN_FILES: u64 = 16_384;

/// Memory of a shard to start with.
pub const SHARD_BYTES: u64 = 512 << 20;

/// Periods of a hundred in which a group may be throttled.
pub const THROTTLED_PERCENT: u64 = 1;

/// A directory gets so many syncs, or as many as fit into this time.
pub const SYNCS: usize = 100;
pub const SYNCING: Duration = Duration::from_millis(500);

/// Each acknowledgement waits for a sync: the median and the 99th percentile that are too slow.
pub const SLOW_SYNC: Duration = Duration::from_millis(10);
pub const SLOW_SYNC_TAIL: Duration = Duration::from_millis(100);

/// Between this clock and the bucket's, which tells whole seconds.
pub const CLOCK_SKEW: Duration = Duration::from_secs(5);

/// Replicas of a partition, and how long the ingest topic keeps records.
pub const KAFKA_REPLICAS: u32 = 3;
pub const KAFKA_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// Between this clock and a live store's. The alert `VivaceClockSkew` has the same threshold.
pub const PEER_CLOCK_SKEW: Duration = Duration::from_secs(10);

/// Live stores that are called or named, and servers of one address that are called.
pub const CALLED_PEERS: usize = 32;
