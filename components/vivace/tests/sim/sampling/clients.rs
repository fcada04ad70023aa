//! What the clients of a world of sampling do: send, look up, query, change policies, redact.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http::request::Builder;
use http::{Request, StatusCode};
use serde_json::Value;
use vivace_backend_scheduler::Criteria;
use vivace_shards::http::client::{Client, Version};
use vivace_shards::shutdown::Signal;
use vivace_shards::time::{Instant, sleep, timeout, unix_nanos};
use vivace_shards::{grpc, rand};

use super::books::{Books, Kind, PLAIN, SAMPLED, span_number};
use super::oracle::{Pending, Stored};
use super::receiver::Receiver;
use crate::cluster_clients::{FRONTEND, RECEIVER};
use crate::common::{Result, hex, list, with_params};
use crate::load::span_ids_of;

const API: &str = "/adaptive-traces/api/v1";
/// For an answer, and for a world without faults to do what it is asked.
const ANSWER_MOST: Duration = Duration::from_secs(60);
const RECOVERY_MOST: Duration = Duration::from_secs(300);
const RETRY: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct Clients {
    pub books: Rc<RefCell<Books>>,
    /// Processes that take spans.
    pub gateways: u64,
    /// Where kept spans go. None: they are stored, and queries find them.
    pub receiver: Option<Rc<Receiver>>,
}

/// A whole answer, or why there is none for now.
type Heard<T> = std::result::Result<T, String>;

/// None: nobody has answered.
pub async fn exchange(port: u16, tenant: &str, to: Builder, body: Bytes) -> Option<(u16, Bytes)> {
    let request = to.header("x-scope-orgid", tenant).body(body).ok()?;
    let exchange = async {
        let address = ([127, 0, 0, 1], port).into();
        let client = Client::connect(address, Version::Http1).await.ok()?;
        let answer = client.send(request).await.ok()?;
        Some((answer.status().as_u16(), answer.into_body()))
    };
    timeout(ANSWER_MOST, exchange).await.ok()?
}

/// Null stands for 404.
pub async fn get(tenant: &str, path: &str) -> Result<Heard<Value>> {
    let Some((status, body)) = exchange(FRONTEND, tenant, Request::get(path), Bytes::new()).await
    else {
        return Ok(Err(format!("{path}: no answer")));
    };
    let text = || format!("{path}: {status}: {}", String::from_utf8_lossy(&body));
    match status {
        200 => {
            let json: Value = serde_json::from_slice(&body)?;
            let is_partial = json["status"] == "PARTIAL";
            Ok(if is_partial { Err(text()) } else { Ok(json) })
        }
        404 => Ok(Ok(Value::Null)),
        429 | 503 | 504 => Ok(Err(text())),
        // As Tempo answers when live stores lag.
        500 if text().contains("cannot guarantee complete results") => Ok(Err(text())),
        _ => Err(text().into()),
    }
}

/// Tries until nothing is pending.
async fn eventually(attempt: impl AsyncFn() -> Result<Pending>) -> Result {
    let began = Instant::now();
    while let Some(why) = attempt().await? {
        if began.elapsed() > RECOVERY_MOST {
            return Err(format!("after {RECOVERY_MOST:?}: {why}").into());
        }
        sleep(RETRY + began.elapsed() / 4).await;
    }
    Ok(())
}

/// `port`: of a query frontend.
pub async fn store_policies(port: u16, tenant: &str, set: String) -> Result {
    eventually(async || {
        let put = Request::put(format!("{API}/policy-set")).header("if-match", "*");
        match exchange(port, tenant, put, set.clone().into()).await {
            Some((200, _)) => Ok(None),
            refused @ (None | Some((503, _))) => Ok(Some(format!("{refused:?}"))),
            Some(other) => Err(format!("the policies were refused: {other:?}").into()),
        }
    })
    .await
}

/// The status, if anybody has answered.
pub async fn try_pin(trace: [u8; 16]) -> Option<u16> {
    let post = Request::post(format!("{API}/decisions/{}/pin", hex(&trace)));
    let answer = exchange(FRONTEND, SAMPLED, post, Bytes::new()).await;
    answer.map(|(status, _)| status)
}

/// Retries until a sampler answers.
pub async fn pin(trace: [u8; 16], expected: u16) -> Result {
    eventually(async || match try_pin(trace).await {
        Some(status) if status == expected => Ok(None),
        refused @ (None | Some(503)) => Ok(Some(format!("{refused:?}"))),
        Some(other) => Err(format!("a pin got {other} instead of {expected}").into()),
    })
    .await
}

/// Returns the id of the redaction. `port`: of the backend scheduler's gRPC server.
pub async fn redact(port: u16, traces: Vec<[u8; 16]>) -> Result<String> {
    let http = Client::connect(([127, 0, 0, 1], port).into(), Version::Http2).await?;
    let connection = grpc::client::Client::new(http);
    let scheduler =
        vivace_backend_scheduler::grpc::SchedulerGrpcClient::new(connection, ANSWER_MOST);
    let criteria = Criteria::TraceIds(traces);
    let began = Instant::now();
    loop {
        match scheduler.redact(SAMPLED, &criteria, false).await {
            // After a crash the scheduler waits for its lease.
            Err(status)
                if status.code == grpc::Code::Unavailable && began.elapsed() < RECOVERY_MOST =>
            {
                sleep(RETRY).await
            }
            submitted => return Ok(submitted?.batch),
        }
    }
}

impl Clients {
    /// Sends a request once. True: it was acknowledged.
    async fn send(&self, request: usize) -> Result<bool> {
        let (tenant, body) = self.books.borrow_mut().sending(request);
        let post = Request::post("/v1/traces").header("content-type", "application/x-protobuf");
        let port = RECEIVER + rand::below(self.gateways) as u16;
        let answer = exchange(port, tenant, post, body).await;
        let mut books = self.books.borrow_mut();
        match answer {
            Some((200, body)) if body.is_empty() => {
                (books.requests[request].acknowledged).get_or_insert(Instant::now());
                return Ok(true);
            }
            Some((429 | 503, _)) => books.refused += 1,
            Some((status, body)) => {
                return Err(format!("{}: {body:?}", StatusCode::from_u16(status)?).into());
            }
            None => {}
        }
        Ok(false)
    }

    /// Sends a span until it is acknowledged.
    pub async fn deliver(&self, trace: usize, kind: Kind) -> Result {
        let request = self.books.borrow_mut().request(&[(trace, kind)]);
        self.deliver_request(request).await
    }

    /// Sends a request until it is acknowledged, also if it has been before.
    pub async fn deliver_request(&self, request: usize) -> Result {
        let refused = || format!("request {request} is still refused");
        eventually(async || Ok((!self.send(request).await?).then(refused))).await
    }

    /// Each has one ordinary span.
    pub async fn deliver_new_traces(&self, traces: usize) -> Result {
        for _ in 0..traces {
            let trace = self.books.borrow_mut().begin(SAMPLED, |_| true);
            self.deliver(trace, Kind::Ordinary).await?;
        }
        Ok(())
    }

    /// An unsampled query counts each span once. All requests have to be acknowledged, and recent.
    pub async fn verify_unsampled(&self) -> Result {
        eventually(async || {
            let now = unix_nanos() / 1_000_000_000;
            let (start, end) = ((now - 3600).to_string(), now.to_string());
            let query = "{ } | count_over_time() with(unsampled=true)";
            let params = [("q", query), ("start", &start), ("end", &end)];
            let json = match get(SAMPLED, &with_params("/api/metrics/query", &params)).await? {
                Ok(json) => json,
                Err(why) => return Ok(Some(why)),
            };
            let books = self.books.borrow();
            let traces = books.traces.iter().filter(|trace| trace.tenant == SAMPLED);
            let sent: usize = traces.map(|trace| trace.spans.len()).sum();
            match json["series"][0]["value"].as_f64() == Some(sent as f64) {
                true => Ok(None),
                false => Err(format!("{sent} spans were sent, but the count is {json}").into()),
            }
        })
        .await
    }

    /// Sends until told to stop, and at once looks up some of what is acknowledged.
    pub async fn write(&self, stop: &Signal) -> Result {
        while timeout(Duration::from_millis(rand::below(2000)), stop.wait())
            .await
            .is_err()
        {
            let request = self.books.borrow_mut().any_request();
            if self.send(request).await? && rand::below(3) == 0 {
                let span = self.books.borrow().requests[request].spans.start;
                let trace = self.books.borrow().spans[span].trace;
                self.look_up(trace).await?;
            }
        }
        Ok(())
    }

    /// A whole answer has what was acknowledged before the question, kept or not. Without queriers only the sampler is asked.
    pub async fn look_up(&self, trace: usize) -> Result<Pending> {
        let (tenant, id, before) = {
            let books = self.books.borrow();
            let own = &books.traces[trace];
            (own.tenant, hex(&own.id), books.fate(trace).findable())
        };
        let path = match self.receiver {
            Some(_) => format!("{API}/decisions/{id}"),
            None => format!("/api/v2/traces/{id}"),
        };
        let json = match get(tenant, &path).await? {
            Ok(json) => json,
            Err(why) => return Ok(Some(why)),
        };
        self.books.borrow_mut().whole_lookups += 1;
        let books = self.books.borrow();
        let fate = books.fate(trace);
        // Kafka may have lost some meanwhile.
        let mut needed = fate.findable();
        needed.retain(|span| before.contains(span));
        let is_right = if self.receiver.is_some() {
            !json.is_null() || needed.is_empty() || !fate.is_known()
        } else {
            let found = span_ids_of(&json)?;
            let numbers: Result<BTreeSet<_>> = found.iter().map(|id| number_of(id)).collect();
            let (numbers, own) = (numbers?, &books.traces[trace].spans);
            numbers.len() == found.len()
                && needed.iter().all(|span| numbers.contains(span))
                && (numbers.iter()).all(|at| own.contains(at) && !books.spans[*at].is_redacted)
        };
        match is_right {
            true => Ok(None),
            false => Err(format!(
                "at {:?} {path} has to have {needed:?}, but is {json}: {}",
                Instant::now(),
                fate.describe(&Stored::new())
            )
            .into()),
        }
    }

    /// A lookup that is whole.
    pub async fn find(&self, trace: usize) -> Result {
        eventually(async || self.look_up(trace).await).await
    }

    /// What a whole search finds is not behind. Returns whether it was whole.
    pub async fn search_once(&self) -> Result<bool> {
        Ok(self.search(Duration::ZERO).await?.is_ok())
    }

    /// A complete search may lack only the spans of the last `delay`.
    pub async fn search(&self, delay: Duration) -> Result<Heard<()>> {
        let horizon = Instant::now() - delay;
        let stored = match stored().await? {
            Ok(stored) => stored,
            Err(why) => return Ok(Err(why)),
        };
        match self.books.borrow().judge_until(horizon, &stored, true)? {
            None => Ok(Ok(())),
            Some(why) => Err(format!("a search is not partial, but {why}").into()),
        }
    }

    /// Waits until what is stored and what samplers say is right. Returns what is stored.
    pub async fn verify(&self) -> Result<Stored> {
        let last = RefCell::default();
        eventually(async || {
            let stored = match &self.receiver {
                Some(receiver) => receiver.stored.borrow().clone(),
                None => match stored().await? {
                    Ok(stored) => stored,
                    Err(why) => return Ok(Some(why)),
                },
            };
            let pending = (self.books.borrow()).judge(&stored, self.receiver.is_none())?;
            last.replace(stored);
            match pending {
                None => self.verify_decisions().await,
                pending => Ok(pending),
            }
        })
        .await?;
        Ok(last.take())
    }

    async fn verify_decisions(&self) -> Result<Pending> {
        let traces = self.books.borrow().traces.len();
        for trace in 0..traces {
            let id = {
                let books = self.books.borrow();
                if books.traces[trace].round < books.round || !books.fate(trace).is_known() {
                    continue;
                }
                hex(&books.traces[trace].id)
            };
            let pending = match get(SAMPLED, &format!("{API}/decisions/{id}")).await? {
                Ok(decision) => self.books.borrow().fate(trace).agrees(&decision)?,
                Err(why) => Some(why),
            };
            if pending.is_some() {
                return Ok(pending);
            }
        }
        Ok(None)
    }
}

fn number_of(span_id: &str) -> Result<usize> {
    Ok(span_number(u64::from_str_radix(span_id, 16)?.to_be_bytes()))
}

/// The value of each span in a metrics query, by its number.
async fn counts(tenant: &str, hint: &str) -> Result<Heard<BTreeMap<usize, f64>>> {
    let now = unix_nanos() / 1_000_000_000;
    let query = format!("{{ }} | count_over_time() by (name) {hint}");
    let (start, end) = ((now - 3600).to_string(), now.to_string());
    let params = [("q", &*query), ("start", &start), ("end", &end)];
    let json = match get(tenant, &with_params("/api/metrics/query", &params)).await? {
        Ok(json) => json,
        Err(why) => return Ok(Err(why)),
    };
    let mut counts = BTreeMap::new();
    for series in list(&json["series"]) {
        if let Some(name) = series["labels"][0]["value"]["stringValue"].as_str() {
            counts.insert(name.parse()?, series["value"].as_f64().unwrap_or(0.0));
        }
    }
    Ok(Ok(counts))
}

/// The spans that a search finds, with their weights in metrics. Counts without weights have to agree with it.
async fn stored() -> Result<Heard<Stored>> {
    let now = unix_nanos() / 1_000_000_000;
    let (start, end) = ((now - 3600).to_string(), now.to_string());
    let params = [
        ("q", "{ }"),
        ("start", &start),
        ("end", &end),
        ("limit", "10000"),
        ("spss", "100"),
    ];
    let mut all = Stored::new();
    for tenant in [SAMPLED, PLAIN] {
        let found = get(tenant, &with_params("/api/search", &params)).await?;
        let weights = counts(tenant, "").await?;
        let copies = counts(tenant, "with(extrapolate=false)").await?;
        let (found, weights, copies) = match (found, weights, copies) {
            (Ok(found), Ok(weights), Ok(copies)) => (found, weights, copies),
            (Err(why), ..) | (_, Err(why), _) | (.., Err(why)) => return Ok(Err(why)),
        };
        let mut stored = Stored::new();
        let sets = (list(&found["traces"]).iter()).flat_map(|trace| list(&trace["spanSets"]));
        for span in sets.flat_map(|set| list(&set["spans"])) {
            let number = number_of(span["spanID"].as_str().unwrap_or_default())?;
            let own = stored.entry(number).or_default();
            own.copies += 1;
            own.weight = weights.get(&number).copied().unwrap_or(0.0);
        }
        if let Some((number, copies)) = copies.iter().find(|(_, copies)| **copies > 1.0) {
            return Err(format!("span {number} is counted {copies} times").into());
        }
        if !copies.keys().eq(stored.keys()) {
            return Ok(Err(format!("{copies:?} are counted, {stored:?} are found")));
        }
        all.extend(stored);
    }
    Ok(Ok(all))
}
