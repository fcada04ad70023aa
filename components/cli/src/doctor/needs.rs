//! What a target needs of disks, the bucket, Kafka and other processes.

use std::path::PathBuf;

use vivace_config::blocks::gateway::StateBackend;
use vivace_config::blocks::live_store::LiveStore;
use vivace_config::blocks::object_stores::StoreKind;
use vivace_config::blocks::ring::KvStoreKind;
use vivace_config::{Config, SCALABLE_SINGLE_BINARY};
use vivace_kafka::TopicRights;

/// What a directory is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryUse {
    /// It has the only copy of something.
    Durable,
    /// What it has can be made again.
    Scratch,
    /// The server runs without it.
    Optional,
}

pub const INGEST_LOG_KEY: &str = "ingest_log.embedded.path";

#[derive(Clone, Debug)]
pub struct Folder {
    /// The key that moves it.
    pub key: &'static str,
    pub path: PathBuf,
    pub used: DirectoryUse,
}

pub fn folders(config: &Config) -> Vec<Folder> {
    if config.read_only {
        return Vec::new();
    }
    let is_all = config.target == "all";
    // A replica has all components.
    let is = |targets: &[&str]| {
        targets.contains(&config.target.as_str()) || config.is_scalable_single_binary()
    };
    let has_generator = is(&["all", "sampler"]) || config.target.starts_with("metrics-generator");
    let (trace, live) = (&config.storage.trace, &config.live_store);
    let has_own_wal = live.wal.path != LiveStore::default().wal.path;
    let has_local_bucket =
        trace.backend == StoreKind::Local && bucket(config) == Some(Access::Write);
    let mut folders = Vec::new();
    let mut add = |is_needed: bool, key, path: &str, used| {
        if is_needed && !path.is_empty() {
            let path = path.into();
            folders.push(Folder { key, path, used });
        }
    };
    add(
        is_all,
        INGEST_LOG_KEY,
        &config.ingest_log_path(),
        DirectoryUse::Durable,
    );
    add(
        has_local_bucket,
        "storage.trace.local.path",
        &trace.local.path,
        DirectoryUse::Durable,
    );
    add(
        is_all && !has_own_wal,
        "storage.trace.wal.path",
        &trace.wal.path,
        DirectoryUse::Scratch,
    );
    let has_wal = is(&["live-store"]) || (is_all && has_own_wal);
    add(
        has_wal,
        "live_store.wal.path",
        &live.wal.path,
        DirectoryUse::Scratch,
    );
    add(
        is(&["live-store"]),
        "live_store.shutdown_marker_dir",
        &live.shutdown_marker_dir,
        DirectoryUse::Optional,
    );
    add(
        is(&["block-builder"]),
        "block_builder.wal.path",
        &config.block_builder.wal.path,
        DirectoryUse::Scratch,
    );
    let adaptive = if is_all {
        DirectoryUse::Durable
    } else {
        DirectoryUse::Scratch
    };
    let has_adaptive = is(&["sampler"]) || (is_all && !config.adaptive_traces.path.is_empty());
    add(
        has_adaptive,
        "adaptive_traces.path",
        &config.adaptive_traces_path(),
        adaptive,
    );
    let samples = &config.metrics_generator.storage.path;
    add(
        has_generator,
        "metrics_generator.storage.path",
        samples,
        DirectoryUse::Durable,
    );
    let work = &config.backend_scheduler.local_work_path;
    add(
        is(&["all", "backend-scheduler"]),
        "backend_scheduler.local_work_path",
        work,
        DirectoryUse::Optional,
    );
    let has_copy = config.gateway.enabled && is(&["all", "gateway"]) && bucket(config).is_some();
    add(
        has_copy,
        "gateway.store.cache_path",
        &config.gateway_cache_path(),
        DirectoryUse::Optional,
    );
    folders
}

/// What a target does with the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    /// It writes only when an operator changes something through its API.
    Admin,
    Write,
}

pub fn bucket(config: &Config) -> Option<Access> {
    match config.target.as_str() {
        _ if config.read_only => Some(Access::Read),
        "all"
        | "block-builder"
        | "backend-scheduler"
        | "backend-worker"
        | "compactor"
        | "sampler"
        | SCALABLE_SINGLE_BINARY => Some(Access::Write),
        "query-frontend" => Some(Access::Admin),
        "gateway" if config.gateway.store.backend == StateBackend::Object => Some(Access::Admin),
        "querier" | "sampler-gateway" => Some(Access::Read),
        _ => None,
    }
}

#[derive(Clone, Debug)]
pub struct Topic {
    pub name: String,
    /// Else one of sampling.
    pub is_ingest: bool,
    pub rights: TopicRights,
    /// A consumer group whose offsets it reads.
    pub group: Option<String>,
}

pub fn topics(config: &Config) -> Vec<Topic> {
    let topic = |name: &str, is_ingest, rights: &str, group: Option<&str>| Topic {
        name: name.to_owned(),
        is_ingest,
        rights: TopicRights {
            read: rights.contains('r'),
            write: rights.contains('w'),
        },
        group: group.map(str::to_owned),
    };
    let ingest = |rights, group| topic(&config.ingest.kafka.topic, true, rights, group);
    let sampling = &config.adaptive_traces.kafka;
    let mut topics = match config.target.as_str() {
        "distributor" => vec![ingest("w", None)],
        "live-store" | "block-builder" => vec![ingest("r", Some("block-builder"))],
        "querier" | "query-frontend" | "backend-scheduler" => {
            vec![ingest("", Some("block-builder"))]
        }
        "metrics-generator" | "metrics-generator-no-local-blocks" => {
            vec![ingest("r", Some("metrics-generator"))]
        }
        "sampler-gateway" => vec![topic(&sampling.topic, false, "w", None)],
        "sampler" => vec![
            topic(&sampling.topic, false, "r", Some(&sampling.consumer_group)),
            topic(&sampling.decisions_topic, false, "rw", None),
        ],
        SCALABLE_SINGLE_BINARY => vec![
            ingest("rw", Some("block-builder")),
            topic(&sampling.topic, false, "rw", Some(&sampling.consumer_group)),
            topic(&sampling.decisions_topic, false, "rw", None),
        ],
        _ => Vec::new(),
    };
    if config.target.starts_with("sampler") && config.adaptive_traces.forward.endpoint.is_empty() {
        topics.push(ingest("w", None));
    }
    topics.retain(|topic| !topic.name.is_empty());
    topics
}

/// Whether the target reads both the bucket and the block builders' offsets in Kafka.
pub fn shared_bucket(config: &Config) -> bool {
    let reads_offsets = |topic: &Topic| topic.group.as_deref() == Some("block-builder");
    bucket(config).is_some() && topics(config).iter().any(reads_offsets)
}

pub fn gossip(config: &Config) -> bool {
    let without_ring = [
        "all",
        "block-builder",
        "backend-worker",
        "compactor",
        "gateway",
    ];
    !without_ring.contains(&config.target.as_str())
        && config.live_store.ring.kvstore.store == KvStoreKind::Memberlist
}

/// Whether other processes find the target's gRPC address in a ring.
pub fn is_called_by_ring(config: &Config) -> bool {
    let targets = ["live-store", "sampler", SCALABLE_SINGLE_BINARY];
    targets.contains(&config.target.as_str())
}

pub fn calls_live_stores(config: &Config) -> bool {
    ["query-frontend", SCALABLE_SINGLE_BINARY].contains(&config.target.as_str())
}

/// The addresses in the configuration that the target calls, each with its key.
pub fn peers(config: &Config) -> Vec<(String, &str)> {
    let upstreams = &config.gateway.upstreams;
    let lists: Vec<(String, &String)> = match config.target.as_str() {
        "querier" => vec![(
            "querier.frontend_worker.frontend_address".into(),
            &config.querier.frontend_worker.frontend_address,
        )],
        "backend-worker" | "compactor" => vec![(
            "backend_worker.backend_scheduler_addr".into(),
            &config.backend_worker.backend_scheduler_addr,
        )],
        "gateway" => [
            ("sampler_gateway", &upstreams.sampler_gateway),
            ("distributor", &upstreams.distributor),
            ("query_frontend", &upstreams.query_frontend),
            ("backend_scheduler", &upstreams.backend_scheduler),
        ]
        .into_iter()
        .flat_map(|(name, upstream)| {
            let lists = [&upstream.http_address, &upstream.grpc_address];
            lists.map(|list| (format!("gateway.upstreams.{name}"), list))
        })
        .collect(),
        _ => Vec::new(),
    };
    let mut peers = Vec::new();
    for (key, list) in lists {
        let addresses = list.split(',').map(str::trim);
        peers.extend((addresses.filter(|one| !one.is_empty())).map(|one| (key.clone(), one)));
    }
    peers
}
