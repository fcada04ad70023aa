//! Traffic on a virtual clock, and the processes that see it.

use std::collections::BTreeMap;
use std::sync::Arc;

use fastrand::Rng;
use vivace_anomaly::{Detector, Detectors, Episode, Kind, Observer, Sensitivity};
use vivace_model::{
    EventRow, Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value,
};
use vivace_sampling::operations::Operations;
use vivace_testkit::span_row;

pub const TENANT: &str = "t";

/// Unix seconds.
pub const START: u64 = 1_800_000_000;

/// Traces a minute of one operation.
#[derive(Clone, Copy)]
pub struct Flow<'a> {
    pub service: &'a str,
    pub name: &'a str,
    pub per_minute: u64,
    pub millis: f64,
    pub errors: f64,
    /// Of its errors.
    pub exception: &'a str,
    /// The operation of its parent span, in the service `front`. That span comes later, in another batch.
    pub caller: Option<&'a str>,
}

pub const PAY: Flow<'static> = Flow {
    service: "shop",
    name: "pay",
    per_minute: 60,
    millis: 20.0,
    errors: 0.0,
    exception: "Declined",
    caller: None,
};
pub const LIST: Flow<'static> = Flow {
    name: "list",
    ..PAY
};

pub struct Span<'a> {
    pub flow: Flow<'a>,
    pub trace: TraceId,
    pub id: u64,
    pub parent: Option<u64>,
    pub start: u64,
    pub millis: f64,
    pub is_error: bool,
}

pub fn batch<'a>(spans: impl IntoIterator<Item = &'a Span<'a>>) -> Option<SpanBatch> {
    let mut builder = SpanBatchBuilder::new();
    let scope = builder
        .scope(StringId(0), StringId(0), 0, StringId(0))
        .unwrap();
    let add = |builder: &mut SpanBatchBuilder, owner, key, value| {
        let (key, value) = (builder.intern(key), builder.intern(value));
        builder.attribute(owner, key, Value::string(value));
    };
    for span in spans {
        add(
            &mut builder,
            Owner::Resource,
            "service.name",
            span.flow.service,
        );
        let resource = builder.resource(0, StringId(0), &[]).unwrap();
        if span.is_error {
            add(
                &mut builder,
                Owner::Event,
                "exception.type",
                span.flow.exception,
            );
            let name = builder.intern("exception");
            builder.event(EventRow {
                time_unix_nano: span.start,
                name,
                dropped_attributes_count: 0,
            });
        }
        let row = SpanRow {
            name: builder.intern(span.flow.name),
            kind: 2,
            start_unix_nano: span.start,
            end_unix_nano: span.start + (span.millis * 1e6) as u64,
            status_code: if span.is_error { 2 } else { 0 },
            parent_span_id: span.parent.map(|id| SpanId(id.to_le_bytes())),
            ..span_row(span.trace, SpanId(span.id.to_le_bytes()), resource, scope)
        };
        builder.end_span(row).unwrap();
    }
    builder.finish()
}

pub struct Process {
    pub detectors: Detectors,
    pub detector: Arc<Detector>,
    pub observer: Observer,
    operations: Operations,
}

impl Process {
    pub fn new(memory: u64) -> Self {
        let detectors = Detectors::new(memory);
        Self {
            detector: detectors.detector(TENANT),
            observer: detectors.observer(TENANT, Sensitivity::Medium),
            detectors,
            operations: Operations::default(),
        }
    }

    /// Returns the selected traces.
    pub fn observe(&mut self, batch: &SpanBatch, now: u64) -> Vec<TraceId> {
        let (view, mut selected) = (batch.view(), Vec::new());
        self.observer
            .observe(&view, self.operations.read(&view), now);
        self.observer
            .selected(&view, |run| selected.push(view.trace_run(run).0));
        selected
    }
}

pub struct World {
    pub processes: Vec<Process>,
    pub now: u64,
    pub random: Rng,
    /// With the operation, the milliseconds and the error flag of their first span.
    pub selected: BTreeMap<TraceId, (String, f64, bool)>,
}

impl World {
    pub fn new(processes: usize) -> Self {
        Self {
            processes: (0..processes).map(|_| Process::new(64 << 20)).collect(),
            now: START,
            random: Rng::with_seed(7),
            selected: BTreeMap::new(),
        }
    }

    /// After 30 minutes of these flows.
    pub fn warm(processes: usize, flows: &[Flow<'_>]) -> Self {
        let mut world = Self::new(processes);
        world.run(30, flows);
        assert_eq!(world.episodes(), []);
        world.selected.clear();
        world
    }

    pub fn span<'a>(&mut self, flow: Flow<'a>) -> Span<'a> {
        let random = &mut self.random;
        let normal = (0..3).map(|_| random.f64() * 2.0 - 1.0).sum::<f64>();
        Span {
            flow,
            trace: TraceId(random.u128(..).to_le_bytes()),
            id: 1,
            parent: flow.caller.map(|_| 2),
            start: self.now * 1_000_000_000 + random.u64(..10_000_000_000),
            millis: flow.millis * (0.4 * normal).exp(),
            is_error: random.f64() < flow.errors,
        }
    }

    pub fn send(&mut self, spans: &[Span<'_>]) {
        let count = self.processes.len();
        for (number, process) in self.processes.iter_mut().enumerate() {
            let own = spans
                .iter()
                .filter(|span| usize::from(span.trace.0[0]) % count == number);
            for id in batch(own).map_or_else(Vec::new, |batch| process.observe(&batch, self.now)) {
                let span = spans.iter().find(|span| span.trace == id).unwrap();
                self.selected.entry(id).or_insert((
                    span.flow.name.to_owned(),
                    span.millis,
                    span.is_error,
                ));
            }
        }
    }

    pub fn run(&mut self, minutes: u64, flows: &[Flow<'_>]) {
        for _ in 0..minutes {
            for slot in 0..6 {
                let each = flows
                    .iter()
                    .flat_map(|flow| (slot..flow.per_minute).step_by(6).map(|_| *flow));
                let spans: Vec<Span<'_>> = each.map(|flow| self.span(flow)).collect();
                self.send(&spans);
                let parents = spans.iter().filter_map(|span| {
                    let flow = Flow {
                        service: "front",
                        name: span.flow.caller?,
                        ..PAY
                    };
                    Some(Span {
                        flow,
                        id: 2,
                        parent: None,
                        millis: 500.0,
                        is_error: false,
                        ..*span
                    })
                });
                self.send(&parents.collect::<Vec<_>>());
                self.now += 10;
            }
            self.evaluate();
        }
    }

    pub fn evaluate(&mut self) {
        let reports: Vec<Vec<u8>> = self
            .processes
            .iter()
            .map(|process| process.detector.cut(self.now))
            .collect();
        for (own, process) in self.processes.iter().enumerate() {
            let mut others: Vec<&[u8]> = reports.iter().map(Vec::as_slice).collect();
            others.remove(own);
            assert_eq!(process.detector.evaluate(self.now, &others).rejected, []);
        }
    }

    pub fn episodes(&self) -> Vec<Episode> {
        self.processes[0].detector.episodes()
    }

    /// Kind, operation and detail of the open episodes.
    pub fn open(&self) -> Vec<(Kind, String)> {
        let open = self
            .episodes()
            .into_iter()
            .filter(|episode| episode.ended.is_none());
        let mut open: Vec<_> = open
            .map(|one| {
                (
                    one.kind,
                    format!("{} {}", one.operation.name, one.detail)
                        .trim()
                        .to_owned(),
                )
            })
            .collect();
        open.sort();
        open
    }
}
