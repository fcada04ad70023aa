//! The task of a shard that sends its spans. It runs outside of any span, so its requests carry no `traceparent`.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;

use crate::{ExportError, Exported, OtlpClient};
use bytes::Bytes;
use futures_util::future::select;
use prometheus::IntCounter;
use vivace_config::Config;
use vivace_limits::Backoff;
use vivace_shards::grpc::Code;
use vivace_shards::shutdown::Signal;
use vivace_shards::time::{Instant, timeout};
use vivace_shards::{Class, shard_id, spawn, trace};

use crate::self_tracing::encode;
use crate::self_tracing::limits::{
    BACKOFF_MAX, FIRST_BACKOFF, FLUSH_TIMEOUT, TRIES, WARNING_INTERVAL,
};
use crate::self_tracing::queue::{Queue, spans_total};
use crate::self_tracing::requests::{RequestTracer, ShownHeader};
use crate::self_tracing::settings::SelfTracingSettings;

/// Traces the requests of this shard from now on. Awaiting the result exports what is queued, for a bounded time, and stops.
pub fn start(
    settings: &SelfTracingSettings,
    config: &Config,
    shown: ShownHeader,
) -> impl Future<Output = ()> + use<> {
    let queue = Rc::new(Queue::new(settings.queue_spans, settings.batch_spans));
    let tracer = RequestTracer::new(config, settings.sampler, Rc::clone(&queue), shown);
    trace::install(Rc::new(tracer));
    if shard_id() == 0 {
        let ratio = settings.sampler.ratio;
        tracing::info!(ratio, "exporting own traces over OTLP");
    }
    let stop = Signal::new();
    let export = Export {
        client: OtlpClient::new(settings.endpoint.clone()),
        settings: settings.clone(),
        queue,
        stop: stop.clone(),
        exported: spans_total("exported"),
        failed: spans_total("failed"),
        warned: Cell::new(None),
    };
    let task = spawn(Class::Background, export.run());
    async move {
        stop.trigger("the listeners have stopped");
        if timeout(FLUSH_TIMEOUT, task).await.is_err() {
            tracing::warn!("timed out exporting own traces at shutdown; dropping the queued spans");
        }
    }
}

struct Export {
    client: OtlpClient,
    settings: SelfTracingSettings,
    queue: Rc<Queue>,
    stop: Signal,
    exported: IntCounter,
    failed: IntCounter,
    warned: Cell<Option<Instant>>,
}

impl Export {
    async fn run(self) {
        while !self.stop.is_set() {
            let filled = pin!(self.queue.filled());
            let _ = timeout(self.settings.delay, select(filled, self.stop.wait())).await;
            self.batch().await;
        }
        while self.batch().await {}
    }

    /// Whether there were spans, and the endpoint took them.
    async fn batch(&self) -> bool {
        let (records, _charges) = self.queue.take();
        let spans = records.len() as u64;
        if spans == 0 {
            return false;
        }
        let (rejected, why) = match self
            .send(encode::request(&self.settings.resource, records))
            .await
        {
            Ok(exported) => (exported.rejected_spans.min(spans), exported.message),
            Err(error) => (spans, error.message),
        };
        self.exported.inc_by(spans - rejected);
        self.failed.inc_by(rejected);
        let may_warn = (self.warned.get()).is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
        // A process that exports to itself has closed its receivers by the time it stops.
        if rejected > 0 && may_warn && !self.stop.is_set() {
            self.warned.set(Some(Instant::now()));
            tracing::warn!(
                spans = rejected,
                error = why,
                "failed to export own traces; dropping spans"
            );
        }
        rejected < spans
    }

    async fn send(&self, request: Vec<u8>) -> Result<Exported, ExportError> {
        let request = Bytes::from(request);
        let mut backoff = Backoff::new(FIRST_BACKOFF, BACKOFF_MAX);
        for _ in 1..TRIES {
            match self.client.try_send(request.clone()).await {
                Err(error) if error.code != Code::InvalidArgument && !self.stop.is_set() => {
                    let wait = error
                        .retry_after
                        .unwrap_or_default()
                        .clamp(backoff.next_delay(), BACKOFF_MAX);
                    let _ = timeout(wait, self.stop.wait()).await;
                }
                outcome => return outcome,
            }
        }
        self.client.try_send(request).await
    }
}
