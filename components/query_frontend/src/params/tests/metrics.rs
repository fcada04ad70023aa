//! Metrics queries, and times in general.

use super::*;

/// The same for one value over time; its rate is that of the range that was asked for.
#[test]
fn an_instant_up_to_this_second_has_what_was_sent_in_it() {
    let request = |now: u64, end: &str| {
        let bounds = Bounds {
            now,
            cutoff: 0,
            ..bounds()
        };
        let text = format!("q={{}}|rate()&start=1799999990&end={end}");
        let raw = RawMetrics::from_pairs(&pairs(&text), true).unwrap();
        let request = plan_metrics(&raw, &config().metrics, bounds);
        let request = request.unwrap().question.request;
        (request.end - NOW * SECOND, request.step / 1_000_000)
    };
    let now = NOW * SECOND + 700_000_000;
    assert_eq!(request(now, "1800000000"), (700_000_000, 10_000));
    assert_eq!(request(now, "1800000000.2"), (200_000_000, 10_200));
    assert_eq!(request(now, "1800000009"), (700_000_000, 10_700));
    assert_eq!(request(now + SECOND, "1800000000"), (0, 10_000));
}

/// Clients say "the last 7 days" in whole seconds, a moment before the request arrives.
#[test]
fn the_longest_range_that_reaches_up_to_now_may_have_been_rounded() {
    let week = 168 * 3600;
    for (start, end, is_fine) in [
        (NOW - week - 2, NOW + 1, true),
        (NOW - week - 29, NOW, true),
        (NOW - week - 31, NOW, false),
        (NOW - week - 100, NOW - 100, true),
        (NOW - week - 101, NOW - 100, false),
    ] {
        let bounds = Bounds {
            cutoff: 0,
            ..bounds()
        };
        let raw = RawSearch::from_pairs(&pairs(&format!("start={start}&end={end}"))).unwrap();
        let plan = plan_search(raw, &config().search, bounds);
        assert_eq!(plan.is_ok(), is_fine, "{}..{}", start - NOW, end - NOW);
        let text = format!("q={{}}|rate()&step=10m&start={start}&end={end}");
        let raw = RawMetrics::from_pairs(&pairs(&text), false).unwrap();
        assert_eq!(
            plan_metrics(&raw, &config().metrics, bounds).is_ok(),
            is_fine
        );
    }
}

#[test]
fn refused_metrics_queries_have_the_texts_of_the_specification() {
    let range = |start: u64, end: u64| format!("q={{}}|rate()&start={start}&end={end}");
    let wrapper = "rpc error: code = Code(400) desc = ";
    for (text, want) in [
        (
            String::new(),
            "parse error : syntax error: unexpected $end".to_owned(),
        ),
        ("q={}".into(), "not a metrics query".into()),
        (
            "q={}|rate()&step=foo".into(),
            format!("{wrapper}cannot parse \"foo\" to a valid duration"),
        ),
        (
            "q={}|rate()&step=-1".into(),
            format!("{wrapper}cannot parse \"-1\" to a valid duration"),
        ),
        (
            "q={}|rate()&start=x".into(),
            format!(
                "{wrapper}could not parse 'start' parameter: parsing \"x\": invalid syntax: expected Unix seconds (1700000000 or 1700000000.5), milliseconds, microseconds or nanoseconds, or RFC 3339 (2023-11-14T22:13:20Z)"
            ),
        ),
        (
            "q={}|rate()&since=x".into(),
            format!(
                "{wrapper}could not parse 'since' parameter: not a valid duration string: \"x\""
            ),
        ),
        (
            "q={}|rate()&step=1ms".into(),
            "step of 1ms is too small, minimum step for given range is 360ms".into(),
        ),
        (
            range(NOW - 200_000, NOW - 100),
            "metrics query time range exceeds the maximum allowed duration of 24h0m0s; the limit is set by KEY".into(),
        ),
        (
            range(NOW - 100, NOW - 100),
            "end must be greater than start".into(),
        ),
        (
            "q={}|rate()&start=-5&end=-5".into(),
            "end must be greater than start".into(),
        ),
        (
            "q={}|rate()&start=1960-01-01T00:00:00Z&end=1960-01-01T00:00:00Z".into(),
            "end must be greater than start".into(),
        ),
        (
            range(NOW - 20, NOW),
            "query window falls entirely within query_end_cutoff".into(),
        ),
        (
            "q={}|rate()&exemplars=x".into(),
            "invalid exemplars: strconv.ParseUint: parsing \"x\": invalid syntax".into(),
        ),
    ] {
        let error = metrics(&text, false)
            .map(|call| call.question.request)
            .unwrap_err();
        assert_eq!(error.to_string(), want, "{text}");
    }
    assert!(matches!(
        metrics("q={}|rate(", false),
        Err(BadMetrics::Text(_))
    ));
    let compare = metrics("q={}|compare({status=error},2000)", false)
        .unwrap_err()
        .to_string();
    assert!(compare.starts_with("compiling query: "), "{compare}");
}

#[test]
fn behind_a_cutoff_a_range_ends_with_the_last_whole_step() {
    let end = |cutoff: i64, range: &str| {
        let bounds = Bounds {
            now: (NOW + 13) * SECOND,
            cutoff: cutoff * SECOND as i64,
            ..bounds()
        };
        let text = format!("q={{}}|rate()&step=60&{range}");
        let raw = RawMetrics::from_pairs(&pairs(&text), false).unwrap();
        let call = plan_metrics(&raw, &config().metrics, bounds).unwrap();
        call.question.request.end / SECOND
    };
    assert_eq!(NOW % 60, 0);
    assert_eq!(end(0, "since=1h"), NOW + 13);
    assert_eq!(end(0, "start=0&end=0"), NOW + 13);
    assert_eq!(end(1, "since=1h"), NOW);
    assert_eq!(end(30, "since=1h"), NOW - 60);
    assert_eq!(end(30, &format!("end={}", NOW - 130)), NOW - 120);
}

#[test]
fn metrics_queries_are_aligned() {
    let request = metrics("query={}|rate()&since=1h", false)
        .unwrap()
        .question
        .request;
    let newest = NOW - 30;
    assert_eq!(request.step, 15 * SECOND);
    // Grafana's way of leaving it to the server.
    for step in ["0", "0s", "0.0", "0ms", ""] {
        let found = metrics(&format!("query={{}}|rate()&since=1h&step={step}"), false);
        assert_eq!(found.unwrap().question.request, request, "{step}");
    }
    assert_eq!(request.end, newest * SECOND);
    assert_eq!(request.start % request.step, 0);
    for (step, seconds) in [
        ("7.5", 7.5),
        ("1m30s", 90.0),
        ("1d", 86400.0),
        ("1h", 3600.0),
    ] {
        let found = metrics(&format!("query={{}}|rate()&step={step}"), false);
        let found = found.unwrap().question.request.step;
        assert_eq!(found as f64 / SECOND as f64, seconds, "{step}");
    }
    assert_eq!((request.exemplars, request.max_series), (100, 0));
    let text = format!(
        "q={{}}|rate()&start={}&end={}&step=30s&exemplars=7&maxSeries=5",
        NOW - 995,
        NOW - 935
    );
    let request = metrics(&text, false).unwrap().question.request;
    // The example of traceql.md §7.2.
    assert_eq!(request.start, (NOW - 1050 + 20) / 30 * 30 * SECOND);
    assert_eq!((request.end - request.start) / request.step, 4);
    assert_eq!((request.exemplars, request.max_series), (7, 5));
    for (hint, want) in [
        ("exemplars=false", 0),
        ("exemplars=3", 3),
        ("exemplars=900", 100),
        ("exemplars=true", 100),
    ] {
        let request = metrics(&format!("q={{}}|rate() with({hint})"), false)
            .unwrap()
            .question
            .request;
        assert_eq!(request.exemplars, want, "{hint}");
    }
    let text = format!("q={{}}|rate()&start={}&end={}&step=1ms", NOW - 995, NOW);
    let request = metrics(&text, true).unwrap().question.request;
    assert_eq!(
        (request.start, request.end),
        ((NOW - 995) * SECOND, newest * SECOND)
    );
    assert_eq!((request.step, request.is_instant), (965 * SECOND, true));
    assert_eq!(request.exemplars, 0);
    assert!(metrics("q={false}|rate()", false).unwrap().empty);
    assert!(!metrics("q={}|rate()", false).unwrap().empty);
}

#[test]
fn times_have_many_forms() {
    let read = |text: &str| {
        let range = format!("start={text}&end={}", NOW - 60);
        let raw = RawTags::from_pairs(&pairs(&range), "");
        let names = plan_names(&raw, false, 100, bounds())?.window;
        let search = search(&range).unwrap().spec.question;
        assert_eq!(*search.window.start(), names.start);
        let series = metrics(&format!("{range}&q={{}}|count_over_time()"), true).unwrap();
        assert_eq!(series.question.request.start, names.start);
        let by_id = parse_trace_by_id("1", &pairs(&range), true, 9)?;
        assert_eq!(by_id.start_seconds as u64, names.start / SECOND);
        Ok::<_, BadParameter>(names.start / SECOND)
    };
    let start = NOW - 1000;
    for text in [
        start.to_string(),
        format!("{start}000000000"),
        format!("{start}.25"),
        format!("{start}250"),
        format!("{start}250000"),
        "2027-01-15T07:43:20Z".to_owned(),
        "2027-01-15T09:43:20.5%2B02:00".to_owned(),
    ] {
        assert_eq!(read(&text), Ok(start), "{text}");
    }
    let error = read("x").unwrap_err().to_string();
    let front = "error parsing date range: could not parse 'start' parameter: parsing \"x\": invalid syntax: expected ";
    assert!(error.starts_with(front), "{error}");
}
