//! The shape for language models within a number of bytes: values are shortened first, and then spans are left out.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use prost::Message as _;
use vivace_boxed::boxed;
use vivace_pause::{Pacer, Pause};

use super::llm::{SERVICE_NAME, push_service, push_span, to_json_llm_pausing};
use super::text::push_text;
use crate::pause::STEPS_PER_PAUSE;
use crate::tempopb::*;

/// A smaller budget is raised to this.
pub const MIN_LLM_BUDGET: usize = 4096;
/// Values keep this many bytes before a span is left out.
const SHORTEST_VALUE: usize = 256;
/// No span is shorter as JSON.
const SHORTEST_SPAN: usize = 100;
/// The members around the services, and the message about the budget.
const ENVELOPE: usize = 800;
/// The members of a scope around its name, version and spans.
const SCOPE_ENVELOPE: usize = 32;
const STATUS_ERROR: i32 = 2;

/// The indexes of a span's resource, of its scope, and its own.
type Place = (usize, usize, usize);

/// [`to_json_llm_pausing`] in at most `max_bytes`; 0 is no limit. An answer that lacks something is `PARTIAL`, and says what.
#[boxed]
pub async fn to_json_llm_within(
    response: &TraceByIdResponse,
    max_bytes: usize,
    pause: Pause,
) -> String {
    let Some(trace) = response.trace.as_ref().filter(|_| max_bytes > 0) else {
        return to_json_llm_pausing(response, pause).await;
    };
    let max_bytes = max_bytes.max(MIN_LLM_BUDGET);
    if response.encoded_len() / 2 <= max_bytes {
        let whole = to_json_llm_pausing(response, pause).await;
        if whole.len() <= max_bytes {
            return whole;
        }
    }
    let mut pacer = Pacer::new(pause, STEPS_PER_PAUSE);
    let mut message = shortened(&response.message, max_bytes / 16);
    let room = max_bytes - ENVELOPE - quoted_len(&message);
    let (places, total) = most_telling(trace, room / SHORTEST_SPAN, &mut pacer).await;
    let mut value_bytes = match places.len() < total {
        true => SHORTEST_VALUE,
        false => room,
    };
    let picked = loop {
        let picked = pick(trace, &places, value_bytes, room, &mut pacer).await;
        if picked.spans.len() == total || value_bytes == SHORTEST_VALUE {
            break picked;
        }
        value_bytes = (value_bytes / 2).max(SHORTEST_VALUE);
    };
    let mut status = response.status;
    if picked.spans.len() < total || picked.cuts > 0 {
        status = PartialStatus::Partial as i32;
        if !message.is_empty() {
            message.push_str("; ");
        }
        message.push_str(&format!(
            "To fit in {max_bytes} bytes, this answer has {} of {total} spans (roots, errors and the longest first). Values over \
             {value_bytes} bytes are shortened, and a span or resource that is still too large lacks its attributes, events and links. \
             To read the rest, use the MCP tools get-trace-summary, get-span-children, get-span-details and get-span-attribute, or GET \
             /api/v2/traces/ID/summary, /children and /spans",
            picked.spans.len()
        ));
    }
    let answer = TraceByIdResponse {
        trace: Some(picked.into_trace()),
        metrics: response.metrics.clone(),
        status,
        message,
    };
    to_json_llm_pausing(&answer, pause).await
}

/// Up to `most` spans: roots, then errors, then the others, each the longest first. And the number of all.
async fn most_telling(trace: &Trace, most: usize, pacer: &mut Pacer) -> (Vec<Place>, usize) {
    let (mut best, mut total) = (BinaryHeap::new(), 0);
    for (resource, of_resource) in trace.resource_spans.iter().enumerate() {
        for (scope, of_scope) in of_resource.scope_spans.iter().enumerate() {
            for (index, span) in of_scope.spans.iter().enumerate() {
                let has_parent = span.parent_span_id.iter().any(|byte| *byte != 0);
                let is_error = span.status.as_ref().map(|one| one.code) == Some(STATUS_ERROR);
                let duration = (span.end_time_unix_nano).saturating_sub(span.start_time_unix_nano);
                let place = (resource, scope, index);
                best.push((has_parent, !is_error, Reverse(duration), place));
                if best.len() > most {
                    best.pop();
                }
                total += 1;
                pacer.step().await;
            }
        }
    }
    let mut places = Vec::with_capacity(best.len());
    while let Some((.., place)) = best.pop() {
        places.push(place);
        pacer.step().await;
    }
    places.reverse();
    (places, total)
}

/// Shortened copies, by their places.
#[derive(Default)]
struct Picked {
    resources: BTreeMap<usize, ResourceSpans>,
    scopes: BTreeMap<(usize, usize), InstrumentationScope>,
    spans: BTreeMap<Place, Span>,
    /// Not 0 if a copy differs from its original.
    cuts: usize,
}

/// Takes spans until one does not fit in `room`.
async fn pick(
    trace: &Trace,
    places: &[Place],
    value_bytes: usize,
    mut room: usize,
    pacer: &mut Pacer,
) -> Picked {
    let (mut picked, mut text) = (Picked::default(), String::new());
    // Without this, one span or resource with thousands of attributes would take the place of all others.
    let (is_last, share) = (value_bytes == SHORTEST_VALUE, room / 2);
    let most = if is_last { share } else { room };
    let mut cutter = Cutter {
        value_bytes,
        left: 0,
        cuts: 0,
    };
    for &(resource, scope, index) in places {
        let of_resource = &trace.resource_spans[resource];
        let of_scope = &of_resource.scope_spans[scope];
        let (mut new_resource, mut new_scope, mut bytes) = (None, None, 0);
        if !picked.resources.contains_key(&resource) {
            cutter.left = most;
            let mut copy = cutter.resource(of_resource);
            if let Some(copy) = &copy {
                bytes = service_len(copy, pacer).await;
            }
            if is_last && (copy.is_none() || bytes > most) {
                let bare = cutter.bare_resource(of_resource);
                bytes = service_len(&bare, pacer).await;
                copy = Some(bare);
            }
            let Some(copy) = copy else { break };
            new_resource = Some(copy);
        }
        if !picked.scopes.contains_key(&(resource, scope)) {
            let mut copy = InstrumentationScope::default();
            if let Some(original) = &of_scope.scope {
                copy.name = cutter.text(&original.name);
                copy.version = cutter.text(&original.version);
            }
            bytes += SCOPE_ENVELOPE + quoted_len(&copy.name) + quoted_len(&copy.version);
            new_scope = Some(copy);
        }
        let mut span_len = |span: &Span| {
            text.clear();
            push_span(&mut text, span);
            text.len() + 1
        };
        let original = &of_scope.spans[index];
        cutter.left = most;
        let copy = match cutter.span(original).filter(|copy| span_len(copy) <= most) {
            Some(copy) => copy,
            None if is_last => {
                cutter.cuts += 1;
                cutter.bare_span(original)
            }
            None => break,
        };
        let Some(rest) = room.checked_sub(bytes + span_len(&copy)) else {
            break;
        };
        room = rest;
        (picked.resources).extend(new_resource.map(|copy| (resource, copy)));
        (picked.scopes).extend(new_scope.map(|copy| ((resource, scope), copy)));
        picked.spans.insert((resource, scope, index), copy);
        pacer.step().await;
    }
    picked.cuts = cutter.cuts;
    picked
}

impl Picked {
    /// In the order of the original.
    fn into_trace(mut self) -> Trace {
        for ((resource, scope, _), span) in self.spans {
            let scopes = &mut self.resources.entry(resource).or_default().scope_spans;
            if let Some(scope) = self.scopes.remove(&(resource, scope)) {
                scopes.push(ScopeSpans {
                    scope: Some(scope),
                    ..ScopeSpans::default()
                });
            }
            if let Some(last) = scopes.last_mut() {
                last.spans.push(span);
            }
        }
        Trace {
            resource_spans: self.resources.into_values().collect(),
        }
    }
}

/// Copies what the shape shows. A copy ends with `None` as soon as it is sure to be longer than `left`.
struct Cutter {
    value_bytes: usize,
    left: usize,
    cuts: usize,
}

impl Cutter {
    fn spend(&mut self, bytes: usize) -> Option<()> {
        self.left = self.left.checked_sub(bytes)?;
        Some(())
    }

    fn text(&mut self, text: &str) -> String {
        self.cuts += usize::from(text.len() > self.value_bytes);
        shortened(text, self.value_bytes)
    }

    fn attribute(&mut self, original: &KeyValue) -> KeyValue {
        let bytes = original.value.as_ref().map_or(0, AnyValue::encoded_len);
        let value = match original.value.as_ref().and_then(|any| any.value.as_ref()) {
            Some(Value::String(text)) => Some(Value::String(self.text(text))),
            _ if bytes > self.value_bytes => {
                self.cuts += 1;
                Some(Value::String(format!("[{bytes} bytes left out]")))
            }
            other => other.cloned(),
        };
        KeyValue {
            key: self.text(&original.key),
            value: Some(AnyValue { value }),
        }
    }

    fn attributes(&mut self, originals: &[KeyValue]) -> Option<Vec<KeyValue>> {
        let copies = originals.iter().map(|original| {
            let copy = self.attribute(original);
            self.spend(copy.encoded_len() / 2).map(|()| copy)
        });
        copies.collect()
    }

    fn resource(&mut self, original: &ResourceSpans) -> Option<ResourceSpans> {
        self.attributes(attributes_of(original)).map(resource_with)
    }

    /// Only the name of the service.
    fn bare_resource(&mut self, original: &ResourceSpans) -> ResourceSpans {
        self.cuts += 1;
        let mut attributes = attributes_of(original).iter();
        let service = attributes.find(|one| one.key == SERVICE_NAME);
        resource_with(Vec::from_iter(service.map(|one| self.attribute(one))))
    }

    /// Without attributes, events and links.
    fn bare_span(&mut self, original: &Span) -> Span {
        Span {
            trace_id: original.trace_id.clone(),
            span_id: original.span_id.clone(),
            parent_span_id: original.parent_span_id.clone(),
            name: self.text(&original.name),
            kind: original.kind,
            start_time_unix_nano: original.start_time_unix_nano,
            end_time_unix_nano: original.end_time_unix_nano,
            status: original.status.as_ref().map(|status| Status {
                message: self.text(&status.message),
                code: status.code,
            }),
            ..Span::default()
        }
    }

    fn span(&mut self, original: &Span) -> Option<Span> {
        let mut copy = self.bare_span(original);
        copy.attributes = self.attributes(&original.attributes)?;
        for event in &original.events {
            let name = self.text(&event.name);
            self.spend(name.len() + 32)?;
            copy.events.push(Event {
                time_unix_nano: event.time_unix_nano,
                name,
                attributes: self.attributes(&event.attributes)?,
                ..Event::default()
            });
        }
        for link in &original.links {
            self.spend(32)?;
            copy.links.push(Link {
                trace_id: link.trace_id.clone(),
                span_id: link.span_id.clone(),
                attributes: self.attributes(&link.attributes)?,
                ..Link::default()
            });
        }
        Some(copy)
    }
}

fn attributes_of(spans: &ResourceSpans) -> &[KeyValue] {
    (spans.resource.as_ref()).map_or(&[][..], |resource| &resource.attributes)
}

fn resource_with(attributes: Vec<KeyValue>) -> ResourceSpans {
    ResourceSpans {
        resource: Some(Resource {
            attributes,
            ..Resource::default()
        }),
        ..ResourceSpans::default()
    }
}

/// With the comma before it.
async fn service_len(service: &ResourceSpans, pacer: &mut Pacer) -> usize {
    let mut text = String::new();
    push_service(&mut text, service, pacer).await;
    text.len() + 1
}

fn quoted_len(text: &str) -> usize {
    let mut quoted = String::new();
    push_text(&mut quoted, text);
    quoted.len()
}

fn shortened(text: &str, bytes: usize) -> String {
    match text.split_at(text.floor_char_boundary(bytes)) {
        (whole, "") => whole.to_owned(),
        (start, rest) => format!("{start}[{} bytes left out]", rest.len()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value as Json;
    use vivace_pause::{block_on, never};

    use super::*;
    use crate::arbitrary;
    use crate::json::to_json_llm;

    fn text(key: &str, text: String) -> KeyValue {
        let value = Some(Value::String(text));
        KeyValue {
            key: key.to_owned(),
            value: Some(AnyValue { value }),
        }
    }

    /// Span 1 is the root, and a higher ID lasts longer.
    fn span(id: u64, attributes: Vec<KeyValue>) -> Span {
        Span {
            trace_id: vec![7; 16],
            span_id: id.to_be_bytes().to_vec(),
            parent_span_id: u64::from(id != 1).to_be_bytes().to_vec(),
            end_time_unix_nano: id,
            attributes,
            ..Span::default()
        }
    }

    fn response(resource: Vec<KeyValue>, spans: Vec<Span>) -> TraceByIdResponse {
        let mut service = resource_with(resource);
        service.scope_spans.push(ScopeSpans {
            spans,
            ..ScopeSpans::default()
        });
        TraceByIdResponse {
            trace: Some(Trace {
                resource_spans: vec![service],
            }),
            ..TraceByIdResponse::default()
        }
    }

    fn within(response: &TraceByIdResponse, max_bytes: usize) -> Json {
        let text = block_on(to_json_llm_within(response, max_bytes, never));
        assert!(text.len() <= max_bytes, "{} of {max_bytes}", text.len());
        serde_json::from_str(&text).unwrap()
    }

    fn spans_of(answer: &Json) -> &[Json] {
        let spans = &answer["trace"]["services"][0]["scopes"][0]["spans"];
        spans.as_array().unwrap()
    }

    #[test]
    fn values_are_shortened_before_spans_are_left_out() {
        let spans = (1..=5).map(|id| span(id, vec![text("prompt", "é".repeat(50_000))]));
        let answer = within(&response(Vec::new(), spans.collect()), 30_000);
        assert_eq!(answer["status"], "PARTIAL");
        assert_eq!(spans_of(&answer).len(), 5);
        let prompt = spans_of(&answer)[4]["attributes"]["prompt"].as_str();
        let (start, mark) = prompt.unwrap().split_once('[').unwrap();
        assert!(start.len() > 2_500);
        assert_eq!(mark, format!("{} bytes left out]", 100_000 - start.len()));
    }

    #[test]
    fn the_root_errors_and_the_longest_spans_stay() {
        let wide = || Vec::from_iter((0..2_000).map(|key| text(&key.to_string(), "v".into())));
        let mut spans = Vec::from_iter((1..=1_000).map(|id| span(id, Vec::new())));
        spans[0].attributes = wide();
        spans[1].status.get_or_insert_default().code = STATUS_ERROR;
        let resource = [wide(), vec![text(SERVICE_NAME, "job".into())]].concat();
        let answer = within(&response(resource, spans), 8_192);
        assert_eq!(answer["trace"]["services"][0]["serviceName"], "job");
        let id = |span: &Json| u64::from_str_radix(span["spanId"].as_str().unwrap(), 16).unwrap();
        let ids = Vec::from_iter(spans_of(&answer).iter().map(id));
        let longest = 1_003 - ids.len() as u64..=1_000;
        assert!(ids.len() > 20);
        assert_eq!(ids, Vec::from_iter([1, 2].into_iter().chain(longest)));
        let counts = format!("{} of 1000 spans", ids.len());
        assert!(answer["message"].as_str().unwrap().contains(&counts));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(60))]

        #[test]
        fn any_answer_fits_and_is_whole_or_says_so(
            traces in prop::collection::vec(arbitrary::trace(), 1..6),
            long in 0..2_000_usize,
            max_bytes in MIN_LLM_BUDGET..20_000,
        ) {
            let mut resource_spans = Vec::from_iter(traces.into_iter().flat_map(|one| one.resource_spans));
            // Each of these characters takes six bytes.
            let escapes = "<".repeat(long);
            let scopes = resource_spans.iter_mut().flat_map(|one| &mut one.scope_spans);
            for span in scopes.flat_map(|scope| &mut scope.spans).step_by(3) {
                span.name.clone_from(&escapes);
            }
            let response = TraceByIdResponse { trace: Some(Trace { resource_spans }), message: escapes, ..Default::default() };
            let (answer, whole) = (within(&response, max_bytes), to_json_llm(&response));
            if whole.len() <= max_bytes && response.encoded_len() / 2 <= max_bytes {
                prop_assert_eq!(answer, serde_json::from_str::<Json>(&whole).unwrap());
            } else if answer["status"] != "PARTIAL" {
                let ids = |json: &str| json.matches("\"startTimeUnixNano\"").count();
                prop_assert_eq!(ids(&answer.to_string()), ids(&whole));
            }
        }
    }
}
