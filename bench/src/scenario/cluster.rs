//! A cluster of processes around Kafka: what a span costs each part, and how soon it is found.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use vivace_shards::time::unix_nanos;

use super::Error;
use super::connection::Connection;
use super::ingest::load;
use super::options::Options;
use super::server::{Server, Setup, sibling};
use super::summary::{Measured, Target, quantile};
use crate::load::{Process, Protocol};

/// The ports of `deploy/cluster/cluster.sh`.
const OTLP_HTTP: ([u8; 4], u16) = ([127, 0, 0, 1], 4318);
const OTLP_GRPC: ([u8; 4], u16) = ([127, 0, 0, 1], 4317);
const QUERIES: &str = "http://127.0.0.1:3200";
/// Milliseconds from sending a span until it is found.
const FOUND: f64 = 500.0;
/// Between two spans that are looked for.
const PAUSE: Duration = Duration::from_millis(250);
/// Between two looks for one.
const LOOK_AGAIN: Duration = Duration::from_millis(2);
/// A span that is not found by then never is.
const FOUND_MAX: Duration = Duration::from_secs(30);

/// The Kafka that was named, or that of the tests.
pub fn kafka_home(options: &Options) -> Result<PathBuf, Error> {
    let named = options.kafka_home.clone();
    let home = named.or_else(|| std::env::var_os("VIVACE_TEST_KAFKA").map(PathBuf::from));
    let missing = "a cluster needs Apache Kafka: --kafka-home names its folder";
    home.ok_or_else(|| Error::Failed(missing.into()))
}

/// The script that starts and stops it.
struct Cluster {
    script: PathBuf,
    folder: tempfile::TempDir,
    program: PathBuf,
    kafka: PathBuf,
}

impl Cluster {
    fn start(options: &Options) -> Result<Self, Error> {
        let folder = match &options.data {
            Some(data) => tempfile::tempdir_in(data),
            None => tempfile::tempdir(),
        };
        let cluster = Self {
            script: Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/cluster/cluster.sh"),
            folder: folder.map_err(Error::io("data folder"))?,
            program: sibling("vivace")?,
            kafka: kafka_home(options)?,
        };
        cluster.tell("start")?;
        Ok(cluster)
    }

    fn tell(&self, command: &str) -> Result<(), Error> {
        let told = Command::new(&self.script)
            .arg(command)
            .arg(self.folder.path())
            .env("VIVACE", &self.program)
            .env("KAFKA_HOME", &self.kafka)
            // The load generator has no token.
            .env("GATEWAY", "false")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .status()
            .map_err(Error::io(self.script.display().to_string()))?;
        match told.success() {
            true => Ok(()),
            false => Err(Error::Failed(format!("cluster.sh {command}: {told}"))),
        }
    }

    /// The process of a member.
    fn pid(&self, name: &str) -> Option<u32> {
        let file = self.folder.path().join(format!("{name}.pid"));
        fs::read_to_string(file).ok()?.trim().parse().ok()
    }

    /// What all members of each kind have used so far.
    fn used(&self) -> Result<BTreeMap<String, Duration>, Error> {
        let mut used: BTreeMap<String, Duration> = BTreeMap::new();
        let files = fs::read_dir(self.folder.path()).map_err(Error::io("data folder"))?;
        for file in files.flatten() {
            let name = file.file_name().to_string_lossy().into_owned();
            let Some(name) = name.strip_suffix(".pid") else {
                continue;
            };
            let process = self.pid(name).and_then(Process::read);
            let gone = || Error::Failed(format!("{name} is gone"));
            *used.entry(kind(name)).or_default() += process.ok_or_else(gone)?.cpu;
        }
        Ok(used)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if let Err(error) = self.tell("stop") {
            eprintln!("  the cluster does not stop: {error}");
        }
    }
}

/// `live-store-zone-a-0` is a `live-store`.
fn kind(name: &str) -> String {
    let name = name.split("-zone-").next().unwrap_or(name);
    let number = |end: &str| !end.is_empty() && end.bytes().all(|byte| byte.is_ascii_digit());
    match name.rsplit_once('-') {
        Some((kind, end)) if number(end) => kind.to_owned(),
        _ => name.to_owned(),
    }
}

/// Ingest at the rate with single spans beside it that are looked for at once.
pub fn cluster(options: &Options) -> Result<Vec<Measured>, Error> {
    let cluster = Cluster::start(options)?;
    let other = Options {
        external_http: Some(SocketAddr::from(OTLP_HTTP)),
        external_grpc: Some(SocketAddr::from(OTLP_GRPC)),
        external_query: Some(QUERIES.to_owned()),
        external_pid: cluster.pid("distributor-0"),
        ..options.clone()
    };
    let server = Server::start_with(&other, &Setup::default())?;
    let otlp = SocketAddr::from(OTLP_HTTP).to_string();
    taken_in(&otlp, Duration::ZERO)?;
    let before = cluster.used()?;
    let stop = AtomicBool::new(false);
    let arguments = ["--rate", &options.rate.to_string(), "--seconds"].map(str::to_owned);
    let arguments: Vec<String> = arguments
        .into_iter()
        .chain([options.seconds.to_string()])
        .collect();
    let (report, found) = std::thread::scope(|scope| {
        let looking = scope.spawn(|| look(&otlp, QUERIES, &stop));
        let report = load(&server, Protocol::Http, options, &arguments);
        stop.store(true, Ordering::Relaxed);
        let found = looking.join();
        let found = found.unwrap_or_else(|_| Err(Error::Failed("looking has panicked".into())));
        (report, found)
    });
    let (report, found) = (report?, found?);
    let spans = report.spans as f64;
    let mut measured = vec![
        Measured::new("throughput", "spans/s", report.spans_per_second),
        Measured::new("ack p50", "ms", report.ack_ms.p50),
        Measured::new("ack p99", "ms", report.ack_ms.p99),
        Measured::new("send to found p50", "ms", quantile(&found, 0.5)),
        Measured::new("send to found p99", "ms", quantile(&found, 0.99))
            .target(Some(Target::AtMost(FOUND))),
    ];
    let mut all = 0.0;
    for (kind, used) in cluster.used()? {
        let used = used.saturating_sub(before.get(&kind).copied().unwrap_or_default());
        let each = used.as_secs_f64() * 1e6 / spans;
        if kind != "kafka" {
            all += each;
        }
        measured.push(Measured::new(format!("CPU of {kind}"), "us/span", each));
    }
    measured.push(Measured::new("CPU of all without kafka", "us/span", all));
    Ok(measured)
}

/// The ID of a new trace of one span that has this age, and its OTLP/JSON.
fn single_span(age: Duration) -> (String, String) {
    let now = unix_nanos() - age.as_nanos() as u64;
    let trace = format!("{:016x}{now:016x}", 0x5eed_u64);
    let body = format!(
        r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{{"traceId":"{trace}","spanId":"{now:016x}","name":"look","startTimeUnixNano":"{now}","endTimeUnixNano":"{now}"}}]}}]}}]}}"#
    );
    (trace, body)
}

/// Waits until clients are answered: partitions become active some time after their live stores have come.
pub fn taken_in(otlp: &str, age: Duration) -> Result<(), Error> {
    let mut clients = Connection::new(otlp)?;
    let began = Instant::now();
    let (_, body) = single_span(age);
    while clients
        .post("/v1/traces", "application/json", body.as_bytes())?
        .0
        != 200
    {
        if began.elapsed() > FOUND_MAX {
            return Err(Error::Failed("no span is taken in".into()));
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

/// Sends single spans until told to stop. Milliseconds from the moment before a span is sent until the front end has it.
pub fn look(otlp: &str, query: &str, stop: &AtomicBool) -> Result<Vec<f64>, Error> {
    let mut clients = Connection::new(otlp)?;
    let mut queries = Connection::new(query)?;
    let mut took = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let (trace, body) = single_span(Duration::ZERO);
        let began = Instant::now();
        let (status, said) = clients.post("/v1/traces", "application/json", body.as_bytes())?;
        if status != 200 {
            let said = String::from_utf8_lossy(&said);
            return Err(Error::Failed(format!("a span: {status} {said}")));
        }
        // Version 2 answers 200 for a trace that is not there.
        while queries.get(&format!("/api/traces/{trace}"))?.0 != 200 {
            if began.elapsed() > FOUND_MAX {
                return Err(Error::Failed(format!("trace {trace} is not found")));
            }
            std::thread::sleep(LOOK_AGAIN);
        }
        took.push(began.elapsed().as_secs_f64() * 1e3);
        std::thread::sleep(PAUSE);
    }
    Ok(took)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_have_a_kind() {
        for (name, expected) in [
            ("live-store-zone-a-0", "live-store"),
            ("block-builder-12", "block-builder"),
            ("query-frontend", "query-frontend"),
            ("kafka", "kafka"),
        ] {
            assert_eq!(kind(name), expected);
        }
    }
}
