//! What a finding means for requests: which endpoint it hits most, and what its retries cost.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::evidence::{Evidence, Measure};
use crate::report::FindingDetail::{CriticalTime, MovedCalls};
use crate::sides::Sides;
use crate::strata::{Compared, TimingRow, by_key, rows_with, sum_of};
use crate::summary::{Link, Stratum};
use crate::sums::{Calls, Requests, SECOND, Sum as _, Totals, ratio};
use crate::thresholds::*;

/// An endpoint, with the mean seconds of its requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    pub service: String,
    pub operation: String,
    pub baseline: f64,
    pub observed: f64,
    /// What the finding adds to one of its requests.
    pub added_seconds: f64,
}

impl Evidence<'_> {
    /// Returns the weighted nanoseconds, or errors, that it adds to each stratum that the baseline has.
    pub fn added_by_stratum(&self, compared: &Compared<'_>) -> BTreeMap<usize, f64> {
        let beyond_traffic = |sums: Sides<u128>, stratum: usize| {
            sums.observed as f64 - sums.baseline as f64 * compared.traffic_growth(stratum)
        };
        let mut added = BTreeMap::new();
        let rows = self.group.map(|group| rows_with(&compared.timings, group));
        for row in rows.into_iter().flatten() {
            let Some(observed) = row.sides.observed else {
                continue;
            };
            let value = match (self.time(), self.detail()) {
                (None, _) => observed.failed as f64,
                (_, Some(CriticalTime)) => {
                    beyond_traffic(row.get(|side| side.critical_time), row.stratum)
                }
                (Some(time), detail) => {
                    let own = row.sides.baseline.filter(|_| detail != Some(MovedCalls));
                    let usual = own.map_or(time.nanos.baseline, |own| own.totals.mean_time());
                    observed.totals.time as f64 - usual * observed.totals.calls as f64
                }
            };
            added.insert(row.stratum, value);
        }
        if let Some(caller) = self.caller() {
            let (parent, child) = (Some(caller.clone()), self.operation.clone());
            let rows = rows_with(&compared.calls, &Link { parent, child }).iter();
            for row in rows.filter(|row| row.sides.observed.is_some()) {
                let calls = beyond_traffic(row.get(|side| side.calls), row.stratum);
                added.insert(row.stratum, calls * row.get(Calls::mean_time).observed);
            }
        }
        added.retain(|stratum, _| compared.weights(*stratum).baseline.sum > 0);
        added
    }
}

/// How often the failed calls of a finding are repeated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Retries {
    /// The mean number of attempts for one call.
    pub attempts: f64,
    pub baseline_attempts: f64,
    /// The pauses between the attempts of one call together.
    pub backoff_seconds: f64,
}

/// Returns the retries that the errors of a finding have added: those of calls to its cause, or else of any span in its traces.
pub(crate) fn retries(compared: &Compared<'_>, evidence: &Evidence<'_>) -> Option<Retries> {
    let strata = (evidence.is_errors()).then(|| evidence.added_by_stratum(compared))?;
    let errors: f64 = strata.values().sum();
    let groups = by_key(&compared.backoffs).filter_map(|rows| {
        let (group, [mut pauses, mut calls]) = (rows[0].key, [Sides::<Totals>::default(); 2]);
        let counts =
            |row: &&TimingRow<'_>| row.key.peer == group.peer && strata.contains_key(&row.stratum);
        // Attempts that fail to connect have another name than those that get through.
        let failing = (!evidence.peer.is_empty()).then_some(evidence.operation);
        for operation in BTreeSet::from_iter(failing.into_iter().chain([&group.operation])) {
            let (mut key, all) = (group.clone(), compared.spans_of(operation).filter(counts));
            key.operation = operation.clone();
            let retried = rows_with(&compared.backoffs, &key).iter().filter(counts);
            pauses.add(&sum_of(retried, |side| side.totals));
            calls.add(&sum_of(all, |side| side.totals));
        }
        let first = calls.zip(pauses, |all, again| all.calls.saturating_sub(again.calls));
        let attempts = pauses.zip(first, |again, first| 1.0 + ratio(again.calls, first));
        let retries = Retries {
            attempts: attempts.observed,
            baseline_attempts: attempts.baseline,
            backoff_seconds: ratio(pauses.observed.time, first.observed) / SECOND,
        };
        let is_direct = *group.peer == *evidence.blamed || group.operation == *evidence.operation;
        (attempts.growth() * first.observed as f64 > errors / 2.0).then_some((is_direct, retries))
    });
    Some(groups.max_by_key(|(is_direct, _)| *is_direct)?.1)
}

/// Returns the endpoint that has most of a finding, and ordinary traces of it from the baseline.
pub(crate) fn endpoint(
    compared: &Compared<'_>,
    evidence: &Evidence<'_>,
) -> Option<(Endpoint, Vec<String>)> {
    let strata = evidence.added_by_stratum(compared).into_iter();
    let (at, added) = strata.max_by(|a, b| a.1.total_cmp(&b.1))?;
    // Pooled strata have no root.
    let stratum = Some(compared.strata[at]).filter(|one| **one != Stratum::default())?;
    let Sides { baseline, observed } = compared.requests[at].map(Requests::mean_time) / SECOND;
    let endpoint = Endpoint {
        service: stratum.root.service.to_string(),
        operation: stratum.root.name.to_string(),
        baseline,
        observed,
        added_seconds: match evidence.is_errors() {
            true => 0.0,
            false => added.max(0.0) / compared.weights(at).observed.sum.max(1) as f64 / SECOND,
        },
    };
    let ordinary = compared.outcomes(at).baseline.map(|one| one.ordinary.ids());
    Some((endpoint, ordinary.unwrap_or_default()))
}

/// Returns a low estimate of the recorded traces that match a finding's query.
pub(crate) fn affected_traces(compared: &Compared<'_>, evidence: &Evidence<'_>) -> f64 {
    let rows = compared.timings_of(evidence.operation).iter();
    let own = rows.filter(|row| evidence.group.is_none_or(|group| group == row.key));
    let share = match evidence.measure {
        Measure::Errors(errors) => errors.ratio.observed,
        _ if evidence.is_tail() => SELECTED_SHARE_OF_TAIL,
        _ => SELECTED_SHARE,
    };
    sum_of(own, |side| side.weights.traces).observed as f64 * share
}

/// Returns the shares of the requests whose root has failed.
pub(crate) fn error_ratios(compared: &Compared<'_>) -> Sides<Option<f64>> {
    let mut failed = Sides::<Option<u128>>::default();
    for stratum in 0..compared.strata.len() {
        (failed.as_mut()).zip(compared.outcomes(stratum), |sum, own| {
            own.inspect(|own| sum.get_or_insert(0).add(&own.failed))
        });
    }
    let requests = compared.totals.map(|side| side.weights.sum);
    failed.zip(requests, |own, all| Some(ratio(own?, all)))
}
