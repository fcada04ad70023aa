//! Rules for when an episode has begun, which operation names it, and whether it is a change of its own.

use crate::change::episodes::{Episode, shared_borders};
use crate::change::search::Sign;
use crate::change::{Coverage, Period, Signal};

/// An episode takes the times of an outage whose errors precede a more precise but small rise. They would be in the baseline otherwise.
pub fn date_by_outage(episodes: &mut Vec<Episode<'_>>) -> bool {
    let mut has_changed = false;
    for episode in episodes {
        let is_earlier = |sign: &Sign<'_>| {
            let (start, end) = (sign.period.start, episode.period().start);
            sign.is_lasting == episode.timing().is_lasting
                && sign.rise.signal == Signal::Errors
                && start < end
                && sign.track.during(&[Period { start, end }]).failed > 1.0
        };
        let first = (episode.main_signs()).find(|(at, sign)| *at == 0 || is_earlier(sign));
        if let Some((at @ 1.., _)) = first {
            episode.signs.swap(0, at);
            episode.choose_lead(Sign::strength);
            has_changed = true;
        }
    }
    has_changed
}

/// In an outage, an error that most requests survive only happens to be in the same traces.
pub fn lead_by_fatal_errors(episodes: &mut Vec<Episode<'_>>) -> bool {
    let fatal_share = |sign: &Sign<'_>| {
        (sign.has_request_outcomes() && !sign.is_of_requests)
            .then(|| (sign.added_failures() / sign.rise.height()).min(1.0))
    };
    let mut has_changed = false;
    for episode in episodes {
        has_changed |= (episode.main_signs()).any(|(_, sign)| fatal_share(sign) > Some(0.5))
            && episode.choose_lead(|sign| sign.strength() * fatal_share(sign).unwrap_or(1.0));
    }
    has_changed
}

/// An operation above two faults that touch rises with the one, and falls with the other. It may also show just a part of one.
pub fn dismiss_echoes(episodes: &mut Vec<Episode<'_>>) -> bool {
    let strengths = Vec::from_iter(episodes.iter().map(|one| one.lead().strength()));
    let is_echo = |(own, strength): (&Episode<'_>, &f64)| {
        let (mut same_start, mut same_end, timing) = (Vec::new(), Vec::new(), own.timing());
        for (other, _) in (episodes.iter().zip(&strengths)).filter(|other| other.1 > strength) {
            let other = other.timing();
            if !other.is_brief && other.rise.signal == timing.rise.signal {
                let [has_start, has_end] = shared_borders(timing, other);
                same_start
                    .extend(has_start.then_some(other.period.end + 2 * other.track.least_seconds));
                same_end.extend(has_end.then_some(other.period.start));
            }
        }
        let is_above =
            |one: &Sign<'_>| one.has_calls && matches!(one.coverage, Coverage::Traces { .. });
        same_end.iter().min().is_some_and(|start| {
            own.signs.iter().all(is_above) && *start < timing.period.start
                || same_start.iter().any(|end| start <= end)
        })
    };
    let mut echoes = Vec::from_iter(episodes.iter().zip(&strengths).map(is_echo)).into_iter();
    (episodes.extract_if(.., |_| echoes.next() == Some(true))).count() > 0
}
