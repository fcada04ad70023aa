//! From the spans of a batch to the outlines of their traces.

use std::ops::Range;

use crate::operations::{Call, Operations, mix, service_key};
use vivace_model::{Owner, StringId, ValueType, View};

use crate::rates::limits::MAX_RETAINED_ENTRIES;
use crate::rates::outline::{Entry, INBOUND, Node, Outline, ROOT};
use crate::rates::voter::Voter;

const KIND_SERVER: u8 = 2;
const KIND_CONSUMER: u8 = 5;

/// Part of the label of an inbound span.
const STATUS_CODES: [&str; 2] = vivace_semconv::keys::HTTP_STATUS;

/// Scratch space for one batch at a time, of any tenant.
#[derive(Default)]
pub struct Reader {
    operations: Operations,
    /// By row.
    keys: Vec<u64>,
    nodes: Vec<Node>,
    /// By resource: the hash of its wanted attributes.
    resources: Vec<u64>,
    /// The wanted attribute keys that the batch has, with their hashes.
    attributes: Vec<(StringId, u64)>,
    status_codes: Vec<(StringId, u64)>,
    links_spans: bool,
}

impl Reader {
    /// Without a voter, only [`Reader::calls`] is of use afterwards.
    pub fn read(&mut self, view: &View<'_>, voter: Option<&Voter>) {
        let calls = self.operations.read(view);
        let retained = MAX_RETAINED_ENTRIES.max(2 * calls.len());
        self.keys.clear();
        self.keys.shrink_to(retained);
        self.nodes.clear();
        self.nodes.shrink_to(retained);
        self.resources.clear();
        self.resources.shrink_to(retained);
        let Some(voter) = voter else {
            return;
        };
        let mut names = voter.tenant.names();
        self.keys.extend(calls.iter().map(|call| names.key(call)));
        drop(names);

        self.links_spans = voter.links_spans;
        self.attributes.clear();
        let found = |key: &String| Some((view.find_string(key)?, service_key(key)));
        self.attributes
            .extend(voter.attributes.iter().filter_map(found));
        self.status_codes.clear();
        let found = STATUS_CODES.iter().filter_map(|key| view.find_string(key));
        self.status_codes.extend(found.map(|key| (key, 0)));
        let of_resource = |at| hash_attributes(view, Owner::Resource, at, &self.attributes);
        self.resources
            .extend((0..view.resource_count()).map(of_resource));

        let (ids, parents) = (view.span_ids(), view.parent_span_ids());
        let resources = view.resource_indexes();
        let hash = |id: [u8; 8]| mix(0, u64::from_le_bytes(id)) as u32;
        for (row, (call, key)) in calls.iter().zip(&self.keys).enumerate() {
            let is_inbound = call.is_root || matches!(call.kind, KIND_SERVER | KIND_CONSUMER);
            let resource = self.resources.get(resources.get(row) as usize);
            let mut detail = resource.copied().unwrap_or(0) ^ u64::from(call.is_error);
            detail ^= hash_attributes(view, Owner::Span, row, &self.attributes).rotate_left(1);
            if is_inbound {
                detail ^= hash_attributes(view, Owner::Span, row, &self.status_codes);
            }
            let flags = u32::from(call.is_root) * ROOT + u32::from(is_inbound) * INBOUND;
            self.nodes.push(Node {
                id: hash(ids.get(row)),
                parent: hash(parents.get(row)),
                label: (mix(*key, detail) as u32) << 2 | flags,
            });
        }
    }

    /// One for each row of the batch.
    pub fn calls(&self) -> &[Call] {
        self.operations.calls()
    }

    /// Adds the rows of one trace run of the batch that was read with a voter.
    pub fn add(&self, view: &View<'_>, rows: Range<usize>, outline: &mut Outline) {
        let Some(nodes) = self.nodes.get(rows.clone()) else {
            return;
        };
        let (starts, calls) = (view.start_unix_nanos(), self.calls());
        let mut end = 0;
        for (row, node) in rows.zip(nodes) {
            let (call, start) = (&calls[row], starts.get(row));
            end = start.saturating_add(call.duration_nanos).max(end);
            let entry = Entry {
                has_parent: !call.is_root,
                start,
                label: node.label,
                operation: self.keys[row] as u32,
                service: call.service as u32,
            };
            if outline.entry.is_none_or(|first| entry < first) {
                outline.entry = Some(entry);
            }
        }
        let end = u32::try_from(end / 1_000_000_000).unwrap_or(u32::MAX);
        outline.end = outline.end.max(end);
        outline.has_news = true;
        if self.links_spans {
            outline.add_nodes(nodes);
        }
    }
}

/// Of the scalar values of some keys, in any order.
#[inline]
fn hash_attributes(view: &View<'_>, owner: Owner, at: usize, wanted: &[(StringId, u64)]) -> u64 {
    if wanted.is_empty() {
        return 0;
    }
    let attributes = view.owned_attributes(owner);
    let (starts, keys) = (attributes.starts(), attributes.keys());
    let mut sum = 0_u64;
    for at in starts.get(at) as usize..starts.get(at + 1) as usize {
        // The low bits are the type.
        let key = keys.get(at);
        let Some((_, hash)) = wanted.iter().find(|(id, _)| id.0 == key >> 4) else {
            continue;
        };
        let bits = attributes.values().get(at);
        let value = match ValueType::from_code(key & 15) {
            Some(ValueType::String) => service_key(view.string(StringId(bits as u32))),
            Some(ValueType::Bool | ValueType::Int | ValueType::Double) => bits,
            _ => continue,
        };
        sum = sum.wrapping_add(mix(hash.wrapping_add(1), value));
    }
    sum
}
