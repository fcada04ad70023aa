//! Aggregates over the spans of a spanset (traceql.md §5.8).

use std::cmp::Ordering;

use crate::error::QueryError;
use crate::filter::{General, Rows};
use crate::pipeline::plan::Folding;
use crate::value::{Val, total_order};

/// None: no span has a value.
pub(super) fn fold<'c>(
    folding: Folding,
    exprs: &'c [General],
    rows: &[Rows<'c>],
    spans: &[u32],
) -> Result<Option<Val<'c>>, QueryError> {
    if let Some(nanos) = fold_durations(folding, exprs, rows, spans) {
        return Ok(Some(Val::Duration(nanos)));
    }
    let values = |number: usize| {
        let (expr, rows) = (&exprs[number], &rows[number]);
        // Of an attribute that stands several times each value counts.
        let each = |value: Result<Val<'c>, QueryError>| {
            let (values, error) = match value {
                Ok(value) => (Some(value.each()), None),
                Err(error) => (None, Some(Err(error))),
            };
            values.into_iter().flatten().map(Ok).chain(error)
        };
        let values = spans.iter().map(move |&span| expr.value(rows, span));
        let values = values.flat_map(each);
        values.filter(|value| match value {
            Ok(Val::Float(number)) => !number.is_nan(),
            Ok(value) => !value.is_nil(),
            Err(_) => true,
        })
    };
    Ok(match folding {
        Folding::Count => Some(Val::Int(spans.len() as i64)),
        Folding::Max(expr) => extreme(values(expr), Ordering::Greater)?,
        Folding::Min(expr) => extreme(values(expr), Ordering::Less)?,
        Folding::Sum(expr) => sum(values(expr))?.0,
        Folding::Avg(expr) => {
            let (sum, count) = sum(values(expr))?;
            sum.map(|sum| match sum {
                Val::Int(sum) => Val::Float(sum as f64 / count as f64),
                Val::Float(sum) => Val::Float(sum / count as f64),
                Val::Duration(sum) => Val::Duration(sum / count.max(1)),
                other => other,
            })
        }
    })
}

/// The usual aggregate, straight from the column. None: it is another one, or there are no spans.
fn fold_durations(
    folding: Folding,
    exprs: &[General],
    rows: &[Rows<'_>],
    spans: &[u32],
) -> Option<i64> {
    let nanos = |expr: usize| {
        let all = exprs[expr].durations(&rows[expr])?;
        Some(spans.iter().map(|&span| all[span as usize].cast_signed()))
    };
    match folding {
        Folding::Count => None,
        Folding::Max(expr) => nanos(expr)?.max(),
        Folding::Min(expr) => nanos(expr)?.min(),
        Folding::Sum(expr) => nanos(expr)?.reduce(i64::wrapping_add),
        Folding::Avg(expr) => Some(nanos(expr)?.reduce(i64::wrapping_add)? / spans.len() as i64),
    }
}

fn extreme<'c>(
    values: impl Iterator<Item = Result<Val<'c>, QueryError>>,
    wanted: Ordering,
) -> Result<Option<Val<'c>>, QueryError> {
    let mut best: Option<Val<'c>> = None;
    for value in values {
        let value = value?;
        if best.is_none_or(|best| total_order(value, best) == wanted) {
            best = Some(value);
        }
    }
    Ok(best)
}

/// The sum, and the number of all values. Integers and doubles add up to a double; values of other types than the first are not added.
fn sum<'c>(
    values: impl Iterator<Item = Result<Val<'c>, QueryError>>,
) -> Result<(Option<Val<'c>>, i64), QueryError> {
    let mut sum: Option<Val<'c>> = None;
    let mut count = 0;
    for value in values {
        let value = value?;
        count += 1;
        sum = Some(match (sum, value) {
            (None, value) => value,
            (Some(Val::Int(a)), Val::Int(b)) => Val::Int(a.wrapping_add(b)),
            (Some(Val::Float(a)), Val::Float(b)) => Val::Float(a + b),
            (Some(Val::Int(a)), Val::Float(b)) => Val::Float(a as f64 + b),
            (Some(Val::Float(a)), Val::Int(b)) => Val::Float(a + b as f64),
            (Some(Val::Duration(a)), Val::Duration(b)) => Val::Duration(a.wrapping_add(b)),
            (Some(sum), _) => sum,
        });
    }
    Ok((sum, count))
}
