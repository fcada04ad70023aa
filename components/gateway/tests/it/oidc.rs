//! Keys, logins and users of a mock provider. A real provider is in the tests of the binary.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http::StatusCode;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use vivace_gateway::Gateway;
use vivace_protocol::internal::Caller;
use vivace_shards::http::{Methods, RequestContext, Router, ServerOptions, response, serve};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::testing::on_shard;
use vivace_shards::time::{Instant, sleep, timeout, unix_nanos};
use vivace_shards::{Class, Task, shutdown, spawn};

use crate::support::{Ask, CART, READ, Replica, WRITE, ask, config, grant, unknown_token};

fn key(id: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[id; 32]).unwrap()
}

fn jwt(key_id: u8, user: &str, groups: &[&str]) -> String {
    let now = unix_nanos() / 1_000_000_000;
    let claims = json!({"iss": "https://id", "aud": "traces", "sub": user, "groups": groups, "iat": now, "exp": now + 600});
    let signed = [json!({"alg": "EdDSA", "kid": key_id.to_string()}), claims]
        .map(|part| BASE64.encode(part.to_string()))
        .join(".");
    format!(
        "{signed}.{}",
        BASE64.encode(key(key_id).sign(signed.as_bytes()))
    )
}

fn key_set(ids: &[u8]) -> Value {
    let public = |id: &u8| json!({"kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "x": BASE64.encode(key(*id).public_key())});
    json!({"keys": ids.iter().map(public).collect::<Vec<_>>()})
}

/// Answers each request with JSON until the task is dropped. `answer` gets the provider's URL, the request and its body.
fn provider(
    answer: impl Fn(&str, &RequestContext, &str) -> (u16, Value) + 'static,
) -> (SocketAddr, Task<()>) {
    provider_after(async {}, answer)
}

/// The same, but connections wait until `ready` has ended.
fn provider_after(
    ready: impl Future<Output = ()> + 'static,
    answer: impl Fn(&str, &RequestContext, &str) -> (u16, Value) + 'static,
) -> (SocketAddr, Task<()>) {
    let listener =
        TcpListener::bind("127.0.0.1:0".parse().unwrap(), ListenOptions::default()).unwrap();
    let address = listener.local_addr().unwrap();
    let handler = async move |mut request: RequestContext| {
        let body = request.body.collect(1 << 16).await.unwrap();
        let (status, body) = answer(
            &format!("http://{address}"),
            &request,
            str::from_utf8(&body).unwrap(),
        );
        response::text(StatusCode::from_u16(status).unwrap(), body.to_string())
    };
    let router = Rc::new(Router::open().route(Methods::Any, "/{*path}", "any", handler));
    let serving = async move {
        ready.await;
        let served = serve(
            listener,
            router,
            ServerOptions::default(),
            shutdown::signal(),
        );
        served.await.unwrap();
    };
    (address, spawn(Class::Query, serving))
}

/// The keys in `gateway` with which the group `traces-x` has the policy `x`, with more in `oidc`.
fn settings(provider: SocketAddr, more: &str) -> String {
    format!(
        "auth: {{modes: [token, oidc]}}, oidc: {{issuer: 'https://id', audience: [traces], jwks_url: 'http://{provider}/keys', header: X-Id-Token, \
         rules: [{{claim: groups, regex: 'traces-(.+)', policy: $1}}], {more}}}"
    )
}

#[test]
fn a_new_key_works_at_once_and_invented_ones_cause_few_fetches() {
    on_shard(|| async {
        let (published, fetches) = (Rc::new(RefCell::new(vec![1])), Rc::new(Cell::new(0)));
        let (ids, count) = (Rc::clone(&published), Rc::clone(&fetches));
        let (address, _provider) = provider(move |_, _, _| {
            count.set(count.get() + 1);
            (200, key_set(&ids.borrow()))
        });
        let keys = settings(address, "");
        let folder = tempfile::tempdir()?;
        let replica = Replica::first(folder.path(), &keys).await;
        let token = replica.token("team", json!({})).await;
        let (old, new) = (
            jwt(1, "ann", &["traces-team"]),
            jwt(2, "ann", &["other", "traces-team"]),
        );
        timeout(Duration::from_secs(30), async {
            while fetches.get() == 0 {
                sleep(Duration::from_millis(10)).await;
            }
        })
        .await?;
        let principal = grant(
            replica
                .check(ask(READ).bearer("opaque").with("x-id-token", &old))
                .await?,
        )
        .principal
        .clone();
        assert_eq!((principal.mode, &*principal.name), ("oidc", "ann"));
        let as_user = base64::engine::general_purpose::STANDARD.encode(format!("{token}:"));
        for misplaced in [
            token.clone(),
            format!("Token {token}"),
            format!("Basic {as_user}"),
        ] {
            let request = ask(READ).with("authorization", &misplaced);
            assert_eq!(replica.status(request.with("x-id-token", &old)).await, 401);
        }
        assert_eq!(
            replica
                .status(ask(READ).bearer(&token).with("x-id-token", &old))
                .await,
            200
        );
        assert!(
            replica
                .check(ask(READ).bearer("opaque"))
                .await
                .is_err_and(|refusal| refusal.status == 401 && refusal.text.contains("not a JWT"))
        );
        assert_eq!(
            replica
                .status(ask(READ).bearer(&jwt(1, "bob", &["traces-none", "traces-__admin__"])))
                .await,
            403
        );

        for (groups, hint) in [
            (&["traces-none"][..], r#"the rules name ["none"]"#),
            (&["/traces-team"], "no value of the claim groups"),
            (&[], "the claim groups, which is an empty list"),
        ] {
            let refused = replica
                .check(ask(READ).bearer(&jwt(1, "bob", groups)))
                .await;
            assert!(
                refused.is_err_and(|refusal| refusal.text.contains(hint)),
                "{hint}"
            );
        }

        published.replace(vec![2]);
        let (before, began) = (fetches.get(), Instant::now());
        assert_eq!(replica.status(ask(READ).bearer(&new)).await, 200);
        let mut unknown = 0;
        for n in 0..1000 {
            match replica
                .status(ask(READ).bearer(&jwt(3, &n.to_string(), &["traces-team"])))
                .await
            {
                401 => unknown += 1,
                status => assert_eq!(status, 503),
            }
        }
        // The old key is gone, for cached JWTs too.
        assert_ne!(replica.status(ask(READ).bearer(&old)).await, 200);
        assert!(
            unknown < fetches.get() - before
                && fetches.get() - before <= 1 + began.elapsed().as_secs() / 10
        );
        // Policies are not cached with the JWT.
        replica
            .call(
                "DELETE",
                "accesspolicies/team?cascade=revoke",
                "*",
                json!({}),
            )
            .await;
        assert_eq!(replica.status(ask(READ).bearer(&new)).await, 403);
        Ok(())
    });
}

#[test]
fn a_request_during_the_first_fetch_does_not_delay_a_new_key() {
    on_shard(|| async {
        let (published, ready) = (Rc::new(RefCell::new(vec![1])), shutdown::Signal::new());
        let (ids, own) = (Rc::clone(&published), ready.clone());
        let (address, _provider) = provider_after(
            async move {
                own.wait().await;
            },
            move |_, _, _| (200, key_set(&ids.borrow())),
        );
        let folder = tempfile::tempdir()?;
        let replica = Replica::first(folder.path(), &settings(address, "")).await;
        replica.token("team", json!({})).await;
        let _provider_starts = spawn(Class::Query, async move {
            sleep(Duration::from_millis(100)).await;
            ready.trigger("a request waits");
        });
        for key in [1, 2] {
            published.replace(vec![key]);
            let request = ask(READ).bearer(&jwt(key, "ann", &["traces-team"]));
            assert_eq!(replica.status(request).await, 200, "key {key}");
        }
        Ok(())
    });
}

#[test]
fn the_code_exchange_names_the_client_in_one_place() {
    on_shard(|| async {
        for (secret, methods, expected) in [
            ("s", json!(null), "Basic dWk6cw== "),
            (
                "s",
                json!(["client_secret_post", "client_secret_basic"]),
                "Basic dWk6cw== ",
            ),
            (
                "s",
                json!(["client_secret_post"]),
                " client_id=ui&client_secret=s",
            ),
            ("", json!(["client_secret_basic", "none"]), " client_id=ui"),
        ] {
            // In place of an ID token it returns the credentials that it got.
            let (address, _provider) = provider(move |url, request, form| match request.path() {
                "/keys" => (200, key_set(&[1])),
                "/token" => {
                    let pairs: Vec<_> = form
                        .split('&')
                        .filter(|pair| pair.starts_with("client_"))
                        .collect();
                    let header = request.header("authorization").unwrap_or_default();
                    (
                        200,
                        json!({"id_token": format!("{header} {}", pairs.join("&"))}),
                    )
                }
                _ => (
                    200,
                    json!({
                        "issuer": url, "jwks_uri": format!("{url}/keys"), "authorization_endpoint": url,
                        "token_endpoint": format!("{url}/token"), "token_endpoint_auth_methods_supported": methods,
                    }),
                ),
            });
            let keys = format!(
                "auth: {{modes: [oidc]}}, oidc: {{issuer: 'http://{address}', audience: [ui], client_id: ui, client_secret: '{secret}', \
                 redirect_url: 'http://localhost/ui/', rules: [{{claim: sub, policy: read}}]}}"
            );
            let folder = tempfile::tempdir()?;
            let replica = Replica::first(folder.path(), &keys).await;
            timeout(Duration::from_secs(30), async {
                while replica
                    .send("GET", "/auth/config", &[], String::new())
                    .await
                    .body["oidc"]
                    .is_null()
                {
                    sleep(Duration::from_millis(10)).await;
                }
            })
            .await?;
            let login = json!({"code": "c", "code_verifier": "v".repeat(43)});
            let answer = replica
                .send("POST", "/auth/token", &[], login.to_string())
                .await;
            assert_eq!(answer.body, json!({"id_token": expected}));
        }
        Ok(())
    });
}

/// A request with a token, and the JWT of a user with the policy `policy`.
fn forwarded(path: &'static str, token: &str, policy: &str) -> Ask {
    let user = jwt(1, "ann", &[&format!("traces-{policy}")]);
    ask(path).bearer(token).with("x-id-token", &user)
}

#[test]
fn a_token_beside_a_jwt_gets_what_both_allow() {
    on_shard(|| async {
        let (address, _provider) = provider(|_, _, _| (200, key_set(&[1])));
        let folder = tempfile::tempdir()?;
        let replica = Replica::first(folder.path(), &settings(address, "")).await;
        let outline = |selector: &str, allowed: &[&str]| json!({"realms": [{"tenant": "a", "label_policies": [{"selector": selector}], "trace_redaction": "attributes", "allowed_attributes": allowed}]});
        let eu = r#"{ resource.region = "eu" }"#;
        let mut tokens = HashMap::from([
            ("unknown", unknown_token()),
            ("admin", replica.admin.clone()),
        ]);
        for (name, fields) in [
            ("one", json!({})),
            ("other", json!({"realms": [{"tenant": "b"}]})),
            ("any", json!({"realms": [{"tenant": "*"}]})),
            (
                "writer",
                json!({"scopes": ["traces:write"], "write_attributes": {"team": "x"}}),
            ),
            ("stamped", json!({"write_attributes": {"team": "y"}})),
            ("cart", outline(CART, &["span.a", "span.b"])),
            ("eu-outline", outline(eu, &["span.b", "span.c"])),
            (
                "eu-spans",
                json!({"realms": [{"tenant": "a", "label_policies": [{"selector": eu}]}]}),
            ),
            ("revoked", json!({})),
        ] {
            tokens.insert(name, replica.token(name, fields).await);
        }
        replica
            .call("DELETE", "tokens/revoked", "*", json!({}))
            .await;
        let view = |caller: &Caller| match caller.policy.restriction() {
            Some(own) => format!(
                "{} {:?} {}",
                own.filter.as_str(),
                own.mode,
                own.allowed_attributes.len()
            ),
            None => caller.tenant.to_string(),
        };
        let cart = "{ resource.service.name = `cart` } Attributes 2";
        let both = "{ (resource.service.name = `cart`) && (resource.region = `eu`) }";
        for (token, user, tenant, expected) in [
            ("one", "one", "", "a"),
            ("one", "any", "", "a"),
            ("any", "other", "", "b"),
            ("any", "any", "b|a", "a b"),
            ("any", "any", "", "tenant_required"),
            ("one", "other", "", "tenant_forbidden"),
            ("one", "any", "a|b", "tenant_forbidden"),
            ("any", "one", "b", "tenant_forbidden"),
            ("writer", "one", "", "missing_scope"),
            ("one", "writer", "", "missing_scope"),
            ("one", "none", "", "no_policy_for_identity"),
            ("revoked", "one", "", "token_revoked"),
            ("unknown", "one", "", "invalid_token"),
            ("cart", "one", "", cart),
            ("one", "cart", "", cart),
            ("cart", "cart", "", cart),
            ("eu-outline", "cart", "", &format!("{both} Attributes 1")),
            ("eu-spans", "cart", "", &format!("{both} Spans 0")),
        ] {
            let request = forwarded(READ, &tokens[token], user).with("x-scope-orgid", tenant);
            let outcome = match replica.check(request).await.map(grant) {
                Ok(grant) => {
                    assert_eq!(&*grant.principal.name, "ann");
                    grant.callers.iter().map(view).collect::<Vec<_>>().join(" ")
                }
                Err(refusal) => refusal.reason.to_owned(),
            };
            assert_eq!(outcome, expected, "{token} {user} {tenant}");
        }
        for (request, status) in [
            (
                ask(READ).bearer(&tokens["one"]).with("x-id-token", "e.e.e"),
                401,
            ),
            (
                forwarded("/admin/api/v3/tokens", &tokens["admin"], "one"),
                403,
            ),
            (forwarded(WRITE, &tokens["writer"], "stamped"), 403),
        ] {
            assert_eq!(replica.status(request).await, status);
        }
        for (token, user) in [("writer", "one"), ("one", "writer")] {
            let written = grant(
                replica
                    .check(forwarded(WRITE, &tokens[token], user))
                    .await?,
            );
            let attributes = written.write_attributes.as_ref().ok_or("no attributes")?;
            assert_eq!(attributes.iter().collect::<Vec<_>>(), [("team", "x")]);
        }
        let (bearer, user) = (
            format!("Bearer {}", tokens["writer"]),
            jwt(1, "ann", &["traces-any"]),
        );
        let headers = [("authorization", &*bearer), ("x-id-token", &*user)];
        let own = replica
            .send("GET", "/whoami", &headers, String::new())
            .await
            .body;
        assert_eq!(
            json!([
                own["name"],
                own["client_token"],
                own["scopes"],
                own["tenants"]
            ]),
            json!(["ann", "writer", ["traces:write"], ["a"]])
        );
        Ok(())
    });
}

#[test]
fn a_token_beside_a_jwt_may_be_new_and_keeps_its_limits() {
    on_shard(|| async {
        let (address, _provider) = provider(|_, _, _| (200, key_set(&[1])));
        let (folder, keys) = (tempfile::tempdir()?, settings(address, ""));
        let first = Replica::first(folder.path(), &keys).await;
        let second = Replica::start(folder.path(), &keys, "");
        first.token("team", json!({})).await;
        second.gateway.ready().await;
        let token = first
            .token("tight", json!({"limits": {"concurrent_reads": 1}}))
            .await;
        let running = second.check(forwarded(READ, &token, "team")).await?;
        assert_eq!(second.status(forwarded(READ, &token, "team")).await, 429);
        assert_eq!(second.status(ask(READ).bearer(&token)).await, 429);
        drop(running);
        assert_eq!(second.status(forwarded(READ, &token, "team")).await, 200);
        Ok(())
    });
}

#[test]
fn keys_are_fetched_with_the_bearer_token_of_a_file() {
    on_shard(|| async {
        let (address, _provider) =
            provider(|_, request, _| match request.header("authorization") {
                _ if !request.header("accept").unwrap().contains("jwk-set+json") => {
                    (406, json!({}))
                }
                Some("Bearer account") => (200, key_set(&[1])),
                _ => (403, json!({})),
            });
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("token");
        let keys = settings(address, &format!("bearer_token_file: '{}'", file.display()));
        let started = Gateway::new(Arc::new(config(folder.path(), &keys)), "replica");
        assert!(
            started
                .is_err_and(|error| error.to_string().contains("gateway.oidc.bearer_token_file"))
        );
        std::fs::write(&file, "account\n")?;
        let replica = Replica::first(folder.path(), &keys).await;
        replica.token("team", json!({})).await;
        assert_eq!(
            replica
                .status(ask(READ).bearer(&jwt(1, "ann", &["traces-team"])))
                .await,
            200
        );
        Ok(())
    });
}
