//! Finds the endpoint of a trace, by which it is grouped with others.

use vivace_semconv::is_request;
use vivace_semconv::request::{Hop, endpoint};

use super::{Name, Parent, Recorder, Span, SpanPurpose};
use crate::children::parent_of;
use crate::database::LONE_COMMAND;
use crate::summary::{CLIENT, SERVER, SummaryDialect};

impl Recorder {
    /// Returns the service, the name and the kind of the endpoint, in the spans that [`Self::without_idle_time`] gives.
    #[inline]
    pub(super) fn endpoint(&self, spans: &[Span], root: usize) -> (Name, Name, u8) {
        if spans[root].parent == Parent::Root && self.serves_nobody(&spans[root], spans) {
            return (spans[root].service, spans[root].name, LONE_COMMAND);
        }
        let hop = |at: usize| Hop {
            parent: parent_of(spans, at),
            kind: spans[at].kind,
            is_routeless: self.dialect == SummaryDialect::Current
                && spans[at].purpose(&self.purposes) == SpanPurpose::Routeless,
            order: (spans[at].start, spans[at].id),
        };
        let named = &spans[endpoint(root, spans.len(), hop)];
        (named.service, named.name, named.kind)
    }

    fn serves_nobody(&self, root: &Span, spans: &[Span]) -> bool {
        let is_part_of_poll = |span: &Span| {
            self.dialect == SummaryDialect::Current && (span.kind, span.duration) == (SERVER, 0)
        };
        let purpose = self.purpose(root);
        if purpose == SpanPurpose::Work || purpose == SpanPurpose::Poll && root.duration > 0 {
            return !is_request(root.kind, true, root.database != Name::default())
                && spans.iter().all(|span| span.kind == CLIENT);
        }
        let mut below = spans.iter().filter(|span| span.parent != Parent::Root);
        below.all(|span| !is_request(span.kind, false, false) || is_part_of_poll(span))
    }
}
