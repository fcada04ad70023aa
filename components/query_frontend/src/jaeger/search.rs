//! A search of Jaeger as TraceQL. The query is built as a tree, so the user's text is only ever a literal or an attribute name.

use vivace_engine::Order;
use vivace_protocol::internal::Caller;
use vivace_traceql::{Compare, Expr, Field, Intrinsic, Kind, Scope, Static, Status};

use super::{NO_SERVICE, kind_named};
use crate::api::Api;
use crate::error::QueryError;
use crate::legacy::{and, comparison, or, typed_value};
use crate::limits::{JAEGER_DEFAULT_TRACES, JAEGER_TRACES, LEGACY_TAGS};
use crate::pages::Paged;
use crate::params::{Asked, BadParameter, RawSearch, SearchPlan};
use crate::run::Progress;
use crate::schedule::Submission;
use crate::spans::SERVICE_NAME;

/// Unix nanoseconds; None: not given.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Range {
    pub start: Option<u64>,
    pub end: Option<u64>,
}

/// One span must meet all conditions. What is empty or 0 is no condition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Search {
    pub service: String,
    pub operation: String,
    pub tags: Vec<(String, String)>,
    /// Of the span, in nanoseconds.
    pub min_duration: u64,
    pub max_duration: u64,
    pub range: Range,
    pub limit: u32,
}

impl Search {
    pub fn traceql(&self) -> Result<String, BadParameter> {
        if self.max_duration > 0 && self.max_duration < self.min_duration {
            let why = "the maximum duration must not be less than the minimum duration";
            return Err(BadParameter(why.into()));
        }
        if self.tags.len() > LEGACY_TAGS {
            return Err(BadParameter(format!(
                "a search takes at most {LEGACY_TAGS} tags"
            )));
        }
        let mut all = Vec::new();
        if !self.service.is_empty() {
            all.push(of_service(&self.service));
        }
        if !self.operation.is_empty() {
            all.push(is(Intrinsic::Name, string(&self.operation)));
        }
        for (compare, nanos) in [
            (Compare::GreaterEqual, self.min_duration),
            (Compare::LessEqual, self.max_duration),
        ] {
            if nanos > 0 {
                let bound = Static::Duration(i64::try_from(nanos).unwrap_or(i64::MAX));
                all.push(comparison(intrinsic(Intrinsic::Duration), compare, bound));
            }
        }
        for (key, value) in &self.tags {
            all.push(tag(key, value)?);
        }
        Ok(filter(all))
    }
}

/// The text of a filter with all these conditions.
pub fn filter(all: impl IntoIterator<Item = Expr>) -> String {
    let all = all.into_iter().reduce(and);
    format!("{{ {} }}", all.unwrap_or(Expr::Static(Static::Bool(true))))
}

pub fn of_service(service: &str) -> Expr {
    let field = Expr::Field(Field::attribute(Scope::Resource, SERVICE_NAME));
    let named = |name| comparison(field.clone(), Compare::Equal, string(name));
    match service {
        NO_SERVICE => or(named(service), named("")),
        _ => named(service),
    }
}

pub fn of_kind(kind: Kind) -> Expr {
    is(Intrinsic::Kind, Static::Kind(kind))
}

fn intrinsic(intrinsic: Intrinsic) -> Expr {
    Expr::Field(Field::Intrinsic(intrinsic))
}

fn is(field: Intrinsic, value: Static) -> Expr {
    comparison(intrinsic(field), Compare::Equal, value)
}

fn string(text: &str) -> Static {
    Static::String(text.into())
}

/// Matches whatever `model` shows as this tag or log field.
fn tag(key: &str, value: &str) -> Result<Expr, BadParameter> {
    let status = |status| is(Intrinsic::Status, Static::Status(status));
    let mut any = match (key, value) {
        ("error", "true") | ("otel.status_code", "ERROR") => Some(status(Status::Error)),
        ("error", "false") => Some(or(status(Status::Ok), status(Status::Unset))),
        ("otel.status_code", "OK") => Some(status(Status::Ok)),
        ("span.kind", _) => kind_named(value).map(of_kind),
        ("otel.status_description", _) => Some(is(Intrinsic::StatusMessage, string(value))),
        ("otel.scope.name" | "otel.library.name", _) => {
            Some(is(Intrinsic::InstrumentationName, string(value)))
        }
        ("otel.scope.version" | "otel.library.version", _) => {
            Some(is(Intrinsic::InstrumentationVersion, string(value)))
        }
        ("event", _) => Some(is(Intrinsic::EventName, string(value))),
        _ => None,
    };
    let invalid = || BadParameter(format!("invalid tag name {key:?}"));
    for scope in [
        Scope::Span,
        Scope::Resource,
        Scope::Event,
        Scope::Instrumentation,
    ] {
        let field = Field::attribute(scope, key);
        if !Field::parse(&field.to_string()).is_ok_and(|parsed| parsed == field) {
            return Err(invalid());
        }
        for value in [string(value)].into_iter().chain(typed_value(value)) {
            let equal = comparison(Expr::Field(field.clone()), Compare::Equal, value);
            any = any.into_iter().chain([equal]).reduce(or);
        }
    }
    any.ok_or_else(invalid)
}

impl Api {
    /// Completes a range: up to now, and back by `query_frontend.jaeger.lookback`. None: it lies in the future.
    pub(super) fn jaeger_time(
        &self,
        callers: &[Caller],
        range: Range,
    ) -> Result<Option<Asked>, QueryError> {
        let bounds = self.search_bounds(callers)?;
        let lookback = match (self.queries()?.config.jaeger.lookback, bounds.max_range) {
            (lookback, 0) => lookback,
            (lookback, longest) => lookback.min(longest),
        };
        let end = range.end.unwrap_or(bounds.latest());
        let usual_start = end.min(bounds.newest()).saturating_sub(lookback);
        let start = range.start.unwrap_or(usual_start);
        Ok((start <= bounds.newest()).then_some(Asked {
            start: Some(start),
            end: Some(end),
            since: None,
        }))
    }

    /// A search for the newest traces. None: nothing can match.
    pub(super) fn plan_newest(
        &self,
        callers: &[Caller],
        query: String,
        range: Range,
        limit: u32,
    ) -> Result<Option<SearchPlan>, QueryError> {
        let Some(time) = self.jaeger_time(callers, range)? else {
            return Ok(None);
        };
        let raw = RawSearch {
            query,
            limit: Some(limit),
            spans_per_set: Some(1),
            time,
            order: Some(Order::Newest),
            ..RawSearch::default()
        };
        self.plan_search(callers, raw).map(Some)
    }

    /// A limit that the client did not choose must not exceed `max_result_limit`.
    pub(super) fn allowed_limit(&self, limit: u32) -> Result<u32, QueryError> {
        Ok(match self.queries()?.config.search.max_limit {
            0 => limit,
            most => limit.min(most),
        })
    }

    pub(super) fn plan_jaeger(
        &self,
        callers: &[Caller],
        search: &Search,
    ) -> Result<Option<SearchPlan>, QueryError> {
        let limit = match search.limit {
            0 => self.allowed_limit(JAEGER_DEFAULT_TRACES)?,
            limit @ 1..=JAEGER_TRACES => limit,
            limit => {
                let why = format!("limit {limit} exceeds max limit {JAEGER_TRACES}");
                return Err(BadParameter(why).into());
            }
        };
        self.plan_newest(callers, search.traceql()?, search.range, limit)
    }

    pub(super) async fn newest(
        &self,
        callers: &[Caller],
        plan: &SearchPlan,
    ) -> Result<(Paged, Progress), QueryError> {
        let question = &plan.spec.question;
        let [start, end] =
            [question.window.start(), question.window.end()].map(|nanos| nanos / 1_000_000_000);
        self.check_deny_list_as(
            "/api/search",
            &[
                ("end", &end),
                ("limit", &question.options.limit),
                ("q", &question.query),
                ("start", &start),
            ],
        )?;
        self.schedule_for_result(callers, Submission::search(plan, None), async |query| {
            self.page(query, plan, None).await
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use vivace_traceql::{BinaryOp, Body, Element, SpansetExpr, parse, validate};

    use super::*;

    /// The attribute names and strings of a query that is one filter.
    fn texts(query: &str) -> Vec<String> {
        let query = parse(query).unwrap_or_else(|error| panic!("{query}: {error}"));
        validate(&query).unwrap();
        let Body::Spans(pipeline) = &query.body else {
            panic!("{query}")
        };
        let [Element::Spanset(SpansetExpr::Filter(filter))] = &pipeline.elements[..] else {
            panic!("{query}")
        };
        let (mut left_over, mut texts) = (vec![filter], Vec::new());
        while let Some(expr) = left_over.pop() {
            match expr {
                Expr::Binary {
                    op: BinaryOp::And | BinaryOp::Or | BinaryOp::Compare(Compare::Equal),
                    left,
                    right,
                } => left_over.extend([&**left, &**right]),
                Expr::Field(field) => texts.push(field.bare_key().to_owned()),
                Expr::Static(Static::String(text)) => texts.push(text.to_string()),
                Expr::Static(Static::Int(_) | Static::Float(_)) => {}
                other => panic!("{other} in {query}"),
            }
        }
        texts.sort();
        texts.dedup();
        texts
    }

    #[test]
    fn any_text_stays_a_literal_or_a_name() {
        let pieces = [
            "\"", "\\", "`", "'", "{", "}", "(", " ", "||", "\n", "\0", "//", "/*", ".", "é",
            "\u{2028}", "1", "-", "a", "span", ":",
        ];
        let mut seed = 1u64;
        let mut text = || {
            let mut next = |below: usize| {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (seed >> 33) as usize % below
            };
            let length = 1 + next(5);
            (0..length)
                .map(|_| pieces[next(pieces.len())])
                .collect::<String>()
        };
        for _ in 0..3000 {
            let [service, operation, key, value] = [text(), text(), text(), text()];
            let search = Search {
                service: service.clone(),
                operation: operation.clone(),
                tags: vec![(key.clone(), value.clone())],
                ..Search::default()
            };
            let mut expected = vec![service, operation, key, value];
            expected.extend(["name".into(), SERVICE_NAME.into()]);
            expected.sort();
            expected.dedup();
            assert_eq!(texts(&search.traceql().unwrap()), expected);
        }
    }

    #[test]
    fn as_many_tags_as_allowed_make_a_valid_query() {
        let tags = |count: usize| Search {
            tags: (0..count).map(|n| (format!("k{n}"), "1".into())).collect(),
            ..Search::default()
        };
        assert_eq!(
            texts(&tags(LEGACY_TAGS).traceql().unwrap()).len(),
            LEGACY_TAGS + 1
        );
        assert!(tags(LEGACY_TAGS + 1).traceql().is_err());
        assert!(tag("", "a").is_err());
    }
}
