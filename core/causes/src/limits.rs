//! Bounds of summaries and reports.

/// Rows of each table of a summary. Beyond it, the rows with the longest names are dropped.
pub const TABLE_ROWS: usize = 32_768;
/// Longer names are cut, and end with `*`.
pub const NAME_BYTES: usize = 200;
/// Larger traces are left out. One trace is recorded without yielding.
pub const TRACE_SPANS: usize = 20_000;
/// Rows or names that a recorder holds before it moves its rows into the summary.
pub(crate) const OPEN_ROWS: usize = 16_384;
/// Intervals of operations in a timeline, 56 bytes each. Beyond it, and beyond `TABLE_ROWS` operations, it has less detail.
pub(crate) const TIMELINE_CELLS: usize = 262_144;
/// Those that a recorder holds before it moves them into the timeline.
pub(crate) const OPEN_CELLS: usize = 57_000;
/// Siblings that are looked at for the time that one span spends beside them.
pub(crate) const CALLS_BESIDE: usize = 64;
/// Of a summary before compression. Full tables with the longest names fit.
pub(crate) const ENCODED_BYTES: u64 = 192 << 20;
/// The most spans that one span stands for.
pub(crate) const WEIGHT: f64 = 16_777_216.0;

/// With fewer traces on one side, nothing is tested.
pub const MIN_TRACES: u64 = 10;
pub const CAUSES: usize = 10;
/// Of one cause.
pub const FINDINGS: usize = 5;
/// Trace IDs of a finding or a row.
pub const EXAMPLES: usize = 3;
pub const CRITICAL_PATH_ROWS: usize = 50;
/// New versions that are named with a change.
pub const DEPLOYS: usize = 10;
