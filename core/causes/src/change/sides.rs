//! Chooses the times that are compared for one change, so that the others are on both sides or on neither.

use serde::{Deserialize, Serialize};

use vivace_sort::ColdSort;

use super::Searched;
use super::episodes::{Episode, shared_borders};
use super::search::least_seconds;
use crate::limits::MIN_TRACES;
use crate::sides::Sides;
use crate::thresholds::*;

/// Unix seconds, without the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Period {
    pub start: u64,
    pub end: u64,
}

impl Period {
    pub(crate) fn new(start: u64, end: u64) -> Self {
        Self { start, end }
    }

    pub fn seconds(self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    pub(crate) fn overlap(self, other: Self) -> u64 {
        Self::new(self.start.max(other.start), self.end.min(other.end)).seconds()
    }
}

/// The baseline or the observed time of a change.
#[derive(Clone, Debug, PartialEq)]
pub struct Side {
    /// They ascend and do not touch. There is at least one.
    pub periods: Vec<Period>,
    /// The share of its traces that is enough to show the change.
    pub rate: f64,
    /// Its share of the time that has traces.
    pub share: f64,
    /// Its last period goes on beyond the stored traces.
    pub is_open: bool,
}

impl Side {
    fn seconds(&self) -> u64 {
        self.periods.iter().map(|period| period.seconds()).sum()
    }

    /// Returns the time from its first period to its last.
    pub fn extent(&self) -> Period {
        Period {
            start: self.periods[0].start,
            end: self.periods[self.periods.len() - 1].end,
        }
    }

    /// Returns the share of its time that lies within a period.
    pub(super) fn share_within(&self, other: Period) -> f64 {
        let within: u64 = self.periods.iter().map(|own| own.overlap(other)).sum();
        within as f64 / self.seconds().max(1) as f64
    }

    /// Returns the times between its periods.
    pub fn excluded(&self) -> impl Iterator<Item = Period> {
        self.periods.array_windows().map(|[first, second]| Period {
            start: first.end,
            end: second.start,
        })
    }

    /// Leaves a period out, if at least so many seconds remain. Returns whether they do.
    fn exclude(&mut self, other: Period, least: u64) -> bool {
        let parts = self.periods.iter().flat_map(|own| {
            let before = Period::new(own.start, own.end.min(other.start));
            [before, Period::new(own.start.max(other.end), own.end)]
        });
        let rest = Self {
            periods: parts.filter(|part| part.seconds() > 0).collect(),
            ..*self
        };
        let is_enough = rest.seconds() >= least.max(1);
        if is_enough {
            *self = rest;
        }
        is_enough
    }
}

/// Returns whether another episode is likely a part of the same fault, or only drift, and so stays in the sides of one that takes
/// the `period`: it began with that one, or is a further rise of the same operation.
fn stays(other: &Episode<'_>, episode: &Episode<'_>, period: Period) -> bool {
    let (times, timing) = (other.period(), other.timing());
    let began_with_it = shared_borders(timing, episode.timing())[0]
        && 2 * times.overlap(period) > times.seconds().min(period.seconds());
    let is_further_rise = times.start > period.start
        && episode.timing().is_lasting
        && timing.is_lasting
        && episode.has_rise_like(other.lead());
    !timing.is_brief && (other.is_faint() || began_with_it) || is_further_rise
}

impl Searched<'_> {
    /// Returns the sides of an episode that takes the `period`.
    pub(super) fn sides(&self, episode: &Episode<'_>, period: Period) -> Sides<Side> {
        let (lead, data) = (episode.lead(), self.data);
        let (stretch, traces) = (&lead.rise.stretch, lead.rise.sides.observed.traces);
        let wanted = WANTED_TRACES.max(traces * WANTED_LIKELIHOOD / lead.likelihood);
        let others = (self.episodes.iter())
            .filter(|one| !std::ptr::eq(*one, episode) && !stays(one, episode, period));
        // If too little time remains to leave out all, the most harmful go first.
        let mut others = Vec::from_iter(others.map(|other| (other.total_harm(), other.timing())));
        others.cold_sort_by(|a, b| b.0.total_cmp(&a.0));
        let early_outage = self.requests.early_outage(period.start);
        let before = Period::new(data.start, period.start);
        let baseline = (before, 0..stretch.start, 2.0 * wanted);
        Sides::new(baseline, (period, stretch.clone(), wanted)).map(|(whole, stretch, wanted)| {
            let rate = lead.coverage.rate();
            let per_second = lead.track.of(stretch).traces / rate / whole.seconds().max(1) as f64;
            let needed = (wanted.min(traces / rate) / 4.0).max(1.5 * MIN_TRACES as f64);
            let least = least_seconds(data).max((needed / per_second) as u64);
            let mut side = Side {
                periods: vec![whole],
                rate: 1.0,
                share: 1.0,
                is_open: false,
            };
            if let Some(outage) = early_outage {
                side.exclude(outage, least);
            }
            for (_, other) in &others {
                let (times, margin) = (other.period, other.uncertainty.min(least_seconds(data)));
                // If it began earlier and goes on, both sides get it.
                let goes_on =
                    times.start < period.start && 4 * times.overlap(period) > 3 * period.seconds();
                let before = Period::new(0, (times.start + margin).min(period.start));
                if !(goes_on && side.exclude(before, least)) {
                    let kept = u64::from(other.is_brief) * whole.seconds() / 3;
                    let times = Period::new(times.start.saturating_sub(margin), times.end + margin);
                    side.exclude(times, least.max(kept));
                }
            }
            side.is_open = episode.timing().is_lasting && side.extent().end == period.end;
            side.share = side.seconds() as f64 / data.seconds() as f64;
            side.rate = (wanted / (per_second * side.seconds() as f64)).min(1.0);
            side
        })
    }
}
