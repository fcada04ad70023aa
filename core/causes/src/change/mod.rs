//! Finds when a change began in a timeline, and the versions that appeared then.

mod track;

use serde::{Deserialize, Serialize};

use self::track::{Found, Track};
use crate::database::ServicesWithRequests;
use crate::limits::{DEPLOYS, MIN_TRACES};
use crate::statistics::p_value;
use crate::summary::{Operation, Summary};
use crate::timeline::{Cells, Series, Timeline};

/// A bound of the probability of a clear change where there is none, over all operations and stretches. The ranking has to confirm it.
const FALSE_ALARMS: f64 = 0.03;
/// With less evidence, nothing is worth comparing.
const LEAST_GUESS: f64 = 2.0;
/// A change and its baseline last this many seconds, or a tenth of the time that has data.
const LEAST_SECONDS: u64 = 30;
/// Among clear changes, one counts less if it is shorter than this many seconds, or has ended.
const LASTING: f64 = 300.0;
const ENDED: f64 = 0.7;
/// A version that first appears within these seconds before or after a change is named with it. Rollouts take minutes.
const DEPLOY_BEFORE: u64 = 300;
const DEPLOY_AFTER: u64 = 60;

/// Times are in Unix seconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub start: u64,
    /// The first second after it. None: it goes on.
    pub end: Option<u64>,
    /// Chance does not explain it. Otherwise it is only the most likely time, for [`rank_at_guess`](crate::rank_at_guess).
    pub is_clear: bool,
    /// The nearest first.
    pub deploys: Vec<Deploy>,
}

/// A new version of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Deploy {
    pub service: String,
    pub version: String,
    pub first_seen_at: u64,
}

/// The change that matters most in the summary of [`Recorder::of_timeline`](crate::Recorder::of_timeline). None: there is no sign of one.
pub fn find_change(summary: &Summary) -> Option<Change> {
    let timeline = &summary.timeline;
    let (shift, all) = (timeline.shift(), || timeline.series.values());
    let first = all()
        .filter_map(|cells| cells.first())
        .map(|cell| cell.0 << shift)
        .min()?;
    let last = all()
        .filter_map(|cells| cells.last())
        .map(|cell| cell.0 << shift)
        .max()?;
    let traces = |cells: &Cells| {
        cells
            .iter()
            .map(|cell| cell.1.traces)
            .fold(0, u64::saturating_add)
    };
    let counted = timeline
        .series
        .iter()
        .map(|((operation, root), cells)| (operation, root, traces(cells)));
    let services = ServicesWithRequests::new(counted, 2 * MIN_TRACES);
    let series: Vec<_> = timeline
        .series
        .iter()
        .filter(|((_, root), cells)| !cells.is_empty() && services.compares(root))
        .collect();
    let track_of = |series: &[(&Series, &Cells)]| {
        Track::new(
            series.iter().map(|(_, cells)| *cells),
            shift,
            LEAST_SECONDS.min((last - first) / 10),
        )
    };
    let operations = || series.chunk_by(|a, b| a.0.0 == b.0.0);

    let (mut candidates, mut tests) = (Vec::new(), 1.0);
    for operation in operations() {
        let track = track_of(operation);
        for signal in track.signals() {
            tests += track.tests();
            candidates.extend(
                track
                    .strongest(signal, true)
                    .map(|found| (operation, found)),
            );
        }
    }
    candidates.retain(|(_, found)| p_value(found.evidence) * tests < FALSE_ALARMS);
    let rated = candidates.iter().map(|(operation, found)| {
        let (start, end) = track_of(operation).times(found, true);
        let seconds = end.unwrap_or(last + 1).saturating_sub(start) as f64;
        let weight = (seconds / LASTING).min(1.0).sqrt() * end.map_or(1.0, |_| ENDED);
        (found.evidence * weight, (start, end))
    });
    let clear = rated
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, times)| times);

    // Rare operations show a change only together. Their spans share traces, so that is no test.
    let guess = || {
        let services = series.chunk_by(|a, b| a.0.0.service == b.0.0.service);
        let mut best: Option<(Track, Found)> = None;
        for track in operations().chain(services).map(track_of) {
            let found = track
                .signals()
                .filter_map(|signal| track.strongest(signal, false));
            let least = best
                .as_ref()
                .map_or(LEAST_GUESS, |(_, known)| known.evidence);
            if let Some(found) = found
                .filter(|found| found.evidence > least)
                .max_by(|a, b| a.evidence.total_cmp(&b.evidence))
            {
                best = Some((track, found));
            }
        }
        best.map(|(track, found)| track.times(&found, false))
    };
    let (start, end) = clear.or_else(guess)?;
    Some(Change {
        start,
        end,
        is_clear: clear.is_some(),
        deploys: deploys(timeline, start),
    })
}

/// The versions that appear around a time, in services that have had enough traces before for that to be no accident.
fn deploys(timeline: &Timeline, time: u64) -> Vec<Deploy> {
    let shift = timeline.shift();
    let near = time.saturating_sub(DEPLOY_BEFORE)..=time + DEPLOY_AFTER + (1 << shift);
    let versions = timeline.versions.iter();
    let versions =
        versions.filter(|(version, first)| !version.name.is_empty() && near.contains(&first.0));
    let new = versions.filter(|(version, first)| {
        let from = Operation {
            service: version.service.clone(),
            ..Operation::default()
        };
        let series = timeline.series.range((from, Operation::default())..);
        let mut own = series.take_while(|(series, _)| series.0.service == version.service);
        own.any(|(_, cells)| {
            let before = cells
                .iter()
                .take_while(|(interval, _)| *interval < first.0 >> shift);
            before.map(|(_, moments)| moments.traces).sum::<u64>() >= MIN_TRACES
        })
    });
    let mut new: Vec<_> = new.collect();
    new.sort_by_key(|(_, first)| first.0.abs_diff(time));
    let named = new
        .into_iter()
        .take(DEPLOYS)
        .map(|(version, first)| Deploy {
            service: version.service.to_string(),
            version: version.name.to_string(),
            first_seen_at: first.0,
        });
    named.collect()
}
