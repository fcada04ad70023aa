//! Write attributes: set by the scanner, and in requests that are sent on.

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use proptest::prelude::*;
use prost::Message;
use vivace_model::Partitions;
use vivace_pause::never;
use vivace_protocol::otlp::{ScanError, ScanOptions, Scanner, WriteAttributes};
use vivace_testkit::fuzz_iterations;

use super::draw;
use super::otlp::{Flat, spans};
use super::rewrite::Rewriter;

fn text(key: &str, value: &str) -> KeyValue {
    let value = Some(Value::StringValue(value.into()));
    KeyValue {
        key: key.into(),
        value: Some(AnyValue { value }),
        key_strindex: 0,
    }
}

fn forced() -> WriteAttributes {
    WriteAttributes::new([("team".into(), "cart".into())].into()).unwrap()
}

fn scan(
    request: &[u8],
    forced: Option<&WriteAttributes>,
    max_attribute_bytes: usize,
) -> Result<Vec<Flat>, ScanError> {
    let options = ScanOptions {
        max_attribute_bytes,
        partitions: Partitions::new(2),
    };
    let mut scanner = Scanner::new();
    let scanned = scanner.scan_with("t", request, &options, forced, never);
    let batches = futures_util::FutureExt::now_or_never(scanned)
        .unwrap()?
        .batches;
    Ok(batches.iter().flat_map(|(_, batch)| spans(batch)).collect())
}

/// As bytes: values may be NaN.
fn encoded(spans: Vec<Flat>) -> Vec<[Vec<u8>; 2]> {
    let bytes = |one: Flat| [one.resource.encode_to_vec(), one.span.encode_to_vec()];
    spans.into_iter().map(bytes).collect()
}

/// Scanner and rewriter both change the attribute, and nothing else.
fn check(request: &[u8]) {
    let (scanned, rewritten) = (
        scan(request, Some(&forced()), 0),
        forced().rewrite(request, usize::MAX),
    );
    let Ok(mut expected) = scan(request, None, 0) else {
        return assert!(scanned.is_err());
    };
    for flat in &mut expected {
        flat.resource.attributes.retain(|one| one.key != "team");
        flat.resource.attributes.push(text("team", "cart"));
    }
    let expected = encoded(expected);
    assert_eq!(encoded(scanned.unwrap()), expected);
    // Of an attribute with two keys the rewriter drops more than the scanner. No encoder writes one.
    for flat in scan(&rewritten.unwrap(), None, 0).unwrap() {
        let attributes = flat.resource.attributes.into_iter();
        let teams: Vec<_> = attributes.filter(|one| one.key == "team").collect();
        assert_eq!(teams, [text("team", "cart")]);
    }
}

/// Some attributes of resources, of any type, are called `team`.
fn posing() -> impl Strategy<Value = ExportTraceServiceRequest> {
    (draw::request(), any::<u64>()).prop_map(|(mut request, mut bits)| {
        let resources = request.resource_spans.iter_mut();
        let resources = resources.filter_map(|one| one.resource.as_mut());
        for attribute in resources.flat_map(|one| &mut one.attributes) {
            bits = bits.rotate_left(1);
            if bits & 1 == 1 {
                attribute.key = "team".into();
            }
        }
        request
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(fuzz_iterations(10_000_u32) / 100))]

    #[test]
    fn only_the_attribute_changes(request in posing()) {
        let bytes = request.encode_to_vec();
        check(&bytes);
        let rewritten = forced().rewrite(&bytes, usize::MAX).unwrap();
        let [scanned, rewritten] = [scan(&bytes, Some(&forced()), 0), scan(&rewritten, None, 0)];
        prop_assert_eq!(encoded(scanned.unwrap()), encoded(rewritten.unwrap()));
    }

    #[test]
    fn no_encoding_gets_past(
        request in posing(),
        mut rng in Just(()).prop_perturb(|(), rng| rng),
        change in any::<Option<(prop::sample::Index, u8)>>(),
    ) {
        let mut bytes = Rewriter { rng: &mut rng }.message(&request.encode_to_vec());
        if let Some((place, value)) = change.filter(|_| !bytes.is_empty()) {
            let at = place.index(bytes.len());
            bytes[at] = value;
        }
        check(&bytes);
    }
}

#[test]
fn a_key_that_is_cut_to_the_forced_one_is_dropped() {
    let span = Span {
        trace_id: vec![1; 16],
        span_id: vec![2; 8],
        ..Span::default()
    };
    let mut one = ResourceSpans::default();
    one.resource.get_or_insert_default().attributes = vec![text("teams", "pay")];
    one.scope_spans.push(ScopeSpans {
        spans: vec![span],
        ..ScopeSpans::default()
    });
    let resource_spans = vec![one];
    let request = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
    let stored = scan(&request, Some(&forced()), 4).unwrap();
    assert_eq!(stored[0].resource.attributes, [text("team", "cart")]);
}

#[test]
fn sizes_are_bounded() {
    let empty_resources = [0x0a, 0].repeat(1000);
    assert_eq!(
        forced().rewrite(&empty_resources, 4000),
        Err(ScanError::TooManyResources { max_bytes: 4000 })
    );
    let long = "x".repeat(257);
    for (key, value) in [
        ("", "a"),
        ("a", ""),
        ("a b", "c"),
        (&long, "a"),
        ("a", &long),
    ] {
        assert!(WriteAttributes::new([(key.into(), value.into())].into()).is_err());
    }
    assert!(WriteAttributes::new([].into()).is_err());
}
