//! Finds the versions that appear within a range, for the first time or after a rollback.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use vivace_sort::ColdSort;

use super::{Coverage, Period};
use crate::limits::{DEPLOYS, MIN_TRACES};
use crate::summary::{Operation, Summary};
use crate::timeline::{Timeline, traces_of};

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
    /// The version ran earlier in the range, and `first_seen_at` is when it came back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rollback: bool,
}

/// A version that comes and goes more often only has little traffic.
const MOST_APPEARANCES: usize = 3;

fn had_traces(timeline: &Timeline, service: &str, absence: Period) -> bool {
    let from = Operation {
        service: service.into(),
        ..Operation::default()
    };
    let mut own = timeline
        .series
        .range((from, Operation::default())..)
        .take_while(|(series, _)| *series.0.service == *service);
    own.any(|(_, cells)| {
        let [first, end] = [absence.start, absence.end]
            .map(|second| cells.partition_point(|cell| cell.0 < second >> timeline.shift()));
        traces_of(&cells[first..end]) >= MIN_TRACES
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
    let shift = timelines[0].0.timeline.version_shift();
    let mut versions: BTreeMap<(&str, &str), BTreeSet<u64>> = BTreeMap::new();
    for (version, seen) in all()
        .flat_map(|timeline| timeline.versions.iter())
        .filter(|(version, _)| !version.name.is_empty())
    {
        versions
            .entry((&version.service, &version.name))
            .or_default()
            .insert(seen.0);
    }
    let mut new = Vec::new();
    for (version, seen) in versions {
        // It may have run until the end of each period in which it was seen.
        let ends = seen
            .iter()
            .map(|second| (second | ((1 << shift) - 1)).saturating_add(1));
        let absences = [0]
            .into_iter()
            .chain(ends)
            .zip(&seen)
            .map(|(start, &end)| Period { start, end });
        let mut absences =
            Vec::from_iter(absences.filter(|absence| absence.seconds() >= 1 << shift));
        if absences.len() > MOST_APPEARANCES {
            absences.truncate(1);
        }
        new.extend(
            absences
                .into_iter()
                .filter(|absence| near.contains(&absence.end))
                .map(|absence| (version, absence)),
        );
    }
    new.cold_sort_by_key(|(_, absence)| absence.end.abs_diff(time));
    let new = new.into_iter().filter(|((service, _), absence)| {
        all().any(|timeline| had_traces(timeline, service, *absence))
    });
    let named = new
        .take(DEPLOYS)
        .map(|((service, version), absence)| Deploy {
            service: service.to_owned(),
            version: version.to_owned(),
            first_seen_at: absence.end,
            rollback: absence.start > 0,
        });
    named.collect()
}
