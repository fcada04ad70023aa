//! Evaluates an OTTL condition, as `vivace_sampling` lowers it, on a span in OTLP protobuf.

use std::cmp::Ordering;
use std::io::Write as _;
use std::sync::Arc;

use vivace_traceql::{
    BinaryOp, Compare, Expr, Field, Intrinsic, Kind, Matcher, Scope, Static, Status, UnaryOp,
};

use vivace_protocol::otlp::walk::{self, number};

/// The encoded messages around a span. Protobuf merges a resource or scope that occurs several times.
#[derive(Default)]
pub struct Subject<'a> {
    pub resource: Vec<&'a [u8]>,
    pub scope: Vec<&'a [u8]>,
    pub span: &'a [u8],
    pub event: &'a [u8],
}

pub enum Condition {
    Constant(bool),
    Not(Box<Self>),
    And(Box<[Self; 2]>),
    Or(Box<[Self; 2]>),
    Exists(Operand),
    Compare(Operand, Compare, Operand),
    Matches(Operand, Matcher),
}

pub enum Operand {
    Text(Vec<u8>),
    Scalar(Value<'static>),
    Attribute(Scope, Arc<str>),
    /// Empty if it is missing.
    ServiceName,
    Intrinsic(for<'a> fn(&Subject<'a>) -> Value<'a>),
}

#[derive(Clone, Copy)]
pub enum Value<'a> {
    Nil,
    Text(&'a [u8]),
    Bool(bool),
    /// Also kinds, status codes and nanoseconds.
    Int(i64),
    Float(f64),
    /// An array, a map or bytes: equal to nothing.
    Other,
}

fn unsupported<T>() -> Result<T, String> {
    Err("the condition is not supported in the filter of a forwarder".to_owned())
}

impl Condition {
    pub fn new(expr: &Expr) -> Result<Self, String> {
        let not = |inner| Self::Not(Box::new(inner));
        let (op, left, right) = match expr {
            Expr::Static(Static::Bool(value)) => return Ok(Self::Constant(*value)),
            Expr::Unary {
                op: UnaryOp::Not,
                inner,
            } => return Self::new(inner).map(not),
            Expr::Exists(inner) => return Operand::new(inner).map(Self::Exists),
            Expr::NotExists(inner) => return Operand::new(inner).map(Self::Exists).map(not),
            Expr::Binary { op, left, right } => (*op, &**left, &**right),
            _ => return unsupported(),
        };
        let both = || Ok::<_, String>(Box::new([Self::new(left)?, Self::new(right)?]));
        let is_id = |field| {
            matches!(
                field,
                Intrinsic::TraceId | Intrinsic::SpanId | Intrinsic::ParentId
            )
        };
        Ok(match (op, left, right) {
            (BinaryOp::And, ..) => Self::And(both()?),
            (BinaryOp::Or, ..) => Self::Or(both()?),
            (BinaryOp::Compare(Compare::Regex), _, Expr::Static(Static::String(pattern))) => {
                let matcher = Matcher::new(pattern).map_err(|error| error.to_string())?;
                Self::Matches(Operand::new(left)?, matcher)
            }
            (
                BinaryOp::Compare(Compare::Regex | Compare::NotRegex) | BinaryOp::Arithmetic(_),
                ..,
            ) => {
                return unsupported();
            }
            (
                BinaryOp::Compare(op),
                Expr::Field(Field::Intrinsic(field)),
                Expr::Static(Static::String(hex)),
            ) if is_id(*field) => {
                Self::Compare(Operand::new(left)?, op, Operand::Text(id_bytes(hex)))
            }
            (BinaryOp::Compare(op), ..) => {
                Self::Compare(Operand::new(left)?, op, Operand::new(right)?)
            }
        })
    }

    pub fn holds(&self, subject: &Subject<'_>) -> bool {
        match self {
            Self::Constant(value) => *value,
            Self::Not(inner) => !inner.holds(subject),
            Self::And(parts) => parts.iter().all(|part| part.holds(subject)),
            Self::Or(parts) => parts.iter().any(|part| part.holds(subject)),
            Self::Exists(operand) => !matches!(operand.of(subject), Value::Nil),
            Self::Matches(operand, matcher) => is_match(matcher, operand.of(subject)),
            Self::Compare(left, op, right) => order(left.of(subject), right.of(subject))
                .is_some_and(|order| match op {
                    Compare::Less => order.is_lt(),
                    Compare::LessEqual => order.is_le(),
                    Compare::Greater => order.is_gt(),
                    Compare::GreaterEqual => order.is_ge(),
                    Compare::NotEqual => order.is_ne(),
                    _ => order.is_eq(),
                }),
        }
    }
}

/// An id of zeros is the same as none.
fn id(bytes: &[u8]) -> &[u8] {
    if bytes.iter().all(|byte| *byte == 0) {
        &[]
    } else {
        bytes
    }
}

fn id_bytes(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
    let bytes: Vec<u8> = (0..hex.len()).step_by(2).filter_map(byte).collect();
    id(&bytes).to_vec()
}

fn order(left: Value<'_>, right: Value<'_>) -> Option<Ordering> {
    match (left, right) {
        (Value::Text(a), Value::Text(b)) => Some(a.cmp(b)),
        (Value::Bool(a), Value::Bool(b)) => Some(a.cmp(&b)),
        (Value::Int(a), Value::Int(b)) => Some(a.cmp(&b)),
        (Value::Int(a), Value::Float(b)) => (a as f64).partial_cmp(&b),
        (Value::Float(a), Value::Int(b)) => a.partial_cmp(&(b as f64)),
        (Value::Float(a), Value::Float(b)) => a.partial_cmp(&b),
        _ => None,
    }
}

/// Numbers and booleans match by their text.
fn is_match(matcher: &Matcher, value: Value<'_>) -> bool {
    let of_scalar = |scalar: &dyn std::fmt::Display| {
        // Room for any float without an exponent.
        let mut buffer = [0; 400];
        let mut rest = &mut buffer[..];
        let is_written = write!(rest, "{scalar}").is_ok();
        let left = rest.len();
        is_written && matcher.is_match(&buffer[..buffer.len() - left])
    };
    match value {
        Value::Text(text) => matcher.is_match(text),
        Value::Bool(value) => of_scalar(&value),
        Value::Int(value) => of_scalar(&value),
        Value::Float(value) => of_scalar(&value),
        Value::Nil | Value::Other => false,
    }
}

impl Operand {
    fn new(expr: &Expr) -> Result<Self, String> {
        let int = |value| Self::Scalar(Value::Int(value));
        Ok(match expr {
            Expr::Static(Static::String(text)) => Self::Text(text.as_bytes().to_vec()),
            Expr::Static(Static::Bool(value)) => Self::Scalar(Value::Bool(*value)),
            Expr::Static(Static::Float(value)) => Self::Scalar(Value::Float(*value)),
            Expr::Static(Static::Int(value) | Static::Duration(value)) => int(*value),
            Expr::Static(Static::Status(status)) => int(match status {
                Status::Unset => 0,
                Status::Ok => 1,
                Status::Error => 2,
            }),
            Expr::Static(Static::Kind(kind)) => int(match kind {
                Kind::Unspecified => 0,
                Kind::Internal => 1,
                Kind::Server => 2,
                Kind::Client => 3,
                Kind::Producer => 4,
                Kind::Consumer => 5,
            }),
            Expr::Field(Field::Attribute(one)) => match (one.scope, &*one.key) {
                (Scope::Resource, "service.name") => Self::ServiceName,
                (Scope::Unscoped | Scope::Link, _) => return unsupported(),
                _ => Self::Attribute(one.scope, Arc::clone(&one.key)),
            },
            Expr::Field(Field::Intrinsic(field)) => Self::Intrinsic(match field {
                Intrinsic::TraceId => |of| Value::Text(id(walk::text(of.span, 1))),
                Intrinsic::SpanId => |of| Value::Text(id(walk::text(of.span, 2))),
                Intrinsic::ParentId => |of| Value::Text(id(walk::text(of.span, 4))),
                Intrinsic::Name => |of| Value::Text(walk::text(of.span, 5)),
                Intrinsic::Kind => |of| Value::Int(walk::bits(of.span, 6) as i64),
                Intrinsic::Duration => |of| {
                    let [start, end] = [7, 8].map(|number| walk::bits(of.span, number));
                    Value::Int(end.wrapping_sub(start) as i64)
                },
                Intrinsic::Status => |of| Value::Int(walk::bits(walk::text(of.span, 15), 3) as i64),
                Intrinsic::StatusMessage => {
                    |of| Value::Text(walk::text(walk::text(of.span, 15), 2))
                }
                Intrinsic::EventName => |of| Value::Text(walk::text(of.event, 2)),
                Intrinsic::InstrumentationName => |of| merged_text(&of.scope, 1),
                Intrinsic::InstrumentationVersion => |of| merged_text(&of.scope, 2),
                _ => return unsupported(),
            }),
            _ => return unsupported(),
        })
    }

    fn of<'a>(&'a self, subject: &Subject<'a>) -> Value<'a> {
        let of_resource = |key| attribute(&subject.resource, number::RESOURCE_ATTRIBUTES, key);
        match self {
            Self::Text(text) => Value::Text(text),
            Self::Scalar(value) => *value,
            Self::Intrinsic(read) => read(subject),
            Self::ServiceName => match of_resource("service.name") {
                Value::Nil => Value::Text(&[]),
                value => value,
            },
            Self::Attribute(Scope::Resource, key) => of_resource(key),
            Self::Attribute(Scope::Instrumentation, key) => {
                attribute(&subject.scope, number::SCOPE_ATTRIBUTES, key)
            }
            Self::Attribute(Scope::Event, key) => {
                attribute(&[subject.event], number::EVENT_ATTRIBUTES, key)
            }
            Self::Attribute(_, key) => attribute(&[subject.span], number::SPAN_ATTRIBUTES, key),
        }
    }
}

fn merged_text<'a>(messages: &[&'a [u8]], number: u64) -> Value<'a> {
    let texts = messages.iter().flat_map(|one| walk::repeated(one, number));
    Value::Text(texts.last().unwrap_or_default())
}

/// The first attribute with the key.
fn attribute<'a>(messages: &[&'a [u8]], number: u64, key: &str) -> Value<'a> {
    let mut all = messages
        .iter()
        .flat_map(|one| walk::attributes(one, number));
    let found = all.find(|(name, _)| *name == key.as_bytes());
    let Some(value) = found.and_then(|(_, value)| walk::fields(value).last()) else {
        return Value::Nil;
    };
    match (value.number, value.bytes) {
        (1, Some(text)) => Value::Text(text),
        (2, None) => Value::Bool(value.bits != 0),
        (3, None) => Value::Int(value.bits as i64),
        (4, None) => Value::Float(f64::from_bits(value.bits)),
        _ => Value::Other,
    }
}
