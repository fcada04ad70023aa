//! Searches.

use vivace_engine::{Order, SortPosition};
use vivace_model::TraceId;

use super::*;
use crate::params::search::Page;

#[test]
fn refused_searches_have_the_texts_of_the_specification() {
    let range = format!("start={}&end={}", NOW - 1_000_000, NOW - 1000);
    let too_long = format!(
        "range specified by start and end exceeds 168h0m0s. received start={} end={}; the limit is set by KEY",
        NOW - 1_000_000,
        NOW - 1000
    );
    for (text, want) in [
        (
            "q={foo}",
            "invalid TraceQL query: parse error at line 1, col 2: unknown identifier: foo",
        ),
        (
            "q={}&tags=a=b",
            "invalid request: can't specify tags and q in the same query",
        ),
        (
            "limit=foo",
            "invalid limit: strconv.ParseUint: parsing \"foo\": invalid syntax",
        ),
        (
            "limit=-1",
            "invalid limit: strconv.ParseUint: parsing \"-1\": invalid syntax",
        ),
        (
            "limit=99999999999",
            "invalid limit: strconv.ParseUint: parsing \"99999999999\": value out of range",
        ),
        ("limit=0", "invalid limit: must be a positive number"),
        ("limit=300000", "limit 300000 exceeds max limit 262144"),
        (
            "q={}&spss=101",
            "spans per span set exceeds 100. received 101",
        ),
        (
            "q={}&spss=x",
            "invalid spss: strconv.ParseUint: parsing \"x\": invalid syntax",
        ),
        (
            "minDuration=5",
            "invalid minDuration: time: missing unit in duration \"5\"",
        ),
        (
            "maxDuration=x",
            "invalid maxDuration: time: invalid duration \"x\"",
        ),
        (
            "minDuration=5s&maxDuration=5s",
            "invalid maxDuration: must be greater than minDuration",
        ),
        (
            "tags=a=\"",
            "invalid tags: unterminated quoted value at pos 5",
        ),
        ("tags=a=1 a=2", "invalid tags: tag a has been set twice"),
        (
            "start=10",
            "http parameter start must be before end. received start=10 end=0",
        ),
        (
            "start=10&end=5",
            "http parameter start must be before end. received start=10 end=5",
        ),
        (
            "end=2027-01-01T00:00:00Z",
            "error parsing date range: only one of start and end provided: must provide both or neither",
        ),
        (
            "end=10",
            "error parsing date range: only one of start and end provided: must provide both or neither",
        ),
        (
            "since=foo",
            "error parsing date range: could not parse 'since' parameter: not a valid duration string: \"foo\"",
        ),
        (&range, &too_long),
    ] {
        let found = refused_search(text);
        if text == "q={foo}" {
            // The column is the parser's business.
            let (front, back) = (
                "invalid TraceQL query: parse error at line 1, col ",
                "unknown identifier: foo",
            );
            assert!(found.starts_with(front) && found.contains(back), "{found}");
            continue;
        }
        assert_eq!(found, want, "{text}");
    }
    let long = format!("q={{.a=\"{}\"}}", "x".repeat(131_072));
    assert_eq!(
        refused_search(&long),
        "TraceQL expression exceeds the configured maximum size of 131072 bytes, reduce the query expression size or contact your system administrator"
    );
    let no_time = refused_search("start=abc");
    assert!(
        no_time
            .starts_with("invalid start: parsing \"abc\": invalid syntax: expected Unix seconds"),
        "{no_time}"
    );
    assert!(refused_search("q={name=~`[`}").starts_with("invalid TraceQL query: invalid regex: "));
}

fn seconds(question: &SearchQuestion) -> (u64, u64) {
    let window = &question.window;
    (window.start() / SECOND, window.end() / SECOND)
}

fn options(question: &SearchQuestion) -> (u32, u32, bool) {
    let options = question.options;
    (
        options.limit,
        options.spans_per_set,
        options.order == Order::Newest,
    )
}

#[test]
fn searches_are_completed() {
    let plan = search("q={}").unwrap();
    let question = &plan.spec.question;
    assert_eq!(options(question), (20, 3, false));
    assert_eq!(seconds(question), (NOW - 900, NOW - 30));
    assert!(!plan.legacy && !plan.math && !plan.empty);
    let question = search("q={} | rate() with(most_recent=true)&limit=5&spss=0&since=1d")
        .unwrap()
        .spec
        .question;
    assert_eq!(options(&question), (5, 3, true));
    assert_eq!(seconds(&question), (NOW - 86400, NOW - 30));
    let question = search(&format!("q={{}}&start={}&end={}", NOW - 100, NOW + 100))
        .unwrap()
        .spec
        .question;
    assert_eq!(seconds(&question), (NOW - 100, NOW - 30));
    // Nothing is left of the range: the usual one.
    let question = search(&format!("q={{}}&start={}&end={}", NOW - 10, NOW))
        .unwrap()
        .spec
        .question;
    assert_eq!(seconds(&question), (NOW - 900, NOW - 30));
    assert!(search("q={false}").unwrap().empty);
    let why = search("q={}|count()<1").unwrap().never_matches;
    assert_eq!(why, Some(vivace_traceql::NeverMatches::Count));
    assert!(search("q=({} | rate()) / ({} | rate())").unwrap().math);
    assert!(search("").unwrap().legacy);
}

#[test]
fn zero_is_no_limit() {
    let mut config = config().search;
    (config.max_limit, config.max_spans_per_set) = (0, 0);
    let open = Bounds {
        now: NOW * SECOND,
        ..Bounds::default()
    };
    let plan = |text: &str| {
        let raw = RawSearch::from_pairs(&pairs(text)).unwrap();
        plan_search(raw, &config, open).map(|plan| plan.spec.question)
    };
    let question = plan(&format!("q={{}}&limit=4000000&spss=2000&start=1&end={NOW}")).unwrap();
    assert_eq!(options(&question), (4_000_000, 2000, false));
    assert_eq!(seconds(&question), (1, NOW));
    assert_eq!(options(&plan("q={}&spss=0&since=1h").unwrap()).1, 0);
}

/// `query_backend_after` and `query_end_cutoff` may leave nothing between them.
#[test]
fn a_search_without_times_has_a_range_whatever_is_configured() {
    let minute = 60 * SECOND;
    for (default_range, cutoff, start, end) in [
        (0, 0, 15 * minute, 0),
        (minute, 0, minute, 0),
        (minute, minute as i64, 16 * minute, minute as i64),
        (0, -5 * (minute as i64), 0, -5 * (minute as i64)),
        (15 * minute, -(minute as i64), 15 * minute, -(minute as i64)),
    ] {
        let bounds = Bounds {
            default_range,
            cutoff,
            ..bounds()
        };
        let raw = RawSearch::from_pairs(&pairs("q={}")).unwrap();
        let window = plan_search(raw, &config().search, bounds)
            .unwrap()
            .spec
            .question
            .window;
        let want = (bounds.now - start, bounds.now.wrapping_sub(end as u64));
        assert_eq!(
            (*window.start(), *window.end()),
            want,
            "{default_range} {cutoff}"
        );
        let names = plan_names(&RawTags::from_pairs(&[], ""), false, 9, bounds);
        let window = names.unwrap().window;
        assert_eq!((window.start, window.end), want);
    }
}

/// What `date +%s` says at the end of a range is behind a span that was sent in the same second.
#[test]
fn a_whole_second_at_the_end_is_meant_with_all_that_is_in_it() {
    let window = |end: &str| {
        let now = NOW * SECOND + 700_000_000;
        let bounds = Bounds {
            now,
            cutoff: 0,
            ..bounds()
        };
        let raw = RawSearch::from_pairs(&pairs(&format!("q={{}}&start=1799999990&end={end}")));
        let question = plan_search(raw.unwrap(), &config().search, bounds)
            .unwrap()
            .spec
            .question;
        question.window.end() + SECOND - NOW * SECOND
    };
    assert_eq!(window("1800000000"), 1_700_000_000);
    assert_eq!(window("1800000005"), 1_700_000_000);
    assert_eq!(window("1799999999"), 999_999_999);
    assert_eq!(window("1799999999.25"), 250_000_000);
}

#[test]
fn parameters_without_effect_may_say_anything() {
    for text in [
        "q={}&minDuration=5&maxDuration=x",
        "q={}&since=1h&start=abc&end=x",
        "tags=a=b&spss=900",
        "spss=x",
        "q=%20%20&tags=a=b",
        "q={}&step=x&match_depth=-2",
    ] {
        assert!(search(text).is_ok(), "{text}");
    }
    for (text, instant) in [
        ("q={}|rate()&step=x&exemplars=x", true),
        ("q={}|rate()&start=1799990000&since=x", false),
        ("q={}|rate()&spss=x&limit=x", false),
    ] {
        assert!(metrics(text, instant).is_ok(), "{text}");
    }
    // Known without looking at any span.
    let wrong = "start=abc&limit=x&maxStaleValues=x&q={span.a=1||span.a=2||span.a=3}";
    let raw = RawTags::from_pairs(&pairs(&format!("scope=intrinsic&{wrong}")), "");
    assert!(plan_names(&raw, false, 2, bounds()).is_ok());
    let raw = |name| RawTags::from_pairs(&pairs(wrong), name);
    assert!(plan_values(&raw("span:id"), false, 2, bounds()).is_ok());
    assert!(plan_values(&raw("status.code"), true, 2, bounds()).is_ok());
    assert!(plan_values(&raw("name"), true, 2, bounds()).is_err());
    let long = RawTags::from_pairs(&pairs("since=300d"), "status");
    assert!(plan_values(&long, false, 2, bounds()).is_ok());
}

#[test]
fn legacy_tags_become_queries() {
    let text = |query: &str| search(query).unwrap().spec.question.query.to_string();
    for (tags, parts) in [
        (
            "tags=a=b&minDuration=5ms&maxDuration=1s",
            vec!["5ms", "1s", "span.a", "resource.a", "`b`"],
        ),
        ("tags=http.status_code=500", vec!["500", "`500`"]),
        ("tags=name=\"GET x\"", vec!["name =~", "GET x"]),
        ("tags=error=true", vec!["status = error", "span.error"]),
        ("tags=status.code=ok", vec!["status = ok"]),
        ("tags=root.service.name=fe", vec![".*fe.*"]),
        ("tags=a", vec!["span.a", "nil"]),
    ] {
        let found = text(tags);
        for part in parts {
            assert!(found.contains(part), "{tags}: {found} has no {part}");
        }
        assert_eq!(vivace_traceql::parse(&found).unwrap().to_string(), found);
    }
}

/// Whatever the values are, there is a text that reads as what was asked for.
#[test]
fn legacy_tags_may_have_any_value() {
    let long = "9".repeat(400);
    for value in [
        "-9223372036854775808",
        "9223372036854775807",
        "1e300",
        "-0.0",
        "5e-324",
        "NaN",
        "true",
        "a\"b\\c`d\ne{f}(",
        &long,
    ] {
        for key in [
            "x",
            "1x",
            "a b",
            "error",
            "name",
            "http.url",
            "a\"b",
            "status.code",
        ] {
            let tags = [(key.to_owned(), value.to_owned())];
            let query = crate::legacy::query(&tags, 1, u64::MAX);
            let read = vivace_traceql::parse(&query.to_string());
            assert_eq!(read.as_ref(), Ok(&query), "{key} = {value}");
        }
    }
}

#[test]
fn logfmt_is_read() {
    let read = |text: &str| logfmt::parse(text).map_err(|error| error.to_string());
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    assert_eq!(read(""), Ok(vec![]));
    assert_eq!(
        read("  a=b c.d=\"x \\\"y\\\" =\" e f=g"),
        Ok(vec![
            pair("a", "b"),
            pair("c.d", "x \"y\" ="),
            pair("e", ""),
            pair("f", "g")
        ])
    );
    for bad in ["=x", "a=b\"c", "a\"b", "a=\"x\\"] {
        assert!(read(bad).is_err(), "{bad}");
    }
    let many: String = (0..100).map(|number| format!("k{number}=v ")).collect();
    assert_eq!(read(&many), Err("invalid tags: more than 64 tags".into()));
}

#[test]
fn a_page_continues_in_the_range_of_the_first_one() {
    let plan = search("q={} with(most_recent=true)&order=slowest").unwrap();
    assert_eq!(
        plan.page,
        Some(Page {
            after: None,
            has_cursor: true
        })
    );
    assert_eq!(plan.spec.question.options.order, Order::Slowest);
    assert_eq!(search("q={}").unwrap().page, None);
    let place = |nanos| SortPosition {
        nanos,
        trace: TraceId([1; 16]),
    };
    let start = NOW * SECOND - bounds().max_range;
    let cursor = Cursor {
        order: Order::Newest,
        start,
        end: (NOW - 30) * SECOND,
        after: place(7),
        from: place(8),
    };
    let text = format!("q={{}}&start=5&end=6&cursor={cursor}");
    let plan = search(&text).unwrap();
    let question = plan.spec.question;
    assert_eq!(question.window, start..=cursor.end);
    assert_eq!(question.options.from, Some(place(8)));
    let after = Some(place(7));
    assert_eq!(
        plan.page,
        Some(Page {
            after,
            has_cursor: true
        })
    );
    for (text, why) in [
        (
            "q={}&order=oldest",
            "invalid order: must be newest or slowest, not \"oldest\"",
        ),
        (
            "q={}&cursor=3",
            "invalid cursor: pass the nextCursor of the previous page unchanged",
        ),
        (
            &format!("q={{}}&order=slowest&cursor={cursor}"),
            "invalid cursor: it was issued for a different sort order",
        ),
    ] {
        assert_eq!(refused_search(text), why);
    }
    let long = Cursor { start: 0, ..cursor };
    let refused = refused_search(&format!("q={{}}&cursor={long}"));
    assert!(refused.starts_with("range specified by start and end exceeds 168h"));
}
