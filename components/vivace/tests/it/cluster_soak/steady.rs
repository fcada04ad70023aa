//! A steady load that is legal with default limits when it arrives, and far beyond them as a backlog. Each request is retried until it is
//! acknowledged, so the spans that must be there are known exactly.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::common::{self, Options, Result, Server, series_sum, with_params};
use crate::load::unix_nanos;
use crate::support::cluster::Cluster;

/// Of one span each, in one request a second.
const TRACES: u64 = 100;
const SECOND: Duration = Duration::from_secs(1);
/// Until a cluster that has all that it needs gives a whole answer.
const RECOVERY: Duration = Duration::from_secs(180);

pub struct Steady {
    face: Server,
    /// Spans are numbered from 0. All below this were acknowledged, and those of one more request may be there.
    acknowledged: AtomicU64,
    stop: AtomicBool,
    /// Held while a request is under way.
    sending: Mutex<()>,
    wrong: Mutex<Vec<String>>,
    whole: AtomicU64,
    others: AtomicU64,
}

impl Steady {
    /// Runs `troubles` under this load. No whole answer may be wrong meanwhile, and in the end each span is there once.
    pub fn run(
        cluster: &mut Cluster,
        troubles: impl FnOnce(&mut Cluster, &Self) -> Result,
    ) -> Result {
        let mut face = Server::prepare(Options::default())?;
        (face.http, face.otlp_http) = (cluster.face.http, cluster.face.otlp_http);
        let steady = Self {
            face,
            acknowledged: AtomicU64::default(),
            stop: AtomicBool::default(),
            sending: Mutex::default(),
            wrong: Mutex::default(),
            whole: AtomicU64::default(),
            others: AtomicU64::default(),
        };
        let outcome = std::thread::scope(|scope| {
            scope.spawn(|| steady.write());
            scope.spawn(|| steady.read());
            let outcome = troubles(cluster, &steady).and_then(|()| {
                steady.paused(|| {
                    steady.verify()?;
                    cluster.wait_for_blocks()?;
                    std::thread::sleep(5 * SECOND);
                    steady.verify()
                })
            });
            steady.stop.store(true, SeqCst);
            outcome
        });
        let wrong = steady.wrong.lock().unwrap().clone();
        println!(
            "{:?} spans acknowledged; {:?} whole answers, {:?} partial or refused, {} wrong",
            steady.acknowledged,
            steady.whole,
            steady.others,
            wrong.len()
        );
        outcome.map_err(|error| format!("{error}\n{wrong:#?}\n{}", cluster.logs()))?;
        assert!(wrong.is_empty(), "{wrong:#?}\n{}", cluster.logs());
        Ok(())
    }

    /// Does something between two requests.
    pub fn paused<T>(&self, work: impl FnOnce() -> T) -> T {
        let _sending = self.sending.lock().unwrap();
        work()
    }

    /// Waits for a whole answer that has each acknowledged span once.
    pub fn verify(&self) -> Result {
        let began = Instant::now();
        loop {
            match self.check() {
                Ok(None) => return Ok(()),
                Ok(Some(wrong)) => return Err(wrong.into()),
                Err(error) if began.elapsed() > RECOVERY => return Err(error),
                Err(_) => std::thread::sleep(SECOND),
            }
        }
    }

    fn write(&self) {
        let url = format!("http://127.0.0.1:{}/v1/traces", self.face.otlp_http);
        while !self.stop.load(SeqCst) {
            self.paused(|| {
                let body = request(self.acknowledged.load(SeqCst));
                while !self.stop.load(SeqCst) {
                    let post = common::agent()
                        .post(&url)
                        .header("content-type", "application/json");
                    if post
                        .send(body.as_bytes())
                        .is_ok_and(|answer| answer.status() == 200)
                    {
                        self.acknowledged.fetch_add(TRACES, SeqCst);
                        return;
                    }
                    std::thread::sleep(SECOND);
                }
            });
            std::thread::sleep(SECOND);
        }
    }

    fn read(&self) {
        while !self.stop.load(SeqCst) {
            std::thread::sleep(3 * SECOND);
            match self.check() {
                Ok(None) => drop(self.whole.fetch_add(1, SeqCst)),
                Ok(Some(wrong)) => self.wrong.lock().unwrap().push(wrong),
                Err(_) => drop(self.others.fetch_add(1, SeqCst)),
            }
        }
    }

    /// Count and sum of the numbers of what was acknowledged: a span that is lost can't make up for one that is doubled. An error: the answer
    /// is not whole.
    fn check(&self) -> Result<Option<String>> {
        let spans = self.acknowledged.load(SeqCst);
        for (function, right) in [
            ("count_over_time()", spans),
            (
                "sum_over_time(span.number)",
                spans * spans.saturating_sub(1) / 2,
            ),
        ] {
            let now = unix_nanos() / 1_000_000_000;
            let (start, end) = ((now - 7200).to_string(), (now + 60).to_string());
            let query = format!("{{ span.number < {spans} }} | {function}");
            let params = [("q", &*query), ("start", &start), ("end", &end)];
            let answer = self.face.get(&with_params("/api/metrics/query", &params))?;
            let json = answer.json().unwrap_or_default();
            if answer.status != 200 || json["status"] == "PARTIAL" {
                return Err(format!("{}: {}", answer.status, answer.text()).into());
            }
            let found = series_sum(&json);
            if found != right as f64 {
                return Ok(Some(format!("at {now}, {query} is {found}, not {right}")));
            }
        }
        Ok(None)
    }
}

fn request(first: u64) -> String {
    let now = unix_nanos();
    let spans = (first..first + TRACES).map(|number| {
        let id = (number + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        json!({"traceId": format!("{id:016x}{now:016x}"), "spanId": format!("{id:016x}"), "name": "steady",
            "startTimeUnixNano": now.to_string(), "endTimeUnixNano": (now + 1000).to_string(),
            "attributes": [{"key": "number", "value": {"intValue": number.to_string()}}]})
    });
    let spans: Vec<_> = spans.collect();
    let service =
        json!({"attributes": [{"key": "service.name", "value": {"stringValue": "steady"}}]});
    json!({"resourceSpans": [{"resource": service, "scopeSpans": [{"spans": spans}]}]}).to_string()
}
