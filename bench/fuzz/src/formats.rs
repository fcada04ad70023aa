//! Jaeger and Zipkin. The first byte of an input chooses the format, and its highest bit sets `parse_string_tags`.

use serde::de::IgnoredAny;
use vivace_formats::Format::{self, *};
use vivace_formats::{Options, Translator};

use crate::generate::{generate, is_json};
use crate::{Corpus, otlp};

const JAEGER: &[Format] = &[
    JaegerProtoRequest,
    JaegerProtoSpan,
    JaegerJsonSpan,
    JaegerThriftBatch,
    JaegerAgentCompact,
    JaegerAgentBinary,
    JaegerUiJson,
];
const ZIPKIN: &[Format] = &[ZipkinV2Json, ZipkinV2Proto, ZipkinV1Json, ZipkinV1Thrift];

fn translate(formats: &[Format], input: &[u8]) {
    let Some((&choice, input)) = input.split_first() else {
        return;
    };
    let format = formats[usize::from(choice & 0x7f) % formats.len()];
    let options = Options {
        parse_string_tags: choice >= 0x80,
        ..Options::default()
    };
    let mut out = Vec::new();
    match Translator::new().to_otlp(format, input, &options, &mut out) {
        Ok(spans) => {
            let scanned = otlp::scan(&out, 0).expect("a translation is OTLP");
            assert_eq!(scanned.spans, spans as u64);
            assert_eq!((scanned.repaired_utf8, scanned.unreadable_values), (0, 0));
            if is_json(format) {
                serde_json::from_slice::<IgnoredAny>(input).expect("accepted input is JSON");
            }
        }
        Err(error) => assert!(out.is_empty() && error.offset() <= input.len(), "{error}"),
    }
}

fn corpus(formats: &[Format], random: u64) -> Corpus {
    let (mut random, mut input) = (fastrand::Rng::with_seed(random), Vec::new());
    let inputs = (0..formats.len()).cycle().take(100 * formats.len());
    let inputs = inputs.map(|choice| {
        generate(formats[choice], &mut random, &mut input);
        [&[choice as u8 | random.u8(..) & 0x80], &input[..]].concat()
    });
    inputs.collect()
}

pub fn jaeger(input: &[u8]) {
    translate(JAEGER, input);
}

pub fn zipkin(input: &[u8]) {
    translate(ZIPKIN, input);
}

pub fn jaeger_corpus(random: u64) -> Corpus {
    corpus(JAEGER, random)
}

pub fn zipkin_corpus(random: u64) -> Corpus {
    corpus(ZIPKIN, random)
}
