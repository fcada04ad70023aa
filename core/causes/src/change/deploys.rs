//! Finds the versions that first appear within a range.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use vivace_sort::ColdSort;

use super::Coverage;
use crate::limits::{DEPLOYS, MIN_TRACES};
use crate::summary::{Operation, Summary};
use crate::sums::Sum as _;
use crate::timeline::{Earliest, Timeline, traces_of};

/// A version that first appears within these seconds before or after a change is named with it. Rollouts take minutes.
const DEPLOY_BEFORE: u64 = 300;
const DEPLOY_AFTER: u64 = 60;

/// A new version of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Deploy {
    pub service: String,
    pub version: String,
    pub first_seen_at: u64,
}

fn had_traces(timeline: &Timeline, service: &str, before: u64) -> bool {
    let from = Operation {
        service: service.into(),
        ..Operation::default()
    };
    let mut own = timeline
        .series
        .range((from, Operation::default())..)
        .take_while(|(series, _)| *series.0.service == *service);
    own.any(|(_, cells)| {
        traces_of(&cells[..cells.partition_point(|cell| cell.0 < before >> timeline.shift())])
            >= MIN_TRACES
    })
}

/// Returns the versions that appear around a time, nearest first, in services that have had enough traces before for that to be no accident.
pub(super) fn around(timelines: &[(Summary, Coverage)], time: u64) -> Vec<Deploy> {
    let all = || {
        timelines
            .iter()
            .filter(|(_, coverage)| coverage.is_selected())
            .map(|(summary, _)| &summary.timeline)
    };
    let near = time.saturating_sub(DEPLOY_BEFORE)
        ..=time + DEPLOY_AFTER + (1 << timelines[0].0.timeline.shift());
    let mut versions: BTreeMap<&Operation, Earliest> = BTreeMap::new();
    for (version, first) in all().flat_map(|timeline| timeline.versions.iter()) {
        versions.entry(version).or_default().add(first);
    }
    let mut new = Vec::from_iter(
        versions
            .into_iter()
            .filter(|(version, first)| !version.name.is_empty() && near.contains(&first.0)),
    );
    new.cold_sort_by_key(|(_, first)| first.0.abs_diff(time));
    let new = new.into_iter().filter(|(version, first)| {
        all().any(|timeline| had_traces(timeline, &version.service, first.0))
    });
    let named = new.take(DEPLOYS).map(|(version, first)| Deploy {
        service: version.service.to_string(),
        version: version.name.to_string(),
        first_seen_at: first.0,
    });
    named.collect()
}
