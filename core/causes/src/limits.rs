//! Bounds of summaries and reports.

/// Rows of each table of a summary. Beyond it, the rows with the longest names are dropped.
pub const TABLE_ROWS: usize = 32_768;
/// Longer names are cut, and end with `*`.
pub const NAME_BYTES: usize = 200;
/// Larger traces are left out. One trace is recorded without yielding.
pub const TRACE_SPANS: usize = 20_000;
/// Rows or names that a recorder holds before it moves its rows into the summary.
pub(crate) const OPEN_ROWS: usize = 16_384;
/// Intervals of operations in a timeline, 72 bytes each. Beyond it, and beyond `TABLE_ROWS` operations, it has less detail.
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
/// Changes that are listed, and the minor ones among them.
pub(crate) const CHANGES: usize = 10;
pub(crate) const MINOR_CHANGES: usize = 3;
/// Periods of a range that are told apart, and left out of each other's comparisons.
pub(crate) const PERIODS: usize = 256;
/// Changes that are ranked for one request, and the earlier occurrences of one change that are.
pub(crate) const RANKINGS: usize = 3;
pub(crate) const RANKED_OCCURRENCES: usize = 4;
/// Splits of one track into segments.
pub(crate) const SPLITS: usize = 64;
/// Fading root operations among which the old names of new ones are looked for.
pub(crate) const OLD_NAMES: usize = 256;
/// Groups that one finding is compared with to tell a busy host.
pub(crate) const WITNESSES: usize = 256;
/// Points of the chart of a change.
pub(crate) const CHART_POINTS: usize = 120;
/// Findings whose attributes are compared.
pub(crate) const COMPARISONS: usize = 6;
/// Unaffected and affected traces whose attributes are compared.
pub const PROFILES: [usize; 2] = [1000, 200];
/// Attribute values of one such trace.
pub(crate) const PROFILE_VALUES: usize = 192;
/// A longer statement is cut.
pub(crate) const STATEMENT_BYTES: usize = 2048;
