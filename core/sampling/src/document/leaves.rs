//! The policy types that are a condition and nothing else.

use vivace_sort::ColdSort;
use vivace_traceql::{Compare, Expr, Field, Intrinsic, Scope, Static, Status};

use super::policy::Typed;
use super::reader::Node;
use crate::condition::{
    Filters, Refusal, Search, all_of, any_of, compare, is_service_name, traceql,
};
use crate::limits::{MAX_CONDITION_BYTES, MAX_TEXT_BYTES, MAX_VALUES};
use crate::ottl::{self, Context};
use crate::problem::Code;
use crate::program::{SpanTest, Tree};

const NANOS_PER_MILLI: u64 = 1_000_000;

/// None after an error.
pub(super) fn read(typed: &Typed<'_>, filters: &mut Filters) -> Option<Tree> {
    let body = &typed.body;
    let tests = match typed.kind {
        "always_sample" => return body.object(&[]).map(|_| Tree::Constant(true)),
        "latency" => return latency(body),
        "span_count" => return span_count(body),
        "traceql_condition" => {
            let query = body.object(&["query"])?.get("query");
            let text = query.filled_text(MAX_CONDITION_BYTES)?;
            return reported(&query, traceql::lower(&text, filters));
        }
        "trace_flags" => body.object(&[]).map(|_| vec![SpanTest::SampledFlag])?,
        "trace_state" => vec![trace_state(body)?],
        "ottl_condition" => ottl_condition(body)?,
        "status_code" => vec![SpanTest::TraceQl(status_code(body)?)],
        "string_attribute" => vec![SpanTest::TraceQl(string_attribute(body)?)],
        "numeric_attribute" => vec![SpanTest::TraceQl(numeric_attribute(body)?)],
        "boolean_attribute" => vec![SpanTest::TraceQl(boolean_attribute(body)?)],
        kind => unreachable!("policy::TYPES has {kind}, which nothing reads"),
    };
    let trees = tests.into_iter().map(|test| filters.add(test));
    let tree = Tree::any(reported(body, trees.collect())?);
    Some(match body.get("invert_match").boolean() {
        Some(true) => tree.negated(),
        _ => tree,
    })
}

pub(super) fn reported<T>(node: &Node<'_>, result: Result<T, Refusal>) -> Option<T> {
    let report = |refusal: Refusal| node.error_at(refusal.column, refusal.code, refusal.message);
    result.map_err(report).ok()
}

/// Two bounds, of which at least one is there. An upper bound of 0 is none.
fn bounds(body: &Node<'_>, [lower, upper]: [&str; 2]) -> Option<(u64, Option<u64>)> {
    body.object(&[lower, upper])?;
    let (lower, upper) = (body.get(lower), body.get(upper));
    let lower = if upper.is_set() {
        lower
    } else {
        lower.required()
    };
    Some((
        lower.count().unwrap_or(0),
        upper.count().filter(|upper| *upper > 0),
    ))
}

/// The collector compares whole milliseconds, rounded down.
fn latency(body: &Node<'_>) -> Option<Tree> {
    let (above, most) = bounds(body, ["threshold_ms", "upper_threshold_ms"])?;
    if most.is_some_and(|most| most <= above) {
        let upper = body.get("upper_threshold_ms");
        upper.error(Code::MinGtMax, "must be greater than threshold_ms");
    }
    let next = |millis: u64| millis.saturating_add(1).saturating_mul(NANOS_PER_MILLI);
    Some(Tree::Duration(
        next(above)..=most.map_or(u64::MAX, |most| next(most) - 1),
    ))
}

fn span_count(body: &Node<'_>) -> Option<Tree> {
    let (least, most) = bounds(body, ["min_spans", "max_spans"])?;
    if most.is_some_and(|most| most < least) {
        body.get("min_spans")
            .error(Code::MinGtMax, "is greater than max_spans");
    }
    Some(Tree::Spans(least..=most.unwrap_or(u64::MAX)))
}

fn status_code(body: &Node<'_>) -> Option<Expr> {
    let words = [
        ("OK", Status::Ok),
        ("ERROR", Status::Error),
        ("UNSET", Status::Unset),
    ];
    let codes = body.object(&["status_codes"])?.get("status_codes");
    let codes = codes.filled_list(MAX_VALUES);
    let code = |node: &Node<'_>| {
        node.filled_text(MAX_TEXT_BYTES)
            .and_then(|_| node.word(&words))
    };
    let mut codes: Vec<Status> = codes.iter().filter_map(code).collect();
    codes.cold_sort();
    codes.dedup();
    let status = Field::Intrinsic(Intrinsic::Status);
    let is = |code| compare(&status, Compare::Equal, Static::Status(code));
    Some(any_of(codes.into_iter().map(is).collect()))
}

fn values<'d>(body: &Node<'d>, most_bytes: usize) -> Vec<(Node<'d>, String)> {
    let entries = body.get("values").filled_list(MAX_VALUES).into_iter();
    let with_text = |node: Node<'d>| node.text(most_bytes).map(|text| (node, text));
    entries.map(Node::required).filter_map(with_text).collect()
}

fn trace_state(body: &Node<'_>) -> Option<SpanTest> {
    body.object(&["key", "values"])?;
    let values = values(body, MAX_TEXT_BYTES)
        .into_iter()
        .map(|(_, text)| text);
    Some(SpanTest::TraceState {
        values: values.filter(|value| !value.is_empty()).collect(),
        key: body.get("key").filled_text(MAX_TEXT_BYTES)?,
    })
}

/// The key on the resource or on the span; unlike TraceQL's `.key`, the span's value does not hide the resource's.
fn on_either(body: &Node<'_>, test: impl Fn(&Field) -> Expr) -> Option<Expr> {
    let key = body.get("key").filled_text(MAX_TEXT_BYTES)?;
    let fields = [Scope::Resource, Scope::Span].map(|scope| Field::attribute(scope, &key));
    Some(any_of(fields.iter().map(test).collect()))
}

fn string_attribute(body: &Node<'_>) -> Option<Expr> {
    body.object(&[
        "key",
        "values",
        "enabled_regex_matching",
        "cache_max_size",
        "invert_match",
    ])?;
    body.get("cache_max_size").count();
    // As in the collector, an empty value matches only a regex, and only on a resource. A missing service name reads as empty.
    let takes_empty = |field: &Field| match field {
        Field::Attribute(one) => one.scope == Scope::Resource && !is_service_name(field),
        Field::Intrinsic(_) => false,
    };
    if body.get("enabled_regex_matching").boolean() == Some(true) {
        let search = |(node, text): &(Node<'_>, String)| reported(node, Search::new(text));
        let searches: Vec<Search> = values(body, usize::MAX).iter().filter_map(search).collect();
        let searches = Search::joined(searches);
        return on_either(body, |field| {
            let matches = |search: &Search| search.on(field, takes_empty(field));
            any_of(searches.iter().map(matches).collect())
        });
    }
    let values = values(body, MAX_TEXT_BYTES);
    on_either(body, |field| {
        let values = values.iter().map(|(_, text)| text.as_str());
        let values = values.filter(|text| !text.is_empty());
        let is = |text: &str| compare(field, Compare::Equal, Static::String(text.into()));
        any_of(values.map(is).collect())
    })
}

fn numeric_attribute(body: &Node<'_>) -> Option<Expr> {
    body.object(&["key", "min_value", "max_value", "invert_match"])?;
    let bound = |key, op| {
        let node = body.get(key);
        let value = node
            .number(f64::MIN..=f64::MAX)
            .filter(|value| *value != 0.0)?;
        Some((
            value,
            op,
            node.as_integer().map_or(Static::Float(value), Static::Int),
        ))
    };
    let bounds = [
        bound("min_value", Compare::GreaterEqual),
        bound("max_value", Compare::LessEqual),
    ];
    match &bounds {
        [None, None] => {
            let message = "min_value or max_value is required; 0 counts as no bound";
            body.error(Code::Required, message);
        }
        [Some((least, ..)), Some((most, ..))] if least > most => {
            body.get("min_value")
                .error(Code::MinGtMax, "is greater than max_value");
        }
        _ => {}
    }
    on_either(body, |field| {
        let within = |(_, op, value): &(f64, Compare, Static)| compare(field, *op, value.clone());
        all_of(bounds.iter().flatten().map(within).collect())
    })
}

fn boolean_attribute(body: &Node<'_>) -> Option<Expr> {
    let node = body.object(&["key", "value", "invert_match"])?.get("value");
    if !node.is_set() {
        node.warn(
            Code::DefaultUsed,
            "value is missing, so the policy matches false",
        );
    }
    let value = node.boolean().unwrap_or(false);
    on_either(body, |field| {
        compare(field, Compare::Equal, Static::Bool(value))
    })
}

/// One filter for all conditions on spans, and one for those on events.
fn ottl_condition(body: &Node<'_>) -> Option<Vec<SpanTest>> {
    body.object(&["error_mode", "span", "spanevent"])?;
    body.get("error_mode")
        .word(&[("ignore", ()), ("propagate", ()), ("silent", ())]);
    let lists = [("span", Context::Span), ("spanevent", Context::Event)];
    let mut tests = Vec::new();
    for (key, context) in lists {
        let conditions = body.get(key).list(MAX_VALUES);
        let lower = |node: &Node<'_>| {
            let text = node.filled_text(MAX_CONDITION_BYTES)?;
            reported(node, ottl::lower(&text, context))
        };
        if !conditions.is_empty() {
            let any = any_of(conditions.iter().filter_map(lower).collect());
            tests.push(SpanTest::Ottl(context.around(any)));
        }
    }
    if tests.is_empty() {
        body.error(
            Code::Required,
            "a condition in span or spanevent is required",
        );
    }
    Some(tests)
}
