//! The sampler gateway: the requests of tenants with policies go to the adaptive log, the others pass through.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{LocalBoxFuture, try_join_all};
use futures_util::{FutureExt as _, TryFutureExt as _};
use prometheus::IntCounter;
use vivace_config::blocks::ingest_log::RecordFormat;
use vivace_distributor::{
    Accepted, PartitionSink, Proxy, Push, PushError, Pushed, Refusal, Route, split,
};
use vivace_live_store_io::{KafkaPartitions, Spread};
use vivace_model::{Partitions, SpanBatchBuilder};
use vivace_otlp_client::Exporter;
use vivace_policy_store::Effective;
use vivace_protocol::record::Header;
use vivace_sampling::{HeadSampler, Stamper};
use vivace_shards::metrics::counter_vec;
use vivace_shards::peer::{AskError, Peers};

use crate::destination::Destination;
use crate::limits::TOPIC_RECORD_BYTES;
use crate::message::Message;
use crate::shared::Shared;

/// One for each shard.
pub struct Gateway {
    shared: Arc<Shared>,
    pass_through: Route,
    adaptive: Rc<dyn PartitionSink>,
    /// By the fingerprint of a set with head sampling, as of `changes`.
    heads: RefCell<HashMap<u64, Rc<dyn PartitionSink>>>,
    changes: Cell<u64>,
    scratch: Rc<RefCell<(Stamper, SpanBatchBuilder)>>,
}

impl Gateway {
    /// `partitions`: of an embedded ingest log. A new adaptive log gets as many.
    pub fn new(shared: Arc<Shared>, destination: Destination, partitions: u32) -> Self {
        let config = &shared.config;
        let adaptive: Rc<dyn PartitionSink> = match &shared.topics {
            Some(topics) => Rc::new(TopicSink::new(
                config.adaptive_traces.partitions,
                KafkaPartitions {
                    kafka: topics.spans.clone(),
                    // Only samplers read this topic.
                    format: RecordFormat::Vivace,
                    record_bytes: config
                        .ingest
                        .kafka
                        .producer_max_record_size_bytes
                        .min(TOPIC_RECORD_BYTES),
                    spread: Spread::Fixed(config.adaptive_traces.partitions),
                },
            )),
            None => Rc::new(EmbeddedSink {
                shards: shared.shards(),
                shared: Arc::clone(&shared),
                partitions,
            }),
        };
        Self {
            shared,
            pass_through: match destination {
                Destination::Log(sink) => Route::Partitions(sink),
                Destination::Otlp(exporter) => Route::Proxy(Rc::new(Forward(exporter))),
            },
            adaptive,
            heads: RefCell::default(),
            changes: Cell::new(0),
            scratch: Rc::default(),
        }
    }

    pub fn route(&self, tenant: &str) -> Route {
        let policies = &self.shared.policies;
        if !policies.any() {
            return self.pass_through.clone();
        }
        let (changes, is_known) = (policies.changes(), policies.is_known());
        match policies.of(tenant) {
            Some(effective) if is_known => Route::Partitions(self.sink_of(&effective, changes)),
            // Until the stored policies are read, spans wait in the adaptive log. A single process that has never sampled goes on without.
            Some(_) => Route::Partitions(Rc::clone(&self.adaptive)),
            None if !is_known && self.has_adaptive_log() => {
                Route::Partitions(Rc::clone(&self.adaptive))
            }
            None => self.pass_through.clone(),
        }
    }

    /// Whether [`Gateway::route`] sends all tenants to the adaptive log while the policies are not known.
    pub fn has_adaptive_log(&self) -> bool {
        self.shared.topics.is_some() || self.shared.embedded_partitions().is_some()
    }

    fn sink_of(&self, effective: &Effective, changes: u64) -> Rc<dyn PartitionSink> {
        if effective.set.head_percentage >= 100.0 {
            return Rc::clone(&self.adaptive);
        }
        let mut heads = self.heads.borrow_mut();
        if self.changes.replace(changes) != changes {
            heads.clear();
        }
        let sink = heads.entry(effective.fingerprint).or_insert_with(|| {
            match HeadSampler::new(&effective.set) {
                Some(sampler) => Rc::new(HeadSink {
                    sampler,
                    scratch: Rc::clone(&self.scratch),
                    adaptive: Rc::clone(&self.adaptive),
                }),
                None => Rc::clone(&self.adaptive),
            }
        });
        Rc::clone(sink)
    }
}

/// Counts the records of each partition, which tells when one has no sampler.
struct TopicSink {
    topic: KafkaPartitions,
    records: Vec<IntCounter>,
}

impl TopicSink {
    fn new(partitions: u32, topic: KafkaPartitions) -> Self {
        let records = counter_vec(
            "at_gateway_records_total",
            "Records written to the adaptive topic.",
            &["partition"],
        );
        let records =
            (0..partitions).map(|partition| records.with_label_values(&[partition.to_string()]));
        Self {
            topic,
            records: records.collect(),
        }
    }
}

impl PartitionSink for TopicSink {
    fn partitions(&self, tenant: &str) -> Result<Partitions, PushError> {
        self.topic.partitions(tenant)
    }

    fn max_batch_bytes(&self) -> Option<usize> {
        self.topic.max_batch_bytes()
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        let records = self.records.get(push.partition as usize);
        let count = move |_: &Pushed| records.into_iter().for_each(IntCounter::inc);
        self.topic.push(push).inspect_ok(count).boxed_local()
    }
}

/// Sends each push to the shard that samples its partition.
struct EmbeddedSink {
    shared: Arc<Shared>,
    shards: Peers<Message>,
    partitions: u32,
}

impl PartitionSink for EmbeddedSink {
    fn partitions(&self, _: &str) -> Result<Partitions, PushError> {
        Ok(Partitions::new(
            self.shared.embedded_partitions().unwrap_or(self.partitions),
        ))
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        let stored = self
            .shards
            .ask(self.shared.shard_of(push.partition), |reply| {
                Message::Push {
                    partition: push.partition,
                    header: Header {
                        tenant: push.tenant.to_string(),
                        received_unix_nano: push.received_unix_nano,
                        skip_metrics_generation: push.skip_metrics_generation,
                        is_sampled: false,
                    },
                    batch: push.batch,
                    reply,
                }
            });
        async move {
            stored.await.map_err(|error| match error {
                AskError::Busy(_) => PushError::Busy(error.to_string()),
                AskError::Stopping => PushError::Unavailable(error.to_string()),
            })?
        }
        .boxed_local()
    }
}

struct HeadSink {
    sampler: HeadSampler,
    scratch: Rc<RefCell<(Stamper, SpanBatchBuilder)>>,
    adaptive: Rc<dyn PartitionSink>,
}

impl PartitionSink for HeadSink {
    fn partitions(&self, tenant: &str) -> Result<Partitions, PushError> {
        self.adaptive.partitions(tenant)
    }

    fn push(&self, push: Push) -> LocalBoxFuture<'_, Result<Pushed, PushError>> {
        async move {
            let passing = {
                let (stamper, builder) = &mut *self.scratch.borrow_mut();
                self.sampler.sample(&push.batch, stamper, builder)
            };
            let passing = passing.map_err(|full| PushError::TooLarge(full.to_string()))?;
            let dropped = push.batch.view().span_count()
                - passing
                    .as_ref()
                    .map_or(0, |batch| batch.view().span_count());
            let parts = match passing {
                Some(batch) => {
                    split(batch, self.adaptive.max_batch_bytes().unwrap_or(usize::MAX)).await
                }
                None => Vec::new(),
            };
            let pushes = parts.into_iter().map(|batch| {
                self.adaptive.push(Push {
                    batch,
                    ..push.clone()
                })
            });
            let mut all = Pushed::default();
            for pushed in try_join_all(pushes).await? {
                all.record_bytes += pushed.record_bytes;
                all.discarded.extend(pushed.discarded);
            }
            vivace_sampler::head_dropped(&push.tenant, dropped as u64);
            Ok(all)
        }
        .boxed_local()
    }
}

struct Forward(Exporter);

impl Proxy for Forward {
    fn send<'a>(
        &'a self,
        tenant: &'a str,
        request: Bytes,
        skip_metrics_generation: bool,
    ) -> LocalBoxFuture<'a, Result<Accepted, Refusal>> {
        async move {
            match self.0.send(tenant, request, skip_metrics_generation).await {
                Ok(exported) => Ok(Accepted {
                    rejected_spans: exported.rejected_spans,
                    message: exported.message,
                    rejected_traces: exported.rejected_traces,
                }),
                Err(error) => {
                    Err(Refusal::new(error.code, error.message).with_retry(error.retry_after))
                }
            }
        }
        .boxed_local()
    }
}
