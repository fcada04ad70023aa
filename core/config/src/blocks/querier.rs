//! `querier` (configuration.md §6.2).

use super::grpc_client::{Backoff, ClientClusterValidation, GrpcClient};
use crate::block::block;
use crate::effect::{own, unsupported, unused, why};
use crate::types::{Duration, MIB, Size, hours, millis, secs};

block! {
    /// Search jobs.
    pub struct QuerierSearch {
        /// Timeout of one job of a search, tag or metrics query. The query then fails with 504. 0 means none.
        query_timeout: Duration = secs(30);
    }
}

block! {
    /// Another store that traces are asked from.
    pub struct ExternalTraces {
        /// Base URL of a backend that serves `/api/traces/{id}` as protobuf. Query frontends call it if
        /// `query_frontend.trace_by_id.external_enabled` is set.
        endpoint: String;
        /// Timeout of a request to the endpoint. 0 means none.
        timeout: Duration = secs(10);
    }
}

block! {
    /// Jobs of trace by id.
    pub struct QuerierTraceById {
        /// Timeout of the lookup of a trace in blocks. The request then fails with 504. 0 means none.
        query_timeout: Duration = secs(10);
        external: ExternalTraces;
    }
}

block! {
    /// Metrics jobs.
    pub struct QuerierMetrics {
        /// Blocks that a job reads at once.
        concurrent_blocks: u32 = 2;
        /// From 0 to 1: which part of a block must be in the asked time to use its index of times.
        time_overlap_cutoff: f64 = 0.2;
    }
}

block! {
    /// How live-stores are asked.
    pub struct QuerierPartitionRing {
        /// Ask one owner of each partition instead of all.
        #[effect(unsupported("one live store is queried per partition"))]
        minimize_requests: bool = true;
        /// Delay before a hedged request goes to another live store of the partition.
        hedging_delay: Duration = millis(100);
        /// Availability zone whose live stores are queried first.
        preferred_zone: String;
    }
}

block! {
    /// The connection to the query-frontends.
    pub struct FrontendWorker {
        /// gRPC address of the query frontends, as host:port. The querier connects to every address that the name resolves to.
        frontend_address: String;
        /// Pause between two look-ups of the name.
        #[effect(unused("names are resolved again when an address stops responding"))]
        dns_lookup_duration: Duration = secs(10);
        /// Connections to each query-frontend.
        #[effect(unused(why::OWN_PACE))]
        parallelism: u32 = 2;
        /// Let `max_concurrent_queries` decide instead.
        #[effect(unused(why::OWN_PACE))]
        match_max_concurrent: bool = true;
        /// ID of this querier.
        #[effect(unused("query frontends identify queriers by address"))]
        id: String;
        grpc_client_config: GrpcClient = GrpcClient {
            max_send_msg_size: 16 * MIB as usize,
            backoff_config: Backoff { min_period: millis(100), max_period: secs(1), max_retries: 5 },
            initial_stream_window_size: Size(0),
            initial_connection_window_size: Size(0),
            connect_timeout: Duration::ZERO,
            connect_backoff_base_delay: Duration::ZERO,
            connect_backoff_max_delay: Duration::ZERO,
            cluster_validation: ClientClusterValidation::default(),
            ..GrpcClient::default()
        };
    }
}

block! {
    /// Runs the jobs of the query-frontends.
    pub struct Querier {
        search: QuerierSearch;
        trace_by_id: QuerierTraceById;
        /// Use the sidecars of blocks. Without them, queries give the same results and read more. Query frontends use this key too.
        #[effect(own())]
        read_sidecars: bool = true;
        #[effect(unused(why::OWN_PACE))]
        metrics: QuerierMetrics;
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        partition_ring: QuerierPartitionRing;
        /// Jobs at once.
        #[effect(unused(why::OWN_PACE))]
        max_concurrent_queries: u32 = 20;
        #[effect(unused(why::ONE_PROCESS).monolithic())]
        frontend_worker: FrontendWorker;
        /// Wait added to each query, for tests.
        #[effect(unsupported("queries are not delayed"))]
        extra_query_delay: Duration;
        #[effect(unused(why::TEMPO_TOO))]
        shuffle_sharding_ingesters_enabled: bool;
        #[effect(unused(why::TEMPO_TOO))]
        shuffle_sharding_ingesters_lookback_period: Duration = hours(1);
        #[effect(unused(why::TEMPO_TOO))]
        query_relevant_ingesters: bool;
        #[effect(unused(why::TEMPO_TOO))]
        secondary_ingester_ring: String;
    }
}
