//! What is paid by request and not by span: syncs, wakes, small batches.

use super::Error;
use super::ingest::{arguments, figures, load};
use super::options::Options;
use super::server::{Server, Setup};
use super::summary::{Aim, Measured, beside_baseline};
use crate::load::Protocol;

/// Each is an SDK with a connection of its own.
const CLIENTS: usize = 200;
/// With the spans of a request.
const LOADS: [(&str, Protocol, u64); 4] = [
    ("500 spans, HTTP", Protocol::Http, 500),
    ("100 spans, gRPC", Protocol::Grpc, 100),
    ("10 spans, HTTP", Protocol::Http, 10),
    ("10 spans, gRPC", Protocol::Grpc, 10),
];
/// Clients that send the next request when the last one is answered: a server that delays its syncs slows them down.
const WAITING: [(&str, usize); 2] = [("1 waiting client", 1), ("16 waiting clients", 16)];
const WAITING_SPANS: u64 = 10;
const VERIFIED: u64 = 100;
const AIMS: &[(&str, Aim)] = &[
    ("10 spans, HTTP: server CPU", Aim::Ratio(2.0 / 3.0)),
    ("10 spans, gRPC: server CPU", Aim::Ratio(2.0 / 3.0)),
    ("10 spans, HTTP: ack p99", Aim::Ratio(1.0)),
    ("10 spans, gRPC: ack p99", Aim::Ratio(1.0)),
    ("1 waiting client: ack p50", Aim::Ratio(1.0)),
    ("16 waiting clients: ack p50", Aim::Ratio(1.0)),
];

/// The loads at a fixed rate follow each other on one server. Waiting clients send at full speed, so theirs has no tenant limits.
pub fn everyday(options: &Options) -> Result<Vec<Measured>, Error> {
    let mut options = Options {
        connections: CLIENTS,
        ..options.clone()
    };
    let servers = start(&options)?;
    let mut measured = vec![Vec::new(); servers.len()];
    // A baseline gets each load in turn: at once, the two would not have the CPUs that the latencies need.
    let mut run =
        |servers: &[Server], options: &Options, name: &str, protocol, list: &[(&str, u64)]| {
            for (server, measured) in servers.iter().zip(&mut measured) {
                let report = load(server, protocol, options, &arguments(list))?;
                measured.extend(figures(name, &report));
            }
            Ok::<(), Error>(())
        };
    let mut warmup = options.everyday_seconds;
    for (name, protocol, spans) in LOADS {
        if !options.everyday_spans.contains(&spans) {
            continue;
        }
        let list = [
            ("rate", options.everyday_rate),
            ("spans-per-request", spans),
            ("seconds", options.everyday_seconds),
            ("warmup", std::mem::take(&mut warmup)),
            ("verify", VERIFIED),
        ];
        run(&servers, &options, name, protocol, &list)?;
    }
    drop(servers);
    options.no_tenant_limits = true;
    let servers = start(&options)?;
    for (name, clients) in WAITING {
        options.connections = clients;
        let list = [
            ("spans-per-request", WAITING_SPANS),
            ("seconds", options.seconds),
            ("warmup", options.warmup),
            ("verify", VERIFIED),
        ];
        run(&servers, &options, name, Protocol::Http, &list)?;
    }
    Ok(beside_baseline(measured, AIMS))
}

/// The measured server, then the baseline's.
fn start(options: &Options) -> Result<Vec<Server>, Error> {
    if options.external().is_some() {
        return Ok(vec![Server::start(options)?]);
    }
    let servers = options.programs()?.into_iter().map(|program| {
        let setup = Setup {
            program: Some(program),
            ..Setup::default()
        };
        Server::start_with(options, &setup)
    });
    servers.collect()
}
