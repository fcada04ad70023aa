//! Vivace and a Tempo binary in turn, with the same configuration and spans. It uses only keys, routes and files that both have.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, value_parser};

use super::answer::Answer;
use super::dataset::{Dataset, SEED, entries};
use super::ingest::{TENANT, keep_live_blocks};
use super::list::{Query, SPAN_QUERIES};
use super::user_binary;
use crate::data::fleet::{CHUNK_SPANS, Fleet};
use crate::data::shop::Window;
use crate::load::Process;
use crate::scenario::connection::Connection;
use crate::scenario::cpu::cpu_time;
use crate::scenario::export::post;
use crate::scenario::server::{check_interrupted, some_free_ports};
use crate::scenario::summary::{MIB, geometric_mean};
use crate::scenario::{
    Error, Measured, Options, Scenario, Server, Setup, Summary, Table, TableRow,
};

/// Ingestion has ended when the bucket has not changed for so many times `--compare-block-seconds`.
const QUIET_BLOCK_DURATIONS: u64 = 5;
/// How long a bucket that still lacks traces may stay unchanged.
const MAX_STALL: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A merge can run for long without a change of the bucket. So the server must also have used less than this CPU time between polls,
/// for [`LEAST_IDLE_TIME`].
const IDLE_CPU: Duration = Duration::from_millis(25);
const LEAST_IDLE_TIME: Duration = Duration::from_secs(2);
const FIGURES: [(&str, &str); 3] = [
    ("ingestion CPU", "us/span"),
    ("peak RSS", "MiB"),
    ("cold query CPU", "ns/span"),
];

#[derive(Debug, Clone, Args)]
pub struct CompareOptions {
    /// A Tempo 3.x binary to compare with. It selects the scenario compare.
    #[arg(long, conflicts_with_all = ["external_http", "shards"], required_if_eq("only", "compare"))]
    pub tempo: Option<PathBuf>,
    /// Spans per second that compare sends.
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u64).range(1..=10_000_000))]
    pub compare_rate: u64,
    /// For so many seconds.
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u64).range(1..=3_500))]
    pub compare_seconds: u64,
    /// Its live_store.max_block_duration. With less, the run is shorter and leaves out merges, and the sidecars that they write.
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u64).range(1..=100))]
    pub compare_block_seconds: u64,
}

/// What one binary has used and answered.
struct Outcome {
    /// In the order of [`FIGURES`].
    figures: [f64; 3],
    /// By query: nanoseconds of CPU for each stored span.
    query_nanos: Vec<f64>,
    /// By query: the sum of its samples, or the number of its traces or values.
    totals: Vec<f64>,
}

/// The questions about single spans, as far as both can answer them.
fn queries() -> impl Iterator<Item = &'static Query> {
    SPAN_QUERIES.iter().filter(|query| query.sql.is_some())
}

pub fn compare(options: &Options) -> Result<Vec<Summary>, Error> {
    let (options, own) = (&options.without_tenant_limits(), &options.compare);
    let tempo = user_binary::find(&own.tempo.clone().unwrap_or_default())?;
    let vivace = options.binary()?;
    user_binary::check_is_vivace(&vivace)?;
    vivace_shards::shutdown::on_termination_signals().map_err(Error::io("signal handlers"))?;
    vivace_shards::shutdown::on_hangup().map_err(Error::io("signal handlers"))?;
    let parent = options.data.clone().unwrap_or_else(std::env::temp_dir);
    let folder = tempfile::tempdir_in(&parent).map_err(Error::at(&parent))?;
    let dataset = Dataset::open(
        folder.path(),
        own.compare_rate * own.compare_seconds,
        u64::MAX,
    )?;
    let run = |name: &str, program: PathBuf| {
        let outcome = measure(options, &dataset, program, &dataset.folder.join(name));
        outcome.map_err(|error| Error::Failed(format!("{name}: {error}")))
    };
    // Tempo comes first, so that a binary that does not start fails the run at once.
    let (tempo, vivace) = (run("Tempo", tempo)?, run("Vivace", vivace)?);
    check_totals(&vivace.totals, &tempo.totals)?;
    Ok(vec![summary(&vivace, &tempo)])
}

fn summary(vivace: &Outcome, tempo: &Outcome) -> Summary {
    let figures = FIGURES.iter().enumerate().flat_map(|(at, (figure, unit))| {
        let (ours, theirs) = (vivace.figures[at], tempo.figures[at]);
        [
            ("Vivace", *unit, ours),
            ("Tempo", unit, theirs),
            ("Tempo / Vivace", "", theirs / ours),
        ]
        .map(|(name, unit, value)| Measured::new(format!("{name}: {figure}"), unit, value))
    });
    let rows = queries().enumerate().map(|(at, query)| TableRow {
        name: query.name.to_owned(),
        values: [vivace, tempo]
            .map(|outcome| Some(outcome.query_nanos[at]))
            .into(),
        note: String::new(),
    });
    let table = Table {
        columns: vec!["cold query", "Vivace, ns/span", "Tempo, ns/span"],
        rows: rows.collect(),
    };
    Summary::new(Scenario::Compare, &[figures.collect()]).with_table(table)
}

/// Quantiles and sampled results are estimates, and a rate depends on how a step at the end of the range is counted.
fn check_totals(vivace: &[f64], tempo: &[f64]) -> Result<(), Error> {
    let is_exact = |query: &Query| {
        !["sample=", "quantile_over_time", "rate()"]
            .iter()
            .any(|word| query.text.contains(word))
    };
    let totals = queries().zip(vivace).zip(tempo);
    let different = totals.filter(|((query, ours), theirs)| is_exact(query) && ours != theirs);
    let lines = String::from_iter(different.map(|((query, ours), theirs)| {
        format!("\n  Vivace {ours}, Tempo {theirs}: {}", query.text)
    }));
    match lines.is_empty() {
        true => Ok(()),
        false => Err(Error::Failed(format!("the totals differ:{lines}"))),
    }
}

/// Relative paths are in the server's temporary folder. Without the slack, Tempo would date its blocks by the arrival of their spans.
fn shared_setup(options: &CompareOptions, program: PathBuf, bucket: &Path) -> Result<Setup, Error> {
    // The server takes the first four.
    let (gossip_port, block_seconds) = (
        some_free_ports(16)?[15].port(),
        options.compare_block_seconds,
    );
    Ok(Setup {
        yaml: format!(
            "live_store: {{max_block_duration: {block_seconds}s, shutdown_marker_dir: marker, wal: {{path: live-store, ingestion_time_range_slack: 24h}}}}\n\
             block_builder: {{wal: {{path: block-builder}}}}\n\
             memberlist: {{bind_addr: [127.0.0.1], bind_port: {gossip_port}}}\n\
             querier: {{search: {{query_timeout: 900s}}}}\n\
             usage_report: {{reporting_enabled: false}}\n"
        ),
        server: "http_server_write_timeout: 900s, ",
        storage: "blocklist_poll: 30s, ",
        wal: "ingestion_time_range_slack: 24h, ",
        program: Some(program),
        bucket: Some(bucket.to_owned()),
        skips_settling: true,
        caches_results: true,
        ..Setup::default()
    })
}

fn measure(
    options: &Options,
    dataset: &Dataset,
    program: PathBuf,
    bucket: &Path,
) -> Result<Outcome, Error> {
    eprintln!(
        "  {}: ingesting {} spans, and waiting for compaction",
        program.display(),
        dataset.spans()
    );
    let mut setup = shared_setup(&options.compare, program, bucket)?;
    let (cpu, peak_rss) = {
        let mut server = user_binary::start(options, &setup)?;
        ingest(&options.compare, dataset, &server, bucket)
            .map_err(|error| server.explain(&error))?
    };
    keep_live_blocks(bucket)?;
    setup.keeps_blocks = true;
    let (spans, order) = (dataset.spans() as f64, dataset.order());
    let (mut query_nanos, mut totals) = (Vec::new(), Vec::new());
    for query in queries() {
        eprintln!("    {}", query.name);
        let mut server = user_binary::start(options, &setup)?;
        let before = cpu_time(server.at().pid)?;
        let body = server.connect()?.fetch(&query.path(dataset, &order));
        let body = body.map_err(|error| server.explain(&error))?;
        let nanos = (cpu_time(server.at().pid)? - before).as_nanos() as f64;
        let answer = Answer::from_json(query.kind, &body).map_err(Error::Failed)?;
        answer
            .check(query, dataset.spans(), &order)
            .map_err(Error::Failed)?;
        query_nanos.push(nanos / spans);
        totals.push(answer.total());
    }
    let figures = [
        cpu.as_secs_f64() * 1e6 / spans,
        peak_rss as f64 / MIB,
        geometric_mean(query_nanos.iter().copied()),
    ];
    Ok(Outcome {
        figures,
        query_nanos,
        totals,
    })
}

/// Returns the server's CPU time from the first span to the last change of its bucket, and its peak RSS in bytes.
fn ingest(
    options: &CompareOptions,
    dataset: &Dataset,
    server: &Server,
    bucket: &Path,
) -> Result<(Duration, u64), Error> {
    let from = dataset.window().from;
    let window = Window {
        from,
        to: from + options.compare_seconds * 1_000_000_000,
    };
    let (mut fleet, mut traces) = (Fleet::new(SEED), 0);
    for chunk in 0..dataset.chunks {
        check_interrupted()?;
        fleet.spans(chunk, window.part(chunk, dataset.chunks), |span| {
            traces += u64::from(span.parent == 0)
        });
    }
    let (pid, mut connection) = (
        server.at().pid,
        Connection::new(&server.at().otlp_http.to_string())?,
    );
    let (began, idle) = (Instant::now(), cpu_time(pid)?);
    let interval = Duration::from_secs_f64(CHUNK_SPANS as f64 / options.compare_rate as f64);
    for (number, body) in (0..).zip(fleet.requests(dataset.chunks, window)) {
        std::thread::sleep((interval * number).saturating_sub(began.elapsed()));
        check_interrupted()?;
        post(&mut connection, &body)?;
    }
    let quiet = Duration::from_secs(QUIET_BLOCK_DURATIONS * options.compare_block_seconds);
    let (mut blocks, mut changed, mut cpu) = (BTreeMap::new(), Instant::now(), idle);
    let (mut last_busy, mut last_cpu) = (Instant::now(), idle);
    loop {
        std::thread::sleep(POLL_INTERVAL);
        check_interrupted()?;
        let process =
            Process::read(pid).ok_or_else(|| Error::Failed("ingestion has not finished".into()))?;
        let now = block_sizes(bucket);
        if now != blocks {
            (blocks, changed, cpu) = (now, Instant::now(), cpu_time(pid)?);
        }
        let cpu_before = std::mem::replace(&mut last_cpu, cpu_time(pid)?);
        if last_cpu - cpu_before > IDLE_CPU {
            last_busy = Instant::now();
        }
        let is_at_rest = last_busy.elapsed() > LEAST_IDLE_TIME || changed.elapsed() > MAX_STALL;
        let stored: u64 = blocks.values().map(|(traces, _)| traces).sum();
        if stored >= traces && changed.elapsed() > quiet && is_at_rest {
            return Ok((cpu - idle, process.peak_rss));
        }
        if changed.elapsed() > MAX_STALL {
            return Err(Error::Failed(format!(
                "only {stored} of {traces} traces are in blocks after {MAX_STALL:?}"
            )));
        }
    }
}

/// Returns the traces and the bytes of each block. One that is being written, or has been replaced, has no traces.
fn block_sizes(bucket: &Path) -> BTreeMap<PathBuf, (u64, u64)> {
    let traces = |block: &Path| {
        serde_json::from_slice::<serde_json::Value>(&fs::read(block.join("meta.json")).ok()?)
            .ok()?["totalObjects"]
            .as_u64()
    };
    let blocks = entries(&bucket.join(TENANT))
        .unwrap_or_default()
        .into_iter();
    let sizes = blocks.filter_map(|block| {
        let size = (
            traces(&block).unwrap_or(0),
            fs::metadata(block.join("data.parquet")).ok()?.len(),
        );
        Some((block, size))
    });
    sizes.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eleven_totals_have_to_be_equal() {
        assert!(check_totals(&[1.0; 17], &[1.0; 17]).is_ok());
        let error = check_totals(&[1.0; 17], &[2.0; 17])
            .unwrap_err()
            .to_string();
        assert_eq!(error.matches("Vivace 1, Tempo 2: {").count(), 11, "{error}");
    }
}
