//! Finds the traces whose spans are in several blocks or live records, and joins them.

pub(super) mod cursor;
pub(super) mod gather;
pub(super) mod ids;
pub(super) mod live_traces;
pub(super) mod needle;
pub(super) mod overlap;
pub(super) mod ranges;
