//! Every maximum that is not configured.

use std::time::Duration;

/// Series of a tenant where `max_active_series` sets no limit.
pub const MAX_SERIES: u64 = 20_000_000;

/// A span counts as at most so many: the most that a threshold in `tracestate` can say.
pub const MAX_MULTIPLIER: f64 = (1_u64 << 56) as f64;

/// Spans of a tenant on one shard that are remembered so that copies of them don't count. Each takes 11 to 21 bytes.
pub const MAX_REMEMBERED_SPANS: usize = 1 << 23;

/// Texts that a shard keeps before it looks which of them no series uses any more.
pub const LEAST_TEXTS_TO_SWEEP: usize = 1 << 14;

/// Pause of a shard that has read its partitions to the end.
pub const READ_PAUSE: Duration = Duration::from_millis(250);

/// Pause of a shard that waits for a fetch, or for another shard.
pub const WAIT_PAUSE: Duration = Duration::from_millis(10);

/// A partition that makes no progress holds up the others for so long; a shard, which may wait for one, for longer.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);
pub const SHARD_STALL_TIMEOUT: Duration = Duration::from_secs(45);

/// Between two polls of the end offsets, and the timeout of one.
pub const ENDS_INTERVAL: Duration = Duration::from_secs(1);
pub const ENDS_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a collection waits for the check of the leases, and a shutdown for their release.
pub const CLAIM_TIMEOUT: Duration = Duration::from_secs(3);

/// A shard expires the edges of all tenants this often, in arrival time.
pub const EXPIRY_INTERVAL_MS: i64 = 1000;

/// While a tenant has producer spans, a shard reads its records at most so far ahead of the slowest shard.
pub const MAX_SKEW_MS: i64 = 10_000;

/// Producers, links and pending consumers that are kept, for each of the `max_items` of `service-graphs`.
pub const MESSAGES_PER_ITEM: usize = 4;

/// Links of a consumer span that are looked at.
pub const MAX_LINKS: usize = 1024;

/// Offsets by which the search for the start of a truncated log's new records goes back first.
pub const FIRST_STEP_BACK: u64 = 8;

/// First and longest pause after a call to the log has failed.
pub const FIRST_RETRY: Duration = Duration::from_millis(100);
pub const READ_AGAIN: Duration = Duration::from_secs(5);

/// A record stands in the log at most so long after its spans arrived, or calls may wait a little less for their other side.
pub const ARRIVALS_LATE_MS: i64 = 2000;

/// Spans that arrived so much later than the newest ones arrived before a clock was put back.
pub const ARRIVALS_AHEAD_MS: i64 = 60_000;

/// Offsets of a partition that are remembered with their time, and the least time between two.
pub const MARKS_MOST: usize = 4096;
pub const MARK_MS: i64 = 1000;

/// Questions that may wait for a shard.
pub const QUESTIONS_MOST: usize = 16;

/// How often the limits of tenants are looked at while no tenant has a processor.
pub const IDLE_LOOK: Duration = Duration::from_secs(1);

/// Least and longest pause between two collections.
pub const INTERVALS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(300));

/// A clock that is put back by less than this gives samples that go on from the last ones: receivers took them.
pub const CLOCK_BACK_MS: i64 = 10 * 60_000;

/// What is left to send when the process stops gets so much time; the rest goes after the next start.
pub const STOP_PATIENCE: Duration = Duration::from_secs(5);

/// How often a commit that waits for an endpoint looks at the queues.
pub const DELIVERY_CHECK: Duration = Duration::from_millis(100);

/// Samples of a tenant that wait in memory for a disk that works, after its settings changed.
pub const MAX_KEPT_SAMPLES: usize = 1 << 20;

/// Spans that a shard counts before others have a turn: some 0.2 ms.
pub const SPANS_AT_ONCE: usize = 256;

/// Calls whose wait a shard ends before others have a turn.
pub const CALLS_AT_ONCE: usize = 256;

/// Sets of labels, and texts, that a shard hands over or forgets before others have a turn; of those that stay it looks at more.
pub const ENTRIES_AT_ONCE: usize = 256;
pub const LOOKS_AT_ONCE: usize = 8192;

/// Borders of a classic histogram.
pub const MAX_BORDERS: usize = 1000;

/// Dimensions and sources of dimension mappings of one processor.
pub const MAX_DIMENSIONS: usize = 256;

/// Finest and coarsest resolution of native histograms.
pub const NATIVE_SCHEMAS: (i8, i8) = (-4, 8);

/// The longest slack between the end of a span and its arrival: 12 hours.
pub const MAX_SLACK_MS: i64 = 12 * 3_600_000;

/// Labels of a tenant whose values are estimated, beyond those that series have. One takes 8 KiB at most, eight times in the totals.
pub const MAX_DEMAND_LABELS: usize = 64;

/// Keys without a series that a shard knows again until the next collection, so that most are looked at once. One takes 4 bytes.
pub const DEMAND_KEYS: usize = 1 << 16;

/// Pieces of span names in all patterns that a shard remembers for a tenant, and of the tree that finds them. One takes some
/// 400 bytes at most.
pub const MAX_PATTERN_PIECES: usize = 200_000;
pub const PATTERN_PIECE_BYTES: usize = 400;

/// Different pieces of span names in one place, before they all count as a parameter.
pub const MAX_PATTERN_CHILDREN: usize = 1000;
