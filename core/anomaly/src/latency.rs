//! Estimates the factor by which the durations of a sample differ from a baseline of any shape.
//!
//! One quantile of 60 calls is too noisy, and between two modes it is anything. Both estimators here use every call.

use crate::histogram::{BUCKETS, Counts, Distribution, WIDTH};

/// The precision of an estimate is that of a shift by this many buckets, a factor of 1.54.
const PROBE: isize = 5;

/// The ranks are good enough below this variance.
const PRECISE: f64 = 0.04 * 0.04;

/// ln of the factor, and its sampling variance.
#[derive(Clone, Copy)]
pub(crate) struct Shift {
    pub log_factor: f64,
    pub variance: f64,
}

/// Neither may be empty.
pub(crate) fn estimate(baseline: &Distribution, sample: &Counts) -> Shift {
    let calls = sample.total();
    let ranked = by_ranks(baseline, sample, calls);
    let fitted =
        (ranked.variance > PRECISE).then(|| by_likelihood(baseline, sample, calls, ranked));
    let best = fitted.flatten().unwrap_or(ranked);
    Shift {
        // The error of the baseline is the same in all samples of a run.
        variance: best.variance * (1.0 + 2.5 * calls / baseline.total().max(calls)),
        ..best
    }
}

/// The Hodges-Lehmann estimator: the shift after which a call is as often above a call of the baseline as below.
fn by_ranks(baseline: &Distribution, sample: &Counts, calls: f64) -> Shift {
    let (weights, first) = (baseline.weights(), baseline.first() as isize);
    let (mut ranks, mut below) = ([0.0; BUCKETS], 0.0);
    let scale = 1.0 / baseline.total();
    for (rank, weight) in ranks.iter_mut().zip(weights) {
        let share = f64::from(*weight) * scale;
        (*rank, below) = (below + share / 2.0 - 0.5, below + share);
    }
    let ranks = &ranks[..weights.len()];
    let rank = |bucket: isize| match usize::try_from(bucket - first) {
        Ok(at) => ranks.get(at).copied().unwrap_or(0.5),
        Err(_) => -0.5,
    };
    let excess = |shift: isize| {
        let ranks = sample
            .iter()
            .map(|(bucket, count)| count * rank(bucket as isize - shift));
        ranks.sum::<f64>()
    };
    let (mut shift, mut here) = (0, excess(0));
    let direction = if here > 0.0 { 1 } else { -1 };
    let mut fraction = 0.0;
    // Beyond the baseline all ranks have the other sign, so this ends.
    while here != 0.0 && shift * direction <= BUCKETS as isize {
        let next = excess(shift + direction);
        if next * here <= 0.0 {
            fraction = here / (here - next);
            break;
        }
        (shift, here) = (shift + direction, next);
    }
    let moved = (first + PROBE..).zip(weights);
    let gain: f64 = moved
        .map(|(bucket, weight)| f64::from(*weight) * scale * rank(bucket))
        .sum();
    let slope = gain / (PROBE as f64 * WIDTH);
    Shift {
        log_factor: (shift as f64 + fraction * direction as f64) * WIDTH,
        variance: 1.0 / (12.0 * calls * slope * slope),
    }
}

/// The shift near that of the ranks under which the sample is likeliest. It is far more precise for several narrow modes, whose
/// shares vary by chance. None: it is no better, or the shape has changed.
fn by_likelihood(
    baseline: &Distribution,
    sample: &Counts,
    calls: f64,
    ranked: Shift,
) -> Option<Shift> {
    const KERNEL: [f32; 5] = [1.0 / 9.0, 2.0 / 9.0, 3.0 / 9.0, 2.0 / 9.0, 1.0 / 9.0];
    let (weights, total) = (baseline.weights(), baseline.total());
    let floor = (1.0 / total).max(0.001) as f32;
    let mut density = [floor; BUCKETS + KERNEL.len()];
    for (at, weight) in weights.iter().enumerate() {
        for (smoothed, part) in density[at..].iter_mut().zip(KERNEL) {
            *smoothed += part * weight / total as f32;
        }
    }
    let density = &density[..weights.len() + KERNEL.len() - 1];
    let outside = (floor, floor.ln());
    let mut table = [outside; BUCKETS + KERNEL.len()];
    for (entry, density) in table.iter_mut().zip(density) {
        *entry = (*density, density.ln());
    }
    let at = |index: isize| {
        usize::try_from(index)
            .ok()
            .and_then(|index| table.get(index))
            .unwrap_or(&outside)
    };

    // The symmetric Kullback-Leibler divergence to the shifted baseline, less what its sampling noise adds.
    let divergence = (0..density.len() as isize + PROBE).map(|index| {
        let (here, shifted) = (at(index), at(index - PROBE));
        f64::from((here.0 - shifted.0) * (here.1 - shifted.1))
    });
    let divergence = divergence.sum::<f64>() - 0.5 * density.len() as f64 / total;
    let variance = 1.1 * (PROBE as f64 * WIDTH).powi(2) / (calls * divergence.max(1e-9));
    if variance > 0.8 * ranked.variance {
        return None;
    }

    let lowest = (ranked.log_factor / WIDTH).round() as isize - PROBE - 1;
    let origin = baseline.first() as isize - 2 + lowest;
    let fits: [f64; 2 * PROBE as usize + 3] = std::array::from_fn(|shift| {
        let calls = sample.iter();
        calls
            .map(|(bucket, count)| {
                count * f64::from(at(bucket as isize - origin - shift as isize).1)
            })
            .sum()
    });
    let best = (0..fits.len()).max_by(|one, other| fits[*one].total_cmp(&fits[*other]))?;
    let (left, middle, right) = (fits[best.checked_sub(1)?], fits[best], *fits.get(best + 1)?);
    let vertex = (right - left) / (2.0 * (2.0 * middle - left - right).max(1e-9));
    let log_factor = ((lowest + best as isize) as f64 + vertex) * WIDTH;
    ((log_factor - ranked.log_factor).powi(2) < 12.0 * ranked.variance).then_some(Shift {
        log_factor,
        variance,
    })
}
