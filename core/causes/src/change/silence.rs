//! Finds the services and consumers whose spans have stopped, although the requests that led to them go on. Whether their callers
//! do is for the ranking to confirm.

use std::collections::BTreeMap;
use std::rc::Rc;

use vivace_sort::ColdSort;

use super::rises::Rise;
use super::search::{Sign, least_seconds};
use super::track::Track;
use super::{Coverage, Period, Signal};
use crate::summary::{CLIENT, CONSUMER, Operation, PRODUCER, SERVER};
use crate::timeline::{Cells, HarmSums, Moments, QUEUE_TIME, Timeline, traces_of};

/// Traces that should have had the operation. Chance alone misses so many less than once in a million times.
const LEAST_MISSING: f64 = 15.0;

/// The servers, or the consumers, of one service.
struct Handlers<'t> {
    busiest: (u64, &'t Operation),
    /// The cells of each, and of the root operation of its traces. A consumer that begins its own traces has those of a busy producer.
    /// If the timeline is too large to keep roots, a busy producer or client stands in for all of them.
    series: Vec<(&'t Cells, &'t Cells)>,
}

/// Returns a rise of the share of unanswered requests for each silent service.
pub(super) fn signs(timeline: &Timeline, coverage: Coverage, data: Period) -> Vec<Sign<'_>> {
    let recent = data.end.saturating_sub(least_seconds(data));
    let [sent, called] = [PRODUCER, CLIENT].map(|kind| {
        let of_kind = timeline
            .series
            .iter()
            .filter(|(series, _)| series.0.kind == kind);
        of_kind.map(|(_, cells)| cells).max_by_key(|cells| {
            (
                cells
                    .last()
                    .map(|cell| (cell.0 + 1) << timeline.shift() > recent),
                cells.len(),
            )
        })
    });
    // A service that has renamed its operations is not silent, but one of its consumers can stop alone.
    let mut all: BTreeMap<(&str, Option<&str>), Handlers<'_>> = BTreeMap::new();
    for ((operation, root), cells) in timeline
        .series
        .iter()
        .filter(|(series, _)| matches!(series.0.kind, SERVER | CONSUMER))
    {
        let is_consumer = operation.kind == CONSUMER;
        let of_root = timeline.series.get(&(root.clone(), root.clone()));
        let sources = match (of_root.filter(|_| operation != root), is_consumer) {
            (None, true) => sent,
            (None, false) => called.filter(|_| of_root.is_none()),
            (of_root, _) => of_root,
        };
        let handlers = all
            .entry((&operation.service, is_consumer.then_some(&operation.name)))
            .or_insert(Handlers {
                busiest: (0, operation),
                series: Vec::new(),
            });
        handlers.busiest = handlers.busiest.max((traces_of(cells), operation));
        handlers
            .series
            .extend(sources.map(|sources| (cells, sources)));
    }
    all.into_values()
        .filter_map(|handlers| handlers.sign(timeline, coverage, data))
        .collect()
}

impl<'t> Handlers<'t> {
    /// Returns for how many seconds spans can be absent anyway: their latest or their mean wait and duration, or half of their second longest
    /// pause, as between two batches.
    fn delay(&self, timeline: &Timeline) -> u64 {
        let waits = Operation {
            kind: self.busiest.1.kind | QUEUE_TIME,
            ..self.busiest.1.clone()
        };
        let waits = timeline
            .series
            .range((waits.clone(), Operation::default())..)
            .take_while(|(series, _)| series.0 == waits);
        let all = waits
            .map(|(_, cells)| cells)
            .chain(self.series.iter().map(|series| series.0));
        let delays = all.flat_map(|cells| {
            let seconds = || {
                cells
                    .iter()
                    .map(|cell| u64::from(cell.1.harm.longest_millis / 1000))
            };
            [
                seconds().next_back().unwrap_or(0),
                seconds().sum::<u64>() / cells.len().max(1) as u64,
            ]
        });
        let repeated_pause = |cells: &Cells| {
            let mut pauses = Vec::from_iter(
                cells
                    .array_windows()
                    .map(|[one, next]| (next.0 - one.0) << timeline.shift()),
            );
            pauses.cold_sort();
            pauses.into_iter().nth_back(1)
        };
        let pause = self
            .series
            .iter()
            .filter_map(|series| repeated_pause(series.0))
            .min()
            .unwrap_or(0);
        delays.fold(pause / 2, u64::max)
    }

    fn sign(&self, timeline: &Timeline, coverage: Coverage, data: Period) -> Option<Sign<'t>> {
        let (operation, shift) = (self.busiest.1, timeline.shift());
        let last = self
            .series
            .iter()
            .filter_map(|(cells, _)| cells.last())
            .map(|cell| cell.0)
            .max()?;
        // The spans of a server whose calls succeed are more likely late than lost.
        let least = least_seconds(data) * if operation.kind == SERVER { 3 } else { 1 };
        if data.end.saturating_sub((last + 1) << shift) < least + 2 * self.delay(timeline) {
            return None;
        }
        let (mut expected, mut missing) = (Vec::new(), 0.0);
        for (own, sources) in &self.series {
            let (before, after) = sources.split_at(sources.partition_point(|cell| cell.0 <= last));
            let share = (traces_of(own) as f64 / traces_of(before).max(1) as f64).min(1.0);
            missing += share * traces_of(after) as f64;
            let answered = own.iter().map(|&(interval, moments)| {
                (
                    interval,
                    Moments {
                        failed: 0,
                        harm: HarmSums::default(),
                        ..moments
                    },
                )
            });
            let unanswered = after.iter().map(|&(interval, moments)| {
                let [weight, weight_squares] = [moments.weight, moments.weight_squares]
                    .map(|sum| (share * sum as f64).ceil() as u64);
                (
                    interval,
                    Moments {
                        traces: moments.traces,
                        weight,
                        weight_squares,
                        failed: weight,
                        ..Moments::default()
                    },
                )
            });
            expected.push(Cells::from_iter(answered.chain(unanswered)));
        }
        if missing.min(self.busiest.0 as f64) < LEAST_MISSING {
            return None;
        }
        let track = Track::new(expected.iter(), shift, least_seconds(data));
        let stretch = track
            .seconds
            .partition_point(|second| *second <= last << shift)..track.len();
        let mut rise = Rise::new(
            Signal::Errors,
            stretch.clone(),
            [track.of(0..stretch.start), track.of(stretch)],
        );
        rise.evidence = (2.0 * missing).sqrt();
        Some(Sign {
            is_silence: true,
            ..Sign::new(operation, coverage, Rc::new(track), rise, data)
        })
    }
}
