//! `send`: a client's request goes out unchanged, and the outcome makes the client do the right thing.

use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use vivace_config::blocks::adaptive_traces::{ForwardCompression, ForwardProtocol};
use vivace_config::types::Secret;
use vivace_otlp_client::{Exported, Exporter, ExporterSettings};
use vivace_shards::grpc::Code::{self, *};
use vivace_shards::http::{Router, ServerOptions, response};

use crate::support::{Answer, Backend, exporter, forward, listen, request, simulate};

#[test]
fn requests_arrive_unchanged_with_their_headers() {
    simulate(async |protocol| {
        use ForwardCompression::{Gzip, None, Zstd};
        let backend = Backend::start(|_| Answer::Accept);
        for (compression, name) in [(None, ""), (Gzip, "gzip"), (Zstd, "zstd")] {
            let mut forward = backend.forward(protocol);
            (forward.compression, forward.vivace) = (compression, true);
            let token = Secret::new("Bearer abcdefgh");
            forward.headers.insert("Authorization".into(), token);
            let body = request(&[100; 40]);
            let skips = compression == Gzip;
            let sent = exporter(&forward).send("team", body.clone(), skips).await;
            assert_eq!(sent, Result::Ok(Exported::default()));
            let got = backend.accepted().remove(0);
            let header = |name| got.headers.get(name).map_or("", |v| v.to_str().unwrap());
            assert_eq!(got.body, body);
            assert_eq!(header("x-scope-orgid"), "team");
            assert_eq!(header("authorization"), "Bearer abcdefgh");
            assert_eq!(header("x-vivace-sampled"), "");
            assert_eq!(header("no-generate-metrics") == "true", skips);
            assert_eq!(
                [header("content-encoding"), header("grpc-encoding")].concat(),
                name
            );
        }
    });
}

#[test]
fn the_tenant_header_needs_multitenancy_and_yields_to_a_configured_one() {
    simulate(async |protocol| {
        let backend = Backend::start(|_| Answer::Accept);
        let mut forward = backend.forward(protocol);
        let single = Exporter::new(ExporterSettings::new(&forward).unwrap().unwrap(), false);
        single.send("team", request(&[1]), false).await.unwrap();
        assert!(!backend.accepted()[0].headers.contains_key("x-scope-orgid"));
        forward
            .headers
            .insert("X-Scope-OrgID".into(), Secret::new("fixed"));
        exporter(&forward)
            .send("team", request(&[1]), false)
            .await
            .unwrap();
        let headers = backend.accepted().remove(0).headers;
        assert_eq!(Vec::from_iter(headers.get_all("x-scope-orgid")), ["fixed"]);
    });
}

#[test]
fn the_path_and_the_host() {
    simulate(async |_| {
        let backend = Backend::start(|_| Answer::Accept);
        for (path, expected) in [
            ("", "/v1/traces"),
            ("/otlp/", "/otlp/v1/traces"),
            ("/v2/trace/otlp?key=1", "/v2/trace/otlp?key=1"),
        ] {
            let url = format!("http://{}{path}", backend.address);
            let mut forward = forward(&url, ForwardProtocol::Http);
            forward
                .headers
                .insert("Host".into(), Secret::new("traces.test"));
            exporter(&forward)
                .send("t", request(&[1]), false)
                .await
                .unwrap();
            let got = backend.accepted().remove(0);
            assert_eq!(got.target, expected);
            assert_eq!(got.headers["host"], "traces.test");
        }
    });
}

#[test]
fn refusals_are_retryable_unless_the_data_is_at_fault() {
    #[rustfmt::skip]
    const CASES: &[(u16, Code, &str, Option<u64>, Code)] = &[
        (400, InvalidArgument, "trace ids must be 128 bit", None, InvalidArgument),
        (400, Internal, "grpc: error unmarshalling request: EOF", None, InvalidArgument),
        (400, Internal, "grpc: failed to unmarshal the received message: EOF", None, InvalidArgument),
        (413, ResourceExhausted, "grpc: received message larger than max (9 vs. 8)", None, InvalidArgument),
        (500, OutOfRange, "http: request body too large", None, InvalidArgument),
        (429, ResourceExhausted, "RATE_LIMITED: ingestion rate limit exceeded", Some(5), ResourceExhausted),
        (429, ResourceExhausted, "RATE_LIMITED: batch size (9 bytes) exceeds", Some(5), ResourceExhausted),
        (503, Unavailable, "starting", Some(2), Unavailable),
        (500, Internal, "oops", None, Unavailable),
        (401, Unauthenticated, "bad token", None, Unavailable),
        (403, PermissionDenied, "wrong scope", None, Unavailable),
        (404, Unimplemented, "unknown service", None, Unavailable),
        (307, Unknown, "moved", None, Unavailable),
        (400, InvalidArgument, "Client sent an HTTP request to an HTTPS server.", None, Unavailable),
        (400, InvalidArgument, "unsupported Content-Encoding: zstd", None, Unavailable),
    ];
    simulate(async |protocol| {
        for &(http, code, text, wait, expected) in CASES {
            let backend = Backend::start(move |_| Answer::Refuse(http, code, text.into(), wait));
            let exporter = exporter(&backend.forward(protocol));
            let error = exporter.send("t", request(&[1]), false).await.unwrap_err();
            assert_eq!(error.code, expected, "{error}");
            assert_eq!(error.retry_after, wait.map(Duration::from_secs), "{error}");
            assert!(error.message.ends_with(text), "{error}");
        }
    });
}

#[test]
fn a_partial_success_is_relayed() {
    simulate(async |protocol| {
        let backend = Backend::start(|_| Answer::Partial(2, "too old"));
        let exporter = exporter(&backend.forward(protocol));
        let exported = exporter.send("t", request(&[1; 3]), false).await.unwrap();
        assert_eq!(
            (exported.rejected_spans, &*exported.message),
            (2, "too old")
        );
    });
}

#[test]
fn errors_do_not_repeat_credentials() {
    simulate(async |protocol| {
        let text = format!("token s3cr3t-token\nis unknown{}", "!".repeat(2000));
        let backend =
            Backend::start(move |_| Answer::Refuse(401, Unauthenticated, text.clone(), None));
        let mut forward = backend.forward(protocol);
        let token = Secret::new("Bearer s3cr3t-token");
        forward.headers.insert("authorization".into(), token);
        let error = exporter(&forward)
            .send("t", request(&[1]), false)
            .await
            .unwrap_err();
        assert!(
            error.message.contains("token <secret> is unknown"),
            "{error}"
        );
        assert!(error.message.len() < 1000, "{error}");
        assert!(!format!("{:?}", ExporterSettings::new(&forward)).contains("s3cr3t"));
    });
}

#[test]
fn responses_of_proxies_and_web_servers() {
    /// Status, content type and `Retry-After`; the expected code and hint.
    type Case = (u16, &'static str, Option<&'static str>, Code, Option<u64>);
    #[rustfmt::skip]
    const CASES: &[Case] = &[
        (200, "text/html; charset=utf-8", None, Unavailable, None),
        (413, "text/html", None, InvalidArgument, None),
        (429, "text/plain", None, ResourceExhausted, Some(1)),
        (503, "text/plain", Some("Fri, 01 Jan 2100 00:00:00 GMT"), Unavailable, Some(300)),
        (503, "text/plain", Some("Thu, 01 Jan 1970 00:00:01 GMT"), Unavailable, None),
        (502, "text/plain", Some("soon"), Unavailable, None),
    ];
    simulate(async |_| {
        for &(status, media, retry_after, code, wait) in CASES {
            let router = Router::open().fallback(async move |_| {
                let (status, body) = (StatusCode::from_u16(status), vec![b'x'; 200_000]);
                let mut response = response::with_type(status.unwrap(), media, Bytes::from(body));
                let header =
                    retry_after.map(|value| (http::header::RETRY_AFTER, value.parse().unwrap()));
                response.headers_mut().extend(header);
                response
            });
            let (address, _server) =
                listen(([127, 0, 0, 1], 0).into(), ServerOptions::default(), router);
            let exporter = exporter(&forward(
                &format!("http://{address}"),
                ForwardProtocol::Http,
            ));
            let error = exporter.send("t", request(&[1]), false).await.unwrap_err();
            assert_eq!(
                (error.code, error.retry_after),
                (code, wait.map(Duration::from_secs)),
                "{status}"
            );
        }
    });
}
