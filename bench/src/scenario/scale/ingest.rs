//! Loads a bucket through OTLP, and waits until compaction has nothing left to do.

use std::collections::HashSet;
use std::fs;
use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::dataset::{Dataset, SEED, clear, entries};
use crate::data::fleet::{CHUNK_SPANS, Fleet};
use crate::load::Process;
use crate::scenario::bucket::Bucket;
use crate::scenario::connection::Connection;
use crate::scenario::cpu::cpu_time;
use crate::scenario::export::post;
use crate::scenario::{Error, Options, Server, Setup};

pub const TENANT: &str = "single-tenant";
/// Two waits are shorter than by default: that for the last blocks, and that between the scheduler's cycles. Compacted blocks are
/// not deleted meanwhile, since they tell what was written.
const YAML: &str = "live_store: {max_block_duration: 5s}\n\
    backend_worker: {compaction: {compacted_block_retention: 24h}}\n";
const SCHEDULER: &str = "provider: {compaction: {min_cycle_interval: 3s}},";
/// More than two cycles of the scheduler.
const QUIET: Duration = Duration::from_secs(7);
/// The same while a compaction window has several blocks: the scheduler waits 75 s for more.
const QUIET_UNMERGED: Duration = Duration::from_secs(85);
const LOOK: Duration = Duration::from_millis(500);
/// How long the server may go without finishing a block or a job.
const STALL_MAX: Duration = Duration::from_secs(1_800);
const SENDERS: usize = 4;
/// The load pauses while more spans than these are not in blocks, which bounds the ingest log. It looks every so many spans.
const BACKLOG_SPANS: u64 = 1_000_000;
const LOOK_SPANS: u64 = 200_000;

/// A binary, and the folder with its bucket for one dataset.
#[derive(Debug, Clone)]
pub struct Subject {
    pub name: &'static str,
    pub program: PathBuf,
    pub folder: PathBuf,
}

/// What it took to load a bucket.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Ingested {
    /// A hash of the binary.
    program: u64,
    /// From the first request to the end of the last compaction.
    pub seconds: f64,
    pub cpu_seconds: f64,
    pub peak_rss: u64,
    pub blocks: u64,
    /// Of all objects of the blocks that remain.
    pub bytes: u64,
    /// Of their `data.parquet`.
    pub data_bytes: u64,
    /// Of all objects of all blocks, including those that compaction has replaced.
    pub bytes_written: u64,
}

impl Subject {
    pub fn bucket(&self) -> PathBuf {
        self.folder.join("bucket")
    }

    fn record(&self) -> PathBuf {
        self.folder.join("ingest.json")
    }

    /// `None` unless a load has finished.
    pub fn ingested(&self) -> Option<Ingested> {
        serde_json::from_slice(&fs::read(self.record()).ok()?).ok()
    }

    /// Loads the bucket anew, unless this binary has loaded it.
    pub fn ingest(&self, options: &Options, dataset: &Dataset) -> Result<(), Error> {
        let program = self.hash_of_program()?;
        if self.ingested().is_some_and(|old| old.program == program) {
            return Ok(());
        }
        eprintln!("  {}: ingest, {}", dataset.name(), self.name);
        let mut requests = Fleet::new(SEED).requests(dataset.chunks, dataset.window());
        self.load(options, (dataset.spans(), CHUNK_SPANS), &mut requests)
    }

    fn hash_of_program(&self) -> Result<u64, Error> {
        let mut hasher = DefaultHasher::new();
        hasher.write(&fs::read(&self.program).map_err(Error::at(&self.program))?);
        Ok(hasher.finish())
    }

    /// Loads the bucket anew with requests that have `spans` spans together, and about `request_spans` each.
    pub fn load(
        &self,
        options: &Options,
        (spans, request_spans): (u64, u64),
        requests: &mut dyn Iterator<Item = Vec<u8>>,
    ) -> Result<(), Error> {
        let program = self.hash_of_program()?;
        clear(&self.folder)?;
        let setup = Setup {
            yaml: YAML.into(),
            scheduler: SCHEDULER,
            program: Some(self.program.clone()),
            bucket: Some(self.bucket()),
            skips_settling: true,
            ..Setup::default()
        };
        let server = Server::start_with(&options.without_tenant_limits(), &setup)?;
        let pid = server.at().pid;
        let (began, idle) = (Instant::now(), cpu_time(pid)?);
        send(&server, requests, request_spans)?;
        let (ended, cpu) = wait_for_rest(&server, &self.bucket().join(TENANT))?;
        let process = Process::read(pid);
        let process = process.ok_or_else(|| Error::Failed("the server has exited".into()))?;
        let built = server.samples()?.stored().spans_in_blocks;
        drop(server);
        if built != spans as f64 {
            return Err(Error::Failed(format!(
                "{built} of {spans} spans went into blocks"
            )));
        }
        let replaced = Bucket::read(&self.bucket())?.replaced_bytes;
        keep_live_blocks(&self.bucket())?;
        let kept = Bucket::read(&self.bucket())?;
        let ingested = Ingested {
            program,
            seconds: (ended - began).as_secs_f64(),
            cpu_seconds: (cpu - idle).as_secs_f64(),
            peak_rss: process.peak_rss,
            blocks: kept.blocks,
            bytes: kept.bytes,
            data_bytes: kept.data_bytes,
            bytes_written: kept.bytes + replaced,
        };
        let json = serde_json::to_vec(&ingested);
        let json = json.map_err(|error| Error::Failed(error.to_string()))?;
        fs::write(self.record(), json).map_err(Error::at(&self.record()))
    }
}

/// As fast as the server builds blocks.
fn send(
    server: &Server,
    requests: &mut dyn Iterator<Item = Vec<u8>>,
    request_spans: u64,
) -> Result<(), Error> {
    let address = server.at().otlp_http.to_string();
    std::thread::scope(|scope| {
        let (queue, bodies) = flume::bounded::<Vec<u8>>(SENDERS);
        let senders: Vec<_> = (std::iter::repeat_n(bodies, SENDERS))
            .map(|bodies| {
                scope.spawn(|| {
                    let mut connection = Connection::new(&address)?;
                    (bodies.into_iter()).try_for_each(|body| post(&mut connection, &body))
                })
            })
            .collect();
        for (sent, body) in (0_u64..).zip(requests) {
            if sent.is_multiple_of(LOOK_SPANS.div_ceil(request_spans)) {
                wait_for_builder(server, sent * request_spans)?;
            }
            // A sender ends only after an error.
            if queue.receiver_count() < SENDERS || queue.send(body).is_err() {
                break;
            }
        }
        drop(queue);
        let panicked = |_| Err(Error::Failed("a sender of spans panicked".into()));
        (senders.into_iter()).try_for_each(|sender| sender.join().unwrap_or_else(panicked))
    })
}

fn wait_for_builder(server: &Server, sent: u64) -> Result<(), Error> {
    let began = Instant::now();
    while server.samples()?.stored().spans_in_blocks as u64 + BACKLOG_SPANS < sent {
        if began.elapsed() > STALL_MAX {
            return Err(Error::Failed(format!("no new block for {STALL_MAX:?}")));
        }
        std::thread::sleep(LOOK / 2);
    }
    Ok(())
}

/// When the server was last seen at work, and its CPU time then.
fn wait_for_rest(server: &Server, tenant: &Path) -> Result<(Instant, Duration), Error> {
    let mut last = None;
    let mut since = (Instant::now(), Duration::ZERO);
    loop {
        let samples = server.samples()?;
        let jobs = |name| samples.sum(&format!("tempo_backend_scheduler_jobs_{name}_total"));
        if jobs("failed") > 0.0 {
            return Err(Error::Failed(format!(
                "a compaction failed:\n{}",
                server.log()
            )));
        }
        let is_idle = samples.all_in_blocks() == Some(true)
            && jobs("created") == jobs("completed")
            && (entries(tenant)?.iter()).all(|block| !block.join("meta.fresh.json").exists());
        let state = Some((is_idle, jobs("completed"), samples.stored().blocks));
        if state != last {
            (last, since) = (state, (Instant::now(), cpu_time(server.at().pid)?));
        }
        let quiet = since.0.elapsed();
        if is_idle && quiet > QUIET && (quiet > QUIET_UNMERGED || is_merged(tenant)?) {
            return Ok(since);
        }
        if since.0.elapsed() > STALL_MAX {
            return Err(Error::Failed(format!(
                "no block or job finished for {STALL_MAX:?}:\n{}",
                server.log()
            )));
        }
        std::thread::sleep(LOOK);
    }
}

/// No two live blocks end in the same hour.
fn is_merged(tenant: &Path) -> Result<bool, Error> {
    let hour = |block: &PathBuf| {
        let meta = fs::read(block.join("meta.json")).ok()?;
        let meta: serde_json::Value = serde_json::from_slice(&meta).ok()?;
        Some(meta["endTime"].as_str()?.split(':').next()?.to_owned())
    };
    let (blocks, mut hours) = (entries(tenant)?, HashSet::new());
    Ok(blocks
        .iter()
        .filter_map(hour)
        .all(|hour| hours.insert(hour)))
}

/// Deletes compacted blocks, the tenant index that lists them, and the scheduler's state. Trace indexes stay.
pub fn keep_live_blocks(bucket: &Path) -> Result<(), Error> {
    let tenant = bucket.join(TENANT);
    for path in entries(bucket)?.into_iter().chain(entries(&tenant)?) {
        let is_trace_index = path.extension().is_some_and(|end| end == "traceindex");
        if path == tenant || is_trace_index || path.join("meta.json").exists() {
            continue;
        }
        let removed = match path.is_dir() {
            true => fs::remove_dir_all(&path),
            false => fs::remove_file(&path),
        };
        removed.map_err(Error::at(&path))?;
    }
    // Otherwise the file system would free them during the next measurement.
    rustix::fs::sync();
    Ok(())
}
