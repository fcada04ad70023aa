//! Groups the rises of all operations by their times. One fault raises every operation above it.

use std::f64::consts::LN_2;

use vivace_sort::ColdSort;

use super::search::Sign;
use super::{Coverage, Period, Signal};
use crate::harm::Severity;
use crate::limits::PERIODS;
use crate::summary::CLIENT;
use crate::thresholds::*;
use crate::timeline::OWN_TIME;

/// Rises that begin and end together.
pub(crate) struct Episode<'t> {
    /// The one with the most precise times comes first.
    pub signs: Vec<Sign<'t>>,
    /// The position of the one that is most likely at the origin.
    lead: usize,
}

impl<'t> Episode<'t> {
    pub fn new(sign: Sign<'t>) -> Self {
        Self {
            signs: vec![sign],
            lead: 0,
        }
    }

    pub fn timing(&self) -> &Sign<'t> {
        &self.signs[0]
    }

    pub fn period(&self) -> Period {
        self.timing().period
    }

    /// Returns its rises with their positions, except small ones that coincide with an outage, and the silence that follows from it.
    pub fn main_signs(&self) -> impl Iterator<Item = (usize, &Sign<'t>)> {
        let all = self.signs.iter().enumerate();
        let alike = all.filter(|(_, sign)| sign.is_brief == self.timing().is_brief);
        let errors =
            (alike.clone().map(|(_, sign)| sign)).filter(|sign| sign.has_request_outcomes());
        let outage = errors.map(Sign::harm_per_second).fold(0.0, f64::max);
        alike.filter(move |(_, sign)| match sign.is_silence {
            true => sign.harm_per_second() >= 2.0 * outage,
            false => {
                sign.harm_per_request() >= LEAST_TIMEOUT || 10.0 * sign.harm_per_second() >= outage
            }
        })
    }

    /// Makes the strongest of its main rises the lead, and returns whether that is another one.
    pub fn choose_lead(&mut self, strength: impl Fn(&Sign<'t>) -> f64) -> bool {
        let strongest = (self.main_signs()).max_by(|a, b| strength(a.1).total_cmp(&strength(b.1)));
        let lead = strongest.map_or(0, |(at, _)| at);
        std::mem::replace(&mut self.lead, lead) != lead
    }

    /// Returns the rise that is most likely at the origin.
    pub fn lead(&self) -> &Sign<'t> {
        &self.signs[self.lead]
    }

    /// Returns its harm to the requests of one second. Each operation above a fault has the same requests, so they do not add up.
    pub fn harm_per_second(&self) -> f64 {
        (self.signs.iter().map(Sign::harm_per_second)).fold(0.0, f64::max)
    }

    pub fn total_harm(&self) -> f64 {
        self.harm_per_second() * self.period().seconds() as f64
    }

    pub fn is_certain(&self) -> bool {
        self.signs
            .iter()
            .any(|sign| sign.likelihood >= CERTAIN_LIKELIHOOD || sign.rise.evidence >= CERTAIN_Z)
    }

    /// Returns whether the own work of several services has slowed, as on a busy host.
    fn is_spread(&self) -> bool {
        let own = self.signs.iter().filter(|sign| {
            !sign.has_calls
                && sign.operation.kind & !OWN_TIME != CLIENT
                && sign.rise.signal == Signal::Latency
                && matches!(sign.coverage, Coverage::Traces { .. })
        });
        let mut services = own.map(|sign| &sign.operation.service);
        services
            .next()
            .is_some_and(|first| services.any(|other| other != first))
    }

    pub fn is_faint(&self) -> bool {
        let lead = self.lead();
        // A thin tail hardly moves the logarithms.
        lead.rise.shift() < FAINT_SHIFT
            && (lead.rise.signal == Signal::Errors
                || 2.0 * lead.added
                    < lead
                        .track
                        .mean_value(lead.rise.signal, lead.rise.sides.baseline))
    }

    /// Returns an estimate, which a ranking replaces.
    pub fn severity(&self) -> Severity {
        let (signs, timing) = (self.signs.iter(), self.timing());
        let severity = (signs.clone().map(Sign::severity)).fold(Severity::Harmless, Ord::max);
        let harm = (signs.clone().map(Sign::harm_per_request)).fold(0.0, f64::max);
        let has_errors = signs.clone().any(|sign| sign.rise.signal == Signal::Errors);
        let is_small = if timing.is_brief {
            harm < PAUSE_TIME
        } else {
            severity == Severity::Minor
        };
        if is_small && !timing.is_lasting && !has_errors {
            Severity::Harmless
        } else if timing.is_brief
            || self.is_faint()
            || harm < 3.0 * NOISE_TIME && self.is_spread()
            || harm < NOISE_TIME && !timing.is_lasting
        {
            severity.min(Severity::Minor)
        } else {
            severity
        }
    }

    pub fn is_minor(&self) -> bool {
        self.severity() < Severity::Major
    }

    /// Returns whether it has a rise of the same operation and signal.
    pub fn has_rise_like(&self, other: &Sign<'t>) -> bool {
        let key = |sign: &Sign<'t>| (sign.operation, sign.rise.signal);
        self.signs.iter().any(|own| key(own) == key(other))
    }

    /// Returns whether it is an earlier occurrence of another episode.
    pub fn recurs_as(&self, later: &Self) -> bool {
        let (own, other) = (self.lead(), later.lead());
        let has = |episode: &Self, lead: &Sign<'_>| {
            episode.signs.iter().any(|sign| {
                (sign.operation, sign.rise.signal) == (lead.operation, lead.rise.signal)
                    && (1.0 / SIMILAR_HARM..SIMILAR_HARM).contains(&(sign.added / lead.added))
            })
        };
        self.period().end <= later.period().start
            && self.is_minor() == later.is_minor()
            && has(self, other)
            && has(later, own)
            && self.shows_during(later.period())
            && later.shows_during(self.period())
    }

    /// Returns whether each operation that has slowed much in it is slow during another period too, as far as it has traces then.
    fn shows_during(&self, period: Period) -> bool {
        let least_harm = (self.lead().harm_per_request() / 10.0).clamp(NOISE_TIME, LEAST_TIMEOUT);
        let is_large = |sign: &&Sign<'_>| {
            sign.rise.signal == Signal::Latency
                && sign.rise.shift() > LN_2
                && sign.harm_per_request() >= least_harm
        };
        self.signs.iter().filter(is_large).all(|sign| {
            let then = sign.track.during(&[period]);
            then.traces < LEAST_TRACES || sign.rise.shows_in(then)
        })
    }
}

/// Returns whether two rises begin together, and whether they end together.
pub(super) fn shared_borders(one: &Sign<'_>, other: &Sign<'_>) -> [bool; 2] {
    let shorter = one.period.seconds().min(other.period.seconds());
    let slack = one.track.least_seconds.min(shorter / 2);
    let (precise, vague) = if one.uncertainty <= other.uncertainty {
        (one, other)
    } else {
        (other, one)
    };
    let tolerance = precise.uncertainty + vague.track.width + slack;
    let is_near = |first: u64, second: u64| {
        let distance = first.abs_diff(second);
        distance <= tolerance
            || distance <= tolerance + vague.uncertainty
                && vague.track.preference(&vague.rise, first, second) < DISTINCT_LIKELIHOOD
    };
    let have_no_end = (one.is_lasting || one.is_last()) && (other.is_lasting || other.is_last());
    let end_together = is_near(one.period.end, other.period.end) || have_no_end;
    [is_near(one.period.start, other.period.start), end_together]
}

/// Returns the episodes, brief ones last.
pub(super) fn group(mut signs: Vec<Sign<'_>>) -> Vec<Episode<'_>> {
    signs.cold_sort_by(|a, b| {
        (a.is_brief, a.uncertainty)
            .cmp(&(b.is_brief, b.uncertainty))
            .then(b.likelihood.total_cmp(&a.likelihood))
    });
    let mut episodes: Vec<Episode<'_>> = Vec::new();
    for sign in signs {
        let is_same = |episode: &Episode<'_>| {
            let (own, known) = (sign.period, episode.period());
            shared_borders(episode.timing(), &sign) == [true; 2]
                && 2 * own.overlap(known) >= own.seconds().min(known.seconds())
        };
        match episodes.iter().position(is_same) {
            Some(at) => {
                let timing = &mut episodes[at].signs[0];
                if sign.is_lasting && timing.is_last() {
                    (timing.is_lasting, timing.period.end) =
                        (true, timing.period.end.max(sign.period.end));
                }
                episodes[at].signs.push(sign);
            }
            None if episodes.len() < PERIODS => episodes.push(Episode::new(sign)),
            None => {}
        }
    }
    for episode in &mut episodes {
        episode.choose_lead(Sign::strength);
    }
    episodes
}
