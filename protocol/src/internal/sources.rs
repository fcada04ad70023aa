//! Which form of their blocks the jobs of a query have read, and why some had to scan.

/// Why a job has scanned `data.parquet`. The discriminants are sent to other processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanReason {
    NoProjection,
    /// Causes, tag names, and searches or tag values without a filter.
    QueryType,
    /// Structural operators, aggregates, or values that are computed from the tree.
    WholeTraces,
    /// The query reads IDs, links or another field that no projection has.
    UnsupportedField,
    /// An interval ends within a millisecond.
    TimePrecision,
    ColumnLeftOut,
    PendingRedaction,
    LabelPolicy,
    /// Which series or tag values a limit keeps depends on the order of spans.
    ResultLimit,
    /// The query fails on some span.
    QueryError,
    /// The projection is damaged, or the store has failed to serve it.
    Unreadable,
    /// A segment needs more memory than there is, or `compare()` would read too many columns.
    TooLarge,
    /// The value index has left a search so few rows that they cost less than a segment.
    RareValue,
    /// A search has reached its limit in the first rows.
    FirstRows,
}

impl ScanReason {
    const NAMES: [&str; Self::FirstRows as usize + 1] = [
        "no_projection",
        "query_type",
        "whole_traces",
        "unsupported_field",
        "time_precision",
        "column_left_out",
        "pending_redaction",
        "label_policy",
        "result_limit",
        "query_error",
        "unreadable",
        "too_large",
        "rare_value",
        "first_rows",
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sources {
    /// Spans that were counted from rollups. They are not part of `Cost::inspected_spans`.
    pub rollup_spans: u64,
    /// The part of `Cost::inspected_spans` that was read from projections.
    pub projection_spans: u64,
    /// A bit for each [`ScanReason`].
    pub(super) scan_reasons: u64,
}

impl Sources {
    pub fn add(&mut self, other: Self) {
        self.rollup_spans = self.rollup_spans.saturating_add(other.rollup_spans);
        self.projection_spans = self.projection_spans.saturating_add(other.projection_spans);
        self.scan_reasons |= other.scan_reasons;
    }

    pub fn add_scan(&mut self, reason: ScanReason) {
        self.scan_reasons |= 1 << reason as u32;
    }

    /// Returns the names of the reasons for which any job has scanned.
    pub fn scan_reasons(&self) -> Vec<&'static str> {
        let names = (0..).zip(ScanReason::NAMES);
        names
            .filter_map(|(bit, name)| (self.scan_reasons >> bit & 1 == 1).then_some(name))
            .collect()
    }
}
