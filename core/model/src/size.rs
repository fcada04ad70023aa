//! How large spans would be as OTLP: `max_bytes_per_trace` limits that size, and `traces_spanmetrics_size_total` counts it.

use std::hint::select_unpredictable;
use std::ops::Range;

use crate::{
    AttributesView, EventView, LinkView, ResourceView, ScopeView, SpanView, StringId, ValueType,
    ValueView, View,
};

/// Bytes of a varint.
fn varint(value: u64) -> u64 {
    u64::from(((value | 1).ilog2() * 9 + 73) / 64)
}

/// Bytes of a length-delimited field with a one-byte tag.
fn field(len: u64) -> u64 {
    if len < 0x80 { 2 + len } else { long_field(len) }
}

#[cold]
fn long_field(len: u64) -> u64 {
    1 + varint(len) + len
}

fn text(text: &str) -> u64 {
    if text.is_empty() {
        0
    } else {
        field(text.len() as u64)
    }
}

fn number(value: u64) -> u64 {
    if value == 0 { 0 } else { 1 + varint(value) }
}

/// Sizes of one batch's traces. Resources and scopes are measured once, strings too: most of a span is strings that many spans share.
pub struct Sizes<'a> {
    view: &'a View<'a>,
    /// By string id: bytes of the string as a field.
    strings: Vec<u32>,
    /// By index: the size of a resource or scope, or 0 until it is needed.
    resources: Vec<u64>,
    scopes: Vec<u64>,
    /// The resources and scopes of the trace that is being measured, as pairs of indexes.
    pairs: Vec<(u32, u32)>,
}

impl<'a> Sizes<'a> {
    pub fn new(view: &'a View<'a>) -> Self {
        let ids = 0..view.string_count() as u32;
        let strings = ids.map(|id| field(view.string(StringId(id)).len() as u64) as u32);
        Self {
            view,
            strings: strings.collect(),
            resources: Vec::new(),
            scopes: Vec::new(),
            pairs: Vec::new(),
        }
    }

    fn string(&self, id: u32) -> u64 {
        self.strings.get(id as usize).copied().unwrap_or(0).into()
    }

    /// The string as a field that is left out when it is empty.
    fn text(&self, id: StringId) -> u64 {
        if id == StringId(0) {
            0
        } else {
            self.string(id.0)
        }
    }

    /// Without looking at any text.
    fn attributes(&self, attributes: AttributesView<'_>) -> u64 {
        let mut total = 0;
        for (key, bits) in attributes.stored() {
            // Strings and integers alternate at random, so no branch tells them apart.
            let is_string = key & 15 == ValueType::String as u32;
            let string = self.string(select_unpredictable(is_string, bits as u32, 0));
            let mut value = select_unpredictable(is_string, string, 1 + varint(bits));
            if !is_string & (key & 15 != ValueType::Int as u32) {
                value = ValueType::from_code(key & 15).map_or(0, |kind| self.value(kind, bits));
            }
            total += field(self.text(StringId(key >> 4)) + field(value));
        }
        total
    }

    #[inline(never)]
    fn value(&self, kind: ValueType, bits: u64) -> u64 {
        match kind {
            ValueType::String => self.string(bits as u32),
            ValueType::Int => 1 + varint(bits),
            ValueType::Bool => 2,
            ValueType::Double => 9,
            ValueType::Empty => 0,
            ValueType::Array | ValueType::KvList | ValueType::Bytes => self.nested(kind, bits),
        }
    }

    #[inline(never)]
    fn nested(&self, kind: ValueType, bits: u64) -> u64 {
        field(match ValueView::new(self.view, kind as u32, bits) {
            ValueView::Array(list) => {
                let (mut elements, mut total) = (list.into_elements(), 0);
                while let Some((_, kind, bits)) = elements.next_bits() {
                    total += field(self.value(kind, bits));
                }
                total
            }
            ValueView::KvList(list) => self.attributes(list),
            ValueView::Bytes(bytes) => bytes.len() as u64,
            _ => 0,
        })
    }

    fn resource(&self, resource: ResourceView<'_>) -> u64 {
        let dropped = number(resource.dropped_attributes_count().into());
        field(self.attributes(resource.attributes()) + dropped) + text(resource.schema_url())
    }

    fn scope(&self, scope: ScopeView<'_>) -> u64 {
        let inner =
            text(scope.name()) + text(scope.version()) + self.attributes(scope.attributes());
        field(inner + number(scope.dropped_attributes_count().into())) + text(scope.schema_url())
    }

    fn event(&self, event: EventView<'_>) -> u64 {
        let dropped = number(event.dropped_attributes_count().into());
        field(9 + self.text(event.name_id()) + self.attributes(event.attributes()) + dropped)
    }

    fn link(&self, link: LinkView<'_>) -> u64 {
        let ids = field(link.trace_id().len() as u64) + field(link.span_id().len() as u64);
        let flags = if link.flags() == 0 { 0 } else { 5 };
        field(
            ids + flags
                + self.text(link.trace_state_id())
                + self.attributes(link.attributes())
                + number(link.dropped_attributes_count().into()),
        )
    }

    /// Bytes of the message `Span`, without the tag and the length before it.
    pub fn span(&self, span: SpanView<'_>) -> u64 {
        /// Trace id, span id, start, end.
        const FIXED: u64 = 18 + 10 + 9 + 9;
        let parent = if span.parent_span_id().is_some() {
            10
        } else {
            0
        };
        let flags = if span.flags() == 0 { 0 } else { 6 };
        let status =
            number(span.status_code().cast_unsigned().into()) + self.text(span.status_message_id());
        let dropped = number(span.dropped_attributes_count().into())
            + number(span.dropped_events_count().into())
            + number(span.dropped_links_count().into());
        FIXED
            + parent
            + flags
            + self.text(span.trace_state_id())
            + self.text(span.name_id())
            + number(span.kind().cast_unsigned().into())
            + self.attributes(span.attributes())
            + span.events().map(|event| self.event(event)).sum::<u64>()
            + span.links().map(|link| self.link(link)).sum::<u64>()
            + dropped
            + if status == 0 { 0 } else { field(status) }
    }

    /// The OTLP size of a run of rows of one trace, with each of its resources and scopes counted once.
    pub fn of(&mut self, rows: Range<usize>) -> u64 {
        let mut total = 0;
        self.resources.resize(self.view.resource_count(), 0);
        self.scopes.resize(self.view.scope_count(), 0);
        let mut pairs = std::mem::take(&mut self.pairs);
        for row in rows {
            let row = self.view.span(row);
            total += field(self.span(row));
            let pair = (row.resource_index() as u32, row.scope_index() as u32);
            if pairs.last() != Some(&pair) {
                pairs.push(pair);
            }
        }
        pairs.sort_unstable();
        pairs.dedup();
        for (resource, scope) in pairs.drain(..) {
            total += self.context(resource as usize, scope as usize);
        }
        self.pairs = pairs;
        total
    }

    fn context(&mut self, resource: usize, scope: usize) -> u64 {
        if self.resources[resource] == 0 {
            self.resources[resource] = self.resource(self.view.resource(resource));
        }
        if self.scopes[scope] == 0 {
            self.scopes[scope] = self.scope(self.view.scope(scope));
        }
        self.resources[resource] + self.scopes[scope]
    }
}
