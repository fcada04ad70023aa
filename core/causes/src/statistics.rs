//! One-sided tests over strata. Each pair has the baseline first.

/// The least increases that matter: of the logarithm of a latency or a count (about 10 %), and of an error rate.
pub(crate) const LEAST_SHIFT: f64 = 0.1;
pub(crate) const LEAST_ADDED_ERRORS: f64 = 0.005;
/// The standard deviation by which the logarithm of a healthy latency differs between two ranges, however many traces they have.
pub(crate) const DRIFT: f64 = 0.035;
/// The variance of logarithms when nothing is known.
pub(crate) const USUAL_VARIANCE: f64 = 0.25;
/// Variances are at least these, so that constant values do not make every difference certain.
pub(crate) const LEAST_LOG_VARIANCE: f64 = 0.0025;
const LEAST_COUNT_VARIANCE: f64 = 0.01;
/// As how many observations a prior variance counts.
const PRIOR_SIZE: f64 = 2.0;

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

/// By how much the observed mean is higher.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Difference {
    pub value: f64,
    pub error: f64,
    /// The normal deviate that is as improbable by chance.
    pub z: f64,
    /// The same with a margin for small samples, in which values with several modes look more certain than they are.
    pub cautious_z: f64,
}

fn deviations([baseline, observed]: &[Sample; 2]) -> f64 {
    baseline.size * baseline.variance + observed.size * observed.variance
}

fn size([baseline, observed]: &[Sample; 2]) -> f64 {
    baseline.size + observed.size
}

fn freedom(strata: &[[Sample; 2]]) -> f64 {
    let own: f64 = strata.iter().map(|pair| (size(pair) - 2.0).max(0.0)).sum();
    own + PRIOR_SIZE
}

/// For logarithms. Small strata borrow the variance of the others, and small groups borrow `prior`.
pub(crate) fn difference_of_logs(strata: &[[Sample; 2]], prior: f64) -> Difference {
    let all: f64 = strata.iter().map(deviations).sum();
    let common = (all + PRIOR_SIZE * prior) / freedom(strata);
    // Operations with several modes have a large variance.
    difference(strata, prior.min(1.0), |pair| {
        let pooled = (deviations(pair) + 2.0 * common) / size(pair).max(2.0);
        pooled.max(LEAST_LOG_VARIANCE)
    })
}

/// For counts. They are often constant within a small sample by chance, so the variance is that of both samples as one.
pub(crate) fn difference_of_counts(strata: &[[Sample; 2]]) -> Difference {
    difference(strata, 1.0, |pair| {
        let [baseline, observed] = pair;
        let between = (observed.mean - baseline.mean).powi(2) * precision(pair);
        ((deviations(pair) + between) / size(pair)).max(LEAST_COUNT_VARIANCE)
    })
}

fn precision(pair: &[Sample; 2]) -> f64 {
    pair[0].size * pair[1].size / size(pair)
}

/// A stratified t-test. Each side has the larger of its own variance and the pooled one, so one outlier proves nothing.
fn difference(
    strata: &[[Sample; 2]],
    margin: f64,
    pooled: impl Fn(&[Sample; 2]) -> f64,
) -> Difference {
    let total: f64 = strata.iter().map(precision).sum();
    let (mut value, mut variance, mut sizes) = (0.0, 0.0, [0.0_f64; 2]);
    for pair in strata {
        let (share, pooled) = (precision(pair) / total, pooled(pair));
        value += share * (pair[1].mean - pair[0].mean);
        for (side, size) in pair.iter().zip(&mut sizes) {
            variance += share * share * side.variance.max(pooled) / side.size;
            *size += side.size;
        }
    }
    let error = f64::sqrt(variance);
    let z = deviate(value / error, freedom(strata));
    Difference {
        value,
        error,
        z,
        cautious_z: z / (1.0 + margin / sizes[0].min(sizes[1])),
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
    let z = deviate(value / error, freedom);
    Difference {
        value,
        error,
        z,
        cautious_z: z,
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
    pub fn add(&mut self, sizes: [f64; 2], shares: [f64; 2]) {
        let total = sizes[0] * shares[0] + sizes[1] * shares[1];
        self.observed += sizes[1] * shares[1];
        self.expected += total * sizes[1] / (sizes[0] + sizes[1]);
        self.total += total;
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
        let found = difference(&[[side(0.0), side(4.587)]], 0.0, |_| 2.5);
        assert!((found.z - 3.29).abs() < 0.02, "{found:?}");
        // All of 10 events on one of two equal sides have a probability of 0.001.
        let mut events = Events::default();
        events.add([1000.0; 2], [0.0, 0.01]);
        assert!((0.0005..0.002).contains(&p_value(events.z())));
    }

    #[test]
    fn a_different_mix_of_strata_is_no_difference() {
        let side = |size, mean: f64| Sample::new(size, mean, mean * mean + 0.1);
        let fast = [side(900.0, 1.0), side(100.0, 1.0)];
        let slow = [side(100.0, 5.0), side(900.0, 5.0)];
        assert_eq!(difference_of_logs(&[fast, slow], 0.1).value, 0.0);
    }
}
