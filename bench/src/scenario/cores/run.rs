//! One server, from its start until its merges have ended.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::ceiling::Used;
use super::minio;
use super::options::Variant;
use crate::load::{Process, Samples};
use crate::scenario::cpu::cpu_time;
use crate::scenario::steady::traffic::{Senders, Source, Traffic};
use crate::scenario::steady::{AGE, counted};
use crate::scenario::summary::{MIB, quantile};
use crate::scenario::{Error, Options, Server, Setup};

const TENANTS: u64 = 50;
const SAMPLING: &str =
    "adaptive_traces: {keep: 5%}\nmetrics_generator: {storage: {path: generator}}\n";
const PROCESSORS: &str = "metrics_generator: {processors: [span-metrics, service-graphs]}, ";
/// Between two looks at the server. Its idle threads for blocking calls end sooner.
const LOOK: Duration = Duration::from_secs(2);
/// More than a cycle of the scheduler.
const QUIET: Duration = Duration::from_secs(35);
/// From the last span to the last merge, beyond `--cores-wait`.
const SETTLE_MAX: Duration = Duration::from_secs(900);

pub struct Run {
    pub spans: u64,
    pub requests: usize,
    pub rate: f64,
    pub ack_p99: f64,
    /// Until all spans were in blocks, and the seconds of merging by then.
    pub built: Used,
    pub early_merges: f64,
    /// Until the last merge.
    pub merged: Used,
    pub samples: Samples,
    /// In MiB.
    pub peak_rss: f64,
    pub idle_disk: f64,
    pub disk: f64,
}

/// With `options.shards` shards.
pub fn run(options: &Options, variant: &Variant, program: &Path) -> Result<Run, Error> {
    let cores = &options.cores;
    let minio = cores.minio.as_ref().filter(|_| variant.minio);
    let minio = minio.map(|path| minio::start(options, path)).transpose()?;
    let mut yaml = format!("multitenancy_enabled: {}\n", variant.tenants);
    if variant.sampling {
        yaml.push_str(SAMPLING);
    }
    if let Some(limit) = &cores.cores_memory {
        yaml.push_str(&format!("memory: {{limit: {limit}}}\n"));
    }
    if let Some(count) = cores.cores_partitions {
        yaml.push_str(&format!(
            "ingest_log: {{embedded: {{partitions: {count}}}}}\n"
        ));
    }
    let setup = Setup {
        yaml,
        overrides: if variant.sampling { PROCESSORS } else { "" },
        store: minio.as_ref().map(|(_, bucket)| bucket.clone()),
        beside_others: true,
        program: Some(program.to_owned()),
        ..Setup::default()
    };
    let server = Server::start_with(options, &setup)?;
    measure(options, variant, &server)
        .map_err(|error| Error::Failed(format!("{error}\n{}", server.log())))
}

fn measure(options: &Options, variant: &Variant, server: &Server) -> Result<Run, Error> {
    let (cores, pid) = (&options.cores, server.at().pid);
    let disk = || server.folder().map_or(0, allocated) as f64 / MIB;
    let (before, idle_disk) = (used(pid)?, disk());
    let address = std::iter::once(vec![server.at().otlp_http.to_string()]);
    let mut traffic = Traffic::new(Source::Fleet, cores.cores_rate, AGE, address);
    traffic.senders = Senders {
        connections: options.connections.next_multiple_of(options.shards),
        tenants: if variant.tenants { TENANTS } else { 1 },
        gzip: variant.gzip,
        retries: options.no_tenant_limits,
    };
    let began = Instant::now();
    traffic.send(Duration::from_secs(cores.cores_seconds))?;
    let (sent, spans) = (Instant::now(), traffic.spans());

    let wait = Duration::from_secs(if options.no_compaction {
        0
    } else {
        cores.cores_wait
    });
    let look = || {
        if sent.elapsed() > wait + SETTLE_MAX {
            return Err(Error::Failed("blocks or merges are not finished".into()));
        }
        sleep(LOOK);
        server.samples()
    };
    let mut samples = look()?;
    while !is_in_blocks(&samples, variant, spans) {
        samples = look()?;
    }
    let mut last = (jobs(&samples)?, Instant::now());
    let built = used(pid)?.since(&before);
    samples = server.samples()?;
    let early_merges = samples.stage_seconds("compact");
    let mut merged = built.clone();
    loop {
        let (created, completed) = jobs(&samples)?;
        if (created, completed) != last.0 {
            last = ((created, completed), Instant::now());
            merged = used(pid)?.since(&before);
        }
        if created == completed && sent.elapsed() >= wait && last.1.elapsed() >= QUIET.min(wait) {
            break;
        }
        samples = look()?;
    }

    let acks = traffic.ack_milliseconds(0);
    let run = Run {
        spans,
        requests: acks.len(),
        rate: spans as f64 / (sent - began).as_secs_f64(),
        ack_p99: quantile(&acks, 0.99),
        built,
        early_merges,
        merged,
        samples,
        peak_rss: Process::read(pid).map_or(f64::NAN, |process| process.peak_rss as f64 / MIB),
        idle_disk,
        disk: disk(),
    };
    if !variant.sampling {
        check_count(server, &traffic, spans)?;
    }
    Ok(run)
}

/// Lists only the threads that outlast a look: others would make a pool seem larger than it is.
fn used(pid: u32) -> Result<Used, Error> {
    let earlier = Process::threads(pid);
    sleep(LOOK);
    let mut threads = Process::threads(pid);
    threads.retain(|thread| earlier.iter().any(|other| other.id == thread.id));
    let process = cpu_time(pid)?;
    Ok(Used { process, threads })
}

fn is_in_blocks(samples: &Samples, variant: &Variant, spans: u64) -> bool {
    let in_blocks = samples.sum("vivace_block_builder_spans_total");
    match variant.sampling {
        false => in_blocks >= spans as f64,
        true => {
            samples.sum("tempo_metrics_generator_spans_received_total") >= spans as f64
                && samples.sum("at_undecided_traces") == 0.0
                && in_blocks >= samples.sum("at_kept_spans_total").max(1.0)
        }
    }
}

/// Jobs that the scheduler has created, and those that are completed.
fn jobs(samples: &Samples) -> Result<(f64, f64), Error> {
    let jobs = |what: &str| samples.sum(&format!("tempo_backend_scheduler_jobs_{what}_total"));
    match jobs("failed") > 0.0 {
        true => Err(Error::Failed("a compaction failed".into())),
        false => Ok((jobs("created"), jobs("completed"))),
    }
}

fn check_count(server: &Server, traffic: &Traffic, spans: u64) -> Result<(), Error> {
    let (mut connection, mut found) = (server.connect()?, 0);
    for tenant in 0..traffic.senders.tenants {
        traffic.senders.set_tenant(&mut connection, tenant);
        found += counted(&mut connection, traffic)?.0;
    }
    match found == spans {
        true => Ok(()),
        false => Err(Error::Failed(format!(
            "{found} of {spans} spans were counted"
        ))),
    }
}

/// Bytes on the disk, preallocated ones too. The server may delete files meanwhile.
fn allocated(path: &Path) -> u64 {
    let own = fs::metadata(path).map_or(0, |metadata| metadata.blocks() * 512);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own + entries.map(|entry| allocated(&entry.path())).sum::<u64>()
}
