//! What a query asks for. TraceQL stays text: whoever runs it reads it.

use std::ops::RangeInclusive;
use std::sync::Arc;

use vivace_causes::{SummaryDialect, SummaryKind, TraceSample};
use vivace_columns::Level;
use vivace_engine::AnswerOptions;
use vivace_query_metrics::MetricsRequest;
use vivace_traceql::Field;

#[derive(Clone, Debug, PartialEq)]
pub enum Question {
    Search(SearchQuestion),
    Metrics(MetricsQuestion),
    Tags(TagsQuestion),
    Causes(CausesQuestion),
}

/// A summary of traces for `/api/causes`.
#[derive(Clone, Debug, PartialEq)]
pub struct CausesQuestion {
    pub traces: TraceSelection,
    /// Those of `traces` that belong to the other side.
    pub except: Option<TraceSelection>,
    /// Unix nanoseconds: traces that end then or later may lack spans, and are only counted.
    pub settled: u64,
    /// Unix nanoseconds, ascending: traces that start within these are not selected.
    pub excluded: Vec<RangeInclusive<u64>>,
    pub sample: TraceSample,
    pub kind: SummaryKind,
    /// A question for release 0.3 is for a side or a timeline, samples by hash, and excludes nothing.
    pub dialect: SummaryDialect,
}

impl CausesQuestion {
    /// All traces that start within a window.
    pub fn all(window: RangeInclusive<u64>, settled: u64) -> Self {
        let query = "{}".into();
        Self {
            traces: TraceSelection { query, window },
            except: None,
            settled,
            excluded: Vec::new(),
            sample: TraceSample::by_hash(1.0),
            kind: SummaryKind::Side,
            dialect: SummaryDialect::Current,
        }
    }
}

/// The traces that match a query.
#[derive(Clone, Debug, PartialEq)]
pub struct TraceSelection {
    pub query: Arc<str>,
    /// Unix nanoseconds: traces that start within it.
    pub window: RangeInclusive<u64>,
}

/// Which traces match.
#[derive(Clone, Debug, PartialEq)]
pub struct SearchQuestion {
    pub query: Arc<str>,
    /// Unix nanoseconds: traces that overlap.
    pub window: RangeInclusive<u64>,
    /// A job may stop when it has `limit` traces, unless those of an order are wanted.
    pub options: AnswerOptions,
}

/// Time series out of spans.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricsQuestion {
    pub query: Arc<str>,
    pub request: MetricsRequest,
    /// Whether hints that only operators should use count.
    pub allow_unsafe_hints: bool,
}

/// Names or values of tags.
#[derive(Clone, Debug, PartialEq)]
pub struct TagsQuestion {
    pub wanted: WantedTags,
    /// A query whose first filter the spans pass, as far as it is complete; None: all spans.
    pub filter: Option<Arc<str>>,
    /// Unix nanoseconds: blocks that overlap, and all live data.
    pub window: RangeInclusive<u64>,
    /// A job stops when it has found that many bytes of text, or that many values; 0: never.
    pub max_bytes: u64,
    pub limit: u32,
}

#[derive(Clone, Debug, PartialEq)]
pub enum WantedTags {
    /// Names of attributes of a level; None: of all that have attributes.
    Names(Option<Level>),
    Values(Field),
}
