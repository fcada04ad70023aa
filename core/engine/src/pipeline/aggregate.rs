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

/// Returns the sum of the numbers, if there is one, and the count of all values. Integers and doubles add up to a double.
fn sum<'c>(
    values: impl Iterator<Item = Result<Val<'c>, QueryError>>,
) -> Result<(Option<Val<'c>>, i64), QueryError> {
    let (mut integers, mut durations, mut count) = (None::<i128>, None::<i64>, 0);
    // The rounding errors are summed too, so that the order of the spans does not show.
    let (mut doubles, mut rounding) = (None::<f64>, 0.0);
    for value in values {
        count += 1;
        match value? {
            Val::Int(number) => *integers.get_or_insert(0) += i128::from(number),
            Val::Duration(nanos) => durations = Some(durations.unwrap_or(0).wrapping_add(nanos)),
            Val::Float(number) => {
                let before = doubles.unwrap_or(0.0);
                let after = *doubles.insert(before + number);
                let added = after - before;
                if after.is_finite() {
                    rounding += (before - (after - added)) + (number - added);
                }
            }
            _ => {}
        }
    }
    let sum = match (doubles, integers) {
        (Some(sum), _) => Some(Val::Float(sum + rounding + integers.unwrap_or(0) as f64)),
        (None, Some(sum)) => Some(Val::Int(sum as i64)),
        (None, None) => durations.map(Val::Duration),
    };
    Ok((sum, count))
}
