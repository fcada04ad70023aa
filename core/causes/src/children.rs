//! What the children of each span say about it: whom it calls, whether its failure is its own, and what it waits for.

use vivace_semconv::call::{is_callee, is_too_late};

use crate::record::{Name, Parent, Span};
use crate::summary::{CLIENT, CONSUMER, INTERNAL, PRODUCER, SummaryDialect};

/// A child is background work if it outlives its parent by more than so many nanoseconds, and than this part of the parent's duration.
const LEAST_OVERHANG: (u64, u64) = (5_000_000, 20);
/// Spans of Node.js start at whole milliseconds, so an immediate retry can seem to overlap the attempt before it.
const START_PRECISION: u64 = 1_000_000;
/// The ancestors of a span that are looked at.
const MAX_ANCESTORS: usize = 16;

#[derive(Clone, Copy, Default)]
pub(crate) struct Node {
    pub operation: u32,
    /// Children that are not asynchronous.
    pub awaited: u32,
    /// The longest of them that answers it as a call.
    pub callee: Option<u32>,
    /// For a client span, such as a poll: the earliest child that processes a message.
    pub first_consumer: Option<u32>,
    /// A descendant has failed, or a call before it, or the parent whose response it writes or whose connection it opens.
    pub has_failure_below: bool,
    /// It repeats an attempt that its callee failed or rejected.
    pub is_retry: bool,
    /// For a retry: the time since the end of that attempt.
    pub pause: u64,
    /// The time between such attempts among its children.
    pub backoff: u64,
    /// If it has children that outlive it by far: its time in which no other child runs.
    pub foreground: Option<u64>,
    /// It starts after its caller has timed out.
    pub is_late: bool,
    /// It is late or below such a span, or a sibling reports the same database query.
    pub is_left_out: bool,
    /// It has a child that is neither a callee for which it waits, nor a consumer.
    pub has_steps: bool,
    /// It only opens the connection for a call above it.
    pub is_connect: bool,
    /// Another call runs below it, and covers the wait for the peer.
    pub wraps_call: bool,
    /// The time that its descendants run after their parents have ended, and before it ends.
    pub detached: u64,
    /// It has failed to open a connection to its peer, so any next call to that peer is a retry.
    pub is_failed_connect: bool,
}

impl Node {
    /// Whether the span shows nothing that it waits for.
    #[inline]
    pub fn is_idle(&self, span: &Span) -> bool {
        span.kind <= INTERNAL && self.awaited == 0 && !self.is_failed_connect
    }
}

/// It keeps its memory for the next trace.
#[derive(Default)]
pub(crate) struct Children {
    /// Parents and their children, by position.
    pairs: Vec<(usize, usize)>,
}

#[inline]
pub(crate) fn parent_of(spans: &[Span], at: usize) -> Option<usize> {
    match spans[at].parent {
        Parent::At(above) => Some(above as usize).filter(|above| *above < spans.len()),
        Parent::Root | Parent::Missing => None,
    }
}

pub(crate) fn ancestors(spans: &[Span], at: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(parent_of(spans, at), |at| parent_of(spans, *at)).take(MAX_ANCESTORS)
}

/// The callee of a client is not: it outlives a timeout.
#[inline]
fn is_background(child: &Span, parent: &Span) -> bool {
    // The clocks of two services may differ.
    let overhang = match child.service == parent.service {
        true => child.end().saturating_sub(parent.end()),
        false => child.duration.saturating_sub(parent.duration),
    };
    overhang > LEAST_OVERHANG.0.max(parent.duration / LEAST_OVERHANG.1)
        && child.start < parent.end()
        && !matches!(parent.kind, CLIENT | PRODUCER)
}

/// Returns the nearest ancestor that lasts until the end of a span, and the span's time after the end of those between them. Some
/// frameworks end the span of a handler before its asynchronous calls, or make a call the child of the one before.
fn covering_ancestor(spans: &[Span], at: usize) -> Option<(usize, u64)> {
    let (span, mut from) = (&spans[at], spans[at].start);
    for above in ancestors(spans, at).take_while(|above| spans[*above].service == span.service) {
        match &spans[above] {
            ancestor if ancestor.end() >= span.end() => return Some((above, span.end() - from)),
            ancestor if matches!(ancestor.kind, INTERNAL | CLIENT) => {
                from = from.max(ancestor.end())
            }
            _ => break,
        }
    }
    None
}

impl Children {
    /// Completes a node for each span. They have their operations.
    pub fn examine(&mut self, spans: &[Span], nodes: &mut [Node], dialect: SummaryDialect) {
        let is_current = dialect == SummaryDialect::Current;
        let (mut has_failures, mut has_background) = (false, false);
        for (at, span) in spans.iter().enumerate() {
            has_failures |= span.has_failed();
            let Some(above) = parent_of(spans, at) else {
                continue;
            };
            let (parent, node) = (&spans[above], &mut nodes[above]);
            let is_callee = is_callee(parent.kind, span.kind, span.service != parent.service);
            if parent.is_error
                && is_callee
                && is_current
                && is_too_late(parent.times(), span.times())
            {
                nodes[at].is_late = true;
                continue;
            }
            let is_background = is_background(span, parent);
            if is_background {
                (node.foreground, has_background) = (Some(parent.duration), true);
            }
            if (parent.kind, span.kind) == (CLIENT, CONSUMER)
                && (node.first_consumer)
                    .is_none_or(|known| span.start < spans[known as usize].start)
            {
                node.first_consumer = Some(at as u32);
            }
            if span.kind == CONSUMER || parent.kind == PRODUCER {
                continue;
            }
            node.awaited += 1;
            let length = |at: usize| (spans[at].duration, spans[at].id);
            node.has_steps |= !is_callee || is_background;
            if parent.kind != CLIENT && (node.has_steps || !is_current) {
                // A proxy without client spans only waits. Beside other steps, its self time is its own.
                node.callee = None;
            } else if is_callee
                && (node.callee).is_none_or(|known| length(known as usize) < length(at))
            {
                node.callee = Some(at as u32);
            }
            if span.end() > parent.end()
                && let Some((ancestor, time)) = covering_ancestor(spans, at)
            {
                nodes[ancestor].detached = nodes[ancestor].detached.saturating_add(time);
            }
        }
        if has_background {
            self.measure_foreground(spans, nodes);
        }
        if has_failures {
            leave_out_late_spans(spans, nodes);
            pass_failures_up(spans, nodes);
            self.list(spans, |above| nodes[above].has_failure_below);
            self.excuse_later_siblings(spans, nodes);
            self.find_retries(spans, nodes);
            excuse_spans_around_orphans(spans, nodes);
        }
    }

    /// The children of some parents, by parent and start.
    fn list(&mut self, spans: &[Span], is_wanted: impl Fn(usize) -> bool) {
        let all = (0..spans.len()).filter_map(|at| Some((parent_of(spans, at)?, at)));
        self.pairs.clear();
        self.pairs.extend(all.filter(|pair| is_wanted(pair.0)));
        (self.pairs).sort_unstable_by_key(|&(above, at)| (above, spans[at].start, spans[at].id));
    }

    fn measure_foreground(&mut self, spans: &[Span], nodes: &mut [Node]) {
        self.list(spans, |above| nodes[above].foreground.is_some());
        for siblings in self.pairs.chunk_by(|a, b| a.0 == b.0) {
            let parent = &spans[siblings[0].0];
            let (mut left, mut until) = (parent.duration, parent.start);
            let children = siblings.iter().map(|&(_, at)| &spans[at]);
            for child in children.filter(|child| !is_background(child, parent)) {
                let to = child.end().min(parent.end());
                left -= to.saturating_sub(child.start.max(until));
                until = until.max(to);
            }
            nodes[siblings[0].0].foreground = Some(left);
        }
    }

    /// Some servers send the response in a span of its own, which fails because a call before it has.
    fn excuse_later_siblings(&self, spans: &[Span], nodes: &mut [Node]) {
        for siblings in self.pairs.chunk_by(|a, b| a.0 == b.0) {
            let mut has_failed = false;
            for &(_, at) in siblings {
                let (span, node) = (&spans[at], &mut nodes[at]);
                match node.is_idle(span) {
                    true => node.has_failure_below |= has_failed,
                    false => has_failed |= span.has_failed() || node.has_failure_below,
                }
            }
        }
    }

    fn find_retries(&mut self, spans: &[Span], nodes: &mut [Node]) {
        let has_failed_connect = nodes.iter().any(|node| node.is_failed_connect);
        let call = |&(above, at): &(usize, usize), nodes: &[Node]| {
            let is_by_peer = has_failed_connect && spans[at].peer != Name::default();
            (
                above,
                (!is_by_peer).then_some(nodes[at].operation),
                spans[at].peer,
            )
        };
        let order = |pair: &(usize, usize)| (spans[pair.1].start, spans[pair.1].id);
        (self.pairs).sort_unstable_by_key(|pair| (call(pair, nodes), order(pair)));
        for &[first, second] in self.pairs.array_windows() {
            let (span, node, next) = (&spans[first.1], nodes[first.1], &spans[second.1]);
            let callee_of = |at: usize| nodes[at].callee.map(|at| &spans[at as usize]);
            let (callee, next_callee) = (callee_of(first.1), callee_of(second.1));
            // A callee that answers in time, such as with 404, has not failed.
            let was_answered = callee.is_some_and(|callee| callee.duration <= span.duration);
            let is_callees_fault =
                node.has_failure_below || span.has_failed() && (span.is_throttled || !was_answered);
            if is_callees_fault
                && !node.is_idle(span)
                && call(&first, nodes) == call(&second, nodes)
                && (node.is_failed_connect || node.operation == nodes[second.1].operation)
                && (callee.zip(next_callee)).is_none_or(|(a, b)| a.service == b.service)
                && span.end().saturating_sub(next.start) <= START_PRECISION.min(span.duration / 2)
            {
                let wait = next.start.saturating_sub(span.end());
                (nodes[second.1].is_retry, nodes[second.1].pause) = (true, wait);
                nodes[first.0].backoff = nodes[first.0].backoff.saturating_add(wait);
            }
        }
    }
}

fn leave_out_late_spans(spans: &[Span], nodes: &mut [Node]) {
    for at in 0..spans.len() {
        let mut path = [at].into_iter().chain(ancestors(spans, at));
        nodes[at].is_left_out = path.any(|step| nodes[step].is_late);
    }
}

fn pass_failures_up(spans: &[Span], nodes: &mut [Node]) {
    for mut at in (0..spans.len()).filter(|at| spans[*at].has_failed()) {
        if nodes[at].is_left_out {
            continue;
        }
        if (spans[at].writes_response || nodes[at].is_connect)
            && parent_of(spans, at).is_some_and(|above| spans[above].has_failed())
        {
            nodes[at].has_failure_below = true;
            continue;
        }
        while let Some(above) = parent_of(spans, at).filter(|at| !nodes[*at].has_failure_below) {
            nodes[above].has_failure_below = true;
            at = above;
        }
    }
}

/// They may be above the missing parent of a failed span.
fn excuse_spans_around_orphans(spans: &[Span], nodes: &mut [Node]) {
    let orphans = (spans.iter()).filter(|span| span.has_failed() && span.parent == Parent::Missing);
    if let Some((duration, start)) = orphans.map(|span| (span.duration, span.start)).max() {
        for (node, span) in nodes.iter_mut().zip(spans) {
            node.has_failure_below |=
                span.duration > duration && (span.start..span.end()).contains(&start);
        }
    }
}
