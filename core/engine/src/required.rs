//! What stored data must contain for a query to find anything in it. Indexes use this to skip data without reading it.

use std::sync::Arc;

use vivace_columns::Column;
use vivace_model::TraceId;
use vivace_traceql::Intrinsic;

/// A value that a query compares for equality.
#[derive(Clone, Debug, PartialEq)]
pub enum Needle {
    Text(Arc<[u8]>),
    /// Also stands for the double with the same value, and for the status or kind with this code.
    Int(i64),
    /// No integer has this value.
    Float(f64),
    Bool(bool),
}

/// A necessary condition on a set of spans. If it is false, evaluating the query over them yields no result and no error.
#[derive(Clone, Debug, PartialEq)]
pub enum Required {
    /// The column has a value that is not nil.
    Column(Column),
    /// The column has this value, on its own or as an element of an array.
    Value(Column, Needle),
    /// The column has a number from the first to the second, once it is rounded to a double.
    Between(Column, f64, f64),
    /// True if empty.
    All(Vec<Required>),
    /// False if empty.
    Any(Vec<Required>),
}

impl Required {
    /// Holds for all data.
    pub const NOTHING: Self = Self::All(Vec::new());

    pub fn is_nothing(&self) -> bool {
        matches!(self, Self::All(parts) if parts.is_empty())
    }

    pub fn all(parts: impl IntoIterator<Item = Self>) -> Self {
        let parts = parts.into_iter().filter(|part| !part.is_nothing());
        Self::combined(parts.collect(), Self::All)
    }

    pub fn any(parts: impl IntoIterator<Item = Self>) -> Self {
        let parts: Vec<Self> = parts.into_iter().collect();
        match parts.iter().any(Self::is_nothing) {
            true => Self::NOTHING,
            false => Self::combined(parts, Self::Any),
        }
    }

    fn combined(parts: Vec<Self>, combine: fn(Vec<Self>) -> Self) -> Self {
        match <[Self; 1]>::try_from(parts) {
            Ok([only]) => only,
            Err(parts) => combine(parts),
        }
    }

    /// Trace IDs of which the data must contain one, in no order. None: the condition can hold for any trace.
    pub fn trace_ids(&self) -> Option<Vec<TraceId>> {
        match self {
            Self::Value(Column::Intrinsic(Intrinsic::TraceId), Needle::Text(text)) => {
                let id = u128::from_str_radix(std::str::from_utf8(text).ok()?, 16).ok()?;
                Some(Vec::from([TraceId(id.to_be_bytes())]))
            }
            Self::Column(_) | Self::Value(..) | Self::Between(..) => None,
            Self::All(parts) => parts.iter().find_map(Self::trace_ids),
            Self::Any(parts) => {
                let ids: Option<Vec<_>> = parts.iter().map(Self::trace_ids).collect();
                Some(ids?.concat())
            }
        }
    }
}
