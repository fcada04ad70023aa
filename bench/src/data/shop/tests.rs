use std::collections::{BTreeMap, BTreeSet};

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::trace::v1::Span as Decoded;
use prost::Message;

use super::*;

pub const WINDOW: Window = Window {
    from: 1_800_000_000_000_000_000,
    to: 1_800_000_100_000_000_000,
};

pub fn decode(body: &[u8]) -> Vec<Decoded> {
    let request = ExportTraceServiceRequest::decode(body).expect("a request");
    let resources = request.resource_spans.into_iter();
    let scopes = resources.flat_map(|resource| resource.scope_spans);
    scopes.flat_map(|scope| scope.spans).collect()
}

#[test]
fn requests_hold_the_generated_spans() {
    let decoded = decode(&chunk(7, 3, WINDOW).concat());
    let by_id: BTreeMap<&[u8], &Decoded> =
        decoded.iter().map(|one| (&one.span_id[..], one)).collect();
    assert_eq!(by_id.len() as u64, CHUNK_SPANS);
    spans(7, 3, WINDOW, &mut |span| {
        let one = by_id[&span.id.to_be_bytes()[..]];
        assert_eq!((&one.name[..], one.kind), (span.name, span.kind.into()));
        assert_eq!(one.end_time_unix_nano, span.start + span.nanos);
        assert!(span.start >= WINDOW.from);
        assert!(one.end_time_unix_nano < WINDOW.to + TRACE_NANOS_MOST);
        assert_eq!(one.attributes.len(), span.attributes.len());
        assert_eq!(one.events.len(), usize::from(span.event.is_some()));
        assert_eq!(one.links.len(), usize::from(span.link.is_some()));
        let status = one.status.as_ref().map_or(0, |status| status.code);
        assert_eq!(status, i32::from(span.status));
        if span.parent != 0 {
            assert_eq!(by_id[&one.parent_span_id[..]].trace_id, span.trace_id);
        }
    });
    assert_eq!(chunk(7, 3, WINDOW), chunk(7, 3, WINDOW));
    assert_ne!(chunk(7, 3, WINDOW), chunk(8, 3, WINDOW));
}

#[test]
fn traces_arrive_in_parts_and_an_order_is_in_one() {
    let mut arrivals: BTreeMap<Vec<u8>, BTreeSet<usize>> = BTreeMap::new();
    let mut orders: BTreeMap<String, BTreeSet<Vec<u8>>> = BTreeMap::new();
    let mut count = 0;
    for (at, body) in (0..60).flat_map(|n| chunk(7, n, WINDOW)).enumerate() {
        for span in decode(&body) {
            count += 1;
            let id = span.attributes.into_iter().find(|a| a.key == "order.id");
            if let Some(Any::StringValue(id)) = id.and_then(|id| id.value?.value) {
                orders.entry(id).or_default().insert(span.trace_id.clone());
            }
            arrivals.entry(span.trace_id).or_default().insert(at);
        }
    }
    assert_eq!(count, 60 * CHUNK_SPANS);
    let cut = arrivals.values().filter(|requests| requests.len() == 2);
    assert!(cut.count() * 4 > arrivals.len() * 3);
    assert!(orders.values().all(|traces| traces.len() == 1));
    let order = Order::of(7, 30, 0);
    assert!(orders[&order.id].contains(&order.trace_id[..]));
    assert!(!orders.contains_key(&Order::of(7, 30, CHUNK_SPANS).id));
}
