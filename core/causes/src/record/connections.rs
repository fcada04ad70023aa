//! Relates the spans that open a connection, or wait for one, to the call that needs it.

use super::waits::is_http;
use super::{Name, Parent, Recorder, Span, SpanPurpose};
use crate::children::{ancestors, parent_of};
use crate::summary::{CLIENT, CONSUMER, INTERNAL, PRODUCER, SERVER, SummaryDialect};

/// The orphans of one trace for which a call is searched, at most.
const MAX_ADOPTED_ORPHANS: usize = 32;

impl Recorder {
    /// Moves orphans that open a connection below the call during which they start. After a failed dial, Go's `otelhttptrace`
    /// never exports the span between the two.
    #[inline]
    pub fn adopt_orphaned_connects(&self, spans: &mut [Span]) {
        let mut searches = 0;
        for at in 0..spans.len() {
            let is_orphan = spans[at].parent != Parent::Root && parent_of(spans, at).is_none();
            if is_orphan && searches < MAX_ADOPTED_ORPHANS && self.opens_connection(&spans[at]) {
                searches += 1;
                spans[at].parent = self.call_around(spans, at).unwrap_or(spans[at].parent);
            }
        }
    }

    /// Returns the latest call of its service that runs when a span starts, and preferably a failed one.
    fn call_around(&self, spans: &[Span], at: usize) -> Option<Parent> {
        let orphan = &spans[at];
        // A span without children cannot close a cycle.
        if (0..spans.len()).any(|other| parent_of(spans, other) == Some(at)) {
            return None;
        }
        let calls = spans.iter().zip(0..).filter(|(call, _)| {
            (call.kind, call.service) == (CLIENT, orphan.service)
                && (call.start..call.end()).contains(&orphan.start)
                && self.purpose(call) == SpanPurpose::Work
        });
        let (_, call) = calls.max_by_key(|(call, _)| (call.is_error, call.start, call.id))?;
        Some(Parent::At(call))
    }

    /// Returns whether a span waits for a pooled connection. A plain `connect` below such a span opens one for the pool.
    #[inline]
    pub(super) fn waits_for_pool(&self, spans: &[Span], at: usize) -> bool {
        let is_wait = |at: usize| self.purpose(&spans[at]) == SpanPurpose::PoolWait;
        is_wait(at)
            && !(spans[at].purpose(&self.purposes) == SpanPurpose::PoolWaitOrConnect
                && parent_of(spans, at).is_some_and(is_wait))
    }

    /// Returns whether a span only opens a connection. It needs its peer whatever its kind.
    #[inline]
    pub fn opens_connection(&self, span: &Span) -> bool {
        self.purpose(span) == SpanPurpose::Connect
    }

    /// Marks the nodes of spans such as `tcp.connect` below a client span, and of those that fail in place of one.
    pub(super) fn mark_connects(&mut self, spans: &[Span]) {
        for (at, span) in spans.iter().enumerate() {
            if !self.opens_connection(span) {
                continue;
            }
            self.nodes[at].is_failed_connect = span.is_error && span.peer != Name::default();
            if span.database == Name::default()
                && let Some(above) = parent_of(spans, at)
                && self.takes_over_connects(&spans[above])
            {
                self.nodes[at].is_connect = true;
            }
        }
    }

    /// Marks the nodes of client spans above another call, as that of a library is above that of its transport. Other children,
    /// such as a wait for a connection or the sending of the headers, are only steps, between which a span waits for its peer.
    pub(super) fn mark_wrappers(&mut self, spans: &[Span]) {
        let mut has_doubt = false;
        for (span, node) in spans.iter().zip(&mut self.nodes) {
            if span.kind == CLIENT && node.awaited > 0 && node.callee.is_none() {
                has_doubt = true;
                node.wraps_call = self.dialect < SummaryDialect::Release05;
            }
        }
        if !has_doubt || self.dialect < SummaryDialect::Release05 {
            return;
        }
        let is_step = |recorder: &Self, at: usize| {
            let purpose = recorder.purpose(&spans[at]);
            matches!(purpose, SpanPurpose::PoolWait | SpanPurpose::Connect)
        };
        for (at, span) in spans.iter().enumerate() {
            let has_other_service =
                parent_of(spans, at).is_some_and(|above| spans[above].service != span.service);
            let is_call = match span.kind {
                CLIENT | PRODUCER => has_other_service || span.peer != Name::default(),
                INTERNAL => has_other_service,
                _ => span.kind == SERVER,
            };
            let mut below = at;
            // A call that starts after the end of its parent has only inherited its context.
            while is_call
                && !self.nodes[below].is_left_out
                && !is_step(self, below)
                && let Some(above) = parent_of(spans, below)
                && spans[below].kind != CONSUMER
                && spans[above].kind != PRODUCER
                && !self.nodes[above].wraps_call
                && (spans[below].service != spans[above].service
                    || spans[below].start < spans[above].end())
            {
                self.nodes[above].wraps_call = true;
                below = above;
            }
        }
    }

    /// Returns the peer without spans that a span opens a connection to. A DNS lookup is a client of another server.
    #[inline]
    pub(super) fn connected_peer(&self, spans: &[Span], at: usize) -> Option<Name> {
        let span = &spans[at];
        if !self.nodes[at].is_connect || span.kind == CLIENT && !is_http(self.text(span.name)) {
            return None;
        }
        let call = ancestors(spans, at).find(|above| {
            !self.nodes[*above].is_connect && self.purpose(&spans[*above]) != SpanPurpose::PoolWait
        })?;
        let is_unanswered = spans[call].kind != CONSUMER && self.nodes[call].callee.is_none();
        Some(spans[call].peer).filter(|peer| *peer != Name::default() && is_unanswered)
    }

    /// Returns the peer of a span that waits for a pooled connection: that of the call which it is part of, or else its own.
    pub(super) fn pooled_peer(&self, spans: &[Span], at: usize) -> Name {
        let call = parent_of(spans, at).filter(|call| spans[*call].kind == CLIENT);
        let peer = call.map(|call| match self.nodes[call].callee {
            Some(callee) => spans[callee as usize].service,
            None => spans[call].peer,
        });
        peer.filter(|peer| *peer != Name::default())
            .unwrap_or(spans[at].peer)
    }

    /// Returns whether the error and the time of a span that opens a connection belong to this parent.
    fn takes_over_connects(&self, parent: &Span) -> bool {
        let is_pool = matches!(
            parent.purpose(&self.purposes),
            SpanPurpose::PoolWait | SpanPurpose::PoolWaitOrConnect
        );
        match self.purpose(parent) {
            SpanPurpose::Connect if !is_pool || parent.peer != Name::default() => true,
            // Below a database's pool, the span that connects names the peer.
            SpanPurpose::Connect | SpanPurpose::PoolWait => is_http(self.text(parent.name)),
            _ => parent.kind == CLIENT,
        }
    }
}
