//! `in` and `not in`.

use proptest::prelude::*;
use vivace_traceql::limits::{MAX_LIST_TEXT_BYTES, MAX_LIST_VALUES};
use vivace_traceql::{Query, TagFilter, parse, tag_filter, validate, without_lists};

/// Also checks the texts that other processes get.
#[track_caller]
fn parsed(text: &str) -> Query {
    let query = parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    let rewritten = without_lists(text);
    assert!(!rewritten.contains(" in "), "{rewritten}");
    assert_eq!(parse(&rewritten).as_ref(), Ok(&query), "{text}");
    query
}

#[track_caller]
fn assert_conditions(cases: &[(&str, &str)]) {
    for (list, comparisons) in cases {
        let query = parsed(&format!("{{ {list} }}"));
        assert_eq!(Ok(&query), parse(&format!("{{ {comparisons} }}")).as_ref());
        assert_eq!(validate(&query), Ok(()), "{list}");
    }
}

#[test]
fn a_list_stands_for_comparisons() {
    assert_conditions(&[
        (r#"name in ("a", `b`)"#, "name = `a` || name = `b`"),
        ("name not in (`a`,`b`)", "name != `a` && name != `b`"),
        ("span:name in(`a|b, c`)", "name = `a|b, c`"),
        ("kind in (server, client)", "kind = server || kind = client"),
        ("parent:status not in (ok)", "parent:status != ok"),
        (
            "duration in (1s, 1.5ms)",
            "duration = 1s || duration = 1.5ms",
        ),
        (
            ".a in (-1, .5, minInt)",
            ".a = -1 || .a = .5 || .a = minInt",
        ),
        (".a in (1, `1`, true)", ".a = 1 || .a = `1` || .a = true"),
        (
            ".a not in (1, `a`, 2.5, `b`)",
            "(.a != 1 && .a != 2.5) || (.a != `a` && .a != `b`)",
        ),
        ("trace:id in (`00ab`)", "trace:id = `ab`"),
        (r#"."404" in (1)"#, r#"."404" = 1"#),
        (".a in ()", "false"),
        (".a not in ( )", ".a != nil"),
        (
            ".a in ( // one\n 1, /* two */ 2 // end\n)",
            ".a = 1 || .a = 2",
        ),
        (".b && .a in (1, 2)", ".b && (.a = 1 || .a = 2)"),
        (".b || .a not in (1, 2)", ".b || (.a != 1 && .a != 2)"),
        ("!.a in (1, 2)", "!(.a = 1 || .a = 2)"),
        (".in in (1) && span.not in (2)", ".in = 1 && span.not = 2"),
    ]);
    assert_eq!(
        parsed("{ .a in (1, 2) } | by(kind in (server)) | rate()").to_string(),
        "{ (.a = 1) || (.a = 2) }|by(kind = server) | rate()"
    );
}

#[test]
fn variables_of_grafana_are_lists() {
    let both = ".a = `cart` || .a = `pay-2`";
    assert_conditions(&[
        (".a in (cart|pay-2)", both),
        (".a in (cart,pay-2)", both),
        (r#".a in ("cart","pay-2")"#, both),
        (r#".a in (["cart","pay-2"])"#, both),
        (r#".a in ["cart","pay-2"]"#, both),
        (".a in ({cart,pay-2})", both),
        (".a in {cart,pay-2}", both),
        (".a in ((cart|pay-2))", both),
        (".a in ([])", "false"),
        (".a in (200|404)", ".a = 200 || .a = 404"),
        (
            ".a in (server|1.2.3|5xx)",
            ".a = `server` || .a = `1.2.3` || .a = `5xx`",
        ),
        (
            "status in (error|unset)",
            "status = error || status = unset",
        ),
        (
            "name in (GET /users/{id}|f(a, b)|404|/api/*|http://ü)",
            "name = `GET /users/{id}` || name = `f(a, b)` || name = `404` || name = `/api/*` || name = `http://ü`",
        ),
    ]);
}

#[test]
fn the_words_of_lists_are_no_keywords() {
    for text in [
        "{ .in = 1 && span.not = `name in (a)` && resource.a.in }",
        "{ name = `a` } // name in (a)",
        "{} with(in=1, not=true)",
    ] {
        assert!(parse(text).is_ok(), "{text}");
        assert_eq!(without_lists(text), text);
    }
}

#[test]
fn errors_say_where_and_what_is_wrong() {
    for (text, column, explanation) in [
        ("{ .a in 1 }", 9, "expected a list such as"),
        ("{ .a not (1) }", 10, "expected `in` after `not`"),
        ("{ .a IN (1) }", 6, "in lower case"),
        ("{ 1 in (1) }", 5, "directly after a field"),
        ("{ .a in (1,) }", 12, "expected a value"),
        ("{ .a in (1 || 2) }", 13, "expected a value"),
        ("{ .a in (`a` `b`) }", 14, "expected `,` or `)`"),
        ("{ .a in (1, 2 }", 15, "expected `,` or `)`"),
        ("{ .a in (1", 11, "expected `,` or `)`"),
        ("{ .a in ([1] }", 14, "expected `)` after the list"),
        ("{ .a in (1 && .b) }", 10, "before `&&`"),
        ("{ .a in (1, nil) }", 13, "`nil` is no value"),
        ("{ .a in (span.b) }", 10, "a list has only values"),
        ("{ .a in ('a','b') }", 10, "${variable:json}"),
        ("{ .a in (${pod:json}) }", 10, "was not replaced"),
        ("{ .a in (\"a) }", 10, "unterminated string"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.to_string().contains(explanation), "{text}: {error}");
        assert_eq!(error.column, column, "{text}");
    }
    for (text, wrong) in [
        (
            "{ name in (`a`) && duration in (1s, `b`) }",
            "duration = `b`",
        ),
        ("{ kind not in (server, clint) }", "kind != `clint`"),
    ] {
        let error = validate(&parsed(text)).unwrap_err().to_string();
        assert!(
            error.contains("same type") && error.contains(wrong),
            "{error}"
        );
    }
}

#[test]
fn lists_are_bounded() {
    let list = |field: &str, op: &str, values: usize| {
        let values: Vec<_> = (0..values)
            .map(|value| format!("\"{value:032}\""))
            .collect();
        format!("{{ {field} {op} ({}) }}", values.join(","))
    };
    for op in ["in", "not in"] {
        let query = parsed(&list("resource.k8s.pod.name", op, MAX_LIST_VALUES));
        assert_eq!(validate(&query), Ok(()));
    }
    let long_field = format!(".{}", "a".repeat(1000));
    for (text, limit) in [
        (list(".a", "in", MAX_LIST_VALUES + 1), MAX_LIST_VALUES),
        (list(&long_field, "in", 1000), MAX_LIST_TEXT_BYTES),
        (
            vec![list(&long_field, "in", 100); 10].join("&&"),
            MAX_LIST_TEXT_BYTES,
        ),
    ] {
        let error = parse(&text).unwrap_err();
        assert!(error.message.contains(&limit.to_string()), "{error}");
        assert!(without_lists(&text).len() <= text.len() + MAX_LIST_TEXT_BYTES);
    }
}

#[test]
fn tag_requests_apply_complete_lists_of_half_typed_filters() {
    let expected = tag_filter("{ .a = `x` || .a = `y` }", 10);
    assert!(matches!(&expected, Ok(TagFilter::Groups(groups)) if groups.len() == 2));
    for text in [
        "{ .a in (x, y) }",
        "{ .a in {x,y} && .b = }",
        "{ .b = 'x && .a in (x|y)",
        "{ .a in (x, y) && name in (`a`, ",
    ] {
        assert_eq!(tag_filter(text, 10), expected, "{text}");
    }
}

proptest! {
    #[test]
    fn any_text_reads_the_same_without_its_lists(
        pieces in prop::collection::vec(prop::sample::select(&[
            ".a in (", "span: name not in (", "kind in [", ")", ")", ")", "]", "(", "{", "}", ",", "|", " ", "\n", "1", "-", ".",
            "1s", "é", "\"b\"", "`", "server", "&&", "!", "/*", "//", "= nil",
        ]), 0..8),
    ) {
        let text = format!("{{ .a in ({}) }}", pieces.concat());
        let rewritten = without_lists(&text);
        if let Ok(query) = parse(&text) {
            prop_assert_eq!(parse(&rewritten), Ok(query));
        }
    }
}
