//! Parameters of the endpoints and the texts of their refusals (http-api.md §4, §6-8).

mod causes;
mod cursor;
mod logfmt;
mod metrics;
mod moment;
mod numbers;
mod pruning;
mod search;
pub mod skeleton;
mod strict;
mod tags;
#[cfg(test)]
mod tests;
mod time;
mod trace;

use thiserror::Error;

pub use causes::{CausesCall, CausesRoute, plan_causes};
pub use cursor::Cursor;
pub use metrics::{BadMetrics, MetricsCall, RawMetrics, plan_metrics};
pub use moment::param as moment;
pub use numbers::uint_param;
pub use pruning::{Pruning, parse_pruning};
pub use search::{RawSearch, SearchPlan, duration_param, is_constant_false, plan_search};
pub use strict::check_tag_filter;
pub use tags::{Extent, RawTags, TagsPlan, What, plan_names, plan_values};
pub use time::{Asked, Bounds};
pub use trace::{LookupMode, TraceByIdParams, TraceFilter, parse_trace_by_id};

/// A parameter that could not be used. The text goes to the client as it is, with status 400.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct BadParameter(pub String);

impl BadParameter {
    /// Repeating the same request can't help.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

/// Decoded names and values of a URL's query.
pub type Pairs = [(String, String)];

/// The first value of a parameter that is not empty.
pub fn value<'a>(query: &'a Pairs, name: &str) -> Option<&'a str> {
    let mut values = query.iter().filter(|(key, _)| key == name);
    values.find_map(|(_, value)| (!value.is_empty()).then_some(value.as_str()))
}
