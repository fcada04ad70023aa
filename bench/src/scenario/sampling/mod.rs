//! Tail sampling: one stream into Vivace without sampling, Vivace with it, and an OpenTelemetry Collector.

mod collector;
mod stream;

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use self::collector::Collector;
use self::stream::{Ids, Stream};
use super::Error;
use super::options::Options;
use super::server::{Server, Setup};
use super::summary::{MIB, Measured, Target};
use crate::load::Process;

const DECISION_WAIT: Duration = Duration::from_secs(30);
/// Between two looks at a server's metrics.
const LOOK: Duration = Duration::from_secs(1);
/// Longer than a span waits for its block: `max_block_duration` and `max_trace_live`.
const BLOCKS_QUIET: Duration = Duration::from_secs(65);
/// Longer than a collector pauses between exports, with a retry.
const EXPORTS_QUIET: Duration = Duration::from_secs(15);
const SPANS_IN_BLOCKS: &str = "vivace_block_builder_spans_total";
const SPANS_RECEIVED: &str = "tempo_distributor_spans_received_total";

/// What a server used for the stream, and what it kept.
struct Run {
    used: Process,
    kept: Ids,
}

pub fn sampling(options: &Options) -> Result<Vec<Measured>, Error> {
    let program = collector::program(options)?;
    let stream = Stream::new(options)?;
    let plain = vivace(options, &stream, false)?;
    let sampled = vivace(options, &stream, true)?;
    let mut measured = vec![Measured::new("spans", "", stream.spans as f64)];
    measured.extend(figures("without sampling", &plain, &stream));
    measured.extend(figures("with sampling", &sampled, &stream));
    let ratio = |name: &str, value: f64, aim: f64| {
        Measured::new(name, "", value).target(Some(Target::AtMost(aim)))
    };
    let cpu_to = |other: &Run| sampled.used.cpu.div_duration_f64(other.used.cpu);
    measured.push(ratio("CPU with sampling to without", cpu_to(&plain), 0.65));
    let Some(program) = program else {
        eprintln!("    no collector: give --collector or set VIVACE_TEST_COLLECTOR");
        return Ok(measured);
    };
    let collector = collected(options, &stream, &program)?;
    let memory = sampled.used.peak_rss as f64 / collector.used.peak_rss as f64;
    let different = sampled.kept.symmetric_difference(&collector.kept).count();
    measured.extend(figures("collector", &collector, &stream));
    measured.extend([
        ratio(
            "CPU with sampling to the collector's",
            cpu_to(&collector),
            0.25,
        ),
        ratio("peak RSS with sampling to the collector's", memory, 0.1),
        ratio("traces decided unlike the collector", different as f64, 0.0),
    ]);
    Ok(measured)
}

fn figures(name: &str, run: &Run, stream: &Stream) -> [Measured; 3] {
    let cpu = run.used.cpu.as_secs_f64() * 1e6 / stream.spans as f64;
    let kept = 100.0 * run.kept.len() as f64 / stream.traces as f64;
    [
        Measured::new(format!("{name}: CPU"), "us/span", cpu),
        Measured::new(
            format!("{name}: peak RSS"),
            "MiB",
            run.used.peak_rss as f64 / MIB,
        ),
        Measured::new(format!("{name}: traces kept"), "%", kept),
    ]
}

/// The block that both samplers get, in YAML's flow style. The collector evicts no trace before its decision.
fn tail_sampling(stream: &Stream) -> String {
    let (wait, per_second) = (DECISION_WAIT.as_secs(), stream.traces_per_second);
    let traces = 2 * wait * per_second;
    format!(
        "{{decision_wait: {wait}s, num_traces: {traces}, expected_new_traces_per_sec: {per_second}, policies: [\
         {{name: failed, type: status_code, status_code: {{status_codes: [ERROR]}}}}, \
         {{name: slow, type: latency, latency: {{threshold_ms: 2000}}}}, \
         {{name: floor, type: probabilistic, probabilistic: {{sampling_percentage: 5}}}}]}}"
    )
}

fn vivace(options: &Options, stream: &Stream, samples: bool) -> Result<Run, Error> {
    let (name, yaml) = match samples {
        true => (
            "with sampling",
            format!(
                "adaptive_traces: {{tail_sampling: {}}}\n",
                tail_sampling(stream)
            ),
        ),
        false => ("without sampling", String::new()),
    };
    eprintln!("    {name}");
    let setup = Setup {
        yaml,
        ..Setup::default()
    };
    let server = Server::start_with(options, &setup)?;
    let pid = server.at().pid;
    let before = usage(pid)?;
    stream.send(server.at(), options)?;
    if samples {
        sleep(DECISION_WAIT);
    }
    let all = stream.spans as f64;
    let (spans, after) = settle(&server, SPANS_IN_BLOCKS, all, BLOCKS_QUIET, pid)?;
    let kept = stream.stored(name, &server, spans)?;
    if !samples && spans != all {
        return Err(Error::Failed(format!(
            "{name}: {spans} of {all} spans are in blocks"
        )));
    }
    let used = since(before, after);
    Ok(Run { used, kept })
}

fn collected(options: &Options, stream: &Stream, program: &Path) -> Result<Run, Error> {
    eprintln!("    collector");
    let setup = Setup {
        beside_others: true,
        ..Setup::default()
    };
    let backend = Server::start_with(options, &setup)?;
    let collector = Collector::start(program, &tail_sampling(stream), backend.at())?;
    let pid = collector.at.pid;
    let before = usage(pid)?;
    stream.send(&collector.at, options)?;
    sleep(DECISION_WAIT);
    let (exported, after) = settle(&backend, SPANS_RECEIVED, f64::INFINITY, EXPORTS_QUIET, pid)?;
    drop(collector);
    let (spans, _) = settle(
        &backend,
        SPANS_IN_BLOCKS,
        exported,
        BLOCKS_QUIET,
        backend.at().pid,
    )?;
    let kept = stream.stored("collector", &backend, spans)?;
    let used = since(before, after);
    Ok(Run { used, kept })
}

/// Waits until a counter of the server has reached `most`, or has stood still for `quiet`. Returns its value, and what the process
/// had used one look after the last change: the wait for certainty is not charged to it.
fn settle(
    server: &Server,
    counter: &str,
    most: f64,
    quiet: Duration,
    pid: u32,
) -> Result<(f64, Process), Error> {
    let mut value = server.samples()?.sum(counter);
    loop {
        let changed = Instant::now();
        sleep(LOOK);
        let used = usage(pid)?;
        loop {
            let now = server.samples()?.sum(counter);
            if now != value {
                value = now;
                break;
            }
            if value >= most || changed.elapsed() >= quiet {
                return Ok((value, used));
            }
            sleep(LOOK);
        }
    }
}

fn usage(pid: u32) -> Result<Process, Error> {
    Process::read(pid)
        .ok_or_else(|| Error::Failed(format!("process {pid} has ended, perhaps out of memory")))
}

fn since(before: Process, after: Process) -> Process {
    Process {
        cpu: after.cpu.saturating_sub(before.cpu),
        ..after
    }
}
