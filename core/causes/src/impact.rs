//! What a finding means for requests: which endpoint it hits most, and what its retries cost.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::evidence::Evidence;
use crate::report::{FindingDetail, FindingType, SECOND};
use crate::strata::{Compared, rows_with};
use crate::summary::{Group, Link, Role, Stratum};
use crate::sums::{Sum as _, Totals, ratio};

/// A root operation, with the mean seconds of its requests.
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
        let mut added: BTreeMap<usize, f64> = BTreeMap::new();
        for row in self
            .group
            .map_or(&[][..], |group| rows_with(&compared.timings, group))
        {
            let Some(observed) = row.sides[1] else {
                continue;
            };
            let usual = row.sides[0]
                .filter(|_| self.detail != Some(FindingDetail::MovedCalls))
                .map_or(self.values[0], |baseline| {
                    ratio(baseline.totals.time, baseline.totals.calls)
                });
            added.insert(
                row.stratum,
                match self.kind {
                    FindingType::Errors => observed.failed as f64,
                    _ if self.detail == Some(FindingDetail::CriticalTime) => {
                        let [before, after] = &compared.requests[row.stratum];
                        observed.critical_time as f64
                            - row.sides[0].map_or(0.0, |baseline| baseline.critical_time as f64)
                                * ratio(after.weights.sum, before.weights.sum)
                    }
                    _ => observed.totals.time as f64 - usual * observed.totals.calls as f64,
                },
            );
        }
        let link = self.parent.map(|parent| Link {
            parent: Some(parent.clone()),
            child: self.operation.clone(),
        });
        for row in link.map_or(&[][..], |link| rows_with(&compared.calls, &link)) {
            let Some(observed) = row.sides[1] else {
                continue;
            };
            let [before, after] = &compared.requests[row.stratum];
            let usual = row.sides[0].map_or(0.0, |baseline| {
                baseline.calls as f64 * ratio(after.weights.sum, before.weights.sum)
            });
            added.insert(
                row.stratum,
                (observed.calls as f64 - usual) * ratio(observed.time, observed.calls),
            );
        }
        added.retain(|stratum, _| compared.requests[*stratum][0].weights.sum > 0);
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
    let strata =
        (evidence.kind == FindingType::Errors).then(|| evidence.added_by_stratum(compared))?;
    let errors: f64 = strata.values().sum();
    let groups = compared
        .backoffs
        .chunk_by(|a, b| a.key == b.key)
        .filter_map(|rows| {
            let (group, mut pauses) = (rows[0].key, <[Totals; 2]>::default());
            let mut calls = pauses.clone();
            // Attempts that fail to connect have another name than those that get through.
            let failing = (!evidence.peer.is_empty()).then_some(evidence.operation);
            for operation in BTreeSet::from_iter(failing.into_iter().chain([&group.operation])) {
                let key = Group {
                    operation: operation.clone(),
                    ..group.clone()
                };
                let own = compared
                    .timings_of(operation)
                    .iter()
                    .filter(|row| !row.key.is_second_observation() && row.key.peer == group.peer);
                for row in rows_with(&compared.backoffs, &key)
                    .iter()
                    .chain(own)
                    .filter(|row| strata.contains_key(&row.stratum))
                {
                    let sums = if row.key.role == Role::Backoff {
                        &mut pauses
                    } else {
                        &mut calls
                    };
                    for (sum, side) in sums.iter_mut().zip(row.sides) {
                        side.inspect(|timing| sum.add(&timing.totals));
                    }
                }
            }
            let first_attempts =
                [0, 1].map(|side| calls[side].calls.saturating_sub(pauses[side].calls));
            let [baseline_attempts, attempts] =
                [0, 1].map(|side| 1.0 + ratio(pauses[side].calls, first_attempts[side]));
            let retries = Retries {
                attempts,
                baseline_attempts,
                backoff_seconds: ratio(pauses[1].time, first_attempts[1]) / SECOND,
            };
            let is_direct =
                *group.peer == *evidence.blamed || group.operation == *evidence.operation;
            ((attempts - baseline_attempts) * first_attempts[1] as f64 > errors / 2.0)
                .then_some((is_direct, retries))
        });
    groups
        .max_by_key(|(is_direct, _)| *is_direct)
        .map(|(_, retries)| retries)
}

/// Returns the endpoint that has most of a finding, and ordinary traces of it from the baseline.
pub(crate) fn endpoint(
    compared: &Compared<'_>,
    evidence: &Evidence<'_>,
) -> Option<(Endpoint, Vec<String>)> {
    let (at, added) = evidence
        .added_by_stratum(compared)
        .into_iter()
        .max_by(|a, b| a.1.total_cmp(&b.1))?;
    // Pooled strata have no root.
    let root = &Some(compared.strata[at])
        .filter(|stratum| **stratum != Stratum::default())?
        .root;
    let requests = compared.requests[at].each_ref();
    let [baseline, observed] = requests.map(|side| ratio(side.time, side.weights.sum) / SECOND);
    let endpoint = Endpoint {
        service: root.service.to_string(),
        operation: root.name.to_string(),
        baseline,
        observed,
        added_seconds: match evidence.kind {
            FindingType::Errors => 0.0,
            _ => added.max(0.0) / (requests[1].weights.sum as f64).max(1.0) / SECOND,
        },
    };
    Some((
        endpoint,
        compared
            .outcomes(at, 0)
            .map_or_else(Vec::new, |outcomes| outcomes.ordinary.ids()),
    ))
}

/// Returns a low estimate of the recorded traces that match a finding's query.
pub(crate) fn affected_traces(compared: &Compared<'_>, evidence: &Evidence<'_>) -> f64 {
    let rows = compared.timings.iter().filter(|row| {
        evidence
            .group
            .map_or(row.key.operation == *evidence.operation, |group| {
                group == row.key
            })
    });
    let traces: f64 = rows
        .filter_map(|row| row.sides[1])
        .map(|timing| timing.weights.traces as f64)
        .sum();
    traces
        * match evidence.kind {
            FindingType::Errors => evidence.values[1],
            _ if evidence.is_tail => 0.02,
            _ => 0.2,
        }
}

/// Returns the share of a side's requests whose root has failed.
pub(crate) fn error_ratio(compared: &Compared<'_>, side: usize) -> Option<f64> {
    let outcomes =
        (0..compared.strata.len()).filter_map(|stratum| compared.outcomes(stratum, side));
    let failed = outcomes
        .map(|outcomes| outcomes.failed)
        .reduce(u128::saturating_add)?;
    Some(ratio(failed, compared.totals[side].weights.sum))
}
