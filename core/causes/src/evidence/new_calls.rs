//! Calls that the baseline lacks. If slow traces are compared with the others, the slowest calls are among these.
//!
//! The gaps of all calls are the same kind of time, so such a call is compared with the baseline's other calls.

use super::{Evidence, LEAST_ADDED_SHARE, LEAST_SHIFT, USUAL_VARIANCE, logs, on_path, typical};
use crate::statistics::{Sample, difference_from_others};
use crate::strata::{Compared, Row};
use crate::summary::{Group, Role};
use crate::sums::{Sum, Timing, ratio};

/// Groups of calls that the baseline must have.
const LEAST_OTHERS: f64 = 3.0;

pub(super) fn gather<'s>(compared: &Compared<'s>, prior: f64) -> Vec<Evidence<'s>> {
    let (mut new, mut count, mut means, mut squares) = (Vec::new(), 0.0_f64, 0.0_f64, 0.0_f64);
    let groups = compared.timings.chunk_by(|a, b| a.key == b.key);
    for rows in groups.filter(|rows| rows[0].key.role == Role::Call) {
        let mut baseline = Timing::default();
        for timing in rows.iter().filter_map(|row| row.sides[0]) {
            baseline.add(timing);
        }
        if baseline.weights.sum == 0 {
            new.push(rows);
            continue;
        }
        let mean = logs(&baseline, 1.0).mean;
        (count, means, squares) = (count + 1.0, means + mean, squares + mean * mean);
    }
    if count < LEAST_OTHERS {
        return Vec::new();
    }
    let others = Sample::new(count, means / count, squares / count);
    let all = new.into_iter();
    all.filter_map(|rows| gap(compared, rows, others, prior))
        .collect()
}

fn gap<'s>(
    compared: &Compared<'s>,
    rows: &[Row<'s, Group, Timing>],
    others: Sample,
    prior: f64,
) -> Option<Evidence<'s>> {
    let (mut all, mut request_time) = (Timing::default(), 0.0);
    for row in rows {
        // A new root operation is no change.
        let requests = &compared.requests[row.stratum][0];
        if let Some(observed) = row.sides[1].filter(|_| requests.weights.sum > 0) {
            all.add(observed);
            request_time +=
                observed.weights.sum as f64 * ratio(requests.time, requests.weights.sum);
        }
    }
    let size = all.weights.sum as f64 / all.weights.typical();
    if size < 1.5 {
        return None;
    }
    let difference = difference_from_others(others, USUAL_VARIANCE, logs(&all, size), prior);
    let shift = (difference.value - 2.0 * difference.error).max(0.0);
    let (group, calls) = (rows[0].key, (all.totals.calls as f64).max(1.0));
    let values = [typical(others.mean), all.totals.time as f64 / calls];
    let added = ((values[1] - values[0]) * calls).max(0.0);
    Some(Evidence {
        shift,
        values,
        added: compared.per_request(1, added),
        impact: compared.per_request(1, added * on_path(&all)),
        own_requests: [added, request_time].map(|sum| sum / all.weights.sum as f64),
        calls,
        is_new: true,
        examples: all.slowest,
        z: if shift >= LEAST_SHIFT {
            difference.z
        } else {
            0.0
        },
        // It does not show that something has changed: a distant peer may always have been called, but rarely.
        cautious_z: 0.0,
        is_relevant: added > LEAST_ADDED_SHARE * request_time,
        ..Evidence::of_time(group)
    })
}
