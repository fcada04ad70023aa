//! Where kept spans go: the ingest log, or an OTLP endpoint.

use std::rc::Rc;
use std::time::Duration;

use vivace_distributor::{PartitionSink, Push, PushError, split};
use vivace_follower::Retrier;
use vivace_model::{Partitions, SpanBatch};
use vivace_otlp_client::Exporter;
use vivace_shards::metrics::counter;
use vivace_shards::time::{sleep, unix_nanos};

const WRITE: &str = "write kept spans to the ingest log";

#[derive(Clone)]
pub enum SpanDestination {
    Log(Rc<dyn PartitionSink>),
    Otlp(Exporter),
}

impl SpanDestination {
    /// How a tenant's traces are split. Waits until some partition is active. `from` is the sampler's partition, for the log.
    pub(crate) async fn partitions(&self, from: u32, tenant: &str) -> Partitions {
        match self {
            Self::Log(sink) => {
                Retrier::new(from)
                    .retry(WRITE, async || sink.partitions(tenant))
                    .await
            }
            Self::Otlp(_) => Partitions::new(1),
        }
    }

    /// Retries until a batch is delivered. Meanwhile the adaptive log keeps what follows.
    pub(crate) async fn deliver(&self, from: u32, tenant: &str, batch: SpanBatch) {
        let mut retrier = Retrier::new(from);
        match self {
            Self::Log(sink) => write(&**sink, tenant, batch, &mut retrier).await,
            Self::Otlp(exporter) => {
                while let Err(error) = exporter.export(tenant, &batch).await {
                    sleep(error.retry_after.unwrap_or_default()).await;
                    retrier
                        .failed(
                            "export kept spans to adaptive_traces.forward.endpoint",
                            &error,
                        )
                        .await;
                }
            }
        }
    }
}

/// Asked for when a sampler starts, so that an alert sees its first increase.
pub(crate) fn oversized_spans() -> prometheus::IntCounter {
    let help = "Kept spans that were dropped because one alone exceeds the maximum record size of the ingest log.";
    counter("at_oversized_spans_total", help)
}

async fn write(sink: &dyn PartitionSink, tenant: &str, batch: SpanBatch, retrier: &mut Retrier) {
    let mut parts = split(batch, sink.max_batch_bytes().unwrap_or(usize::MAX)).await;
    while let Some(batch) = parts.pop() {
        match push(sink, tenant, &batch).await {
            Ok(()) => {}
            Err(PushError::TooLarge(why)) => {
                let (spans, half) = (batch.view().span_count(), batch.as_bytes().len() / 2);
                let halves = split(batch, half).await;
                if halves.len() > 1 {
                    parts.extend(halves);
                    continue;
                }
                oversized_spans().inc_by(spans as u64);
                tracing::error!(
                    tenant,
                    spans,
                    error = why,
                    "the sampler is dropping sampled spans that exceed the ingest log's maximum record size"
                );
            }
            Err(error) => {
                retrier.failed(WRITE, &error).await;
                parts.push(batch);
            }
        }
    }
}

async fn push(sink: &dyn PartitionSink, tenant: &str, batch: &SpanBatch) -> Result<(), PushError> {
    // Asked at each try: a partition may leave the ring while this one waits.
    let partition = sink
        .partitions(tenant)?
        .of_trace(tenant, batch.view().trace_id(0));
    let push = Push {
        partition,
        tenant: tenant.into(),
        batch: batch.clone(),
        received_unix_nano: unix_nanos(),
        // The generator has read them in the adaptive log.
        skip_metrics_generation: true,
        is_sampled: true,
        patience: Duration::ZERO,
    };
    sink.push(push).await.map(drop)
}
