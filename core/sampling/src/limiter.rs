//! Rate limits as factors of probabilities.
//!
//! A limit never looks at a coin. It scales the votes of a step so that they are expected to spend its tokens, and is debited
//! with what is really forwarded. So each kept trace has a known probability, whatever its size and however limits are stacked.

use std::time::Duration;

use crate::decide::Scratch;
use crate::limits::MAX_CREDIT_SECONDS;
use crate::program::{Gate, Rate, Unit, ones};
use crate::rules::Rules;
use crate::summary::Summary;

/// The part of a step's tokens that a limit in debt still spends: no trace may have probability 0.
const FLOOR: f64 = 0.25;

/// Steps count as at least this long for the floor.
const SHORTEST_STEP_SECONDS: f64 = 0.1;

/// With a debt of more than this many seconds the floor sinks, so that a limit holds when most spans are late.
const SINKING_SECONDS: f64 = 10.0;

/// A partition's part of a burst can be less than one trace. It may save for this many traces, and owe as many.
const SAVED_TRACES: f64 = 8.0;

/// How far each step moves the typical size of a trace.
const SIZE_SMOOTHING: f64 = 0.1;

/// Which limits the spans of a trace count against, besides the budget. The default is the budget alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Charge(pub(crate) u64);

/// The token buckets of one tenant on one partition.
pub struct Limiter {
    gates: Vec<Buckets>,
    budget: Buckets,
    pub(crate) scratch: Scratch,
}

struct Buckets {
    name: String,
    buckets: Vec<Bucket>,
    /// Of the last step.
    factor: f64,
}

struct Bucket {
    unit: Unit,
    /// This partition's part.
    per_second: f64,
    burst: f64,
    per_trace: f64,
    /// Of all partitions.
    whole_burst: f64,
    /// Negative: debt.
    tokens: f64,
    /// What the last step has earned, for the floor.
    step_tokens: f64,
    /// What a trace costs, typically; 0 before the first.
    size: f64,
}

impl Limiter {
    /// `share` is this partition's part of each rate, above 0 and at most 1. Buckets start full.
    pub fn new(rules: &Rules, share: f64) -> Self {
        let used = rules
            .enforced()
            .fold(0, |all, rule| all | rule.logic.gates());
        let buckets = |gate: &Gate, is_used: bool| {
            let rates = gate.rates.iter().filter(|_| is_used);
            Buckets {
                name: gate.name.clone(),
                buckets: rates.map(|rate| Bucket::new(rate, share)).collect(),
                factor: 1.0,
            }
        };
        let gates = rules.gates.iter().enumerate();
        let gates = gates.map(|(number, gate)| buckets(gate, used >> number & 1 != 0));
        Self {
            gates: gates.collect(),
            budget: buckets(&rules.budget, true),
            scratch: Scratch::default(),
        }
    }

    /// Takes what is forwarded from the limits of a charge and from the budget: late spans too, with `traces` 0.
    pub fn debit(&mut self, charge: Charge, traces: u64, spans: u64, bytes: u64) {
        let debit = |gate: &mut Buckets| {
            for bucket in &mut gate.buckets {
                bucket.tokens -= match bucket.unit {
                    Unit::Traces => traces,
                    Unit::Spans => spans,
                    Unit::Bytes => bytes,
                } as f64;
            }
        };
        for gate in ones(charge.0) {
            self.gates.get_mut(gate).map(debit);
        }
        debit(&mut self.budget);
    }

    /// The name of each limit and its factor in the last step, for metrics. A policy's `limit` has the policy's name, one
    /// inside a policy `policy/child`, and the budget `_budget`.
    pub fn factors(&self) -> impl Iterator<Item = (&str, f64)> {
        let all = self.gates.iter().chain([&self.budget]);
        let used = all.filter(|gate| !gate.buckets.is_empty());
        used.map(|gate| (gate.name.as_str(), gate.factor))
    }

    /// Begins a step, whose candidates stand for so many traces of the original traffic.
    pub(crate) fn earn(&mut self, elapsed: Duration, traces: f64) {
        for gate in self.gates.iter_mut().chain([&mut self.budget]) {
            for bucket in &mut gate.buckets {
                bucket.earn(elapsed.as_secs_f64(), traces);
            }
        }
    }

    /// The factor of a limit for traces that would otherwise be kept with these chances.
    pub(crate) fn factor<'t>(
        &mut self,
        gate: usize,
        demand: impl Iterator<Item = (f64, &'t Summary)> + Clone,
    ) -> f64 {
        let gate = self.gates.get_mut(gate);
        gate.map_or(1.0, |gate| gate.factor(demand))
    }

    pub(crate) fn budget_factor<'t>(
        &mut self,
        demand: impl Iterator<Item = (f64, &'t Summary)> + Clone,
    ) -> f64 {
        self.budget.factor(demand)
    }
}

impl Buckets {
    fn factor<'t>(&mut self, demand: impl Iterator<Item = (f64, &'t Summary)> + Clone) -> f64 {
        let factors = self.buckets.iter_mut();
        let factors = factors.map(|bucket| bucket.factor(demand.clone()));
        self.factor = factors.fold(1.0, f64::min);
        self.factor
    }
}

impl Bucket {
    fn new(rate: &Rate, share: f64) -> Self {
        Self {
            unit: rate.unit,
            per_second: rate.per_second * share,
            burst: rate.burst * share,
            per_trace: rate.per_trace,
            whole_burst: rate.burst,
            tokens: rate.burst * share,
            step_tokens: 0.0,
            size: 0.0,
        }
    }

    /// Only what is carried over is capped by the burst, so a long step spends what short ones would have.
    fn earn(&mut self, seconds: f64, arrived: f64) {
        let traces = SAVED_TRACES * self.size;
        if self.per_trace > 0.0 {
            let burst = self.burst.max(traces);
            self.step_tokens = self.per_trace * arrived;
            let credit = self.whole_burst.max(self.step_tokens);
            self.tokens = self.tokens.min(burst).max(-credit) + self.step_tokens;
            return;
        }
        let credit = (self.per_second * MAX_CREDIT_SECONDS).max(traces);
        let carried = self.tokens.min(self.burst.max(traces)).max(-credit);
        self.tokens = carried + (self.per_second * seconds).min(credit);
        self.step_tokens =
            self.per_second * seconds.clamp(SHORTEST_STEP_SECONDS, MAX_CREDIT_SECONDS);
    }

    fn factor<'t>(&mut self, demand: impl Iterator<Item = (f64, &'t Summary)>) -> f64 {
        let (mut traces, mut cost) = (0.0, 0.0);
        for (chance, trace) in demand {
            traces += chance;
            cost += chance
                * match self.unit {
                    Unit::Traces => 1.0,
                    Unit::Spans => trace.spans.into(),
                    Unit::Bytes => trace.bytes.into(),
                };
        }
        if cost <= 0.0 {
            return 1.0;
        }
        let size = cost / traces;
        if self.size == 0.0 {
            // The first trace passes wherever it lands, if the whole burst has room for it.
            self.tokens = self.tokens.max(size.min(self.whole_burst));
            self.size = size;
        }
        self.size += SIZE_SMOOTHING * (size - self.size);
        let tolerated = (self.per_second * SINKING_SECONDS).max(SAVED_TRACES * self.size);
        let sinking = tolerated / tolerated.max(-self.tokens);
        let floor = FLOOR * sinking * self.step_tokens;
        (self.tokens.max(floor) / cost).min(1.0)
    }
}
