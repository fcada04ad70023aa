//! What of a tenant's settings can't be used.

use vivace_traceql::RegexError;

use crate::limits::MAX_DIMENSIONS;

/// Each costs only what it names; the rest of the tenant's settings holds.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum SettingsProblem {
    #[error("metrics_generator.processors: unknown processor `{0}` is ignored")]
    Processor(String),
    #[error("span_metrics.intrinsic_dimensions: unknown dimension `{0}` is ignored")]
    Intrinsic(String),
    #[error(
        "span_metrics.dimension_mappings: the label `{0}` is in use already, the mapping is ignored"
    )]
    Mapping(String),
    #[error(
        "{0}: only the first {MAX_DIMENSIONS} attributes of dimensions and mappings become labels"
    )]
    TooManyDimensions(&'static str),
    #[error("{processor}.filter_policies: {why}; the processor is disabled")]
    Filter {
        processor: &'static str,
        why: FilterProblem,
    },
}

impl SettingsProblem {
    /// The same settings have it again.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

/// Why a filter policy can't be used.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum FilterProblem {
    #[error("`{0}` must be one of resource.…, span.…, kind, name and status")]
    Key(String),
    #[error("`{0}` must have a single value")]
    Value(String),
    #[error("an include or exclude rule has no attributes")]
    NoAttributes,
    #[error("a policy has neither include, include_any nor exclude")]
    NoParts,
    #[error(transparent)]
    Regex(#[from] RegexError),
}

impl FilterProblem {
    /// The same policy has it again.
    pub fn is_retryable(&self) -> bool {
        false
    }
}
