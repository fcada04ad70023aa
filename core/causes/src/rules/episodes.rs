//! Rules for when an episode has begun, and which operation names it.

use crate::change::episodes::Episode;
use crate::change::search::Sign;
use crate::change::{Period, Signal};
use crate::summary::{CLIENT, SERVER};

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

/// Calls fail for a moment, until a health check or a circuit breaker makes their server fail without them. That is one outage, and
/// only its first seconds show the callee.
pub fn join_onsets(episodes: &mut Vec<Episode<'_>>) -> bool {
    let has_errors = |one: &Episode<'_>, kind: u8| {
        (one.lead().rise.signal, one.lead().operation.kind) == (Signal::Errors, kind)
    };
    let count = episodes.len();
    for onset in Vec::from_iter(episodes.extract_if(.., |one| one.timing().is_brief)) {
        let (first, service) = (onset.timing(), &onset.lead().operation.service);
        let around_end = first.period.start + 1..=first.period.end + first.track.width;
        let outage = episodes.iter_mut().find(|one| {
            has_errors(one, SERVER)
                && !one.timing().is_brief
                && one.lead().operation.service == *service
                && around_end.contains(&one.period().start)
        });
        match outage.filter(|_| has_errors(&onset, CLIENT)) {
            Some(outage) => outage.signs[0].period.start = first.period.start,
            None => episodes.push(onset),
        }
    }
    episodes.len() < count
}
