//! Finds an outage that was going on when the range began. It has no rise, but would spoil every baseline.

use super::track::Track;
use super::{Period, Signal};
use crate::sums::SECOND;
use crate::thresholds::*;
use crate::timeline::{OWN_TIME, Timeline};

pub(crate) struct RequestTracks {
    /// The durations of all requests.
    durations: Track,
    /// The errors that fail the first ones.
    errors: Track,
}

impl RequestTracks {
    pub fn new(timeline: &Timeline, data: Period) -> Self {
        let roots = (timeline.series.iter()).filter(|((operation, root), _)| operation == root);
        let failing = timeline.series.iter().filter(|((operation, _), cells)| {
            let first = cells.iter().take(10).map(|cell| cell.1.harm);
            operation.kind < OWN_TIME && first.filter(|one| one.failed_requests > 0).count() > 1
        });
        Self {
            durations: Track::new(roots.map(|(_, cells)| cells), timeline, data),
            errors: Track::new(failing.map(|(_, cells)| cells), timeline, data),
        }
    }

    /// Returns the time of such an outage within a baseline that ends at this second.
    pub fn early_outage(&self, baseline_end: u64) -> Option<Period> {
        let signals = [
            (&self.durations, Signal::Latency, NOISE_TIME / SECOND),
            (&self.errors, Signal::Errors, 5.0 * MINOR_ERRORS),
        ];
        let ends = signals.into_iter().filter_map(|(track, signal, least)| {
            let last = (track.seconds).partition_point(|second| *second < baseline_end);
            let level = |stretch| track.mean_value(signal, track.of(stretch));
            let excess = |end: &usize| (level(0..*end) - level(0..last)) * track.of(0..*end).weight;
            let end = (3..last).max_by(|a, b| excess(a).total_cmp(&excess(b)))?;
            let least = (EARLY_OUTAGE_FACTOR * level(end..last)).max(level(end..last) + least);
            // Its first third shows that it was there from the start.
            (level(0..end / 3) >= least && level(0..end) >= least).then(|| track.seconds[end])
        });
        ends.max().map(|end| Period { start: 0, end })
    }
}
