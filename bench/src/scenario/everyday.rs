//! What is paid by request and not by span: syncs, wakes, small batches.

use super::Error;
use super::ingest::{arguments, load};
use super::options::Options;
use super::server::Server;
use super::summary::Measured;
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
/// A load lasts at least as long as spans wait for their block, so that about as many go into blocks as come in.
const BLOCK_SECONDS: u64 = 30;
const VERIFIED: u64 = 100;

/// One load after the other on one server, which is warm by then.
pub fn everyday(options: &Options) -> Result<Vec<Measured>, Error> {
    let server = Server::start(options)?;
    let clients = Options {
        connections: CLIENTS,
        ..options.clone()
    };
    let mut warmup = BLOCK_SECONDS;
    let mut measured = Vec::new();
    for (name, protocol, spans) in LOADS {
        let arguments = arguments(&[
            ("rate", options.everyday_rate),
            ("spans-per-request", spans),
            ("seconds", options.seconds.max(BLOCK_SECONDS)),
            ("warmup", std::mem::take(&mut warmup)),
            ("verify", VERIFIED),
        ]);
        measured.extend(figures(
            name,
            &load(&server, protocol, &clients, &arguments)?,
        ));
    }
    Ok(measured)
}

fn figures(name: &str, report: &Report) -> Vec<Measured> {
    let figure = |what: &str, unit, value| Measured::new(format!("{name}: {what}"), unit, value);
    let not = report.refused + report.failed + report.dropped;
    let mut measured = vec![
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
