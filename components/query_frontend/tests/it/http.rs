//! The endpoints, their forms and refusals.

use prost::Message as _;
use vivace_columns::Level;
use vivace_engine::FoundTags;
use vivace_protocol::internal::Gap;
use vivace_protocol::tempopb::{
    SearchResponse, SearchTagValuesV2Response, SearchTagsResponse, TraceByIdResponse,
};
use vivace_protocol::trace::Fragment;
use vivace_shards::time::unix_nanos;

use crate::support::*;

const ALWAYS_FALSE: vivace_traceql::NeverMatches = vivace_traceql::NeverMatches::False;

const SPAN: &str =
    r#"{"spanID":"0000000000000009","startTimeUnixNano":"800","durationNanos":"5000000"}"#;

#[test]
fn a_search_is_answered_in_every_form() {
    simulate(async || {
        let world = World::start(config());
        world
            .script
            .set("a", vec![step("x", 1, 1, vec![trace(0x1f, 800)])]);
        let search = "/api/search?q=%7B%7D&start=100&end=200&limit=5&spss=7";
        let answer = world.get("a", search).await;
        let set = format!(r#"{{"spans":[{SPAN}],"matched":1}}"#);
        let want = format!(
            r#"{{"traces":[{{"traceID":"1f","rootServiceName":"shop","rootTraceName":"trace 31, whole","startTimeUnixNano":"800","durationMs":5,"spanSet":{set},"spanSets":[{set}],"serviceStats":{{"shop":{{"spanCount":2,"errorCount":1}}}}}}],"metrics":{{"inspectedBytes":"100","totalBlocks":1,"completedJobs":1,"totalJobs":1,"totalBlockBytes":"1000","inspectedSpans":"7"}}}}"#
        );
        assert_eq!(answer.text(), want);
        assert_eq!(answer.kind, "application/json");
        let specs = world.script.0.specs.borrow().clone();
        assert_eq!(specs, ["{} 100..200 spans 7 limit 5"]);

        let answer = world.get("a", &format!("{search}&stats=all")).await;
        let reads = r#""7","backendReads":"1","backendBytes":"50","additionalMetrics":{"blocksBytes":"0","blocksNanos":"0","joinsBytes":"0","joinsNanos":"0","liveDataBytes":"0","liveDataNanos":"0","projectionSpans":"0","rollupSpans":"0","scannedSpans":"7"}}"#;
        assert_eq!(answer.text(), want.replace(r#""7"}"#, reads));

        let answer = world.get_with("a", search, "application/protobuf").await;
        assert_eq!(answer.kind, "application/protobuf");
        let message = SearchResponse::decode(answer.body).unwrap();
        assert_eq!(message.traces[0].trace_id, "1f");
        let answer = world
            .get_with("a", search, "application/vnd.grafana.llm")
            .await;
        assert_eq!(answer.kind, "application/vnd.grafana.llm+json");
        assert_eq!(answer.text(), want);

        // By tags: no span sets. With whole ids, if the tenant wants them.
        world
            .script
            .set_limits("a", |read| read.left_pad_trace_ids = true);
        let answer = world.get("a", "/api/search?tags=a%3Db").await;
        assert!(!answer.text().contains("spanSet"));
        assert!(answer.text().contains(&format!("{:032x}", 0x1f)));
        assert_eq!(
            world.get("b", search).await.text(),
            r#"{"traces":[],"metrics":{}}"#
        );
    });
}

#[test]
fn tenants_are_searched_together() {
    simulate(async || {
        let world = World::start(config());
        world.script.set(
            "a",
            vec![step("x", 1, 1, vec![trace(1, 800), trace(2, 700)])],
        );
        world.script.set(
            "b",
            vec![step("y", 9, 1, vec![trace(2, 900), trace(3, 750)])],
        );
        let answer = world.get("a|b", "/api/search?q=%7B%7D").await;
        assert_eq!(answer.numbers(), [1, 3, 2]);
        assert_eq!(answer.json()["traces"][2]["startTimeUnixNano"], "700");
        world.script.set_limits("b", |read| {
            read.max_search_duration = "50s".parse().unwrap()
        });
        let search = "/api/search?q=%7B%7D&start=100&end=200";
        assert_eq!(world.get("a", search).await.status, 200);
        let answer = world.get("a|b", search).await;
        assert_eq!(answer.status, 400);
        assert_eq!(
            answer.text(),
            "range specified by start and end exceeds 50s. received start=100 end=200; the limit is set by the tenant's override read.max_search_duration"
        );
    });
}

#[test]
fn refusals() {
    simulate(async || {
        let world = World::start(config());
        for (tenant, target, status, text) in [
            ("", "/api/search?q=%7B%7D", 401, "no org id\n"),
            ("", "/api/metrics/query?q=%7B%7D", 401, "no org id\n"),
            (
                "a",
                "/api/search?limit=0",
                400,
                "invalid limit: must be a positive number",
            ),
            (
                "a",
                "/api/search?q=(%7B%7D|rate())%2B(%7B%7D|rate())",
                500,
                "math expressions not supported",
            ),
            (
                "a",
                "/api/v2/search/tags?scope=nope",
                400,
                "invalid scope: nope",
            ),
            (
                "a",
                "/api/metrics/query_range?q=%7B%7D",
                400,
                "not a metrics query",
            ),
            (
                "a",
                "/api/search?q=denied",
                400,
                "Invalid request /api/search?q=denied. This query has been identified as one that destabilizes our system. Contact your system administrator for more information",
            ),
        ] {
            let answer = world.get(tenant, target).await;
            assert_eq!((answer.status, answer.text()), (status, text), "{target}");
            assert!(answer.kind.starts_with("text/plain"), "{target}");
        }
        // Nothing was asked of the source.
        assert!(world.script.0.specs.borrow().is_empty());
        assert_eq!(world.get("a", "/api/echo").await.text(), "echo\n");
        assert_eq!(
            world.get("a", "/api/search?q=%7Bfalse%7D").await.text(),
            format!(r#"{{"traces":[],"metrics":{{}},"message":"{ALWAYS_FALSE}"}}"#)
        );
        assert!(world.script.begun().is_empty());
    });
}

fn tags() -> Step {
    Step {
        tags: FoundTags {
            names: [(Level::Span, "b".into()), (Level::Resource, "a".into())].into(),
            values: [("string", "x".into()), ("int", "5".into())].into(),
        },
        ..step("x", 1, 1, Vec::new())
    }
}

#[test]
fn tags_are_answered_in_every_form() {
    simulate(async || {
        let world = World::start(config());
        world.script.set("a", vec![tags(), tags()]);
        let without_metrics = async |target: &str| {
            let answer = world.get("a", target).await;
            let text = answer.text().to_owned();
            text.split(r#","metrics""#).next().unwrap().to_owned()
        };
        assert_eq!(
            without_metrics("/api/search/tags").await,
            r#"{"tagNames":["a","b"]"#
        );
        let v2 = without_metrics("/api/v2/search/tags").await;
        let front = r#"{"scopes":[{"name":"resource","tags":["a"]},{"name":"span","tags":["b"]},{"name":"intrinsic","tags":["duration","#;
        assert!(v2.starts_with(front), "{v2}");
        assert_eq!(
            without_metrics("/api/search/tag/x.y/values").await,
            r#"{"tagValues":["5","x"]"#
        );
        assert_eq!(
            without_metrics("/api/v2/search/tag/resource.service.name/values?tag=y").await,
            r#"{"tagValues":[{"type":"int","value":"5"},{"type":"string","value":"x"}]"#
        );
        let specs = world.script.0.specs.borrow().clone();
        assert!(
            specs[2].contains("Unscoped") && specs[2].contains("x.y"),
            "{specs:?}"
        );
        // Slashes and escapes belong to names; some values are known without looking.
        without_metrics("/api/v2/search/tag/span.%22a%2Fb%20c%22/values").await;
        let specs = world.script.0.specs.borrow().clone();
        assert!(specs[4].contains("\"a/b c\""), "{specs:?}");
        assert_eq!(
            world
                .get("a", "/api/v2/search/tag/status/values")
                .await
                .text(),
            r#"{"tagValues":[{"type":"keyword","value":"error"},{"type":"keyword","value":"ok"},{"type":"keyword","value":"unset"}],"metrics":{}}"#
        );
        let names = world
            .get_with("a", "/api/search/tags", "application/protobuf")
            .await;
        assert_eq!(
            SearchTagsResponse::decode(names.body).unwrap().tag_names,
            ["a", "b"]
        );
        let values = "/api/v2/search/tag/.x/values";
        let found = world.get_with("a", values, "application/protobuf").await;
        assert_eq!(
            SearchTagValuesV2Response::decode(found.body)
                .unwrap()
                .tag_values
                .len(),
            2
        );
        let llm = world
            .get_with("a", values, "application/vnd.grafana.llm")
            .await;
        assert_eq!(
            llm.text(),
            r#"{"tagValues":{"int":["5"],"string":["x"]},"metrics":{"inspectedBytes":200}}"#
        );
    });
}

#[test]
fn metrics_queries_are_answered_as_json() {
    simulate(async || {
        let world = World::start(config());
        let now = unix_nanos() / SECOND * SECOND;
        let at = |seconds| (now - seconds * SECOND, "shop");
        let spans = |spans| Step {
            spans,
            ..step("x", 1, 1, Vec::new())
        };
        world
            .script
            .set("a", vec![spans(vec![at(100), at(90)]), spans(vec![at(80)])]);
        world.script.set("b", vec![spans(vec![at(70)])]);
        let query = "q=%7B%7D|count_over_time()by(resource.service.name)&since=5m&step=300";
        let target = format!("/api/metrics/query_range?{query}");
        let answer = world.get_with("a|b", &target, "application/protobuf").await;
        assert_eq!(answer.kind, "application/json");
        let json = answer.json();
        let series = &json["series"][0];
        assert_eq!(series["labels"][0]["key"], "resource.service.name");
        assert_eq!(series["labels"][0]["value"]["stringValue"], "shop");
        let samples = series["samples"].as_array().unwrap();
        let sum: f64 = samples
            .iter()
            .filter_map(|sample| sample["value"].as_f64())
            .sum();
        assert_eq!(sum, 4.0, "{json}");
        let exemplars = series["exemplars"].as_array().unwrap();
        assert!(!exemplars.is_empty() && exemplars[0]["timestampMs"].is_string());
        let answer = world.get("a", &format!("/api/metrics/query?{query}")).await;
        let json = answer.json();
        assert_eq!(json["series"][0]["value"], 3.0);
        assert_eq!(json["metrics"]["completedJobs"], 2);
        let empty = world
            .get("a", "/api/metrics/query_range?q=%7Bfalse%7D|rate()")
            .await;
        assert_eq!(
            empty.text(),
            format!(r#"{{"series":[],"metrics":{{}},"message":"{ALWAYS_FALSE}"}}"#)
        );
    });
}

#[test]
fn a_trace_is_filtered() {
    simulate(async || {
        let world = World::start(config());
        let batch = batch(&[(1, "s"), (2, "s"), (3, "s")]).unwrap();
        let state = world.script.0.clone();
        state
            .fragments
            .borrow_mut()
            .push(Fragment { batch, rows: 0..3 });
        state.matching.borrow_mut().push([0, 0, 0, 0, 0, 0, 0, 2]);
        let spans = async |target: &str| {
            let answer = world.get_with("a", target, "application/protobuf").await;
            let message = TraceByIdResponse::decode(answer.body).unwrap();
            let trace = message.trace.unwrap();
            let scopes = trace.resource_spans.iter().flat_map(|rs| &rs.scope_spans);
            let spans = scopes.flat_map(|scope| &scope.spans);
            (
                spans.map(|span| span.span_id[7]).collect::<Vec<_>>(),
                message.message,
            )
        };
        assert_eq!(
            spans("/api/v2/traces/1").await,
            (vec![1, 2, 3], String::new())
        );
        let filtered = "Trace filtered, only a subset of spans matching the filter is returned";
        assert_eq!(
            spans("/api/v2/traces/1?q=%7Bname=%22x%22%7D").await,
            (vec![2], filtered.to_owned())
        );
        assert_eq!(
            spans("/api/v2/traces/1?q=%7B%7D&keep_hierarchy=true")
                .await
                .0,
            [1, 2]
        );
        assert_eq!(
            spans("/api/v2/traces/1?q=%7B%7D&match_depth=-1").await.0,
            [2, 3]
        );
        assert_eq!(
            world
                .get("a", "/api/v2/traces/1?q=%7B%7D%3E%7B%7D")
                .await
                .status,
            400
        );
    });
}

#[test]
fn two_traces_are_compared() {
    simulate(async || {
        let world = World::start(config());
        let (now, path) = (unix_nanos(), "/api/v2/traces/diff");
        let both = r#"{"base":{"traceId":"1"},"compare":{"traceId":"2"}}"#;
        let answer = world.post("a", path, both).await;
        assert_eq!((answer.status, answer.text()), (404, "Not Found"));
        let batch = batch(&[(now, "shop")]).unwrap();
        *world.script.0.fragments.borrow_mut() = vec![Fragment { batch, rows: 0..1 }];
        let patch = world.post("a", path, both).await.json();
        assert_eq!(patch["version"], "trace-patch-v0");
        assert_eq!(patch["stats"]["matchedSpans"], 1);
        assert_eq!(world.get("a", path).await.status, 405);
        for (body, why) in [
            (
                "{",
                "invalid trace diff request body: EOF while parsing an object at line 1 column 1",
            ),
            ("{}", "base.traceId is required"),
            (r#"{"base":{"traceId":"1"}}"#, "compare.traceId is required"),
            (
                r#"{"base":{"traceId":"x"}}"#,
                "invalid base.traceId: trace IDs can only contain hex characters: invalid character 'x' at position 1",
            ),
            (
                r#"{"base":{"traceId":"1","start":5,"end":2}}"#,
                "base.start must be before base.end. received start=5 end=2",
            ),
            (
                r#"{"base":{"traceId":"1"},"compare":{"traceId":"2"},"format":"x"}"#,
                "invalid format \"x\": must be one of trace-patch-v0, trace-summary-v0-native, trace-summary-v0-composed",
            ),
        ] {
            let answer = world.post("a", path, body).await;
            assert_eq!((answer.status, answer.text()), (400, why));
        }
    });
}

fn block() -> Gap {
    Gap::Block(Default::default())
}

fn assert_names(answer: &Answer, gap: Gap) {
    let json = answer.json();
    assert_eq!(json["status"], "PARTIAL", "{json}");
    let message = json["message"].as_str().unwrap();
    assert!(message.contains(&gap.to_string()), "{message}");
    assert_eq!(answer.partial, Some(gap.to_string()));
}

#[test]
fn every_query_names_what_it_could_not_read() {
    simulate(async || {
        let world = World::start(config());
        let whole = step("x", 1, 900, vec![trace(1, 800)]);
        let damaged = Step {
            gap: Some(block()),
            ..step("y", 1, 900, Vec::new())
        };
        world.script.set("a", vec![whole.clone()]);
        world.script.set("b", vec![whole, damaged]);
        for path in [
            "/api/search?q=%7B%7D",
            "/api/search?q=%7B%7D&order=newest",
            "/api/search?q=%7B%7D&order=slowest",
            "/api/search/tags",
            "/api/v2/search/tags",
            "/api/search/tag/x/values",
            "/api/v2/search/tag/span.x/values",
            "/api/metrics/query?q=%7B%7D%7Crate()",
            "/api/metrics/query_range?q=%7B%7D%7Crate()",
        ] {
            let answer = world.get("a", path).await;
            assert!(answer.json()["status"].is_null(), "{path}");
            assert_eq!(answer.partial, None, "{path}");
            assert_names(&world.get("b", path).await, block());
            assert_names(&world.get("a|b", path).await, block());
        }
        let llm = "application/vnd.grafana.llm";
        let values = world.get_with("b", "/api/v2/search/tag/span.x/values", llm);
        assert_names(&values.await, block());
    });
}

#[test]
fn strict_clients_learn_of_a_partial_search_only_by_its_header() {
    for (omits_status, header, value) in [
        (false, "user-agent", "Grafana/12.3.0"),
        (false, "x-datasource-uid", "tempo"),
        (false, "x-grafana-org-id", "1"),
        (true, "user-agent", "Go-http-client/1.1"),
    ] {
        simulate(move || async move {
            let mut config = config();
            config.search.omits_status = omits_status;
            let world = World::start(config);
            let damaged = Step {
                gap: Some(block()),
                ..step("y", 1, 900, Vec::new())
            };
            let whole = step("x", 1, 900, vec![trace(1, 800)]);
            world.script.set("a", vec![whole, damaged]);
            for (path, results) in [
                ("/api/search?q=%7B%7D", "traces"),
                ("/api/v2/search/tags", "scopes"),
            ] {
                let request = http::Request::get(path).header(header, value);
                let answer = world.send("a", request, "").await;
                let json = answer.json();
                let mut members: Vec<_> = json.as_object().unwrap().keys().collect();
                members.retain(|member| *member != "metrics");
                assert_eq!(members, [results], "{header}");
                assert_eq!(answer.partial, Some(block().to_string()));
            }
        });
    }
}

#[test]
fn a_query_that_can_never_match_says_so_and_is_complete() {
    simulate(|| async {
        let world = World::start(config());
        let query = "%7B%7D%7Ccount()%3D0";
        let search = format!("/api/search?q={query}");
        for path in [
            search.clone(),
            format!("/api/metrics/query?q={query}%7Crate()"),
            format!("/api/metrics/query_range?q={query}%7Crate()"),
        ] {
            let json = world.get("a", &path).await.json();
            assert!(json["status"].is_null(), "{json}");
            assert!(json["message"].as_str().unwrap().contains("!<<"), "{json}");
        }
        for agent in ["Grafana/12.3.0", "Go-http-client/1.1"] {
            let request = http::Request::get(search.as_str()).header("user-agent", agent);
            let json = world.send("a", request, "").await.json();
            assert!(json["metrics"].is_object(), "{json}");
            assert!(json["message"].is_null(), "{json}");
        }
    });
}

fn set_trace(world: &World, start: u64) {
    let batch = batch(&[(start, "shop")]).unwrap();
    *world.script.0.fragments.borrow_mut() = vec![Fragment { batch, rows: 0..1 }];
}

#[test]
fn a_lookup_with_gaps_is_partial_and_never_says_not_found() {
    simulate(async || {
        let world = World::start(config());
        let sides = r#"{"base":{"traceId":"1"},"compare":{"traceId":"1"}}"#;
        let diff = async || world.post("a", "/api/v2/traces/diff", sides).await;
        world
            .script
            .0
            .block_gaps
            .borrow_mut()
            .add(block(), "broken");
        assert_names(&world.get("a", "/api/v2/traces/1").await, block());
        let llm = world.get_with("a", "/api/v2/traces/1", "application/vnd.grafana.llm");
        assert_names(&llm.await, block());
        for answer in [world.get("a", "/api/traces/1").await, diff().await] {
            assert_eq!(answer.status, 500);
            assert!(answer.text().contains(&block().to_string()));
        }
        set_trace(&world, unix_nanos());
        assert_names(&world.get("a", "/api/v2/traces/1").await, block());
        assert_names(&diff().await, block());
        let v1 = world.get("a", "/api/traces/1").await;
        assert_eq!((v1.status, v1.partial), (200, Some(block().to_string())));
    });
}

#[test]
fn a_lookup_without_live_data_fails_only_where_it_needs_it() {
    simulate(async || {
        let world = World::start(config());
        world.script.0.outage.set(Some(2));
        let status = async |path| world.get("a", path).await.status;
        assert_eq!(status("/api/v2/traces/1").await, 503);
        let old = world.get("a", "/api/v2/traces/1?start=100&end=200").await;
        assert_names(&old, Gap::Partition(2));
        set_trace(&world, unix_nanos());
        assert_names(&world.get("a", "/api/v2/traces/1").await, Gap::Partition(2));
        assert_eq!(status("/api/traces/1").await, 503);
        set_trace(&world, unix_nanos() - 3600 * SECOND);
        assert_eq!(status("/api/traces/1").await, 200);
    });
}
