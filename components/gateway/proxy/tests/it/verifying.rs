//! What a component accepts, and what it signs.

use bytes::Bytes;
use http::Request;
use ring::digest::{SHA256, digest};
use vivace_config::Config;
use vivace_gateway_proxy::{assertion, sign_calls};
use vivace_protocol::access::{ENDPOINTS, Grant, Need, table};
use vivace_shards::grpc::Code;
use vivace_shards::grpc::client::CallOptions;
use vivace_shards::peer::METHOD as ASK;
use vivace_shards::testing::on_shard;
use vivace_shards::time::unix_nanos;

use crate::support::{NEW, OLD, component, keys, verifier};

#[test]
fn unsigned_requests_are_served_only_while_it_is_not_enforced() {
    on_shard(|| async {
        for (enforce, unsigned) in [(true, 401), (false, 200)] {
            let component = component(verifier(OLD, enforce))?;
            let request = || Request::get("/api/search").header("x-scope-orgid", "a");
            assert_eq!(component.send("", request(), "").await?.status(), unsigned);
            let wrong = request().header(assertion::HEADER, "v1.AA.AA");
            assert_eq!(component.send("", wrong, "").await?.status(), 401);
            let grpc = component.grpc().await?;
            let asked = grpc.unary(ASK, Bytes::new(), &CallOptions::default()).await;
            assert_eq!(
                asked.err().map(|status| status.code),
                enforce.then_some(Code::Unauthenticated)
            );
        }
        Ok(())
    });
}

#[test]
fn a_peer_assertion_covers_its_message() {
    on_shard(|| async {
        let component = component(verifier(OLD, true))?;
        let grpc = component.grpc().await?;
        let ask = (
            ENDPOINTS.iter().find(|one| one.path == ASK).unwrap(),
            Need::Peer,
        );
        let (grant, now) = (
            Grant::unauthenticated(None::<&str>),
            unix_nanos() / 1_000_000_000,
        );
        let hash = digest(&SHA256, b"of a");
        for (key, hash, message, want) in [
            (OLD, hash.as_ref(), "of a", None),
            (OLD, hash.as_ref(), "of b", Some(Code::Unavailable)),
            (OLD, &[], "of a", Some(Code::Unavailable)),
            (NEW, hash.as_ref(), "of a", Some(Code::Unavailable)),
        ] {
            let mut options = CallOptions::default();
            let value = assertion::sign(&keys(&[key]), ask, &grant, hash, now)?;
            options.metadata.insert(assertion::HEADER, value);
            let asked = grpc.unary(ASK, message.into(), &options).await;
            assert_eq!(
                asked.err().map(|status| status.code),
                want,
                "{key}: {message}"
            );
        }
        Ok(())
    });
}

#[test]
fn spans_are_signed_for_the_own_distributors_only() {
    for (endpoint, want) in [
        ("http://distributor:4317", "signed=true"),
        ("https://vendor:4317", "signed=false"),
    ] {
        on_shard(move || async move {
            let mut config = Config::default();
            config.adaptive_traces.forward.endpoint = endpoint.into();
            config.gateway.upstreams.distributor.grpc_address = "dns+distributor:4317".into();
            sign_calls(&config, keys(&[OLD]));
            let (strict, lenient) = (
                component(verifier(OLD, true))?,
                component(verifier(OLD, false))?,
            );
            let mut options = CallOptions::default();
            strict
                .grpc()
                .await?
                .unary(ASK, "any".into(), &options)
                .await?;
            options.metadata.insert("x-scope-orgid", "a".parse()?);
            let grpc = lenient.grpc().await?;
            // Own traces may go to a collector, from the same shard.
            for (to, want) in [(endpoint, want), ("http://collector:4317", "signed=false")] {
                let method = format!("{to}{}", table::OTLP_GRPC);
                let (answer, _) = grpc.unary(&method, Bytes::new(), &options).await?;
                assert_eq!(answer, format!("0 bytes, {want}"));
            }
            Ok(())
        });
    }
}
