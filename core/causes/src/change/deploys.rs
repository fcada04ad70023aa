//! Finds the versions that appear within a range, for the first time or after a rollback.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use vivace_sort::ColdSort;

use super::{Coverage, Period};
use crate::limits::{DEPLOYS, MIN_TRACES};
use crate::summary::{Operation, Summary};
use crate::thresholds::*;
use crate::timeline::{Timeline, traces_of};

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

fn had_traces(timeline: &Timeline, service: &str, absence: Period) -> bool {
    let from = Operation {
        service: service.into(),
        ..Operation::default()
    };
    let later = timeline.series.range((from, Operation::default())..);
    let mut own = later.take_while(|(series, _)| *series.0.service == *service);
    own.any(|(_, cells)| {
        let [first, end] = [absence.start, absence.end]
            .map(|second| cells.partition_point(|cell| cell.0 < second >> timeline.shift()));
        traces_of(&cells[first..end]) >= MIN_TRACES
    })
}

/// Returns the versions that appear around a time, nearest first, in services that have had enough traces before for that to be no accident.
pub(super) fn around(timelines: &[(Summary, Coverage)], time: u64) -> Vec<Deploy> {
    let selected = timelines.iter().filter(|one| one.1.is_selected());
    let (all, first) = (
        selected.map(|one| &one.0.timeline),
        &timelines[0].0.timeline,
    );
    let last = time + DEPLOY_SECONDS_AFTER + (1 << first.shift());
    let near = time.saturating_sub(DEPLOY_SECONDS_BEFORE)..=last;
    let mut versions: BTreeMap<(&str, &str), BTreeSet<u64>> = BTreeMap::new();
    for (version, seen) in all.clone().flat_map(|timeline| timeline.versions.iter()) {
        if !version.name.is_empty() {
            let key = (&*version.service, &*version.name);
            versions.entry(key).or_default().insert(seen.0);
        }
    }
    let (mut new, width) = (Vec::new(), 1 << first.version_shift());
    for (&version, seen) in &versions {
        // It may have run until the end of each period in which it was seen.
        let ends = (seen.iter()).map(|second| (second | (width - 1)).saturating_add(1));
        // One that another has replaced by then cannot have made the change. One that has crashed can.
        let end = ends.clone().max().unwrap_or(u64::MAX);
        let of_service = versions.range((version.0, "")..);
        let mut others = of_service.take_while(|(other, _)| other.0 == version.0);
        if end <= time && others.any(|(_, seen)| seen.last() >= Some(&end)) {
            continue;
        }
        let absences = [0].into_iter().chain(ends).zip(seen);
        let mut absences = Vec::from_iter(absences.map(|(start, &end)| Period { start, end }));
        absences.retain(|absence| absence.seconds() >= width);
        if absences.len() > MOST_APPEARANCES {
            absences.truncate(1);
        }
        absences.retain(|absence| near.contains(&absence.end));
        new.extend(absences.into_iter().map(|absence| (version, absence)));
    }
    new.cold_sort_by_key(|(_, absence)| absence.end.abs_diff(time));
    let deploys = new.into_iter().filter_map(|((service, version), absence)| {
        let is_known = all.clone().any(|one| had_traces(one, service, absence));
        is_known.then(|| Deploy {
            service: service.to_owned(),
            version: version.to_owned(),
            first_seen_at: absence.end,
            rollback: absence.start > 0,
        })
    });
    deploys.take(DEPLOYS).collect()
}
