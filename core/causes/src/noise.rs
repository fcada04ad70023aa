//! Tells the findings that a busy host, a pause or a burst explains.

use std::collections::BTreeSet;

use vivace_sort::ColdSort;

use crate::change::Change;
use crate::evidence::Evidence;
use crate::harm::NOISE_TIME;
use crate::report::FindingType;
use crate::statistics::LEAST_SHIFT;
use crate::sums::MILLISECOND;

/// What such a finding counts for.
const NOISE_DISCOUNT: f64 = 0.25;
/// Nanoseconds in a queue that a burst can explain.
const BURST_WAIT: f64 = 100.0 * MILLISECOND;
/// Shorter spans hardly show a busy host.
const LEAST_WITNESS_TIME: f64 = 0.3 * MILLISECOND;
const LEAST_WITNESSES: usize = 3;
/// On a busy host, some operations shift up to so many times as much as the typical one, and up to so much more.
const HOST_SPREAD: f64 = 6.0;
const HOST_LEAD: f64 = 0.9;

/// Marks and discounts them.
pub(crate) fn discount(all: &mut [Evidence<'_>], change: Option<&Change>) {
    let witnesses = all
        .iter()
        .filter(|one| one.kind != FindingType::QueueTime && one.values[0] >= LEAST_WITNESS_TIME);
    let mut witnesses = Vec::from_iter(witnesses.filter_map(|one| Some((one.mean_shift?, one))));
    witnesses.cold_sort_by(|a, b| a.0.total_cmp(&b.0));
    // If the work of only one among several services has slowed, that service is short of CPU, and not the host.
    let services = |least: f64| {
        BTreeSet::from_iter(
            witnesses
                .iter()
                .filter(|(shift, one)| *shift >= least && one.peer.is_empty())
                .map(|(_, one)| one.blamed),
        )
        .len()
    };
    if services(LEAST_SHIFT) < services(f64::MIN).min(2) {
        witnesses.clear();
    }
    let is_noise = Vec::from_iter(
        all.iter()
            .map(|one| is_pause(one, change) || one.is_shifted() && is_busy_host(one, &witnesses)),
    );
    for (one, _) in all
        .iter_mut()
        .zip(is_noise)
        .filter(|(_, is_noise)| *is_noise)
    {
        (one.is_noise, one.shift, one.impact) = (
            true,
            one.shift * NOISE_DISCOUNT,
            one.impact * NOISE_DISCOUNT,
        );
    }
}

/// A fault slows one service, or the calls from and to it. A busy host adds a little to the unrelated `witnesses` too, which ascend
/// by their shift.
fn is_busy_host(finding: &Evidence<'_>, witnesses: &[(f64, &Evidence<'_>)]) -> bool {
    let Some(shift) = finding
        .mean_shift
        .filter(|_| finding.values[1] - finding.values[0] < NOISE_TIME)
    else {
        return false;
    };
    let is_unrelated = |other: &Evidence<'_>| match (finding.peer, other.peer) {
        ("", "") => other.blamed != finding.blamed,
        ("", _) | (_, "") => true,
        _ => false,
    };
    let others = Vec::from_iter(
        witnesses
            .iter()
            .step_by(1 + witnesses.len() / 256)
            .filter(|(_, other)| is_unrelated(other)),
    );
    let typical = others.get(others.len() / 2).map_or(0.0, |median| median.0);
    others.len() >= LEAST_WITNESSES && shift < (HOST_SPREAD * typical).min(typical + HOST_LEAD)
}

/// Returns whether a pause or a burst, too short for the timeline, could have made a finding.
fn is_pause(finding: &Evidence<'_>, change: Option<&Change>) -> bool {
    // Any burst leaves a short backlog.
    let least_wait = if finding.is_tail {
        5.0 * BURST_WAIT
    } else {
        BURST_WAIT
    };
    if finding.kind == FindingType::QueueTime && finding.values[1] - finding.values[0] < least_wait
    {
        return true;
    }
    let services = change.and_then(|change| change.real_tails.as_ref());
    (finding.is_tail || finding.kind == FindingType::QueueTime)
        && services.is_some_and(|services| !services.contains(&finding.operation.service))
}
