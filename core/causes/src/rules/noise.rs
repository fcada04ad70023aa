//! Rules for findings that a busy host, a pause or a burst explains.

use std::collections::BTreeSet;

use vivace_sort::ColdSort;

use super::change_each;
use crate::evidence::{Evidence, Findings, Measure};
use crate::limits::WITNESSES;
use crate::thresholds::*;

/// Marks and discounts the evidence that passes a test, once. Returns whether any of it is a finding.
fn discount(all: &mut [Evidence<'_>], is_noise: impl Fn(&Evidence<'_>) -> bool) -> bool {
    let mut has_finding = false;
    for one in all.iter_mut().filter(|one| !one.is_noise && is_noise(one)) {
        (one.shift, one.harm) = (one.shift * NOISE_WEIGHT, one.harm * NOISE_WEIGHT);
        one.is_noise = true;
        has_finding |= one.is_notable();
    }
    has_finding
}

/// If a server is silent while its calls succeed at a host of another name, they may have moved there.
pub fn mark_moved_callees(findings: &mut Findings<'_, '_>) -> bool {
    let has_moved = |measure| matches!(measure, Measure::Silence(own) if own.has_other_host);
    let moved = findings.all.iter_mut().filter(|one| has_moved(one.measure));
    change_each(moved, |one| one.is_noise = true)
}

/// In a range with pauses or bursts, a tail or a backlog counts only where the timeline shows that it lasts.
pub fn discount_pauses(findings: &mut Findings<'_, '_>) -> bool {
    let lasting = findings.change.and_then(|one| one.real_tails.as_ref());
    discount(&mut findings.all, |one| {
        (one.is_tail() || one.is_queue())
            && lasting.is_some_and(|services| !services.contains(&one.operation.service))
    })
}

/// A fault slows one service, or the calls from and to it. A busy host adds a little to unrelated groups too, which are its witnesses.
pub fn discount_busy_host(findings: &mut Findings<'_, '_>) -> bool {
    // The shift of each, with its service if the time is its own and not that of a call.
    let mut witnesses = Vec::from_iter(findings.all.iter().filter_map(|one| {
        let (time, own) = (one.time()?, one.peer.is_empty().then_some(one.blamed));
        (time.nanos.baseline >= LEAST_WITNESS_TIME && !one.is_queue())
            .then_some((time.mean_shift?, own))
    }));
    witnesses.cold_sort_by(|a, b| a.0.total_cmp(&b.0));
    // If the work of only one among several services has slowed, that service is short of CPU, and not the host.
    let services = |least: f64| {
        let shifted = witnesses.iter().filter(|(shift, _)| *shift >= least);
        BTreeSet::from_iter(shifted.filter_map(|(_, service)| *service)).len()
    };
    if services(LEAST_SHIFT) < services(f64::MIN).min(2) {
        return false;
    }
    discount(&mut findings.all, |one| {
        let is_small = one.is_shifted() && one.added_per_span() < NOISE_TIME;
        let Some(shift) = one
            .time()
            .and_then(|time| time.mean_shift.filter(|_| is_small))
        else {
            return false;
        };
        let own = one.peer.is_empty().then_some(one.blamed);
        let sample = witnesses.iter().step_by(1 + witnesses.len() / WITNESSES);
        let others = Vec::from_iter(sample.filter(|(_, service)| *service != own));
        let typical = others.get(others.len() / 2).map_or(0.0, |median| median.0);
        others.len() >= LEAST_WITNESSES && shift < (HOST_SPREAD * typical).min(typical + HOST_LEAD)
    })
}
