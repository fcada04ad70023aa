//! The whole server on simulated shards, sockets, disk and bucket, with a client that keeps account.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use super::common::{Result, series_sum, with_params};
use super::load::{Ledger, Spans, found_is_right, span_ids_of, spans_of};
use bytes::Bytes;
use http::{Request, StatusCode};
use vivace::{Given, Process, plan, run_shard};
use vivace_bench::data::{Generator, Shape};
use vivace_config::{Invocation, Source, load};
use vivace_shards::disk::sim::SimDisk;
use vivace_shards::http::client::{Client, Version};
use vivace_shards::sim::{Ended, ProcessId, Sim};
use vivace_shards::{BoxError, rand, time};

pub const INGEST: &str = "127.0.0.1:4318";
pub const QUERY: &str = "127.0.0.1:3200";
/// One of so many requests is one that was sent before.
const AGAIN: u64 = 4;
const HOUR_NANOS: u64 = 3_600_000_000_000;

/// In the place of a number of shards: the server has another one at each start, and often a smaller limit for sections.
pub const RESIZED: usize = 0;

/// A server's process, with a configuration of its own.
pub fn node(config: &str, seed: u64, shards: usize) -> std::result::Result<Arc<Process>, BoxError> {
    let source = Source {
        name: "simulated",
        text: config,
    };
    let loaded = load(&Invocation::default(), Some(source), &|_| None)?;
    let listeners = plan(&loaded.config)?;
    Ok(Arc::new(Process::new(
        Arc::new(loaded.config),
        Given {
            has_retention: loaded.has_retention,
            ..Given::default()
        },
        shards,
        listeners,
        seed,
    )?))
}

/// What a client may send: new requests, and again any that it sent before, answered or not.
struct Requests {
    generator: Generator,
    sent: Vec<Bytes>,
}

impl Requests {
    fn next(&mut self) -> Bytes {
        if rand::below(AGAIN) == 0
            && let Some(again) = self.sent.get(rand::below(self.sent.len() as u64) as usize)
        {
            return again.clone();
        }
        let request = self.generator.next_request(time::unix_nanos());
        self.sent.push(Bytes::from(request.body));
        self.sent[self.sent.len() - 1].clone()
    }
}

/// Posts requests until the server goes away or `requests` were answered.
async fn post(
    ledger: Rc<RefCell<Ledger>>,
    source: Rc<RefCell<Requests>>,
    requests: usize,
) -> std::result::Result<(), BoxError> {
    let Some(client) = connect(INGEST).await else {
        return Ok(());
    };
    for _ in 0..requests {
        let body = source.borrow_mut().next();
        let spans = spans_of(&body).map_err(|error| error.to_string())?;
        let mut one = Ledger {
            sent: spans.clone(),
            ..Ledger::default()
        };
        let post = Request::post("/v1/traces")
            .header("content-type", "application/x-protobuf")
            .body(body)?;
        let answer = time::timeout(Duration::from_secs(60), client.send(post)).await;
        let gone = match answer {
            Ok(Ok(answer)) if answer.status() == StatusCode::OK => {
                one.acknowledged = spans;
                false
            }
            Ok(Ok(answer)) => {
                one.refused_requests = 1;
                let text = String::from_utf8_lossy(answer.body()).into_owned();
                if !matches!(answer.status().as_u16(), 429 | 503) {
                    return Err(format!("{}: {text}", answer.status()).into());
                }
                false
            }
            Ok(Err(_)) | Err(_) => true,
        };
        ledger.borrow_mut().merge(one);
        if gone {
            return Ok(());
        }
    }
    Ok(())
}

/// Traces that must stay; of others only what is there is checked.
#[derive(Clone, Copy)]
pub struct Kept {
    /// By id, in hex.
    pub is_kept: fn(&str) -> bool,
    /// Their spans.
    pub query: &'static str,
}

const ALL: Kept = Kept {
    is_kept: |_| true,
    query: "{ }",
};

/// Reads every trace back and compares.
async fn check(ledger: Rc<RefCell<Ledger>>, kept: Kept) -> std::result::Result<(), BoxError> {
    let Some(client) = connect(QUERY).await else {
        return Err("the server cannot be reached".into());
    };
    let ready = async || -> std::result::Result<bool, BoxError> {
        let answer = client
            .send(Request::get("/ready").body(Bytes::new())?)
            .await?;
        Ok(answer.status() == StatusCode::OK)
    };
    while !time::timeout(Duration::from_secs(60), ready()).await?? {
        time::sleep(Duration::from_millis(10)).await;
    }
    let ledger = ledger.borrow().clone();
    let mut spans = 0;
    for (trace, sent) in &ledger.sent {
        let json = ask(&client, &format!("/api/v2/traces/{trace}")).await?;
        let found = span_ids_of(&json).map_err(|error| error.to_string())?;
        let is_kept = (kept.is_kept)(trace);
        let acknowledged = ledger.acknowledged.get(trace).filter(|_| is_kept);
        found_is_right(trace, sent, acknowledged, &found).map_err(|error| error.to_string())?;
        spans += if is_kept { found.len() } else { 0 };
    }
    // Queries that count say the same, however often spans were sent.
    let now = time::unix_nanos();
    let query = with_params(
        "/api/metrics/query",
        &[
            ("q", &format!("{} | count_over_time()", kept.query)),
            ("start", &(now - HOUR_NANOS).to_string()),
            ("end", &now.to_string()),
        ],
    );
    let json = ask(&client, &query).await?;
    let counted = series_sum(&json);
    if counted != spans as f64 {
        return Err(format!("{counted} spans are counted, {spans} are there").into());
    }
    Ok(())
}

/// An answer in JSON. A store that fails makes queries fail, openly. It does not fail for ever.
pub async fn ask(client: &Client, path: &str) -> std::result::Result<serde_json::Value, BoxError> {
    let mut tries = 0;
    loop {
        let answer = client.send(Request::get(path).body(Bytes::new())?).await?;
        let status = answer.status();
        if status == StatusCode::OK {
            return Ok(serde_json::from_slice(answer.body())?);
        }
        tries += 1;
        if status != StatusCode::SERVICE_UNAVAILABLE || tries > 600 {
            let text = String::from_utf8_lossy(answer.body());
            return Err(format!("{path}: {status}: {text}").into());
        }
        time::sleep(Duration::from_millis(50)).await;
    }
}

/// A server that is starting refuses connections for a while.
pub async fn connect(address: &str) -> Option<Client> {
    for _ in 0..200 {
        if let Ok(client) = Client::connect(address.parse().ok()?, Version::Http1).await {
            return Some(client);
        }
        time::sleep(Duration::from_millis(20)).await;
    }
    None
}

/// A server in a simulated world, a client, and what was acknowledged.
pub struct World {
    pub sim: Sim,
    config: &'static str,
    pub kept: Kept,
    /// I/O steps within which a crash under load comes.
    pub steps: u64,
    client: ProcessId,
    seed: u64,
    shards: usize,
    ledger: Rc<RefCell<Ledger>>,
    requests: Rc<RefCell<Requests>>,
}

impl World {
    pub fn new(config: &'static str, seed: u64, shards: usize) -> Self {
        let sim = Sim::new(seed).shards(shards).poll_budget(3_000_000);
        let client = sim.add_process("client", 1);
        // Every fourth world has large requests, so that segments fill up and new ones begin.
        let spans = if (seed / 4).is_multiple_of(4) { 120 } else { 8 };
        let shape = Shape {
            spans_per_request: spans,
            spans_per_trace: spans,
            attributes_per_span: 15,
        };
        Self {
            sim,
            config,
            kept: ALL,
            steps: 120,
            client,
            seed,
            shards,
            ledger: Rc::default(),
            requests: Rc::new(RefCell::new(Requests {
                generator: Generator::new(seed, shape),
                sent: Vec::new(),
            })),
        }
    }

    pub fn start_server(&self) -> Result {
        let (mut config, mut shards) = (self.config.to_owned(), self.shards);
        if shards == RESIZED {
            shards = [1, 2, 3, 4, 6, 17][self.sim.below(6) as usize];
            self.sim.set_shards(Sim::MAIN, shards);
            // A section that was planned before is then built in several passes.
            if self.sim.below(2) == 0 {
                config = config.replace("max_block_bytes: 60000", "max_block_bytes: 9000");
            }
        }
        let node = node(&config, self.seed, shards)?;
        self.sim
            .start(Sim::MAIN, move || run_shard(Arc::clone(&node)));
        Ok(())
    }

    /// Starts the server, and posts 2 to `spread + 1` requests or until it crashes at a random I/O step.
    fn post_until_crash(&self, spread: u64) -> Result {
        self.start_server()?;
        let (ledger, source) = (Rc::clone(&self.ledger), Rc::clone(&self.requests));
        let requests = 2 + self.sim.below(spread) as usize;
        self.sim.start(self.client, move || {
            post(Rc::clone(&ledger), Rc::clone(&source), requests)
        });
        self.sim
            .crash_at_io(Sim::MAIN, 1 + self.sim.below(self.steps));
        self.sim.run_until_ended(self.client)?;
        Ok(())
    }

    /// Posts until the server crashes at its k-th I/O step from now, or later.
    pub fn crash_under_load(&self) -> Result {
        self.post_until_crash(20)?;
        self.sim.crash(Sim::MAIN);
        Ok(())
    }

    /// Crashes while the log is recovered; there may be nothing to recover in so few steps.
    pub fn crash_in_recovery(&self) -> Result {
        self.start_server()?;
        self.sim.crash_at_io(Sim::MAIN, 1 + self.sim.below(40));
        self.sim.run_for(Duration::from_millis(200))?;
        self.sim.crash(Sim::MAIN);
        Ok(())
    }

    pub fn verify(&self) -> Result {
        self.verify_beside(&[])
    }

    /// As [`World::verify`], while others do something: each action after some time.
    pub fn verify_beside(&self, actions: &[&dyn Fn()]) -> Result {
        self.start_server()?;
        let (ledger, kept) = (Rc::clone(&self.ledger), self.kept);
        self.sim
            .start(self.client, move || check(Rc::clone(&ledger), kept));
        for action in actions {
            self.sim
                .run_for(Duration::from_millis(self.sim.below(1500)))?;
            action();
        }
        match self.sim.run_until_ended(self.client)? {
            Ended::Finished => {}
            Ended::Crashed => return Err("the client crashed".into()),
        }
        self.sim.crash(Sim::MAIN);
        Ok(())
    }

    /// Posts, lets blocks be made for a while, and crashes at some step between; the server may also live until the end.
    pub fn crash_while_flushing(&self) -> Result {
        self.post_until_crash(12)?;
        self.sim
            .run_for(Duration::from_millis(self.sim.below(600)))?;
        self.sim.crash(Sim::MAIN);
        Ok(())
    }

    /// Lets the server run without load, looks at what it has come to, then crashes it.
    pub fn run_quietly(&self, time: Duration, look: impl FnOnce() -> Result) -> Result {
        self.start_server()?;
        self.sim.run_for(time)?;
        look()?;
        self.sim.crash(Sim::MAIN);
        Ok(())
    }

    /// Acknowledged span ids by trace id, in hex, of traces that must stay.
    pub fn acknowledged(&self) -> Spans {
        let mut spans = self.ledger.borrow().acknowledged.clone();
        spans.retain(|trace, _| (self.kept.is_kept)(trace));
        spans
    }

    /// Span ids by trace id of everything that was sent, acknowledged or not.
    pub fn sent(&self) -> Spans {
        self.ledger.borrow().sent.clone()
    }

    /// Names of files in a folder of the server's disk.
    pub fn files(&self, folder: &str) -> Vec<String> {
        let disk = self.sim.durable(Sim::MAIN, SimDisk::new);
        disk.names(folder.as_ref())
    }

    pub fn acknowledged_spans(&self) -> usize {
        self.ledger.borrow().acknowledged_spans()
    }
}
