//! What a summary must show for a query over the whole trace to match. Only such traces are joined.

use vivace_traceql::{
    Aggregate, BinaryOp, Compare, Element, Expr, Form, Pipeline, ScalarExpr, ScalarFilter,
    SpansetExpr, SpansetOp, Static,
};

use super::traceql::{conjuncts, levels, on_duration, with_roots};
use super::{Filters, Refusal, all_of};
use crate::program::{SpanTest, Tree};

/// A condition that every matching trace meets, and that never fails.
pub(super) fn of_pipeline(pipeline: &Pipeline, filters: &mut Filters) -> Result<Tree, Refusal> {
    let (mut needed, mut is_coalesced) = (Vec::new(), false);
    for stage in &pipeline.elements {
        match stage {
            // A stage gets only spans of the trace, and must leave some.
            Element::Spanset(expr) => needed.push(of_spanset(expr, filters)?),
            Element::Scalar(filter) if !is_coalesced => needed.extend(least_spans(filter)),
            Element::Coalesce => is_coalesced = true,
            Element::Scalar(_) | Element::By(_) | Element::Select(_) => {}
        }
    }
    Ok(Tree::all(needed))
}

fn of_spanset(expr: &SpansetExpr, filters: &mut Filters) -> Result<Tree, Refusal> {
    let (op, left, right) = match expr {
        SpansetExpr::Filter(expr) => return of_filter(&with_roots(expr), filters),
        SpansetExpr::Pipeline(inner) => return of_pipeline(inner, filters),
        SpansetExpr::Binary { op, left, right } => (op, left, right),
    };
    let join = match op {
        SpansetOp::Structural {
            form: Form::Negated,
            ..
        } => return of_spanset(right, filters),
        SpansetOp::And | SpansetOp::Structural { .. } => Tree::all,
        SpansetOp::Or => Tree::any,
    };
    let sides = vec![of_spanset(left, filters)?, of_spanset(right, filters)?];
    Ok(join(sides))
}

/// Leaves out the terms that one batch cannot decide.
fn of_filter(expr: &Expr, filters: &mut Filters) -> Result<Tree, Refusal> {
    let mut terms = Vec::new();
    conjuncts(expr, &mut terms);
    // Only lower bounds: a search ignores starts of 0, and a summary does not.
    let durations = terms.iter().filter_map(|term| on_duration(term));
    let mut needed: Vec<Tree> = durations
        .filter(|tree| matches!(tree, Tree::Duration(_)))
        .collect();
    terms.retain(|term| levels(term) == (false, true) && !can_fail(term));
    if !terms.is_empty() {
        let test = all_of(terms.into_iter().cloned().collect());
        needed.push(filters.add(SpanTest::TraceQl(test))?);
    }
    Ok(Tree::all(needed))
}

fn can_fail(expr: &Expr) -> bool {
    let is_literal = |side: &Expr| matches!(side, Expr::Static(_));
    match expr {
        Expr::Static(_) | Expr::Field(_) => false,
        Expr::Unary { inner, .. } | Expr::Exists(inner) | Expr::NotExists(inner) => can_fail(inner),
        Expr::Binary { op, left, right } => {
            let is_safe = match op {
                BinaryOp::And | BinaryOp::Or => true,
                BinaryOp::Compare(_) => is_literal(left) || is_literal(right),
                BinaryOp::Arithmetic(_) => false,
            };
            !is_safe || can_fail(left) || can_fail(right)
        }
    }
}

fn least_spans(filter: &ScalarFilter) -> Option<Tree> {
    let (ScalarExpr::Aggregate(Aggregate::Count), ScalarExpr::Static(Static::Int(than))) =
        (&filter.left, &filter.right)
    else {
        return None;
    };
    let least = match filter.op {
        Compare::Greater => than.saturating_add(1),
        Compare::GreaterEqual | Compare::Equal => *than,
        _ => return None,
    };
    Some(Tree::Spans(u64::try_from(least).ok()?..=u64::MAX))
}
