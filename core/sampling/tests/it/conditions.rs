//! The corners of OTTL, TraceQL and regular expressions that random conditions don't reach.

use serde_json::json;
use vivace_sampling::Code;

use crate::support::*;

#[test]
fn ottl_conditions() {
    let trace = [span()
        .named("a\"é\t")
        .with("n", -1500.0)
        .with("map", json!({}))
        .with("tags", json!([1, 22]))];
    for (condition, expected) in [
        ("true", true),
        ("not true or false", false),
        ("true or false and false", true),
        ("1 < 1.5 and nil == nil and \"a\" != 1", true),
        (
            r#"name == "a\"\u00e9\t" and name == "\x61\042\xc3\xa9\t""#,
            true,
        ),
        (
            r#"attributes["n"] == -1.5e+3 and attributes["n"] == -1500"#,
            true,
        ),
        (
            r#"attributes["map"] != nil and attributes["map"] != 1"#,
            true,
        ),
        (r#"IsMatch(attributes["tags"], "^22$")"#, true),
        (r#"IsMatch(attributes["n"], "^-1500$") == true"#, true),
        (r#"IsMatch(attributes["missing"], "") == false"#, true),
        (
            r#"IsMatch(status.code, "0") and IsMatch(kind.deprecated_string, "UNSPEC")"#,
            true,
        ),
        (
            r#"status.message == "" and instrumentation_scope.version == """#,
            true,
        ),
        ("parent_span_id == SpanID(0x0000000000000000)", true),
        (r#"span_id.string == "0000000000000001""#, true),
        (r#"span_id.string == "1""#, false),
        (
            "trace_id == TraceID(0xC7eec61bbf9703c096fabb7b1ba95a54)",
            true,
        ),
        (r#"resource.attributes["service.name"] == nil"#, true),
    ] {
        assert_eq!(matches(&ottl(condition), &trace), expected, "{condition}");
    }
    assert!(!matches(&ottl_on_events("true"), &trace));
    assert!(!matches(&ottl_on_events(r#"name != "a""#), &trace));
}

#[test]
fn errors_of_ottl_have_a_column() {
    let deep = format!("{}true{}", "(".repeat(40), ")".repeat(40));
    for (condition, column, message) in [
        (r#"name = "a""#, 6, "equality is =="),
        ("name == 'a'", 9, "double quotes"),
        ("true && true", 6, "and, or, not"),
        (r#"name == "a"#, 9, "no closing quote"),
        (r#"IsMatch(name, "\d")"#, 15, "invalid escape \\d"),
        (r#"IsMatch(name, "(")"#, 15, "invalid regex"),
        ("name", 1, "expected a condition"),
        ("true and", 9, "found the end"),
        ("(true", 6, "expected \")\""),
        ("true true", 6, "the end of the condition"),
        (
            "kind == SPAN_KIND_SERVR",
            9,
            "did you mean \"SPAN_KIND_SERVER\"",
        ),
        (r#"spanevent.name == "a""#, 1, "supported paths"),
        ("attributes == nil", 1, "expected a key"),
        (r#"attributes["a"]["b"] == 1"#, 16, "elements of maps"),
        (r#"attributes["a"] + 1 > 2"#, 17, "arithmetic"),
        ("end_time - start_time > 5", 23, "Duration("),
        (
            r#"end_time - start_time > Duration("1d")"#,
            34,
            "expected a duration",
        ),
        ("span_id == SpanID(0x01)", 19, "8 bytes"),
        ("kind == 99999999999999999999", 9, "expected a number"),
        (&deep, 34, "nested more than 32"),
    ] {
        let problem = refusal(&set_of(&[ottl(condition)]));
        assert_eq!(
            (problem.code, problem.column),
            (Code::BadOttl, Some(column)),
            "{problem}"
        );
        assert!(problem.message.contains(message), "{problem}");
    }
}

#[test]
fn traceql_sees_the_whole_trace_across_batches() {
    let child = Span {
        start: 900 * MILLI,
        ..span()
    }
    .child()
    .service("db")
    .millis(200.0)
    .failed();
    let trace = [child, span().service("web").named("GET").millis(100.0)];
    for (query, expected) in [
        ("{}", true),
        ("{ false }", false),
        (r#"{ status = error } && { name = "GET" }"#, true),
        (r#"{ status = error && name = "GET" }"#, false),
        ("{ trace:duration = 1100ms }", true),
        ("{ 1s > traceDuration }", false),
        (
            "{ !(trace:duration < 1s) && status = error } | select(name)",
            true,
        ),
        (
            r#"{ rootServiceName = "web" && rootName =~ "G.*" && status = error }"#,
            true,
        ),
        (r#"{ trace:rootService = "db" }"#, false),
        ("{ nestedSetParent < 0 && status = error }", false),
        (r#"{ nestedSetParent < 0 && name = "GET" }"#, true),
    ] {
        assert_eq!(matches(&traceql(query), &trace), expected, "{query}");
    }
}

#[test]
fn traceql_that_needs_the_tree_is_joined() {
    for query in [
        "{} >> {}",
        "{} | count() > 2",
        "{ span:childCount > 2 }",
        "{ span:selfTime > 1s }",
        "{ status = error && parent.span.a = 1 }",
        "{ duration > trace:duration / 2 }",
        "{ kind = server && (status = error || trace:duration > 1s) }",
    ] {
        let rules = Sampler::of(&[traceql(query)]).rules;
        assert!(rules.trace_queries().is_some(), "{query}");
    }
    let plain = Sampler::of(&[traceql("{ status = error } && { trace:duration > 1s }")]);
    assert!(plain.rules.trace_queries().is_none());
    let problem = refusal(&set_of(&[traceql("{ span.a = 1 &&\n }")]));
    assert_eq!((problem.code, problem.column), (Code::BadTraceql, Some(18)));
}

#[test]
fn a_regex_cannot_leave_its_group() {
    let regex = |values| {
        policy(
            "string_attribute",
            json!({"key": "k", "values": values, "enabled_regex_matching": true}),
        )
    };
    assert_eq!(
        refusal(&set_of(&[regex(json!(["a)|(b"]))])).code,
        Code::BadRegex
    );
    let several = regex(json!([r"\Qa.)", "(?i)(?P<n>x)", "(?P<n>y)"]));
    let outcomes =
        ["-a.)-", "ab)", "X", "Y", "y"].map(|text| matches(&several, &[span().with("k", text)]));
    assert_eq!(outcomes, [true, false, true, false, true]);
}
