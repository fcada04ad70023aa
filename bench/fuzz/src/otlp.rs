//! OTLP in protobuf and JSON.

use prost::Message;
use vivace_model::{Partitions, SpanBatch};
use vivace_pause::{block_on, never};
use vivace_protocol::otlp::{
    ScanError, ScanOptions, Scanned, Scanner, json_to_protobuf, walk, write_request,
};
use vivace_protocol::tempopb::Trace;
use vivace_protocol::trace::to_json_v1;

use crate::random::Random;
use crate::{Corpus, literals};

pub fn scan(request: &[u8], max_attribute_bytes: usize) -> Result<Scanned, ScanError> {
    let options = ScanOptions {
        max_attribute_bytes,
        partitions: Partitions::new(3),
    };
    let scanned = Scanner::new().scan("tenant", request, &options)?;
    let mut spans = 0;
    for (_, batch) in &scanned.batches {
        SpanBatch::verify(batch.as_bytes().clone()).expect("a valid batch");
        spans += batch.span_count() as u64;
    }
    assert_eq!(scanned.accepted_spans, spans);
    assert_eq!(scanned.spans, spans + scanned.rejected.total());
    assert_eq!(scanned.spans, walk::count_spans(request));
    Ok(scanned)
}

/// A request for each span.
fn requests(batch: &SpanBatch) -> impl Iterator<Item = Vec<u8>> {
    (0..batch.span_count()).map(|row| block_on(write_request(&batch.view(), row..row + 1, never)))
}

pub fn protobuf(input: &[u8]) {
    let max_attribute_bytes = [0, 5][input.len() % 2];
    match scan(input, max_attribute_bytes) {
        Ok(scanned) => {
            let batches = scanned.batches.iter();
            for request in batches.flat_map(|(_, batch)| requests(batch)) {
                let again = scan(&request, 0).expect("a written span is read");
                assert_eq!((again.accepted_spans, again.repaired_utf8), (1, 0));
                assert_eq!(requests(&again.batches[0].1).next(), Some(request));
            }
        }
        Err(ScanError::Broken { offset, .. }) => assert!(offset <= input.len()),
        Err(error) => panic!("{error}"),
    }
}

pub fn json(input: &[u8]) {
    match json_to_protobuf(input) {
        Ok(request) => drop(scan(&request, 0).expect("translated JSON is OTLP")),
        Err(error) => assert!(!error.message.is_empty()),
    }
}

/// Requests of one to three spans.
pub fn protobuf_corpus(random: u64) -> Corpus {
    let spans: Corpus = requests(&Random(random).batch(40)).take(60).collect();
    let several = spans.chunks(3).map(<[_]>::concat);
    several.chain(spans.iter().cloned()).collect()
}

pub fn json_corpus(random: u64) -> Corpus {
    let mut texts = literals(include_str!("../../../protocol/src/otlp/json/tests.rs"));
    texts.push(include_str!("../../../core/test_data/llm/otel-genai.json").to_owned());
    let requests = protobuf_corpus(random).into_iter();
    texts.extend(requests.map(|request| to_json_v1(&Trace::decode(&request[..]).expect("OTLP"))));
    texts.into_iter().map(String::into_bytes).collect()
}
