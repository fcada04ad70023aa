//! Every route and status code.

use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};
use vivace_policy_store::PolicySource;
use vivace_protocol::access::{Endpoint, Grant, Need};
use vivace_shards::http::{Asking, Check, Pass};
use vivace_shards::time::{sleep, unix_nanos};
use vivace_tenants::{Authority, TableGate};

use crate::support::*;

const PASTED: &str = "
tail_sampling:
  decision_wait: 20s
  num_traces: 80_000
  policies:
    - {name: codes, type: string_attribute, string_attribute: {key: code, values: [500, 1.10]}}
    - {name: floor, type: probabilistic, probabilistic: {sampling_percentage: 5}}
";

fn in_seconds(seconds: i64) -> String {
    let time = chrono::DateTime::from_timestamp_nanos(unix_nanos() as i64);
    (time + chrono::TimeDelta::seconds(seconds)).to_rfc3339()
}

fn drop_probes() -> Value {
    json!({"name": "probes", "type": "drop", "body": {"drop_sub_policy": [
        {"name": "route", "type": "string_attribute", "string_attribute": {"key": "http.route", "values": ["/ping"]}},
    ]}})
}

/// Terraform reports a difference if a body comes back with its defaults.
#[test]
fn learned_policies_in_grafanas_form_come_back_unchanged() {
    simulate(1, async |_| {
        let server = Frontend::start("");
        for (kind, body) in [
            ("diversity", json!({})),
            ("volumetric", json!({"sampling_percentage": 7})),
        ] {
            let policy = json!({"name": format!("A {kind} policy"), "type": kind, "body": body});
            let created = server.post("a", policy).await;
            assert_eq!(created.status, 201, "{}", created.body);
            assert_eq!(server.get(&created.policy_path()).await.body["body"], body);
        }
    });
}

#[test]
fn policies_are_created_read_updated_and_deleted_in_grafanas_form() {
    simulate(1, async |_| {
        let server = Frontend::start("");
        assert_eq!(server.get("/policies").await.body, json!([]));
        let body = json!({"and_sub_policy": [
            {"name": "failed", "type": "status_code", "status_code": {"status_codes": ["ERROR"]}},
            {"name": "slow", "type": "latency", "latency": {"threshold_ms": 500}},
        ]});
        let policy = json!({"id": "", "name": "both", "type": "and", "body": body, "expires_at": "0001-01-01T00:00:00Z"});
        let created = server.post("a", policy.clone()).await;
        assert_eq!(created.status, 201, "{}", created.body);
        assert!(
            created.headers["x-vivace-warnings"]
                .to_str()
                .unwrap()
                .contains("no_floor")
        );
        assert!(
            created.body["warnings"]
                .as_array()
                .unwrap()
                .iter()
                .any(|one| one["code"] == "no_floor")
        );
        assert_eq!(server.names("a"), ["both"]);
        assert!(server.policies.of("b").is_none() && server.policies.any());

        let path = created.policy_path();
        let read = server.get(&path).await;
        assert_eq!((&read.body["body"], read.etag()), (&body, created.etag()));
        assert!(read.body["version_created_at"].is_string());
        assert_eq!(server.get("/policies").await.body, json!([read.body]));
        assert_eq!(
            server.post("a", policy).await.outcome(),
            (409, "duplicate_name")
        );
        assert_eq!(
            server
                .send("GET", &path, &[("x-scope-orgid", "b")], "")
                .await
                .status,
            404
        );

        // Another policy does not change this one's tag.
        let other = server.post("a", floor("floor", 5)).await;
        let mut renamed = read.body.clone();
        renamed["name"] = "renamed".into();
        let updated = server
            .call_if(
                "PUT",
                &path,
                &format!("\"x\", W/{}", read.etag()),
                renamed.clone(),
            )
            .await;
        assert_eq!((updated.status, updated.policy_path()), (200, path.clone()));
        assert_eq!(server.names("a"), ["renamed", "floor"]);
        assert_eq!(
            server
                .call_if("PUT", &path, read.etag(), renamed)
                .await
                .status,
            412
        );
        assert_eq!(
            server
                .call_if("DELETE", &path, read.etag(), Value::Null)
                .await
                .status,
            412
        );
        assert_eq!(
            server.call("PUT", &path, floor("floor", 1)).await.status,
            409
        );
        assert_eq!(
            server
                .call("PUT", "/policies/x", floor("x", 1))
                .await
                .status,
            404
        );

        assert_eq!(server.delete(&path).await.status, 204);
        let before = server.get("/policy-set").await;
        assert_eq!(server.delete(&path).await.status, 204);
        assert_eq!(server.get("/policy-set").await.body, before.body);
        assert_eq!(server.get(&path).await.outcome(), (404, "not_found"));
        assert_eq!(server.delete(&other.policy_path()).await.status, 204);
        assert!(server.policies.of("a").is_none() && !server.policies.any());
        assert!(server.policies.has_or_had("a") && !server.policies.has_or_had("b"));
    });
}

#[test]
fn a_refused_request_changes_nothing() {
    simulate(2, async |store| {
        let server = Frontend::start("");
        let ottl = json!({"name": "x", "type": "ottl_condition", "body": {"span": ["ParseJSON(name) == 1"]}});
        let refused = server.post("a", ottl).await;
        assert_eq!(refused.outcome(), (422, "bad_ottl"));
        let detail = &refused.body["details"][0];
        assert_eq!(
            (&detail["path"], &detail["column"]),
            (&json!("body.span[0]"), &json!(1))
        );
        assert_eq!(
            server.post("a", drop_probes()).await.outcome(),
            (422, "only_drop")
        );
        let mut past = floor("past", 1);
        past["expires_at"] = in_seconds(-5).into();
        assert_eq!(
            server.post("a", past).await.outcome(),
            (422, "expires_in_past")
        );

        let (a, good) = (("x-scope-orgid", "a"), floor("x", 1).to_string());
        let aliases = format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(1000));
        let json = ("content-type", "application/json");
        for (method, path, headers, body, status) in [
            ("POST", "/policies", &[][..], good.clone(), 401),
            (
                "GET",
                "/policies",
                &[("x-scope-orgid", "a|b")],
                String::new(),
                400,
            ),
            (
                "POST",
                "/policies",
                &[("x-scope-orgid", "../a")],
                good.clone(),
                400,
            ),
            (
                "POST",
                "/policies",
                &[a, ("sec-fetch-site", "cross-site")],
                good.clone(),
                403,
            ),
            ("POST", "/policies?dryrun=true", &[a], good.clone(), 400),
            ("POST", "/policies?dry_run=maybe", &[a], good.clone(), 400),
            (
                "POST",
                "/policies",
                &[a, ("if-match", "\"7\"")],
                good.clone(),
                412,
            ),
            ("POST", "/policies", &[a], aliases, 400),
            ("PATCH", "/policies", &[a], good.clone(), 405),
            ("POST", "/policies", &[a], String::new(), 400),
            ("POST", "/policies", &[a], "{\"name\":".into(), 400),
            ("POST", "/policies", &[a, json], "[]".into(), 400),
            ("POST", "/policies", &[a, json], "[".repeat(100_000), 400),
            ("POST", "/policies", &[a], "name: a\nname: b".into(), 400),
            (
                "POST",
                "/policies",
                &[a],
                format!("{good}{}", " ".repeat(256 << 10)),
                413,
            ),
            ("PUT", "/policy-set", &[a], PASTED.into(), 428),
            (
                "PUT",
                "/policy-set",
                &[a, ("if-match", "\"1\"")],
                PASTED.into(),
                412,
            ),
            (
                "PUT",
                "/policy-set",
                &[a, ("if-match", "*")],
                "polices: []".into(),
                422,
            ),
            ("PUT", "/config", &[a], "policies: []".into(), 422),
            (
                "PUT",
                "/config",
                &[a],
                "anomaly: {enabled: true}".into(),
                422,
            ),
            (
                "POST",
                "/policy-set/rollback",
                &[a],
                "version: last".into(),
                422,
            ),
            (
                "POST",
                "/policy-set/rollback",
                &[a],
                "version: 1".into(),
                404,
            ),
            // Valid, and not applied.
            (
                "POST",
                "/policies?dry_run=true",
                &[a, json],
                format!("\u{feff}{good}"),
                200,
            ),
            ("PUT", "/policy-set?dry_run=true", &[a], PASTED.into(), 200),
            ("DELETE", "/policy-set", &[a], String::new(), 204),
        ] {
            let answer = server.send(method, path, headers, body).await;
            assert_eq!(
                answer.status, status,
                "{method} {path} {headers:?}: {}",
                answer.body
            );
        }
        sleep(POLL).await;
        assert!(store.objects().is_empty());
        assert!(!server.policies.any() && !server.policies.has_or_had("a"));
    });
}

#[test]
fn temporary_policies_that_are_written_back_are_not_stored() {
    simulate(3, async |_| {
        let server = Frontend::start("");
        let empty = server.get("/policy-set").await;
        let set = json!({"policies": [
            {"name": "floor", "type": "probabilistic", "body": {"sampling_percentage": 5}},
            {"id": "anomaly-5d1c0e6a9b3f7742", "name": "episode", "type": "traceql_condition", "body": {"query": "{}"}},
        ]});
        let put = server
            .call_if("PUT", "/policy-set", empty.etag(), set)
            .await;
        assert_eq!(put.status, 200, "{}", put.body);
        assert_eq!(put.body["policies"].as_array().map(Vec::len), Some(1));
    });
}

#[test]
fn a_whole_set_is_replaced_by_yaml_or_by_what_was_read() {
    simulate(3, async |_| {
        let server = Frontend::start("");
        let empty = server.get("/policy-set").await;
        let headers = [("x-scope-orgid", "a"), ("if-match", empty.etag())];
        let put = server.send("PUT", "/policy-set", &headers, PASTED).await;
        assert_eq!((put.status, put.etag()), (200, "\"1\""), "{}", put.body);
        assert_eq!(
            put.body["policies"][0]["body"]["values"],
            json!(["500", "1.10"])
        );
        let first = server.policies.of("a").unwrap();
        assert_eq!(
            (first.version, first.source, first.set.wait),
            (1, PolicySource::Stored, 20 * SECOND)
        );

        // IDs survive, with and without being sent, and so does the fingerprint.
        sleep(POLL).await;
        assert_eq!(
            server
                .call_if("PUT", "/policy-set", put.etag(), put.body.clone())
                .await
                .status,
            200
        );
        let again = server
            .send(
                "PUT",
                "/policy-set",
                &[headers[0], ("if-match", "2")],
                PASTED,
            )
            .await;
        assert_eq!(again.body["policies"], put.body["policies"]);
        let third = server.policies.of("a").unwrap();
        assert_eq!((third.version, third.fingerprint), (3, first.fingerprint));

        let mut twice = put.body.clone();
        twice["policies"][1]["id"] = twice["policies"][0]["id"].clone();
        assert_eq!(
            server
                .call_if("PUT", "/policy-set", "*", twice)
                .await
                .status,
            422
        );

        let mut settings = server.get("/config").await.body;
        assert_eq!(
            (&settings["anomaly"]["enabled"], &settings["policies"]),
            (&json!(false), &Value::Null)
        );
        settings["decision"]["wait"] = "3s".into();
        assert_eq!(server.call("PUT", "/config", settings).await.status, 200);
        let fourth = server.policies.of("a").unwrap();
        assert_eq!(
            (fourth.set.wait, &fourth.set.policies),
            (3 * SECOND, &first.set.policies)
        );
        assert_ne!(fourth.fingerprint, first.fingerprint);
        let off = server
            .call("PUT", "/config", json!({"enabled": false}))
            .await;
        assert_eq!(off.body["decision"]["wait"], "3s");
        assert!(server.policies.of("a").is_none());
    });
}

#[test]
fn the_first_write_starts_from_the_configured_set() {
    simulate(4, async |_| {
        let server = Frontend::start(&format!("adaptive_traces:{}", PASTED.replace('\n', "\n  ")));
        let configured = server.get("/policy-set").await.body;
        assert_eq!(
            (&configured["source"], &configured["version"]),
            (&json!("configuration"), &json!(0))
        );
        assert_eq!(server.post("a", drop_probes()).await.status, 201);
        assert_eq!(server.names("a"), ["codes", "floor", "probes"]);
        assert_eq!(server.policies.of("a").unwrap().set.wait, 20 * SECOND);
        let id = configured["policies"][0]["id"].as_str().unwrap();
        assert_eq!(server.delete(&format!("/policies/{id}")).await.status, 204);
        assert_eq!(server.names("a"), ["floor", "probes"]);
        assert_eq!(server.names("b"), ["codes", "floor"]);

        assert_eq!(server.delete("/policy-set").await.status, 204);
        let back = server.policies.of("a").unwrap();
        assert_eq!(
            (back.version, back.source),
            (3, PolicySource::Configuration)
        );
        assert_eq!(
            back.fingerprint,
            server.policies.of("b").unwrap().fingerprint
        );
    });
}

#[test]
fn the_last_ten_versions_can_be_restored() {
    simulate(5, async |store| {
        let server = Frontend::start("");
        for number in 1..=14 {
            let set = json!({"policies": [floor(&format!("v{number}"), number)]});
            assert_eq!(
                server.call_if("PUT", "/policy-set", "*", set).await.status,
                200
            );
        }
        let versions = async || {
            let list = server.get("/policy-set/versions").await.body;
            let list = list.as_array().unwrap().iter();
            list.map(|one| one["version"].as_u64().unwrap())
                .collect::<Vec<_>>()
        };
        assert_eq!(versions().await, (5..=14).rev().collect::<Vec<_>>());
        let roll_back = async |version: u64| {
            server
                .call("POST", "/policy-set/rollback", json!({"version": version}))
                .await
        };
        assert_eq!(roll_back(4).await.status, 404);
        assert_eq!(roll_back(5).await.etag(), "\"15\"");
        assert_eq!(server.names("a"), ["v5"]);
        assert_eq!(roll_back(0).await.body["source"], "configuration");
        assert!(server.policies.of("a").is_none());
        assert_eq!(roll_back(15).await.etag(), "\"17\"");
        assert_eq!(server.names("a"), ["v5"]);
        assert!(server.storage.list_folders("").await.unwrap().is_empty());

        // A history that outlived the object is not shown.
        store.remove(KEY);
        assert_eq!(versions().await, [0; 0]);
        for name in ["x", "y"] {
            server.post("a", floor(name, 1)).await;
        }
        assert_eq!(versions().await, [2, 1]);
    });
}

#[test]
fn a_policy_expires_without_a_write_and_is_gone_a_day_later() {
    simulate(6, async |_| {
        let server = Frontend::start("adaptive_traces: {poll_interval: 1h}");
        let lasting = server.post("a", floor("floor", 1)).await;
        let mut brief = floor("incident", 50);
        brief["expires_at"] = in_seconds(60).into();
        let path = server.post("a", brief.clone()).await.policy_path();
        server.post("b", brief.clone()).await;
        let state = || {
            (
                server.policies.changes(),
                server.policies.of("a").unwrap().fingerprint,
            )
        };
        let before = state();
        sleep(58 * SECOND).await;
        assert_eq!(state(), before);
        sleep(2 * SECOND).await;
        assert!(state().0 > before.0 && state().1 != before.1);
        assert!(server.policies.of("b").is_none() && server.policies.has_or_had("b"));

        // An expired policy does not block other changes.
        let set = server.get("/policy-set").await;
        assert_eq!(
            server
                .call_if("PUT", "/policy-set", set.etag(), set.body.clone())
                .await
                .status,
            200
        );
        assert_eq!(server.get(&path).await.status, 200);
        sleep(Duration::from_secs(24 * 3600)).await;
        assert_eq!(server.get(&path).await.status, 404);
        server
            .call("PUT", &lasting.policy_path(), floor("floor", 2))
            .await;
        assert_eq!(server.names("a"), ["floor"]);
    });
}

#[test]
fn the_author_of_a_policy_is_the_principal() {
    struct Ann;
    impl Authority for Ann {
        fn check<'a>(&'a self, _: &'static Endpoint, _: Need, _: &'a Asking<'a>) -> Check<'a> {
            let mut grant = Grant::unauthenticated(["a"]);
            grant.principal.name = "ann".into();
            Check::Now(Ok(Pass::of(Rc::new(grant))))
        }
    }
    simulate(1, async |_| {
        let guarded = Frontend::behind(Rc::new(TableGate::new(Rc::new(Ann), "")), config(""));
        for (server, author) in [(guarded, "ann"), (Frontend::start(""), "api")] {
            let created = server.post("a", floor(author, 5)).await;
            assert_eq!(created.body["version_created_by"], author);
        }
    });
}
