//! The requests of tenants with policies go to the adaptive log; the others pass through.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use vivace_distributor::{PartitionSink, PushRoute};
use vivace_model::SpanBatchBuilder;
use vivace_policy_store::Effective;
use vivace_sampler_io::{EmbeddedSink, SamplingState, SpanDestination};
use vivace_sampling::{HeadSampler, Stamper};

use crate::head::HeadSink;
use crate::topic::TopicSink;

/// Routes the requests of a distributor. One for each shard.
pub struct SamplerGateway {
    shared: Arc<SamplingState>,
    pass_through: PushRoute,
    adaptive: Rc<dyn PartitionSink>,
    /// By the fingerprint of a set with head sampling, as of `changes`.
    heads: RefCell<HashMap<u64, Rc<dyn PartitionSink>>>,
    changes: Cell<u64>,
    scratch: Rc<RefCell<(Stamper, SpanBatchBuilder)>>,
}

impl SamplerGateway {
    /// `partitions`: of an embedded ingest log. A new adaptive log gets as many.
    pub fn new(shared: Arc<SamplingState>, destination: SpanDestination, partitions: u32) -> Self {
        let ingest_log = match &destination {
            SpanDestination::Log(sink) => Some(Rc::clone(sink)),
            SpanDestination::Otlp(_) => None,
        };
        let adaptive: Rc<dyn PartitionSink> = match &shared.topics {
            Some(topics) => Rc::new(TopicSink::new(
                Arc::clone(&shared),
                topics.spans.clone(),
                ingest_log,
            )),
            None => Rc::new(EmbeddedSink::new(Arc::clone(&shared), partitions)),
        };
        Self {
            shared,
            pass_through: match destination {
                SpanDestination::Log(sink) => PushRoute::Partitions(sink),
                SpanDestination::Otlp(exporter) => PushRoute::Proxy(Rc::new(exporter)),
            },
            adaptive,
            heads: RefCell::default(),
            changes: Cell::new(0),
            scratch: Rc::default(),
        }
    }

    /// Where the next request of `tenant` goes.
    pub fn route(&self, tenant: &str) -> PushRoute {
        let policies = self.shared.policies();
        if !policies.any() {
            return self.pass_through.clone();
        }
        let (changes, is_known) = (policies.changes(), policies.is_known());
        match policies.of(tenant) {
            Some(effective) if is_known => PushRoute::Partitions(self.sink_of(&effective, changes)),
            // Until the stored policies are read, spans wait in the adaptive log. A single process that has never sampled goes on without.
            Some(_) => PushRoute::Partitions(Rc::clone(&self.adaptive)),
            None if !is_known && self.has_adaptive_log() => {
                PushRoute::Partitions(Rc::clone(&self.adaptive))
            }
            None => self.pass_through.clone(),
        }
    }

    /// Whether [`SamplerGateway::route`] sends all tenants to the adaptive log while the policies are not known.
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
