//! Searches each operation of some timelines for rises.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use super::rises::Rise;
use super::track::Track;
use super::{Coverage, Period, Signal, silence};
use crate::database::ServicesWithRequests;
use crate::harm::{Severity, missing_answer};
use crate::limits::MIN_TRACES;
use crate::rules::{self, RuleLog};
use crate::statistics::p_value;
use crate::summary::{CLIENT, CONSUMER, Operation, Summary};
use crate::sums::SECOND;
use crate::thresholds::*;
use crate::timeline::{Cells, OWN_TIME, QUEUE_TIME, Series, Timeline, traces_of};

/// A rise of one operation.
pub(crate) struct Sign<'t> {
    pub operation: &'t Operation,
    pub coverage: Coverage,
    pub track: Rc<Track>,
    /// If `track` has own times: the whole durations, which are what is reported.
    pub durations: Option<Rc<Track>>,
    pub rise: Rise,
    /// One that lasts ends with the data.
    pub period: Period,
    /// It is a whole duration, which includes that of calls.
    pub has_calls: bool,
    /// Its errors stand for requests that its operation has not answered.
    pub is_silence: bool,
    /// Its operation mostly fails, so its track has all requests, and its errors are those that have the operation.
    pub is_of_requests: bool,
    /// See [`Track::added`].
    pub added: f64,
    pub is_lasting: bool,
    pub is_brief: bool,
    pub likelihood: f64,
    /// Seconds by which its borders may be wrong.
    pub uncertainty: u64,
}

impl<'t> Sign<'t> {
    pub fn new(
        operation: &'t Operation,
        coverage: Coverage,
        track: Rc<Track>,
        rise: Rise,
        data: Period,
    ) -> Self {
        let is_lasting = track.is_lasting(&rise, data.end);
        let likelihood = track.likelihood(rise.signal, rise.sides).max(1.0);
        let start = track.seconds[rise.stretch.start];
        let seconds = track.duration(rise.stretch.clone());
        let end = (start + seconds).max(if is_lasting { data.end } else { 0 });
        let vague_share = UNCERTAIN_LIKELIHOOD / likelihood + 3.0 / rise.sides.observed.traces;
        Self {
            operation,
            coverage,
            period: Period { start, end },
            is_lasting,
            is_silence: false,
            is_of_requests: false,
            added: track.added(&rise),
            is_brief: track.is_brief(&rise, data.end),
            likelihood,
            uncertainty: track.width + (seconds as f64 * vague_share) as u64,
            track,
            durations: None,
            has_calls: false,
            rise,
        }
    }

    /// Returns whether its operation has no traces after it, as if they are stuck in a queue.
    pub fn is_last(&self) -> bool {
        self.rise.stretch.end == self.track.len()
    }

    /// Returns whether it is a rise of errors, of which it is known whether their requests have failed. Single spans do not tell.
    pub fn has_request_outcomes(&self) -> bool {
        self.rise.signal == Signal::Errors
            && !self.is_silence
            && matches!(self.coverage, Coverage::Traces { .. })
    }

    /// Returns how many more of the requests that have the operation fail with its errors, as a share.
    pub fn added_failures(&self) -> f64 {
        let failures = self.rise.sides.map(|side| self.track.failed_requests(side));
        failures.growth().max(0.0)
    }

    /// Returns its harm to one request that has the operation.
    pub fn harm_per_request(&self) -> f64 {
        let harm = match self.rise.signal {
            _ if self.is_silence => missing_answer(self.operation),
            Signal::Errors => HANDLED_ERROR * self.added + FAILED_REQUEST * self.added_failures(),
            Signal::Latency => self.added * SECOND,
            Signal::QueueTime => QUEUE_WEIGHT * self.added * SECOND,
        };
        harm.min(FAILED_REQUEST)
    }

    /// Returns its harm to all requests of one second.
    pub fn harm_per_second(&self) -> f64 {
        let stretch = self.rise.stretch.clone();
        self.harm_per_request() * self.track.of(stretch.clone()).weight
            / self.coverage.rate()
            / self.track.duration(stretch) as f64
    }

    pub fn severity(&self) -> Severity {
        let usual = match &self.durations {
            Some(whole) => whole.value(Signal::Latency, whole.all()),
            None => self.track.value(self.rise.signal, self.rise.sides.baseline),
        };
        match self.rise.signal {
            Signal::Errors => Severity::of_errors(self.added),
            Signal::Latency | Signal::QueueTime => {
                Severity::of_time(self.harm_per_request(), self.added / usual)
            }
        }
    }

    /// A slowdown is largest where it begins. A call grows about as much as the span that answers it.
    pub fn strength(&self) -> f64 {
        let is_call = self.operation.kind & !OWN_TIME == CLIENT;
        // Single spans do not tell whether they pass an error on.
        let may_pass_on =
            self.rise.signal == Signal::Errors && matches!(self.coverage, Coverage::Spans { .. });
        self.rise.shift()
            * (1.0 - 1.0 / self.rise.evidence)
            * if is_call { 0.9 } else { 1.0 }
            * if may_pass_on { 0.5 } else { 1.0 }
    }
}

pub(super) fn least_seconds(data: Period) -> u64 {
    LEAST_SECONDS.min(data.seconds() / 10)
}

/// Returns the time in which a timeline has traces.
pub(super) fn extent(timeline: &Timeline) -> Option<Period> {
    let firsts = timeline.series.values().filter_map(|cells| cells.first());
    let lasts = timeline.series.values().filter_map(|cells| cells.last());
    let start = firsts.map(|cell| cell.0).min()? << timeline.shift();
    let end = (lasts.map(|cell| cell.0).max()? + 1) << timeline.shift();
    Some(Period { start, end })
}

fn compared_series(timeline: &Timeline) -> Vec<(&Series, &Cells)> {
    let all = timeline.series.iter();
    let counted =
        (all.clone()).map(|((operation, root), cells)| (operation, root, traces_of(cells)));
    let services = ServicesWithRequests::new(counted, 2 * MIN_TRACES);
    Vec::from_iter(all.filter(|((_, root), cells)| !cells.is_empty() && services.compares(root)))
}

fn track_of(series: &[(&Series, &Cells)], timeline: &Timeline, data: Period) -> Rc<Track> {
    Rc::new(Track::new(series.iter().map(|one| one.1), timeline, data))
}

pub(super) fn with_kind(operation: &Operation, kind: u8) -> Operation {
    let mut other = operation.clone();
    other.kind = kind;
    other
}

/// The search of one operation for rises.
pub(crate) struct OperationSearch<'a, 't> {
    pub operation: &'t Operation,
    /// Its cells, for each root operation.
    pub series: &'a [(&'t Series, &'t Cells)],
    pub timeline: &'t Timeline,
    pub data: Period,
    pub track: Rc<Track>,
    coverage: Coverage,
    /// The number of tests so far, which the final correction can only exceed.
    tests: f64,
    pub signs: Vec<Sign<'t>>,
    /// Rises of errors that count only if no other operation has any at that time.
    pub fallbacks: Vec<Sign<'t>>,
}

impl<'t> OperationSearch<'_, 't> {
    /// Returns the rises of a track of the operation that chance may not explain.
    pub fn find(&self, track: &Rc<Track>, signal: Signal) -> Vec<Sign<'t>> {
        let mut rises = track.rises(signal);
        rises.retain(|rise| p_value(rise.evidence) * self.tests < SEARCH_FALSE_ALARMS);
        let sign = |rise| {
            Sign::new(
                self.operation,
                self.coverage,
                track.clone(),
                rise,
                self.data,
            )
        };
        rises.into_iter().map(sign).collect()
    }
}

/// Returns the rises that chance does not explain.
pub(super) fn clear_signs<'t>(
    timelines: &'t [(Summary, Coverage)],
    data: Period,
    log: &mut RuleLog,
) -> Vec<Sign<'t>> {
    let (sampled, sample) = (&timelines[0].0.timeline, timelines[0].1);
    let selected = BTreeSet::from_iter(sampled.series.keys().map(|series| &series.0));
    let (mut signs, mut fallbacks, mut tests) = (Vec::new(), Vec::new(), 1.0);
    for (Summary { timeline, .. }, coverage) in timelines {
        let all = compared_series(timeline);
        for series in all.chunk_by(|a, b| a.0.0 == b.0.0) {
            let (operation, kind) = (&series[0].0.0, series[0].0.0.kind);
            if matches!(coverage, Coverage::Queues { .. }) && kind & QUEUE_TIME == 0
                || !coverage.is_selected() && !selected.contains(operation)
            {
                continue;
            }
            let track = track_of(series, timeline, data);
            tests += track.tests() * track.signals(kind).len() as f64;
            let mut search = OperationSearch {
                operation,
                series,
                timeline,
                data,
                track,
                coverage: *coverage,
                tests,
                signs: Vec::new(),
                fallbacks: Vec::new(),
            };
            for &signal in search.track.signals(kind) {
                search.signs.extend(search.find(&search.track, signal));
            }
            log.apply(rules::RISES, |rule| rule(&mut search));
            let is_own_time = kind & OWN_TIME != 0;
            let counterpart = with_kind(operation, kind ^ OWN_TIME);
            let durations = LazyCell::new(|| {
                let whole = &all[all.partition_point(|one| one.0.0 < counterpart)..];
                let whole = &whole[..whole.partition_point(|one| one.0.0 == counterpart)];
                (is_own_time && !whole.is_empty()).then(|| track_of(whole, timeline, data))
            });
            let has_calls = !is_own_time && selected.contains(&counterpart);
            signs.extend(search.signs.into_iter().map(|sign| Sign {
                durations: durations.clone(),
                has_calls: has_calls && sign.rise.signal == Signal::Latency,
                ..sign
            }));
            fallbacks.extend(search.fallbacks);
        }
    }
    for fallback in fallbacks {
        let mut errors = (signs.iter()).filter(|sign| sign.rise.signal == Signal::Errors);
        if errors.all(|sign| sign.period.overlap(fallback.period) == 0) {
            signs.push(fallback);
        }
    }
    // The many spans of one slow trace look like a brief change.
    signs.retain(|sign| {
        p_value(sign.rise.evidence) * tests < SEARCH_FALSE_ALARMS
            && !(sign.is_brief && matches!(sign.coverage, Coverage::Spans { .. }))
    });
    signs.extend(silence::signs(sampled, sample, data));
    signs
}

/// Returns the likeliest lasting rise, and whether it is that of a whole service. Rare operations show one only together.
/// Their spans share traces, so that is no test.
pub(super) fn likeliest_sign(
    (Summary { timeline, .. }, coverage): &(Summary, Coverage),
    data: Period,
) -> Option<(Sign<'_>, bool)> {
    let all = compared_series(timeline).into_iter();
    let (queues, mut spans): (Vec<_>, Vec<_>) = all.partition(|one| one.0.0.kind & QUEUE_TIME != 0);
    spans.retain(|(series, _)| series.0.kind <= CONSUMER);
    let has_several = |series: &&[(&Series, &Cells)]| series[0].0.0 != series[series.len() - 1].0.0;
    let services = [&spans, &queues].map(|all| all.chunk_by(|a, b| a.0.0.service == b.0.0.service));
    let ([services, queues], operations) = (services, spans.chunk_by(|a, b| a.0.0 == b.0.0));
    let (mut best, mut least) = (None, LEAST_GUESS);
    for series in operations.chain(services).chain(queues.filter(has_several)) {
        let (operation, track) = (&series[0].0.0, track_of(series, timeline, data));
        for &signal in track.signals(operation.kind) {
            if let Some(rise) = track.likeliest_rise(signal, least)
                && (signal == Signal::Errors || track.is_sustained(&rise))
            {
                let mut sign = Sign::new(operation, *coverage, Rc::clone(&track), rise, data);
                (least, sign.is_brief) = (sign.rise.evidence, false);
                best = Some((sign, has_several(&series)));
            }
        }
    }
    best
}
