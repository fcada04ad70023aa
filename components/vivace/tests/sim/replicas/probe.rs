//! A client behind a load balancer, with a tenant that is not sampled: it writes a span, counts all, and notes each request that fails.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http::request::Builder;
use vivace_shards::http::client::{Client, Version};
use vivace_shards::rand;
use vivace_shards::shutdown::Signal;
use vivace_shards::time::{Instant, sleep, timeout, unix_nanos};

use crate::cluster_clients::{FRONTEND, RECEIVER};
use crate::common::{Result, series_sum, with_params};
use crate::sampling::books::{Books, Kind, SAMPLED};

const TENANT: &str = "probe";
const SECOND: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const ATTEMPTS: usize = 20;

/// Its gRPC port is the next one.
pub fn http_port(replica: u16) -> u16 {
    FRONTEND + 10 * replica
}

/// Status 0: no answer.
pub async fn exchange(port: u16, to: Builder, body: Bytes, patience: Duration) -> (u16, String) {
    let exchange = async {
        let request = to.body(body).ok()?;
        let client = Client::connect(([127, 0, 0, 1], port).into(), Version::Http1).await;
        let answer = client.ok()?.send(request).await.ok()?;
        let text = String::from_utf8_lossy(answer.body()).into_owned();
        Some((answer.status().as_u16(), text))
    };
    let answer = timeout(patience, exchange).await;
    answer.ok().flatten().unwrap_or_default()
}

pub async fn get(port: u16, path: &str) -> (u16, String) {
    exchange(port, Request::get(path), Bytes::new(), SECOND).await
}

/// A replica that was ready a moment ago, as a load balancer knows it.
async fn any_ready() -> Result<u16> {
    let first = rand::below(3) as u16;
    for replica in (first..first + 3).map(|number| number % 3) {
        if get(http_port(replica), "/ready").await.0 == 200 {
            sleep(Duration::from_millis(rand::below(500))).await;
            return Ok(replica);
        }
    }
    Err("no replica is ready".into())
}

#[derive(Default)]
pub struct Probe {
    books: RefCell<Books>,
    /// Between two spans.
    pub pause: Cell<Duration>,
    pub failures: RefCell<Vec<(Instant, String)>>,
    /// Complete answers, each of which had every span once.
    pub counts: Cell<usize>,
}

impl Probe {
    pub async fn run(&self, stop: &Signal) -> Result {
        while timeout(self.pause.get(), stop.wait()).await.is_err() {
            self.write().await?;
            self.count(http_port(any_ready().await?)).await?;
        }
        Ok(())
    }

    fn fail(&self, why: String) {
        self.failures.borrow_mut().push((Instant::now(), why));
    }

    async fn write(&self) -> Result {
        let body = {
            let mut books = self.books.borrow_mut();
            let trace = books.begin(TENANT, |_| true);
            let request = books.request(&[(trace, Kind::Ordinary)]);
            books.sending(request).1
        };
        for _ in 0..ATTEMPTS {
            let post = Request::post("/v1/traces").header("content-type", "application/x-protobuf");
            let post = post.header("x-scope-orgid", TENANT);
            let port = RECEIVER + any_ready().await?;
            match exchange(port, post, body.clone(), REQUEST_TIMEOUT).await {
                (200, _) => return Ok(()),
                refused => self.fail(format!("a write to {port}: {refused:?}")),
            }
        }
        Err(format!("writes do not go on: {:?}", self.failures.borrow()).into())
    }

    /// An answer that is not partial has to be exact.
    pub async fn count(&self, port: u16) -> Result {
        let (status, text) = count(port, TENANT).await;
        if status != 200 || text.contains("PARTIAL") {
            self.fail(format!("a query of {port}: {status}: {text}"));
            return Ok(());
        }
        let counted = series_sum(&serde_json::from_str(&text)?);
        let sent = self.books.borrow().spans.len();
        if counted != sent as f64 {
            return Err(format!("{port} counts {counted} of {sent} spans").into());
        }
        self.counts.update(|counts| counts + 1);
        Ok(())
    }
}

/// Sends a span that nobody counts. Returns the status.
pub async fn write_to_other_tenant(replica: u16) -> u16 {
    let mut books = Books::default();
    let trace = books.begin("other", |_| true);
    let request = books.request(&[(trace, Kind::Ordinary)]);
    let post = Request::post("/v1/traces").header("content-type", "application/x-protobuf");
    let post = post.header("x-scope-orgid", "other");
    let body = books.sending(request).1;
    exchange(RECEIVER + replica, post, body, 2 * REQUEST_TIMEOUT)
        .await
        .0
}

/// The stored spans of the sampled tenant.
pub async fn count_sampled(port: u16) -> Result<f64> {
    let (status, text) = count(port, SAMPLED).await;
    match status {
        200 => Ok(series_sum(&serde_json::from_str(&text)?)),
        _ => Err(text.into()),
    }
}

/// Fails unless the first query after a replica has become ready gets a complete answer.
pub async fn count_when_ready(port: u16) -> Result {
    while get(port, "/ready").await.0 != 200 {
        sleep(SECOND / 10).await;
    }
    match count(port, TENANT).await {
        (200, text) if !text.contains("PARTIAL") => Ok(()),
        answer => Err(format!("{answer:?}").into()),
    }
}

/// Of the last two hours.
async fn count(port: u16, tenant: &str) -> (u16, String) {
    let end = unix_nanos() / 1_000_000_000;
    let (start, end) = ((end - 7200).to_string(), end.to_string());
    let query = "{ } | count_over_time() with(extrapolate=false)";
    let params = [("q", query), ("start", &start), ("end", &end)];
    let get = Request::get(with_params("/api/metrics/query", &params));
    let get = get.header("x-scope-orgid", tenant);
    exchange(port, get, Bytes::new(), REQUEST_TIMEOUT).await
}
