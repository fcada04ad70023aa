//! Separates the occurrences of a change that have another cause. A timeline has no peers, so it shows slow calls of one peer
//! like those of another. Only a ranking tells them apart.

use super::episodes::Episode;
use super::{Change, Changes, Searched, Urgency};
use crate::limits::RANKED_OCCURRENCES;
use crate::report::{Cause, FindingDetail, Report};
use crate::summary::{CLIENT, PRODUCER};
use crate::thresholds::EQUAL_SCORE;
use crate::timeline::OWN_TIME;

impl Searched<'_> {
    /// Returns the latest of the earlier occurrences of an episode, if they may need a ranking. The older ones go with the first.
    pub(super) fn occurrences(
        &self,
        episode: &Episode<'_>,
        earlier: &[&Episode<'_>],
    ) -> Vec<Change> {
        let mut signs = episode.signs.iter();
        if !signs.any(|sign| matches!(sign.operation.kind & !OWN_TIME, CLIENT | PRODUCER)) {
            return Vec::new();
        }
        let (older, latest) = earlier.split_at(earlier.len().saturating_sub(RANKED_OCCURRENCES));
        let mut all = Vec::from_iter(latest.iter().map(|one| self.change(one, &[])));
        if let Some(first) = all.first_mut() {
            first.report.earlier = older.iter().map(|one| one.period()).collect();
        }
        all
    }
}

impl Cause {
    /// Returns its service, and the peer if one of that service's pools is dry.
    fn identity(&self) -> (&str, Option<&str>) {
        let first = self.findings.first();
        let pool = first.filter(|first| first.detail == Some(FindingDetail::ConnectionPool));
        (&self.service, pool.map(|pool| &*pool.peer))
    }
}

impl Report {
    /// Returns whether it has causes, and the first one of another ranking is not among the likeliest.
    pub fn rules_out_cause_of(&self, other: &Self) -> bool {
        let (Some(first), Some(wanted)) = (self.causes.first(), other.causes.first()) else {
            return false;
        };
        !self.causes.iter().any(|cause| {
            cause.identity() == wanted.identity() && cause.score >= EQUAL_SCORE * first.score
        })
    }
}

impl Changes {
    /// Returns the earlier occurrences of a ranked change that may be those of another peer.
    pub fn doubtful_occurrences(&self, at: usize, ranking: &Report) -> Vec<Change> {
        match ranking.is_ambiguous_in_timeline {
            true => self.0[at].occurrences.clone(),
            false => Vec::new(),
        }
    }

    /// Lists an earlier occurrence of a change on its own, and returns its position. The positions of the others stay.
    pub fn separate(&mut self, at: usize, occurrence: &Change, ranking: &Report) -> Option<usize> {
        let change = &mut self.0[at];
        let position = (change.occurrences.iter()).position(|one| one == occurrence)?;
        let earlier = &mut change.report.earlier;
        let own = earlier.len() - change.occurrences.len() + position;
        earlier.drain(own - occurrence.report.earlier.len()..=own);
        let separated = change.occurrences.remove(position);
        self.0.push(separated);
        self.confirm(self.0.len() - 1, ranking);
        Some(self.0.len() - 1)
    }

    /// Returns the position of the change to explain, among a ranked one and those that were separated from it.
    pub fn most_urgent(&self, at: usize, separated: &[usize]) -> usize {
        let harm = |at: &usize| {
            let (report, per_second) = (&self.0[*at].report, self.0[*at].harm_per_second);
            let end = report.ended_at.filter(|_| !report.minor);
            per_second * end.map_or(0, |end| end.saturating_sub(report.changed_at)) as f64
        };
        let all = separated.iter().copied().chain([at]);
        let most_harmful = all.max_by(|a, b| harm(a).total_cmp(&harm(b)));
        most_harmful
            .filter(|_| self.0[at].urgency == Urgency::Ended)
            .unwrap_or(at)
    }
}

impl Change {
    /// Returns the seconds from a time to its start, or to that of an occurrence that a response may have listed on its own.
    pub(super) fn distance_from(&self, time: u64) -> u64 {
        let earlier = (self.report.earlier.iter()).map(|one| one.start.abs_diff(time));
        earlier.fold(self.report.changed_at.abs_diff(time), u64::min)
    }
}
