//! The HTTP side of the admin API.

use serde_json::json;
use vivace_access::Digest;

use crate::support::{KEY, READ, Replica, ask, simulate};

#[test]
fn changes_need_the_current_etag() {
    simulate(1, async |_, folder| {
        let replica = Replica::first(folder, "").await;
        let token = replica.token("team", json!({})).await;
        let read = replica
            .call("GET", "accesspolicies/team", "", json!({}))
            .await;
        let (etag, mut body) = (read.headers["etag"].to_str().unwrap(), read.body.clone());
        body["scopes"] = json!(["traces:write"]);
        for (path, version, outcome, status) in [
            (
                "accesspolicies/team",
                "",
                (428, "precondition_required"),
                200,
            ),
            (
                "accesspolicies/team",
                "soon",
                (400, "bad_precondition"),
                200,
            ),
            ("accesspolicies/none", etag, (404, "not_found"), 200),
            (
                "accesspolicies/team?dry_run=yes",
                etag,
                (400, "bad_parameter"),
                200,
            ),
            ("accesspolicies/team?dry_run=true", etag, (200, ""), 200),
            ("accesspolicies/team", etag, (200, ""), 403),
            ("accesspolicies/team", etag, (412, "version_mismatch"), 403),
        ] {
            assert_eq!(
                replica
                    .call("PUT", path, version, body.clone())
                    .await
                    .outcome(),
                outcome,
                "{path} {version}"
            );
            assert_eq!(replica.status(ask(READ).bearer(&token)).await, status);
        }
        let in_use = replica
            .call("DELETE", "accesspolicies/team", "*", json!({}))
            .await;
        assert_eq!(in_use.outcome(), (409, "policy_in_use"));
        assert_eq!(
            replica
                .call(
                    "DELETE",
                    "accesspolicies/team?cascade=revoke",
                    "*",
                    json!({})
                )
                .await
                .status,
            204
        );
        assert_eq!(replica.status(ask(READ).bearer(&token)).await, 401);
    });
}

#[test]
fn errors_are_json_and_say_where() {
    simulate(2, async |_, folder| {
        let replica = Replica::first(folder, "").await;
        let realms = json!([{"tenant": "a", "label_policies": [{"selector": "{ span.a = 1 }"}]}]);
        let bad = replica
            .call(
                "POST",
                "accesspolicies",
                "",
                json!({"name": "bad", "scopes": ["traces:read"], "realms": realms}),
            )
            .await;
        assert_eq!(bad.outcome(), (422, "unsupported_scope"));
        let message = bad.body["message"].as_str().unwrap();
        assert!(
            message.contains("realms[0]: label_policies[0]") && message.contains("column 3"),
            "{message}"
        );
        let empty = json!({"name": "bad", "scopes": ["admin"], "write_attributes": {"": "x"}});
        assert_eq!(
            replica
                .call("POST", "accesspolicies", "", empty)
                .await
                .outcome(),
            (422, "invalid")
        );
        assert_eq!(
            replica
                .call("POST", "tokens", "", json!([]))
                .await
                .outcome(),
            (400, "bad_body")
        );
        let refused = replica
            .send("GET", "/admin/api/v3/tokens", &[], String::new())
            .await;
        assert_eq!(refused.outcome(), (401, "no_credentials"));
        assert_eq!(refused.headers["www-authenticate"], "Bearer");
    });
}

#[test]
fn a_secret_is_shown_once_and_lists_have_pages() {
    simulate(3, async |store, folder| {
        let replica = Replica::first(folder, "").await;
        let token = replica.token("team", json!({})).await;
        let tried = replica
            .call("POST", "tokens/team/rotate?dry_run=true", "", json!({}))
            .await;
        assert!(tried.status == 200 && tried.body["token"].is_null());
        for path in ["tokens", "tokens/team"] {
            let shown = replica
                .call("GET", path, "", json!({}))
                .await
                .body
                .to_string();
            assert!(
                shown.contains("team")
                    && !shown.contains(&token)
                    && !shown.contains(&Digest::of(&token).to_string())
            );
        }
        let authorization = [("authorization", &*format!("Bearer {token}"))];
        let me = replica
            .send("GET", "/whoami", &authorization, String::new())
            .await
            .body;
        assert_eq!(
            (&me["name"], &me["tenants"]),
            (&json!("team"), &json!(["a"]))
        );

        let mut document: serde_json::Value =
            serde_json::from_slice(&store.objects()[KEY]).unwrap();
        document["tenants"] = (0..1001)
            .map(|n| json!({"name": format!("t{n:04}")}))
            .collect();
        store.insert(KEY, document.to_string());
        let first = replica.call("GET", "tenants", "", json!({})).await.body;
        assert_eq!(
            (first["items"].as_array().unwrap().len(), &first["next"]),
            (1000, &json!("t0999"))
        );
        let second = replica
            .call("GET", "tenants?after=t0999", "", json!({}))
            .await
            .body;
        assert_eq!(
            (&second["items"][0]["name"], &second["next"]),
            (&json!("t1000"), &json!(null))
        );
    });
}

#[test]
fn a_policy_for_the_default_tenant_is_warned_of_under_multitenancy() {
    simulate(4, async |_, folder| {
        let replica = Replica::first(folder, "").await;
        for (name, scope, tenant, is_warned) in [
            ("lost", "traces:write", "single-tenant", true),
            ("shop", "traces:write", "shop", false),
            ("sre", "operator", "single-tenant", false),
        ] {
            let body = json!({"name": name, "scopes": [scope], "realms": [{"tenant": tenant}]});
            let answer = replica.call("POST", "accesspolicies", "", body).await;
            assert_eq!(
                (answer.status, answer.headers.contains_key("warning")),
                (200, is_warned)
            );
        }
    });
}
