//! Adds traces to a timeline.

use foldhash::{HashMap, HashSet};

use super::rows::Rows;
use super::waits::QueueWait;
use super::{Name, Parent, Recorder, Span, SpanPurpose};
use crate::children::parent_of;
use crate::limits::{OPEN_CELLS, OPEN_ROWS};
use crate::summary::{CONSUMER, INTERNAL, Operation, PRODUCER, SummaryDialect};
use crate::sums::{MILLISECOND, Sum as _};
use crate::timeline::{
    Earliest, HarmSums, LOG_UNIT, Moments, OWN_TIME, QUEUE_TIME, Timeline, UNIT,
};

/// Internal spans between a call and the span that it counts for.
const INTERNAL_DEPTH: usize = 32;
const SECOND: u64 = 1_000_000_000;
/// The most spans that one span stands for.
const WEIGHT: f64 = 65_536.0;

/// What has not moved into the timeline yet. Operations are numbers of the recorder.
#[derive(Default)]
pub(super) struct OpenTimeline {
    /// By operation, root operation and interval.
    cells: Rows<(u32, u32, u64), Moments>,
    /// By service, version and period.
    versions: HashMap<(Name, Name, u8), Earliest>,
    /// Of the current trace: operations, positions and nanoseconds.
    spans: Vec<(u32, usize, u64)>,
    /// The last service and version that were noted, with a second that is not before their earliest.
    last_version: Option<((Name, Name, u8), u64)>,
    /// That of the last single span.
    last_operation: u32,
    /// The internal operations that are no roots.
    pub internal: HashSet<u32>,
    /// By position.
    below: Vec<Below>,
}

/// What lies below a span, apart from internal spans.
#[derive(Clone, Copy, Default)]
struct Below {
    has_failed: bool,
    /// Of the nearest spans that it waits for: the sum of their durations, their first start and their last end.
    calls: Option<(u64, u64, u64)>,
}

#[inline]
fn weight_of(span: &Span) -> u64 {
    ((span.weight.min(WEIGHT) * UNIT + 0.5) as u64).max(1)
}

#[inline]
fn log_of(nanos: u64) -> u64 {
    ((1.0 + nanos as f64 / MILLISECOND).ln() * LOG_UNIT + 0.5) as u64
}

/// Returns the sums of one observation of so many nanoseconds. `failed` is its weight if it has failed a request.
#[inline]
fn harm_of(dialect: SummaryDialect, weight: u64, nanos: u64, failed: u64) -> HarmSums {
    match dialect {
        SummaryDialect::Release05 | SummaryDialect::Current => HarmSums {
            micros: weight.saturating_mul(nanos / 1000),
            longest_millis: (nanos / 1_000_000).try_into().unwrap_or(u32::MAX),
            failed_requests: failed as u32,
        },
        SummaryDialect::Release03 | SummaryDialect::Release04 => HarmSums::default(),
    }
}

impl OpenTimeline {
    #[inline]
    fn observe(
        &mut self,
        cell: (u32, u32, u64),
        weight: u64,
        log: u64,
        failed: u64,
        harm: HarmSums,
    ) {
        self.cells.row(cell).1.add(&Moments {
            traces: 1,
            weight,
            weight_squares: weight * weight,
            logs: weight * log,
            log_squares: weight * log * log,
            failed,
            harm,
        });
    }

    #[inline]
    fn note_version(&mut self, span: &Span, second: u64, period: u8) {
        let has_version = span.place[0] != Name::default();
        let period = if has_version { period } else { 0 };
        let version = (span.service, span.place[0], period);
        if (self.last_version).is_none_or(|(last, earliest)| last != version || second < earliest) {
            let earliest = self.versions.entry(version).or_default();
            earliest.add(&Earliest(second));
            self.last_version = Some((version, earliest.0));
        }
    }

    /// Tells the ancestors of a span that is not internal of its failure and its time.
    #[inline]
    fn pass_up(&mut self, spans: &[Span], at: usize) {
        let parent = |at: &usize| parent_of(spans, *at);
        let (span, ancestors) = (&spans[at], || std::iter::successors(parent(&at), parent));
        if span.is_error {
            ancestors().find(|above| std::mem::replace(&mut self.below[*above].has_failed, true));
        }
        let caller = ancestors()
            .take(INTERNAL_DEPTH)
            .find(|above| spans[*above].kind != INTERNAL || spans[*above].parent == Parent::Root);
        if let Some(caller) =
            caller.filter(|caller| span.kind != CONSUMER && spans[*caller].kind != PRODUCER)
        {
            let calls = self.below[caller].calls.get_or_insert((0, u64::MAX, 0));
            *calls = (
                calls.0.saturating_add(span.duration),
                calls.1.min(span.start),
                calls.2.max(span.end()),
            );
        }
    }

    pub fn memory_bytes(&self) -> usize {
        self.cells.memory_bytes()
            + self.versions.capacity() * size_of::<((Name, Name, u8), Earliest)>()
    }

    pub fn flush(
        &mut self,
        timeline: &mut Timeline,
        text: impl Fn(Name) -> Box<str>,
        operation: impl Fn(u32) -> Operation,
    ) {
        // Sorting numbers is much quicker than sorting the cells. The order of intervals only saves time, so their low bits suffice.
        let rows = &self.cells.rows;
        let order = (0_u128..)
            .zip(rows)
            .map(|(at, &((own, root, interval), _))| {
                u128::from(own) << 96
                    | u128::from(root) << 64
                    | u128::from(interval as u32) << 32
                    | at
            });
        let mut order = Vec::from_iter(order);
        order.sort_unstable();
        let (row, mut cells) = (|number: &u128| &rows[*number as u32 as usize], Vec::new());
        for series in order.chunk_by(|a, b| a >> 64 == b >> 64) {
            cells.clear();
            cells.extend(series.iter().map(row).map(|(key, sums)| (key.2, *sums)));
            let (own, root, _) = row(&series[0]).0;
            timeline.add((operation(own), operation(root)), &cells, timeline.shift());
        }
        self.cells.clear();
        timeline.fit();
        self.last_version = None;
        for ((service, version, kind), earliest) in self.versions.drain() {
            let (service, name) = (text(service), text(version));
            let version = Operation {
                service,
                name,
                kind,
            };
            timeline.versions.add(version, &earliest);
        }
    }
}

impl Recorder {
    /// Makes a summary for [`find_changes`](crate::find_changes), of traces that start within so many seconds.
    pub fn of_timeline(seconds: u64) -> Self {
        let mut recorder = Self::default();
        recorder.summary.timeline = Timeline::new(seconds);
        recorder
    }

    /// The same for a range with so many traces that intervals of a second would not fit anyway.
    pub fn of_busy_timeline(seconds: u64) -> Self {
        let mut recorder = Self::of_timeline(seconds);
        let timeline = &mut recorder.summary.timeline;
        timeline.level = timeline.widest.saturating_sub(1).min(4);
        recorder
    }

    fn version_period(&self, second: u64) -> u8 {
        match self.dialect {
            SummaryDialect::Release05 | SummaryDialect::Current => {
                (second >> self.summary.timeline.version_shift()) as u8
            }
            SummaryDialect::Release03 | SummaryDialect::Release04 => 0,
        }
    }

    /// Records a span on its own, which starts in this Unix second.
    #[inline]
    pub fn add_span_to_timeline(&mut self, second: u64, span: &Span) {
        // Projections have the spans of an operation in a row.
        let key = (span.service, span.name, span.kind);
        let last = &mut self.timeline.last_operation;
        if (self.operations.rows.get(*last as usize)).is_none_or(|row| row.0 != key) {
            *last = self.operations.row(key).0;
        }
        let operation = *last;
        let (interval, weight) = (second >> self.summary.timeline.shift(), weight_of(span));
        let is_poll = self.purpose(span) == SpanPurpose::Poll;
        let nanos = if is_poll { 0 } else { span.duration };
        let failed = weight * u64::from(span.is_error);
        let harm = harm_of(self.dialect, weight, nanos, failed);
        let cell = (operation, operation, interval);
        (self.timeline).observe(cell, weight, log_of(nanos), failed, harm);
        self.timeline
            .note_version(span, second, self.version_period(second));
        self.flush_full_timeline();
    }

    /// Records a trace that starts at these Unix nanoseconds. It needs no self times, critical times or peers, and of places only the version.
    pub fn add_to_timeline(&mut self, start: u64, spans: &[Span]) {
        self.without_idle_time(spans, |recorder, spans| {
            recorder.add_spans_to_timeline(start / SECOND, spans)
        });
    }

    fn add_spans_to_timeline(&mut self, second: u64, spans: &[Span]) {
        let order = |(_, span): &(usize, &Span)| {
            let has_parent = span.parent != Parent::Root;
            (has_parent, span.start, !span.duration, span.id, span.kind)
        };
        let Some((root_at, root)) = spans.iter().enumerate().min_by_key(order) else {
            return;
        };
        let has_failed_consumer = spans
            .iter()
            .any(|span| span.is_error && span.kind == CONSUMER);
        let may_have_redeliveries =
            has_failed_consumer && self.dialect >= SummaryDialect::Release05;
        if may_have_redeliveries {
            self.link(spans);
        }
        let has_failed_request = root.is_error || has_failed_consumer;
        let (period, endpoint) = (self.version_period(second), self.endpoint(spans, root_at));
        let open = &mut self.timeline;
        let mut number =
            |span: &Span, kind: u8| self.operations.row((span.service, span.name, kind)).0;
        open.spans.clear();
        open.below.clear();
        open.below.resize(spans.len(), Below::default());
        for (at, span) in spans.iter().enumerate().filter(|one| one.1.weight > 0.0) {
            // The time of an internal span shows in the span above it.
            if span.kind != INTERNAL || span.parent == Parent::Root || span.id == root.id {
                open.spans
                    .push((number(span, span.kind), at, span.duration));
                if self.dialect != SummaryDialect::Release03 {
                    open.pass_up(spans, at);
                }
            } else if self.dialect != SummaryDialect::Release03 {
                open.internal.insert(number(span, INTERNAL));
            }
            if let Some(wait) = QueueWait::before(spans, at, self.dialect, &self.purposes)
                && !(may_have_redeliveries && self.nodes[at].is_retry)
            {
                open.spans
                    .push((number(span, span.kind | QUEUE_TIME), at, wait.nanos));
            }
            open.note_version(span, second, period);
        }
        // A missing child would look like own time.
        let is_whole = (0..spans.len()).all(|at| at == root_at || parent_of(spans, at).is_some());
        for (at, (span, below)) in spans.iter().zip(&open.below).enumerate() {
            if let Some((sum, start, end)) = below.calls.filter(|_| is_whole && span.weight > 0.0) {
                let own = span.duration.saturating_sub(sum.min(end - start));
                (open.spans).push((number(span, span.kind | OWN_TIME), at, own));
            }
        }
        let mut observed = std::mem::take(&mut open.spans);
        observed.sort_unstable_by_key(|span| span.0);
        let root = self.operations.row(endpoint).0;
        let interval = second >> self.summary.timeline.shift();
        for same in observed.chunk_by(|a, b| a.0 == b.0) {
            let (mut weight, mut log, mut failed, mut time) = (0, 0, 0, 0_u64);
            for &(_, at, nanos) in same {
                let own = weight_of(&spans[at]);
                weight += own;
                log += log_of(nanos);
                time.add(&nanos);
                failed += own * u64::from(spans[at].is_error && !open.below[at].has_failed);
            }
            if let count @ 2.. = same.len() as u64 {
                (weight, log, time) = (weight / count, log / count, time / count);
                failed = if self.dialect == SummaryDialect::Release03 {
                    failed / count
                } else {
                    failed.min(weight)
                };
            }
            let fatal = failed * u64::from(has_failed_request);
            let harm = harm_of(self.dialect, weight, time, fatal);
            open.observe((same[0].0, root, interval), weight, log, failed, harm);
        }
        self.summary.recorded.add(&u64::from(!observed.is_empty()));
        open.spans = observed;
        self.flush_full_timeline();
    }

    #[inline]
    fn flush_full_timeline(&mut self) {
        let open = &self.timeline;
        if open.cells.rows.len() > OPEN_CELLS
            || open.versions.len() + self.operations.rows.len() > OPEN_ROWS
        {
            self.flush();
        }
    }
}
