//! Totals from a random sample of traces, with 95 % confidence intervals.

use serde::Serialize;

/// The 97.5th percentile of the normal distribution.
const Z: f64 = 1.96;

/// An exact one has equal bounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Estimate {
    pub value: f64,
    pub low: f64,
    pub high: f64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct PreviewEstimates {
    pub traces: Estimate,
    pub spans: Estimate,
    /// As OTLP.
    pub bytes: Estimate,
}

impl PreviewEstimates {
    fn of(each: impl Fn(usize) -> Estimate) -> Self {
        Self {
            traces: each(0),
            spans: each(1),
            bytes: each(2),
        }
    }
}

/// Of a trace: 1, its spans, its bytes.
pub type Size = [f64; 3];

/// Sums over some traces of the sample.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sum {
    total: Size,
    squares: Size,
    /// The variance from decisions that a rate limit or a learned rate could have made otherwise.
    noise: Size,
    /// How much more the traces that are not in the sample may add, beyond their share.
    unseen: Size,
}

impl Sum {
    pub fn add(&mut self, size: Size) {
        for (unit, size) in size.into_iter().enumerate() {
            self.total[unit] += size;
            self.squares[unit] += size * size;
        }
    }

    /// For a trace that counts with this probability, whether it did or not.
    pub fn add_noise(&mut self, size: Size, probability: f64) {
        for (noise, size) in self.noise.iter_mut().zip(size) {
            *noise += probability * (1.0 - probability) * size * size;
        }
    }

    pub fn add_unseen(&mut self, size: Size, weight: f64) {
        for (unseen, size) in self.unseen.iter_mut().zip(size) {
            *unseen += weight * size;
        }
    }

    pub fn bytes_per_span(&self) -> f64 {
        self.total[2] / self.total[1].max(1.0)
    }

    /// The mean size, weighted by size. 0 without traces.
    fn typical(&self, unit: usize) -> f64 {
        self.squares[unit] / self.total[unit].max(1.0)
    }
}

/// How a sample relates to all traffic.
pub struct Scale {
    /// The probability of each trace to be in the sample.
    pub rate: f64,
    pub input: Sum,
    /// [`Sum::typical`] of all traffic, as far as it is known: a sample can miss all of a few huge traces.
    pub typical: Size,
}

impl Scale {
    /// A score interval for a compound Poisson sum. Unlike `value ± z × deviation` it holds for a handful of traces, and for none.
    fn estimate(&self, sum: &Sum, unit: usize) -> Estimate {
        let (rate, value) = (self.rate, sum.total[unit] / self.rate);
        let typical = (sum.typical(unit).max(self.input.typical(unit))).max(self.typical[unit]);
        // The variance is this times the true total.
        let spread = (1.0 - rate) / rate * typical;
        let center = Z * Z * spread / 2.0;
        let noise = sum.noise[unit] / (rate * rate);
        let half = (Z * Z * (spread * value + noise) + center * center).sqrt();
        Estimate {
            value: value.round(),
            low: (value + center - half).max(0.0).floor(),
            high: (value + center + half + sum.unseen[unit] / rate).ceil(),
        }
    }

    pub fn totals(&self, sum: &Sum) -> PreviewEstimates {
        PreviewEstimates::of(|unit| self.estimate(sum, unit))
    }

    /// As parts of the input. `rest` has the other traces of the sample.
    pub fn shares(&self, part: &Sum, rest: &Sum) -> PreviewEstimates {
        PreviewEstimates::of(|unit| {
            let (part, rest) = (self.estimate(part, unit), self.estimate(rest, unit));
            let share = |part: f64, rest: f64| part / (part + rest).max(1.0);
            Estimate {
                value: share(part.value, rest.value),
                low: share(part.low, rest.high),
                high: share(part.high, rest.low),
            }
        })
    }
}
