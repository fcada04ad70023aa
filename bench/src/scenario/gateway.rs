//! What authentication adds to the CPU time of ingestion, with 10,000 tokens in the store, and what `-target=gateway` takes to forward.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::Error;
use super::ingest::{arguments, load};
use super::options::Options;
use super::server::{Server, Setup, sibling};
use super::summary::{Measured, Target};
use crate::load::Protocol;

const TOKENS: usize = 10_000;
/// An SDK's default batch, and a request so small that the check weighs most.
const SPANS_PER_REQUEST: [u64; 2] = [500, 10];
const MOST: f64 = 1.02;
/// Microseconds a span, for requests of the first size.
const FORWARDING: f64 = 1.0;

/// The same load on a server without the gateway, and on one with it.
pub fn gateway(options: &Options) -> Result<Vec<Measured>, Error> {
    let folder = tempfile::tempdir().map_err(Error::io("store of tokens"))?;
    let token = folder.path().join("token").display().to_string();
    let guarded = fill_store(folder.path(), &token)?;
    let mut measured = Vec::new();
    for spans in SPANS_PER_REQUEST {
        let cpu = |yaml: &str| {
            let mut server = Server::prepare_with(
                options,
                &Setup {
                    yaml: yaml.to_owned(),
                    ..Setup::default()
                },
            )?;
            server.launch()?;
            let mut list = arguments(&[
                ("rate", options.rate),
                ("seconds", options.seconds),
                ("warmup", options.warmup),
                ("spans-per-request", spans),
            ]);
            // Both get the header.
            list.extend(["--token-file".to_owned(), token.clone()]);
            let report = load(&server, Protocol::Http, options, &list)?;
            match &report.server {
                Some(used) if report.refused + report.failed == 0 => Ok(used.cpu_us_per_item),
                _ => Err(Error::Failed(format!(
                    "requests were refused:\n{}",
                    report.text()
                ))),
            }
        };
        let (without, with) = (cpu("")?, cpu(&guarded)?);
        let name = |figure: &str| format!("{spans} spans a request: {figure}");
        measured.extend([
            Measured::new(name("CPU without the gateway"), "us/span", without),
            Measured::new(name("CPU with the gateway"), "us/span", with),
            Measured::new(name("with to without"), "", with / without)
                .target(Some(Target::AtMost(MOST))),
        ]);
        let beside = Setup {
            beside_others: true,
            ..Setup::default()
        };
        let behind = Server::start_with(options, &beside)?;
        let forwarding = cpu(&in_front_of(&behind, folder.path())?)?;
        let target = (spans == SPANS_PER_REQUEST[0]).then_some(Target::AtMost(FORWARDING));
        let figure = Measured::new(name("CPU of -target=gateway"), "us/span", forwarding);
        measured.push(figure.target(target));
    }
    Ok(measured)
}

/// The configuration of a gateway process that forwards to a server.
fn in_front_of(server: &Server, store: &Path) -> Result<String, Error> {
    let key = store.join("cluster.key");
    fs::write(&key, "k".repeat(32)).map_err(Error::io("cluster key"))?;
    let (key, store, at) = (key.display(), store.display(), server.at());
    let (writes, reads) = (at.otlp_http, at.query.trim_start_matches("http://"));
    Ok(format!(
        "target: gateway\n\
         gateway: {{enabled: true, store: {{backend: file, path: '{store}'}}, cluster_key_file: '{key}', \
         upstreams: {{distributor: {{http_address: '{writes}'}}, query_frontend: {{http_address: '{reads}'}}}}}}\n"
    ))
}

/// Writes a token that may do everything to a file, and returns the configuration of its store.
fn fill_store(folder: &Path, token: &str) -> Result<String, Error> {
    let yaml = format!(
        "gateway: {{enabled: true, store: {{backend: file, path: '{}'}}}}\n",
        folder.display()
    );
    let (config, store) = (folder.join("init.yaml"), folder.join("vivace_gateway.json"));
    let unused_bucket = "storage: {trace: {backend: local, local: {path: blocks}}}\n";
    fs::write(&config, format!("{yaml}{unused_bucket}")).map_err(Error::io("configuration"))?;
    let output = Command::new(sibling("vivace")?)
        .args(["gateway", "init", "--token-file", token])
        .arg(format!("-config.file={}", config.display()))
        .output()
        .map_err(Error::io("vivace gateway init"))?;
    let failed = |_| Error::Failed(String::from_utf8_lossy(&output.stderr).into_owned());
    let mut document: Value =
        serde_json::from_slice(&fs::read(&store).unwrap_or_default()).map_err(failed)?;
    document["access_policies"] = json!([{"name": "load", "scopes": ["traces:write", "traces:read", "operator"], "realms": [{"tenant": "*"}]}]);
    let entry = |n: usize| {
        let hash = if n == 0 {
            document["tokens"][0]["hash"].clone()
        } else {
            format!("{n:064x}").into()
        };
        json!({"name": format!("token-{n}"), "access_policy": "load", "hash": hash})
    };
    document["tokens"] = (0..TOKENS).map(entry).collect();
    fs::write(&store, document.to_string()).map_err(Error::io("store of tokens"))?;
    Ok(yaml)
}
