//! `distributor` (configuration.md §5.1).

use super::forwarders::ForwarderConfig;
use super::ingest::{Kafka, SaslMechanism};
use super::receivers::Receivers;
use super::ring::Ring;
use crate::block::block;
use crate::effect::{own, unused, why};
use crate::types::{Duration, mins, secs};

block! {
    /// Which spans are logged.
    pub struct LogSpans {
        /// Log one line per span. Meant for debugging: it is expensive.
        enabled: bool;
        /// Include the span's attributes in the log line.
        include_all_attributes: bool;
        /// Log only spans with status error.
        filter_by_status_error: bool;
    }
}

block! {
    /// Counts received spans by name and service.
    pub struct MetricReceivedSpans {
        /// Export a counter of received spans by span name and service. Meant for debugging: its cardinality is high.
        enabled: bool;
        /// Count only root spans.
        root_only: bool;
    }
}

block! {
    /// Counts received bytes by attributes.
    pub struct CostAttribution {
        /// Count received bytes by the `cost_attribution.dimensions` of each tenant, and serve them on `/usage_metrics`.
        enabled: bool;
        /// Maximum number of series per tenant. The excess goes to a series labeled `__overflow__`.
        max_cardinality: u64 = 10_000;
        /// Series that don't grow are forgotten after this time.
        stale_duration: Duration = mins(15);
    }
}

block! {
    /// Counts who sends how much.
    pub struct Usage {
        cost_attribution: CostAttribution;
    }
}

block! {
    /// Receives spans, checks them, writes them to the ingest log.
    pub struct Distributor {
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        ring: Ring = Ring { heartbeat_timeout: mins(5), ..Ring::default() };
        /// Receivers in OpenTelemetry Collector syntax. Add a second one of a type as `otlp/<name>`. Empty means OTLP over gRPC
        /// on localhost:4317, and Jaeger over gRPC and HTTP on localhost:14250 and localhost:14268.
        receivers: Receivers;
        /// Key of the distributor ring in the key-value store.
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        override_ring_key: String = "distributor".into();
        /// OTLP endpoints that get a copy of the spans of the tenants that name them in the `forwarders` override.
        forwarders: Vec<ForwarderConfig>;
        log_received_spans: LogSpans;
        log_discarded_spans: LogSpans;
        metric_received_spans: MetricReceivedSpans;
        usage: Usage;
        #[effect(unused("Kafka is configured in ingest.kafka"))]
        #[effect(unused(why::NO_KAFKA).monolithic())]
        kafka_config: Kafka = zero_kafka();
        /// Retry delay sent to clients that are rate limited or under backpressure. 0 sends none.
        retry_after_on_resource_exhausted: Duration = secs(5);
        /// Attribute keys and values are truncated to this many bytes. 0 means no limit. A tenant's override takes precedence.
        max_attribute_bytes: u64 = 2048;
        /// Minimum latency of ingest requests, for testing clients.
        artificial_delay: Option<Duration>;
        /// Trust requests that say they come from a sampler, which exempts their spans from metrics generation and from the
        /// limits of traces. Enable it only if clients cannot reach the distributors.
        #[effect(own())]
        trust_sampler_header: bool;
    }
}

/// The old place has no defaults.
fn zero_kafka() -> Kafka {
    Kafka {
        sasl_mechanism: SaslMechanism::Unset,
        ..<Kafka as crate::field::Field>::zero()
    }
}
