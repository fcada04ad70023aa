//! Finds an outage that was going on when the range began. It has no rise, but would spoil every baseline.

use super::search::least_seconds;
use super::track::{Totals, Track};
use super::{Period, Signal};
use crate::harm::{MINOR_ERRORS, NOISE_TIME};
use crate::report::SECOND;
use crate::timeline::{OWN_TIME, Timeline};

/// The outage is so many times as bad as the time after it.
const WORSE: f64 = 3.0;

/// The duration of all requests, and the errors that fail them.
pub(super) struct RequestTracks([Track; 2]);

impl RequestTracks {
    pub fn new(timeline: &Timeline, data: Period) -> Self {
        let roots = timeline
            .series
            .iter()
            .filter(|((operation, root), _)| operation == root);
        let failing = timeline.series.iter().filter(|(series, cells)| {
            series.0.kind < OWN_TIME
                && cells
                    .iter()
                    .take(10)
                    .filter(|cell| cell.1.harm.failed_requests > 0)
                    .count()
                    > 1
        });
        Self(
            [Vec::from_iter(roots), Vec::from_iter(failing)].map(|series| {
                Track::new(
                    series.into_iter().map(|(_, cells)| cells),
                    timeline.shift(),
                    least_seconds(data),
                )
            }),
        )
    }

    /// Returns the time of such an outage within a baseline that ends at this second.
    pub fn early_outage(&self, baseline_end: u64) -> Option<Period> {
        let signals = [
            (Signal::Latency, NOISE_TIME / SECOND),
            (Signal::Errors, 5.0 * MINOR_ERRORS),
        ];
        let ends = self
            .0
            .iter()
            .zip(signals)
            .filter_map(|(track, (signal, least))| {
                let (last, level) = (
                    track
                        .seconds
                        .partition_point(|second| *second < baseline_end),
                    |totals: Totals| track.mean_value(signal, totals),
                );
                let overall = level(track.of(0..last));
                let excess =
                    |end: &usize| (level(track.of(0..*end)) - overall) * track.of(0..*end).weight;
                let end = (3..last).max_by(|a, b| excess(a).total_cmp(&excess(b)))?;
                // Its first third shows that it was there from the start.
                let rest = level(track.of(end..last));
                [end / 3, end]
                    .iter()
                    .all(|&part| level(track.of(0..part)) >= (WORSE * rest).max(rest + least))
                    .then(|| track.seconds[end])
            });
        ends.max().map(|end| Period { start: 0, end })
    }
}
