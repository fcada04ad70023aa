//! How far the groups are behind that this process commits.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::limits::AGES;
use crate::metrics;

type Offsets = BTreeMap<u32, u64>;

#[derive(Default)]
pub struct Lag(Mutex<State>);

#[derive(Default)]
struct State {
    /// The newest commit of each group and partition.
    groups: BTreeMap<String, Offsets>,
    /// Offsets and times of some records of each partition, in order.
    ages: BTreeMap<u32, VecDeque<(u64, i64)>>,
}

impl Lag {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A reader has had this record.
    pub fn saw(&self, partition: u32, offset: u64, millis: i64) {
        let mut state = self.state();
        let ages = state.ages.entry(partition).or_default();
        // The log was truncated: a later record has the offset of an earlier one.
        while ages
            .pop_back_if(|(last, at)| offset <= *last && millis > *at)
            .is_some()
        {}
        // One a second is enough. Another reader may be further.
        let is_news = |(last, at): &(u64, i64)| offset > *last && millis >= at.saturating_add(1000);
        if ages.back().is_none_or(is_news) {
            if ages.len() == AGES {
                ages.pop_front();
            }
            ages.push_back((offset, millis));
        }
    }

    /// A commit is about to be sent. Until one succeeds, the first stands for the group's offset.
    pub fn attempted(&self, group: &str, offsets: &Offsets) {
        let mut state = self.state();
        let known = state.groups.entry(group.to_owned()).or_default();
        for (partition, offset) in offsets {
            known.entry(*partition).or_insert(*offset);
        }
    }

    pub fn committed(&self, group: &str, offsets: &Offsets) {
        let mut state = self.state();
        let known = state.groups.entry(group.to_owned()).or_default();
        known.extend(offsets);
    }

    pub fn groups(&self) -> Vec<(String, Vec<u32>)> {
        let state = self.state();
        let group = |(name, offsets): (&String, &Offsets)| {
            (name.clone(), offsets.keys().copied().collect())
        };
        state.groups.iter().map(group).collect()
    }

    /// Shows the lag of a group. Partitions that somebody else has committed further belong to another process.
    pub fn show(&self, group: &str, committed: &Offsets, ends: &Offsets, now_millis: i64) {
        let mut state = self.state();
        let State { groups, ages } = &mut *state;
        let Some(ours) = groups.get_mut(group) else {
            return;
        };
        let (records, seconds) = (metrics::lag(), metrics::lag_seconds());
        ours.retain(|partition, offset| {
            let labels = [group, &partition.to_string()];
            if committed
                .get(partition)
                .is_some_and(|theirs| theirs > offset)
            {
                // Fails if it was never shown.
                let _ = records.remove_label_values(&labels);
                let _ = seconds.remove_label_values(&labels);
                return false;
            }
            let end = ends.get(partition).copied().unwrap_or(*offset);
            let behind = end.saturating_sub(*offset);
            let behind = i64::try_from(behind).unwrap_or(i64::MAX);
            records.with_label_values(&labels).set(behind);
            let millis = match ages.get(partition) {
                Some(ages) if behind > 0 => {
                    last_before(ages, *offset).map_or(0, |at| now_millis.saturating_sub(at).max(0))
                }
                _ => 0,
            };
            seconds
                .with_label_values(&labels)
                .set(millis as f64 / 1000.0);
            true
        });
    }
}

/// The time of the newest known record before an offset. A reader that has begun there knows none: then that of its first.
fn last_before(ages: &VecDeque<(u64, i64)>, offset: u64) -> Option<i64> {
    let next = ages.partition_point(|(known, _)| *known < offset);
    let (_, at) = ages.get(next.saturating_sub(1))?;
    Some(*at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_has_an_age_after_a_restart_and_after_a_truncation() {
        let (lag, group) = (Lag::default(), "a group that has just started");
        let offsets = |offset| BTreeMap::from([(0, offset)]);
        let seconds = |committed| {
            lag.committed(group, &offsets(committed));
            lag.show(group, &offsets(committed), &offsets(200), 1_900_000);
            metrics::lag_seconds()
                .with_label_values(&[group, "0"])
                .get()
        };
        lag.saw(0, 100, 1_000_000);
        assert_eq!(seconds(100), 900.0);
        lag.saw(0, 50, 1_890_000);
        assert_eq!(seconds(150), 10.0);
    }

    #[test]
    fn commits_that_are_refused_do_not_reduce_the_lag() {
        let (lag, group) = (Lag::default(), "a group that may not commit");
        let offsets = |offset| BTreeMap::from([(0, offset)]);
        let behind = |committed: Offsets| {
            lag.show(group, &committed, &offsets(12), 0);
            metrics::lag().with_label_values(&[group, "0"]).get()
        };
        lag.attempted(group, &offsets(2));
        lag.attempted(group, &offsets(5));
        assert_eq!(behind(Offsets::new()), 10);
        lag.committed(group, &offsets(5));
        lag.attempted(group, &offsets(12));
        assert_eq!(behind(offsets(5)), 7);
    }

    #[test]
    fn lag_is_shown_until_somebody_else_commits() {
        let lag = Lag::default();
        let group = "a group of this test";
        for offset in 0..10 {
            lag.saw(3, offset, 1_000_000 + 500 * offset as i64);
        }
        let offsets = |offset| BTreeMap::from([(3, offset)]);
        lag.committed(group, &offsets(5));
        assert_eq!(lag.groups(), [(group.to_owned(), vec![3])]);
        lag.show(group, &offsets(5), &offsets(12), 1_010_000);
        let labels = [group, "3"];
        assert_eq!(metrics::lag().with_label_values(&labels).get(), 7);
        let seconds = || metrics::lag_seconds().with_label_values(&labels).get();
        // Record 4 came two seconds after the first.
        assert_eq!(seconds(), 8.0);
        lag.show(group, &offsets(5), &offsets(5), 1_010_000);
        assert_eq!(seconds(), 0.0);
        lag.show(group, &offsets(6), &offsets(12), 1_010_000);
        assert_eq!(lag.groups(), [(group.to_owned(), vec![])]);
        let text = vivace_shards::metrics::render();
        assert!(!text.contains(group), "{text}");
    }
}
