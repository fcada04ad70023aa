//! Puts the rows of two summaries side by side, for the strata that are compared.

use std::collections::{BTreeMap, BTreeSet};

use crate::sides::Sides;
use crate::statistics::Events;
use crate::summary::{Group, Key, Link, Operation, Role, Stratum, Summary, Table};
use crate::sums::{Calls, Outcomes, Requests, Sum, Timing, Weights, ratio};
use crate::thresholds::*;

/// The values of one stratum in the baseline and in the observed traces.
pub(crate) struct Row<'s, K, V> {
    pub key: &'s K,
    /// A position in `Compared::requests`.
    pub stratum: usize,
    pub sides: Sides<Option<&'s V>>,
}

pub(crate) type TimingRow<'s> = Row<'s, Group, Timing>;

impl<K, V> Row<'_, K, V> {
    pub fn get<T: Default>(&self, part: impl Fn(&V) -> T) -> Sides<T> {
        self.sides.get(part)
    }
}

/// Returns the sum of a part of the values of some rows.
pub(crate) fn sum_of<'r, 's: 'r, K: 's, V: 's, T: Sum>(
    rows: impl IntoIterator<Item = &'r Row<'s, K, V>>,
    part: impl Fn(&V) -> T,
) -> Sides<T> {
    let mut sum = Sides::default();
    rows.into_iter().for_each(|row| sum.add(&row.get(&part)));
    sum
}

/// Returns the rows of each key among some sorted ones.
pub(crate) fn by_key<'r, 's, K: Eq, V>(
    rows: &'r [Row<'s, K, V>],
) -> impl Iterator<Item = &'r [Row<'s, K, V>]> {
    rows.chunk_by(|a, b| a.key == b.key)
}

/// Returns those of some sorted rows that have a key.
pub(crate) fn rows_with<'r, 's, K: Ord, V>(
    rows: &'r [Row<'s, K, V>],
    key: &K,
) -> &'r [Row<'s, K, V>] {
    &rows[rows.partition_point(|row| row.key < key)..rows.partition_point(|row| row.key <= key)]
}

/// The strata of two summaries that are to be compared.
pub(crate) struct Strata<'s> {
    pub summaries: Sides<&'s Summary>,
    pub requests: BTreeMap<&'s Stratum, Sides<Requests>>,
    /// The traces that the summaries have left out, and those of strata that lack spans.
    pub incomplete: Sides<u64>,
}

impl<'s> Strata<'s> {
    pub fn new(summaries: Sides<&'s Summary>) -> Self {
        let pairs = Table::pair(summaries.map(|side| &side.requests)).into_iter();
        Self {
            summaries,
            requests: BTreeMap::from_iter(pairs.map(|(key, sides)| (key, sides.get(|own| *own)))),
            incomplete: summaries.map(|side| side.left_out),
        }
    }
}

/// Two summaries side by side. Rows are sorted by key.
pub(crate) struct Compared<'s> {
    pub summaries: Sides<&'s Summary>,
    pub strata: Vec<&'s Stratum>,
    pub requests: Vec<Sides<Requests>>,
    pub timings: Vec<TimingRow<'s>>,
    /// The rows of [`Role::Request`] and of [`Role::Backoff`], which are not among `timings`.
    pub durations: Vec<TimingRow<'s>>,
    pub backoffs: Vec<TimingRow<'s>>,
    pub calls: Vec<Row<'s, Link, Calls>>,
    /// The sum of `requests`.
    pub totals: Sides<Requests>,
    pub incomplete: Sides<u64>,
}

fn rows<'s, K, V>(
    pairs: BTreeMap<&'s (K, Stratum), Sides<Option<&'s V>>>,
    strata: &[&Stratum],
) -> Vec<Row<'s, K, V>> {
    let rows = pairs.into_iter().filter_map(|((key, stratum), sides)| {
        let stratum = strata.binary_search(&stratum).ok()?;
        Some(Row {
            key,
            stratum,
            sides,
        })
    });
    rows.collect()
}

impl<'s> Compared<'s> {
    pub fn new(chosen: Strata<'s>) -> Self {
        let (summaries, mut totals) = (chosen.summaries, Sides::<Requests>::default());
        let (strata, requests): (Vec<_>, Vec<_>) = chosen.requests.into_iter().unzip();
        requests.iter().for_each(|sides| totals.add(sides));
        let mut timings = rows(Table::pair(summaries.map(|side| &side.timings)), &strata);
        let mut extract = |role| timings.extract_if(.., |row| row.key.role == role).collect();
        Self {
            summaries,
            durations: extract(Role::Request),
            backoffs: extract(Role::Backoff),
            timings,
            calls: rows(Table::pair(summaries.map(|side| &side.calls)), &strata),
            strata,
            requests,
            totals,
            incomplete: chosen.incomplete,
        }
    }

    /// The effective numbers of observations, (Σw)² / Σw². None if a side has none.
    ///
    /// A small part of a tail sample may have only traces that were kept for certain, such as the slow ones. It then counts as if it
    /// had the weights of the other side, since the ordinary traces that it lacks would have those.
    pub fn sizes(&self, weights: Sides<Weights>) -> Option<Sides<f64>> {
        let heaviest = weights.baseline.typical().max(weights.observed.typical());
        let sizes = weights.zip(self.totals, |own, all| {
            match own.typical() < SAMPLED_WEIGHT && all.weights.typical() >= SAMPLED_WEIGHT {
                true => own.sum as f64 / heaviest,
                false => own.size(),
            }
        });
        (sizes.min() > 0.0).then_some(sizes)
    }

    /// Returns the weights of the requests of a stratum.
    pub fn weights(&self, stratum: usize) -> Sides<Weights> {
        self.requests[stratum].map(|side| side.weights)
    }

    /// Returns weighted sums of a stratum for each of its requests.
    pub fn per_request_in(&self, stratum: usize, sums: Sides<u128>) -> Sides<f64> {
        sums.zip(self.weights(stratum), |sum, all| ratio(sum, all.sum))
    }

    /// Returns by what factor the requests of a stratum have multiplied.
    pub fn traffic_growth(&self, stratum: usize) -> f64 {
        let weights = self.weights(stratum);
        ratio(weights.observed.sum, weights.baseline.sum)
    }

    /// Summaries of release 0.3 have none.
    pub fn outcomes(&self, stratum: usize) -> Sides<Option<&'s Outcomes>> {
        (self.summaries).map(|side| side.details.outcomes.get(self.strata[stratum]))
    }

    /// Returns the rows of all groups of an operation.
    pub fn timings_of(&self, operation: &Operation) -> &[TimingRow<'s>] {
        let first = (self.timings).partition_point(|row| row.key.operation < *operation);
        let rows = &self.timings[first..];
        &rows[..rows.partition_point(|row| row.key.operation == *operation)]
    }

    /// The same without second observations, so that each span is in one row.
    pub fn spans_of(&self, of: &Operation) -> impl Iterator<Item = &TimingRow<'s>> + use<'_, 's> {
        (self.timings_of(of).iter()).filter(|row| !row.key.is_second_observation())
    }

    /// The same for all operations.
    pub fn spans(&self) -> impl Iterator<Item = &TimingRow<'s>> {
        (self.timings.iter()).filter(|row| !row.key.is_second_observation())
    }

    /// Returns the weighted nanoseconds that a row of `backoffs` has added to its stratum: the pauses, and the repeated attempts.
    pub fn added_by_retries(&self, row: &TimingRow<'_>) -> f64 {
        let (parent, child) = (None, row.key.operation.clone());
        let mut attempts = rows_with(&self.calls, &Link { parent, child }).iter();
        let attempts = attempts.find(|attempts| attempts.stratum == row.stratum);
        let attempt = attempts.map_or_else(Sides::default, |row| row.get(Calls::mean_time));
        let time = row.get(|side| side.totals).zip(attempt, |pauses, attempt| {
            pauses.time as f64 + attempt * pauses.calls as f64
        });
        (time.observed - time.baseline * self.traffic_growth(row.stratum)).max(0.0)
    }

    /// Returns, by stratum, how many more requests and messages fail than chance explains, for each of all requests. None: the
    /// summaries do not say.
    pub fn added_failures(&self) -> Option<Vec<f64>> {
        let mut added = vec![0.0; self.strata.len()];
        let shares = |row: &TimingRow<'_>| row.get(|side| ratio(side.failed, side.weights.sum));
        for rows in by_key(&self.durations) {
            let mut events = Events::default();
            for row in rows {
                let sizes = self.sizes(row.get(|side| side.weights));
                sizes.inspect(|sizes| events.add(*sizes, shares(row)));
            }
            for row in rows.iter().filter(|_| events.z() > NOTABLE_Z) {
                let weight = row.sides.both().map_or(0, |both| both.observed.weights.sum);
                let failures = shares(row).growth().max(0.0) * weight as f64;
                added[row.stratum] += self.per_request(failures);
            }
        }
        (!self.durations.is_empty()).then_some(added)
    }

    /// Returns a weighted sum for each observed request.
    pub fn per_request(&self, sum: f64) -> f64 {
        sum / (self.totals.observed.weights.sum as f64).max(1.0)
    }

    /// Returns weighted sums for each request of their sides.
    pub fn per_request_of(&self, sums: Sides<u128>) -> Sides<f64> {
        sums.zip(self.totals, |sum, all| ratio(sum, all.weights.sum.max(1)))
    }
}

/// The strata that become one. They are positions in `compared`.
pub(crate) struct Pooling<'c, 's> {
    pub compared: &'c Compared<'s>,
    /// Those whose endpoints are not told apart.
    pub pooled: BTreeSet<usize>,
    /// Those whose requests go on in another one, each with that.
    pub continuations: BTreeMap<usize, usize>,
}

impl Pooling<'_, '_> {
    /// Returns summaries with the joined strata, or None if there are none.
    pub fn summaries(&self) -> Option<Sides<Summary>> {
        let compared = self.compared;
        if self.pooled.is_empty() && self.continuations.is_empty() {
            return None;
        }
        let stratum = |at: usize| match self.pooled.contains(&at) {
            true => Stratum::default(),
            false => compared.strata[*self.continuations.get(&at).unwrap_or(&at)].clone(),
        };
        let mut joined = (compared.summaries).zip(compared.incomplete, |old, left_out| Summary {
            left_out,
            sites: old.sites.clone(),
            ..Summary::default()
        });
        for (at, requests) in compared.requests.iter().enumerate() {
            let (key, outcomes) = (stratum(at), compared.outcomes(at));
            joined.add_row(|new| &mut new.requests, &key, requests.as_ref().map(Some));
            joined.add_row(|new| &mut new.details.outcomes, &key, outcomes);
        }
        let timings = [&compared.timings, &compared.durations, &compared.backoffs];
        for row in timings.into_iter().flatten() {
            let mut key = (row.key.clone(), stratum(row.stratum));
            let is_root = row.key.operation == compared.strata[row.stratum].root;
            if is_root && self.continuations.contains_key(&row.stratum) {
                key.0.operation = key.1.root.clone();
            }
            joined.add_row(|new| &mut new.timings, &key, row.sides);
        }
        // The sides may have lost different rows, which would look like other numbers of calls.
        let has_all_calls = !compared.summaries.iter().any(|side| side.is_cut());
        for row in compared.calls.iter().filter(|_| has_all_calls) {
            let key = (row.key.clone(), stratum(row.stratum));
            joined.add_row(|new| &mut new.calls, &key, row.sides);
        }
        Some(joined)
    }
}

impl Sides<Summary> {
    fn add_row<K: Key, V: Sum>(
        &mut self,
        table: fn(&mut Summary) -> &mut Table<K, V>,
        key: &K,
        values: Sides<Option<&V>>,
    ) {
        let tables = self.as_mut().map(table);
        tables.zip(values, |table, own| {
            own.map(|own| table.add(key.clone(), own))
        });
    }
}
