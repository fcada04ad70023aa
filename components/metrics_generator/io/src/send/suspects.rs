//! Series that an endpoint has refused. They are sent apart from the others, so that they do not hold these up again.

use std::collections::HashSet;
use std::hash::BuildHasher;
use std::sync::{Mutex, MutexGuard, PoisonError};

use foldhash::fast::RandomState;

use super::series::Series;
use crate::limits::SUSPECTS;

/// Known by the hashes of their labels: one that is taken for another is sent all the same.
#[derive(Debug, Default)]
pub struct Suspects {
    state: RandomState,
    known: Mutex<HashSet<u64>>,
}

impl Suspects {
    fn known(&self) -> MutexGuard<'_, HashSet<u64>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The series was refused on its own.
    pub fn add(&self, series: &Series<'_>) {
        let mut known = self.known();
        if known.len() < SUSPECTS {
            known.insert(self.state.hash_one(&series.labels));
        }
    }

    /// These were accepted.
    pub fn clear(&self, series: &[Series<'_>]) {
        let mut known = self.known();
        if !known.is_empty() {
            for one in series {
                known.remove(&self.state.hash_one(&one.labels));
            }
        }
    }

    /// The others, then the suspects, in another order each time: of many, a search tries the first ones only.
    pub fn part<'a>(&self, series: Vec<Series<'a>>) -> [Vec<Series<'a>>; 2] {
        let known = self.known();
        if known.is_empty() {
            return [series, Vec::new()];
        }
        let hash = |one: &Series<'_>| self.state.hash_one(&one.labels);
        let is_known = |one: &Series<'_>| known.contains(&hash(one));
        let (mut suspects, others): (Vec<_>, _) = series.into_iter().partition(is_known);
        let turn = fastrand::u32(..64);
        // One that is there twice keeps its own order.
        suspects.sort_by_cached_key(|one| hash(one).rotate_left(turn));
        [others, suspects]
    }
}
