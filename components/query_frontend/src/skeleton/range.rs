//! `/spans?attribute=`: a byte range of one value.

use vivace_model::{SpanView, ValueView};
use vivace_shards::breathe;
use vivace_skeleton::prefix;

use super::details::text_of;
use super::json::Json;
use super::whole::WholeSpans;
use super::{Refusal, Trace};
use crate::params::skeleton::{RangeParams, RangeScope};

/// For the members around the text.
const CLOSING_BYTES: usize = 64;

pub(super) async fn write(
    json: &mut Json,
    trace: Trace<'_>,
    params: &RangeParams,
) -> Result<(), Refusal> {
    let (nodes, _) = trace.skeleton.resolve(&[params.span], false, breathe).await;
    let node = match nodes[..] {
        [] => return Err(Refusal::unknown_span(params.span)),
        [node] => node,
        _ => {
            let (count, id) = (nodes.len(), params.span);
            return Err(Refusal::bad(format!(
                "{count} spans have the ID {id}: use the ref of one"
            )));
        }
    };
    let mut whole = WholeSpans::default();
    let (batch, row) = whole.first_of(trace, &nodes).await?;
    let view = batch.view();
    let value = find(view.span(row), params);
    let value =
        value.ok_or_else(|| Refusal::NotFound(format!("attribute not found: {}", params.key)))?;
    let ((text, is_json), offset) = (text_of(value), params.offset);
    let rest = text.get(offset..).ok_or_else(|| {
        Refusal::bad(format!(
            "invalid offset {offset}: expected the start of a character in the value's {} bytes",
            text.len()
        ))
    })?;
    json.plain("ref", trace.skeleton.reference(node));
    json.text("key", &params.key);
    json.number("size", text.len());
    json.number("offset", offset);
    if is_json {
        json.plain("encoding", "json");
    }
    let room = params.max_bytes.saturating_sub(json.len() + CLOSING_BYTES);
    let part = fitting(prefix(rest, params.length), room);
    // At least one character, so that a client always gets further.
    let part = &rest[..part
        .len()
        .max(rest.chars().next().map_or(0, char::len_utf8))];
    breathe().await;
    json.text("value", part);
    if part.len() < rest.len() {
        json.number("nextOffset", offset + part.len());
    }
    Ok(())
}

fn find<'s>(span: SpanView<'s>, params: &RangeParams) -> Option<ValueView<'s>> {
    let attributes = match (params.scope, params.key.as_str()) {
        (RangeScope::Span, "span:name") => return Some(ValueView::String(span.name())),
        (RangeScope::Span, "span:statusMessage") => {
            return Some(ValueView::String(span.status_message()));
        }
        (RangeScope::Span, _) => span.attributes(),
        (RangeScope::Resource, _) => span.resource().attributes(),
        (RangeScope::Instrumentation, _) => span.scope().attributes(),
        (RangeScope::Event(at), _) => span.events().nth(at)?.attributes(),
        (RangeScope::Link(at), _) => span.links().nth(at)?.attributes(),
    };
    attributes.get(&params.key)
}

/// The beginning of a text that takes at most so many bytes once it is escaped.
fn fitting(text: &str, mut room: usize) -> &str {
    let end = text.bytes().position(|byte| {
        let escaped = match byte {
            b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
            ..b' ' => 6,
            _ => 1,
        };
        let is_beyond = escaped > room;
        room = room.saturating_sub(escaped);
        is_beyond
    });
    prefix(text, end.unwrap_or(text.len()))
}
