//! Every maximum of the sampler that is not configured.

use std::time::Duration;

/// A step takes due records until it has this many bytes, or this many traces of records. Both bound its decision record too.
pub const STEP_BYTES: u64 = 8 << 20;
pub const STEP_TRACES: u64 = 16_384;

/// Tenants that a decision record may name. With more of them ahead of the oldest waiting record, that record is due at once.
pub const STEP_TENANTS: usize = 2048;

/// The time between two steps, on the clock of the records.
pub const STEP_INTERVAL: Duration = Duration::from_secs(1);
/// With a consumer lag a step covers this part of the lag, up to a maximum: each step waits for two durable writes.
pub const STEPS_PER_LAG: u32 = 60;
pub const STEP_INTERVAL_BEHIND: Duration = Duration::from_secs(10);

/// Kept spans are copied into batches of about this size.
pub const BATCH_BYTES: usize = 768 << 10;

/// Summaries and keeps that one call of `Sampler::expire` looks at.
pub const EXPIRED_AT_ONCE: usize = 4096;

/// Summaries and keeps go in the order of their first spans. One that lives on for less than this part of the retention holds up those
/// behind it; others move to the end of the queue, where they stay for another whole retention.
pub const OVERSTAY_PARTS: u32 = 8;

/// Recent records are forgotten in groups of at most this time and size.
pub const MARK_INTERVAL: Duration = Duration::from_millis(500);
pub const MARK_BYTES: u64 = 256 << 10;

/// What the recent store's index takes for each record, and for each trace of a record.
pub const INDEX_RECORD_BYTES: u64 = 16;
pub const INDEX_TRACE_BYTES: u64 = 28;
