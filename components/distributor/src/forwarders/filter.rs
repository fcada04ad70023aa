//! Copies a request without the spans and events that match OTTL conditions. What is kept keeps its bytes.

use prost::encoding::{encode_varint, encoded_len_varint};
use vivace_sampling::{OttlContext, ottl_condition};
use vivace_shards::breathe;

use super::condition::{Condition, Subject};
use crate::forwarders::limits::SPANS_AT_ONCE;
use vivace_protocol::otlp::walk::{self, Field, number};

/// `filter.traces` of a forwarder.
pub struct ForwarderFilter {
    spans: Vec<Condition>,
    events: Vec<Condition>,
}

impl ForwarderFilter {
    /// None without conditions. An error names the list and the index.
    pub fn new(spans: &[String], events: &[String]) -> Result<Option<Self>, String> {
        let compile = |key: &str, texts: &[String], context| {
            let one = |(index, text): (usize, &String)| {
                let condition =
                    ottl_condition(text, context).and_then(|expr| Condition::new(&expr));
                condition.map_err(|why| format!("{key}[{index}]: {why}"))
            };
            texts
                .iter()
                .enumerate()
                .map(one)
                .collect::<Result<Vec<_>, _>>()
        };
        let filter = Self {
            spans: compile("span", spans, OttlContext::Span)?,
            events: compile("spanevent", events, OttlContext::Event)?,
        };
        Ok((!spans.is_empty() || !events.is_empty()).then_some(filter))
    }

    /// Scopes and resources without spans are left out, so the result is empty if no span is kept.
    pub async fn apply(&self, request: &[u8]) -> Vec<u8> {
        let (mut out, mut seen) = (Vec::with_capacity(request.len()), 0);
        let mut subject = Subject::default();
        for batch in walk::repeated(request, number::FIRST) {
            subject.resource.clear();
            (subject.resource).extend(walk::repeated(batch, number::FIRST));
            let (opened, mut has_scopes) = (Open::new(number::FIRST, batch, &mut out), false);
            for field in walk::fields(batch) {
                let Some(scope) = child(field, number::CHILDREN, &mut out) else {
                    continue;
                };
                subject.scope.clear();
                subject.scope.extend(walk::repeated(scope, number::FIRST));
                let (opened, mut has_spans) = (Open::new(number::CHILDREN, scope, &mut out), false);
                for field in walk::fields(scope) {
                    let Some(span) = child(field, number::CHILDREN, &mut out) else {
                        continue;
                    };
                    subject.span = span;
                    has_spans |= self.copy_span(&mut subject, field.whole, &mut out);
                    seen += 1;
                    if seen % SPANS_AT_ONCE == 0 {
                        breathe().await;
                    }
                }
                opened.close(has_spans, &mut out);
                has_scopes |= has_spans;
            }
            opened.close(has_scopes, &mut out);
        }
        out
    }

    /// Whether the span is kept.
    fn copy_span(&self, subject: &mut Subject<'_>, whole: &[u8], out: &mut Vec<u8>) -> bool {
        if self.spans.iter().any(|one| one.holds(subject)) {
            return false;
        }
        if self.events.is_empty() {
            out.extend_from_slice(whole);
            return true;
        }
        let opened = Open::new(number::CHILDREN, subject.span, out);
        for field in walk::fields(subject.span) {
            if let Some(event) = child(field, number::SPAN_EVENTS, out) {
                subject.event = event;
                if !self.events.iter().any(|one| one.holds(subject)) {
                    out.extend_from_slice(field.whole);
                }
            }
        }
        opened.close(true, out);
        true
    }
}

/// The message of a field with this number. Any other field is copied.
fn child<'a>(field: Field<'a>, number: u64, out: &mut Vec<u8>) -> Option<&'a [u8]> {
    let message = field.bytes.filter(|_| field.number == number);
    if message.is_none() {
        out.extend_from_slice(field.whole);
    }
    message
}

/// A message that is being copied, behind room for the length of the original, which is at least its own.
struct Open {
    start: usize,
    content: usize,
}

impl Open {
    /// `number` is below 16.
    fn new(number: u64, original: &[u8], out: &mut Vec<u8>) -> Self {
        let start = out.len();
        out.push((number << 3 | 2) as u8);
        encode_varint(original.len() as u64, out);
        let content = out.len();
        Self { start, content }
    }

    fn close(self, is_kept: bool, out: &mut Vec<u8>) {
        if !is_kept {
            return out.truncate(self.start);
        }
        let length = (out.len() - self.content) as u64;
        let end = self.start + 1 + encoded_len_varint(length);
        encode_varint(length, &mut &mut out[self.start + 1..end]);
        out.drain(end..self.content);
    }
}
