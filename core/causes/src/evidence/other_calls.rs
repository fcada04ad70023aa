//! Tests the calls that the baseline lacks, against other calls.

use super::time::{self, logs, on_path, typical};
use super::{Delay, Evidence, SpanTime, TimeBasis};
use crate::sides::Sides;
use crate::statistics::{Events, Sample, difference_from_others};
use crate::strata::{Compared, Row, TimingRow, by_key, sum_of};
use crate::summary::Role;
use crate::sums::{Sum as _, Timing};
use crate::thresholds::*;

/// Compares the calls to each new peer with those to the peer whose traffic it has taken, as after a failover.
pub(super) fn test_moved<'s>(compared: &Compared<'s>, prior: f64) -> Vec<Evidence<'s>> {
    let peers = by_key(&compared.timings).filter(|rows| rows[0].key.role == Role::External);
    let new = peers.filter(|rows| rows.iter().all(|row| row.sides.baseline.is_none()));
    Vec::from_iter(new.filter_map(|rows| moved(compared, rows, prior)))
}

fn moved<'s>(compared: &Compared<'s>, rows: &[TimingRow<'s>], prior: f64) -> Option<Evidence<'s>> {
    let calls = |row: &TimingRow<'_>| {
        compared.per_request_in(row.stratum, row.get(|side| side.totals.calls))
    };
    let lost = |row: &TimingRow<'_>| calls(row).swapped().growth();
    let (mut paired, mut newness) = (Vec::new(), Events::default());
    for row in rows {
        let (gained, others) = (calls(row).observed, compared.spans_of(&row.key.operation));
        let peers = others.filter(|one| (one.stratum, one.key.role) == (row.stratum, row.key.role));
        if let Some(former) = peers.max_by(|a, b| lost(a).total_cmp(&lost(b)))
            && lost(former) >= gained / 2.0
            && let Some(sizes) = compared.sizes(compared.weights(row.stratum))
        {
            newness.add(sizes, Sides::new(0.0, gained.min(1.0)));
            let sides = Sides::new(former.sides.baseline, row.sides.observed);
            paired.push(Row { sides, ..*row });
        }
    }
    // A short baseline lacks a rare peer by chance.
    let mut evidence = time::test(compared, &paired, prior).filter(|_| newness.z() > NOTABLE_Z)?;
    evidence.significance.cautious_z = evidence.significance.cautious_z.min(newness.z());
    evidence.change_time(|time| time.basis = TimeBasis::FormerPeer);
    Some(evidence)
}

/// Compares the gap of each new call with the gaps of the baseline's calls, which are the same kind of time. If slow traces are
/// compared with the others, the slowest calls are among these.
pub(super) fn test_new<'s>(compared: &Compared<'s>, prior: f64) -> Vec<Evidence<'s>> {
    let (mut new, mut means) = (Vec::new(), Vec::new());
    for rows in by_key(&compared.timings).filter(|rows| rows[0].key.role == Role::Call) {
        match sum_of(rows, Timing::clone).baseline {
            baseline if baseline.weights.sum == 0 => new.push(rows),
            baseline => means.push(logs(&baseline, 1.0).mean),
        }
    }
    let (count, squares) = (means.len() as f64, means.iter().map(|mean| mean * mean));
    let (sum, squares): (f64, f64) = (means.iter().sum(), squares.sum());
    let others = Sample::new(count, sum / count, squares / count);
    let new = new.into_iter().filter(|_| means.len() >= LEAST_OTHER_CALLS);
    Vec::from_iter(new.filter_map(|rows| new_call(compared, rows, others, prior)))
}

fn new_call<'s>(
    compared: &Compared<'s>,
    rows: &[TimingRow<'s>],
    others: Sample,
    prior: f64,
) -> Option<Evidence<'s>> {
    let (mut all, mut usual_time) = (Timing::default(), 0.0);
    for row in rows {
        // A new root operation is no change.
        let requests = compared.requests[row.stratum].baseline;
        if let Some(observed) = row.sides.observed.filter(|_| requests.weights.sum > 0) {
            all.add(observed);
            usual_time += observed.weights.sum as f64 * requests.mean_time();
        }
    }
    let size = Some(all.weights.size()).filter(|size| *size >= LEAST_TIME_SAMPLE)?;
    let difference = difference_from_others(others, USUAL_VARIANCE, logs(&all, size), prior);
    let (shift, spans) = (difference.lower_bound(), (all.totals.calls as f64).max(1.0));
    let time = SpanTime {
        nanos: Sides::new(typical(others), all.totals.time as f64 / spans),
        basis: TimeBasis::OtherCalls,
        spans,
        ..SpanTime::default()
    };
    let added = (time.nanos.growth() * spans).max(0.0);
    Some(Evidence {
        shift,
        significance: difference.significance.for_shift(shift),
        is_relevant: added > LEAST_ADDED_SHARE * usual_time,
        delay: Delay::new(compared, added, usual_time, all.weights.sum as f64),
        harm: compared.per_request(added * on_path(&all)),
        examples: all.slowest,
        ..Evidence::of_time(rows[0].key, time)
    })
}
