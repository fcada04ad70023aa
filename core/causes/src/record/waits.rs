//! Tells waiting from work: what a span does, messages in queues, and idle polls.

use vivace_semconv::{SpanPurpose, has_queue_time, may_receive_from};

use super::{Name, Parent, Recorder, Span};
use crate::children::{ancestors, parent_of};
use crate::summary::{CLIENT, CONSUMER, INTERNAL, PRODUCER, Role, SERVER, SummaryDialect};

const MILLISECOND: u64 = 1_000_000;
const MINUTE: u64 = 60_000 * MILLISECOND;
/// A scheduled message arrives within this time of when it is due, or within a 50th of its delay.
const SCHEDULE_PRECISION: u64 = 1500 * MILLISECOND;
/// A wait for a connection that fails sooner is no timeout of the pool: the peer has refused.
const LEAST_POOL_TIMEOUT: u64 = 100 * MILLISECOND;

/// The time between the sending of a message and its arrival.
pub(super) struct QueueWait {
    pub queue: Name,
    pub role: Role,
    pub nanos: u64,
}

impl QueueWait {
    /// Returns None if the span receives no message from its parent, or one that has arrived when it was scheduled to.
    #[inline]
    pub fn before(
        spans: &[Span],
        at: usize,
        dialect: SummaryDialect,
        purposes: &[SpanPurpose],
    ) -> Option<Self> {
        let (span, sender) = (&spans[at], &spans[parent_of(spans, at)?]);
        if !may_receive_from(sender.kind, span.kind)
            || span.kind == CLIENT && span.purpose(purposes) == SpanPurpose::Settle
        {
            return None;
        }
        let nanos = span.start.saturating_sub(sender.end());
        let is_message = match dialect {
            SummaryDialect::Release03 => false,
            SummaryDialect::Release04 => (sender.kind, span.kind) == (PRODUCER, CONSUMER),
            // Messages that arrive before their sender ends are the baseline of those that wait.
            SummaryDialect::Release05 | SummaryDialect::Current => {
                span.kind == CONSUMER
                    || span.service != sender.service
                    || has_queue_time(sender.kind, span.kind, nanos > 0)
            }
        };
        let is_round = dialect >= SummaryDialect::Release05
            && !(span.has_partition || sender.has_partition)
            && nanos > MINUTE / 2
            && (nanos % MINUTE).min(MINUTE - nanos % MINUTE)
                < (nanos / 50).clamp(SCHEDULE_PRECISION, 5 * SCHEDULE_PRECISION);
        let names = match sender.kind {
            PRODUCER => [sender.peer, span.peer],
            _ => [span.peer, sender.peer],
        };
        let is_scheduled = span.is_scheduled || sender.is_scheduled;
        (is_message && !(is_scheduled && is_round)).then(|| Self {
            queue: names
                .into_iter()
                .find(|name| *name != Name::default())
                .unwrap_or(sender.name),
            role: if is_scheduled {
                Role::Scheduled
            } else if is_round {
                Role::RoundWait
            } else {
                Role::Queue
            },
            nanos,
        })
    }
}

pub(super) fn is_http(name: &str) -> bool {
    name.get(..4)
        .is_some_and(|word| word.eq_ignore_ascii_case("http"))
}

impl Recorder {
    #[inline]
    pub(super) fn purpose(&self, span: &Span) -> SpanPurpose {
        use SpanPurpose::*;
        let is_current = self.dialect == SummaryDialect::Current;
        // An HTTP client opens another connection rather than wait until a timeout.
        let is_no_timeout = || span.duration < LEAST_POOL_TIMEOUT || is_http(self.text(span.name));
        match (span.purpose(&self.purposes), span.kind) {
            _ if self.dialect < SummaryDialect::Release05 => Work,
            (_, INTERNAL | CLIENT | CONSUMER) if span.is_receive => Poll,
            (Work, _) => Work,
            (Poll | LongPoll, CLIENT | CONSUMER) => Poll,
            (LongPoll, SERVER) if is_current => Poll,
            (_, SERVER | PRODUCER | CONSUMER) => Work,
            (Bookkeeping, _) if is_current => Bookkeeping,
            (Connect, _) => Connect,
            (PoolWaitOrConnect, _) if span.database == Name::default() => Connect,
            (PoolWait | PoolWaitOrConnect, _) if span.is_error && is_no_timeout() => Connect,
            (PoolWait | PoolWaitOrConnect, _) => PoolWait,
            _ => Work,
        }
    }

    /// Returns whether the parent of a span is a root that polls, and is not itself the consumer of a named queue.
    pub(super) fn follows_unnamed_poll(&self, spans: &[Span], at: usize) -> bool {
        parent_of(spans, at)
            .map(|above| &spans[above])
            .is_some_and(|poll| {
                poll.parent == Parent::Root
                    && (poll.kind != CONSUMER || poll.peer == Name::default())
                    && self.purpose(poll) == SpanPurpose::Poll
            })
    }

    /// Returns whether a span waits for a message, and nobody waits for the span. It needs the nodes of the trace.
    fn is_idle_poll(&self, spans: &[Span], at: usize) -> bool {
        let span = &spans[at];
        // Some consumers process their message in the span that receives it.
        if self.purpose(span) != SpanPurpose::Poll
            || !matches!(span.kind, CLIENT | SERVER)
                && !span.only_fetches
                && self.nodes[at].awaited > 0
        {
            return false;
        }
        match parent_of(spans, at).map(|above| &spans[above]) {
            Some(sender) if sender.kind == PRODUCER || sender.service != span.service => {
                span.start.saturating_add(span.duration / 2) < sender.start
            }
            _ => !ancestors(spans, at).any(|above| matches!(spans[above].kind, SERVER | CONSUMER)),
        }
    }

    /// Passes on the spans of a trace as if its idle polls took no time. These last longer when there is less to do. Their errors stay.
    #[inline]
    pub(super) fn without_idle_time(
        &mut self,
        spans: &[Span],
        record: impl FnOnce(&mut Self, &[Span]),
    ) {
        let mut copy = std::mem::take(&mut self.without_polls);
        copy.clear();
        if spans
            .iter()
            .any(|span| self.purpose(span) == SpanPurpose::Poll)
        {
            copy.extend(spans);
            self.shorten_idle_polls(spans, &mut copy);
        }
        record(self, if copy.is_empty() { spans } else { &copy });
        self.without_polls = copy;
    }

    /// Returns the time from which the calls below a span process messages. It needs the nodes of the trace.
    fn end_of_fetch(&self, spans: &[Span], at: usize) -> u64 {
        match (&spans[at], self.nodes[at].first_consumer) {
            (span, _) if span.kind == CONSUMER && !span.only_fetches => 0,
            (span, Some(consumer)) => span.end().min(spans[consumer as usize].start),
            (span, None) => span.end(),
        }
    }

    fn shorten_idle_polls(&mut self, spans: &[Span], copy: &mut [Span]) {
        self.link(spans);
        for (at, span) in spans.iter().enumerate() {
            // The SDK's request below a poll is idle too, but not the processing of what it has fetched.
            let path = [at].into_iter().chain(ancestors(spans, at));
            let mut path = path.take_while(|step| {
                *step == at || span.kind != CONSUMER && span.start < self.end_of_fetch(spans, *step)
            });
            let Some(poll) = path.find(|step| self.is_idle_poll(spans, *step)) else {
                continue;
            };
            copy[at] = Span {
                start: span.end(),
                duration: 0,
                self_time: 0,
                critical_time: 0,
                ..*span
            };
            for above in ancestors(spans, at)
                .take_while(|above| poll == at && spans[*above].start <= span.start)
            {
                let idle = copy[above].duration.min(span.duration);
                copy[above].duration -= idle;
                copy[above].start = copy[above].start.saturating_add(idle);
            }
        }
    }
}
