//! What comparisons mean in OTTL, said in TraceQL.
//!
//! OTTL has two truth values: a missing attribute differs from every value. In TraceQL a comparison with it is unknown, and so
//! is its negation. So a comparison under a `not` also asks whether its attributes exist.

use std::cmp::Ordering;

use vivace_traceql::{BinaryOp, Compare, Expr, Field, Intrinsic, Static};

use crate::condition::{Search, all_of, any_of, binary, compare, constant, is_service_name, not};

/// True or false for every span.
pub(super) enum Condition {
    /// An expression that is known wherever its fields exist.
    Leaf(Expr),
    /// An expression that is always known.
    Known(Expr),
    Not(Box<Condition>),
    All(Vec<Condition>),
    Any(Vec<Condition>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Time {
    Start,
    End,
}

pub(super) enum Operand {
    /// Nil, a boolean, a number, text or a duration.
    Literal(Static),
    /// The hex digits of `SpanID(…)` or `TraceID(…)`.
    IdLiteral(String),
    /// An attribute, or an intrinsic that is text.
    Field(Field),
    /// A field with few values: each as TraceQL has it, and as OTTL has.
    Enumerated(Intrinsic, Vec<(Static, Static)>),
    Id {
        field: Intrinsic,
        as_text: bool,
    },
    Time {
        time: Time,
        as_nanos: bool,
    },
    /// End minus start.
    Duration {
        as_nanos: bool,
    },
    Condition(Condition),
}

impl Condition {
    pub fn negated(self) -> Self {
        Self::Not(Box::new(self))
    }

    /// `is_negated`: whether it stands under an odd number of `not`.
    pub fn into_expr(self, is_negated: bool) -> Expr {
        let all = |parts: Vec<Self>| parts.into_iter().map(|part| part.into_expr(is_negated));
        match self {
            Self::Leaf(expr) if is_negated => {
                let mut terms = Vec::new();
                expr.fields(&mut |field| {
                    if let Field::Attribute(_) = field {
                        terms.push(Expr::Exists(Box::new(Expr::Field(field.clone()))));
                    }
                });
                terms.push(expr);
                all_of(terms)
            }
            Self::Leaf(expr) | Self::Known(expr) => expr,
            Self::Not(inner) => not(inner.into_expr(!is_negated)),
            Self::All(parts) => all_of(all(parts).collect()),
            Self::Any(parts) => any_of(all(parts).collect()),
        }
    }
}

fn always(value: bool) -> Condition {
    Condition::Known(constant(value))
}

/// Values of different types are unequal, and have no order.
fn holds(left: &Static, op: Compare, right: &Static) -> bool {
    let ordering = match (left, right) {
        (Static::Nil, Static::Nil) => Some(Ordering::Equal),
        (Static::Bool(a), Static::Bool(b)) => Some(a.cmp(b)),
        (Static::Int(a), Static::Int(b)) | (Static::Duration(a), Static::Duration(b)) => {
            Some(a.cmp(b))
        }
        (Static::Int(a), Static::Float(b)) => (*a as f64).partial_cmp(b),
        (Static::Float(a), Static::Int(b)) => a.partial_cmp(&(*b as f64)),
        (Static::Float(a), Static::Float(b)) => a.partial_cmp(b),
        (Static::String(a), Static::String(b)) => Some(a.cmp(b)),
        _ => None,
    };
    ordering.is_some_and(|ordering| match op {
        Compare::Less => ordering.is_lt(),
        Compare::LessEqual => ordering.is_le(),
        Compare::Greater => ordering.is_gt(),
        Compare::GreaterEqual => ordering.is_ge(),
        _ => ordering.is_eq(),
    })
}

/// None if the subset does not compare such operands.
pub(super) fn comparison(left: Operand, op: Compare, right: Operand) -> Option<Condition> {
    use Operand::{Duration, Enumerated, Id, IdLiteral, Literal};
    if op == Compare::NotEqual {
        return comparison(left, Compare::Equal, right).map(Condition::negated);
    }
    let is_equality = op == Compare::Equal;
    let takes_equal = !matches!(op, Compare::Less | Compare::Greater);
    let duration =
        |value| Condition::Known(compare(&Field::Intrinsic(Intrinsic::Duration), op, value));
    Some(match (left, right) {
        (Literal(left), Literal(right)) => always(holds(&left, op, &right)),
        (Literal(_) | IdLiteral(_), IdLiteral(_)) | (IdLiteral(_), Literal(_)) => return None,
        (left @ (Literal(_) | IdLiteral(_)), right) => comparison(right, op.mirrored(), left)?,
        (Operand::Field(field), Literal(Static::Nil)) if takes_equal => is_nil(&field),
        (Operand::Field(_), Literal(Static::Nil | Static::Duration(_))) => always(false),
        (Operand::Field(field), Literal(value @ Static::Bool(_))) => {
            let both = [false, true].map(Static::Bool).into_iter();
            let passing = both.filter(|one| holds(one, op, &value));
            let is = |one| Condition::Leaf(compare(&field, Compare::Equal, one));
            Condition::Any(passing.map(is).collect())
        }
        (Operand::Field(field), Literal(value)) => {
            let takes_empty = holds(&Static::String("".into()), op, &value);
            present(&field, takes_empty, compare(&field, op, value))
        }
        (Operand::Field(left), Operand::Field(right)) => of_fields(&left, op, &right),
        (Enumerated(field, values), Literal(value)) => {
            one_of(field, values, |one| holds(one, op, &value))
        }
        (Duration { as_nanos: false }, Literal(value @ Static::Duration(_)))
        | (Duration { as_nanos: true }, Literal(value @ (Static::Int(_) | Static::Float(_)))) => {
            duration(value)
        }
        (
            Id {
                field,
                as_text: false,
            },
            IdLiteral(digits),
        ) if is_equality => is_id(field, &digits),
        (
            Id {
                field,
                as_text: true,
            },
            Literal(Static::String(text)),
        ) if is_equality => is_id(field, &text),
        (Operand::Condition(condition), Literal(Static::Bool(value))) if is_equality => match value
        {
            true => condition,
            false => condition.negated(),
        },
        _ => return None,
    })
}

fn of_fields(left: &Field, op: Compare, right: &Field) -> Condition {
    let [a, b] = [left, right].map(|field| Expr::Field(field.clone()));
    let mut compared = vec![Condition::Leaf(binary(a, BinaryOp::Compare(op), b))];
    let named = [left, right]
        .into_iter()
        .filter(|field| is_service_name(field));
    compared.extend(named.map(|field| is_nil(field).negated()));
    let mut any = vec![Condition::All(compared)];
    // What TraceQL does not compare: nil, and booleans by their order.
    if holds(&Static::Nil, op, &Static::Nil) {
        any.push(Condition::All(vec![is_nil(left), is_nil(right)]));
    }
    for pair in [[false, false], [false, true], [true, false], [true, true]] {
        let [a, b] = pair.map(Static::Bool);
        if op != Compare::Equal && holds(&a, op, &b) {
            let is = |field, value| Condition::Leaf(compare(field, Compare::Equal, value));
            any.push(Condition::All(vec![is(left, a), is(right, b)]));
        }
    }
    Condition::Any(any)
}

/// None if the subset does not match such an operand.
pub(super) fn is_match(target: Operand, search: &Search) -> Option<Condition> {
    match target {
        Operand::Field(field) => Some(Condition::Leaf(search.on(&field, !is_service_name(&field)))),
        Operand::Enumerated(field, values) => Some(one_of(field, values, |value| match value {
            Static::String(text) => search.is_match(text),
            number => search.is_match(&number.text()),
        })),
        _ => None,
    }
}

fn is_nil(field: &Field) -> Condition {
    Condition::Known(match field {
        _ if is_service_name(field) => compare(field, Compare::Equal, Static::String("".into())),
        Field::Attribute(_) => Expr::NotExists(Box::new(Expr::Field(field.clone()))),
        Field::Intrinsic(_) => constant(false),
    })
}

/// A test that a missing value does not pass.
fn present(field: &Field, takes_empty: bool, test: Expr) -> Condition {
    match takes_empty && is_service_name(field) {
        true => Condition::All(vec![is_nil(field).negated(), Condition::Leaf(test)]),
        false => Condition::Leaf(test),
    }
}

fn one_of(
    field: Intrinsic,
    values: Vec<(Static, Static)>,
    passes: impl Fn(&Static) -> bool,
) -> Condition {
    let passing = values.into_iter().filter(|(_, in_ottl)| passes(in_ottl));
    let is = |(value, _)| compare(&Field::Intrinsic(field), Compare::Equal, value);
    Condition::Known(any_of(passing.map(is).collect()))
}

/// TraceQL takes ids of any length and case; OTTL has all their digits, in lower case.
fn is_id(field: Intrinsic, text: &str) -> Condition {
    let digits = if field == Intrinsic::TraceId { 32 } else { 16 };
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    match text.len() == digits && text.bytes().all(is_digit) {
        true => Condition::Known(compare(
            &Field::Intrinsic(field),
            Compare::Equal,
            Static::String(text.into()),
        )),
        false => always(false),
    }
}
