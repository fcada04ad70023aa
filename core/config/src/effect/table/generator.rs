//! Metrics of spans.

use super::Row;
use super::why::{NO_KAFKA, OWN_BUFFERS};
use crate::effect::Effect::{Needless, Works};

pub(super) const ROWS: &[Row] = &[
    (
        "metrics_generator",
        Works,
        "metrics_ingestion_time_range_slack limiter_type instance_id",
    ),
    (
        "metrics_generator",
        Needless(NO_KAFKA),
        "leave_consumer_group_on_shutdown",
    ),
    (
        "metrics_generator",
        Needless("Kafka's consumer group gives the generators their partitions"),
        "ring override_ring_key ring_mode",
    ),
    (
        "metrics_generator",
        Needless("the form of a record is recognized"),
        "codec",
    ),
    (
        "metrics_generator",
        Needless(
            "a backlog is counted: spans are late by the time of their arrival, not of reading",
        ),
        "skip_stale_backlog_on_startup",
    ),
    (
        "metrics_generator",
        Needless(OWN_BUFFERS),
        "ingest_concurrency processor.service_graphs.workers",
    ),
    (
        "metrics_generator.registry",
        Works,
        "collection_interval stale_duration external_labels inject_tenant_id_as max_label_name_length max_label_value_length",
    ),
    (
        "metrics_generator.storage",
        Works,
        "path remote_write remote_write_add_org_id_header wal.max_wal_time",
    ),
    (
        "metrics_generator.storage",
        Needless("what is not sent when the process stops is sent after the next start"),
        "remote_write_flush_deadline",
    ),
    (
        "metrics_generator.storage.wal",
        Needless("the queue of samples has a format of its own"),
        "wal_segment_size wal_compression stripe_size truncate_frequency min_wal_time no_lockfile",
    ),
    (
        "metrics_generator.processor.service_graphs",
        Works,
        "wait max_items histogram_buckets dimensions enable_client_server_prefix enable_messaging_system_latency_histogram \
         peer_attributes span_multiplier_key enable_tracestate_span_multiplier enable_virtual_node_label \
         database_name_attributes filter_policies",
    ),
    (
        "metrics_generator.processor.span_metrics",
        Works,
        "histogram_buckets intrinsic_dimensions.service intrinsic_dimensions.span_name intrinsic_dimensions.span_kind \
         intrinsic_dimensions.status_code intrinsic_dimensions.status_message dimensions dimension_mappings \
         enable_target_info span_multiplier_key enable_tracestate_span_multiplier filter_policies \
         target_info_excluded_dimensions enable_instance_label",
    ),
    (
        "metrics_generator.processor.span_metrics",
        Needless("the names of processors in overrides choose the parts"),
        "subprocessors",
    ),
    (
        "metrics_generator.processor.host_info",
        Works,
        "host_identifiers metric_name",
    ),
    (
        "overrides.defaults.metrics_generator",
        Works,
        "processors max_active_series max_active_entities max_cardinality_per_label collection_interval disable_collection \
         generate_native_histograms native_histogram_bucket_factor native_histogram_max_bucket_number \
         native_histogram_min_reset_duration trace_id_label_name remote_write_headers ingestion_time_range_slack \
         span_name_sanitization",
    ),
    (
        "overrides.defaults.metrics_generator",
        Needless("Tempo ignores it too"),
        "ring_size",
    ),
    (
        "overrides.defaults.metrics_generator",
        Needless(OWN_BUFFERS),
        "forwarder",
    ),
    (
        "overrides.defaults.metrics_generator.processor.service_graphs",
        Works,
        "histogram_buckets dimensions peer_attributes filter_policies enable_client_server_prefix \
         enable_messaging_system_latency_histogram enable_virtual_node_label span_multiplier_key \
         enable_tracestate_span_multiplier database_name_attributes",
    ),
    (
        "overrides.defaults.metrics_generator.processor.span_metrics",
        Works,
        "histogram_buckets dimensions intrinsic_dimensions dimension_mappings filter_policies enable_target_info \
         target_info_excluded_dimensions enable_instance_label span_multiplier_key enable_tracestate_span_multiplier",
    ),
    (
        "overrides.defaults.metrics_generator.processor.host_info",
        Works,
        "host_identifiers metric_name",
    ),
];
