//! The exporter of a shard: proxies requests, and exports kept spans.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use tokio::sync::Semaphore;
use vivace_boxed::boxed;
use vivace_limits::Throttle;
use vivace_model::{SpanBatch, View};
use vivace_protocol::otlp::{RefusalKind, write_request};
use vivace_shards::breathe;
use vivace_shards::grpc::Code;
use vivace_shards::memory::{Kind, charge};
use vivace_shards::time::{Instant, timeout};

use crate::limits::{
    IN_FLIGHT_BYTES, IN_FLIGHT_REQUESTS, LOG_LINES_PER_SECOND, SMALL_REQUEST_BYTES,
};
use crate::metrics::{Dropped, Metrics};
use crate::outcome::{ExportError, Exported, Failure, Outcome};
use crate::parts::{self, Part, Parts, Unfinished};
use crate::settings::{ExporterSettings, NO_METRICS, SAMPLED, TENANT};
use crate::transport::Transport;

const TRUE: HeaderValue = HeaderValue::from_static("true");

/// The OTLP client of one shard. Clones share connections and limits.
#[derive(Clone)]
pub struct Exporter(Rc<Inner>);

struct Inner {
    transport: Transport,
    multitenancy: bool,
    /// A permit for each byte in flight.
    in_flight: Semaphore,
    unfinished: RefCell<Unfinished>,
    metrics: Metrics,
    log: RefCell<Throttle>,
}

impl Exporter {
    /// Has to be called on a shard. Connects with the first request.
    pub fn new(settings: ExporterSettings, multitenancy: bool) -> Self {
        Self(Rc::new(Inner {
            transport: Transport::new(settings),
            multitenancy,
            in_flight: Semaphore::new(IN_FLIGHT_BYTES as usize),
            unfinished: RefCell::default(),
            metrics: Metrics::new(),
            log: RefCell::new(Throttle::per_second(LOG_LINES_PER_SECOND)),
        }))
    }

    /// One try with a client's OTLP protobuf request, unchanged. The result is what the client has to be told.
    #[boxed]
    pub async fn send(
        &self,
        tenant: &str,
        request: Bytes,
        skip_metrics_generation: bool,
    ) -> Result<Exported, ExportError> {
        let mut headers = self.0.headers(tenant)?;
        if skip_metrics_generation {
            headers.insert(NO_METRICS, TRUE);
        }
        let size = request.len() as u64;
        Ok(self.0.request(headers, size, async { request }).await?)
    }

    /// Delivers kept spans. `Ok` means that each was accepted, or refused for good and counted.
    ///
    /// After an error, call it again with the same batch, no sooner than `retry_after`: it resumes where it stopped.
    #[boxed]
    pub async fn export(&self, tenant: &str, batch: &SpanBatch) -> Result<(), ExportError> {
        let inner = &*self.0;
        let mut headers = inner.headers(tenant)?;
        if inner.transport.settings.is_vivace {
            headers.insert(NO_METRICS, TRUE);
            headers.insert(SAMPLED, TRUE);
        }
        let view = batch.view();
        let resumed = inner.unfinished.borrow_mut().take(tenant, batch);
        let mut parts = match resumed {
            Some(parts) => parts,
            None => parts::plan(&view).await,
        };
        let delivered = inner.deliver(tenant, &headers, &view, &mut parts).await;
        if delivered.is_err() {
            inner.unfinished.borrow_mut().put(tenant, batch, parts);
        }
        Ok(delivered?)
    }
}

impl Inner {
    fn headers(&self, tenant: &str) -> Result<HeaderMap, ExportError> {
        let mut headers = self.transport.settings.headers.clone();
        if self.multitenancy && !headers.contains_key(TENANT) {
            let tenant = HeaderValue::try_from(tenant).map_err(|_| ExportError {
                kind: RefusalKind::Invalid,
                code: Code::InvalidArgument,
                message: format!("tenant {tenant:?} is not a valid header value"),
                retry_after: None,
            })?;
            headers.insert(TENANT, tenant);
        }
        Ok(headers)
    }

    /// Sends one part after the other. After a failure `parts` holds those that are left.
    async fn deliver(
        &self,
        tenant: &str,
        headers: &HeaderMap,
        view: &View<'_>,
        parts: &mut Parts,
    ) -> Result<(), Failure> {
        while let Some(part) = parts.pop_front() {
            let spans = part.rows.len() as u64;
            let failure = match self.send_part(headers, view, &part).await {
                Ok(exported) => {
                    self.accepted(tenant, spans, &exported);
                    continue;
                }
                Err(failure) => failure,
            };
            match part.halves() {
                _ if failure.kind == RefusalKind::Invalid => {
                    self.dropped(tenant, Dropped::Invalid, spans, &failure.message);
                }
                None if failure.is_too_large() => {
                    self.dropped(tenant, Dropped::TooLarge, spans, &failure.message);
                }
                Some([first, second]) if failure.is_too_large() => {
                    parts.push_front(second);
                    parts.push_front(first);
                }
                // A proxy may reset the connection of a large request before its 413 is read, and a slow link may never carry it in time.
                Some([first, second])
                    if failure.is_unanswered && part.bytes > SMALL_REQUEST_BYTES =>
                {
                    parts.push_front(second);
                    parts.push_front(first);
                    return Err(failure);
                }
                _ => {
                    parts.push_front(part);
                    return Err(failure);
                }
            }
        }
        Ok(())
    }

    async fn send_part(&self, headers: &HeaderMap, view: &View<'_>, part: &Part) -> Outcome {
        let mut charged = None;
        let encode = async {
            let request = write_request(view, part.rows.clone(), breathe).await;
            charged = Some(charge(request.capacity() as u64, Kind::Ingest));
            Bytes::from(request)
        };
        self.request(headers.clone(), part.bytes, encode).await
    }

    /// One try. `body` is made only when there is room for `size` more bytes in flight.
    async fn request(
        &self,
        headers: HeaderMap,
        size: u64,
        body: impl Future<Output = Bytes>,
    ) -> Outcome {
        let settings = &self.transport.settings;
        let began = Instant::now();
        let (least, most) = (IN_FLIGHT_BYTES / IN_FLIGHT_REQUESTS, IN_FLIGHT_BYTES);
        let weight = u32::try_from(size).unwrap_or(most).clamp(least, most);
        // A request that queued for most of its time would time out, and have a healthy address blamed.
        let room = timeout(settings.timeout / 2, self.in_flight.acquire_many(weight)).await;
        let mut outcome = match room {
            Ok(Ok(_permit)) => {
                let deadline = began.saturating_add(settings.timeout);
                self.transport.send(headers, body.await, deadline).await
            }
            _ => {
                let why = format!(
                    "too many requests in flight (limits for each shard: {IN_FLIGHT_REQUESTS} requests, {IN_FLIGHT_BYTES} bytes)"
                );
                Err(Failure::new(RefusalKind::Unavailable, why))
            }
        };
        self.metrics.request(&outcome);
        self.metrics.duration.observe(began.elapsed().as_secs_f64());
        match &mut outcome {
            Ok(exported) if exported.message.is_empty() => {}
            Ok(exported) => exported.message = settings.sanitize(&exported.message),
            Err(failure) => {
                let (address, why) = (&settings.address, settings.sanitize(&failure.message));
                failure.message = format!("failed to forward spans to {address}: {why}");
            }
        }
        outcome
    }

    fn accepted(&self, tenant: &str, spans: u64, exported: &Exported) {
        let rejected = exported.rejected_spans.min(spans);
        self.metrics.spans.inc_by(spans - rejected);
        if rejected > 0 {
            self.dropped(tenant, Dropped::Rejected, rejected, &exported.message);
        } else if !exported.message.is_empty()
            && let Some(suppressed) = self.may_log()
        {
            let warning = &exported.message;
            tracing::warn!(
                tenant,
                %warning,
                suppressed,
                "the sampler's forward endpoint accepted spans with a warning"
            );
        }
    }

    fn dropped(&self, tenant: &str, reason: Dropped, spans: u64, error: &str) {
        self.metrics.dropped(reason, spans);
        if let Some(suppressed) = self.may_log() {
            let reason = reason.label();
            tracing::warn!(
                tenant,
                spans,
                reason,
                error,
                suppressed,
                "the sampler's forward endpoint refused sampled spans; dropping them"
            );
        }
    }

    fn may_log(&self) -> Option<u64> {
        self.log.borrow_mut().pass(Instant::now().as_nanos())
    }
}
