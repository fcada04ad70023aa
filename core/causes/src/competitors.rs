//! Finds the new and the much busier endpoints, whose load can slow the others down. They have no baseline, and so no finding.

use serde::{Deserialize, Serialize};
use vivace_sort::ColdSort;

use crate::evidence::Evidence;
use crate::strata::Compared;
use crate::summary::{Role, Stratum};
use crate::sums::ratio;

/// An endpoint is much busier if it has grown so many times as much as the typical one.
const BUSIER: f64 = 3.0;
const LEAST_TRACES: u64 = 3;
/// It is named with a finding if it has this share of the time that is spent in the service or peer.
const LEAST_LOAD: f64 = 0.25;

/// A root operation that is new or much busier, and uses what has become slow.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CompetingEndpoint {
    pub service: String,
    pub operation: String,
    /// By what factor its requests have outgrown those of the typical endpoint. None: the baseline has next to none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub growth: Option<f64>,
}

/// Returns for each stratum its endpoint, if that is new or much busier.
pub(crate) fn find(compared: &Compared<'_>) -> Vec<Option<CompetingEndpoint>> {
    let weights = || {
        compared
            .requests
            .iter()
            .map(|[before, after]| (&before.weights, &after.weights))
    };
    let steady =
        weights().filter(|(before, after)| before.traces.min(after.traces) >= LEAST_TRACES);
    let mut growths = Vec::from_iter(steady.map(|(before, after)| ratio(after.sum, before.sum)));
    growths.cold_sort_by(f64::total_cmp);
    let typical = growths.get(growths.len().saturating_sub(1) / 2);
    let endpoints = weights()
        .zip(&compared.strata)
        .map(|((before, after), &stratum)| {
            // A short baseline lacks a rare endpoint by chance.
            let expected = (before.sum as f64 + after.typical()) * typical?;
            let is_busier = after.traces >= LEAST_TRACES
                && after.sum as f64 >= BUSIER * expected + 2.0 * after.typical();
            let growth = ratio(after.sum, before.sum) / typical?;
            (is_busier && *stratum != Stratum::default()).then(|| CompetingEndpoint {
                service: stratum.root.service.to_string(),
                operation: stratum.root.name.to_string(),
                // Its first requests may precede their effect.
                growth: (before.sum > 0
                    && (before.traces > 2 * LEAST_TRACES || growth < 10.0 * BUSIER))
                    .then_some(growth),
            })
        });
    endpoints.collect()
}

/// Returns the one among some `competitors` that loads most what a finding waits for.
pub(crate) fn of_finding(
    compared: &Compared<'_>,
    competitors: &[Option<CompetingEndpoint>],
    finding: &Evidence<'_>,
) -> Option<CompetingEndpoint> {
    let mut loads = vec![0.0; competitors.len()];
    for row in compared
        .timings
        .iter()
        .filter(|row| !row.key.is_second_observation() && row.key.role != Role::Pool)
    {
        let service = &*row.key.operation.service;
        let is_shared = match finding.group.map(|group| group.role) {
            Some(Role::External) => row.key.called() == finding.peer,
            Some(Role::Queue) => *service == *finding.operation.service,
            _ => service == finding.blamed,
        };
        // What the other requests have lost is the effect, so they count with their usual time.
        let usual = row.sides[0]
            .filter(|_| competitors[row.stratum].is_none())
            .or(row.sides[1]);
        if let (true, Some(usual), Some(observed)) = (is_shared, usual, row.sides[1]) {
            loads[row.stratum] +=
                ratio(usual.totals.time, usual.totals.calls) * observed.totals.calls as f64;
        }
    }
    let least = LEAST_LOAD * loads.iter().sum::<f64>();
    let heavy = competitors
        .iter()
        .zip(loads)
        .filter(|(endpoint, load)| endpoint.is_some() && *load > least);
    heavy.max_by(|a, b| a.1.total_cmp(&b.1))?.0.clone()
}
