//! Zipkin-style shared span ids (http-api.md §4.2): there, the two sides of a call report one span, so
//! that a client and a server span have the same id. Readers of OTLP expect ids to be unique.

use std::cmp::Reverse;
use std::collections::HashMap;

use vivace_model::{Identity, SpanId};

use super::combine::Row;
use crate::tempopb::{SPAN_KIND_CLIENT, SPAN_KIND_SERVER, Span};

/// New ids for the server spans that share theirs with a client span.
#[derive(Default)]
pub(super) struct SharedIds {
    new_ids: HashMap<Identity, SpanId>,
    /// By the shared id: the new id of the longest server span.
    parents: HashMap<SpanId, SpanId>,
}

impl SharedIds {
    /// Finds them among the rows of a trace, which are sorted by identity.
    ///
    /// New ids count up from 1 in the order of the server spans' starts, leaving out what is taken, so the
    /// same trace always gets the same ids.
    pub fn find(rows: &[Row]) -> Self {
        let mut servers: Vec<Identity> = rows
            .chunk_by(|a, b| a.span.id == b.span.id)
            .filter(|same_id| same_id.iter().any(|row| row.span.kind == SPAN_KIND_CLIENT))
            .flat_map(|same_id| same_id.iter().map(|row| row.span))
            .filter(|span| span.kind == SPAN_KIND_SERVER)
            .collect();
        servers.sort_by_key(Identity::root_order);
        let free = (1..u64::MAX)
            .filter(|id| rows.binary_search_by_key(id, |row| row.span.id).is_err())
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

    /// Gives a server span its new id, below the client span; what was below the shared id goes below the
    /// longest server span.
    pub fn apply(&self, row: &Row, span: &mut Span) {
        if self.new_ids.is_empty() {
            return;
        }
        if let Some(new_id) = self.new_ids.get(&row.span) {
            span.parent_span_id = std::mem::replace(&mut span.span_id, new_id.0.to_vec());
        } else if span.span_id != span.parent_span_id
            // A span that is its own parent stays that, rather than making a cycle of two.
            && let Ok(parent) = <[u8; 8]>::try_from(&span.parent_span_id[..])
            && let Some(new_parent) = self.parents.get(&SpanId(parent))
        {
            span.parent_span_id = new_parent.0.to_vec();
        }
    }
}
