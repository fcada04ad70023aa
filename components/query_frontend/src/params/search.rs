//! Searches (http-api.md §6).

use vivace_engine::{AnswerOptions, Order, SortPosition};
use vivace_protocol::internal::SearchQuestion;
use vivace_traceql::{Body, MetricsExpr, NeverMatches, Query, parse, validate};

use super::cursor::{self, Cursor};
use super::numbers::{go_duration, uint_param};
use super::time::{Asked, Bounds, complete, out_of_order, resumed};
use super::{BadParameter, Pairs, logfmt, value};
use crate::config::SearchConfig;
use crate::jobs::{Remembered, SearchSpec};
use crate::legacy;

/// A search as it was asked for, by URL or by stream.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RawSearch {
    pub query: String,
    /// Legacy tags and bounds of the trace's duration in nanoseconds, 0: none.
    pub tags: Vec<(String, String)>,
    pub min_duration: u64,
    pub max_duration: u64,
    pub limit: Option<u32>,
    pub spans_per_set: Option<u32>,
    pub time: Asked,
    /// The newest or the slowest traces, in pages.
    pub order: Option<Order>,
    /// Where the page before ended. It has the range as well.
    pub cursor: Option<Cursor>,
}

/// A search that can run.
#[derive(Clone, Debug)]
pub struct SearchPlan {
    pub spec: SearchSpec,
    /// By tags: answers have no span sets.
    pub legacy: bool,
    /// A metrics expression of several queries, which searches can't run.
    pub math: bool,
    /// Nothing can match, so nothing is read.
    pub empty: bool,
    /// Why the TraceQL query can never match, which the response says.
    pub never_matches: Option<NeverMatches>,
    /// Traces are wanted in the order of the options, page by page.
    pub page: Option<Page>,
}

/// A page of an ordered search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The last trace of the page before.
    pub after: Option<SortPosition>,
    /// The response names the next page. That of the hint `most_recent` does not.
    pub has_cursor: bool,
}

impl RawSearch {
    /// Whether it is by tags. Answers to such searches have no span sets.
    fn is_legacy(&self) -> bool {
        self.query.trim().is_empty()
    }

    /// Reads the parameters of `/api/search`. Those that have no effect may say anything.
    pub fn from_pairs(query: &Pairs) -> Result<Self, BadParameter> {
        let text = value(query, "q").unwrap_or_default();
        let text = if text.trim().is_empty() { "" } else { text };
        let tags = value(query, "tags");
        if !text.is_empty() && tags.is_some() {
            return Err(BadParameter(
                "invalid request: can't specify tags and q in the same query".into(),
            ));
        }
        let mut search = match text {
            "" => Self::by_tags(query, tags)?,
            text => Self {
                query: text.to_owned(),
                spans_per_set: uint_param(query, "spss")?,
                ..Self::default()
            },
        };
        let limit = uint_param(query, "limit")?;
        if limit == Some(0) {
            return Err(BadParameter(
                "invalid limit: must be a positive number".into(),
            ));
        }
        search.limit = limit;
        search.order = value(query, "order").map(order_param).transpose()?;
        search.cursor = value(query, "cursor").map(str::parse).transpose()?;
        if let (Some(order), Some(cursor)) = (search.order, search.cursor)
            && order != cursor.order
        {
            return Err(BadParameter(
                "invalid cursor: it was issued for a different sort order".into(),
            ));
        }
        search.time = Asked::from_pairs(query, |name, why| {
            BadParameter(format!("invalid {name}: {why}"))
        })?;
        match search.time {
            Asked {
                start: Some(start),
                end: None,
                ..
            } => Err(out_of_order(start, 0)),
            _ => Ok(search),
        }
    }

    fn by_tags(query: &Pairs, tags: Option<&str>) -> Result<Self, BadParameter> {
        let tags = tags.map(logfmt::parse).transpose()?.unwrap_or_default();
        let min_duration = duration_param(query, "minDuration")?;
        let max_duration = duration_param(query, "maxDuration")?;
        if max_duration != 0 && max_duration <= min_duration {
            return Err(BadParameter(
                "invalid maxDuration: must be greater than minDuration".into(),
            ));
        }
        Ok(Self {
            tags,
            min_duration,
            max_duration,
            ..Self::default()
        })
    }
}

fn order_param(text: &str) -> Result<Order, BadParameter> {
    cursor::order(text).ok_or_else(|| {
        BadParameter(format!(
            "invalid order: must be newest or slowest, not {text:?}"
        ))
    })
}

/// A bound of a duration in nanoseconds; 0 when it is not given.
pub fn duration_param(query: &Pairs, name: &str) -> Result<u64, BadParameter> {
    let Some(text) = value(query, name) else {
        return Ok(0);
    };
    let bad = |why: String| BadParameter(format!("invalid {name}: {why}"));
    let nanos = go_duration(text).map_err(bad)?;
    u64::try_from(nanos).map_err(|_| bad("must not be negative".into()))
}

/// Refuses texts that are larger than `max_query_expression_size_bytes`; 0: none is.
pub(super) fn check_size(text: &str, max: usize) -> Result<(), BadParameter> {
    if max == 0 || text.len() <= max {
        return Ok(());
    }
    Err(BadParameter(format!(
        "TraceQL expression exceeds the configured maximum size of {max} bytes, reduce the query expression size or contact your system administrator"
    )))
}

/// Checks a search against the limits and fills in what is missing.
pub fn plan_search(
    raw: RawSearch,
    config: &SearchConfig,
    bounds: Bounds,
) -> Result<SearchPlan, BadParameter> {
    let limit = raw
        .limit
        .filter(|limit| *limit > 0)
        .unwrap_or(config.default_limit);
    if config.max_limit > 0 && limit > config.max_limit {
        let max = config.max_limit;
        return Err(BadParameter(format!(
            "limit {limit} exceeds max limit {max}"
        )));
    }
    let legacy = raw.is_legacy();
    let max_spans = config.max_spans_per_set;
    let spans_per_set = match raw.spans_per_set {
        // Without a limit 0 asks for all spans, else there is no such thing.
        Some(0) if max_spans == 0 => 0,
        None | Some(0) => config.default_spans_per_set,
        Some(spans) => spans,
    };
    if !legacy && max_spans > 0 && spans_per_set > max_spans {
        return Err(BadParameter(format!(
            "spans per span set exceeds {max_spans}. received {spans_per_set}"
        )));
    }
    let window = match raw.cursor {
        Some(Cursor { start, end, .. }) => resumed(start, end, bounds)?,
        None => complete(raw.time, bounds)?,
    };
    let (text, what) = if legacy {
        let query = legacy::query(&raw.tags, raw.min_duration, raw.max_duration);
        (query.to_string(), "tags")
    } else {
        check_size(&raw.query, config.max_query_bytes)?;
        (raw.query, "TraceQL query")
    };
    let query = checked(&text).map_err(|why| BadParameter(format!("invalid {what}: {why}")))?;
    let asked = raw.cursor.map(|cursor| cursor.order).or(raw.order);
    let hinted = match query.typed_hints(false).most_recent() {
        true => Order::Newest,
        false => Order::Any,
    };
    let order = asked.unwrap_or(hinted);
    Ok(SearchPlan {
        legacy,
        math: query.search_pipeline().is_none(),
        empty: is_constant_false(&query),
        never_matches: query.never_matches().filter(|_| !legacy),
        page: (order != Order::Any).then(|| Page {
            has_cursor: asked.is_some(),
            after: raw.cursor.map(|cursor| cursor.after),
        }),
        spec: SearchSpec {
            question: SearchQuestion {
                query: text.into(),
                window: window.start..=window.end,
                options: AnswerOptions {
                    spans_per_set,
                    limit,
                    order,
                    from: raw.cursor.map(|cursor| cursor.from),
                },
            },
            remembered: Remembered::default(),
        },
    })
}

pub(super) fn checked(text: &str) -> Result<Query, String> {
    let query = parse(text).map_err(|error| error.to_string())?;
    validate(&query).map_err(|error| error.to_string())?;
    Ok(query)
}

/// Whether nothing can match, so that nothing has to be read (traceql.md §6.5).
pub fn is_constant_false(query: &Query) -> bool {
    match &query.body {
        Body::Spans(pipeline) => pipeline.is_trivially_false(),
        Body::ScalarFilter(_) => false,
        Body::Metrics(expr) => matches_nothing(expr),
    }
}

fn matches_nothing(expr: &MetricsExpr) -> bool {
    match expr {
        MetricsExpr::Query(query) => query.pipeline.is_trivially_false(),
        MetricsExpr::Constant(_) => true,
        MetricsExpr::Math { left, right, .. } => matches_nothing(left) && matches_nothing(right),
        MetricsExpr::Stages { inner, .. } => matches_nothing(inner),
    }
}
