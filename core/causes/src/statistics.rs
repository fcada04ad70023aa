//! One-sided tests over strata.

use crate::sides::Sides;
use crate::thresholds::*;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    /// The effective number of observations; above 0.
    pub size: f64,
    pub mean: f64,
    pub variance: f64,
}

impl Sample {
    /// From the means of the values and of their squares.
    pub fn new(size: f64, mean: f64, squares: f64) -> Self {
        Self {
            size,
            mean,
            variance: (squares - mean * mean).max(0.0),
        }
    }
}

/// How improbable a difference is by chance.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Significance {
    /// The normal deviate that is as improbable.
    pub z: f64,
    /// The same with a margin for small samples, in which values with several modes look more certain than they are.
    pub cautious_z: f64,
}

impl Significance {
    pub fn of(z: f64) -> Self {
        Self { z, cautious_z: z }
    }

    /// Returns none for a shift that is too small to matter.
    pub fn for_shift(self, shift: f64) -> Self {
        if shift >= LEAST_SHIFT {
            self
        } else {
            Self::of(0.0)
        }
    }
}

/// By how much the observed mean is higher.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Difference {
    pub value: f64,
    pub error: f64,
    pub significance: Significance,
}

impl Difference {
    /// Returns the value less two standard errors, and at least 0.
    pub fn lower_bound(self) -> f64 {
        (self.value - 2.0 * self.error).max(0.0)
    }
}

fn deviations(pair: &Sides<Sample>) -> f64 {
    pair.map(|side| side.size * side.variance).sum()
}

fn size(pair: &Sides<Sample>) -> f64 {
    pair.map(|side| side.size).sum()
}

fn freedom(strata: &[Sides<Sample>]) -> f64 {
    let own: f64 = strata.iter().map(|pair| (size(pair) - 2.0).max(0.0)).sum();
    own + PRIOR_SIZE
}

/// For logarithms. Small strata borrow the variance of the others, and small groups borrow `prior`.
pub(crate) fn difference_of_logs(strata: &[Sides<Sample>], prior: f64) -> Difference {
    let all: f64 = strata.iter().map(deviations).sum();
    let common = (all + PRIOR_SIZE * prior) / freedom(strata);
    // Operations with several modes have a large variance.
    difference(strata, prior.min(1.0), |pair| {
        let pooled = (deviations(pair) + 2.0 * common) / size(pair).max(2.0);
        pooled.max(LEAST_LOG_VARIANCE)
    })
}

/// For counts. They are often constant within a small sample by chance, so the variance is that of both samples as one.
pub(crate) fn difference_of_counts(strata: &[Sides<Sample>]) -> Difference {
    difference(strata, 1.0, |pair| {
        let between = pair.map(|side| side.mean).growth().powi(2) * precision(pair);
        ((deviations(pair) + between) / size(pair)).max(LEAST_COUNT_VARIANCE)
    })
}

fn precision(pair: &Sides<Sample>) -> f64 {
    pair.baseline.size * pair.observed.size / size(pair)
}

/// A stratified t-test. Each side has the larger of its own variance and the pooled one, so one outlier proves nothing.
fn difference(
    strata: &[Sides<Sample>],
    margin: f64,
    pooled: impl Fn(&Sides<Sample>) -> f64,
) -> Difference {
    let total: f64 = strata.iter().map(precision).sum();
    let (mut value, mut variance, mut sizes) = (0.0, 0.0, Sides::<f64>::default());
    for pair in strata {
        let (share, pooled) = (precision(pair) / total, pooled(pair));
        value += share * (pair.observed.mean - pair.baseline.mean);
        sizes += pair.map(|side| side.size);
        for side in pair {
            variance += share * share * side.variance.max(pooled) / side.size;
        }
    }
    let error = f64::sqrt(variance);
    let z = deviate(value / error, freedom(strata));
    let cautious_z = z / (1.0 + margin / sizes.min());
    Difference {
        value,
        error,
        significance: Significance { z, cautious_z },
    }
}

/// Of a group against the means of other groups, of which it would be one more. Their variance borrows `between`, and its own `within`.
pub(crate) fn difference_from_others(
    others: Sample,
    between: f64,
    own: Sample,
    within: f64,
) -> Difference {
    let freedom = others.size - 1.0 + PRIOR_SIZE;
    let spread = (others.size * others.variance + PRIOR_SIZE * between) / freedom;
    let error = (spread * (1.0 + 1.0 / others.size) + own.variance.max(within) / own.size).sqrt();
    let value = own.mean - others.mean;
    Difference {
        value,
        error,
        significance: Significance::of(deviate(value / error, freedom)),
    }
}

/// Wallace's approximation of Student's distribution.
fn deviate(t: f64, freedom: f64) -> f64 {
    let z = (freedom * (t * t / freedom).ln_1p()).sqrt();
    (z * (8.0 * freedom + 1.0) / (8.0 * freedom + 3.0)).copysign(t)
}

/// Whether the observed side has more than its share of some events, such as errors.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Events {
    observed: f64,
    expected: f64,
    total: f64,
}

impl Events {
    /// Adds a stratum: its effective sizes, and the share of each side that are events.
    pub fn add(&mut self, sizes: Sides<f64>, shares: Sides<f64>) {
        let events = sizes.zip(shares, |size, share| size * share);
        self.observed += events.observed;
        self.expected += events.sum() * sizes.observed / sizes.sum();
        self.total += events.sum();
    }

    /// The root of the binomial deviance, with a correction for continuity. 0 without an excess.
    pub fn z(&self) -> f64 {
        let observed = self.observed - 0.5;
        if observed <= self.expected {
            return 0.0;
        }
        let term = |found: f64, expected: f64| found * (found / expected).ln();
        let others = term(self.total - observed, self.total - self.expected);
        (2.0 * (term(observed, self.expected) + others))
            .max(0.0)
            .sqrt()
    }
}

/// A bound of the probability that a normal deviate exceeds `z`, which is close for those above 2.
pub(crate) fn p_value(z: f64) -> f64 {
    match z > 1.0 {
        true => (-z * z / 2.0).exp() / (z * std::f64::consts::TAU.sqrt()),
        false => 1.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deviates_agree_with_the_tables() {
        assert!((0.001..0.0011).contains(&p_value(3.0902)));
        // Student's t of 4.587 with 10 degrees of freedom has a tail of 0.0005, like a normal deviate of 3.29.
        let side = |mean| Sample::new(5.0, mean, 0.0);
        let found = difference(&[Sides::new(0.0, 4.587).map(side)], 0.0, |_| 2.5);
        assert!((found.significance.z - 3.29).abs() < 0.02, "{found:?}");
        // All of 10 events on one of two equal sides have a probability of 0.001.
        let mut events = Events::default();
        events.add(Sides::new(1000.0, 1000.0), Sides::new(0.0, 0.01));
        assert!((0.0005..0.002).contains(&p_value(events.z())));
    }

    #[test]
    fn a_different_mix_of_strata_is_no_difference() {
        let side = |size, mean: f64| Sample::new(size, mean, mean * mean + 0.1);
        let fast = Sides::new(side(900.0, 1.0), side(100.0, 1.0));
        let slow = Sides::new(side(100.0, 5.0), side(900.0, 5.0));
        assert_eq!(difference_of_logs(&[fast, slow], 0.1).value, 0.0);
    }
}
