//! A checked set in the form that is evaluated: filters on spans, and small trees over what they found.

use std::ops::RangeInclusive;

use vivace_traceql::{Expr, Pipeline};

use crate::join::NO_MATCH;
use crate::learned::{Learned, Sensitivity};
use crate::limits::PERCENTAGE_BURST;
use crate::summary::Summary;

/// What the checks of a set leave behind.
#[derive(Debug, Default)]
pub(crate) struct Program {
    pub filters: Vec<Filter>,
    /// In the order of the set.
    pub policies: Vec<Logic>,
    /// Inner ones before those around them.
    pub gates: Vec<Gate>,
    pub salt: Option<String>,
}

/// A condition on spans, and its bits in a summary.
#[derive(Clone, Debug)]
pub(crate) struct Filter {
    pub test: SpanTest,
    pub bit: u8,
    /// For those that can fail.
    pub error_bit: Option<u8>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SpanTest {
    TraceQl(Expr),
    /// Its regular expressions also match numbers and booleans.
    Ottl(Expr),
    TraceState {
        key: String,
        values: Vec<String>,
    },
    SampledFlag,
    /// The caller sets its bit: `Rules::mark_anomalous`.
    Anomaly(Sensitivity),
    /// A query over the whole trace.
    Joined(Pipeline),
}

/// A condition on a whole trace.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Tree {
    Constant(bool),
    /// Some span has passed a filter.
    Filter {
        bit: u8,
        error_bit: Option<u8>,
    },
    /// A query has selected the joined trace. See `join.rs`.
    Query {
        bit: u8,
    },
    /// Nanoseconds.
    Duration(RangeInclusive<u64>),
    Spans(RangeInclusive<u64>),
    Not(Box<Tree>),
    All(Vec<Tree>),
    Any(Vec<Tree>),
}

/// Ordered, so that `and` is the least and `or` the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Truth {
    No,
    /// The answer depends on a filter that has failed.
    Error,
    Yes,
}

impl From<bool> for Truth {
    fn from(value: bool) -> Self {
        if value { Self::Yes } else { Self::No }
    }
}

impl Tree {
    pub fn negated(self) -> Self {
        match self {
            Self::Constant(value) => Self::Constant(!value),
            other => Self::Not(Box::new(other)),
        }
    }

    pub fn all(mut parts: Vec<Self>) -> Self {
        parts.retain(|part| *part != Self::Constant(true));
        match parts.len() {
            0 => Self::Constant(true),
            1 => parts.remove(0),
            _ => Self::All(parts),
        }
    }

    pub fn any(mut parts: Vec<Self>) -> Self {
        match parts.len() {
            1 => parts.remove(0),
            _ => Self::Any(parts),
        }
    }

    #[inline]
    pub fn of(&self, trace: &Summary) -> Truth {
        match self {
            Self::Constant(value) => (*value).into(),
            Self::Filter { bit, .. } if trace.has(*bit) => Truth::Yes,
            Self::Filter { error_bit, .. } => match error_bit {
                Some(bit) if trace.has(*bit) => Truth::Error,
                _ => Truth::No,
            },
            Self::Query { bit } if trace.has(*bit) => Truth::Yes,
            Self::Query { bit } if trace.has(bit + NO_MATCH) => Truth::No,
            Self::Query { .. } => Truth::Error,
            Self::Duration(range) => range.contains(&trace.duration_nanos()).into(),
            Self::Spans(range) => range.contains(&trace.spans.into()).into(),
            Self::Not(_) | Self::All(_) | Self::Any(_) => self.of_parts(trace),
        }
    }

    fn of_parts(&self, trace: &Summary) -> Truth {
        let of = |part: &Self| part.of(trace);
        match self {
            Self::Not(inner) => match inner.of(trace) {
                Truth::Error => Truth::Error,
                truth => (truth == Truth::No).into(),
            },
            Self::All(parts) => parts.iter().map(of).fold(Truth::Yes, Truth::min),
            Self::Any(parts) => parts.iter().map(of).fold(Truth::No, Truth::max),
            leaf => leaf.of(trace),
        }
    }

    /// Calls `visit` with each node that has no parts.
    pub fn leaves(&self, visit: &mut impl FnMut(&Self)) {
        match self {
            Self::Not(inner) => inner.leaves(visit),
            Self::All(parts) | Self::Any(parts) => parts.iter().for_each(|one| one.leaves(visit)),
            leaf => visit(leaf),
        }
    }
}

/// Votes `probability` for the traces that meet a condition, under some rate limits.
#[derive(Clone, Debug)]
pub(crate) struct Branch {
    pub when: Tree,
    pub probability: f64,
    /// A bit for each of `Program::gates`.
    pub gates: u64,
    /// The vote is at most that of a `Learner`. Such a branch is the only one of its policy.
    pub learned: Option<Learned>,
}

impl From<Tree> for Branch {
    fn from(when: Tree) -> Self {
        Self {
            when,
            probability: 1.0,
            gates: 0,
            learned: None,
        }
    }
}

/// What one policy does.
#[derive(Clone, Debug)]
pub(crate) struct Logic {
    /// Its votes are probabilities of dropping.
    pub drops: bool,
    /// One, or the children of a `composite`. Those after the first that votes 1 are not asked.
    pub branches: Vec<Branch>,
}

impl Logic {
    /// The vote before limits; None if an error makes the policy abstain. `matched` is called with each branch that votes.
    #[inline]
    pub fn vote(&self, trace: &Summary, mut matched: impl FnMut(&Branch)) -> Option<f64> {
        let (mut vote, mut failed) = (0.0, false);
        for branch in &self.branches {
            match branch.when.of(trace) {
                Truth::No => {}
                Truth::Error => failed = true,
                Truth::Yes => {
                    matched(branch);
                    vote = branch.probability.max(vote);
                    if vote >= 1.0 {
                        break;
                    }
                }
            }
        }
        (vote > 0.0 || !failed).then_some(vote)
    }

    pub fn gates(&self) -> u64 {
        let gates = self.branches.iter().map(|branch| branch.gates);
        gates.fold(0, |all, gates| all | gates)
    }
}

/// A rate limit: of a policy, of a `rate_limiting` or `bytes_limiting`, of a child of a `composite`, or the budget.
#[derive(Clone, Debug)]
pub(crate) struct Gate {
    /// For metrics; unique in the set.
    pub name: String,
    pub rates: Vec<Rate>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    pub unit: Unit,
    pub per_second: f64,
    /// Tokens that each trace of a step earns, whatever the policies say about it.
    pub per_trace: f64,
    pub burst: f64,
}

impl Rate {
    /// With the default burst of two seconds.
    pub fn new(unit: Unit, per_second: f64) -> Self {
        let burst = 2.0 * per_second;
        Self {
            unit,
            per_second,
            per_trace: 0.0,
            burst,
        }
    }

    /// A percentage of all traces.
    pub fn percentage(percentage: f64) -> Self {
        Self {
            per_trace: percentage / 100.0,
            burst: PERCENTAGE_BURST,
            ..Self::new(Unit::Traces, 0.0)
        }
    }

    /// Those that are not 0.
    pub fn those_set(rates: &[(Unit, f64)]) -> Vec<Self> {
        let set = rates.iter().filter(|(_, rate)| *rate > 0.0);
        set.map(|&(unit, rate)| Self::new(unit, rate)).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Traces,
    Spans,
    Bytes,
}

/// The numbers of the bits that are set, ascending.
pub(crate) fn ones(mut bits: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let first = (bits != 0).then(|| bits.trailing_zeros() as usize);
        bits &= bits.wrapping_sub(1);
        first
    })
}
