//! Zipkin-style shared span ids (http-api.md §4.2): there, the two sides of a call report one span, so
//! that a client and a server span have the same id. Readers of OTLP expect ids to be unique.

use std::cmp::Reverse;
use std::collections::HashMap;

use vivace_model::{Identity, SpanId};

use crate::tempopb::{SPAN_KIND_CLIENT, SPAN_KIND_SERVER, Span};

/// New ids for the server spans that share theirs with a client span.
#[derive(Default)]
pub struct SharedIds {
    new_ids: HashMap<Identity, SpanId>,
    /// By the shared id: the new id of the longest server span.
    parents: HashMap<SpanId, SpanId>,
}

impl SharedIds {
    /// Finds them among the spans of a trace, which are sorted by identity.
    ///
    /// New ids count up from 1 in the order of the server spans' starts, leaving out what is taken, so the
    /// same trace always gets the same ids.
    pub fn find<T>(spans: &[T], identity: impl Fn(&T) -> Identity) -> Self {
        let mut servers: Vec<Identity> = spans
            .chunk_by(|a, b| identity(a).id == identity(b).id)
            .filter(|same_id| {
                same_id
                    .iter()
                    .any(|one| identity(one).kind == SPAN_KIND_CLIENT)
            })
            .flat_map(|same_id| same_id.iter().map(&identity))
            .filter(|span| span.kind == SPAN_KIND_SERVER)
            .collect();
        servers.sort_by_key(Identity::root_order);
        let free = (1..u64::MAX)
            .filter(|id| {
                spans
                    .binary_search_by_key(id, |one| identity(one).id)
                    .is_err()
            })
            .map(|id| SpanId(id.to_be_bytes()));
        let mut new_ids: Vec<_> = servers.into_iter().zip(free).collect();
        new_ids.sort_by_key(|(server, _)| (server.start == 0, Reverse(server.duration)));
        let mut parents = HashMap::new();
        for (server, new_id) in &new_ids {
            let shared = SpanId(server.id.to_be_bytes());
            parents.entry(shared).or_insert(*new_id);
        }
        Self {
            new_ids: new_ids.into_iter().collect(),
            parents,
        }
    }

    /// The id and the parent (0: none) that a span has in an answer. A server span gets its new id, below the client span; what was
    /// below the shared id goes below the longest server span.
    pub fn resolve(&self, span: &Identity, parent: u64) -> (u64, u64) {
        if let Some(new_id) = self.new_ids.get(span) {
            return (u64::from_be_bytes(new_id.0), span.id);
        }
        match self.parents.get(&SpanId(parent.to_be_bytes())) {
            // A span that is its own parent stays that, rather than making a cycle of two.
            Some(new) if parent != span.id && parent != 0 => (span.id, u64::from_be_bytes(new.0)),
            _ => (span.id, parent),
        }
    }

    pub(super) fn apply(&self, identity: &Identity, span: &mut Span) {
        if self.new_ids.is_empty() {
            return;
        }
        let sent = <[u8; 8]>::try_from(&span.parent_span_id[..]).map_or(0, u64::from_be_bytes);
        let (id, parent) = self.resolve(identity, sent);
        if (id, parent) != (identity.id, sent) {
            span.span_id = id.to_be_bytes().into();
            span.parent_span_id = parent.to_be_bytes().into();
        }
    }
}
