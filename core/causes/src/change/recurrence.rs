//! Separates the occurrences of a change that have another cause. A timeline has no peers, so it shows slow calls of one peer
//! like those of another. Only a ranking tells them apart.

use super::episodes::Episode;
use super::{Change, Changes};
use crate::report::Report;
use crate::summary::{CLIENT, PRODUCER};
use crate::timeline::OWN_TIME;

/// The earlier occurrences of one change that are ranked, at most.
const RANKED_OCCURRENCES: usize = 3;
/// A cause with this share of the first score is as likely.
const EQUAL_SCORE: f64 = 0.5;

/// Returns those of the earlier occurrences of an episode that may need a ranking.
pub(super) fn to_rank<'e, 't>(
    episode: &Episode<'_>,
    earlier: &'e [&'e Episode<'t>],
) -> &'e [&'e Episode<'t>] {
    let mut kinds = episode
        .signs
        .iter()
        .map(|sign| sign.operation.kind & !OWN_TIME);
    match kinds.any(|kind| matches!(kind, CLIENT | PRODUCER)) {
        true => &earlier[earlier.len().saturating_sub(RANKED_OCCURRENCES)..],
        false => &[],
    }
}

impl Report {
    /// Returns whether it has causes, and the first one of another ranking is not among the likeliest.
    pub fn rules_out_cause_of(&self, other: &Self) -> bool {
        let (Some(first), Some(wanted)) = (self.causes.first(), other.causes.first()) else {
            return false;
        };
        !self.causes.iter().any(|cause| {
            cause.service == wanted.service && cause.score >= EQUAL_SCORE * first.score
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
        // Those that are too old for a ranking may be of either cause.
        let earlier = &mut change.report.earlier;
        earlier.drain(..earlier.len() - change.occurrences.len());
        earlier.remove(position);
        let separated = change.occurrences.remove(position);
        self.0.push(separated);
        self.confirm(self.0.len() - 1, ranking);
        Some(self.0.len() - 1)
    }
}

impl Change {
    /// Returns the seconds from a time to its start, or to that of an occurrence that a response may have listed on its own.
    pub(super) fn distance_from(&self, time: u64) -> u64 {
        let earlier = self.occurrences.iter().map(|one| one.distance_from(time));
        earlier.fold(self.report.changed_at.abs_diff(time), u64::min)
    }
}
