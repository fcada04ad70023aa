//! Where receivers hand their spans over, and who sees them.

use crate::answer::Accepted;
use crate::refusal::Refusal;
use crate::service::{Arrival, DistributorService};
use crate::source::ReceiverLabels;
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use std::time::Duration;
use vivace_protocol::access::Grant;
use vivace_shards::time::Instant;

/// What a receiver knows of a request besides its spans and its grant.
#[derive(Clone, Copy, Debug)]
pub struct RequestOrigin {
    pub source: ReceiverLabels,
    /// When the request arrived.
    pub at: Instant,
    /// How long its connection is idle between requests; zero without a connection.
    pub pause: Duration,
    pub skip_metrics_generation: bool,
}

impl RequestOrigin {
    /// Of a request that arrives now.
    pub fn new(source: ReceiverLabels) -> Self {
        Self {
            source,
            at: Instant::now(),
            pause: Duration::ZERO,
            skip_metrics_generation: false,
        }
    }
}

/// Takes the spans of receivers that translate to OTLP: a distributor, or a gateway that forwards to one.
pub trait Intake {
    /// Whether a request may be read at all. A shard that is short of memory must not read what it has to refuse.
    fn has_room(&self, tenant: &str) -> Result<(), Refusal>;

    /// `otlp`: an `ExportTraceServiceRequest` in protobuf. Resolves when its valid spans are durable.
    fn ingest<'a>(
        &'a self,
        grant: &'a Grant,
        otlp: Bytes,
        origin: RequestOrigin,
    ) -> LocalBoxFuture<'a, Result<Accepted, Refusal>>;
}

/// Sees the requests that a distributor has accepted. It is called on the shard, so it must not take long.
pub trait RequestObserver {
    /// Asked before each request. Unless an observer wants it, the request is not kept while it becomes durable.
    fn wants(&self, tenant: &str) -> bool;

    /// The request is durable. It has its write attributes, and may have single spans that were rejected.
    fn accepted(&self, tenant: &str, otlp: &Bytes);
}

impl Intake for DistributorService {
    fn has_room(&self, tenant: &str) -> Result<(), Refusal> {
        DistributorService::has_room(self, tenant)
    }

    fn ingest<'a>(
        &'a self,
        grant: &'a Grant,
        otlp: Bytes,
        origin: RequestOrigin,
    ) -> LocalBoxFuture<'a, Result<Accepted, Refusal>> {
        let arrival = Arrival {
            source: origin.source,
            at: origin.at,
            pause: origin.pause,
            skip_metrics_generation: origin.skip_metrics_generation,
            is_sampled: false,
            write_attributes: grant.write_attributes.as_ref(),
        };
        Box::pin(self.export(grant.tenant(), otlp, arrival))
    }
}
