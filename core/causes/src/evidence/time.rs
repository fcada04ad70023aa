//! Tests a group for a higher mean of the logarithms of its times, and for more than its share of the slowest traces.

use super::{Delay, Evidence, SpanTime};
use crate::sides::Sides;
use crate::statistics::{Events, Sample, Significance, difference_of_logs};
use crate::strata::{Compared, TimingRow};
use crate::summary::{INTERNAL, Role};
use crate::sums::{BUCKETS, LOG_UNIT, MILLISECOND, Sum as _, Timing, ratio};
use crate::thresholds::*;

/// The spans of a group in a stratum, and their effective numbers.
type Observations<'s> = (Sides<&'s Timing>, Sides<f64>);

pub(super) fn logs(timing: &Timing, size: f64) -> Sample {
    let mean = ratio(timing.logs, timing.weights.sum) / LOG_UNIT;
    let squares = ratio(timing.log_squares, timing.weights.sum) / (LOG_UNIT * LOG_UNIT);
    Sample::new(size, mean, squares)
}

/// Returns the mean variance of the baseline's rows.
pub(super) fn prior_variance(compared: &Compared<'_>) -> f64 {
    let (mut sum, mut count) = (USUAL_VARIANCE, 1.0);
    for timing in compared.timings.iter().filter_map(|row| row.sides.baseline) {
        let size = timing.weights.size();
        if size >= 2.0 {
            sum += logs(timing, size).variance * size / (size - 1.0);
            count += 1.0;
        }
    }
    sum / count
}

/// Returns the nanoseconds of a mean of logarithms.
pub(super) fn typical(logs: Sample) -> f64 {
    logs.mean.exp_m1() * MILLISECOND
}

/// Returns the share of a group's time that requests wait for.
pub(super) fn on_path(timing: &Timing) -> f64 {
    ratio(timing.critical_time, timing.totals.time).clamp(OFF_PATH_WEIGHT, 1.0)
}

/// Returns the share of a group's growth that is its own. The rest is that of the calls beside it. An internal span may only happen
/// to run beside them, so for it they count as far as it has always lasted as long as they.
fn own_share(kind: u8, means: Sides<f64>, beside: Sides<f64>) -> f64 {
    let mut of_calls = beside.growth() / means.growth().max(1.0);
    if kind <= INTERNAL {
        of_calls = of_calls.min(beside.baseline / means.baseline.max(1.0));
    }
    (1.0 - of_calls).clamp(OFF_PATH_WEIGHT, 1.0)
}

/// Returns the strongest evidence that the observed side has more than its share of the slowest traces.
fn tail_z(strata: &[Observations<'_>]) -> f64 {
    let mut tails = [Events::default(); TAIL_SHARES.len() + TAIL_DISTANCES.len()];
    for &(sides, sizes) in strata {
        // Each side's share in a bucket and the later ones.
        let mut shares = [Sides::<f64>::default(); BUCKETS + 1];
        for bucket in (0..BUCKETS).rev() {
            shares[bucket] = sides.zip(shares[bucket + 1], |side, later| {
                later + ratio(side.histogram.0[bucket].into(), side.weights.sum)
            });
        }
        // The first bucket from which on both sides together have at most this share.
        let traces = |shares: &Sides<f64>| shares.zip(sizes, |share, size| share * size).sum();
        let first = |tail: f64| shares.partition_point(|one| traces(one) > tail * sizes.sum());
        let median = first(0.5).saturating_sub(1);
        let distant = TAIL_DISTANCES.map(|distance| median + distance);
        let buckets = TAIL_SHARES.map(first).into_iter().chain(distant);
        for (events, bucket) in tails.iter_mut().zip(buckets) {
            events.add(sizes, shares[bucket.min(BUCKETS)]);
        }
    }
    tails.iter().map(Events::z).fold(0.0, f64::max)
}

/// Tests the mean and the tail. Returns the shift and its significance, and sets the `mean_shift` and `is_tail` of the `time`.
fn shift_of(
    strata: &[Observations<'_>],
    means: Sides<f64>,
    prior: f64,
    time: &mut SpanTime,
) -> (f64, Significance) {
    let samples = Vec::from_iter(strata.iter().map(|(sides, sizes)| sides.zip(*sizes, logs)));
    let difference = difference_of_logs(&samples, prior);
    let mut shift = difference.lower_bound();
    let mut significance = difference.significance.for_shift(shift);
    let (tail_z, of_means) = (tail_z(strata), means.shift(MILLISECOND));
    let of_tail = of_means * (1.0 - 2.0 / tail_z);
    if tail_z > NOTABLE_Z && of_tail >= LEAST_SHIFT {
        time.is_tail = difference.value < of_means / 2.0;
        significance.z = significance.z.max(tail_z);
        significance.cautious_z = significance.cautious_z.max(tail_z);
        shift = shift.max(of_tail);
    }
    if !time.is_tail {
        // Not `hypot`, whose symbol would make the binary need glibc 2.35. RHEL 9 has 2.34.
        let variance = difference.error.powi(2) + DRIFT.powi(2);
        significance.cautious_z *= difference.error / variance.sqrt();
    }
    time.mean_shift = Some(difference.value);
    (shift, significance)
}

/// Takes the rows of one group.
pub(super) fn test<'s>(
    compared: &Compared<'s>,
    rows: &[TimingRow<'s>],
    prior: f64,
) -> Option<Evidence<'s>> {
    let group = rows.first()?.key;
    let sizes = |row: &TimingRow<'_>| compared.sizes(row.get(|side| side.weights));
    let observations = |row: &TimingRow<'s>| row.sides.both().zip(sizes(row));
    let strata = Vec::from_iter(rows.iter().filter_map(observations));
    let size: f64 = strata.iter().map(|(_, sizes)| sizes.observed).sum();
    if group.role == Role::Outlasted || size < LEAST_TIME_SAMPLE {
        return None;
    }
    let (mut all, mut time, mut usual_time) = <(Sides<Timing>, SpanTime, f64)>::default();
    for &(Sides { baseline, observed }, _) in &strata {
        let usual_duration = ratio(baseline.request_time, baseline.weights.sum);
        usual_time += observed.weights.sum as f64 * usual_duration;
        let mut both = baseline.clone();
        both.add(observed);
        let usual = both.totals.calls as f64 * typical(logs(&both, 1.0));
        time.excess_nanos += (both.totals.time as f64 - usual).max(0.0);
        all.baseline.add(baseline);
        all.observed.add(observed);
    }
    let spans = (all.observed.totals.calls as f64).max(1.0);
    // The baseline's means are those that it would have with the observed mix of requests.
    let mean = |of: fn(&Timing) -> f64| {
        let mut sums = Sides::<f64>::default();
        for (sides, _) in &strata {
            sums += sides.map(of) * sides.observed.totals.calls as f64;
        }
        sums / spans
    };
    let means = mean(|side| side.totals.mean_time());
    let typicals = mean(|side| typical(logs(side, 1.0)));
    let beside = mean(|side| ratio(side.beside_calls, side.totals.calls));
    let (shift, significance) = shift_of(&strata, means, prior, &mut time);
    // An outlier in the baseline can hide the change from the arithmetic means.
    let is_hidden = means.growth() < typicals.growth() / 2.0;
    (time.nanos, time.spans) = (if is_hidden { typicals } else { means }, spans);
    time.usual_limit = Some(all.baseline.histogram.usual_limit());
    let added = (time.nanos.growth() * spans).max(0.0);
    let mut is_relevant = added > LEAST_ADDED_SHARE * usual_time;
    if group.role == Role::Queue {
        is_relevant &= added >= LEAST_ADDED_WAIT * spans;
        time.excess_nanos = 0.0;
    }
    let own = own_share(group.operation.kind, means, beside);
    let awaited = match group.is_second_observation() {
        true => 1.0,
        false => on_path(&all.observed),
    };
    Some(Evidence {
        shift: shift * own,
        significance,
        is_relevant,
        delay: Delay::new(compared, added, usual_time, all.observed.weights.sum as f64),
        harm: compared.per_request(added * awaited * own),
        examples: all.observed.slowest,
        ..Evidence::of_time(group, time)
    })
}
