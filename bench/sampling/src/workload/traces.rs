//! Generates traces second by second, and delivers their spans with delays.

use std::collections::VecDeque;

use fastrand::Rng;
use vivace_model::{SpanId, TraceId};

use super::faults::{DRIFT_SECONDS, Kind};
use super::random::Distributions as _;
use super::topology::{MAX_FAN_OUT, Node, Role, SERVICES};
use super::truth::{Trace, Truth};
use super::{DRAIN, HOUR, MINUTE, NANOS, Workload, daily_cycle};

/// Traces with the new operation or edge of a fault.
pub const NEW_CALLS_PER_SECOND: f64 = 0.1;
const HUGE_SPANS: usize = 50_000;
/// Traces whose ID is a left-padded counter.
const COUNTER_IDS: f64 = 0.01;
/// How much of a service's wander is left after a minute.
const WANDER_MEMORY: f64 = 0.8;
/// An odd number and its inverse, which make labels look like random span IDs.
const SCRAMBLE: u64 = 0x9e37_79b9_7f4a_7c15;
const UNSCRAMBLE: u64 = 0xf1de_83e1_9937_733d;
const _: () = assert!(SCRAMBLE.wrapping_mul(UNSCRAMBLE) == 1);

/// What a span ID says, so that a kept span can be scored.
#[derive(Clone, Copy, Debug)]
pub struct Label {
    pub trace: u32,
    /// In its trace, from 1.
    position: u16,
    pub operation: usize,
    /// The span through which its service counts the trace.
    pub is_entry: bool,
}

impl Label {
    fn id(self) -> SpanId {
        let high = u64::from(self.trace) << 32 | u64::from(self.position) << 16;
        let bits = high | (self.operation as u64) << 1 | u64::from(self.is_entry);
        SpanId(bits.wrapping_mul(SCRAMBLE).to_be_bytes())
    }

    pub fn of(id: SpanId) -> Self {
        let bits = u64::from_be_bytes(id.0).wrapping_mul(UNSCRAMBLE);
        Self {
            trace: (bits >> 32) as u32,
            position: (bits >> 16) as u16,
            operation: usize::from(bits as u16 >> 1),
            is_entry: bits & 1 == 1,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub trace: TraceId,
    pub id: SpanId,
    pub parent: Option<SpanId>,
    /// Nanoseconds since the start of the run.
    pub start: u64,
    pub end: u64,
    pub operation: u16,
    /// The service that a call goes to.
    pub peer: Option<u8>,
    pub has_failed: bool,
    /// Only where an error begins.
    pub exception: Option<u16>,
}

pub struct Generator<'w> {
    workload: &'w Workload,
    rng: Rng,
    /// The share of the traffic that is generated.
    scale: f64,
    second: u32,
    /// By service: the logarithm of its wander, and its latency factor with the daily cycle.
    wander: [f64; SERVICES],
    slowness: [f64; SERVICES],
    /// By operation: its fault in this second.
    active: Vec<Option<usize>>,
    /// The trace under construction: its ID, spans, and by service the delivery delay in seconds.
    id: TraceId,
    spans: Vec<Span>,
    delays: [Option<f64>; SERVICES],
    /// Spans by the second in which they are delivered, from this one on.
    in_flight: VecDeque<Vec<Span>>,
    pub truth: Truth,
}

fn nanos(seconds: f64) -> u64 {
    (seconds * NANOS as f64) as u64
}

impl<'w> Generator<'w> {
    pub fn new(workload: &'w Workload, scale: f64) -> Self {
        let hours = (workload.options.measured().end / HOUR) as usize;
        Self {
            workload,
            rng: Rng::with_seed(!workload.options.seed),
            scale,
            second: 0,
            wander: [0.0; SERVICES],
            slowness: [1.0; SERVICES],
            active: vec![None; workload.topology.operations.len()],
            id: TraceId([0; 16]),
            spans: Vec::new(),
            delays: [None; SERVICES],
            in_flight: vec![Vec::new(); DRAIN as usize].into(),
            truth: Truth {
                counts: vec![[0; SERVICES]; hours],
                changed: vec![Vec::new(); workload.faults.len()],
                ..Truth::default()
            },
        }
    }

    /// The spans that are delivered in the next second. No traces start after the measured hours.
    pub fn next_second(&mut self) -> Vec<Span> {
        if self.second < self.workload.options.measured().end {
            self.start_traces();
        }
        self.second += 1;
        self.in_flight.push_back(Vec::new());
        self.in_flight.pop_front().unwrap_or_default()
    }

    fn start_traces(&mut self) {
        let (workload, second) = (self.workload, self.second);
        let options = &workload.options;
        if second.is_multiple_of(MINUTE) {
            let step = options.wander * (1.0 - WANDER_MEMORY * WANDER_MEMORY).sqrt();
            for (wander, slowness) in self.wander.iter_mut().zip(&mut self.slowness) {
                *wander = WANDER_MEMORY * *wander + step * self.rng.normal();
                *slowness = wander.exp() * (1.0 + 0.15 * daily_cycle(second));
            }
        }
        self.active.fill(None);
        let mut streams = vec![(None, options.rate_at(second))];
        for (number, fault) in workload.faults.iter().enumerate() {
            match fault.shape {
                _ if !fault.seconds.contains(&second) => {}
                Some(shape) => streams.push((Some((number, shape)), NEW_CALLS_PER_SECOND)),
                None => self.active[fault.operation] = Some(number),
            }
        }
        for (new_call, rate) in streams {
            let mut offset = self.rng.exponential() / (rate * self.scale);
            while offset < 1.0 {
                let shape = match new_call {
                    Some((fault, shape)) => {
                        self.note_change(fault);
                        shape
                    }
                    None => workload.topology.pick_shape(&mut self.rng),
                };
                self.begin_trace();
                let start = u64::from(second) * NANOS + nanos(offset);
                self.call(&workload.topology.shapes[shape], None, start);
                self.end_trace(Some(shape));
                offset += self.rng.exponential() / (rate * self.scale);
            }
        }
        let period = options.huge_every * MINUTE;
        if second % period == period / 2 {
            self.huge_trace();
        }
    }

    fn number(&self) -> u32 {
        self.truth.traces.len() as u32
    }

    fn note_change(&mut self, fault: usize) {
        let number = self.number();
        let changed = &mut self.truth.changed[fault];
        if changed.last() != Some(&number) {
            changed.push(number);
        }
    }

    fn begin_trace(&mut self) {
        let id = match self.rng.chance(COUNTER_IDS) {
            true => u128::from(self.number()) + 1,
            false => self.rng.u128(..),
        };
        self.id = TraceId(id.to_be_bytes());
        self.spans.clear();
        self.delays = [None; SERVICES];
    }

    /// Adds a span that has not ended yet, and returns its position.
    fn open(&mut self, operation: usize, parent: Option<SpanId>, start: u64) -> usize {
        let service = self.workload.topology.operations[operation].service;
        let is_entry = self.delays[service].is_none();
        if is_entry {
            // An exporter sends its spans in batches, so those of one service and trace are late together.
            self.delays[service] = Some(match self.rng.f64() {
                ..0.97 => self.rng.between(0.05, 2.0),
                ..0.999 => self.rng.between(2.0, 30.0),
                _ => self.rng.log_uniform(30.0, 1200.0),
            });
            self.truth.counts[(self.second / HOUR) as usize][service] += 1;
        }
        let label = Label {
            trace: self.number(),
            position: self.spans.len() as u16 + 1,
            operation,
            is_entry,
        };
        self.spans.push(Span {
            trace: self.id,
            id: label.id(),
            parent,
            start,
            end: start,
            operation: operation as u16,
            peer: None,
            has_failed: false,
            exception: None,
        });
        self.spans.len() - 1
    }

    /// Adds the spans of a call tree, and returns the first.
    fn call(&mut self, node: &Node, parent: Option<SpanId>, start: u64) -> Span {
        let operations = &self.workload.topology.operations;
        let operation = &operations[node.operation];
        let at = self.open(node.operation, parent, start);
        let mut span = self.spans[at];
        let own = operation.median * (operation.sigma * self.rng.normal()).exp();
        span.end += nanos(own * self.slowness[operation.service]);
        for child in &node.children {
            let callee = &operations[child.operation];
            if callee.role == Role::Consumer {
                let queued = nanos(self.rng.between(30.0, 300.0));
                self.call(child, Some(span.id), span.end + queued);
                continue;
            }
            let times = if callee.has_fan_out {
                self.rng.u32(1..=MAX_FAN_OUT)
            } else {
                1
            };
            let begin = span.end;
            for _ in 0..times {
                let mut last = self.call(child, Some(span.id), begin);
                if operation.role == Role::Call {
                    span.peer = Some(callee.service as u8);
                    span.has_failed = last.has_failed;
                } else if last.has_failed {
                    // Half of the failures are retried, and half of those that remain fail the caller.
                    if self.rng.bool() {
                        last = self.call(child, Some(span.id), last.end);
                    }
                    span.has_failed |= last.has_failed && self.rng.bool();
                }
                span.end = span.end.max(last.end);
            }
        }
        if self.rng.chance(operation.error_rate) {
            span.exception = Some(operation.exceptions[usize::from(self.rng.chance(0.1))]);
        }
        if let Some(fault) = self.active[node.operation]
            && self.inject(fault, &mut span)
        {
            self.note_change(fault);
        }
        span.has_failed |= span.exception.is_some();
        self.spans[at] = span;
        span
    }

    /// True: the span shows a fault that will end.
    fn inject(&mut self, fault: usize, span: &mut Span) -> bool {
        let fault = &self.workload.faults[fault];
        let operation = &self.workload.topology.operations[fault.operation];
        let mut stretch = |factor: f64| {
            span.end = span.start + ((span.end - span.start) as f64 * factor) as u64;
        };
        match fault.kind {
            Kind::Latency(factor) => stretch(factor),
            // The new p99 is the median of the slow spans; the old one is 2.33 sigma above the median.
            Kind::Tail if self.rng.chance(0.02) => stretch(4.0 * (2.33 * operation.sigma).exp()),
            Kind::Deploy => stretch(1.6),
            Kind::Drift => {
                let elapsed = DRIFT_SECONDS.min(self.second - fault.seconds.start);
                stretch((f64::from(elapsed) / f64::from(DRIFT_SECONDS)).exp2());
            }
            Kind::SlowDependency => span.end += nanos(0.3),
            Kind::Errors(rate) if self.rng.chance(rate - operation.error_rate) => {
                span.exception = Some(operation.exceptions[0]);
            }
            Kind::NewException if span.exception.is_some() => {
                span.exception = Some(fault.exception);
            }
            _ => return false,
        }
        !fault.kind.is_permanent()
    }

    /// A job that runs its queries one after the other, for about a minute.
    fn huge_trace(&mut self) {
        let [job, query] = self.workload.job;
        self.begin_trace();
        let mut time = u64::from(self.second) * NANOS;
        self.open(job, None, time);
        for _ in 1..HUGE_SPANS {
            let at = self.open(query, Some(self.spans[0].id), time);
            time += nanos(0.001 * (0.5 * self.rng.normal()).exp());
            self.spans[at].end = time;
        }
        self.spans[0].end = time;
        self.end_trace(None);
    }

    fn end_trace(&mut self, shape: Option<usize>) {
        let mut trace = Trace {
            second: self.second,
            millis: ((self.spans[0].end - self.spans[0].start) / 1_000_000) as u32,
            spans: self.spans.len() as u16,
            shape: shape.map(|shape| shape as u16),
            ..Trace::default()
        };
        let hour = (self.second / HOUR) as usize;
        for span in &self.spans {
            let number = usize::from(span.operation);
            let operation = &self.workload.topology.operations[number];
            trace.has_error |= span.has_failed;
            let duration = span.end - span.start;
            self.truth.durations.add(hour, number, duration, 1.0);
            let delivery = span.end + nanos(self.delays[operation.service].unwrap_or(0.0));
            let ahead = (delivery / NANOS) as u32 - self.second;
            self.in_flight[ahead.min(DRAIN - MINUTE) as usize].push(*span);
        }
        self.truth.traces.push(trace);
    }
}
