//! Scenarios that put load on a server, with `vivace-load` as a process of its own.

use std::process::{Command, Stdio};

use super::Error;
use super::options::Options;
use super::server::{External, Server, sibling};
use super::summary::Measured;
use crate::load::{Protocol, Report};

/// Traces read back after each load.
const VERIFIED: u64 = 500;

/// Runs the load generator with these arguments beside those that every scenario has.
pub fn load(
    server: &Server,
    protocol: Protocol,
    options: &Options,
    arguments: &[String],
) -> Result<Report, Error> {
    load_at(server.at(), protocol, options, arguments)
}

/// The same for any OTLP receiver.
pub fn load_at(
    at: &External,
    protocol: Protocol,
    options: &Options,
    arguments: &[String],
) -> Result<Report, Error> {
    let (name, target) = match protocol {
        Protocol::Http => ("http", at.otlp_http),
        Protocol::Grpc => ("grpc", at.otlp_grpc),
    };
    let program = sibling("vivace-load")?;
    let output = Command::new(&program)
        .args(["--json", "--quiet", "--protocol", name])
        .args(["--target", &target.to_string()])
        .args(["--pid", &at.pid.to_string()])
        .args(["--query-url", &at.query])
        .args(["--connections", &options.connections.to_string()])
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .map_err(Error::io(program.display().to_string()))?;
    let told = String::from_utf8_lossy(&output.stderr);
    let report: Report = serde_json::from_slice(&output.stdout).map_err(|error| {
        Error::Failed(format!("vivace-load: {}: {error}\n{told}", output.status))
    })?;
    // Without tenant limits, a refusal is backpressure.
    if report.rejected_spans > 0 || (report.refused > 0 && !options.no_tenant_limits) {
        return Err(Error::Refused(report.text()));
    }
    if !report.is_good() {
        return Err(Error::Failed(format!(
            "answers are wrong:\n{}",
            report.text()
        )));
    }
    Ok(report)
}

/// Options of the load generator.
pub fn arguments(list: &[(&str, u64)]) -> Vec<String> {
    let words = list.iter();
    words
        .flat_map(|(name, value)| [format!("--{name}"), value.to_string()])
        .collect()
}

/// As fast as answers come back.
pub fn full_speed(options: &Options) -> Result<Vec<Measured>, Error> {
    let options = &options.without_tenant_limits();
    let server = Server::start(options)?;
    let list = [
        ("seconds", options.seconds),
        ("warmup", options.warmup),
        ("verify", VERIFIED),
    ];
    let report = load(&server, Protocol::Http, options, &arguments(&list))?;
    Ok(figures("full speed", &report))
}

/// Those of one load, after its name.
pub fn figures(name: &str, report: &Report) -> Vec<Measured> {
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
