//! Adds traces to a timeline.

use foldhash::HashMap;

use super::{Name, Parent, Recorder, Span};
use crate::database::root_operation;
use crate::limits::{OPEN_CELLS, OPEN_ROWS};
use crate::summary::{INTERNAL, Operation};
use crate::sums::{MILLISECOND, Sum as _};
use crate::timeline::{Earliest, LOG_UNIT, Moments, Timeline, UNIT};

const SECOND: u64 = 1_000_000_000;
/// The most spans that one span stands for.
const WEIGHT: f64 = 65_536.0;

/// What has not moved into the timeline yet. Operations are numbers of the recorder.
#[derive(Default)]
pub(super) struct OpenTimeline {
    /// By operation, root operation and interval.
    cells: HashMap<(u32, u32, u64), Moments>,
    /// By service and version.
    versions: HashMap<(Name, Name), Earliest>,
    /// Of the current trace: operations and positions.
    spans: Vec<(u32, usize)>,
}

impl OpenTimeline {
    pub fn memory_bytes(&self) -> usize {
        self.cells.capacity() * size_of::<((u32, u32, u64), Moments)>()
            + self.versions.capacity() * size_of::<((Name, Name), Earliest)>()
    }

    pub fn flush(
        &mut self,
        timeline: &mut Timeline,
        text: impl Fn(Name) -> Box<str>,
        operation: impl Fn(u32) -> Operation,
    ) {
        let mut cells: Vec<_> = self.cells.drain().collect();
        cells.sort_unstable_by_key(|(key, _)| *key);
        let shift = timeline.shift();
        for cells in cells.chunk_by(|a, b| (a.0.0, a.0.1) == (b.0.0, b.0.1)) {
            let series = (operation(cells[0].0.0), operation(cells[0].0.1));
            let cells: Vec<_> = cells
                .iter()
                .map(|(key, moments)| (key.2, *moments))
                .collect();
            timeline.add(series, &cells, shift);
        }
        timeline.fit();
        for ((service, version), earliest) in self.versions.drain() {
            let (service, name, kind) = (text(service), text(version), 0);
            (timeline.versions).add(
                Operation {
                    service,
                    name,
                    kind,
                },
                &earliest,
            );
        }
    }
}

impl Recorder {
    /// Makes a summary for [`find_change`](crate::find_change), of traces that start within so many seconds.
    pub fn of_timeline(seconds: u64) -> Self {
        let mut recorder = Self::default();
        recorder.summary.timeline = Timeline::new(seconds);
        recorder
    }

    /// Records a trace that starts at these Unix nanoseconds. It needs no self times, critical times or peers, and of places only the version.
    pub fn add_to_timeline(&mut self, start: u64, spans: &[Span]) {
        let order = |span: &&Span| {
            let has_parent = span.parent != Parent::Root;
            (has_parent, span.start, !span.duration, span.id, span.kind)
        };
        let Some(root) = spans.iter().min_by_key(order) else {
            return;
        };
        let (open, second) = (&mut self.timeline, start / SECOND);
        let mut number = |span: &Span| self.operations.row((span.service, span.name, span.kind)).0;
        let mut last = None;
        open.spans.clear();
        for (at, span) in spans
            .iter()
            .enumerate()
            .filter(|(_, span)| span.weight > 0.0)
        {
            // The time of an internal span shows in the span above it.
            if span.kind != INTERNAL || span.parent == Parent::Root || span.id == root.id {
                open.spans.push((number(span), at));
            }
            let version = (span.service, span.place[0]);
            if last.replace(version) != Some(version) {
                open.versions
                    .entry(version)
                    .or_default()
                    .add(&Earliest(second));
            }
        }
        open.spans.sort_unstable();
        let root = self.operations.row(root_operation(root, spans)).0;
        let interval = second >> self.summary.timeline.shift();
        for same in open.spans.chunk_by(|a, b| a.0 == b.0) {
            let (mut weight, mut log, mut failed) = (0, 0, 0);
            for span in same.iter().map(|(_, at)| &spans[*at]) {
                let own = ((span.weight.min(WEIGHT) * UNIT + 0.5) as u64).max(1);
                weight += own;
                log += ((1.0 + span.duration as f64 / MILLISECOND).ln() * LOG_UNIT + 0.5) as u64;
                failed += own * u64::from(span.is_error);
            }
            if let count @ 2.. = same.len() as u64 {
                (weight, log, failed) = (weight / count, log / count, failed / count);
            }
            let cell = open.cells.entry((same[0].0, root, interval));
            cell.or_default().add(&Moments {
                traces: 1,
                weight,
                weight_squares: weight * weight,
                logs: weight * log,
                log_squares: weight * log * log,
                failed,
            });
        }
        self.summary
            .recorded
            .add(&u64::from(!open.spans.is_empty()));
        if open.cells.len() > OPEN_CELLS
            || open.versions.len() + self.operations.rows.len() > OPEN_ROWS
        {
            self.flush();
        }
    }
}
