//! Every limit of this crate.

/// Sub-queries of one expression.
pub const MAX_LEAVES: usize = 64;

/// Levels of an expression of sub-queries: what walks it by recursion needs no more stack than this many calls.
pub const MAX_DEPTH: usize = 256;

/// Fields of a `by` (traceql.md §4.2).
pub const MAX_BY: usize = 5;

/// Groups that one span counts in: attributes that stand several times have each of their values.
pub const MAX_GROUPS_OF_SPAN: usize = 256;

/// Quantiles of one function.
pub const MAX_QUANTILES: usize = 100;

/// Intervals of a request. Front ends allow far fewer (10,000) unless they are told not to check.
pub const MAX_INTERVALS: u64 = 2_000_000;

/// Groups of one sub-query, whatever `maxSeries` says.
pub const MAX_SERIES: u32 = 100_000;

/// Values by interval that the partial results of a query hold, all groups together: 24 bytes each at most.
pub const MAX_POINTS: usize = 16 << 20;

/// Exponential histograms have at most 2^this buckets for each power of two. Half a bucket is 2.19 %.
pub const MAX_SCALE: u8 = 4;

/// Counts of a query's exponential histograms: 2 bytes each, or 8 if one is large or a fraction. Above it the scale is lowered.
pub const MAX_FINE_COUNTS: usize = 8 << 20;

/// Values by interval of a final answer, 8 bytes each.
pub const MAX_SAMPLES: usize = 32 << 20;

/// Values of attributes that `compare` counts exactly. Above it the rarest are forgotten; totals stay exact.
pub const MAX_COMPARE_VALUES: usize = 200_000;

/// Attributes that `compare` looks at.
pub const MAX_COMPARE_ATTRIBUTES: usize = 10_000;

/// Exemplars of an answer (traceql.md §7.8).
pub const MAX_EXEMPLARS: u32 = 100;

/// Exemplars of one time slot.
pub const EXEMPLARS_PER_SLOT: usize = 2;

/// Spans, or attributes, between two pauses: well below a millisecond.
pub const PAUSE_EVERY: usize = 4096;

/// What merging, copying or freeing a group or a compared value counts for towards a pause, beside its points.
pub const GROUP_WORK: usize = 16;

/// Spans of a chunk that go through each stage of a scan together: their arrays fit the first-level cache.
pub const BATCH_SPANS: u32 = 1024;

/// Integers below this find their group in a table, others by their hash: HTTP status codes are among them.
pub const SMALL_NUMBERS: usize = 1024;

/// Bits of an index into the table of groups by several fields, 4 bytes an entry: the most for the smallest and the largest chunks.
pub const DENSE_GROUP_BITS: std::ops::RangeInclusive<u32> = 12..=18;

/// A sparse column is searched for each owner of a batch where these lie further apart than this, on average.
pub const OWNERS_PER_SEARCH: usize = 32;

/// Spans or traces that an adaptive sampler reads whole first.
pub const ADAPTIVE_WARM_UP: u64 = 1000;

/// The adaptive sampler reads at least one of so many (traceql.md §7.11).
pub const ADAPTIVE_MAX_EVERY: u64 = 10;

/// Characters of a trace state that are looked at. W3C asks for 512.
pub const MAX_TRACE_STATE_BYTES: usize = 4096;
