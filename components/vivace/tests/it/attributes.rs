//! Attributes and times as some clients send them: keys that stand several times, spans that end before they start, roots that are no plain
//! roots. The answers are the same while spans are live and from blocks of both formats.

use serde_json::{Value, json};

use crate::common::{Result, Server, list, trace_ids_of};
use crate::load::unix_nanos;

const SECOND: u64 = 1_000_000_000;

/// What stands several times has columns of its own too; the generated configuration ends within `storage.trace`.
const COLUMNS: &str = "      parquet_dedicated_columns:
        - {scope: span, name: step, type: string}
        - {scope: span, name: size, type: int}
        - {scope: resource, name: zone, type: string}
        - {scope: event, name: try, type: int}
query_frontend:
  query_end_cutoff: 0s
live_store:
  flush_check_period: 100ms
  max_trace_idle: 300ms
  max_trace_live: 1s
  max_block_duration: 300ms
";

/// Attributes of these values: texts, numbers, booleans, lists and maps.
fn attributes(pairs: &[(&str, Value)]) -> Value {
    fn any(value: &Value) -> Value {
        match value {
            Value::String(text) => json!({ "stringValue": text }),
            Value::Bool(truth) => json!({ "boolValue": truth }),
            Value::Number(number) if number.is_f64() => json!({ "doubleValue": number }),
            Value::Number(number) => json!({ "intValue": number.to_string() }),
            Value::Array(all) => {
                json!({ "arrayValue": { "values": all.iter().map(any).collect::<Vec<_>>() } })
            }
            Value::Object(map) => {
                let pairs = map
                    .iter()
                    .map(|(key, value)| json!({ "key": key, "value": any(value) }));
                json!({ "kvlistValue": { "values": pairs.collect::<Vec<_>>() } })
            }
            Value::Null => json!({}),
        }
    }
    let pairs = pairs.iter();
    let pairs = pairs.map(|(key, value)| json!({ "key": key, "value": any(value) }));
    pairs.collect()
}

/// A span of 5 ms.
fn span(trace: &str, id: u8, name: &str, start: u64) -> Value {
    json!({
        "traceId": trace, "spanId": format!("{id:016x}"), "name": name, "kind": 1,
        "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + 5_000_000).to_string(),
    })
}

fn send(server: &Server, resource: &Value, scope: &Value, spans: &[Value]) -> Result {
    let request = json!({ "resourceSpans": [{
        "resource": { "attributes": resource },
        "scopeSpans": [{ "scope": { "name": "lib", "attributes": scope }, "spans": spans }],
    }] });
    server.post_json(&request)
}

struct Asked<'s> {
    server: &'s Server,
    start: String,
    end: String,
}

impl Asked<'_> {
    fn ask(&self, path: &str, query: &str) -> Result<Value> {
        let params = [("q", query), ("start", &*self.start), ("end", &*self.end)];
        self.server.query(path, &params)
    }

    /// Ids of the traces found.
    fn traces(&self, query: &str) -> Result<Vec<String>> {
        Ok(trace_ids_of(&self.ask("/api/search", query)?))
    }

    fn values(&self, tag: &str, query: &str) -> Result<Vec<String>> {
        let found = self.ask(&format!("/api/v2/search/tag/{tag}/values"), query)?;
        let values = list(&found["tagValues"]).iter();
        // Parts of traces have an empty name, which is left out of the JSON.
        let values = values.filter(|one| one["value"].is_string());
        let value = |one: &Value| format!("{} {}", text(&one["type"]), text(&one["value"]));
        let mut values: Vec<_> = values.map(value).collect();
        values.sort();
        Ok(values)
    }

    /// Series of an instant query: the value of the last label, and the number.
    fn series(&self, query: &str) -> Result<Vec<(String, f64)>> {
        let found = self.ask("/api/metrics/query", query)?;
        let series = list(&found["series"]).iter().map(|one| {
            let label = list(&one["labels"]).last().map(|label| &label["value"]);
            let label = label
                .and_then(Value::as_object)
                .and_then(|one| one.values().next());
            (
                label.map_or_else(String::new, text),
                one["value"].as_f64().unwrap_or(0.0),
            )
        });
        let mut series: Vec<_> = series.collect();
        series.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(series)
    }
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// Runs the checks on live spans, then on blocks alone.
fn in_each_place(
    format: &str,
    send: impl FnOnce(&Server, u64) -> Result,
    check: impl Fn(&Asked<'_>) -> Result,
) -> Result {
    let mut server = Server::with_yaml(format!("    block:\n      version: {format}\n{COLUMNS}"))?;
    let start = unix_nanos() - 10 * SECOND;
    send(&server, start)?;
    let check = |server: &Server| {
        check(&Asked {
            server,
            start: (start / SECOND - 60).to_string(),
            end: (start / SECOND + 60).to_string(),
        })
    };
    check(&server)?;
    server.wait_for_blocks()?;
    server.restart()?;
    check(&server)
}

const REPEATED: &str = "a0000000000000000000000000000001";
const PLAIN: &str = "a0000000000000000000000000000002";

fn send_repeated(server: &Server, start: u64) -> Result {
    let mut order = span(REPEATED, 1, "order", start);
    order["attributes"] = attributes(&[
        ("step", json!("cut")),
        ("size", json!(1)),
        ("step", json!("glue")),
        ("step", json!(3)),
        ("size", json!(2)),
        ("flag", json!(false)),
        ("flag", json!(true)),
        ("part", json!(["leg", "top"])),
        ("part", json!("nail")),
    ]);
    order["events"] = json!([{
        "name": "again", "timeUnixNano": start.to_string(),
        "attributes": attributes(&[("try", json!(1)), ("try", json!(2))]),
    }]);
    order["links"] = json!([{
        "traceId": PLAIN, "spanId": "00000000000000ab",
        "attributes": attributes(&[("why", json!("late")), ("why", json!("lost"))]),
    }]);
    let resource = attributes(&[
        ("service.name", json!("shop")),
        ("zone", json!("north")),
        ("zone", json!("south")),
        ("service.name", json!("shop-2")),
    ]);
    let scope = attributes(&[("build", json!(7)), ("build", json!("x"))]);
    send(server, &resource, &scope, &[order])?;

    let mut plain = span(PLAIN, 1, "order", start);
    plain["attributes"] = attributes(&[("step", json!("glue")), ("size", json!(4))]);
    let resource = attributes(&[("service.name", json!("plain"))]);
    send(server, &resource, &json!([]), &[plain])
}

fn check_repeated(asked: &Asked<'_>) -> Result {
    let found_by = [
        "span.step = \"cut\"",
        "span.step = 3",
        "span.size = 1",
        "span.size = 2",
        ".size < 1.5",
        "span.flag",
        "span.part = \"top\" && span.part = \"nail\"",
        "span.size + 1 = 2",
        "resource.service.name = \"shop\"",
        "resource.service.name = \"shop-2\"",
        "resource.zone = \"north\"",
        ".zone =~ \"s.*\"",
        "instrumentation.build = 7",
        "instrumentation.build = \"x\"",
        "event.try = 1",
        "event.try = 2",
        "link.why = \"late\"",
        "link.why = \"lost\"",
        "span.size = event.try",
    ];
    for condition in found_by {
        let found = asked.traces(&format!("{{ {condition} }}"))?;
        assert_eq!(found, [REPEATED], "{condition}");
    }
    for query in [
        "{ span.step = \"glue\" }",
        "{ span.step != \"saw\" }",
        "{} | max(span.size) > 1",
    ] {
        assert_eq!(asked.traces(query)?, [REPEATED, PLAIN], "{query}");
    }
    assert_eq!(asked.traces("{} | sum(span.size) = 3")?, [REPEATED]);

    let values = [
        ("span.step", &["int 3", "string cut", "string glue"][..]),
        ("span.size", &["int 1", "int 2", "int 4"]),
        ("span.part", &["string leg", "string nail", "string top"]),
        (
            "resource.service.name",
            &["string plain", "string shop", "string shop-2"],
        ),
        ("resource.zone", &["string north", "string south"]),
        ("instrumentation.build", &["int 7", "string x"]),
        ("event.try", &["int 1", "int 2"]),
        ("link.why", &["string late", "string lost"]),
    ];
    for (tag, expected) in values {
        assert_eq!(asked.values(tag, "{}")?, expected, "{tag}");
    }
    let of_one = asked.values("span.size", "{ span.step = \"cut\" }")?;
    assert_eq!(of_one, ["int 1", "int 2"]);

    let found = asked.ask(
        "/api/search",
        "{ span.step = 3 } | select(span.size, span.step)",
    )?;
    let shown = list(&found["traces"][0]["spanSet"]["spans"][0]["attributes"]);
    let value = |key: &str| {
        shown
            .iter()
            .find(|one| one["key"] == key)
            .map(|one| &one["value"])
    };
    let all = |pairs: &[(&str, Value)]| attributes(pairs)[0]["value"].clone();
    assert_eq!(value("size"), Some(&all(&[("", json!([1, 2]))])), "{found}");
    assert_eq!(
        value("step"),
        Some(&all(&[("", json!(["cut", "glue", 3]))])),
        "{found}"
    );

    let counted = asked.series("{} | count_over_time() by (span.step)")?;
    let counted: Vec<_> = counted
        .iter()
        .map(|(label, count)| (&**label, *count))
        .collect();
    assert_eq!(counted, [("3", 1.0), ("cut", 1.0), ("glue", 2.0)]);
    let sum = asked.series("{} | sum_over_time(span.size)")?;
    assert_eq!(sum.iter().map(|(_, sum)| *sum).collect::<Vec<_>>(), [7.0]);

    let found = asked.ask(&format!("/api/v2/traces/{REPEATED}"), "")?;
    let group = &found["trace"]["resourceSpans"][0];
    let sent = |attributes: &Value, key: &str| {
        let of_key = list(attributes).iter().filter(|one| one["key"] == key);
        of_key.count()
    };
    let span = &group["scopeSpans"][0]["spans"][0];
    assert_eq!(
        sent(&group["resource"]["attributes"], "service.name"),
        2,
        "{found}"
    );
    assert_eq!(sent(&group["resource"]["attributes"], "zone"), 2, "{found}");
    assert_eq!(sent(&span["attributes"], "step"), 3, "{found}");
    assert_eq!(sent(&span["attributes"], "size"), 2, "{found}");
    Ok(())
}

#[test]
fn each_value_of_a_repeated_key_is_found_and_told_in_version_4() -> Result {
    in_each_place("vParquet4", send_repeated, check_repeated)
}

#[test]
fn each_value_of_a_repeated_key_is_found_and_told_in_version_5() -> Result {
    in_each_place("vParquet5", send_repeated, check_repeated)
}

const SKEWED: &str = "b0000000000000000000000000000001";
const NAMELESS: &str = "b0000000000000000000000000000002";
const OWN_PARENT: &str = "b0000000000000000000000000000003";
const ORPHAN: &str = "b0000000000000000000000000000004";

fn send_odd(server: &Server, start: u64) -> Result {
    let service = |name: &str| attributes(&[("service.name", json!(name))]);
    let mut skewed = span(SKEWED, 1, "back", start);
    skewed["endTimeUnixNano"] = json!((start - 7 * SECOND).to_string());
    skewed["events"] = json!([{ "name": "before", "timeUnixNano": (start - SECOND).to_string() }]);
    skewed["attributes"] = attributes(&[
        ("map", json!({ "id": "u1" })),
        ("mixed", json!(["a", 1])),
        ("empty", json!([])),
        ("list", json!(["a", "b"])),
    ]);
    send(server, &service("skewed"), &json!([]), &[skewed])?;

    let nameless = span(NAMELESS, 1, "startup", start);
    send(server, &json!([]), &json!([]), &[nameless])?;

    let mut own_parent = span(OWN_PARENT, 1, "get", start);
    own_parent["parentSpanId"] = own_parent["spanId"].clone();
    let mut child = span(OWN_PARENT, 2, "db", start);
    child["parentSpanId"] = own_parent["spanId"].clone();
    send(
        server,
        &service("zipkin-like"),
        &json!([]),
        &[child, own_parent],
    )?;

    let mut orphan = span(ORPHAN, 3, "lost", start);
    orphan["parentSpanId"] = json!("00000000000000cc");
    send(server, &service("orphan"), &json!([]), &[orphan])
}

fn check_odd(asked: &Asked<'_>) -> Result {
    let found = asked.ask("/api/search", "{}")?;
    let mut traces: Vec<_> = list(&found["traces"])
        .iter()
        .map(|trace| {
            let [id, service, name] =
                ["traceID", "rootServiceName", "rootTraceName"].map(|key| text(&trace[key]));
            (id, service, name, trace["durationMs"].as_u64().unwrap_or(0))
        })
        .collect();
    traces.sort();
    let expected = [
        (SKEWED, "skewed", "back", 0),
        (NAMELESS, "unknown_service", "startup", 5),
        (OWN_PARENT, "zipkin-like", "get", 5),
        (ORPHAN, "<root span not yet received>", "null", 5),
    ];
    let expected = expected.map(|(id, service, name, millis)| {
        (id.to_owned(), service.to_owned(), name.to_owned(), millis)
    });
    assert_eq!(traces, expected);

    let found = asked.ask("/api/search", "{ name = \"back\" }")?;
    let span = &found["traces"][0]["spanSet"]["spans"][0];
    assert!(
        matches!(span["durationNanos"].as_str(), None | Some("0")),
        "{found}"
    );
    for never in [
        "{ duration > 1h }",
        "{ traceDuration > 1h }",
        "{ event:timeSinceStart > 1h }",
    ] {
        assert!(asked.traces(never)?.is_empty(), "{never}");
    }
    assert_eq!(asked.traces("{ duration = 0ns }")?, [SKEWED]);
    let longest = asked.series("{} | max_over_time(duration)")?;
    assert_eq!(
        longest.iter().map(|(_, most)| *most).collect::<Vec<_>>(),
        [0.005]
    );
    assert_eq!(
        asked.traces("{ nestedSetParent = -1 && name = \"get\" }")?,
        [OWN_PARENT]
    );
    assert_eq!(
        asked.traces("{ name = \"get\" } > { name = \"db\" }")?,
        [OWN_PARENT]
    );

    let found = asked.ask("/api/v2/search/tags", "{}")?;
    let scopes = list(&found["scopes"]).iter();
    let of_spans = scopes.filter(|scope| scope["name"] == "span");
    let names: Vec<_> = of_spans
        .flat_map(|scope| list(&scope["tags"]))
        .map(text)
        .collect();
    assert_eq!(names, ["list"], "{found}");
    assert_eq!(
        asked.values("rootName", "{}")?,
        ["string back", "string get", "string startup"]
    );
    assert_eq!(
        asked.values("rootServiceName", "{}")?,
        ["string skewed", "string zipkin-like"]
    );
    Ok(())
}

#[test]
fn skewed_clocks_and_odd_roots_in_version_4() -> Result {
    in_each_place("vParquet4", send_odd, check_odd)
}

#[test]
fn skewed_clocks_and_odd_roots_in_version_5() -> Result {
    in_each_place("vParquet5", send_odd, check_odd)
}
