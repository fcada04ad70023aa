//! What was sent a moment ago is in every answer, unless `query_frontend.query_end_cutoff` leaves it out; and so it stays where it is asked
//! for again, or in other words.

use serde_json::Value;
use vivace_protocol::tempopb::{QueryRangeRequest, QueryRangeResponse};

use crate::common::{self, Result, Server, agent, list};
use crate::load::unix_nanos;
use crate::support::streams::stream;

const SECOND: u64 = 1_000_000_000;
const HOUR: u64 = 3600;
const SEARCH: &str = "/api/search";
const RANGE: &str = "/api/metrics/query_range";
const INSTANT: &str = "/api/metrics/query";

fn start(query_frontend: &str) -> Result<Server> {
    Server::with_yaml(format!("query_frontend: {{{query_frontend}}}\n"))
}

/// Sends a span with an event and a link that starts so many nanoseconds from now.
fn send_span(server: &Server, name: &str, from_now: i64) -> Result {
    let start = unix_nanos().saturating_add_signed(from_now);
    let id = format!("{start:032x}");
    let span = serde_json::json!({
        "traceId": id, "spanId": "00000000000000ab", "name": name,
        "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + 1000).to_string(),
        "events": [{"name": "e", "attributes": [{"key": "of.event", "value": {"stringValue": "x"}}]}],
        "links": [{"traceId": id, "spanId": "00000000000000cd",
                   "attributes": [{"key": "of.link", "value": {"stringValue": "x"}}]}]
    });
    let scope = serde_json::json!({"name": "lib", "attributes": [{"key": "of.scope", "value": {"stringValue": "x"}}]});
    let request =
        serde_json::json!({"resourceSpans": [{"scopeSpans": [{"scope": scope, "spans": [span]}]}]});
    server.post_json(&request)
}

/// Time in milliseconds and value of all samples that are not 0.
fn samples(answer: &Value) -> Vec<(u64, f64)> {
    let series = list(&answer["series"]).iter();
    let samples = series.flat_map(|series| list(&series["samples"]));
    let read = |sample: &Value| {
        let time = sample["timestampMs"].as_str()?.parse().ok()?;
        Some((time, sample["value"].as_f64()?))
    };
    samples.filter_map(read).collect()
}

/// In the words of the README: whole seconds, up to this one.
#[test]
fn a_span_is_in_every_answer_as_soon_as_it_was_acknowledged() -> Result {
    let server = start("")?;
    for number in 0..20 {
        let name = format!("span {number}");
        send_span(&server, &name, -1000)?;
        let now = unix_nanos() / SECOND;
        let (start, end) = ((now - HOUR).to_string(), now.to_string());
        let filter = format!("{{ name = \"{name}\" }}");
        let range = [("q", filter.as_str()), ("start", &start), ("end", &end)];
        for params in [&range[..], &range[..1]] {
            let found = server.query(SEARCH, params)?;
            assert_eq!(list(&found["traces"]).len(), 1, "{found}");
        }
    }
    // The hour that has begun is there with what it has so far; the other samples are where they always are.
    let text = "{} | count_over_time() by (name) | topk(30)";
    let range = [("q", text), ("since", "1h"), ("step", "1h")];
    let found = server.query(RANGE, &range)?;
    let now = unix_nanos() / 1_000_000;
    let counted = samples(&found);
    assert_eq!(counted.iter().map(|(_, value)| value).sum::<f64>(), 20.0);
    for (time, _) in counted {
        assert!(time.is_multiple_of(HOUR * 1000) && time + HOUR * 1000 > now);
    }
    let text = "{} | rate()";
    let found = server.query(RANGE, &[("q", text), ("since", "1h"), ("step", "1h")])?;
    assert!(
        !list(&found["series"][0]["exemplars"]).is_empty(),
        "{found}"
    );
    // A client whose clock is ahead.
    let end = (unix_nanos() / SECOND + 3).to_string();
    let params = [("q", "{} | count_over_time()"), ("end", &end)];
    let found = server.query(INSTANT, &params)?;
    assert_eq!(found["series"][0]["value"], 20, "{found}");

    let request = QueryRangeRequest {
        query: "{} | count_over_time()".into(),
        start: unix_nanos() - HOUR * SECOND,
        end: unix_nanos(),
        step: HOUR * SECOND,
        ..QueryRangeRequest::default()
    };
    let messages =
        stream::<_, QueryRangeResponse>(server.grpc, "MetricsQueryRange", None, request)?;
    let last = messages?.pop().ok_or("no message")?.message;
    let values = last.series.iter().flat_map(|series| &series.samples);
    assert_eq!(values.map(|sample| sample.value).sum::<f64>(), 20.0);
    Ok(())
}

#[test]
fn a_configured_cutoff_leaves_the_newest_out_and_a_negative_one_reaches_ahead() -> Result {
    for (cutoff, from_now, is_found) in [
        ("30s", -5, false),
        ("30s", -60, true),
        ("-5m", 120, true),
        ("0s", 120, false),
    ] {
        let server = start(&format!("query_end_cutoff: {cutoff}"))?;
        send_span(&server, "one", from_now * SECOND as i64)?;
        let found = server.query(SEARCH, &[("q", "{}")])?;
        // Behind a cutoff a range ends with its last whole step.
        let of_hour = [("q", "{} | count_over_time()"), ("step", "10s")];
        let counted = samples(&server.query(RANGE, &of_hour)?);
        let instant = server.query(INSTANT, &of_hour[..1])?;
        let seen = (
            list(&found["traces"]).len(),
            counted.iter().map(|(_, value)| *value).sum::<f64>(),
            instant["series"][0]["value"].as_f64().unwrap_or(0.0),
        );
        let expected = if is_found {
            (1, 1.0, 1.0)
        } else {
            (0, 0.0, 0.0)
        };
        assert_eq!(seen, expected, "{cutoff}, {from_now} s from now");
    }
    Ok(())
}

#[test]
fn names_of_a_filter_are_of_all_scopes() -> Result {
    let server = start("")?;
    send_span(&server, "one", 0)?;
    let found = server.query("/api/v2/search/tags", &[("q", "{ name = \"one\" }")])?;
    let mut scopes: Vec<_> = list(&found["scopes"])
        .iter()
        .filter_map(|scope| scope["name"].as_str())
        .collect();
    scopes.sort_unstable();
    assert_eq!(scopes, ["event", "instrumentation", "intrinsic", "link"]);
    let found = server.query("/api/v2/search/tags", &[("q", "{ name = \"other\" }")])?;
    assert_eq!(list(&found["scopes"]).len(), 1, "{found}");
    Ok(())
}

/// A queue of no length, as it refuses everything in Tempo.
#[test]
fn a_queue_without_room_refuses_every_query_and_says_why() -> Result {
    let server = start("max_outstanding_per_tenant: 0")?;
    for path in [
        "/api/traces/1",
        "/api/v2/traces/1",
        "/api/search?q=%7B%7D",
        "/api/search/tags",
        "/api/v2/search/tag/name/values",
        "/api/metrics/query?q=%7B%7D%7Crate()",
        "/api/metrics/query_range?q=%7B%7D%7Crate()",
    ] {
        let answer = server.get(path)?;
        let text = answer.text();
        assert_eq!(answer.status, 429, "{path}: {text}");
        assert!(
            text.starts_with("job queue full") && text.contains("max_outstanding_per_tenant is 0"),
            "{text}"
        );
    }
    Ok(())
}

/// `curl --data-urlencode` posts a form unless it is told `-G`.
#[test]
fn parameters_may_come_as_a_posted_form() -> Result {
    let server = start("")?;
    send_span(&server, "one two", 0)?;
    send_span(&server, "other", 0)?;
    let url = format!("http://127.0.0.1:{}{SEARCH}", server.http);
    let kind = "application/x-www-form-urlencoded";
    for (query, form, traces) in [
        ("", "q=%7B+name+%3D+%22one+two%22+%7D&limit=9", 1),
        ("?limit=1", "q=%7B%7D&limit=9", 1),
        ("", "q=%7B%7D&limit=9", 2),
        ("", "", 2),
    ] {
        let request = agent()
            .post(format!("{url}{query}"))
            .header("content-type", kind);
        let found = common::answer(request.send(form)?)?;
        assert_eq!(found.status, 200, "{}", found.text());
        assert_eq!(
            list(&found.json()?["traces"]).len(),
            traces,
            "{query} {form}"
        );
    }
    let request = agent().post(url).header("content-type", kind);
    let found = common::answer(request.send("q=x".repeat(1 << 20))?)?;
    assert_eq!(found.status, 413, "{}", found.text());
    Ok(())
}

/// Most roots come in the last request, where they rank before the traces that are in fact the newest.
#[test]
fn the_newest_of_traces_that_are_scattered_over_many_requests_come_first() -> Result {
    let server =
        Server::with_yaml("memory: {limit: 256MiB}\ningest_log: {embedded: {partitions: 1}}\n")?;
    let base = (unix_nanos() / SECOND - 100) * SECOND;
    let mut requests = vec![Vec::new(); 40];
    let mut starts = std::collections::BTreeMap::new();
    for (trace, span) in (1..=900_u64).flat_map(|trace| (1..=8).map(move |span| (trace, span))) {
        let random = (trace * 8 + span).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20;
        let request = match span {
            _ if trace % 20 == 0 => trace / 20 % 40,
            1 if trace % 4 != 0 => 39,
            _ => trace % 34 + random % 6,
        };
        let (id, start) = (
            format!("a{trace:031x}"),
            base + request * 2 * SECOND + random % SECOND,
        );
        let first = starts.entry(id.clone()).or_insert(start);
        *first = start.min(*first);
        requests[request as usize].push(serde_json::json!({
            "traceId": id, "spanId": format!("{span:016x}"), "name": "n",
            "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + 1000).to_string(),
            "attributes": [{"key": "padding", "value": {"stringValue": format!("{random:02000}")}}],
        }));
    }
    for spans in requests {
        server.post_json(
            &serde_json::json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}),
        )?;
    }
    let mut newest: Vec<_> = starts.iter().collect();
    newest.sort_by_key(|(_, start)| std::cmp::Reverse(**start));
    for limit in [1, 25] {
        let params = [
            ("q", "{}"),
            ("order", "newest"),
            ("limit", &limit.to_string()),
        ];
        let found = server.query(SEARCH, &params)?;
        let found = list(&found["traces"]).iter();
        let found: Vec<_> = found.map(|trace| trace["traceID"].as_str()).collect();
        let expected = newest[..limit].iter().map(|(id, _)| Some(id.as_str()));
        assert_eq!(found, expected.collect::<Vec<_>>());
    }
    Ok(())
}

const QUICK_BLOCKS: &str = "live_store:\n  flush_check_period: 100ms\n  max_trace_idle: 300ms\n  max_trace_live: 1s\n  max_block_duration: 300ms\n";

/// Decoded parts of blocks stay in memory: the second query reads little, and looks at the same.
#[test]
fn a_repeated_query_says_what_it_looked_at() -> Result {
    let server = Server::with_yaml(QUICK_BLOCKS)?;
    for number in 0..50 {
        send_span(&server, &format!("span {number}"), 0)?;
    }
    server.wait_for_blocks()?;
    let queries = [
        (SEARCH, "{ name = \"span 7\" }"),
        (SEARCH, "{ name = \"no such name\" }"),
        (
            SEARCH,
            "{ event.of.event = \"x\" && duration < 1s } | by(name)",
        ),
        (SEARCH, "{ .missing = \"x\" }"),
        (
            INSTANT,
            "{ name =~ \"span .*\" } | rate() by (link.of.link)",
        ),
        (RANGE, "{} | count_over_time() by (name)"),
        ("/api/v2/search/tags", "{ name = \"span 7\" }"),
        ("/api/v2/search/tag/event.of.event/values", ""),
    ];
    for (path, query) in queries {
        let look = || -> Result<(String, String, String)> {
            let found = server.query(path, &[("q", query), ("since", "30m"), ("limit", "1000")])?;
            let figure = |name: &str| found["metrics"][name].to_string();
            Ok((
                figure("inspectedBytes"),
                figure("inspectedSpans"),
                figure("totalBlocks"),
            ))
        };
        let first = look()?;
        assert_ne!(first.0, "null", "{path} {query}");
        assert_eq!(first, look()?, "{path} {query}");
        assert_eq!(first, look()?, "{path} {query}");
    }
    Ok(())
}
