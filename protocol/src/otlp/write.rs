//! Spans of a batch as protobuf, without making objects of them.

use std::ops::Range;

use prost::encoding::encode_varint;
use vivace_boxed::boxed;
use vivace_model::{
    AttributesView, EventView, LinkView, ResourceView, ScopeView, SpanView, ValueView, View,
};
use vivace_pause::{Pacer, Pause};

use crate::pause::STEPS_PER_PAUSE;

/// Rows of any traces as an `ExportTraceServiceRequest`, grouped by resource and scope. `pause` is awaited every few spans.
#[boxed]
pub async fn write_request(view: &View<'_>, rows: Range<usize>, pause: Pause) -> Vec<u8> {
    write_trace(view, rows, &mut Pacer::new(pause, STEPS_PER_PAUSE)).await
}

/// Rows as a `Trace`, which is an `ExportTraceServiceRequest` as well. The bytes are those that prost would write.
pub(crate) async fn write_trace(view: &View<'_>, rows: Range<usize>, pause: &mut Pacer) -> Vec<u8> {
    let (resources, scopes) = (view.resource_indexes(), view.scope_indexes());
    let groups = rows.map(|row| (resources.get(row), scopes.get(row), row));
    let mut groups: Vec<(u32, u32, usize)> = groups.collect();
    groups.sort_unstable();
    let mut out = Vec::new();
    for of_resource in groups.chunk_by(|one, other| one.0 == other.0) {
        let group = view.resource(of_resource[0].0 as usize);
        let resource_spans = open(&mut out, 0x0a);
        message(&mut out, 0x0a, |out| resource(out, &group));
        for of_scope in of_resource.chunk_by(|one, other| one.1 == other.1) {
            let group = view.scope(of_scope[0].1 as usize);
            let scope_spans = open(&mut out, 0x12);
            message(&mut out, 0x0a, |out| scope(out, &group));
            for (_, _, row) in of_scope {
                message(&mut out, 0x12, |out| span(out, &view.span(*row)));
                pause.step().await;
            }
            text(&mut out, 0x1a, group.schema_url());
            close(&mut out, scope_spans);
        }
        text(&mut out, 0x1a, group.schema_url());
        close(&mut out, resource_spans);
    }
    out
}

fn resource(out: &mut Vec<u8>, view: &ResourceView<'_>) {
    attributes(out, 0x0a, view.attributes());
    number(out, 0x10, view.dropped_attributes_count().into());
    // They are kept as the fields that were sent.
    out.extend_from_slice(view.entity_refs());
}

fn scope(out: &mut Vec<u8>, view: &ScopeView<'_>) {
    text(out, 0x0a, view.name());
    text(out, 0x12, view.version());
    attributes(out, 0x1a, view.attributes());
    number(out, 0x20, view.dropped_attributes_count().into());
}

fn span(out: &mut Vec<u8>, view: &SpanView<'_>) {
    bytes(out, 0x0a, &view.trace_id().0);
    bytes(out, 0x12, &view.span_id().0);
    text(out, 0x1a, view.trace_state());
    if let Some(parent) = view.parent_span_id() {
        bytes(out, 0x22, &parent.0);
    }
    text(out, 0x2a, view.name());
    number(out, 0x30, i64::from(view.kind()).cast_unsigned());
    fixed(out, 0x39, view.start_unix_nano());
    fixed(out, 0x41, view.end_unix_nano());
    attributes(out, 0x4a, view.attributes());
    number(out, 0x50, view.dropped_attributes_count().into());
    for view in view.events() {
        message(out, 0x5a, |out| event(out, &view));
    }
    number(out, 0x60, view.dropped_events_count().into());
    for view in view.links() {
        message(out, 0x6a, |out| link(out, &view));
    }
    number(out, 0x70, view.dropped_links_count().into());
    // Always there, as in what Tempo writes.
    message(out, 0x7a, |out| {
        text(out, 0x12, view.status_message());
        number(out, 0x18, i64::from(view.status_code()).cast_unsigned());
    });
    if view.flags() != 0 {
        out.extend_from_slice(&[0x85, 0x01]);
        out.extend_from_slice(&view.flags().to_le_bytes());
    }
}

fn event(out: &mut Vec<u8>, view: &EventView<'_>) {
    fixed(out, 0x09, view.time_unix_nano());
    text(out, 0x12, view.name());
    attributes(out, 0x1a, view.attributes());
    number(out, 0x20, view.dropped_attributes_count().into());
}

fn link(out: &mut Vec<u8>, view: &LinkView<'_>) {
    bytes(out, 0x0a, view.trace_id());
    bytes(out, 0x12, view.span_id());
    text(out, 0x1a, view.trace_state());
    attributes(out, 0x22, view.attributes());
    number(out, 0x28, view.dropped_attributes_count().into());
    if view.flags() != 0 {
        out.push(0x35);
        out.extend_from_slice(&view.flags().to_le_bytes());
    }
}

fn attributes(out: &mut Vec<u8>, tag: u8, view: AttributesView<'_>) {
    for (key, element) in view {
        message(out, tag, |out| {
            text(out, 0x0a, key);
            message(out, 0x12, |out| value(out, element));
        });
    }
}

/// Recurses as deep as the value, which the batch bounds.
fn value(out: &mut Vec<u8>, view: ValueView<'_>) {
    match view {
        ValueView::Empty => {}
        ValueView::String(text) => field(out, 0x0a, text.as_bytes()),
        ValueView::Bool(value) => out.extend_from_slice(&[0x10, value.into()]),
        ValueView::Int(value) => {
            out.push(0x18);
            encode_varint(value.cast_unsigned(), out);
        }
        ValueView::Double(value) => {
            out.push(0x21);
            out.extend_from_slice(&value.to_le_bytes());
        }
        ValueView::Array(list) => message(out, 0x2a, |out| {
            for element in list {
                message(out, 0x0a, |out| value(out, element));
            }
        }),
        ValueView::KvList(list) => message(out, 0x32, |out| attributes(out, 0x0a, list)),
        ValueView::Bytes(bytes) => field(out, 0x3a, bytes),
    }
}

/// Begins a message: where it begins.
fn open(out: &mut Vec<u8>, tag: u8) -> usize {
    // Most are so short that their length has its place already.
    out.extend_from_slice(&[tag, 0]);
    out.len()
}

/// Puts the length in front of a message that began there.
fn close(out: &mut Vec<u8>, start: usize) {
    let mut length = [0; 10];
    let mut left = &mut length[..];
    encode_varint((out.len() - start) as u64, &mut left);
    let used = 10 - left.len();
    out.splice(start - 1..start, length[..used].iter().copied());
}

fn message(out: &mut Vec<u8>, tag: u8, write: impl FnOnce(&mut Vec<u8>)) {
    let start = open(out, tag);
    write(out);
    match out.len() - start {
        length @ ..0x80 => out[start - 1] = length as u8,
        _ => close(out, start),
    }
}

fn field(out: &mut Vec<u8>, tag: u8, content: &[u8]) {
    out.push(tag);
    encode_varint(content.len() as u64, out);
    out.extend_from_slice(content);
}

// Fields with their default are left out.

fn bytes(out: &mut Vec<u8>, tag: u8, content: &[u8]) {
    if !content.is_empty() {
        field(out, tag, content);
    }
}

fn text(out: &mut Vec<u8>, tag: u8, text: &str) {
    bytes(out, tag, text.as_bytes());
}

fn number(out: &mut Vec<u8>, tag: u8, value: u64) {
    if value != 0 {
        out.push(tag);
        encode_varint(value, out);
    }
}

fn fixed(out: &mut Vec<u8>, tag: u8, value: u64) {
    if value != 0 {
        out.push(tag);
        out.extend_from_slice(&value.to_le_bytes());
    }
}
