//! What trades missed episodes against false ones. `quality.rs` measures a change.

use std::ops::RangeInclusive;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sensitivity {
    Low,
    #[default]
    Medium,
    High,
}

#[derive(Clone, Copy)]
pub(crate) struct Tuning {
    /// The latency ratio that the test is made for. Shifts below its square root never fire.
    pub ratio: f64,
    /// The rise of an error rate that the test is made for: this much, or this part of the baseline.
    pub error_step: f64,
    pub error_part: f64,
    /// The log-likelihood ratio that opens an episode.
    pub threshold: f64,
    /// Samples that an anomaly must last.
    pub samples: usize,
    /// Standard deviations of ln(duration) from which a span is an outlier.
    pub outlier: f64,
}

impl Sensitivity {
    pub(crate) fn tuning(self) -> Tuning {
        let (ratio, error_step, error_part, threshold, samples, outlier) = match self {
            Self::Low => (2.0, 0.02, 0.5, 14.0, 5, 6.0),
            Self::Medium => (1.5, 0.008, 0.2, 9.0, 4, 4.5),
            Self::High => (1.25, 0.004, 0.1, 7.0, 3, 3.5),
        };
        Tuning {
            ratio,
            error_step,
            error_part,
            threshold,
            samples,
            outlier,
        }
    }
}

/// Intervals are added up until a sample has this many calls.
pub(crate) const SAMPLE_CALLS: u32 = 10;

/// Samples before an operation is tested, and intervals with traffic before anything counts as new.
pub(crate) const WARM_UP: u32 = 15;

/// Samples before deviations from a baseline say anything of its noise.
pub(crate) const SETTLED: u32 = 3;

/// A latency baseline remembers this many calls, within a range of samples. A longer memory lags behind the daily cycle.
pub(crate) const LATENCY_CALLS: f64 = 1500.0;
pub(crate) const LATENCY_SAMPLES: RangeInclusive<f64> = 20.0..=60.0;

/// The same for a rate, in errors.
pub(crate) const RATE_HITS: f64 = 300.0;
pub(crate) const RATE_SAMPLES: RangeInclusive<f64> = 30.0..=360.0;

/// Samples over which the noise of a signal is learned.
pub(crate) const NOISE_SAMPLES: f64 = 180.0;

/// Most operations have few calls and would cause most false positives. Their threshold rises with ln(these calls / theirs).
pub(crate) const LATENCY_VOLUME: f64 = 50.0;
pub(crate) const RATE_VOLUME: f64 = 500.0;

/// Added to the threshold for error rates, and for the share of slow calls.
pub(crate) const ERROR_MARGIN: f64 = 1.0;
pub(crate) const TAIL_MARGIN: f64 = 4.0;

/// A smaller rise of the median is no shift, of a call no slow call, and no outlier.
pub(crate) const MIN_SHIFT_NANOS: f64 = 1e5;
pub(crate) const MIN_SLOW_NANOS: f64 = 5e6;
pub(crate) const MIN_OUTLIER_NANOS: f64 = 5e7;

/// Seconds without a deviation after which an episode is resolved.
pub(crate) const QUIET: u64 = 300;

/// Seconds after which a deviation is the new normal.
pub(crate) const LONGEST_EPISODE: u64 = 3600;

/// After this many seconds without a call, the daily cycle may have moved the latency as far as a fault does.
pub(crate) const STALE: u64 = 90 * 60;

/// Something unknown is new if it is in so many traces and intervals within `NOVEL_WINDOW` seconds, and if the chance that it was
/// missed before is so small. The more rare things of a kind there are, the more proof it takes.
pub(crate) const NOVEL_EDGE: (u32, u32, f64) = (10, 4, 1e-9);
pub(crate) const NOVEL: (u32, u32, f64) = (6, 4, 1e-7);
/// An exception type that no operation has had.
pub(crate) const NOVEL_TYPE: (u32, u32, f64) = (3, 3, 1e-3);
pub(crate) const NOVEL_WINDOW: u64 = 15 * 60;

/// Traces that an episode gets whatever the budget says, and in each interval after those.
pub(crate) const FIRST_TRACES: u32 = 25;
pub(crate) const LATER_TRACES: u32 = 4;

/// Traces in an interval for a suspected episode.
pub(crate) const SUSPECT_TRACES: u32 = 8;

/// The budgets: a part of the tenant's traces, and traces an hour.
pub(crate) const EPISODE_BUDGET: (f64, f64) = (0.008, 80.0);
pub(crate) const OUTLIER_BUDGET: (f64, f64) = (0.002, 20.0);
