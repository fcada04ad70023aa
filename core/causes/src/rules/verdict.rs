//! Rules for whether a change is noise, minor or major. The less certain it is that a slowdown lasts, the larger it has to be.

use super::change_each;
use crate::harm::{Assessment, Severity, Verdict};
use crate::thresholds::*;

impl Verdict<'_, '_> {
    fn is_brief(&self) -> bool {
        self.change.is_some_and(|change| change.is_brief)
    }

    fn has_ended(&self) -> bool {
        (self.change).is_some_and(|change| change.report.ended_at.is_some())
    }

    /// Returns whether noise has over a third of the time that the findings add, apart from tails.
    fn is_mostly_noise(&self) -> bool {
        let [noise, rest]: [f64; 2] = [true, false].map(|is_noise| {
            let all = self.causes.iter().flat_map(|cause| cause.findings);
            let own = all.filter(|one| one.is_work() && !one.is_tail() && one.is_noise == is_noise);
            own.map(|one| one.delay.per_request).sum()
        });
        2.0 * noise > rest
    }

    /// Returns whether a change of each cause makes the verdict another one.
    fn reassess(&mut self, change: impl FnMut(&mut Assessment<'_, '_>)) -> bool {
        let before = self.severity();
        self.causes.iter_mut().for_each(change);
        self.severity() != before
    }
}

/// A range without a clear change was searched for its largest difference.
pub fn doubt_unclear_change(verdict: &mut Verdict<'_, '_>) -> bool {
    verdict.change.is_some_and(|change| !change.is_clear)
        && change_each(&mut verdict.causes, |cause| cause.margin = UNCLEAR_MARGIN)
}

/// A minor slowdown is none if it has ended or is in doubt. Brief ones and those amid noise have rules of their own.
pub fn dismiss_uncertain_minor(verdict: &mut Verdict<'_, '_>) -> bool {
    let has_ended = verdict.has_ended();
    verdict.change.is_some_and(|change| !change.is_brief)
        && !verdict.is_mostly_noise()
        && verdict.reassess(|cause| {
            let is_uncertain = has_ended || cause.margin > 1.0;
            cause.is_time_dismissed |= is_uncertain && cause.slowdown().1 == Severity::Minor;
        })
}

/// Amid noise, a slowdown has to exceed what a busy host can add.
pub fn dismiss_mostly_noise(verdict: &mut Verdict<'_, '_>) -> bool {
    verdict.is_mostly_noise()
        && verdict.reassess(|cause| cause.is_time_dismissed |= cause.slowdown().0 < NOISE_TIME)
}

/// Whatever the reason, requests that keep taking several times as long have changed.
pub fn keep_slower_requests(verdict: &mut Verdict<'_, '_>) -> bool {
    let slower = (verdict.requests.iter()).filter(|one| one.is_notable() && !one.is_tail());
    let has_any = |slowdowns: &[(f64, f64)]| {
        slowdowns.iter().any(|&(factor, added)| {
            let mut all = slower.clone().filter_map(|one| Some(one.time()?.nanos));
            all.any(|nanos| nanos.observed / nanos.baseline >= factor && nanos.growth() >= added)
        })
    };
    let seconds = (verdict.change).map(|change| change.sides.observed.extent().seconds());
    let is_long = seconds >= Some(NOISE_SECONDS) && has_any(&LONG_SLOWDOWNS);
    let before = verdict.severity();
    verdict.least = match verdict.has_ended() {
        _ if verdict.is_brief() => Severity::Harmless,
        _ if has_any(&MAJOR_SLOWDOWNS) => Severity::Major,
        false if has_any(&LASTING_SLOWDOWNS) || is_long => Severity::Minor,
        _ => Severity::Harmless,
    };
    verdict.least > before
}

/// A brief change may be a pause or a burst, so it is at most minor, and none if it is small.
pub fn limit_brief_change(verdict: &mut Verdict<'_, '_>) -> bool {
    let has_ended = verdict.has_ended();
    if verdict.is_brief() {
        let least = if has_ended { PAUSE_TIME } else { NOISE_TIME };
        verdict.reassess(|cause| cause.is_time_dismissed |= cause.slowdown().0 < least);
        verdict.most = Severity::Minor;
    }
    verdict.is_brief()
}
