//! The vulture's counters, and the listener that serves them.

use std::convert::Infallible;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use futures_util::StreamExt;
use http::{Request, Response, StatusCode};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use prometheus::{IntCounter, IntCounterVec, Opts, Registry, TEXT_FORMAT, TextEncoder};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use super::checks::ERRORS;
use crate::limits::{SCRAPE_TIMEOUT, SCRAPES};

pub struct Metrics {
    registry: Registry,
    pub checks: IntCounter,
    pub failed_checks: IntCounterVec,
    pub failed_requests: IntCounter,
    pub written: IntCounter,
}

impl Metrics {
    pub fn new() -> prometheus::Result<Self> {
        let registry = Registry::new();
        let counter = |name: &str, help: &str| {
            let counter = IntCounter::new(name, help)?;
            registry
                .register(Box::new(counter.clone()))
                .map(|()| counter)
        };
        let options = Opts::new(
            "tempo_vulture_trace_error_total",
            "Checks that failed, by the kind of failure.",
        );
        let failed_checks = IntCounterVec::new(options, &["error"])?;
        registry.register(Box::new(failed_checks.clone()))?;
        // `rate` misses the first increment of a series that does not start at 0.
        for error in ERRORS {
            failed_checks.with_label_values(&[error]);
        }
        Ok(Self {
            checks: counter(
                "tempo_vulture_trace_total",
                "Checks of a trace: lookups, searches and metrics queries.",
            )?,
            failed_requests: counter(
                "tempo_vulture_error_total",
                "Writes and queries that failed.",
            )?,
            written: counter(
                "vivace_vulture_traces_written_total",
                "Traces that the server has acknowledged in full.",
            )?,
            failed_checks,
            registry,
        })
    }

    /// Never returns.
    pub async fn serve(&self, listener: TcpListener, path: &str) {
        let accepted = futures_util::stream::repeat(()).then(|()| listener.accept());
        let served = accepted.for_each_concurrent(SCRAPES, async |accepted| {
            let Ok((stream, _)) = accepted else {
                return sleep(Duration::from_millis(100)).await;
            };
            let service = service_fn(|request| {
                std::future::ready(Ok::<_, Infallible>(self.respond(&request, path)))
            });
            let connection = http1::Builder::new()
                .keep_alive(false)
                .serve_connection(TokioIo::new(stream), service);
            // A scraper reports its own failures.
            let _ = timeout(SCRAPE_TIMEOUT, connection).await;
        });
        served.await;
    }

    fn respond<B>(&self, request: &Request<B>, path: &str) -> Response<String> {
        let (status, body) = match TextEncoder::new().encode_to_string(&self.registry.gather()) {
            _ if request.uri().path() != path => (
                StatusCode::NOT_FOUND,
                format!("the metrics are at {path}\n"),
            ),
            Ok(text) => (StatusCode::OK, text),
            Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
        };
        let mut response = Response::new(body);
        *response.status_mut() = status;
        response.headers_mut().insert(
            http::header::CONTENT_TYPE,
            http::HeaderValue::from_static(TEXT_FORMAT),
        );
        response
    }
}

/// `:PORT` means all interfaces.
pub async fn listen(address: &str) -> Result<TcpListener, String> {
    let listener = match address.strip_prefix(':').and_then(|port| port.parse().ok()) {
        Some(port) => match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
            Err(_) => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
            bound => bound,
        },
        None => TcpListener::bind(address).await,
    };
    listener.map_err(|error| {
        format!("failed to listen on {address} (--prometheus-listen-address): {error}")
    })
}
