//! What is paid by request and not by span: syncs, wakes, small batches.

use super::Error;
use super::ingest::{arguments, load};
use super::options::Options;
use super::server::{Server, Setup};
use super::summary::{Aim, Measured, beside_baseline};
use crate::load::{Protocol, Report};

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

/// One load after the other on one server, which is warm by then. A baseline gets each load in turn: at once, the two would not
/// have the CPUs that the latencies need.
pub fn everyday(options: &Options) -> Result<Vec<Measured>, Error> {
    let mut servers = Vec::new();
    match options.external() {
        Some(_) => servers.push(Server::start(options)?),
        None => {
            for program in options.programs()? {
                let setup = Setup {
                    program: Some(program),
                    ..Setup::default()
                };
                servers.push(Server::start_with(options, &setup)?);
            }
        }
    }
    let mut measured = vec![Vec::new(); servers.len()];
    let mut run = |name: &str, protocol: Protocol, connections: usize, list: &[(&str, u64)]| {
        let clients = Options {
            connections,
            ..options.clone()
        };
        for (server, measured) in servers.iter().zip(&mut measured) {
            let report = load(server, protocol, &clients, &arguments(list))?;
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
        run(name, protocol, CLIENTS, &list)?;
    }
    for (name, clients) in WAITING {
        let list = [
            ("spans-per-request", WAITING_SPANS),
            ("seconds", options.seconds),
            ("verify", VERIFIED),
        ];
        run(name, Protocol::Http, clients, &list)?;
    }
    Ok(beside_baseline(measured, AIMS))
}

fn figures(name: &str, report: &Report) -> Vec<Measured> {
    let figure = |what: &str, unit, value| Measured::new(format!("{name}: {what}"), unit, value);
    let not = report.refused + report.failed + report.dropped;
    let mut measured = vec![
        figure("throughput", "spans/s", report.spans_per_second),
        figure("ack p50", "ms", report.ack_ms.p50),
        figure("ack p99", "ms", report.ack_ms.p99),
        figure("requests refused, failed, dropped", "", not as f64),
    ];
    measured.extend(
        report
            .server
            .iter()
            .map(|used| figure("server CPU", "us/span", used.cpu_us_per_item)),
    );
    measured
}
