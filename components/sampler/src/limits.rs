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

/// Pins of one tenant in a partition, and the part of the sampler's memory that those of all tenants may take.
pub const TENANT_PINS: usize = 65_536;
pub const PIN_MEMORY_PARTS: u64 = 8;

/// For structural and aggregate queries: the largest trace that is joined, and the bytes of records that one step reads for them.
pub const JOIN_TRACE_SPANS: u32 = 200_000;
pub const JOIN_READ_BYTES: u64 = 512 << 20;
/// Traces are joined in groups of this size, or alone. A join that takes more memory is given up.
pub const JOIN_GROUP_SPANS: u64 = 65_536;
pub const JOIN_GROUP_BYTES: u64 = 16 << 20;
pub const JOIN_MEMORY_BYTES: usize = 64 << 20;
/// A trace with more records than this outside the step is joined after the others. While spans keep coming after its decision, it is
/// joined again only this often, and with its last record.
pub const SCATTERED_RECORDS: usize = 32;
pub const REJOIN_INTERVAL: Duration = Duration::from_secs(10);

/// Stats reach so many minutes back, and have so many rows in a partition: one for each minute of a tenant, and of its policies.
pub const STATS_MINUTES: u64 = 180;
pub const STATS_ROWS: usize = 16_384;
/// Spans of a tenant's step whose size as OTLP is measured.
pub const STATS_MEASURED_SPANS: usize = 64;

/// Votes that a preview may take: it has fewer traces if the set has many policies.
pub const PREVIEW_VOTES: usize = 200_000_000;
/// Traces that a preview decides between two pauses, and that the scratch space of all its variants and partitions is for.
pub const PREVIEW_STEP_TRACES: usize = 2048;
pub const PREVIEW_SCRATCH_TRACES: usize = 131_072;
/// The steps of a sample are longer than live ones, up to this.
pub const PREVIEW_STEP_SECONDS: u64 = 10;
/// Trace IDs of each kind of change.
pub const PREVIEW_EXAMPLES: usize = 20;
/// Root operations that recommendations know, the traces that they need, and the services or probes in one policy.
pub const PROFILE_OPERATIONS: usize = 4096;
pub const CONCLUSIVE_TRACES: u64 = 100;
pub const RECOMMENDED_CONDITIONS: usize = 20;

/// How long `diversity` waits for the late spans of a trace at most, and how much longer for a step that has records anyway.
pub const MAX_SETTLE: Duration = Duration::from_secs(120);
pub const SETTLE_GRACE: Duration = Duration::from_secs(5);

/// Memory of the anomaly detectors of a [`crate::Learning`] that is not given any.
pub const DETECTOR_BYTES: u64 = 64 << 20;
