//! Where credentials and tenants come from, label headers, and limits.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use vivace_shards::http::{Gate, response};
use vivace_shards::time::sleep;

use crate::support::{
    Ask, CART, READ, Replica, SECOND, WRITE, ask, grant, simulate, unknown_token,
};

/// `<mode> <name> <tenant>`, or the status.
async fn served(replica: &Replica, ask: Ask) -> String {
    match replica.check(ask).await.map(grant) {
        Ok(grant) => format!(
            "{} {} {}",
            grant.principal.mode,
            grant.principal.name,
            grant.tenant()
        ),
        Err(refusal) => refusal.status.as_str().to_owned(),
    }
}

#[test]
fn the_tenant_comes_from_the_header_the_user_or_the_policy() {
    simulate(1, async |_, folder| {
        let replica = Replica::first(folder, "").await;
        let one = replica.token("one", json!({})).await;
        let any = replica
            .token("any", json!({"realms": [{"tenant": "*"}]}))
            .await;
        let numbered = replica
            .token("numbered", json!({"realms": [{"tenant": "1"}]}))
            .await;
        let basic = |user: &str, token: &str| {
            ask(WRITE).with(
                "authorization",
                &format!("Basic {}", STANDARD.encode(format!("{user}:{token}"))),
            )
        };
        for (request, expected) in [
            (basic("", &one), "token one a"),
            (basic("123", &one), "token one a"),
            (basic("b", &one), "403"),
            (basic("123", &numbered), "403"),
            (basic("123", &any), "token any 123"),
            (basic("b", &any).with("x-scope-orgid", "c"), "token any c"),
            (basic("../b", &any), "400"),
            (basic(&any, &any), "400"),
            (ask(WRITE).bearer(&format!("b:{any}")), "token any b"),
            (ask(WRITE).bearer(&one).bearer(&one), "token one a"),
            (ask(WRITE).bearer(&one).bearer(&any), "400"),
            (
                Ask {
                    query: format!("key=a%3A{one}"),
                    ..ask(READ).bearer(&one)
                },
                "400",
            ),
            (
                Ask {
                    query: "q=tgw1_.*".into(),
                    ..ask(READ).bearer(&one)
                },
                "token one a",
            ),
        ] {
            assert_eq!(
                served(&replica, request.clone()).await,
                expected,
                "{request:?}"
            );
        }
        let mut headers = basic("b", &any)
            .with("x-scope-orgid", "c")
            .with("x-prom-label-policy", "c")
            .with("cookie", "c")
            .with("accept", "*/*")
            .headers;
        replica.gate.strip(&mut headers);
        assert_eq!(headers.keys().collect::<Vec<_>>(), ["accept"]);
    });
}

#[test]
fn certificates_trusted_networks_and_anonymous_requests() {
    simulate(2, async |_, folder| {
        let keys = "auth: {modes: [token, mtls, trust, anonymous]}, anonymous: {policy: browser}, \
            trust: {trusted_networks: [10.0.0.0/8], policy: proxy}, mtls: {rules: [{regex: 'spiffe://shop/(.+)', policy: $1}]}";
        let replica = Replica::first(folder, keys).await;
        assert_eq!(served(&replica, ask(WRITE)).await, "503");
        let token = replica
            .token("cart", json!({"write_attributes": {"team": "cart"}}))
            .await;
        replica
            .token("browser", json!({"scopes": ["traces:write", "admin"]}))
            .await;
        replica
            .token(
                "proxy",
                json!({"scopes": ["traces:read", "admin"], "realms": [{"tenant": "*"}]}),
            )
            .await;
        let inside = |path| Ask {
            peer: [10, 1, 2, 3],
            ..ask(path)
        };
        let proxied = |peer, proxy| Ask {
            peer,
            proxy: Some(proxy),
            ..ask(READ).with("x-scope-orgid", "b")
        };
        let named = |names: &[&str]| Ask {
            names: names.iter().map(ToString::to_string).collect(),
            ..inside(WRITE)
        };
        for (request, expected) in [
            (ask(WRITE), "anonymous browser a"),
            (ask(READ), "401"),
            (ask("/admin/api/v3/tokens"), "401"),
            (ask(WRITE).bearer("password"), "401"),
            (
                ask(READ)
                    .with("x-forwarded-for", "10.1.2.3")
                    .with("x-scope-orgid", "b"),
                "401",
            ),
            (inside(READ).with("x-scope-orgid", "b"), "trust proxy b"),
            (
                inside(READ)
                    .with("x-scope-orgid", "b")
                    .bearer("the-proxy's-own"),
                "trust proxy b",
            ),
            (
                inside(READ)
                    .with("x-scope-orgid", "b")
                    .bearer(&unknown_token()),
                "401",
            ),
            (proxied([10, 1, 2, 3], [10, 0, 0, 9]), "trust proxy b"),
            (proxied([192, 0, 2, 1], [10, 0, 0, 9]), "401"),
            (proxied([10, 1, 2, 3], [192, 0, 2, 1]), "401"),
            (inside("/admin/api/v3/tokens"), "403"),
            (
                named(&["cart.shop", "spiffe://shop/cart"]),
                "mtls spiffe://shop/cart a",
            ),
            (named(&["spiffe://shop/pay"]), "403"),
            (named(&["spiffe://shop/__admin__"]), "403"),
            (named(&["spiffe://shop/pay"]).bearer(&token), "token cart a"),
        ] {
            assert_eq!(
                served(&replica, request.clone()).await,
                expected,
                "{request:?}"
            );
        }
        let written = grant(replica.check(named(&["spiffe://shop/cart"])).await.unwrap());
        assert_eq!(
            written
                .write_attributes
                .as_ref()
                .unwrap()
                .iter()
                .collect::<Vec<_>>(),
            [("team", "cart")]
        );
        // Without their modes, the same requests prove nothing.
        let strict = Replica::start(folder, &keys.replace(", mtls, trust, anonymous", ""), "");
        strict.gateway.ready().await;
        assert_eq!(served(&strict, named(&["spiffe://shop/cart"])).await, "401");
    });
}

#[test]
fn a_label_header_only_narrows() {
    simulate(3, async |_, folder| {
        let replica = Replica::first(folder, "").await;
        let broad = replica
            .token(
                "broad",
                json!({"scopes": ["traces:read", "traces:delete", "operator"]}),
            )
            .await;
        let cart = replica
            .token(
                "cart",
                json!({"realms": [{"tenant": "a", "label_policies": [{"selector": CART}]}]}),
            )
            .await;
        let pay = "a:%7Bresource.service.name%3D%22pay%22%7D";
        let with =
            |path, token: &str, rule| ask(path).bearer(token).with("x-prom-label-policy", rule);
        for (token, filter) in [
            (&broad, "{ resource.service.name = `pay` }"),
            (
                &cart,
                "{ (resource.service.name = `cart`) && (resource.service.name = `pay`) }",
            ),
        ] {
            let grant = grant(replica.check(with(READ, token, pay)).await.unwrap());
            assert_eq!(
                grant.callers[0]
                    .policy
                    .restriction()
                    .unwrap()
                    .filter
                    .as_str(),
                filter
            );
        }
        let other_tenant = format!("b{}", &pay[1..]);
        for (path, rule, status) in [
            (READ, &pay[..20], 400),
            (READ, "", 400),
            (READ, &other_tenant, 403),
            ("/status", pay, 403),
            ("/tempopb.BackendScheduler/SubmitRedaction", pay, 403),
        ] {
            assert_eq!(
                replica.status(with(path, &broad, rule)).await,
                status,
                "{path} {rule}"
            );
        }
    });
}

#[test]
fn a_policy_can_require_the_label_header() {
    simulate(5, async |_, folder| {
        let replica = Replica::first(folder, "").await;
        let conditions = json!({"require_label_policy_header": true});
        let token = replica
            .token("teams", json!({"conditions": conditions}))
            .await;
        let pay = "a:%7Bresource.service.name%3D%22pay%22%7D";
        for path in [READ, "/tempopb.StreamingQuerier/Search"] {
            let request = ask(path).bearer(&token);
            let refused = replica.check(request.clone()).await;
            assert!(refused.is_err_and(
                |refusal| refusal.status == 403 && refusal.text.contains("X-Prom-Label-Policy")
            ));
            assert_eq!(
                replica
                    .status(request.clone().with("x-prom-label-policy", ""))
                    .await,
                400
            );
            let passed = replica
                .check(request.with("x-prom-label-policy", pay))
                .await;
            assert!(grant(passed.unwrap()).is_restricted());
        }
        for path in [WRITE, "/api/echo"] {
            assert_eq!(replica.status(ask(path).bearer(&token)).await, 200);
        }
        let writer = json!({"name": "writer", "scopes": ["traces:write"], "realms": [{"tenant": "a"}], "conditions": conditions});
        let answer = replica.call("POST", "accesspolicies", "", writer).await;
        assert_eq!(answer.outcome(), (422, "invalid"));
    });
}

#[test]
fn limits_hold_for_each_principal() {
    simulate(4, async |_, folder| {
        let replica = Replica::first(folder, "limits: {read_requests_per_second: 3}").await;
        let plain = replica
            .token(
                "plain",
                json!({"limits": {"read_requests_per_second": 100}}),
            )
            .await;
        let tight = replica
            .token(
                "tight",
                json!({"limits": {"concurrent_reads": 1, "write_bytes_per_second": 1000}}),
            )
            .await;
        for status in [200, 200, 200, 429] {
            assert_eq!(replica.status(ask(READ).bearer(&plain)).await, status);
            assert_eq!(replica.status(ask(WRITE).bearer(&plain)).await, 200);
        }
        let running = replica.check(ask(READ).bearer(&tight)).await.unwrap();
        assert_eq!(
            replica
                .check(ask(READ).bearer(&tight))
                .await
                .err()
                .unwrap()
                .retry_after,
            Some(SECOND)
        );
        drop(running);
        assert_eq!(replica.status(ask(READ).bearer(&tight)).await, 200);
        let mut large = replica
            .check(ask(WRITE).bearer(&tight))
            .await
            .unwrap()
            .watch
            .unwrap();
        large.answered(&mut response::not_found(), 5000);
        for status in [429, 429, 200] {
            assert_eq!(replica.status(ask(WRITE).bearer(&tight)).await, status);
            sleep(2 * SECOND + SECOND / 10).await;
        }
    });
}
