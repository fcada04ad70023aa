//! The keys of a provider that changes them. A real provider is in the tests of the binary.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::json;
use vivace_shards::http::{Methods, Router, ServerOptions, response, serve};
use vivace_shards::net::{ListenOptions, TcpListener};
use vivace_shards::testing::on_shard;
use vivace_shards::time::{Instant, sleep, timeout, unix_nanos};
use vivace_shards::{Class, shutdown, spawn};

use crate::support::{READ, Replica, ask, grant};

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

#[test]
fn a_new_key_works_at_once_and_invented_ones_cause_few_fetches() {
    on_shard(|| async {
        let (published, fetches) = (Rc::new(RefCell::new(vec![1])), Rc::new(Cell::new(0)));
        let (ids, count) = (Rc::clone(&published), Rc::clone(&fetches));
        let router = Router::open().route(Methods::Any, "/keys", "keys", async move |_| {
            count.set(count.get() + 1);
            let public = |id: &u8| json!({"kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "x": BASE64.encode(key(*id).public_key())});
            response::text(http::StatusCode::OK, json!({"keys": ids.borrow().iter().map(public).collect::<Vec<_>>()}).to_string())
        });
        let listener = TcpListener::bind("127.0.0.1:0".parse()?, ListenOptions::default())?;
        let keys = format!(
            "auth: {{modes: [token, oidc]}}, oidc: {{issuer: 'https://id', audience: [traces], jwks_url: 'http://{}/keys', header: X-Id-Token, \
             rules: [{{claim: groups, regex: 'traces-(.+)', policy: $1}}]}}",
            listener.local_addr()?
        );
        let _provider = spawn(
            Class::Query,
            serve(
                listener,
                Rc::new(router),
                ServerOptions::default(),
                shutdown::signal(),
            ),
        );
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
        assert_eq!(
            replica
                .status(ask(READ).bearer(&token).with("x-id-token", &old))
                .await,
            400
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
