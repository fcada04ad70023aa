//! One request's way from its bytes to the partitions (write-path.md §2.2).

use crate::answer::Accepted;
use crate::config::{Config, DistributorLimits};
use crate::intake::RequestObserver;
use crate::limits::{
    FAILURE_LINES_PER_SECOND, IDLE_SCANNERS, REWRITE_GROWTH_BYTES, REWRITE_ON_SHARD,
    TRUNCATION_LINES_PER_SECOND,
};
use crate::metrics::{self, Metrics};
use crate::patience::patience;
use crate::proxy::{self, PushRoute};
use crate::refusal::Refusal;
use crate::sink::{PartitionSink, Push, PushError, Pushed};
use crate::source::ReceiverLabels;
use crate::spans::SpanWatch;
use crate::split::split;
use crate::tenants::{
    Distance, Distances, Known, RATE_LIMITED, SPAN_TOO_LARGE, SharedDistributorState, Tenants,
};
use bytes::Bytes;
use futures_util::future::join_all;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use vivace_limits::{RateLimit, Throttle};
use vivace_model::SpanBatch;
use vivace_otlp_client::Exporter;
use vivace_protocol::otlp::walk::count_spans;
use vivace_protocol::otlp::{LIVE_TRACES_EXCEEDED, ScanOptions, Scanned, Scanner, WriteAttributes};
use vivace_shards::grpc::Code;
use vivace_shards::http::charged_bytes;
use vivace_shards::memory::{Charge, Kind, admits_ingest, try_charge};
use vivace_shards::side;
use vivace_shards::time::{Instant, sleep, unix_nanos};

/// The distributor of one shard; cheap to clone.
#[derive(Clone)]
pub struct DistributorService {
    pub(crate) inner: Rc<Inner>,
}

pub(crate) struct Inner {
    pub config: Config,
    limits: Box<dyn Fn(&str) -> DistributorLimits>,
    route: Box<dyn Fn(&str) -> PushRoute>,
    tenants: Tenants,
    metrics: Metrics,
    /// Idle ones, with the memory of their builders.
    scanners: RefCell<Vec<Scanner>>,
    watch: SpanWatch,
    observers: RefCell<Vec<Rc<dyn RequestObserver>>>,
    failures: RefCell<Throttle>,
    truncations: RefCell<Throttle>,
}

/// What a receiver knows of a request besides its bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival<'a> {
    pub source: ReceiverLabels,
    pub at: Instant,
    /// How long its connection is idle between requests.
    pub pause: Duration,
    pub skip_metrics_generation: bool,
    pub is_sampled: bool,
    /// What the writer's access policy sets on every resource.
    pub write_attributes: Option<&'a WriteAttributes>,
}

impl DistributorService {
    /// `limits` gives a tenant's limits now, and `route` where its spans go; both are asked for each request. Call on a shard.
    pub fn new(
        config: Config,
        shared: Arc<SharedDistributorState>,
        limits: impl Fn(&str) -> DistributorLimits + 'static,
        route: impl Fn(&str) -> PushRoute + 'static,
    ) -> Self {
        let watch = SpanWatch::new(&config);
        Self {
            inner: Rc::new(Inner {
                config,
                limits: Box::new(limits),
                route: Box::new(route),
                tenants: Tenants::new(shared),
                metrics: Metrics::register(),
                scanners: RefCell::default(),
                watch,
                observers: RefCell::default(),
                failures: RefCell::new(Throttle::per_second(FAILURE_LINES_PER_SECOND)),
                truncations: RefCell::new(Throttle::per_second(TRUNCATION_LINES_PER_SECOND)),
            }),
        }
    }

    /// Adds an observer of accepted requests.
    pub fn observe(&self, observer: Rc<dyn RequestObserver>) {
        self.inner.observers.borrow_mut().push(observer);
    }

    /// Whether a request may be read at all. Asked before the body is: a shard short of memory must not read what it has to refuse.
    pub(crate) fn has_room(&self, tenant: &str) -> Result<(), Refusal> {
        match admits_ingest() {
            true => Ok(()),
            false => Err(self.out_of_memory(tenant)),
        }
    }

    pub(crate) fn out_of_memory(&self, tenant: &str) -> Refusal {
        self.busy(tenant, Refusal::out_of_memory().message)
    }

    /// Too much is going on: the client should slow down.
    fn busy(&self, tenant: &str, text: impl Into<String>) -> Refusal {
        let hint = self.inner.config.retry_hint(&(self.inner.limits)(tenant));
        Refusal::new(Code::ResourceExhausted, text).with_retry(hint)
    }

    /// Takes a request in: an OTLP `ExportTraceServiceRequest` in protobuf. Returns when all of it that is valid is durable.
    pub(crate) async fn export(
        &self,
        tenant: &str,
        request: Bytes,
        arrival: Arrival<'_>,
    ) -> Result<Accepted, Refusal> {
        let limits = (self.inner.limits)(tenant);
        let result = self.run(tenant, &limits, request, arrival).await;
        self.inner
            .metrics
            .push_duration
            .record_duration(arrival.at.elapsed());
        if let Some(delay) = self.inner.config.delay(&limits) {
            self.delay(tenant, delay, arrival.at).await;
        }
        if let Err(refusal) = &result {
            let mut failures = self.inner.failures.borrow_mut();
            if let Some(suppressed) = failures.pass(Instant::now().as_nanos()) {
                // Documented line: it keeps its older keys.
                tracing::warn!(
                    err = %refusal,
                    tenant,
                    suppressed,
                    kept_back = suppressed,
                    "pusher failed to consume trace data"
                );
            }
        }
        result
    }

    async fn run(
        &self,
        tenant: &str,
        limits: &DistributorLimits,
        request: Bytes,
        arrival: Arrival<'_>,
    ) -> Result<Accepted, Refusal> {
        let inner = &*self.inner;
        let now = Instant::now();
        let Some(known) = inner.tenants.get(tenant, now) else {
            return Err(self.busy(tenant, "too many tenants are active on this distributor"));
        };
        let size = request.len() as u64;
        known.shared.ingress_bytes.fetch_add(size, Relaxed);
        if size == 0 {
            return Ok(Accepted::default());
        }
        let rate = RateLimit {
            bytes_per_second: limits.rate_limit_bytes,
            burst_bytes: limits.burst_size_bytes,
        };
        if let Err(refused) = known.shared.bucket.take(now.as_nanos(), size, rate) {
            let spans = count_spans(&request);
            if spans == 0 {
                return Ok(Accepted::default());
            }
            known.shared.discard(RATE_LIMITED, spans);
            inner.metrics.refused(arrival.source, spans);
            let hint = inner.config.retry_hint(limits);
            return Err(Refusal::rate_limited(&refused, tenant).with_retry(hint));
        }
        let observed = self.observed(tenant, &request, arrival).await?;
        let (spans, result) = match (inner.route)(tenant) {
            PushRoute::Proxy(exporter) => self.proxy(&exporter, &known, request, arrival).await,
            PushRoute::Partitions(sink) => {
                let scanned = self.scan(&*sink, tenant, limits, &request, arrival).await;
                let (scanned, _charge) = scanned.inspect_err(|refusal| {
                    // No active partition, or no memory. A malformed request has no spans to count.
                    if refusal.is_retryable() {
                        inner.metrics.refused(arrival.source, count_spans(&request));
                    }
                })?;
                // The batches have copies of everything: no need to hold the body while they become durable.
                drop(request);
                self.store(&*sink, &known, scanned, size, arrival).await
            }
        };
        match &result {
            Ok(accepted) => {
                inner.metrics.accepted(
                    arrival.source,
                    spans.saturating_sub(accepted.rejected_spans),
                );
                inner
                    .metrics
                    .refused(arrival.source, accepted.rejected_spans);
                if let Some((observers, request)) = observed.filter(|_| spans > 0) {
                    for observer in observers {
                        observer.accepted(tenant, &request);
                    }
                }
            }
            Err(_) => inner.metrics.refused(arrival.source, spans),
        }
        result
    }

    /// The observers that want a request, and the request as they see it.
    async fn observed(
        &self,
        tenant: &str,
        request: &Bytes,
        arrival: Arrival<'_>,
    ) -> Result<Option<(Vec<Rc<dyn RequestObserver>>, Bytes)>, Refusal> {
        let wanting = |observer: &&Rc<dyn RequestObserver>| observer.wants(tenant);
        let observers: Vec<_> = self
            .inner
            .observers
            .borrow()
            .iter()
            .filter(wanting)
            .cloned()
            .collect();
        let request = match arrival.write_attributes {
            _ if observers.is_empty() => return Ok(None),
            None => request.clone(),
            Some(forced) => {
                let (request, charge) = self.rewrite(tenant, request.clone(), forced).await?;
                charged_bytes(request.into(), charge)
            }
        };
        Ok(Some((observers, request)))
    }

    /// Returns the spans of the request besides the result.
    async fn proxy(
        &self,
        exporter: &Exporter,
        known: &Known,
        request: Bytes,
        arrival: Arrival<'_>,
    ) -> (u64, Result<Accepted, Refusal>) {
        let (spans, size) = (count_spans(&request), request.len() as u64);
        known.shared.bytes_received.fetch_add(size, Relaxed);
        known.shared.spans_received.fetch_add(spans, Relaxed);
        let (request, _charge) = match arrival.write_attributes {
            None => (request, None),
            Some(forced) => match self.rewrite(&known.name, request, forced).await {
                Ok((request, charge)) => (request, Some(charge)),
                Err(refusal) => return (spans, Err(refusal)),
            },
        };
        let sent = proxy::send(
            exporter,
            &known.name,
            request,
            arrival.skip_metrics_generation,
        );
        (spans, sent.await)
    }

    /// Puts write attributes into a request that is not scanned here.
    async fn rewrite(
        &self,
        tenant: &str,
        request: Bytes,
        forced: &WriteAttributes,
    ) -> Result<(Bytes, Charge), Refusal> {
        let (size, forced) = (request.len(), forced.clone());
        let max_bytes = 2 * size + REWRITE_GROWTH_BYTES;
        let charge = try_charge(max_bytes as u64, Kind::Ingest);
        let mut charge = charge.map_err(|_| self.out_of_memory(tenant))?;
        let rewrite = move || forced.rewrite(&request, max_bytes);
        let rewritten = match size {
            ..=REWRITE_ON_SHARD => rewrite(),
            _ => side::blocking(rewrite)
                .await
                .map_err(|error| Refusal::new(Code::Unavailable, error.to_string()))?,
        };
        let rewritten = rewritten.map_err(|error| Refusal::invalid(error.to_string()))?;
        charge.shrink_to(rewritten.len() as u64);
        Ok((rewritten.into(), charge))
    }

    async fn scan(
        &self,
        sink: &dyn PartitionSink,
        tenant: &str,
        limits: &DistributorLimits,
        request: &Bytes,
        arrival: Arrival<'_>,
    ) -> Result<(Scanned, Charge), Refusal> {
        let inner = &*self.inner;
        let partitions = sink.partitions(tenant);
        let options = ScanOptions {
            max_attribute_bytes: inner.config.attribute_limit(limits),
            partitions: partitions.map_err(|error| self.push_failed(tenant, error))?,
        };
        // The batches are about as large as the request; scanner and batches exist at once for a moment.
        let mut charge = try_charge(request.len() as u64 * 2, Kind::Ingest)
            .map_err(|_| self.out_of_memory(tenant))?;
        let mut scanner = inner.scanners.borrow_mut().pop().unwrap_or_default();
        scanner.set_key_limits(&mut limits.key_limits());
        let breathe = vivace_shards::breathe;
        let scanned =
            scanner.scan_with(tenant, request, &options, arrival.write_attributes, breathe);
        let scanned = inner.metrics.scan.polls(scanned).await;
        let mut idle = inner.scanners.borrow_mut();
        if idle.len() < IDLE_SCANNERS {
            idle.push(scanner);
        }
        drop(idle);
        let scanned = scanned.map_err(|error| Refusal::invalid(error.to_string()))?;
        let bytes = scanned
            .batches
            .iter()
            .map(|(_, batch)| batch.as_bytes().len() as u64);
        charge.shrink_to(bytes.sum());
        Ok((scanned, charge))
    }

    /// Returns the spans of the request besides the result.
    async fn store(
        &self,
        sink: &dyn PartitionSink,
        known: &Known,
        scanned: Scanned,
        size: u64,
        arrival: Arrival<'_>,
    ) -> (u64, Result<Accepted, Refusal>) {
        let inner = &*self.inner;
        let spans = scanned.spans;
        if spans == 0 {
            return (0, Ok(Accepted::default()));
        }
        known.shared.bytes_received.fetch_add(size, Relaxed);
        known.shared.spans_received.fetch_add(spans, Relaxed);
        inner.metrics.traces_per_batch.record(scanned.traces.into());
        inner.metrics.repaired_utf8.inc_by(scanned.repaired_utf8);
        inner
            .metrics
            .unreadable_values
            .inc_by(scanned.unreadable_values);
        self.count_truncated(known, &scanned);
        for (reason, spans) in scanned.rejected.reasons() {
            known.shared.discard(reason, spans);
        }
        let rejected = spans - scanned.accepted_spans;
        if rejected > 0 {
            inner
                .watch
                .discarded(known, &scanned.rejected.first_message, rejected);
            if scanned.accepted_spans == 0 {
                return (spans, Err(Refusal::invalid(scanned.rejected.first_reason)));
            }
        }
        let received_unix_nano = unix_nanos();
        let distances = (&known.shared.in_past, &known.shared.in_future);
        for (_, batch) in &scanned.batches {
            measure_distances(batch, received_unix_nano, distances);
            inner.watch.received(known, batch);
        }
        let mut accepted = Accepted::default();
        if rejected > 0 {
            accepted.reject(rejected, &scanned.rejected.first_message);
        }
        let mut batches = scanned.batches;
        if let Some(max_bytes) = sink.max_batch_bytes() {
            for (partition, batch) in std::mem::take(&mut batches) {
                let parts = split(batch, max_bytes).await;
                batches.extend(parts.into_iter().map(|part| (partition, part)));
            }
        }
        inner
            .metrics
            .records_per_request
            .record(batches.len() as u64);
        let has_several = batches.len() > 1;
        let pushes = batches.into_iter().map(|(partition, batch)| {
            let is_one_of_several = has_several && batch.span_count() == 1;
            let push = Push {
                partition,
                tenant: known.name.clone(),
                batch,
                received_unix_nano,
                skip_metrics_generation: arrival.skip_metrics_generation,
                is_sampled: arrival.is_sampled,
                patience: patience(arrival.pause, size),
            };
            async move { (self.push(sink, push).await, is_one_of_several) }
        });
        let mut failure = None;
        for (pushed, is_one_of_several) in join_all(pushes).await {
            match pushed {
                // No smaller request would help this span, and the others are stored.
                Err(PushError::TooLarge(why)) if is_one_of_several => {
                    known.shared.discard(SPAN_TOO_LARGE, 1);
                    accepted.reject(1, &why);
                }
                Ok(pushed) => {
                    for (reason, spans) in pushed.discarded {
                        accepted.reject(spans, reason);
                        accepted.is_at_trace_limit |= spans > 0 && reason == LIVE_TRACES_EXCEEDED;
                    }
                    accepted.rejected_traces.extend(pushed.rejected_traces);
                }
                // The client retries if that can help any of the records.
                Err(error)
                    if error.is_retryable()
                        && !failure.as_ref().is_some_and(PushError::is_retryable) =>
                {
                    failure = Some(error);
                }
                Err(error) => {
                    failure.get_or_insert(error);
                }
            }
        }
        let result = match failure {
            None => Ok(accepted),
            Some(error) => Err(self.push_failed(&known.name, error)),
        };
        (spans, result)
    }

    async fn push(&self, sink: &dyn PartitionSink, push: Push) -> Result<Pushed, PushError> {
        let metrics = &self.inner.metrics;
        let partition = push.partition;
        let began = Instant::now();
        metrics.produce_batches.inc();
        match sink.push(push).await {
            Ok(pushed) => {
                if pushed.record_bytes > 0 {
                    metrics.produce_records.inc();
                    metrics.write_latency.record_duration(began.elapsed());
                    metrics.written(partition, pushed.record_bytes);
                }
                Ok(pushed)
            }
            Err(error) => {
                // Alerts divide the failures by this counter.
                metrics.produce_records.inc();
                metrics.produce_failed(error.reason());
                Err(error)
            }
        }
    }

    fn push_failed(&self, tenant: &str, error: PushError) -> Refusal {
        let hint = self.inner.config.retry_hint(&(self.inner.limits)(tenant));
        let text = error.to_string();
        match error {
            PushError::Busy(_) => self.busy(tenant, text),
            PushError::Unavailable(_) | PushError::Timeout(_) => {
                Refusal::new(Code::Unavailable, text).with_retry(hint)
            }
            PushError::TooLarge(_) => Refusal::too_large(text),
            PushError::Other(_) => Refusal::new(Code::Internal, text),
        }
    }

    fn count_truncated(&self, known: &Known, scanned: &Scanned) {
        let counts = scanned.truncated.by_scope();
        if scanned.truncated.total() == 0 {
            return;
        }
        for (counter, (_, count)) in std::iter::zip(&known.shared.truncated, counts) {
            counter.fetch_add(count, Relaxed);
        }
        let mut lines = self.inner.truncations.borrow_mut();
        if let Some(suppressed) = lines.pass(Instant::now().as_nanos()) {
            let cut = counts.iter().filter(|(_, count)| *count > 0);
            let cut: Vec<String> = cut
                .map(|(scope, count)| format!("{scope}:{count}"))
                .collect();
            tracing::warn!(
                tenant = %known.name,
                truncated = cut.join(","),
                keys = scanned.truncated_keys.join(","),
                suppressed,
                "attributes were truncated to their size limit; to keep more, raise max_attribute_bytes or the tenant's other attribute limits"
            );
        }
    }

    /// Waits until `target` has passed since the request arrived, give or take a tenth.
    async fn delay(&self, tenant: &str, target: Duration, since: Instant) {
        let Some(rest) = target.checked_sub(since.elapsed()) else {
            return;
        };
        let jitter = 0.9 + vivace_shards::rand::below(2001) as f64 / 10_000.0;
        let wait = rest.mul_f64(jitter);
        metrics::added_latency(tenant).observe(wait.as_secs_f64());
        sleep(wait).await;
    }
}

fn measure_distances(batch: &SpanBatch, now: u64, (past, future): (&Distance, &Distance)) {
    let (mut in_past, mut in_future) = (Distances::default(), Distances::default());
    for span in batch.view().spans() {
        let end = span.end_unix_nano();
        if end <= now {
            in_past.add(now - end)
        } else {
            in_future.add(end - now)
        }
    }
    in_past.share(past);
    in_future.share(future);
}
