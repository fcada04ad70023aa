//! Finds the services and consumers whose spans have stopped, although the requests that led to them go on. Whether their callers
//! do is for the ranking to confirm.

use std::collections::BTreeMap;
use std::rc::Rc;

use vivace_semconv::request::is_routeless_name;
use vivace_sort::ColdSort;

use super::rises::Rise;
use super::search::{Sign, least_seconds};
use super::track::Track;
use super::{Coverage, Period, Signal};
use crate::sides::Sides;
use crate::summary::{CLIENT, CONSUMER, Operation, PRODUCER, SERVER};
use crate::thresholds::LEAST_MISSING;
use crate::timeline::{Cells, HarmSums, Moments, QUEUE_TIME, Timeline, traces_of};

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
        let is_recent = |cell: &(u64, Moments)| (cell.0 + 1) << timeline.shift() > recent;
        let of_kind = (timeline.series.iter()).filter(|(series, _)| series.0.kind == kind);
        let cells = of_kind.map(|(_, cells)| cells);
        cells.max_by_key(|cells| (cells.last().map(is_recent), cells.len()))
    });
    // The requests of an endpoint behind a proxy go on as those that reach no route.
    let of_proxies = timeline
        .series
        .keys()
        .filter(|(own, root)| own != root && is_routeless_name(&own.name));
    let unreached = BTreeMap::from_iter(
        of_proxies.filter_map(|(own, endpoint)| Some((endpoint, timeline.requests(own)?))),
    );
    // A service that has renamed its operations is not silent, but one of its consumers can stop alone.
    let mut all: BTreeMap<(&str, Option<&str>), Handlers<'_>> = BTreeMap::new();
    let handlers = (timeline.series.iter()).filter(|one| matches!(one.0.0.kind, SERVER | CONSUMER));
    for ((operation, root), cells) in handlers {
        let is_consumer = operation.kind == CONSUMER;
        let of_root = timeline.requests(root);
        let sources = match (of_root.filter(|_| operation != root), is_consumer) {
            (None, true) => sent,
            (None, false) => called
                .filter(|_| of_root.is_none())
                .or(unreached.get(root).copied()),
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
        let mut queue = self.busiest.1.clone();
        queue.kind |= QUEUE_TIME;
        let waits = (timeline.series).range((queue.clone(), Operation::default())..);
        let waits = waits.map_while(|(series, cells)| (series.0 == queue).then_some(cells));
        let own = self.series.iter().map(|series| series.0);
        let delays = waits.chain(own.clone()).map(|cells| {
            let mut seconds =
                (cells.iter()).map(|cell| u64::from(cell.1.harm.longest_millis / 1000));
            let mean = seconds.clone().sum::<u64>() / cells.len().max(1) as u64;
            mean.max(seconds.next_back().unwrap_or(0))
        });
        let repeated_pauses = own.filter_map(|cells| {
            let mut pauses =
                Vec::from_iter(cells.array_windows().map(|[one, next]| next.0 - one.0));
            pauses.cold_sort();
            Some(pauses.into_iter().nth_back(1)? << timeline.shift())
        });
        delays.fold(repeated_pauses.min().unwrap_or(0) / 2, u64::max)
    }

    fn sign(&self, timeline: &Timeline, coverage: Coverage, data: Period) -> Option<Sign<'t>> {
        let (operation, shift) = (self.busiest.1, timeline.shift());
        let lasts = self.series.iter().filter_map(|(cells, _)| cells.last());
        let last = lasts.map(|cell| cell.0).max()?;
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
            let answered = own.iter().map(|&(interval, mut moments)| {
                (moments.failed, moments.harm) = (0, HarmSums::default());
                (interval, moments)
            });
            let unanswered = after.iter().map(|&(interval, all)| {
                let part = |sum: u64| (share * sum as f64).ceil() as u64;
                let moments = Moments {
                    traces: all.traces,
                    weight: part(all.weight),
                    weight_squares: part(all.weight_squares),
                    failed: part(all.weight),
                    ..Moments::default()
                };
                (interval, moments)
            });
            expected.push(Cells::from_iter(answered.chain(unanswered)));
        }
        if missing.min(self.busiest.0 as f64) < LEAST_MISSING {
            return None;
        }
        let track = Track::new(expected.iter(), timeline, data);
        let start = (track.seconds).partition_point(|second| *second <= last << shift);
        let sides = Sides::new(track.of(0..start), track.of(start..track.len()));
        let mut rise = Rise::new(Signal::Errors, start..track.len(), sides);
        rise.evidence = (2.0 * missing).sqrt();
        Some(Sign {
            is_silence: true,
            ..Sign::new(operation, coverage, Rc::new(track), rise, data)
        })
    }
}
