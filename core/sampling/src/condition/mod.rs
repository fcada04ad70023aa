//! Conditions on spans as TraceQL expressions, and the bits that they get in a summary.

mod candidates;
mod keys;
mod search;
pub(crate) mod traceql;

use vivace_traceql::limits::MAX_REGEX_STATES_PER_QUERY;
use vivace_traceql::regex::Pattern;
use vivace_traceql::{BinaryOp, Compare, Expr, Field, Intrinsic, Pipeline, Scope, Static, UnaryOp};

pub(crate) use self::keys::{Key, by_key};
pub(crate) use self::search::Search;
use crate::join::{self, QUERY_BITS};
use crate::limits::{MAX_FILTERS, MAX_TRACE_QUERIES};
use crate::problem::Code;
use crate::program::{Filter, SpanTest, Tree};

/// Why a condition is not accepted.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub code: Code,
    pub message: String,
    pub column: Option<usize>,
}

impl Refusal {
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            column: None,
        }
    }
}

/// The distinct filters of a set.
#[derive(Default)]
pub(crate) struct Filters {
    filters: Vec<Filter>,
    bits: usize,
    regex_states: u64,
}

impl Filters {
    /// The condition that some span of a trace passes a test.
    pub fn add(&mut self, test: SpanTest) -> Result<Tree, Refusal> {
        let tree = |filter: &Filter| Tree::Filter {
            bit: filter.bit,
            error_bit: filter.error_bit,
        };
        if let Some(known) = self.filters.iter().find(|filter| filter.test == test) {
            return Ok(tree(known));
        }
        let mut can_fail = false;
        if let SpanTest::TraceQl(expr) | SpanTest::Ottl(expr) = &test {
            self.inspect(expr, &mut can_fail)?;
        }
        let bit = self.take_bits(1 + usize::from(can_fail))?;
        let filter = Filter {
            test,
            bit,
            error_bit: can_fail.then_some(bit + 1),
        };
        Ok(tree(self.filters.push_mut(filter)))
    }

    /// The condition that a query selects the whole trace.
    pub fn add_query(&mut self, pipeline: &Pipeline) -> Result<Tree, Refusal> {
        let test = SpanTest::Joined(pipeline.clone());
        if let Some(known) = self.filters.iter().find(|filter| filter.test == test) {
            return Ok(Tree::Query { bit: known.bit });
        }
        let is_query = |filter: &&Filter| matches!(filter.test, SpanTest::Joined(_));
        if self.filters.iter().filter(is_query).count() == MAX_TRACE_QUERIES {
            let message = format!(
                "a set has at most {MAX_TRACE_QUERIES} distinct queries with structural operators or aggregates"
            );
            return Err(Refusal::new(Code::TooMany, message));
        }
        join::plan(pipeline).map_err(|error| Refusal::new(Code::BadTraceql, error.to_string()))?;
        let bit = self.take_bits(QUERY_BITS)?;
        self.filters.push(Filter {
            test,
            bit,
            error_bit: None,
        });
        Ok(Tree::Query { bit })
    }

    /// Returns the first.
    fn take_bits(&mut self, count: usize) -> Result<u8, Refusal> {
        self.bits += count;
        if self.bits > MAX_FILTERS {
            let message = format!("a set has at most {MAX_FILTERS} distinct conditions on spans");
            return Err(Refusal::new(Code::TooMany, message));
        }
        Ok((self.bits - count) as u8)
    }

    pub fn into_vec(self) -> Vec<Filter> {
        self.filters
    }

    /// Adds up regular expressions, and finds what the engine can fail on: arithmetic, and comparisons without a literal.
    fn inspect(&mut self, expr: &Expr, can_fail: &mut bool) -> Result<(), Refusal> {
        let (op, left, right) = match expr {
            Expr::Static(_) | Expr::Field(_) => return Ok(()),
            Expr::Unary { inner, .. } | Expr::Exists(inner) | Expr::NotExists(inner) => {
                return self.inspect(inner, can_fail);
            }
            Expr::Binary { op, left, right } => (op, &**left, &**right),
        };
        match (op, left, right) {
            (
                BinaryOp::Compare(Compare::Regex | Compare::NotRegex),
                _,
                Expr::Static(Static::String(pattern)),
            ) => {
                let read = Pattern::read(pattern);
                let read = read.map_err(|error| Refusal::new(Code::BadRegex, error.to_string()))?;
                self.regex_states += read.states();
                if self.regex_states > MAX_REGEX_STATES_PER_QUERY {
                    let message = format!(
                        "the regular expressions of the set exceed the limit of {MAX_REGEX_STATES_PER_QUERY} states"
                    );
                    return Err(Refusal::new(Code::BadRegex, message));
                }
            }
            (BinaryOp::And | BinaryOp::Or, ..)
            | (BinaryOp::Compare(_), Expr::Static(_), _)
            | (BinaryOp::Compare(_), _, Expr::Static(_)) => {}
            (BinaryOp::Compare(_) | BinaryOp::Arithmetic(_), ..) => *can_fail = true,
        }
        self.inspect(left, can_fail)?;
        self.inspect(right, can_fail)
    }
}

pub(crate) fn constant(value: bool) -> Expr {
    Expr::Static(Static::Bool(value))
}

pub(crate) fn binary(left: Expr, op: BinaryOp, right: Expr) -> Expr {
    let (left, right) = (Box::new(left), Box::new(right));
    Expr::Binary { op, left, right }
}

pub(crate) fn compare(field: &Field, op: Compare, value: Static) -> Expr {
    binary(
        Expr::Field(field.clone()),
        BinaryOp::Compare(op),
        Expr::Static(value),
    )
}

pub(crate) fn not(inner: Expr) -> Expr {
    let (op, inner) = (UnaryOp::Not, Box::new(inner));
    Expr::Unary { op, inner }
}

/// The one attribute that is never missing for the engine, which reads a missing one as empty.
pub(crate) fn is_service_name(field: &Field) -> bool {
    *field == Field::attribute(Scope::Resource, "service.name")
}

/// The span has no parent.
pub(crate) fn is_root() -> Expr {
    let parent = Field::Intrinsic(Intrinsic::ParentId);
    compare(&parent, Compare::Equal, Static::String("0".into()))
}

pub(crate) fn all_of(parts: Vec<Expr>) -> Expr {
    chain(parts, BinaryOp::And)
}

pub(crate) fn any_of(parts: Vec<Expr>) -> Expr {
    chain(parts, BinaryOp::Or)
}

/// A balanced tree, so that a long list is not deep.
fn chain(mut parts: Vec<Expr>, op: BinaryOp) -> Expr {
    if parts.len() <= 1 {
        return parts.pop().unwrap_or(constant(op == BinaryOp::And));
    }
    let right = parts.split_off(parts.len() / 2);
    binary(chain(parts, op), op, chain(right, op))
}
