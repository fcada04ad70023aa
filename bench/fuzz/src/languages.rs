//! TraceQL and OTTL.

use std::sync::LazyLock;

use serde_json::json;
use vivace_model::SpanBatch;
use vivace_sampling::{OttlContext, PolicySet, Rules, ottl_condition};
use vivace_traceql::{Field, Query, Selector, parse, tag_filter, validate, without_lists};

use crate::random::Random;
use crate::{Corpus, literals};

/// False for the exceptions that `vivace_traceql::text` lists.
fn can_be_written(query: &Query) -> bool {
    let tree = format!("{query:?}");
    let values = ["(-9223372036854775808)", "inf)", "NaN)", "key: \"\""];
    let mut keys = tree.split("Unscoped, parent: false, key: \"").skip(1);
    !values.iter().any(|value| tree.contains(value))
        && !keys.any(|key| key.starts_with(|first: char| first.is_ascii_digit()))
}

pub fn traceql(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let _ = (Field::parse(&text), Selector::parse(&text));
    let _ = tag_filter(&text, 10);
    match parse(&text) {
        Ok(query) => {
            let (canonical, rewritten) = (query.to_string(), without_lists(&text));
            // The parentheses of a rewritten text may exceed a limit.
            if let Ok(again) = parse(&rewritten) {
                assert_eq!(again.to_string(), canonical, "{rewritten}");
            }
            if validate(&query).is_ok() && can_be_written(&query) {
                let again = parse(&canonical);
                let again = again.unwrap_or_else(|error| panic!("{canonical}: {error}"));
                assert_eq!(again.to_string(), canonical);
                // Thresholds of metrics change their type.
                assert!(query.is_metrics() || again == query, "{canonical}");
            }
        }
        Err(error) => assert!(error.line <= text.split('\n').count(), "{error}"),
    }
}

pub fn ottl(input: &[u8]) {
    static SPANS: LazyLock<SpanBatch> = LazyLock::new(|| Random(1).batch(3));
    let text = String::from_utf8_lossy(input);
    for (context, key) in [
        (OttlContext::Span, "span"),
        (OttlContext::Event, "spanevent"),
    ] {
        if ottl_condition(&text, context).is_err() {
            continue;
        }
        let policy = json!({"name": "fuzz", "type": "ottl_condition", "body": {key: [text]}});
        // Policies have further limits.
        let Ok(checked) = PolicySet::from_value(&json!({"policies": [policy]})) else {
            continue;
        };
        let again = PolicySet::from_value(&checked.set.to_value());
        assert_eq!(again.expect("a written set is read").set, checked.set);
        let mut rules = Rules::compile(&checked.set, 0).expect("a checked set compiles");
        let mut summaries = Vec::new();
        rules.observe(&SPANS, &mut summaries);
        assert_eq!(summaries.len(), SPANS.view().trace_count());
    }
}

pub fn traceql_corpus(_: u64) -> Corpus {
    let lines = include_str!("../../../core/traceql/tests/corpus.yaml").lines();
    let queries = lines.filter(|line| line.contains("- q: "));
    let lists = include_str!("../../../core/traceql/tests/it/lists.rs");
    let lists = literals(lists)
        .into_iter()
        .map(|text| format!("{{ {text} }}"));
    let texts = queries.flat_map(literals).chain(lists);
    texts.map(String::into_bytes).collect()
}

pub fn ottl_corpus(_: u64) -> Corpus {
    let tests = include_str!("../../../core/sampling/tests/it/conditions.rs");
    let generator = include_str!("../../../core/sampling/tests/it/support/generate.rs");
    let texts = [tests, generator].into_iter().flat_map(literals);
    texts.map(String::into_bytes).collect()
}
