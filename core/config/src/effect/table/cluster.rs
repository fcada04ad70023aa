//! Keys that do something else in a part of a cluster than in a single process.

use super::Row;
use crate::effect::Effect::{Missing, Needless, Works};

const OWN_GOSSIP: &str = "gossip chooses it itself";
const OWN_PACE: &str = "queriers run as many jobs at once as memory allows";

pub(super) const ROWS: &[Row] = &[
    (
        "",
        Works,
        "block_builder ingest.kafka ingest_log.record_format live_store memberlist",
    ),
    (
        "backend_scheduler_client.grpc_client_config",
        Works,
        "tls_enabled tls_cert_path tls_key_path tls_ca_path tls_server_name tls_insecure_skip_verify tls_cipher_suites tls_min_version",
    ),
    ("backend_worker", Works, "backend_scheduler_addr"),
    (
        "live_store_client.grpc_client_config",
        Works,
        "tls_enabled tls_cert_path tls_key_path tls_ca_path tls_server_name tls_insecure_skip_verify tls_cipher_suites tls_min_version",
    ),
    ("distributor", Works, "override_ring_key ring"),
    (
        "metrics_generator",
        Works,
        "leave_consumer_group_on_shutdown",
    ),
    (
        "overrides.defaults.ingestion",
        Works,
        "rate_strategy tenant_shard_size",
    ),
    ("querier", Works, "frontend_worker partition_ring"),
    (
        "block_builder",
        Missing("blocks are cut at live_store.max_block_bytes"),
        "block.max_block_bytes",
    ),
    (
        "block_builder",
        Needless("a block has the times of its spans"),
        "wal.ingestion_time_range_slack",
    ),
    (
        "live_store",
        Needless("a block has the times of its spans"),
        "wal.ingestion_time_range_slack",
    ),
    (
        "live_store",
        Needless("recent traces are no blocks here"),
        "metrics block_reclaim_grace complete_block_concurrency query_block_concurrency",
    ),
    (
        "live_store",
        Missing(
            "recent traces take what memory.limit leaves them; older ones are read back from disk",
        ),
        "max_live_traces_bytes",
    ),
    (
        "ingest.kafka",
        Missing("each part has a consumer group of its own, with Tempo's names"),
        "consumer_group",
    ),
    (
        "ingest.kafka",
        Needless("an offset is committed when what it stands for is durable"),
        "consumer_group_offset_commit_interval",
    ),
    (
        "ingest.kafka",
        Needless("a consumer reads all that it has missed"),
        "target_consumer_lag_at_startup max_consumer_lag_at_startup",
    ),
    (
        "querier.partition_ring",
        Missing("one live store is asked for each partition"),
        "minimize_requests",
    ),
    (
        "querier.frontend_worker",
        Needless(OWN_PACE),
        "parallelism match_max_concurrent",
    ),
    (
        "querier.frontend_worker",
        Needless("names are looked up again when an address does not answer"),
        "dns_lookup_duration",
    ),
    (
        "memberlist",
        Needless(OWN_GOSSIP),
        "gossip_to_dead_nodes_time dead_node_reclaim_time notify_interval received_messages_queue_size \
         processed_messages_queue_size obsolete_entries_timeout leave_timeout watch_prefix_buffer_size",
    ),
    (
        "memberlist",
        Missing("messages are not compressed"),
        "compression_enabled compression_algorithm",
    ),
    (
        "memberlist",
        Missing("the page of the members has no messages"),
        "message_history_buffer_bytes",
    ),
    (
        "memberlist",
        Missing("messages go to members of any zone"),
        "zone_aware_routing",
    ),
    (
        "memberlist",
        Missing("the way of messages is not measured"),
        "propagation_delay_tracker",
    ),
];
