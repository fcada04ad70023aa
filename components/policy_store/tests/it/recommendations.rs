//! The life of recommendations, with scripted advice.

use std::time::Duration;

use futures_util::future::join;
use serde_json::{Value, json};
use vivace_policy_store::{Advice, Proposal};
use vivace_shards::time::sleep;
use vivace_storage::sim::{Effect, Operation};

use crate::support::{Answer, Frontend, floor, inject, simulate};

const OBJECT: &str = "vivace_recommendations=d720e32d47655177b65b42dd7f6e6445.json";
const MINUTE: Duration = Duration::from_secs(60);

fn slow(millis: u32) -> Value {
    json!({"name": "slow", "type": "latency", "body": {"threshold_ms": millis}})
}

fn errors() -> Value {
    json!({"name": "errors", "type": "status_code", "body": {"status_codes": ["ERROR"]}, "limit": {"traces_per_second": 10}})
}

fn advise(frontend: &Frontend, traces: u64, proposals: &[(&'static str, &[Value])]) {
    let proposal = |&(rule, policies): &(&'static str, &[Value])| Proposal {
        rule,
        message: format!("about {rule}"),
        policies: policies.to_vec(),
    };
    frontend.script.advice.replace(Some(Advice {
        traces,
        is_conclusive: traces >= 100,
        proposals: proposals.iter().map(proposal).collect(),
    }));
}

async fn list(frontend: &Frontend) -> Vec<Value> {
    let answer = frontend.get("/recommendations").await;
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.body.as_array().unwrap().clone()
}

/// `rule:state`, newest first.
async fn states(frontend: &Frontend) -> Vec<String> {
    let state = |item: Value| {
        let mut states = ["applied", "dismissed", "stale"].into_iter();
        let state = states.find(|state| item[state] == true).unwrap_or("open");
        format!("{}:{state}", item["tags"][0].as_str().unwrap())
    };
    list(frontend).await.into_iter().map(state).collect()
}

async fn act(frontend: &Frontend, item: &Value, verb: &str) -> Answer {
    let path = format!("/recommendations/{}/{verb}", item["id"].as_str().unwrap());
    let headers = [("x-scope-orgid", "a")];
    frontend.send("POST", &path, &headers, "").await
}

async fn with_floor() -> Frontend {
    let frontend = Frontend::start("");
    assert_eq!(frontend.post("a", floor("floor", 50)).await.status, 201);
    frontend
}

#[test]
fn a_first_recommendation_is_one_write_however_often_it_is_applied() {
    simulate(1, async |_| {
        let (one, other) = (Frontend::start(""), Frontend::start(""));
        for frontend in [&one, &other] {
            advise(frontend, 0, &[("first", &[errors(), floor("floor", 5)])]);
        }
        let item = list(&one).await.remove(0);
        assert!(one.storage.get_versioned(OBJECT).await.unwrap().is_none());
        let action = &item["actions"][1];
        assert_eq!(action["action"], "create");
        assert_eq!(action["seed"]["id"], action["recommendation_seed_id"]);
        assert_eq!(action["seed"]["body"], json!({"sampling_percentage": 5}));

        let (first, second) = join(act(&one, &item, "apply"), act(&other, &item, "apply")).await;
        for answer in [first, second, act(&one, &item, "apply").await] {
            assert_eq!(
                (answer.status, &answer.body["applied"]),
                (200, &json!(true))
            );
        }
        let set = one.get("/policy-set").await.body;
        assert_eq!(set["version"], 1);
        assert_eq!(set["randomness"], "hash");
        assert_eq!(set["policies"][0]["limit"], errors()["limit"]);
        assert_eq!(set["policies"][1]["version_recommendation_id"], item["id"]);
        assert_eq!(set["policies"][1]["labels"]["type"], "recommendation");
        assert_eq!(
            act(&one, &item, "dismiss").await.outcome(),
            (409, "applied")
        );
        let unknown = json!({"id": "nothing"});
        assert_eq!(act(&one, &unknown, "apply").await.status, 404);
        let dry = act(&one, &item, "apply?dry_run=true").await;
        assert_eq!(dry.status, 400);
    });
}

#[test]
fn states_survive_a_restart_and_a_dismissed_rule_stays_quiet() {
    simulate(2, async |_| {
        let frontend = with_floor().await;
        advise(
            &frontend,
            5000,
            &[("slow", &[slow(300)]), ("errors", &[errors()])],
        );
        let items = list(&frontend).await;
        assert_eq!(act(&frontend, &items[0], "apply").await.status, 200);
        let dismissed = act(&frontend, &items[1], "dismiss").await.body;
        assert!(dismissed["dismissed_at"].is_string(), "{dismissed}");
        drop(frontend);

        sleep(120 * MINUTE).await;
        let frontend = Frontend::start("");
        let expected = ["errors:applied", "slow:dismissed"];
        assert_eq!(states(&frontend).await, expected);
        let forced = frontend.get("/recommendations?refresh=true").await;
        assert_eq!(forced.status, 503);
        advise(&frontend, 50_000, &[("slow", &[slow(900)])]);
        assert_eq!(states(&frontend).await, expected);
        assert_eq!(act(&frontend, &items[1], "apply").await.status, 200);
        assert_eq!(frontend.names("a"), ["floor", "errors", "slow"]);
    });
}

#[test]
fn an_item_keeps_its_numbers_for_an_hour_and_is_stale_when_its_rule_ends() {
    simulate(3, async |_| {
        let frontend = with_floor().await;
        advise(&frontend, 5000, &[("slow", &[slow(300)])]);
        let first = list(&frontend).await;
        assert_eq!(list(&frontend).await, first);
        assert_eq!(frontend.script.calls.get(), 1);
        advise(&frontend, 6000, &[("slow", &[slow(350)])]);
        sleep(10 * MINUTE).await;
        assert_eq!(list(&frontend).await, first);
        sleep(60 * MINUTE).await;
        assert_eq!(states(&frontend).await, ["slow:open", "slow:stale"]);
        assert_eq!(
            act(&frontend, &first[0], "apply").await.outcome(),
            (409, "stale")
        );

        // A quiet night proves nothing.
        advise(&frontend, 3, &[]);
        sleep(10 * MINUTE).await;
        assert_eq!(states(&frontend).await, ["slow:open", "slow:stale"]);
        advise(&frontend, 5000, &[]);
        assert_eq!(states(&frontend).await, ["slow:stale", "slow:stale"]);
    });
}

#[test]
fn an_item_neither_overwrites_an_edit_nor_turns_sampling_on() {
    simulate(4, async |_| {
        let frontend = with_floor().await;
        let id = frontend.get("/policies").await.body[0]["id"].clone();
        let path = format!("/policies/{}", id.as_str().unwrap());
        let mut lower = floor("floor", 5);
        lower["id"] = id.clone();
        advise(
            &frontend,
            5000,
            &[("errors", &[errors()]), ("volume", &[lower])],
        );
        let items = list(&frontend).await;
        let action = &items[0]["actions"][0];
        assert_eq!(
            (&action["action"], &action["policy_id"]),
            (&json!("update"), &id)
        );
        assert_eq!(
            frontend.call("PUT", &path, floor("floor", 40)).await.status,
            200
        );
        assert_eq!(
            act(&frontend, &items[0], "apply").await.outcome(),
            (409, "stale")
        );

        let again = list(&frontend).await.remove(0);
        assert_eq!(act(&frontend, &again, "apply").await.status, 200);
        assert_eq!(
            frontend.get(&path).await.body["body"]["sampling_percentage"],
            5
        );

        frontend.script.advice.take();
        assert_eq!(frontend.delete(&path).await.status, 204);
        assert_eq!(
            act(&frontend, &items[1], "apply").await.outcome(),
            (409, "stale")
        );
        assert!(frontend.names("a").is_empty());
    });
}

#[test]
fn an_item_counts_as_applied_if_only_the_set_was_written() {
    simulate(5, async |store| {
        let frontend = with_floor().await;
        advise(&frontend, 5000, &[("errors", &[errors()])]);
        let item = list(&frontend).await.remove(0);
        inject(&store, Operation::Put, OBJECT, Effect::Refused, u64::MAX);
        assert_eq!(act(&frontend, &item, "apply").await.status, 503);
        store.heal();
        assert_eq!(frontend.names("a"), ["floor", "errors"]);
        assert_eq!(states(&frontend).await, ["errors:applied"]);
    });
}

#[test]
fn the_switch_stops_analyses() {
    simulate(6, async |_| {
        let frontend = with_floor().await;
        advise(&frontend, 5000, &[("errors", &[errors()])]);
        let switch = |is_on: Value| json!({"recommendations": {"enabled": is_on}});
        let enabled =
            async || frontend.get("/config").await.body["recommendations"]["enabled"].clone();
        assert_eq!(enabled().await, true);
        assert_eq!(
            frontend
                .call("PUT", "/config", switch("no".into()))
                .await
                .status,
            422
        );
        assert_eq!(
            frontend
                .call("PUT", "/config", switch(false.into()))
                .await
                .status,
            200
        );
        assert_eq!(
            (enabled().await, list(&frontend).await),
            (json!(false), vec![])
        );
        assert_eq!(
            frontend
                .call("PUT", "/config", switch(true.into()))
                .await
                .status,
            200
        );
        assert_eq!(states(&frontend).await, ["errors:open"]);
    });
}

#[test]
fn format_1_stays_readable_and_a_newer_one_is_not_overwritten() {
    simulate(7, async |store| {
        let frontend = with_floor().await;
        let put = |text: &'static str| store.insert(OBJECT, text);
        put(include_str!("../fixtures/recommendations-1.json"));
        let expected = ["errors:open", "slow:dismissed", "floor:applied"];
        assert_eq!(states(&frontend).await, expected);
        let item = list(&frontend).await.remove(0);
        assert_eq!(act(&frontend, &item, "apply").await.status, 200);

        advise(&frontend, 5000, &[("slow", &[slow(300)])]);
        put(r#"{"format": 2}"#);
        assert_eq!(frontend.get("/recommendations").await.status, 503);
        put("{");
        assert_eq!(states(&frontend).await, ["slow:open"]);
    });
}
