//! Values of expressions without a field (traceql.md §2.4, §5.9).

use std::cmp::Ordering;

use crate::ast::{Arithmetic, BinaryOp, Compare, Static, UnaryOp};
use crate::regex::Matcher;
use crate::types::{Type, allows_unary, check_binary};

/// `None`: not allowed for the type.
pub fn unary(op: UnaryOp, value: &Static) -> Option<Static> {
    if !allows_unary(op, Type::of(value)) {
        return None;
    }
    match (op, value) {
        (UnaryOp::Not, Static::Bool(value)) => Some(Static::Bool(!value)),
        (UnaryOp::Negate, Static::Int(value)) => Some(Static::Int(value.wrapping_neg())),
        (UnaryOp::Negate, Static::Float(value)) => Some(Static::Float(-value)),
        (UnaryOp::Negate, Static::Duration(value)) => Some(Static::Duration(value.wrapping_neg())),
        _ => None,
    }
}

/// `None`: not allowed for the types, or an error when evaluated (a zero divisor, a pattern that is none).
pub fn binary(op: BinaryOp, left: &Static, right: &Static) -> Option<Static> {
    check_binary(op, Type::of(left), Type::of(right)).ok()?;
    match op {
        BinaryOp::And | BinaryOp::Or => match (left, right) {
            (Static::Bool(left), Static::Bool(right)) => Some(Static::Bool(match op {
                BinaryOp::And => *left && *right,
                _ => *left || *right,
            })),
            _ => None,
        },
        BinaryOp::Compare(compare) => comparison(compare, left, right).map(Static::Bool),
        BinaryOp::Arithmetic(op) => arithmetic(op, left, right),
    }
}

/// An integer beside a double by their exact values: neither is rounded to the other's type. `None`: the double is no number.
#[inline]
pub fn int_with_float(int: i64, float: f64) -> Option<Ordering> {
    /// 2^63, the least double above all integers.
    const END: f64 = 9_223_372_036_854_775_808.0;
    if float.is_nan() {
        return None;
    }
    if float >= END {
        return Some(Ordering::Less);
    }
    if float < -END {
        return Some(Ordering::Greater);
    }
    // Within these bounds the whole part of a double is an i64.
    let whole = float.floor();
    let has_fraction = float > whole;
    Some(match int.cmp(&(whole as i64)) {
        Ordering::Equal if has_fraction => Ordering::Less,
        ordering => ordering,
    })
}

fn comparison(op: Compare, left: &Static, right: &Static) -> Option<bool> {
    let ordering = match (left, right) {
        (Static::String(text), Static::String(pattern))
            if matches!(op, Compare::Regex | Compare::NotRegex) =>
        {
            let found = Matcher::new(pattern).ok()?.is_match(text.as_bytes());
            return Some(found == (op == Compare::Regex));
        }
        (Static::String(left), Static::String(right)) => Some(left.cmp(right)),
        (
            Static::Int(left) | Static::Duration(left),
            Static::Int(right) | Static::Duration(right),
        ) => Some(left.cmp(right)),
        (Static::Bool(left), Static::Bool(right)) => Some(left.cmp(right)),
        (Static::Status(left), Static::Status(right)) => Some(left.cmp(right)),
        (Static::Kind(left), Static::Kind(right)) => Some(left.cmp(right)),
        (Static::Int(left) | Static::Duration(left), Static::Float(right)) => {
            int_with_float(*left, *right)
        }
        (Static::Float(left), Static::Int(right) | Static::Duration(right)) => {
            int_with_float(*right, *left).map(Ordering::reverse)
        }
        (Static::Float(left), Static::Float(right)) => left.partial_cmp(right),
        _ => return None,
    };
    Some(match op {
        Compare::Equal => ordering == Some(Ordering::Equal),
        Compare::NotEqual => ordering != Some(Ordering::Equal),
        Compare::Less => ordering == Some(Ordering::Less),
        Compare::LessEqual => matches!(ordering, Some(Ordering::Less | Ordering::Equal)),
        Compare::Greater => ordering == Some(Ordering::Greater),
        Compare::GreaterEqual => matches!(ordering, Some(Ordering::Greater | Ordering::Equal)),
        Compare::Regex | Compare::NotRegex => return None,
    })
}

fn as_float(value: i64) -> f64 {
    value as f64
}

/// Numbers as doubles, durations in nanoseconds.
fn float(value: &Static) -> Option<f64> {
    match value {
        Static::Int(value) | Static::Duration(value) => Some(as_float(*value)),
        Static::Float(value) => Some(*value),
        _ => None,
    }
}

/// Two integers give an integer and wrap; every other pair of numbers, durations too, gives a float.
/// `None`: an integer divided by zero, or no numbers.
pub fn arithmetic(op: Arithmetic, left: &Static, right: &Static) -> Option<Static> {
    if let (Static::Int(left), Static::Int(right)) = (left, right) {
        let (left, right) = (*left, *right);
        return Some(Static::Int(match op {
            Arithmetic::Add => left.wrapping_add(right),
            Arithmetic::Sub => left.wrapping_sub(right),
            Arithmetic::Mul => left.wrapping_mul(right),
            Arithmetic::Div if right == 0 => return None,
            Arithmetic::Div => left.wrapping_div(right),
            Arithmetic::Mod if right == 0 => return None,
            Arithmetic::Mod => left.wrapping_rem(right),
            Arithmetic::Power => swapped_int_power(left, right),
        }));
    }
    let (left, right) = (float(left)?, float(right)?);
    Some(Static::Float(match op {
        Arithmetic::Add => left + right,
        Arithmetic::Sub => left - right,
        Arithmetic::Mul => left * right,
        Arithmetic::Div => left / right,
        Arithmetic::Mod => left % right,
        Arithmetic::Power => left.powf(right),
    }))
}

/// `left ^ right` of integer *literals*: right to the power left, in doubles, truncated. An accident of the reference
/// (26 in traceql.md) that the recorded canonical texts hold: `2 ^ 3` is 9 and `2 ^ 3 ^ 2` is 64. Out of range: the nearest integer.
pub fn swapped_int_power(left: i64, right: i64) -> i64 {
    as_float(right).powf(as_float(left)) as i64
}
