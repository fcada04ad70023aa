//! `metrics_generator` (configuration.md §5.5).

use std::collections::BTreeMap;

use super::remote_write::RemoteWrite;
use super::ring::Ring;
use crate::block::{block, choice};
use crate::effect::{unused, why};
use crate::types::{Duration, hours, mins, secs};

block! {
    /// A condition of a filter.
    pub struct FilterAttribute {
        /// Attribute or intrinsic to match, such as `resource.service.name` or `kind`.
        key: String;
        /// Value to match, or a regular expression with `match_type: regex`.
        value: FilterValue;
    }
}

/// A text, number or boolean as it is written.
pub type FilterValue = crate::types::Any;

choice! {
    /// How a condition compares.
    pub enum MatchType {
        Strict = "strict",
        Regex = "regex",
    }
}

block! {
    /// Conditions of a filter.
    pub struct PolicyMatch {
        /// Whether values are compared exactly or as regular expressions.
        match_type: MatchType;
        /// Conditions on the span.
        attributes: Vec<FilterAttribute>;
    }
}

block! {
    /// Which spans count.
    pub struct FilterPolicy {
        /// Keep only spans that match.
        include: Option<PolicyMatch>;
        /// Keep spans that match any `include_any` policy.
        include_any: Option<PolicyMatch>;
        /// Drop spans that match.
        exclude: Option<PolicyMatch>;
    }
}

block! {
    /// A label made of attributes.
    pub struct DimensionMapping {
        /// Name of the label.
        name: String;
        /// Attributes whose values make up the label value.
        source_labels: Vec<String>;
        /// Separator between the values.
        join: String;
    }
}

/// Owned texts.
fn texts(items: &[&str]) -> Vec<String> {
    items.iter().map(|item| item.to_string()).collect()
}

/// `count` numbers, each twice the one before.
fn doubling(first: f64, count: u32) -> Vec<f64> {
    // Through thousandths, so that 0.1, 0.2, 0.4 … print as such.
    (0..count)
        .map(|index| (first * 1000.0 * f64::from(1u32 << index)).round() / 1000.0)
        .collect()
}

block! {
    /// Metrics of calls between services.
    pub struct ServiceGraphs {
        /// How long to wait for the matching client or server span before an edge expires.
        wait: Duration = secs(10);
        /// Maximum number of incomplete edges waiting for their other span.
        max_items: u32 = 10_000;
        /// Workers.
        #[effect(unused(why::OWN_BUFFERS))]
        workers: u32 = 10;
        /// Bucket boundaries of the latency histograms, in seconds.
        histogram_buckets: Vec<f64> = doubling(0.1, 8);
        /// Span or resource attributes to add as labels.
        dimensions: Vec<String>;
        /// Prefix the labels from `dimensions` with `client_` and `server_`.
        enable_client_server_prefix: bool;
        /// Generate a histogram of the latency between producer and consumer spans.
        enable_messaging_system_latency_histogram: bool;
        /// Attributes that name an uninstrumented peer (a virtual node), in order of precedence.
        peer_attributes: Vec<String> = texts(&vivace_semconv::SERVICE_GRAPH_PEER);
        /// Attribute that holds the sampling ratio, used to scale counts up.
        span_multiplier_key: String;
        /// Also read the sampling probability from the W3C tracestate.
        enable_tracestate_span_multiplier: bool;
        /// Add the `virtual_node` label, which marks the uninstrumented side of an edge.
        enable_virtual_node_label: bool;
        /// Attributes that name a database, in order of precedence.
        database_name_attributes: Vec<String> = texts(&vivace_semconv::SERVICE_GRAPH_DATABASE);
        /// Policies that include or exclude spans.
        filter_policies: Vec<FilterPolicy>;
    }
}

block! {
    /// Labels from the span itself.
    pub struct IntrinsicDimensions {
        /// Add the `service` label.
        service: bool = true;
        /// Add the `span_name` label.
        span_name: bool = true;
        /// Add the `span_kind` label.
        span_kind: bool = true;
        /// Add the `status_code` label.
        status_code: bool = true;
        /// Add the `status_message` label, which can have high cardinality.
        status_message: bool;
    }
}

block! {
    /// Metrics of spans.
    pub struct SpanMetrics {
        /// Bucket boundaries of the latency histogram, in seconds.
        histogram_buckets: Vec<f64> = doubling(0.002, 14);
        intrinsic_dimensions: IntrinsicDimensions;
        /// Span or resource attributes to add as labels.
        dimensions: Vec<String>;
        /// Labels built by renaming or joining attributes.
        dimension_mappings: Vec<DimensionMapping>;
        /// Generate the `traces_target_info` metric from resource attributes.
        enable_target_info: bool;
        /// Attribute that holds the sampling ratio, used to scale counts up.
        span_multiplier_key: String;
        /// Also read the sampling probability from the W3C tracestate.
        enable_tracestate_span_multiplier: bool;
        /// Which parts are made, by number: 0 latency, 1 count, 2 size.
        #[effect(unused("select subprocessors by name in the metrics_generator.processors override"))]
        subprocessors: BTreeMap<String, bool> = ["0", "1", "2"].map(|part| (part.to_string(), true)).into();
        /// Policies that include or exclude spans.
        filter_policies: Vec<FilterPolicy>;
        /// Resource attributes to leave out of `traces_target_info`.
        target_info_excluded_dimensions: Vec<String>;
        /// Add the `instance` label when `enable_target_info` is on.
        enable_instance_label: bool = true;
    }
}

block! {
    /// Metrics of hosts.
    pub struct HostInfo {
        /// Resource attributes that identify a host, in order of precedence.
        host_identifiers: Vec<String> = texts(&["k8s.node.name", "host.id"]);
        /// Name of the host info metric.
        metric_name: String = "traces_host_info".into();
    }
}

block! {
    /// The processors and their defaults.
    pub struct Processors {
        service_graphs: ServiceGraphs;
        span_metrics: SpanMetrics;
        host_info: HostInfo;
    }
}

block! {
    /// The series that are made.
    pub struct Registry {
        /// How often samples are collected for remote write.
        collection_interval: Duration = secs(15);
        /// A series that has not been updated for this long is removed.
        stale_duration: Duration = mins(15);
        /// Labels added to every series.
        external_labels: BTreeMap<String, String>;
        /// Name of a label that holds the tenant ID. Empty adds none.
        inject_tenant_id_as: String;
        /// Label names are truncated to this length.
        max_label_name_length: u32 = 1024;
        /// Label values are truncated to this length.
        max_label_value_length: u32 = 2048;
    }
}

block! {
    /// The log of samples that are not sent yet.
    pub struct GeneratorWal {
        /// Bytes of a segment.
        #[effect(unused(why::OWN_QUEUE))]
        wal_segment_size: u64 = 134_217_728;
        /// How it is compressed.
        #[effect(unused(why::OWN_QUEUE))]
        wal_compression: WalCompression;
        /// Stripes of the series' table.
        #[effect(unused(why::OWN_QUEUE))]
        stripe_size: u32 = 16_384;
        /// Pause between two cuts.
        #[effect(unused(why::OWN_QUEUE))]
        truncate_frequency: Duration = hours(2);
        /// Least age of samples that are cut, in milliseconds.
        #[effect(unused(why::OWN_QUEUE))]
        min_wal_time: i64 = 300_000;
        /// Maximum age of unsent samples, in milliseconds. Older samples are dropped.
        max_wal_time: i64 = 14_400_000;
        /// Don't lock the folder.
        #[effect(unused(why::OWN_QUEUE))]
        no_lockfile: bool;
    }
}

choice! {
    /// How the log is compressed.
    pub enum WalCompression {
        None = "none",
        Snappy = "snappy",
        Zstd = "zstd",
        Unset = "",
    }
}

block! {
    /// Where samples go.
    pub struct GeneratorStorage {
        /// Directory of the on-disk remote write queue. Empty disables the metrics generator.
        path: String;
        wal: GeneratorWal;
        /// Longest wait for the last samples at shutdown.
        #[effect(unused("samples that are unsent at shutdown are sent after the next start"))]
        remote_write_flush_deadline: Duration = mins(1);
        /// Prometheus remote write endpoints.
        remote_write: Vec<RemoteWrite>;
        /// Send the tenant ID in the `X-Scope-OrgID` header.
        remote_write_add_org_id_header: bool = true;
    }
}

choice! {
    /// How generators share the work.
    pub enum RingMode {
        Partition = "partition",
        Generator = "generator",
    }
}

choice! {
    /// What records hold.
    pub enum GeneratorCodec {
        PushBytes = "push-bytes",
        Otlp = "otlp",
    }
}

choice! {
    /// Which limit counts.
    pub enum LimiterType {
        Series = "series",
        Entity = "entity",
    }
}

block! {
    /// Makes metrics from spans.
    pub struct MetricsGenerator {
        #[effect(unused(why::NO_GENERATOR_RING))]
        ring: Ring;
        processor: Processors;
        registry: Registry;
        storage: GeneratorStorage;
        /// Spans that ended more than this long before or after they were received are left out of the metrics.
        metrics_ingestion_time_range_slack: Duration = secs(30);
        /// Name of the ring.
        #[effect(unused(why::NO_GENERATOR_RING))]
        override_ring_key: String = "metrics-generator".into();
        /// How generators share the work.
        #[effect(unused(why::NO_GENERATOR_RING))]
        ring_mode: RingMode;
        /// What records hold.
        #[effect(unused("the record format is detected automatically"))]
        codec: GeneratorCodec;
        /// Which per-tenant limit applies: `max_active_series` or `max_active_entities`.
        limiter_type: LimiterType;
        /// Requests at once.
        #[effect(unused(why::OWN_BUFFERS))]
        ingest_concurrency: u32 = 16;
        /// Instance ID of this metrics generator. Empty means the hostname.
        instance_id: String;
        /// Leave the Kafka consumer group at shutdown, so that partitions are rebalanced immediately.
        #[effect(unused(why::NO_KAFKA).monolithic())]
        leave_consumer_group_on_shutdown: bool;
        /// At start, skip what is too old to count.
        #[effect(unused("the backlog is always processed; a span's age is measured when it is received"))]
        skip_stale_backlog_on_startup: bool;
    }
}
