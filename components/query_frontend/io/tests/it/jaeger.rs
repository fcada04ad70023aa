//! Jaeger's query API over live data and a block. `non_interference` asks it as a restricted reader, too.

use prost::Message as _;
use serde_json::{Value, json};
use vivace_block::Format;
use vivace_protocol::internal::{Caller, Gap};
use vivace_protocol::tempopb::Trace;
use vivace_semconv::cases::{CALLS, cases};
use vivace_shards::BoxError;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::time::unix_nanos;

use crate::server::{Answer, Server, SpanLocation, Store, restricted, simulate};
use crate::spans::{SECOND, Span, Val, recent};

const ODD: &str = "a/b\" } || { true \\";

/// Trace 1 is `web` → `cart` → `pay`, half in a block; 2 is `web` → `cart`; 3 is of an odd service. The tenant `other` has trace 4.
async fn store() -> Store {
    let kind = |kind, span| Span { kind, ..span };
    let failed = Span {
        status: 2,
        scope: "billing",
        attributes: vec![
            ("http.status", Val::Int(500)),
            ("big", Val::Int(i64::MAX)),
            ("ratio", Val::Float(0.5)),
            ("list", Val::Texts(vec!["a", "b"])),
        ],
        events: vec![vec![("reason", Val::Text("declined"))]],
        links: vec![Vec::new()],
        ..kind(2, recent(1, 30, 2, "pay", "charge"))
    };
    let mut odd = recent(3, 1, 0, ODD, ODD);
    odd.attributes.push((ODD, Val::Text(ODD)));
    let live = [
        failed,
        kind(2, recent(2, 1, 0, "web", "GET /")),
        kind(3, recent(2, 2, 1, "web", "GET /")),
        recent(2, 3, 2, "cart", "load"),
        odd,
    ];
    let stored = [
        kind(2, recent(1, 1, 0, "web", "GET /")),
        kind(2, recent(1, 2, 1, "cart", "checkout")),
    ];
    let mut store = Store::default();
    store.add("all", SpanLocation::Live, &live, None).await;
    store
        .add(
            "all",
            SpanLocation::Block(Format::VParquet5, 1 << 30),
            &stored,
            None,
        )
        .await;
    store
        .add(
            "other",
            SpanLocation::Live,
            &[recent(4, 1, 0, "mail", "send")],
            None,
        )
        .await;
    store
}

async fn start() -> Result<Server, BoxError> {
    Server::start(store().await, 0, None).await
}

async fn ask(server: &Server, target: &str) -> Answer {
    let target = format!("/jaeger/api/{target}");
    server.ask(&[Caller::unrestricted("all")], &target).await
}

fn list(value: &Value) -> &[Value] {
    value
        .as_array()
        .unwrap_or_else(|| panic!("no list: {value}"))
}

fn number(id: &Value) -> u64 {
    u64::from_str_radix(id.as_str().unwrap(), 16).unwrap()
}

fn ids(answer: &Answer) -> Vec<u64> {
    assert_eq!(answer.0, 200, "{}", answer.2);
    let json = answer.json();
    list(&json["data"])
        .iter()
        .map(|trace| number(&trace["traceID"]))
        .collect()
}

#[test]
fn services_and_operations_are_listed() {
    simulate(1, || async {
        let server = start().await?;
        let expected = json!({"data": [ODD, "cart", "pay", "web"], "total": 4, "limit": 0, "offset": 0, "errors": null});
        assert_eq!(ask(&server, "services").await.json(), expected);
        assert_eq!(
            ask(&server, "v3/services").await.json(),
            json!({"services": expected["data"]})
        );
        let operation = |name, kind| json!({"name": name, "spanKind": kind});
        for (target, expected) in [
            ("services/cart/operations", json!(["checkout", "load"])),
            (&format!("services/{ODD}/operations"), json!([ODD])),
            ("services/none/operations", json!([])),
            (
                "operations?service=web",
                json!([operation("GET /", "client"), operation("GET /", "server")]),
            ),
            (
                "operations?service=cart&spanKind=internal",
                json!([operation("load", "internal")]),
            ),
            (
                "services/cart/operations?start=1000000000000000&end=1000000060000000",
                json!(["load"]),
            ),
        ] {
            assert_eq!(
                ask(&server, target).await.json()["data"],
                expected,
                "{target}"
            );
        }
        let v3 = ask(&server, "v3/operations?service=cart&span_kind=server").await;
        assert_eq!(
            v3.json(),
            json!({"operations": [operation("checkout", "server")]})
        );
        Ok(())
    });
}

#[test]
fn spans_without_a_service_name_are_found_under_the_name_that_is_shown() {
    simulate(1, || async {
        const NAME: &str = "OTLPResourceNoServiceName";
        let nameless = Span {
            resource: Vec::new(),
            ..recent(1, 2, 1, "", "a")
        };
        let spans = [
            recent(1, 1, 0, "web", "c"),
            nameless,
            recent(2, 1, 0, "", "b"),
        ];
        let mut store = Store::default();
        store.add("all", SpanLocation::Live, &spans, None).await;
        let server = Server::start(store, 0, None).await?;
        for (target, expected) in [
            ("services", json!([NAME, "web"])),
            (&format!("services/{NAME}/operations"), json!(["a", "b"])),
            (
                "dependencies",
                json!([{"parent": "web", "child": NAME, "callCount": 1}]),
            ),
        ] {
            assert_eq!(ask(&server, target).await.json()["data"], expected);
        }
        let found = ask(&server, &format!("traces?service={NAME}")).await;
        assert_eq!(ids(&found), [2, 1]);
        assert_eq!(
            found.json()["data"][0]["processes"]["p1"]["serviceName"],
            NAME
        );
        Ok(())
    });
}

#[test]
fn one_span_must_meet_all_conditions_of_a_search() {
    simulate(1, || async {
        let server = start().await?;
        let micros = |seconds_ago: u64| (unix_nanos() / SECOND - seconds_ago) * 1_000_000;
        for (params, expected) in [
            ("service=web", &[2, 1][..]),
            ("service=web&limit=1&lookback=1h&minDuration=&tags=", &[2]),
            ("service=web&lookback=10s", &[]),
            ("service=cart&operation=load", &[2]),
            ("service=web&operation=load", &[]),
            ("service=cart&minDuration=3ms", &[2]),
            ("service=cart&maxDuration=2000us", &[1]),
            (
                r#"tags={"http.status":"500","ratio":0.5,"error":"true"}"#,
                &[1],
            ),
            (r#"service=web&tags={"error":"true"}"#, &[]),
            ("service=pay&tag=error:false", &[]),
            (
                "tag=reason:declined&tag=event:charge&tag=otel.scope.name:billing&tag=library:billing",
                &[1],
            ),
            ("tag=list:b&tag=otel.status_code:ERROR", &[1]),
            ("tag=span.kind:client", &[2]),
            ("tag=service.name:cart", &[2, 1]),
            (
                &format!("service={ODD}&operation={ODD}&tag={ODD}:{ODD}"),
                &[3],
            ),
            ("service=none\" || true || name=\"", &[]),
            (
                &format!("start={}&end={}&lookback=custom", micros(98), micros(0)),
                &[3, 2],
            ),
            (&format!("start={}", micros(0) + 60_000_000), &[]),
            ("traceID=2&traceID=0000000000000001", &[2, 1]),
        ] {
            assert_eq!(
                ids(&ask(&server, &format!("traces?{params}")).await),
                expected,
                "{params}"
            );
        }
        // Traces are whole, and as a lookup gives them.
        let found = server
            .ask(&[Caller::unrestricted("all")], "/api/traces?service=pay")
            .await;
        assert_eq!(found.json(), ask(&server, "traces/1").await.json());
        Ok(())
    });
}

#[test]
fn a_search_returns_the_spans_of_a_trace_outside_its_range() {
    simulate(1, || async {
        let mut store = Store::default();
        for (id, hours) in [(1, 9), (2, 5), (3, 0)] {
            let mut span = recent(1, id, id - 1, "batch", "step");
            span.start -= hours * 3600 * SECOND;
            let place = SpanLocation::Block(Format::VParquet5, 1 << 30);
            store.add("all", place, &[span], None).await;
        }
        let server = Server::start(store, 0, None).await?;
        let micros = |hours: u64| (unix_nanos() - hours * 3600 * SECOND) / 1_000;
        for (start, end) in [(1, 0), (6, 4), (10, 8)] {
            let (start, end) = (micros(start), micros(end));
            let target = format!("traces?service=batch&start={start}&end={end}");
            let found = ask(&server, &target).await.json();
            assert_eq!(list(&found["data"][0]["spans"]).len(), 3, "{found}");
        }
        Ok(())
    });
}

#[test]
fn a_trace_has_the_fields_of_jaeger() {
    simulate(1, || async {
        let server = start().await?;
        let start = recent(1, 30, 0, "", "").start;
        let answer = ask(&server, "traces/1").await.json();
        let trace = &answer["data"][0];
        assert_eq!(list(&trace["spans"]).len(), 3);
        let span = list(&trace["spans"])
            .iter()
            .find(|span| span["operationName"] == "charge")
            .unwrap();
        let tag = |key, kind, value: Value| json!({"key": key, "type": kind, "value": value});
        let text = |key, value: &str| tag(key, "string", value.into());
        let expected = json!({
            "traceID": "0000000000000001", "spanID": "000000000000001e", "operationName": "charge",
            "references": [
                {"refType": "CHILD_OF", "traceID": "0000000000000001", "spanID": "0000000000000002"},
                {"refType": "FOLLOWS_FROM", "traceID": "07".repeat(16), "spanID": "000000000000001e"},
            ],
            "startTime": start / 1000, "duration": 30_000,
            "tags": [
                tag("http.status", "int64", 500.into()), tag("big", "int64", i64::MAX.to_string().into()),
                tag("ratio", "float64", 0.5.into()), text("list", r#"["a","b"]"#), text("library", "billing"),
                text("otel.scope.name", "billing"), text("span.kind", "server"), text("otel.status_code", "ERROR"),
                text("otel.status_description", "charge"), tag("error", "bool", true.into()),
            ],
            "logs": [{"timestamp": start / 1000, "fields": [text("event", "charge"), text("reason", "declined")]}],
            "processID": span["processID"], "warnings": null,
        });
        assert_eq!(*span, expected);
        let process = &trace["processes"][span["processID"].as_str().unwrap()];
        assert_eq!(*process, json!({"serviceName": "pay", "tags": []}));

        // OTLP/JSON of api_v3 loses nothing on its way back.
        let otlp = ask(&server, "v3/traces/1").await.json()["result"].to_string();
        let stored = get_trace(&server, "1").await.0;
        let decoded = Trace::decode(&*vivace_protocol::otlp::json_to_protobuf(otlp.as_bytes())?)?;
        assert_eq!([decoded], *stored);
        assert!(otlp.contains(r#""spanId":"000000000000001e""#) && otlp.contains(r#""kind":2"#));
        let callers = [Caller::unrestricted("all")];
        assert_eq!(
            server
                .post(&callers, "/jaeger/api/transform", &otlp)
                .await
                .json(),
            answer
        );
        Ok(())
    });
}

#[test]
fn api_v3_searches_over_http() {
    simulate(1, || async {
        let server = start().await?;
        let all = [Caller::unrestricted("all")];
        let expected = ask(&server, "v3/traces/1").await;
        for params in [
            "query.service_name=cart&query.duration_max=2ms&query.num_traces=5&query.start_time_max=2200-01-01T00:00:00.5Z",
            r#"query.operationName=charge&query.attributes={"error":"true"}&query.rawTraces=true"#,
        ] {
            assert_eq!(
                ask(&server, &format!("v3/traces?{params}")).await,
                expected,
                "{params}"
            );
        }
        let body = r#"{"query":{"serviceName":"pay","attributes":{"ratio":"0.5"},"durationMin":"0.01s","searchDepth":3}}"#;
        assert_eq!(
            server.post(&all, "/jaeger/api/v3/traces", body).await,
            expected
        );
        let start = recent(1, 1, 0, "", "").start;
        let service =
            |name, errors| json!({"name": name, "spanCount": 1, "errorSpanCount": errors});
        let summary = json!({
            "traceId": format!("{:032x}", 1), "rootServiceName": "web", "rootOperationName": "GET /",
            "minStartTimeUnixNano": start.to_string(), "maxEndTimeUnixNano": (start + 59_000_000).to_string(),
            "spanCount": 3, "errorSpanCount": 1, "orphanSpanCount": 0,
            "services": [service("cart", 0), service("pay", 1), service("web", 0)],
        });
        let summaries = server
            .post(&all, "/jaeger/api/v3/trace-summaries", body)
            .await;
        assert_eq!(summaries.json(), json!({"summaries": [summary]}));
        Ok(())
    });
}

#[test]
fn errors_have_the_form_of_their_api() {
    simulate(1, || async {
        let server = start().await?;
        for (target, status, text) in [
            ("traces/9", 404, "trace not found"),
            ("traces/xyz", 400, "hex"),
            ("traces?tags=[1]", 400, "invalid tags"),
            ("traces?tag=a", 400, "key:value"),
            ("traces?limit=1501", 400, "exceeds max limit 1500"),
            ("traces?minDuration=5", 400, "invalid minDuration"),
            ("traces?minDuration=2s&maxDuration=1s", 400, "duration"),
            ("traces?start=1000000000000000", 400, "exceeds 168h"),
            ("operations", 400, "service"),
            ("operations?service=a&spanKind=x", 400, "span kind"),
            ("dependencies?lookback=1h", 400, "milliseconds"),
            ("metrics/calls?service=a", 501, "not supported"),
            ("v3/traces/9", 404, "trace not found"),
            ("v3/traces?query.service_name=none", 404, "No traces found"),
            (
                "v3/traces?query.start_time_min=noon",
                400,
                "query.startTimeMin",
            ),
            ("v3/traces?query.filter=x", 400, "unsupported parameter"),
        ] {
            let answer = ask(&server, target).await;
            let json = answer.json();
            let (code, message) = match target.starts_with("v3") {
                true => (&json["error"]["httpCode"], &json["error"]["message"]),
                false => (&json["errors"][0]["code"], &json["errors"][0]["msg"]),
            };
            assert_eq!(
                (answer.0, code),
                (status, &status.into()),
                "{target}: {json}"
            );
            assert!(message.as_str().unwrap().contains(text), "{target}: {json}");
        }
        let some = ask(&server, "traces?traceID=9&traceID=1").await;
        let error = json!({"code": 404, "msg": "trace not found", "traceID": "0000000000000009"});
        assert_eq!(
            (ids(&some), &some.json()["errors"]),
            (vec![1], &json!([error]))
        );
        let all = [Caller::unrestricted("all")];
        for (path, status) in [("archive/1", 501), ("transform", 400), ("v3/traces", 400)] {
            assert_eq!(
                server
                    .post(&all, &format!("/jaeger/api/{path}"), "{")
                    .await
                    .0,
                status
            );
        }
        Ok(())
    });
}

#[test]
fn dependencies_are_the_calls_of_the_table_of_cases() {
    simulate(1, || async {
        let mut store = Store::default();
        let tenants = Vec::from_iter(
            (0..)
                .zip(cases(CALLS))
                .map(|(at, case)| (format!("case-{at}"), case)),
        );
        for (tenant, case) in &tenants {
            let spans = Vec::from_iter(case.spans().iter().map(|span| Span {
                kind: span.kind.into(),
                status: 2 * i32::from(span.is_error),
                start: unix_nanos() - 100 * SECOND + span.start,
                duration: span.duration,
                ..recent(
                    1,
                    span.id,
                    span.parent.unwrap_or(0),
                    span.service,
                    span.name,
                )
            }));
            store.add(tenant, SpanLocation::Live, &spans, None).await;
        }
        let server = Server::start(store, 0, None).await?;
        for (tenant, case) in &tenants {
            let callers = [Caller::unrestricted(&**tenant)];
            let found = server
                .ask(&callers, "/jaeger/api/dependencies")
                .await
                .json();
            let mut expected = Vec::from_iter(
                case.fields("call")
                    .filter_map(|call| call.split_once(" -> ")),
            );
            expected.sort_unstable();
            let link = |(parent, child)| json!({"parent": parent, "child": child, "callCount": 1});
            let expected = Value::from_iter(expected.into_iter().map(link));
            assert_eq!(found["data"], expected, "{}", case.field("case"));
        }
        Ok(())
    });
}

#[test]
fn dependencies_say_when_they_are_a_sample() {
    simulate(1, || async {
        let server = start().await?;
        let link =
            |parent, child, count| json!({"parent": parent, "child": child, "callCount": count});
        let week = format!(
            "dependencies?lookback=604800000&endTs={}",
            unix_nanos() / 1_000_000
        );
        let all = ask(&server, &week).await;
        assert_eq!(
            all.json()["data"],
            json!([link("cart", "pay", 1), link("web", "cart", 2)])
        );
        assert_eq!(all.partial(), "");
        assert_eq!(
            ask(&server, "dependencies?service=pay").await.json()["data"],
            json!([link("cart", "pay", 1)])
        );
        let year = ask(&server, "dependencies?lookback=31536000000").await;
        assert_eq!((year.0, year.partial()), (200, "older traces"));

        let mut store = store().await;
        store.config.query_frontend.jaeger.max_dependency_traces = 2;
        let sample = ask(&Server::start(store, 0, None).await?, &week).await;
        let mut only = link("web", "cart", 1);
        only["source"] = "sample of the newest 2 traces".into();
        assert_eq!(
            (&sample.json()["data"], sample.partial()),
            (&json!([only]), "older traces")
        );
        Ok(())
    });
}

#[test]
fn tenants_and_label_policies_apply() {
    simulate(1, || async {
        let server = start().await?;
        let both = ["all", "other"].map(Caller::unrestricted);
        assert_eq!(
            ids(&server.ask(&both, "/jaeger/api/traces").await),
            [4, 3, 2, 1]
        );
        assert_eq!(
            ids(&server.ask(&both[1..], "/jaeger/api/traces").await),
            [4]
        );
        assert_eq!(server.ask(&both[1..], "/jaeger/api/traces/1").await.0, 404);

        let cart = [restricted("all", &["{ resource.service.name = `cart` }"])];
        for target in [
            "services",
            "services/web/operations",
            "operations?service=pay",
            "traces",
            "traces?tag=error:true",
            "traces/1",
            "traces/3",
            "dependencies",
            "v3/services",
            "v3/traces",
            "v3/traces/1",
            "v3/trace-summaries",
        ] {
            let answer = server.ask(&cart, &format!("/jaeger/api/{target}")).await;
            assert_eq!(
                answer.0,
                if target == "traces/3" { 404 } else { 200 },
                "{target}"
            );
            for hidden in ["web", "pay", "GET /", "charge", "a/b"] {
                assert!(!answer.2.contains(hidden), "{target}: {}", answer.2);
            }
        }
        assert_eq!(ids(&server.ask(&cart, "/jaeger/api/traces").await), [2, 1]);
        let (traces, end) = server
            .call::<Trace>(&cart[0], &method("FindTraces"), ())
            .await;
        end?;
        assert_eq!(traces.iter().map(span_count).collect::<Vec<_>>(), [1, 1]);
        Ok(())
    });
}

fn method(name: &str) -> String {
    format!("/jaeger.api_v3.QueryService/{name}")
}

/// A string or bytes are a message with these as its field 1.
async fn get_trace(server: &Server, id: &str) -> (Vec<Trace>, Result<(), Status>) {
    let caller = Caller::unrestricted("all");
    server
        .call(&caller, &method("GetTrace"), id.to_owned())
        .await
}

fn span_count(trace: &Trace) -> usize {
    let scopes = trace.resource_spans.iter().flat_map(|one| &one.scope_spans);
    scopes.map(|scope| scope.spans.len()).sum()
}

#[test]
fn grpc_splits_large_traces_and_refuses_unknown_conditions() {
    simulate(1, || async {
        let mut store = store().await;
        let large: Vec<_> = (1..=200)
            .map(|id| recent(5, id, 0, if id < 5 { "a" } else { "b" }, "step"))
            .collect();
        store.add("all", SpanLocation::Live, &large, None).await;
        store.config.query_frontend.max_grpc_streaming_packet_size = 1000;
        let server = Server::start(store, 0, None).await?;
        let (chunks, end) = get_trace(&server, "5").await;
        end?;
        assert_eq!(chunks.iter().map(span_count).sum::<usize>(), 200);
        assert!(chunks.iter().all(|chunk| chunk.encoded_len() <= 1000));
        assert_eq!(
            get_trace(&server, "9").await.1.unwrap_err().code,
            Code::NotFound
        );
        assert_eq!(
            get_trace(&server, "x").await.1.unwrap_err().code,
            Code::InvalidArgument
        );
        let caller = Caller::unrestricted("all");
        // Field 10, and a field that is cut off.
        for query in [vec![0x52, 0], vec![0x0a, 5]] {
            let (_, end) = server
                .call::<Trace>(&caller, &method("FindTraces"), query)
                .await;
            assert_eq!(end.unwrap_err().code, Code::InvalidArgument);
        }
        Ok(())
    });
}

#[test]
fn partial_results_say_so_in_every_form() {
    simulate(1, || async {
        let mut store = store().await;
        store.gaps.add(Gap::Partition(3), "down");
        store
            .config
            .overrides
            .defaults
            .read
            .max_bytes_per_tag_values_query = 5;
        let server = Server::start(store, 0, None).await?;
        let why = "Could not read recent spans of partition 3 (down)";
        for target in ["traces/1", "traces?service=pay"] {
            let answer = ask(&server, target).await;
            let json = answer.json();
            assert_eq!(answer.partial(), "recent spans of partition 3");
            assert_eq!(json["errors"], json!([{"code": 206, "msg": why}]));
            assert_eq!(json["data"][0]["warnings"], json!([why]));
            let warned = list(&json["data"][0]["spans"])
                .iter()
                .filter(|span| span["warnings"] == json!([why]));
            assert_eq!(
                warned
                    .map(|span| number(&span["spanID"]))
                    .collect::<Vec<_>>(),
                [1]
            );
        }
        let v3 = ask(&server, "v3/traces/1").await;
        assert!(
            v3.2.contains("@jaeger@warnings") && v3.2.contains(why) && !v3.partial().is_empty()
        );
        assert!(format!("{:?}", get_trace(&server, "1").await.0).contains(why));
        assert_eq!(ask(&server, "traces/9").await.0, 503);
        assert_eq!(
            get_trace(&server, "9").await.1.unwrap_err().code,
            Code::Unavailable
        );
        let services = ask(&server, "services").await;
        assert_eq!(
            (services.partial(), &services.json()["errors"][0]["code"]),
            ("size limit", &206.into())
        );
        let caller = Caller::unrestricted("all");
        for name in ["GetServices", "FindTraceSummaries"] {
            let (_, end) = server.call::<()>(&caller, &method(name), ()).await;
            assert!(end.unwrap_err().message.contains("incomplete"), "{name}");
        }

        let mut store = self::store().await;
        store.config.overrides.defaults.global.max_bytes_per_trace = 300;
        let cut = ask(&Server::start(store, 0, None).await?, "traces/1").await;
        assert!(
            cut.partial() == "size limit" && cut.2.contains("maximum size of 300 bytes"),
            "{cut:?}"
        );
        Ok(())
    });
}
