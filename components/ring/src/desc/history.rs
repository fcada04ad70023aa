//! When a partition began and ceased to take spans. Tempo's value has no such field, and Tempo ignores it.

use std::collections::BTreeMap;

use super::Join;
use crate::limits::HISTORY_CHANGES;

/// The last changes of a partition: the time of each, in seconds since 1970, and whether the partition was active before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History(BTreeMap<i64, bool>);

impl History {
    /// Of two changes at one time, the one holds before which the partition was not active.
    pub fn insert(&mut self, at: i64, was_active: bool) {
        *self.0.entry(at).or_insert(true) &= was_active;
        if self.0.len() > HISTORY_CHANGES {
            self.0.pop_first();
        }
    }

    /// Adds a change after all others, also if the clock is behind.
    pub fn push(&mut self, now: i64, was_active: bool) {
        let next = self.last().map_or(now, |last| last.saturating_add(1));
        self.insert(now.max(next), was_active);
    }

    /// From now on the partition counts as one that has never been active.
    pub fn close(&mut self, now: i64) {
        self.0.values_mut().for_each(|was| *was = false);
        self.push(now, false);
    }

    /// The time of the last change.
    pub fn last(&self) -> Option<i64> {
        self.0.keys().next_back().copied()
    }

    /// Oldest first.
    pub fn changes(&self) -> impl Iterator<Item = (i64, bool)> {
        self.0.iter().map(|(at, was_active)| (*at, *was_active))
    }
}

impl FromIterator<(i64, bool)> for History {
    fn from_iter<I: IntoIterator<Item = (i64, bool)>>(changes: I) -> Self {
        let mut history = Self::default();
        for (at, was_active) in changes {
            history.insert(at, was_active);
        }
        history
    }
}

impl Join for History {
    fn join(&self, other: &Self) -> Self {
        self.changes().chain(other.changes()).collect()
    }
}
