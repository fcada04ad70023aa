//! `traceql_condition`: a query as filters on spans, and conditions on a summary.
//!
//! A filter sees one batch at a time. So what belongs to a whole trace is taken out of it: the duration is that of the summary,
//! and the root's name and service are filters of their own. Any other query is evaluated on the joined trace (`join.rs`).

use vivace_traceql::{
    BinaryOp, Body, Compare, Element, Expr, Field, Intrinsic, Pipeline, Scope, SpansetExpr,
    SpansetOp, Static, UnaryOp,
};

use super::{Filters, Refusal, all_of, binary, candidates, compare, is_root, not};
use crate::problem::Code;
use crate::program::{SpanTest, Tree};

pub(crate) fn lower(text: &str, filters: &mut Filters) -> Result<Tree, Refusal> {
    let query = vivace_traceql::parse(text).map_err(|error| {
        let lines_before = text
            .split_inclusive('\n')
            .take(error.line.saturating_sub(1));
        let before: usize = lines_before.map(|line| line.chars().count()).sum();
        Refusal {
            code: Code::BadTraceql,
            message: error.to_string().replace('\n', ": "),
            column: Some((before + error.column).max(1)),
        }
    })?;
    let valid = vivace_traceql::validate(&query);
    valid.map_err(|error| Refusal::new(Code::BadTraceql, error.to_string()))?;
    let Body::Spans(spans) = &query.body else {
        let message = "expected a query for spans, without metrics functions";
        return Err(Refusal::new(Code::BadTraceql, message));
    };
    // A trial with filters of its own: one that stops half-way must leave no bits behind.
    let trial = pipeline(spans, &mut Filters::default());
    match trial.and_then(|_| pipeline(spans, filters)) {
        Ok(tree) => Ok(tree),
        Err(Stop::Refused(refusal)) => Err(refusal),
        Err(Stop::NeedsJoin) => {
            let candidate = candidates::of_pipeline(spans, filters)?;
            Ok(Tree::all(vec![candidate, filters.add_query(spans)?]))
        }
    }
}

/// Why a query is not a tree over filters.
enum Stop {
    NeedsJoin,
    Refused(Refusal),
}

fn add(filters: &mut Filters, test: Expr) -> Result<Tree, Stop> {
    filters.add(SpanTest::TraceQl(test)).map_err(Stop::Refused)
}

fn pipeline(pipeline: &Pipeline, filters: &mut Filters) -> Result<Tree, Stop> {
    let stages = pipeline.elements.iter();
    let mut stages = stages.filter(|stage| !matches!(stage, Element::Select(_)));
    match (stages.next(), stages.next()) {
        (Some(Element::Spanset(only)), None) => spanset(only, filters),
        _ => Err(Stop::NeedsJoin),
    }
}

fn spanset(expr: &SpansetExpr, filters: &mut Filters) -> Result<Tree, Stop> {
    match expr {
        SpansetExpr::Filter(expr) => filter(&with_roots(expr), filters),
        SpansetExpr::Pipeline(inner) => pipeline(inner, filters),
        SpansetExpr::Binary { op, left, right } => {
            let join = match op {
                SpansetOp::And => Tree::all,
                SpansetOp::Or => Tree::any,
                SpansetOp::Structural { .. } => return Err(Stop::NeedsJoin),
            };
            Ok(join(vec![
                spanset(left, filters)?,
                spanset(right, filters)?,
            ]))
        }
    }
}

/// Replaces `nestedSetParent < 0`, the usual way to ask for roots, with what one span can tell.
pub(super) fn with_roots(expr: &Expr) -> Expr {
    match (against_literal(expr), expr) {
        (
            Some((Intrinsic::NestedSetParent, Compare::Less, Static::Int(0)))
            | Some((Intrinsic::NestedSetParent, Compare::Equal, Static::Int(-1))),
            _,
        ) => is_root(),
        (_, Expr::Binary { op, left, right }) => binary(with_roots(left), *op, with_roots(right)),
        (
            _,
            Expr::Unary {
                op: UnaryOp::Not,
                inner,
            },
        ) => not(with_roots(inner)),
        _ => expr.clone(),
    }
}

/// Whether some span of a trace passes.
fn filter(expr: &Expr, filters: &mut Filters) -> Result<Tree, Stop> {
    let (of_trace, of_span) = levels(expr);
    match expr {
        Expr::Static(Static::Bool(value)) => Ok(Tree::Constant(*value)),
        _ if !of_trace => add(filters, expr.clone()),
        Expr::Binary {
            op: BinaryOp::Or,
            left,
            right,
        } => Ok(Tree::any(vec![
            filter(left, filters)?,
            filter(right, filters)?,
        ])),
        Expr::Binary {
            op: BinaryOp::And, ..
        } => {
            let mut terms = Vec::new();
            conjuncts(expr, &mut terms);
            let (on_span, on_trace): (Vec<_>, Vec<_>) =
                terms.into_iter().partition(|term| levels(term).1);
            if on_span.len() > 1 && on_span.iter().any(|term| levels(term).0) {
                return Err(Stop::NeedsJoin);
            }
            let on_span = all_of(on_span.into_iter().cloned().collect());
            let terms = on_trace.into_iter().chain([&on_span]);
            let trees: Result<_, _> = terms.map(|term| filter(term, filters)).collect();
            trees.map(Tree::all)
        }
        _ if of_span => Err(Stop::NeedsJoin),
        Expr::Unary {
            op: UnaryOp::Not,
            inner,
        } => filter(inner, filters).map(Tree::negated),
        _ => on_trace(expr, filters),
    }
}

pub(super) fn conjuncts<'e>(expr: &'e Expr, out: &mut Vec<&'e Expr>) {
    match expr {
        Expr::Binary {
            op: BinaryOp::And,
            left,
            right,
        } => {
            conjuncts(left, out);
            conjuncts(right, out);
        }
        other => out.push(other),
    }
}

/// Whether it has fields that only the whole trace tells, and whether it has others.
pub(super) fn levels(expr: &Expr) -> (bool, bool) {
    use Intrinsic::*;
    let (mut of_trace, mut of_span) = (false, false);
    expr.fields(&mut |field| match field {
        Field::Intrinsic(
            TraceDuration | TraceRootName | TraceRootService | ChildCount | NestedSetLeft
            | NestedSetRight | NestedSetParent,
        ) => of_trace = true,
        _ if field.is_of_tree() => of_trace = true,
        _ => of_span = true,
    });
    (of_trace, of_span)
}

fn against_literal(expr: &Expr) -> Option<(Intrinsic, Compare, &Static)> {
    let Expr::Binary {
        op: BinaryOp::Compare(op),
        left,
        right,
    } = expr
    else {
        return None;
    };
    match (&**left, &**right) {
        (Expr::Field(Field::Intrinsic(field)), Expr::Static(value)) => Some((*field, *op, value)),
        (Expr::Static(value), Expr::Field(Field::Intrinsic(field))) => {
            Some((*field, op.mirrored(), value))
        }
        _ => None,
    }
}

fn on_trace(expr: &Expr, filters: &mut Filters) -> Result<Tree, Stop> {
    let mut on_root = |field: Field, op, value: &Static| {
        let test = all_of(vec![is_root(), compare(&field, op, value.clone())]);
        add(filters, test)
    };
    match against_literal(expr) {
        Some((Intrinsic::TraceRootName, op, value)) => {
            on_root(Field::Intrinsic(Intrinsic::Name), op, value)
        }
        Some((Intrinsic::TraceRootService, op, value)) => {
            on_root(Field::attribute(Scope::Resource, "service.name"), op, value)
        }
        _ => on_duration(expr).ok_or(Stop::NeedsJoin),
    }
}

/// None unless it compares `trace:duration` with a literal.
pub(super) fn on_duration(expr: &Expr) -> Option<Tree> {
    match against_literal(expr)? {
        (Intrinsic::TraceDuration, op, Static::Duration(nanos) | Static::Int(nanos)) => {
            Some(duration(op, *nanos))
        }
        _ => None,
    }
}

fn duration(op: Compare, nanos: i64) -> Tree {
    let from = |least: i64| Tree::Duration(least.max(0).cast_unsigned()..=u64::MAX);
    let (at_least, above) = (from(nanos), from(nanos.saturating_add(1)));
    match op {
        Compare::Greater => above,
        Compare::GreaterEqual => at_least,
        Compare::Less => at_least.negated(),
        Compare::LessEqual => above.negated(),
        Compare::Equal => Tree::all(vec![at_least, above.negated()]),
        Compare::NotEqual => Tree::any(vec![at_least.negated(), above]),
        Compare::Regex | Compare::NotRegex => Tree::Constant(false),
    }
}
