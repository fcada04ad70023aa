//! Which traces a search gives, if more match than are wanted.

use std::cmp::Ordering;

use vivace_model::TraceId;

use crate::result::TraceResult;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// Those that are found first.
    #[default]
    Any,
    /// Those that start last.
    Newest,
    /// Those that take longest.
    Slowest,
}

/// Where a trace stands in an order. The one that comes first is the smallest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SortPosition {
    /// Unix nanoseconds of the start, or nanoseconds of the duration.
    pub nanos: u64,
    /// Decides between equal ones.
    pub trace: TraceId,
}

impl Ord for SortPosition {
    fn cmp(&self, other: &Self) -> Ordering {
        let longer_first = other.nanos.cmp(&self.nanos);
        longer_first.then(self.trace.cmp(&other.trace))
    }
}

impl PartialOrd for SortPosition {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl TraceResult {
    /// In an order; `Any` has the newest first as well.
    pub fn place(&self, order: Order) -> SortPosition {
        SortPosition {
            nanos: match order {
                Order::Any | Order::Newest => self.start_unix_nano,
                Order::Slowest => self.duration_nano,
            },
            trace: self.trace_id,
        }
    }
}
