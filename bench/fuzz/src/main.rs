//! Coverage-guided fuzz targets for the parsers of untrusted input; see README.md.
//!
//! libFuzzer ignores arguments that begin with two dashes, which are this program's:
//! `--list`, `--target=NAME`, and `--write-corpus=FOLDER` with `--random=NUMBER`.
#![cfg_attr(feature = "libfuzzer", no_main)]

mod blocks;
mod formats;
mod languages;
mod otlp;
mod projection;

// The generators of other crates' tests, under the names by which they refer to each other.
#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../../../core/formats/tests/it/encode.rs"]
mod encode;
#[path = "../../../core/formats/tests/it/fuzz/generate.rs"]
mod generate;
#[path = "../../../core/block_reader/tests/it/support/random.rs"]
mod random;
#[path = "../../../core/block_reader/tests/it/support/rewrite.rs"]
mod rewrite;
#[path = "../../../core/formats/tests/it/fuzz/schema.rs"]
mod schema;
#[path = "../../../core/block_reader/tests/it/support/written.rs"]
mod written;
type Memory = bytes::Bytes;

use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs, process};

type Corpus = Vec<Vec<u8>>;

/// Its name, what makes its first inputs from a random number, and what panics if an input breaks a property.
type Target = (&'static str, fn(u64) -> Corpus, fn(&[u8]));

const TARGETS: [Target; 9] = [
    ("otlp_protobuf", otlp::protobuf_corpus, otlp::protobuf),
    ("otlp_json", otlp::json_corpus, otlp::json),
    ("jaeger", formats::jaeger_corpus, formats::jaeger),
    ("zipkin", formats::zipkin_corpus, formats::zipkin),
    ("traceql", languages::traceql_corpus, languages::traceql),
    ("ottl", languages::ottl_corpus, languages::ottl),
    ("parquet_footer", blocks::footer_corpus, blocks::footer),
    ("parquet_pages", blocks::pages_corpus, blocks::pages),
    ("projection", projection::corpus, projection::segment),
];

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let name = argument("--target=").unwrap_or_default();
    let target = TARGETS.into_iter().find(|target| target.0 == name);
    target.unwrap_or_else(|| {
        eprintln!("--target=NAME must name one of the targets that --list prints");
        process::exit(2)
    })
});

fn argument(prefix: &str) -> Option<String> {
    env::args().find_map(|argument| argument.strip_prefix(prefix).map(str::to_owned))
}

/// Ends the process if it is not asked to run inputs.
fn start() {
    if argument("--list").is_some() {
        TARGETS.iter().for_each(|(name, ..)| println!("{name}"));
        process::exit(0);
    }
    let (_, corpus, _) = *TARGET;
    if let Some(folder) = argument("--write-corpus=") {
        let random = argument("--random=").map_or(0, |text| text.parse().expect("a number"));
        let corpus = corpus(random);
        assert!(corpus.len() >= 8, "the source of the corpus has moved");
        for (number, input) in corpus.iter().enumerate() {
            fs::write(Path::new(&folder).join(number.to_string()), input).expect(&folder);
        }
        process::exit(0);
    }
}

/// The contents of the string literals of Rust or YAML, roughly.
fn literals(mut source: &str) -> Vec<String> {
    let mut found = Vec::new();
    while let Some((before, after)) = source.split_once('"') {
        if before.ends_with("r#") {
            let (text, rest) = after.split_once("\"#").unwrap_or((after, ""));
            found.push(text.to_owned());
            source = rest;
        } else {
            let quoted = &source[before.len()..];
            let mut texts = serde_json::Deserializer::from_str(quoted).into_iter::<String>();
            source = match texts.next() {
                Some(Ok(text)) => {
                    found.push(text);
                    &quoted[texts.byte_offset()..]
                }
                _ => after.split_once('\n').unwrap_or_default().1,
            };
        }
    }
    found
}

#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_target!(init: start(), |input: &[u8]| TARGET.2(input));

/// Without libFuzzer, runs the files that it is given. This build suits a debugger.
#[cfg(not(feature = "libfuzzer"))]
fn main() {
    start();
    for file in env::args().skip(1).filter(|word| !word.starts_with('-')) {
        TARGET.2(&fs::read(&file).expect(&file));
    }
}
