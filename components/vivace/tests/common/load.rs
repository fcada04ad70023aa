//! Load whose spans are remembered: what was sent, and what of it was acknowledged.

#![allow(dead_code, reason = "the executables `it` and `sim` each use a part")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message as _;
use vivace_bench::data::{Generator, Shape};
use vivace_testkit::eventually;

use crate::common::{Error, Result, Server, WAIT_MAX, agent, answer, base64_to_hex, hex, list};

/// Requests of one client among many.
pub const SHAPE: Shape = Shape {
    spans_per_request: 100,
    spans_per_trace: 20,
    attributes_per_span: 5,
};
/// Between the requests of a client.
pub const PAUSE: Duration = Duration::from_millis(100);

/// Span ids by trace id, both in hex.
pub type Spans = BTreeMap<String, BTreeSet<String>>;

#[derive(Debug, Default, Clone)]
pub struct Ledger {
    pub sent: Spans,
    pub acknowledged: Spans,
    pub refused_requests: usize,
}

impl Ledger {
    pub fn merge(&mut self, other: Ledger) {
        for (into, from) in [
            (&mut self.sent, other.sent),
            (&mut self.acknowledged, other.acknowledged),
        ] {
            for (trace, spans) in from {
                into.entry(trace).or_default().extend(spans);
            }
        }
        self.refused_requests += other.refused_requests;
    }

    pub fn acknowledged_spans(&self) -> usize {
        self.acknowledged.values().map(BTreeSet::len).sum()
    }
}

/// Span ids by trace id of an encoded request.
pub fn spans_of(body: &[u8]) -> Result<Spans> {
    let mut spans = Spans::new();
    let request = ExportTraceServiceRequest::decode(body)?;
    for span in request
        .resource_spans
        .iter()
        .flat_map(|r| &r.scope_spans)
        .flat_map(|s| &s.spans)
    {
        spans
            .entry(hex(&span.trace_id))
            .or_default()
            .insert(hex(&span.span_id));
    }
    Ok(spans)
}

pub fn unix_nanos() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_nanos() as u64)
}

/// Posts requests from `clients` threads until told to stop.
pub struct Load {
    stop: Arc<AtomicBool>,
    /// Spans, of all clients.
    acknowledged: Arc<AtomicUsize>,
    threads: Vec<JoinHandle<Result<Ledger>>>,
}

impl Load {
    pub fn start(server: &Server, clients: usize, seed: u64, shape: Shape) -> Self {
        Self::with_pause(server, clients, seed, shape, Duration::ZERO)
    }

    /// Each client rests after each request: for tests that are about time rather than quantity.
    pub fn with_pause(
        server: &Server,
        clients: usize,
        seed: u64,
        shape: Shape,
        pause: Duration,
    ) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let acknowledged = Arc::new(AtomicUsize::new(0));
        let url = format!("http://127.0.0.1:{}/v1/traces", server.otlp_http);
        let threads = (0..clients as u64)
            .map(|client| {
                let (stop, acknowledged, url) = (stop.clone(), acknowledged.clone(), url.clone());
                std::thread::spawn(move || {
                    let seed = seed << 8 | client;
                    run(&url, (seed, shape), pause, &stop, &acknowledged)
                })
            })
            .collect();
        Self {
            stop,
            acknowledged,
            threads,
        }
    }

    /// Waits for the first request that is acknowledged.
    pub fn wait_for_answer(&self) -> Result {
        self.wait_for_spans(1)
    }

    /// Waits until so many spans have been acknowledged since the start.
    pub fn wait_for_spans(&self, spans: usize) -> Result {
        let so_far = || self.acknowledged.load(Ordering::Relaxed);
        eventually(WAIT_MAX, || Ok(so_far() >= spans))
            .map_err(|error| format!("{} of {spans} spans acknowledged: {error}", so_far()).into())
    }

    /// Waits until so many spans more have been acknowledged.
    pub fn wait_for_more_spans(&self, spans: usize) -> Result {
        self.wait_for_spans(self.acknowledged.load(Ordering::Relaxed) + spans)
    }

    pub fn stop(self) -> Result<Ledger> {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = Ledger::default();
        for thread in self.threads {
            all.merge(thread.join().map_err(|_| "a load thread panicked")??);
        }
        Ok(all)
    }
}

fn run(
    url: &str,
    (seed, shape): (u64, Shape),
    pause: Duration,
    stop: &AtomicBool,
    acknowledged: &AtomicUsize,
) -> Result<Ledger> {
    let agent = agent();
    let mut generator = Generator::new(seed, shape);
    let mut ledger = Ledger::default();
    while !stop.load(Ordering::Relaxed) {
        let request = generator.next_request(unix_nanos());
        let mut one = Ledger {
            sent: spans_of(&request.body)?,
            ..Ledger::default()
        };
        let response = agent
            .post(url)
            .header("content-type", "application/x-protobuf")
            .send(&request.body[..])
            .map_err(Error::from)
            .and_then(answer);
        match response {
            Ok(answer) if answer.status == 200 => {
                assert!(answer.body.is_empty(), "partial success: {}", answer.text());
                one.acknowledged = one.sent.clone();
                acknowledged.fetch_add(one.acknowledged_spans(), Ordering::Relaxed);
            }
            Ok(_) | Err(_) => {
                one.refused_requests = 1;
                std::thread::sleep(std::time::Duration::from_millis(5));
            }
        }
        ledger.merge(one);
        std::thread::sleep(pause);
    }
    Ok(ledger)
}

/// Span ids (hex) of a v2 answer, in its order. A partial answer is an error.
pub fn span_ids_of(json: &serde_json::Value) -> Result<Vec<String>> {
    if !json["status"].is_null() {
        return Err(format!("partial: {}", json["message"]).into());
    }
    let mut ids = Vec::new();
    for resource in list(&json["trace"]["resourceSpans"]) {
        for scope in list(&resource["scopeSpans"]) {
            for span in list(&scope["spans"]) {
                ids.push(base64_to_hex(span["spanId"].as_str().unwrap_or_default()));
            }
        }
    }
    Ok(ids)
}

/// ACK and ONCE for one trace: every acknowledged span is there, nothing twice, nothing that was never sent.
pub fn found_is_right(
    trace: &str,
    sent: &BTreeSet<String>,
    acknowledged: Option<&BTreeSet<String>>,
    found: &[String],
) -> Result {
    let unique: BTreeSet<String> = found.iter().cloned().collect();
    if unique.len() != found.len() {
        return Err(format!("trace {trace}: a span is there twice: {found:?}").into());
    }
    if let Some(stranger) = unique.difference(sent).next() {
        return Err(format!("trace {trace}: span {stranger} was never sent").into());
    }
    let lost = acknowledged.map_or(0, |acknowledged| acknowledged.difference(&unique).count());
    if lost > 0 {
        return Err(format!("trace {trace}: {lost} acknowledged spans are lost").into());
    }
    Ok(())
}

/// [`found_is_right`] for every trace of a ledger.
pub fn check(server: &Server, ledger: &Ledger) -> Result {
    // A lookup in a cluster mostly waits for other processes.
    const CLIENTS: usize = 8;
    let client = |number| -> Result {
        for (trace, sent) in ledger.sent.iter().skip(number).step_by(CLIENTS) {
            let found = server.span_ids(trace)?;
            found_is_right(trace, sent, ledger.acknowledged.get(trace), &found)?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let start = |number| scope.spawn(move || client(number).map_err(|error| error.to_string()));
        let mut clients = Vec::from_iter((0..CLIENTS).map(start)).into_iter();
        clients.try_for_each(|client| Ok(client.join().map_err(|_| "a client has panicked")??))
    })
}
