//! Queries that are valid, and match nothing whatever the data (traceql.md §6.5).

use crate::ast::{
    Aggregate, BinaryOp, Body, Compare, Element, Expr, Field, Form, Intrinsic, MetricsExpr,
    Pipeline, Query, ScalarExpr, ScalarFilter, SpansetExpr, SpansetOp, Static,
};
use crate::fold;

/// Why a query can never match. The text is for whoever wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NeverMatches {
    #[error("the query can never match: a filter is false for every span, or has an empty list")]
    False,
    #[error(
        "the query can never match: count() is a whole number of at least 1, because a trace without a matching span never reaches it. To find the traces that lack a span, write {{ name = \"x\" }} !<< {{ nestedSetParent < 0 }}"
    )]
    Count,
    #[error(
        "the query can never match: a filter requires two names of one span. For either name, write {{ name in (\"a\", \"b\") }}; for a trace with both, {{ name = \"a\" }} && {{ name = \"b\" }}"
    )]
    TwoNames,
}

impl Query {
    /// `None` says nothing.
    pub fn never_matches(&self) -> Option<NeverMatches> {
        match &self.body {
            Body::Spans(pipeline) => of_pipeline(pipeline),
            Body::ScalarFilter(_) => None,
            Body::Metrics(metrics) => of_metrics(metrics),
        }
    }
}

/// Arithmetic has a reason only if none of its queries can match.
fn of_metrics(expr: &MetricsExpr) -> Option<NeverMatches> {
    match expr {
        MetricsExpr::Query(query) => of_pipeline(&query.pipeline),
        MetricsExpr::Constant(_) => None,
        MetricsExpr::Stages { inner, .. } => of_metrics(inner),
        MetricsExpr::Math { left, right, .. } => match (&**left, &**right) {
            (MetricsExpr::Constant(_), only) | (only, MetricsExpr::Constant(_)) => of_metrics(only),
            _ => of_metrics(right).and(of_metrics(left)),
        },
    }
}

fn of_pipeline(pipeline: &Pipeline) -> Option<NeverMatches> {
    pipeline.elements.iter().find_map(|element| match element {
        Element::Spanset(expr) => of_spansets(expr),
        Element::Scalar(filter) => passes_no_count(filter).then_some(NeverMatches::Count),
        Element::By(_) | Element::Coalesce | Element::Select(_) => None,
    })
}

fn of_spansets(expr: &SpansetExpr) -> Option<NeverMatches> {
    match expr {
        SpansetExpr::Filter(expr) if expr.is_trivially_false() => Some(NeverMatches::False),
        SpansetExpr::Filter(expr) => {
            needs_two_names(expr, &mut None).then_some(NeverMatches::TwoNames)
        }
        SpansetExpr::Pipeline(pipeline) => of_pipeline(pipeline),
        SpansetExpr::Binary { op, left, right } => match op {
            SpansetOp::Or => of_spansets(right).and(of_spansets(left)),
            SpansetOp::Structural {
                form: Form::Negated,
                ..
            } => of_spansets(right),
            SpansetOp::And | SpansetOp::Structural { .. } => {
                of_spansets(left).or_else(|| of_spansets(right))
            }
        },
    }
}

fn passes_no_count(filter: &ScalarFilter) -> bool {
    let (ScalarExpr::Aggregate(Aggregate::Count), ScalarExpr::Static(bound)) =
        (&filter.left, &filter.right)
    else {
        return false;
    };
    let one_fails = |op| {
        fold::binary(BinaryOp::Compare(op), &Static::Int(1), bound) == Some(Static::Bool(false))
    };
    match filter.op {
        Compare::Less | Compare::LessEqual => one_fails(filter.op),
        Compare::Equal => {
            one_fails(Compare::LessEqual)
                || matches!(bound, Static::Float(bound) if bound.fract() > 0.0)
        }
        _ => false,
    }
}

/// Of all fields only the name counts. An attribute can be an array that equals several values, and pages add conditions on the
/// status and the kind to a user's filter on purpose.
fn needs_two_names<'e>(expr: &'e Expr, first: &mut Option<&'e Static>) -> bool {
    let Expr::Binary { op, left, right } = expr else {
        return false;
    };
    match (op, &**left, &**right) {
        (BinaryOp::And, ..) => needs_two_names(left, first) || needs_two_names(right, first),
        (
            BinaryOp::Compare(Compare::Equal),
            Expr::Field(Field::Intrinsic(Intrinsic::Name)),
            Expr::Static(name),
        ) => *first.get_or_insert(name) != name,
        _ => false,
    }
}
