//! Needles: conditions on a span itself that some span of every matching trace meets. A plain search for them finds the only traces that
//! are worth evaluating, wherever their other spans are.

use vivace_protocol::internal::Question;
use vivace_query_metrics::{MetricsPlan, Sampling};
use vivace_traceql::{
    BinaryOp, Compare, Element, Expr, Field, Form, Intrinsic, Pipeline, SpansetExpr, SpansetOp,
    parse,
};

use super::plan::QueryPlan;
use super::search::never_fails;
use crate::limits::NEEDLE_FILTERS;

impl QueryPlan {
    /// Plain searches, each of which finds every trace that can match the plan's question. A restricted reader has none: whether a value is
    /// rare must not show.
    pub fn needles(&self, question: &Question) -> Vec<String> {
        match (question, self.metrics()) {
            _ if self.mask.is_some() => Vec::new(),
            (Question::Search(search), _) => {
                let query = parse(&search.query).ok();
                let pipeline = query.as_ref().and_then(|query| query.search_pipeline());
                pipeline.map(needles).unwrap_or_default()
            }
            (_, Some(metrics)) => of_metrics(metrics),
            _ => Vec::new(),
        }
    }

    /// The needles of a search with those that name no value, the last filter first: it tends to be the most selective.
    pub fn common_needles(&self, question: &Question) -> Vec<String> {
        let (Question::Search(search), None) = (question, &self.mask) else {
            return Vec::new();
        };
        let query = parse(&search.query).ok();
        let pipeline = query.as_ref().and_then(|query| query.search_pipeline());
        let filters = pipeline.map(required_filters).unwrap_or_default();
        let needles = filters
            .into_iter()
            .rev()
            .map(own_terms)
            .filter_map(search_for);
        needles.take(NEEDLE_FILTERS).collect()
    }
}

fn of_metrics(metrics: &MetricsPlan) -> Vec<String> {
    match metrics.leaves() {
        [leaf] if metrics.sampling() == Sampling::None => needles(leaf.pipeline()),
        _ => Vec::new(),
    }
}

fn needles(pipeline: &Pipeline) -> Vec<String> {
    let is_value =
        |op, field: &Field| matches!(op, Compare::Equal | Compare::Regex) && is_open(field);
    let filters = required_filters(pipeline).into_iter().map(own_terms);
    let filters = filters.filter(|terms| terms.iter().any(|term| compares(term, &is_value)));
    filters
        .filter_map(search_for)
        .take(NEEDLE_FILTERS)
        .collect()
}

fn required_filters(pipeline: &Pipeline) -> Vec<&Expr> {
    // Any other trace could make the query fail.
    let cannot_fail = pipeline.elements.iter().all(|element| match element {
        Element::Spanset(expr) => is_infallible(expr),
        _ => true,
    });
    let (Some(Element::Spanset(first)), true) = (pipeline.elements.first(), cannot_fail) else {
        return Vec::new();
    };
    required(first)
}

fn is_infallible(expr: &SpansetExpr) -> bool {
    match expr {
        SpansetExpr::Filter(filter) => never_fails(filter),
        SpansetExpr::Binary { left, right, .. } => is_infallible(left) && is_infallible(right),
        SpansetExpr::Pipeline(_) => false,
    }
}

/// The filters that must each pass a span of a trace.
fn required(expr: &SpansetExpr) -> Vec<&Expr> {
    match expr {
        SpansetExpr::Filter(filter) => vec![filter],
        SpansetExpr::Pipeline(_) => Vec::new(),
        SpansetExpr::Binary { op, left, right } => match op {
            SpansetOp::Or => Vec::new(),
            SpansetOp::Structural {
                form: Form::Negated,
                ..
            } => required(right),
            SpansetOp::And | SpansetOp::Structural { .. } => {
                [required(left), required(right)].concat()
            }
        },
    }
}

/// The terms of a filter that a part of a trace can judge.
fn own_terms(filter: &Expr) -> Vec<&Expr> {
    let mut own = terms(filter);
    own.retain(|term| compares(term, &|_, field| is_open(field) || is_bounded(field)));
    own
}

/// The search for spans that meet some terms. None: there are none.
fn search_for(own: Vec<&Expr>) -> Option<String> {
    let all = own.into_iter().cloned().reduce(|left, right| Expr::Binary {
        op: BinaryOp::And,
        left: Box::new(left),
        right: Box::new(right),
    });
    all.map(|all| SpansetExpr::Filter(all).to_string())
}

fn terms(filter: &Expr) -> Vec<&Expr> {
    match filter {
        Expr::Binary {
            op: BinaryOp::And,
            left,
            right,
        } => [terms(left), terms(right)].concat(),
        term => vec![term],
    }
}

/// Whether it consists of comparisons of fields with literals, all of them `allowed`.
fn compares(expr: &Expr, allowed: &dyn Fn(Compare, &Field) -> bool) -> bool {
    let Expr::Binary { op, left, right } = expr else {
        return false;
    };
    match (op, &**left, &**right) {
        (BinaryOp::And | BinaryOp::Or, ..) => compares(left, allowed) && compares(right, allowed),
        (BinaryOp::Compare(op), Expr::Field(field), Expr::Static(_))
        | (BinaryOp::Compare(op), Expr::Static(_), Expr::Field(field)) => allowed(*op, field),
        _ => false,
    }
}

/// A field of the span itself whose values may be rare.
fn is_open(field: &Field) -> bool {
    use Intrinsic as I;
    match field {
        Field::Attribute(attribute) => !attribute.parent,
        Field::Intrinsic(intrinsic) => matches!(
            intrinsic,
            I::Name
                | I::StatusMessage
                | I::SpanId
                | I::TraceId
                | I::EventName
                | I::LinkTraceId
                | I::LinkSpanId
        ),
    }
}

/// A field of the span itself that only narrows a needle.
fn is_bounded(field: &Field) -> bool {
    use Intrinsic as I;
    matches!(field, Field::Intrinsic(I::Duration | I::Status | I::Kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needles_are_conditions_on_spans_that_every_match_has() {
        let cases: [(&str, &[&str]); 9] = [
            ("{ span.a = 1 } >> {}", &["{ span.a = 1 }"]),
            (
                "{ name = `a` && rootName = `b` && kind = server } && { .c =~ `d` } | count() > 1",
                &["{ name = `a` && kind = server }", "{ .c =~ `d` }"],
            ),
            ("{ span.a = 1 } !>> { span.b = 2 }", &["{ span.b = 2 }"]),
            ("{ span.a = 1 } || { span.b = 2 }", &[]),
            ("{ span.a = 1 || rootName = `b` } > {}", &[]),
            ("{ kind = server } >> { status = error }", &[]),
            ("{ span.a != 1 && span:childCount = 2 } > {}", &[]),
            ("{ span.a = 1 } >> { 1 / span.b > 0 }", &[]),
            ("{ span.a = 1 } > {} | { 1 / span.b > 0 }", &[]),
        ];
        let printed = |text: &&str| parse(text).unwrap().to_string();
        for (query, expected) in cases {
            let found = needles(parse(query).unwrap().search_pipeline().unwrap());
            assert_eq!(
                found,
                Vec::from_iter(expected.iter().map(printed)),
                "{query}"
            );
        }
    }
}
