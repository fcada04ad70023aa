//! What answers list of the spans that are found (traceql.md §6.3).

use std::collections::HashSet;

use vivace_columns::Level;
use vivace_engine::SpanResult;
use vivace_traceql::Static;

use crate::data::Value;
use crate::examples::{attributes, data, matches, one, same_answer, span, text, worked_tree};

/// A column of its own that has nothing reads as a text where it is listed whole or compared with another field.
#[test]
fn dedicated_columns_that_are_missing() {
    let data = one([("a", text("nil"))]);
    let of = HashSet::from([(Level::Span, "d".to_owned())]);
    let listed = |query: &str| -> Vec<(String, String)> {
        let answers = same_answer(&data, query, &of);
        let spans = answers.iter().flat_map(|trace| &trace.span_sets[0].spans);
        let mut all: Vec<_> = spans
            .flat_map(|span| &span.attributes)
            .map(|(name, value)| (name.to_string(), value.text()))
            .collect();
        all.sort();
        all
    };
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    assert_eq!(listed("{} | by(span.d)"), [pair("d", "nil")]);
    assert_eq!(listed("{} | select(span.d)"), [pair("d", "nil")]);
    assert_eq!(listed("{} | select(span.other)"), []);
    assert_eq!(
        listed("{ span.d = span.a }"),
        [pair("a", "nil"), pair("d", "nil")]
    );
    assert_eq!(listed("{ span.d = \"nil\" }"), []);
    assert_eq!(listed("{ span.d != nil }"), []);
}

/// Of alternatives a span shows all attributes that it has, whichever of them it was found by.
#[test]
fn attributes_of_alternatives() {
    let mut first = span("first", 1, None);
    first.attributes = attributes([("a", Value::Int(1)), ("b", Value::Float(2.0))]);
    let mut second = span("second", 2, Some(1));
    second.attributes = attributes([("a", text("x")), ("b", Value::Int(3))]);
    let mut third = span("third", 3, Some(1));
    third.attributes = attributes([("b", Value::Int(4))]);
    let data = data([attributes([("r", text("x"))])], vec![first, second, third]);
    let listed = |query: &str| -> Vec<String> {
        let answers = same_answer(&data, query, &HashSet::new());
        let of_span = |span: &SpanResult| {
            let all = span.attributes.iter();
            let mut all: Vec<_> = all
                .map(|(key, value)| format!("{key}={}", value.text()))
                .collect();
            all.sort();
            all.join(" ")
        };
        answers[0].span_sets[0].spans.iter().map(of_span).collect()
    };
    let all = ["a=1 b=2.0", "a=x b=3", "b=4"];
    assert_eq!(listed("{ span.a <= 1 || span.b > 2 }"), all);
    assert_eq!(listed("{ 2 < span.b || (span.a = 1 && true) }"), all);
    assert_eq!(listed("{ !(span.a = 2) || span.b = 4 }"), all);
    // Alternatives for one attribute.
    assert_eq!(
        listed("{ span.b = 2 || span.b >= 3 }"),
        ["b=2.0", "b=3", "b=4"]
    );
    for query in [
        "{ span.a = 1 } || { span.b > 2 }",
        "{ span.a = 1 } && { span.b > 2 }",
        "{ span.a = 1 } &> { span.b > 2 }",
    ] {
        assert_eq!(listed(query), all, "{query}");
    }
    // Of other spans' conditions, and of resources, what was asked for.
    assert_eq!(listed("{ span.a = 1 } > { span.b > 2 }"), ["b=3", "b=4"]);
    assert_eq!(
        listed("{ resource.r = \"y\" || .r = 1 || span.a = 1 }"),
        ["a=1"]
    );
}

/// Names are listed where the query lets them through.
#[test]
fn names_of_spans() {
    let data = worked_tree();
    let names = |query: &str| -> Vec<Option<String>> {
        let answers = same_answer(&data, query, &HashSet::new());
        let spans = answers[0].span_sets[0].spans.iter();
        spans
            .map(|span| span.name.as_deref().map(str::to_owned))
            .collect()
    };
    assert_eq!(names("{ name = \"01\" }"), [Some("01".to_owned())]);
    assert_eq!(names("{ nestedSetParent < 0 }"), [None]);
    assert_eq!(
        names("{ nestedSetParent < 0 && name != \"zz\" }"),
        [Some("01".to_owned())]
    );
    assert_eq!(
        names("{ nestedSetParent < 0 && (name = \"zz\" || true) }"),
        [None]
    );
    assert_eq!(
        names("{ nestedSetParent < 0 } | select(name)"),
        [Some("01".to_owned())]
    );
}

/// Grouping by the root's name takes nothing from the trace, which is told with its name and service.
#[test]
fn traces_keep_their_name_beside_groups() {
    let data = worked_tree();
    let answers = same_answer(&data, "{} | by(rootName)", &HashSet::new());
    assert_eq!(&*answers[0].root_name, "01");
    let group = &answers[0].span_sets[0].attributes[0];
    assert_eq!(
        (&*group.0, &group.1),
        ("by(rootName)", &Static::String("01".into()))
    );
}

/// Spans below a missing parent have the numbers 0, whatever else is asked of them.
#[test]
fn orphans_are_found_beside_other_conditions() {
    let data = worked_tree();
    matches(&data, "{ nestedSetParent = 0 }", "06");
    matches(&data, "{ nestedSetParent = 0 && name = \"06\" }", "06");
    matches(&data, "{ nestedSetParent = 0 && duration >= 0s }", "06");
    matches(&data, "{ nestedSetParent = 0 || name = \"02\" }", "02 06");
}

/// A span that was found by something else is as long as it is.
#[test]
fn durations_are_told_beside_a_condition_that_fails() {
    let mut short = span("short", 1, None);
    short.duration = 5;
    short.attributes = attributes([("a", Value::Int(1))]);
    let data = data([Vec::new()], vec![short]);
    for query in [
        "{ span.a = 1 || duration > 1s }",
        "{ span.a = 1 } || { duration > 1s }",
    ] {
        let answers = same_answer(&data, query, &HashSet::new());
        assert_eq!(answers[0].duration_nano, 5, "{query}");
        assert_eq!(answers[0].span_sets[0].spans[0].duration_nano, 5, "{query}");
    }
}
