//! Finds the new and the much busier endpoints, whose load can slow the others down. They have no baseline, and so no finding.

use serde::{Deserialize, Serialize};
use vivace_sort::ColdSort;

use crate::evidence::Evidence;
use crate::sides::Sides;
use crate::strata::Compared;
use crate::summary::{Role, Stratum};
use crate::thresholds::*;

/// An endpoint that is new or much busier, and uses what has become slow.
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
    let steady = (0..compared.strata.len())
        .filter(|at| (compared.weights(*at).iter()).all(|side| side.traces >= COMPETITOR_TRACES));
    let mut growths = Vec::from_iter(steady.map(|at| compared.traffic_growth(at)));
    growths.cold_sort_by(f64::total_cmp);
    let typical = growths.get(growths.len().saturating_sub(1) / 2);
    let endpoints = compared.strata.iter().enumerate().map(|(at, &stratum)| {
        let Sides { baseline, observed } = compared.weights(at);
        // A short baseline lacks a rare endpoint by chance.
        let expected = (baseline.sum as f64 + observed.typical()) * typical?;
        let is_busier = observed.traces >= COMPETITOR_TRACES
            && observed.sum as f64 >= COMPETITOR_GROWTH * expected + 2.0 * observed.typical();
        let growth = compared.traffic_growth(at) / typical?;
        // Its first requests may precede their effect.
        let is_known = baseline.traces > 2 * COMPETITOR_TRACES || growth < 10.0 * COMPETITOR_GROWTH;
        (is_busier && *stratum != Stratum::default()).then(|| CompetingEndpoint {
            service: stratum.root.service.to_string(),
            operation: stratum.root.name.to_string(),
            growth: (baseline.sum > 0 && is_known).then_some(growth),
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
    for row in compared.spans().filter(|row| row.key.role != Role::Pool) {
        let service = &*row.key.operation.service;
        let is_shared = match finding.role() {
            Some(Role::External) => row.key.called() == finding.peer,
            Some(Role::Queue) => *service == *finding.operation.service,
            _ => service == finding.blamed,
        };
        if let Some(observed) = row.sides.observed.filter(|_| is_shared) {
            // What the other requests have lost is the effect, so they count with their usual time.
            let usual = (row.sides.baseline).filter(|_| competitors[row.stratum].is_none());
            let time = usual.unwrap_or(observed).totals.mean_time();
            loads[row.stratum] += time * observed.totals.calls as f64;
        }
    }
    let least = COMPETITOR_LOAD * loads.iter().sum::<f64>();
    let all = competitors.iter().zip(loads);
    let heavy = all.filter(|(endpoint, load)| endpoint.is_some() && *load > least);
    heavy.max_by(|a, b| a.1.total_cmp(&b.1))?.0.clone()
}
