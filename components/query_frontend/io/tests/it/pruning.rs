//! When span pruning applies. The query frontend's own tests say what it does to a trace.

use serde_json::Value;
use vivace_protocol::internal::Caller;
use vivace_shards::BoxError;

use crate::server::{Answer, Server, SpanLocation, Store, restricted, simulate};
use crate::spans::{Val, recent};

/// A root with ten leaves, of two tables and two teams.
async fn start(
    enabled: bool,
    by_default: bool,
    of_tenant: Option<bool>,
) -> Result<Server, BoxError> {
    let mut spans = vec![recent(1, 1, 0, "shop", "root")];
    for id in 2..12 {
        let mut leaf = recent(1, id, 1, "db", "query");
        leaf.attributes.push(("db.table", Val::Int(id as i64 % 2)));
        leaf.resource
            .push(("team", Val::Text(if id < 8 { "a" } else { "b" })));
        spans.push(leaf);
    }
    let mut store = Store::default();
    store.add("all", SpanLocation::Live, &spans, None).await;
    let own = &mut store.config.query_frontend.trace_by_id;
    (
        own.span_pruning_enabled,
        own.span_pruning_enabled_by_default,
    ) = (enabled, by_default);
    store.config.overrides.defaults.read.span_pruning_enabled = of_tenant;
    Server::start(store, 0, None).await
}

async fn ask(server: &Server, params: &str) -> Answer {
    let target = format!("/api/v2/traces/1?{params}");
    server.ask(&[Caller::unrestricted("all")], &target).await
}

/// For each span called `query`, its `aggregation.span_count` or 1.
fn counts(answer: &Answer) -> Vec<u64> {
    assert_eq!(answer.0, 200, "{}", answer.2);
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let resources = list(&answer.json()["trace"]["resourceSpans"]);
    let scopes = resources.iter().flat_map(|one| list(&one["scopeSpans"]));
    let spans = scopes.flat_map(|one| list(&one["spans"]));
    let count = |span: Value| {
        let attributes = list(&span["attributes"]);
        let count = attributes
            .iter()
            .find(|one| one["key"] == "aggregation.span_count");
        count.map_or(1, |one| {
            one["value"]["intValue"].as_str().unwrap().parse().unwrap()
        })
    };
    spans
        .filter(|span| span["name"] == "query")
        .map(count)
        .collect()
}

#[test]
fn it_is_off_unless_enabled() {
    simulate(1, || async {
        for (enabled, of_tenant) in [(false, None), (true, Some(false))] {
            let server = start(enabled, true, of_tenant).await?;
            for params in [
                "",
                "span_pruning=true",
                "span_pruning=maybe&span_pruning_min_spans=x",
            ] {
                assert_eq!(counts(&ask(&server, params).await), [1; 10]);
            }
        }
        let server = start(false, false, Some(true)).await?;
        assert_eq!(counts(&ask(&server, "span_pruning=true").await), [10]);
        Ok(())
    });
}

#[test]
fn a_request_asks_for_it() {
    simulate(1, || async {
        let server = start(true, false, None).await?;
        assert_eq!(
            counts(&ask(&server, "span_pruning_min_spans=2").await),
            [1; 10]
        );
        let pruned = ask(&server, "span_pruning=true").await;
        assert_eq!(
            (counts(&pruned), &pruned.json()["status"]),
            (vec![10], &"PARTIAL".into())
        );
        assert!(
            pruned
                .2
                .contains(r#"{"key":"aggregation.is_summary","value":{"boolValue":true}}"#)
        );
        for (params, expected) in [
            ("span_pruning_group_by=x,db.table", &[5, 5][..]),
            ("span_pruning_min_spans=11", &[1; 10]),
            ("q={ resource.team = `a` }", &[6]),
        ] {
            let answer = ask(&server, &format!("span_pruning=true&{params}")).await;
            assert_eq!(counts(&answer), expected, "{params}");
        }
        for (params, text) in [
            (
                "maybe",
                r#"invalid span_pruning value "maybe": must be a boolean"#,
            ),
            (
                "true&span_pruning_min_spans=x",
                r#"invalid span_pruning_min_spans value "x": must be an integer"#,
            ),
            (
                "true&span_pruning_min_spans=1",
                "invalid span pruning config: min_spans_to_aggregate must be at least 2",
            ),
            (
                "true&span_pruning_max_parent_depth=-2",
                "invalid span pruning config: max_parent_depth must be -1 (unlimited) or more",
            ),
        ] {
            let answer = ask(&server, &format!("span_pruning={params}")).await;
            assert_eq!((answer.0, &*answer.2), (400, text));
        }
        Ok(())
    });
}

#[test]
fn by_default_it_applies_to_v2_and_counts_visible_spans_only() {
    simulate(1, || async {
        let server = start(true, true, None).await?;
        assert_eq!(counts(&ask(&server, "").await), [10]);
        assert_eq!(
            counts(&ask(&server, "span_pruning_group_by=db.*").await),
            [5, 5]
        );
        assert_eq!(counts(&ask(&server, "span_pruning=false").await), [1; 10]);
        let v1 = server
            .ask(&[Caller::unrestricted("all")], "/api/traces/1")
            .await;
        assert_eq!(v1.2.matches(r#""name":"query""#).count(), 10);
        let team = [restricted("all", &["{ resource.team = `a` }"])];
        assert_eq!(counts(&server.ask(&team, "/api/v2/traces/1").await), [6]);
        Ok(())
    });
}
