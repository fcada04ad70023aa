//! The values of a summary. All are integers, so they add up to the same result in any order.

use rkyv::{Archive, Deserialize, Serialize};

use crate::limits::EXAMPLES;

/// The weight of a span that stands only for itself.
pub(crate) const UNIT: f64 = 256.0;
/// Logarithms are multiples of 1 / `LOG_UNIT`.
pub(crate) const LOG_UNIT: f64 = 4096.0;
pub(crate) const MILLISECOND: f64 = 1e6;
pub(crate) const SECOND: f64 = 1e9;
/// Two for each power of two, from 16 µs to about 5 minutes.
pub(crate) const BUCKETS: usize = 48;
const FIRST_POWER: u32 = 14;

/// Addition that is commutative and associative.
pub(crate) trait Sum: Default + Clone {
    fn add(&mut self, other: &Self);
}

impl Sum for () {
    fn add(&mut self, (): &Self) {}
}

impl Sum for u64 {
    #[inline]
    fn add(&mut self, other: &Self) {
        *self = self.saturating_add(*other);
    }
}

impl Sum for u128 {
    #[inline]
    fn add(&mut self, other: &Self) {
        *self = self.saturating_add(*other);
    }
}

#[inline]
pub(crate) fn product(one: u64, other: u64) -> u128 {
    u128::from(one) * u128::from(other)
}

/// 0 for a divisor of 0.
pub(crate) fn ratio(dividend: u128, divisor: u128) -> f64 {
    match divisor {
        0 => 0.0,
        _ => dividend as f64 / divisor as f64,
    }
}

/// Declares a struct that is added field by field.
macro_rules! sums {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $field:ident: $kind:ty,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, rkyv::Archive, rkyv::Serialize, rkyv::Deserialize)]
        pub(crate) struct $name {
            $($(#[$about])* pub $field: $kind,)*
        }

        impl Sum for $name {
            fn add(&mut self, other: &Self) {
                $(self.$field.add(&other.$field);)*
            }
        }
    };
}
pub(crate) use sums;

sums! {
    /// Of one observation for each trace.
    #[derive(Copy)]
    Weights {
        traces: u64,
        sum: u128,
        squares: u128,
    }
}

impl Weights {
    #[inline]
    pub fn observe(&mut self, weight: u64) {
        self.traces.add(&1);
        self.sum.add(&weight.into());
        self.squares.add(&product(weight, weight));
    }

    /// Returns Σw² / Σw.
    pub fn typical(&self) -> f64 {
        ratio(self.squares, self.sum).max(1.0)
    }

    /// Returns the effective number of observations.
    pub fn size(&self) -> f64 {
        self.sum as f64 / self.typical()
    }
}

sums! {
    /// Traces, each with the weight of its root. Times here and below are weighted sums of nanoseconds.
    #[derive(Copy)]
    Requests {
        weights: Weights,
        time: u128,
    }
}

sums! {
    /// The spans of a group. Those of one trace are correlated, so together they are one observation, with their mean weight.
    Timing {
        weights: Weights,
        /// Of each trace's mean of ln(1 + milliseconds).
        logs: u128,
        log_squares: u128,
        /// Of the traces in which an error begins in one of these spans.
        failed: u128,
        /// The same with the squares of the weights.
        failed_squares: u128,
        /// Of the durations of the traces.
        request_time: u128,
        /// Of each trace's largest value.
        histogram: Histogram,
        totals: Totals,
        critical_time: u128,
        /// Of spans without children: the time beside the calls of their siblings.
        beside_calls: u128,
        slowest: Examples,
        failures: Examples,
    }
}

sums! {
    /// Over spans, not traces.
    #[derive(Copy)]
    Totals {
        calls: u128,
        /// Self time, or the gap of a call.
        time: u128,
        /// Spans in which an error begins.
        failed: u128,
    }
}

sums! {
    /// How often one operation is the child of another.
    Calls {
        calls: u128,
        /// Of each trace's number of calls, with the weight of its root.
        squares: u128,
        /// Of their whole durations.
        time: u128,
        most: Examples,
    }
}

sums! {
    /// How the requests of a stratum have ended.
    Outcomes {
        /// The weight of those whose root has failed.
        failed: u128,
        /// Some of the others, at random.
        ordinary: Examples,
    }
}

impl Requests {
    pub fn mean_time(self) -> f64 {
        ratio(self.time, self.weights.sum)
    }
}

impl Totals {
    pub fn mean_time(self) -> f64 {
        ratio(self.time, self.calls)
    }
}

impl Calls {
    pub fn mean_time(&self) -> f64 {
        ratio(self.time, self.calls)
    }
}

/// Weights by duration.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct Histogram(pub [u64; BUCKETS]);

impl Histogram {
    #[inline]
    pub fn observe(&mut self, nanos: u64, weight: u64) {
        let nanos = nanos.max(1 << FIRST_POWER);
        let power = nanos.ilog2();
        let bucket = 2 * (power - FIRST_POWER) as usize + ((nanos >> (power - 1)) & 1) as usize;
        self.0[bucket.min(BUCKETS - 1)].add(&weight);
    }

    /// Nanoseconds that 99 % stay below: the end of a bucket.
    pub fn usual_limit(&self) -> u64 {
        let (all, mut above) = (self.0.iter().map(|&one| one as f64).sum::<f64>(), 0.0);
        let last = self.0.iter().rposition(|&weight| {
            above += weight as f64;
            above > all / 100.0
        });
        last.map_or(0, |last| {
            (3 + last as u64 % 2) << (FIRST_POWER - 1 + last as u32 / 2)
        })
    }
}

impl Default for Histogram {
    fn default() -> Self {
        Self([0; BUCKETS])
    }
}

impl Sum for Histogram {
    fn add(&mut self, other: &Self) {
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            own.add(other);
        }
    }
}

/// The values and IDs of the traces with the largest values, descending. A value of 0 is an empty slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct Examples(pub [(u64, u128); EXAMPLES]);

impl Examples {
    #[inline]
    pub fn offer(&mut self, value: u64, trace: u128) {
        if value == 0 || (value, trace) <= self.0[EXAMPLES - 1] {
            return;
        }
        let known = self.iter().position(|(_, known)| known == trace);
        let slot = &mut self.0[known.unwrap_or(EXAMPLES - 1)];
        *slot = (value, trace).max(*slot);
        self.0.sort_unstable_by(|one, other| other.cmp(one));
    }

    pub fn iter(&self) -> impl Iterator<Item = (u64, u128)> {
        self.0.into_iter().filter(|(value, _)| *value > 0)
    }

    /// A value that all of them reach.
    pub fn least(&self) -> u64 {
        self.iter().map(|(value, _)| value).min().unwrap_or(0)
    }

    pub fn ids(&self) -> Vec<String> {
        self.iter().map(|(_, id)| format!("{id:032x}")).collect()
    }
}

impl Sum for Examples {
    fn add(&mut self, other: &Self) {
        for (value, trace) in other.iter() {
            self.offer(value, trace);
        }
    }
}
