//! Routes with their methods, and the forms of an answer.

use std::io::Read as _;

use opentelemetry_proto::tonic::trace::v1::TracesData;
use prost::Message as _;

use super::support::{export, id};
use crate::common::{Result, Server};

fn spans(data: &TracesData) -> usize {
    let scopes = data.resource_spans.iter().flat_map(|r| &r.scope_spans);
    scopes.map(|scope| scope.spans.len()).sum()
}

#[test]
fn routes_methods_and_forms() -> Result {
    let server = Server::start()?;
    assert_eq!(server.post_otlp(&export(7, 1, 30))?.status, 200);
    let (v1, v2) = (
        format!("/api/traces/{}", id(7)),
        format!("/api/v2/traces/{}", id(7)),
    );
    let not_found = "404 page not found\n";
    // Method, path, status, body, a header.
    for (method, path, status, body, header) in [
        (
            "GET",
            "/api/echo",
            200,
            "echo\n",
            ("content-type", "text/plain; charset=utf-8"),
        ),
        ("POST", "/api/echo", 200, "echo\n", ("content-length", "5")),
        (
            "OPTIONS",
            "/api/echo",
            200,
            "echo\n",
            ("content-length", "5"),
        ),
        ("HEAD", "/api/echo", 200, "", ("content-length", "5")),
        (
            "GET",
            "//api//echo?x=1",
            301,
            "",
            ("location", "/api/echo?x=1"),
        ),
        ("GET", "/api/traces/01", 404, "", ("content-length", "0")),
        (
            "GET",
            "/api/v2/traces/01",
            200,
            "{\"trace\":{},\"metrics\":{}}",
            ("vary", "Accept-Encoding"),
        ),
        (
            "POST",
            "/api/v2/traces/01?mode=blocks",
            200,
            "{\"trace\":{},\"metrics\":{}}",
            ("content-type", "application/json"),
        ),
        (
            "GET",
            "/api/v2/traces/xyz",
            400,
            "trace IDs can only contain hex characters: invalid character 'x' at position 1",
            ("vary", "Accept-Encoding"),
        ),
        (
            "GET",
            "/api/traces/",
            404,
            not_found,
            ("x-content-type-options", "nosniff"),
        ),
        ("GET", "/", 404, not_found, ("", "")),
        ("POST", "/metrics", 405, "", ("allow", "GET")),
        ("HEAD", "/ready", 200, "", ("content-length", "6")),
        (
            "GET",
            "/status/usage-stats",
            200,
            "usage-stats is not enabled\n",
            ("", ""),
        ),
        (
            "GET",
            "/memberlist",
            200,
            "This instance doesn't use memberlist.\n",
            ("", ""),
        ),
        ("GET", "/querier/api/echo", 404, not_found, ("", "")),
    ] {
        let answer = server.request(method, path, &[])?;
        let got = (
            answer.status,
            answer.text(),
            answer.header(header.0).to_owned(),
        );
        assert_eq!(
            got,
            (status, body.to_owned(), header.1.to_owned()),
            "{method} {path}"
        );
    }

    // Accept, then the type of v1 and of v2.
    for (accept, type1, type2) in [
        ("", "application/json", "application/json"),
        ("text/html, */*", "application/json", "application/json"),
        (
            "application/protobuf",
            "application/protobuf",
            "application/protobuf",
        ),
        (
            "application/json, application/protobuf",
            "application/protobuf",
            "application/protobuf",
        ),
        (
            "application/vnd.grafana.llm",
            "application/vnd.grafana.llm",
            "application/vnd.grafana.llm+json",
        ),
    ] {
        for (path, want) in [(&v1, type1), (&v2, type2)] {
            let answer = server.get_with(path, &[("accept", accept)])?;
            assert_eq!(
                (answer.status, answer.header("content-type")),
                (200, want),
                "{accept} {path}"
            );
            let plain = answer.body;
            let zipped = server.get_with(
                path,
                &[("accept", accept), ("accept-encoding", "br, gzip;q=0.5")],
            )?;
            assert_eq!(
                (zipped.header("content-encoding"), zipped.header("vary")),
                ("gzip", "Accept-Encoding")
            );
            let mut unzipped = Vec::new();
            flate2::read::GzDecoder::new(&zipped.body[..]).read_to_end(&mut unzipped)?;
            assert_eq!(unzipped, plain);
        }
    }
    let protobuf = [("accept", "application/protobuf")];
    assert_eq!(
        spans(&TracesData::decode(
            &server.get_with(&v1, &protobuf)?.body[..]
        )?),
        30
    );
    let llm = server
        .get_with(&v2, &[("accept", "application/vnd.grafana.llm")])?
        .json()?;
    assert_eq!(
        (llm["trace"]["traceId"].as_str(), llm["status"].as_str()),
        (Some(id(7).as_str()), Some("COMPLETE"))
    );
    // The trace must be there even when it is empty: Grafana's plugin looks into it.
    assert_eq!(
        server.get_with("/api/v2/traces/01", &protobuf)?.body[..2],
        [0x0a, 0]
    );
    Ok(())
}

/// The part of pprof's format that has all names.
#[derive(prost::Message)]
struct ProfileStrings {
    #[prost(string, repeated, tag = "6")]
    strings: Vec<String>,
}

#[test]
fn a_cpu_profile_names_what_the_shards_do_and_exports_go_on() -> Result {
    let server = Server::start()?;
    let profile = |seconds| {
        let path = format!("/debug/pprof/profile?seconds={seconds}");
        let answer = server.request("GET", &path, &[]);
        answer.map_err(|error| error.to_string())
    };
    assert_eq!(profile(0)?.status, 400);
    // A starved server may get no sample in one second.
    for _ in 0..30 {
        let answer = std::thread::scope(|scope| -> Result<_> {
            let recorded = scope.spawn(|| profile(1));
            while !recorded.is_finished() {
                assert_eq!(server.post_otlp(&export(7, 1, 30))?.status, 200);
            }
            Ok(recorded.join().unwrap()?)
        })?;
        assert_eq!(answer.status, 200, "{}", answer.text());
        let mut encoded = Vec::new();
        flate2::read::GzDecoder::new(&answer.body[..]).read_to_end(&mut encoded)?;
        let strings = ProfileStrings::decode(&encoded[..])?.strings;
        let has = |part| strings.iter().any(|one| one.contains(part));
        if has("shard-") && has("vivace_shards::http::") {
            return Ok(());
        }
    }
    Err("no profile has a sample of an export".into())
}

#[test]
fn a_shutdown_ends_a_cpu_profile_early() -> Result {
    let server = Server::start()?;
    let (sender, statuses) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                let answer = server.request("GET", "/debug/pprof/profile?seconds=600", &[]);
                let status = answer.map(|answer| answer.status);
                sender.send(status.map_err(|error| error.to_string()))
            });
        }
        // One request is refused because the other one is being recorded.
        let refused = statuses.recv()?;
        server.signal("TERM")?;
        assert_eq!([refused?, statuses.recv()??], [409, 200]);
        Ok(())
    })
}
