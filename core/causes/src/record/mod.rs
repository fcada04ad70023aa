//! Turns whole traces into a summary.

mod connections;
mod endpoint;
mod names;
mod rows;
mod span;
mod timeline;
mod waits;

use std::cmp::Reverse;
use std::sync::Arc;

use foldhash::HashMap;
use vivace_model::TraceId;
use vivace_semconv::SpanPurpose;

use self::rows::Rows;
pub use self::span::{INSTANCE_ATTRIBUTE, Name, PLACE_ATTRIBUTES, Parent, Place, Span};
use self::timeline::OpenTimeline;
use self::waits::QueueWait;
use crate::attributes::Profiles;
use crate::beside::Beside;
use crate::children::{Children, Node};
use crate::database::mark_duplicate_queries;
use crate::limits::{OPEN_ROWS, TRACE_SPANS, WEIGHT};
use crate::sample::sample_order;
use crate::summary::{
    CLIENT, CONSUMER, FOREGROUND, Group, Link, Operation, PRODUCER, Role, Shape, Site, Stratum,
    Summary, SummaryDialect, THROTTLED,
};
use crate::sums::{
    Calls, LOG_UNIT, MILLISECOND, Outcomes, Requests, Sum, Timing, Totals, UNIT, product,
};

/// The number of an operation, what its time means, and its peer.
type GroupKey = (u32, Role, Name);

/// What the spans of the current trace have added to a row.
#[derive(Default)]
struct Open {
    spans: u64,
    weight: u64,
    logs: u128,
    last_log: u64,
    failed: u64,
    largest: u64,
    largest_failed: u64,
}

/// Adds traces to a summary. It allocates only for names and rows that are new.
#[derive(Default)]
pub struct Recorder {
    pub dialect: SummaryDialect,
    summary: Summary,
    /// `Name(n)` is at n - 1.
    names: Vec<Arc<str>>,
    numbers: HashMap<Arc<str>, Name>,
    /// What each of `names` would mean as the name of a span.
    purposes: Vec<SpanPurpose>,
    /// The names of hosts with a port.
    addresses: HashMap<(Name, u16), Name>,
    name_bytes: usize,
    operations: Rows<(Name, Name, u8), ()>,
    /// By the root's operation. The number of a row is the stratum in the keys below.
    requests: Rows<(u32, Shape), (Requests, Outcomes)>,
    timings: Rows<(GroupKey, u32), (Timing, Open)>,
    /// By parent, child and stratum.
    calls: Rows<(Option<u32>, u32, u32), (Calls, Open)>,
    sites: Rows<(GroupKey, bool, Place), Totals>,
    nodes: Vec<Node>,
    children: Children,
    beside: Beside,
    /// A buffer for the spans of a trace that has polls.
    without_polls: Vec<Span>,
    database_calls: Vec<(u32, usize)>,
    /// Rows that the current trace has spans in.
    open_timings: Vec<u32>,
    open_calls: Vec<u32>,
    timeline: OpenTimeline,
}

#[inline]
fn weight_of(span: &Span) -> u64 {
    (span.weight.min(WEIGHT) * UNIT + 0.5) as u64
}

impl Recorder {
    /// Counts a trace that is selected, but not recorded.
    pub fn leave_out(&mut self) {
        self.summary.left_out.add(&1);
    }

    /// Counts an ID for [`TraceSample::new`](crate::TraceSample::new).
    pub fn note_id(&mut self, trace: TraceId) {
        if self.dialect != SummaryDialect::Release03 {
            self.summary.details.count_ids(trace.0[0], 1);
        }
    }

    /// Returns what becomes [`Summary::profiles`].
    pub fn profiles(&mut self, comparison: usize) -> &mut Profiles {
        self.summary.details.profiles_mut(comparison)
    }

    /// For [`Summary::earliest_start`].
    pub fn note_start(&mut self, start: u64) {
        let earliest = &mut self.summary.earliest;
        *earliest = Some(earliest.map_or(start, |known| known.min(start)));
    }

    /// Records all spans of a trace, in any order.
    pub fn add(&mut self, trace: TraceId, spans: &[Span]) {
        if spans.len() > TRACE_SPANS {
            return self.leave_out();
        }
        self.without_idle_time(spans, |recorder, spans| recorder.add_spans(trace, spans));
    }

    fn add_spans(&mut self, trace: TraceId, spans: &[Span]) {
        // Orphans compete only if there is no root.
        let order = |span: &Span| {
            let has_parent = matches!(span.parent, Parent::At(_));
            let is_orphan = span.parent == Parent::Missing;
            let place = (has_parent, is_orphan);
            (
                place,
                span.start,
                Reverse(span.duration),
                span.id,
                span.kind,
            )
        };
        let root = (0..spans.len()).min_by_key(|at| order(&spans[*at]));
        let Some(root) = root.filter(|_| spans.iter().any(|span| weight_of(span) > 0)) else {
            return;
        };
        self.link(spans);
        let shape = match spans[root].parent {
            Parent::Root if spans.iter().all(|span| span.parent != Parent::Missing) => Shape::Whole,
            Parent::Root => Shape::Orphans,
            Parent::Missing | Parent::At(_) => Shape::Rootless,
        };
        let times = spans.iter().map(|span| span.critical_time);
        let (time, weight) = (times.fold(0, u64::saturating_add), weight_of(&spans[root]));
        let has_failed = spans[root].has_failed();
        let key = self.endpoint(spans, root);
        let (stratum, (requests, outcomes)) =
            self.requests.row((self.operations.row(key).0, shape));
        if weight > 0 {
            requests.weights.observe(weight);
            requests.time.add(&product(weight, time));
            match has_failed {
                true => outcomes.failed.add(&weight.into()),
                false => outcomes.ordinary.offer(
                    !(sample_order(trace) / weight),
                    u128::from_be_bytes(trace.0),
                ),
            }
        }
        for at in 0..spans.len() {
            self.observe(spans, at, stratum, at == root);
        }
        self.close(u128::from_be_bytes(trace.0), time, weight);
        self.summary.recorded.add(&1);
        if self.timings.rows.len() + self.calls.rows.len() + self.sites.rows.len() > OPEN_ROWS {
            self.flush();
        }
    }

    fn link(&mut self, spans: &[Span]) {
        self.nodes.clear();
        self.nodes.extend(spans.iter().map(|span| Node {
            operation: self.operations.row((span.service, span.name, span.kind)).0,
            ..Node::default()
        }));
        self.mark_connects(spans);
        self.children.examine(spans, &mut self.nodes, self.dialect);
        self.mark_wrappers(spans);
        mark_duplicate_queries(spans, &mut self.nodes, &mut self.database_calls);
        let all = || spans.iter().zip(&self.nodes);
        if all().any(|(span, node)| node.is_idle(span) || node.first_consumer.is_some()) {
            let calls = all().filter(|(span, node)| !node.is_idle(span) && span.kind != CONSUMER);
            self.beside.list(calls.map(|(span, _)| span));
        }
    }

    /// Returns what the time of a span means, its peer, and that time.
    #[inline]
    fn role_of(&mut self, spans: &[Span], at: usize) -> (Role, Name, u64) {
        let (span, node) = (&spans[at], self.nodes[at]);
        let is_outgoing = matches!(span.kind, CLIENT | PRODUCER);
        let self_time = span.self_time.saturating_sub(node.backoff);
        match node.callee.map(|at| &spans[at as usize]) {
            Some(callee) if callee.duration > span.duration => {
                (Role::Outlasted, callee.service, self_time)
            }
            Some(callee) => {
                // A difference of durations is free of clock skew.
                let gap = span.duration.saturating_sub(callee.duration);
                let most = if node.awaited > 1 { self_time } else { gap };
                // The callee's span does not show its 429, so the error of this one counts against it.
                let role = match span.is_error && span.is_throttled && !node.has_failure_below {
                    true => Role::External,
                    false => Role::Call,
                };
                (role, callee.service, gap.min(most))
            }
            None if self.waits_for_pool(spans, at) => {
                (Role::Pool, self.pooled_peer(spans, at), self_time)
            }
            None if let Some(peer) = self.connected_peer(spans, at) => {
                (Role::External, peer, self_time)
            }
            None if span.peer != Name::default()
                && !node.wraps_call
                && (is_outgoing
                    || node.is_failed_connect
                    || !node.is_connect && self.opens_connection(span)) =>
            {
                (Role::External, span.peer, self_time)
            }
            None if span.has_failed() && !span.is_error => {
                (Role::Own, self.name(THROTTLED), self_time)
            }
            None => (Role::Own, Name::default(), self_time),
        }
    }

    /// Adds the second observations of a span that calls this `peer`.
    #[inline]
    fn observe_again(
        &mut self,
        spans: &[Span],
        at: usize,
        stratum: u32,
        is_root: bool,
        peer: Name,
    ) {
        let (span, node) = (&spans[at], self.nodes[at]);
        if let Some(time) = node.foreground {
            let group = (node.operation, Role::Own, self.name(FOREGROUND));
            let time = time.saturating_sub(node.backoff);
            self.add_time((group, stratum), span, time, false);
        }
        let wait = QueueWait::before(spans, at, self.dialect, &self.purposes);
        let is_since_05 = self.dialect >= SummaryDialect::Release05;
        let begins_trace =
            span.kind == CONSUMER && (is_root || self.follows_unnamed_poll(spans, at));
        let mut observe = |role: Role, peer: Name, time: u64, has_failed: bool| {
            let group = (node.operation, role, peer);
            self.add_time((group, stratum), span, time, has_failed);
        };
        // A message that is delivered again has not waited for its turn.
        if node.is_retry && is_since_05 {
            observe(Role::Backoff, peer, node.pause, false);
        } else if let Some(wait) = wait {
            observe(wait.role, wait.queue, wait.nanos, false);
        }
        if span.is_scheduled && span.kind == PRODUCER {
            observe(Role::Scheduled, Name::default(), 0, false);
        }
        if is_since_05 && (is_root || span.kind == CONSUMER) {
            // A consumer that begins its own trace is matched with its producers by the queue.
            let queue = if begins_trace {
                span.peer
            } else {
                Name::default()
            };
            observe(Role::Request, queue, span.duration, span.has_failed());
        }
    }

    fn observe(&mut self, spans: &[Span], at: usize, stratum: u32, is_root: bool) {
        let (span, node) = (&spans[at], self.nodes[at]);
        let weight = weight_of(span);
        if weight == 0 || node.is_left_out {
            return;
        }
        let (role, peer, time) = self.role_of(spans, at);
        self.observe_again(spans, at, stratum, is_root, peer);
        // The slow callee explains a timeout.
        let begins_error = span.has_failed() && !node.has_failure_below && role != Role::Outlasted;
        let group = (node.operation, role, peer);
        let (row, totals) = self.add_time((group, stratum), span, time, begins_error);
        let timing = &mut self.timings.rows[row as usize].1.0;
        timing
            .critical_time
            .add(&product(weight, span.critical_time));
        // The calls that handle a batch of kafkajs are siblings of its consumers.
        let is_of_batch = |above: u32| {
            (span.kind, node.awaited) == (CONSUMER, 0)
                && (self.nodes.get(above as usize))
                    .is_some_and(|poll| poll.first_consumer.is_some())
        };
        if let Parent::At(above) = span.parent
            && (node.is_idle(span) || is_of_batch(above))
        {
            let beside = self.beside.time(above, span).min(time);
            timing.beside_calls.add(&product(weight, beside));
        } else if node.detached > 0 && self.dialect >= SummaryDialect::Release05 {
            (timing.beside_calls).add(&product(weight, node.detached.min(time)));
        }

        if let Some(callee) = node.callee.map(|at| &spans[at as usize]) {
            self.sites.row((group, true, callee.place)).1.add(&totals);
        }

        let parent = match span.parent {
            // It is not one more call of its parent, but explains the calls below it.
            Parent::At(_) if node.is_retry => None,
            Parent::At(above) => self.nodes.get(above as usize).map(|node| node.operation),
            Parent::Root | Parent::Missing => None,
        };
        let (row, (calls, open)) = self.calls.row((parent, node.operation, stratum));
        if open.spans == 0 {
            self.open_calls.push(row);
        }
        open.spans += 1;
        open.weight += weight;
        calls.time.add(&product(weight, span.duration));
    }

    /// Returns the row of the group, and what was added to it.
    #[inline]
    fn add_time(
        &mut self,
        (group, stratum): (GroupKey, u32),
        span: &Span,
        time: u64,
        begins_error: bool,
    ) -> (u32, Totals) {
        let weight = weight_of(span);
        let failed = if begins_error { weight } else { 0 };
        let totals = Totals {
            calls: weight.into(),
            time: product(weight, time),
            failed: failed.into(),
        };
        let (row, (timing, open)) = self.timings.row((group, stratum));
        if open.spans == 0 {
            self.open_timings.push(row);
        }
        let log = (1.0 + time as f64 / MILLISECOND).ln() * LOG_UNIT + 0.5;
        open.spans += 1;
        open.weight += weight;
        open.last_log = log as u64;
        open.logs += product(weight, open.last_log);
        open.failed += failed;
        open.largest = open.largest.max(time);
        if begins_error {
            open.largest_failed = open.largest_failed.max(time).max(1);
        }
        timing.totals.add(&totals);
        if !matches!(group.1, Role::Request | Role::Backoff) {
            self.sites.row((group, false, span.place)).1.add(&totals);
        }
        (row, totals)
    }

    /// Turns the spans of the trace into one observation for each row.
    fn close(&mut self, trace: u128, request_time: u64, root_weight: u64) {
        for row in self.open_timings.drain(..) {
            let (timing, open) = &mut self.timings.rows[row as usize].1;
            let open = std::mem::take(open);
            // Most rows have one span of a trace, and divisions are slow.
            let (weight, log, failed) = match open.spans {
                1 => (open.weight, open.last_log, open.failed),
                spans => (
                    open.weight / spans,
                    (open.logs as f64 / open.weight as f64 + 0.5) as u64,
                    match self.dialect == SummaryDialect::Release03 {
                        true => open.failed.div_ceil(spans),
                        false => open.failed.min(open.weight / spans),
                    },
                ),
            };
            timing.weights.observe(weight);
            timing.logs.add(&product(weight, log));
            timing.log_squares.add(&product(weight, log * log));
            timing.failed.add(&failed.into());
            timing.failed_squares.add(&product(weight, failed));
            timing.request_time.add(&product(weight, request_time));
            timing.histogram.observe(open.largest, weight);
            timing.slowest.offer(open.largest, trace);
            timing.failures.offer(open.largest_failed, trace);
        }
        for row in self.open_calls.drain(..) {
            let (calls, open) = &mut self.calls.rows[row as usize].1;
            let open = std::mem::take(open);
            let divisor = if root_weight > 0 {
                root_weight
            } else {
                open.weight / open.spans
            };
            calls.calls.add(&open.weight.into());
            let square = match divisor == open.weight {
                true => divisor.into(),
                false => product(open.weight, open.weight) / u128::from(divisor),
            };
            calls.squares.add(&square);
            calls.most.offer(open.spans, trace);
        }
    }

    /// Moves the rows into the summary, with names in place of numbers.
    fn flush(&mut self) {
        let text = |name: Name| Box::<str>::from(name.among(&self.names).map_or("", |text| text));
        let operations = std::mem::take(&mut self.operations).rows;
        let operation = |number: u32| {
            let (service, name, kind) = operations[number as usize].0;
            Operation {
                service: text(service),
                name: text(name),
                kind,
            }
        };
        let group = |(number, role, peer): GroupKey| Group {
            operation: operation(number),
            role,
            peer: text(peer),
        };
        (self.timeline).flush(&mut self.summary.timeline, text, operation);
        for number in self.timeline.internal.drain() {
            self.summary.details.internal.add(operation(number), &());
        }
        let mut strata = Vec::new();
        for ((root, shape), (requests, outcomes)) in std::mem::take(&mut self.requests).rows {
            let root = operation(root);
            let stratum = Stratum { root, shape };
            self.summary.requests.add(stratum.clone(), &requests);
            if self.dialect != SummaryDialect::Release03 {
                (self.summary.details.outcomes).add(stratum.clone(), &outcomes);
            }
            strata.push(stratum);
        }
        for ((key, stratum), (timing, _)) in std::mem::take(&mut self.timings).rows {
            let key = (group(key), strata[stratum as usize].clone());
            self.summary.timings.add(key, &timing);
        }
        for ((parent, child, stratum), (calls, _)) in std::mem::take(&mut self.calls).rows {
            let (parent, child) = (parent.map(operation), operation(child));
            let key = (Link { parent, child }, strata[stratum as usize].clone());
            self.summary.calls.add(key, &calls);
        }
        for ((key, is_callee, place), totals) in std::mem::take(&mut self.sites).rows {
            let values = place.map(text);
            let key = (group(key), Site { is_callee, values });
            self.summary.sites.add(key, &totals);
        }
    }

    pub fn memory_bytes(&self) -> usize {
        self.summary.memory_bytes()
            + self.name_bytes
            + self.operations.memory_bytes()
            + self.requests.memory_bytes()
            + self.timings.memory_bytes()
            + self.calls.memory_bytes()
            + self.sites.memory_bytes()
            + self.timeline.memory_bytes()
    }

    pub fn finish(mut self) -> Summary {
        self.flush();
        self.summary
    }
}
