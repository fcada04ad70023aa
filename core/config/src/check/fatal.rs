//! Settings with which the process cannot start.

use std::collections::HashMap;

use crate::blocks::cache::CacheRole;
use crate::blocks::gateway::StateBackend;
use crate::blocks::ingest_log::LogBackend;
use crate::blocks::object_stores::StoreKind;
use crate::blocks::root::Config;
use crate::blocks::server::Server;
use crate::blocks::tenant_limits::RateStrategy;
use crate::error::Problem;
use crate::scalable::SCALABLE_SINGLE_BINARY;
use crate::types::Duration;
use crate::yaml::Mark;

/// The targets of Tempo 3, the scalable single binary, those of sampling, the compactor and the gateway.
pub const TARGETS: &[&str] = &[
    "all",
    SCALABLE_SINGLE_BINARY,
    "distributor",
    "live-store",
    "block-builder",
    "metrics-generator",
    "metrics-generator-no-local-blocks",
    "querier",
    "query-frontend",
    "backend-scheduler",
    "backend-worker",
    "compactor",
    "sampler-gateway",
    "sampler",
    "gateway",
];

/// Those that work without a Kafka topic.
const WITHOUT_KAFKA: &[&str] = &[
    "all",
    "backend-scheduler",
    "backend-worker",
    "compactor",
    "gateway",
];

/// Those that neither read nor write blocks.
const WITHOUT_STORE: &[&str] = &[
    "distributor",
    "live-store",
    "metrics-generator",
    "metrics-generator-no-local-blocks",
];

/// The highest level of zstd that needs no extra memory to read.
const MAX_ZSTD_LEVEL: u32 = 19;

/// Collects problems by key.
#[derive(Default)]
pub(super) struct Found(Vec<Problem>);

impl Found {
    pub(super) fn add(&mut self, path: &str, message: impl Into<String>) {
        self.0.push(Problem {
            mark: Mark::default(),
            path: path.to_string(),
            message: message.into(),
        });
    }

    pub(super) fn add_if(&mut self, wrong: bool, path: &str, message: impl Into<String>) {
        if wrong {
            self.add(path, message);
        }
    }
}

/// Everything that keeps the process from starting.
pub fn fatal(config: &Config) -> Vec<Problem> {
    let mut found = Found(target(config));
    storage(config, &mut found);
    super::retention::bucket_size(config, &mut found);
    cluster(config, &mut found);
    queries(config, &mut found);
    caches(config, &mut found);
    server(&config.server, "server", &mut found);
    if config.internal_server.enable {
        server(
            &config.internal_server.server,
            "internal_server",
            &mut found,
        );
    }
    process(config, &mut found);
    super::receivers::receivers(config, &mut found);
    super::ports::clashes(config, &mut found);
    ingest_log(config, &mut found);
    super::adaptive_traces::adaptive_traces(config, &mut found);
    super::gateway::gateway(config, &mut found);
    super::links::links(config, &mut found);
    let mut problems = found.0;
    let defaults = &config.overrides.defaults;
    problems.extend(super::tenant_retention("overrides.defaults", defaults));
    problems.extend(super::attribute_limits("overrides.defaults", defaults));
    problems
}

/// What is wrong with the target, whatever else is wrong.
pub fn target(config: &Config) -> Vec<Problem> {
    let mut found = Found::default();
    let target = config.target.as_str();
    if config.is_scalable_single_binary() && config.ingest.kafka.topic.is_empty() {
        let message = format!(
            "{target} needs Kafka, unlike in Tempo 2: use `all` for one process without Kafka, or set ingest.kafka.address and \
             ingest.kafka.topic for three replicas (docs/operate/high-availability.md)"
        );
        found.add("target", message);
    } else if !TARGETS.contains(&target) {
        let near =
            crate::removed::nearest(target, TARGETS).map(|near| format!("; did you mean {near}?"));
        found.add(
            "target",
            format!(
                "unrecognised module name: {target}{}",
                near.unwrap_or_default()
            ),
        );
    }
    found.0
}

/// What a part of a cluster needs beside its own settings.
fn cluster(config: &Config, found: &mut Found) {
    let target = config.target.as_str();
    // These have topics of their own, and do not write to the ingest log then.
    let forwards = matches!(target, "sampler-gateway" | "sampler")
        && !config.adaptive_traces.forward.endpoint.is_empty();
    // Its missing topic is reported with the target.
    let is_scalable = config.is_scalable_single_binary();
    if TARGETS.contains(&target) && !WITHOUT_KAFKA.contains(&target) && !forwards && !is_scalable {
        found.add_if(
            config.ingest.kafka.topic.is_empty(),
            "ingest.kafka.topic",
            format!(
                "the Kafka topic has not been configured; target {} needs it",
                config.target
            ),
        );
    }
    found.add_if(
        target == "compactor" && config.backend_worker.backend_scheduler_addr.is_empty(),
        "backend_worker.backend_scheduler_addr",
        "must be set for target compactor. Unlike in Tempo 2, a compactor gets its jobs from a backend-scheduler, and \
         retention needs a backend-worker; target `all` has all three",
    );
    let ring = &config.distributor.ring;
    let strategy = config.overrides.defaults.ingestion.rate_strategy;
    let receives = is_scalable || matches!(target, "distributor" | "sampler-gateway");
    if receives && strategy == RateStrategy::Global {
        for (name, time) in [
            ("heartbeat_period", ring.heartbeat_period),
            ("heartbeat_timeout", ring.heartbeat_timeout),
        ] {
            found.add_if(
                time.is_zero(),
                &format!("distributor.ring.{name}"),
                "must be above 0: rate_strategy global needs heartbeats to count the healthy distributors",
            );
        }
    }
}

fn storage(config: &Config, found: &mut Found) {
    let trace = &config.storage.trace;
    let empty = |text: &str| text.is_empty();
    match trace.backend {
        StoreKind::Unset if WITHOUT_STORE.contains(&config.target.as_str()) => {}
        StoreKind::Unset
            if config.target == "gateway" && config.gateway.store.backend == StateBackend::File => {
        }
        StoreKind::Unset => found.add(
            "storage.trace.backend",
            "failed to create store: unknown backend (the key is missing): set it to local, s3, gcs or azure. \
             -config.file replaces the built-in file, which `vivace -config.print-default` prints. \
             To change only some of its settings, use -config.overlay=FILE instead",
        ),
        StoreKind::Local => found.add_if(
            empty(&trace.local.path),
            "storage.trace.local.path",
            "must be set when storage.trace.backend is local",
        ),
        StoreKind::S3 => found.add_if(
            empty(&trace.s3.bucket),
            "storage.trace.s3.bucket",
            "must be set when storage.trace.backend is s3",
        ),
        StoreKind::Gcs => {
            found.add_if(
                empty(&trace.gcs.bucket_name),
                "storage.trace.gcs.bucket_name",
                "must be set when storage.trace.backend is gcs",
            );
        }
        StoreKind::Azure => found.add_if(
            empty(&trace.azure.container_name),
            "storage.trace.azure.container_name",
            "must be set when storage.trace.backend is azure",
        ),
    }
    found.add_if(
        empty(&trace.wal.path),
        "storage.trace.wal.path",
        "must be set",
    );
    let rate = trace.block.bloom_filter_false_positive;
    found.add_if(
        !(rate > 0.0 && rate < 1.0),
        "storage.trace.block.bloom_filter_false_positive",
        format!("invalid bloom filter fp rate {rate}: it must be between 0 and 1"),
    );
    found.add_if(
        !(1..=MAX_ZSTD_LEVEL).contains(&trace.block.zstd_level),
        "storage.trace.block.zstd_level",
        format!("must be from 1 to {MAX_ZSTD_LEVEL}"),
    );
    found.add_if(
        trace.block.bloom_filter_shard_size_bytes == 0,
        "storage.trace.block.bloom_filter_shard_size_bytes",
        "positive value required for bloom-filter shard size",
    );
}

fn queries(config: &Config, found: &mut Found) {
    let frontend = &config.query_frontend;
    let prefix = config.http_api_prefix.as_str();
    found.add_if(
        !prefix.is_empty() && !is_path(prefix),
        "http_api_prefix",
        format!("{prefix:?} must start with a slash, such as /tempo, and must not contain braces"),
    );
    for (index, pattern) in frontend.url_deny_list.iter().enumerate() {
        if let Err(error) = regex::Regex::new(pattern) {
            let path = format!("query_frontend.url_deny_list[{index}]");
            found.add(&path, format!("invalid regular expression: {error}"));
        }
    }
    let headers = frontend.log_query_request_headers.as_str();
    header_names("query_frontend.log_query_request_headers", headers, found);
    let (after, cutoff) = (
        frontend.search.query_backend_after,
        frontend.query_end_cutoff,
    );
    found.add_if(
        cutoff > after,
        "query_frontend.search.query_backend_after",
        format!("QueryBackendAfter ({after}) must be greater than query end cutoff ({cutoff})"),
    );
    found.add_if(
        !(2..=100_000).contains(&frontend.trace_by_id.query_shards),
        "query_frontend.trace_by_id.query_shards",
        "frontend query shards should be between 2 and 100000 (both inclusive)",
    );
}

/// A path that can stand in front of others.
pub(super) fn is_path(text: &str) -> bool {
    text.starts_with('/') && !text.contains(['{', '}'])
}

pub(super) fn is_header_name(name: &str) -> bool {
    let token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    name.bytes().all(token)
}

/// Checks a list with commas.
fn header_names(path: &str, list: &str, found: &mut Found) {
    for name in list.split(',').map(str::trim) {
        found.add_if(
            !is_header_name(name),
            path,
            format!("{name:?} is not a valid header name"),
        );
    }
}

fn caches(config: &Config, found: &mut Found) {
    let mut by_role: HashMap<CacheRole, usize> = HashMap::new();
    for (index, cache) in config.cache.caches.iter().enumerate() {
        let path = format!("cache.caches[{index}]");
        found.add_if(
            cache.memcached.is_some() == cache.redis.is_some(),
            &path,
            "exactly one of memcached and redis must be set",
        );
        found.add_if(
            cache.roles.is_empty(),
            &path,
            "at least one role must be set",
        );
        for role in &cache.roles {
            if by_role.insert(*role, index).is_some() {
                found.add(
                    &path,
                    format!("the role {role} is already assigned to another cache"),
                );
            }
        }
    }
}

fn server(server: &Server, path: &str, found: &mut Found) {
    for (key, network) in [
        ("http_listen_network", &server.http_listen_network),
        ("grpc_listen_network", &server.grpc_listen_network),
    ] {
        // The internal server has no gRPC listener and so no network for it.
        found.add_if(
            !matches!(network.as_str(), "tcp" | "tcp4" | "tcp6" | ""),
            &format!("{path}.{key}"),
            format!("{network:?} must be tcp, tcp4 or tcp6"),
        );
    }
    for (key, host) in [
        ("http_listen_address", &server.http_listen_address),
        ("grpc_listen_address", &server.grpc_listen_address),
    ] {
        // An IPv6 address has at least two colons.
        found.add_if(
            host.contains('/') || host.matches(':').count() == 1,
            &format!("{path}.{key}"),
            format!("{host:?} must be a host without a scheme or port, such as 0.0.0.0"),
        );
    }
    let prefix = server.http_path_prefix.as_str();
    found.add_if(
        !prefix.is_empty() && !is_path(prefix),
        &format!("{path}.http_path_prefix"),
        format!("{prefix:?} must start with a slash, and must not contain braces"),
    );
    header_names(
        &format!("{path}.log_source_ips_header"),
        &server.log_source_ips_header,
        found,
    );
    header_names(
        &format!("{path}.log_request_exclude_headers_list"),
        &server.log_request_exclude_headers_list,
        found,
    );
    if let Err(error) = regex::Regex::new(&server.log_source_ips_regex) {
        let path = format!("{path}.log_source_ips_regex");
        found.add(&path, format!("invalid regular expression: {error}"));
    }
    let pair = (
        server.log_source_ips_header.is_empty(),
        server.log_source_ips_regex.is_empty(),
    );
    found.add_if(
        pair.0 != pair.1,
        &format!("{path}.log_source_ips_header"),
        "log_source_ips_header and log_source_ips_regex must be set together",
    );
    for (name, tls) in [
        ("http_tls_config", &server.http_tls_config),
        ("grpc_tls_config", &server.grpc_tls_config),
    ] {
        let has_key = !tls.key.is_empty() || !tls.key_file.is_empty();
        found.add_if(
            tls.is_enabled() != has_key,
            &format!("{path}.{name}"),
            "a certificate and its private key must be set together",
        );
        let both = (!tls.cert.is_empty() && !tls.cert_file.is_empty())
            || (!tls.key.is_empty() && !tls.key_file.is_empty())
            || (!tls.client_ca.is_empty() && !tls.client_ca_file.is_empty());
        found.add_if(
            both,
            &format!("{path}.{name}"),
            "set either the inline value or its file, not both",
        );
    }
}

fn process(config: &Config, found: &mut Found) {
    const MAX_SHARDS: usize = 1024;
    found.add_if(
        config.shards > MAX_SHARDS,
        "shards",
        format!("must be at most {MAX_SHARDS}"),
    );
    const MIN_MEMORY: u64 = 16 << 20;
    found.add_if(
        config.memory.limit.0 != 0 && config.memory.limit.0 < MIN_MEMORY,
        "memory.limit",
        "must be 0 (automatic) or at least 16MiB",
    );
    // What runs again and again needs a pause.
    for (path, period) in [
        (
            "overrides.per_tenant_override_period",
            config.overrides.per_tenant_override_period,
        ),
        (
            "live_store.flush_check_period",
            config.live_store.flush_check_period,
        ),
        (
            "live_store.commit_interval",
            config.live_store.commit_interval,
        ),
    ] {
        found.add_if(
            period <= Duration::ZERO,
            path,
            format!("{period} must be above 0"),
        );
    }
    for (index, write) in config
        .metrics_generator
        .storage
        .remote_write
        .iter()
        .enumerate()
    {
        let path = format!("metrics_generator.storage.remote_write[{index}].url");
        found.add_if(write.url.is_empty(), &path, "must be set");
    }
    let ratio = config.memory.automemlimit_ratio;
    found.add_if(
        !(ratio > 0.0 && ratio <= 1.0),
        "memory.automemlimit_ratio",
        format!("{ratio} must be above 0 and at most 1"),
    );
    let mut names = HashMap::new();
    for forwarder in &config.distributor.forwarders {
        let path = "distributor.forwarders";
        found.add_if(forwarder.name.is_empty(), path, "a forwarder needs a name");
        found.add_if(
            names.insert(forwarder.name.as_str(), ()).is_some(),
            path,
            format!("duplicate forwarder name {:?}", forwarder.name),
        );
        found.add_if(
            forwarder.otlpgrpc.endpoints.is_empty(),
            path,
            format!("the forwarder {:?} has no endpoints", forwarder.name),
        );
    }
}

fn ingest_log(config: &Config, found: &mut Found) {
    const MIN_SEGMENT: u64 = 1 << 20;
    const MAX_SEGMENT: u64 = 4 << 30;
    const MAX_PARTITIONS: u32 = 4096;
    const MIN_COMMIT: u64 = 64 << 10;
    const MAX_COMMIT: u64 = 1 << 30;
    let log = &config.ingest_log;
    match log.backend {
        LogBackend::Embedded => {}
        LogBackend::Kafka => found.add(
            "ingest_log.backend",
            "`kafka` is not selected with this key; remove it. To use Kafka, set ingest.kafka.address and ingest.kafka.topic \
             and run each component with its own -target (microservices mode); target `all` always uses the embedded log",
        ),
        LogBackend::ObjectStore => found.add(
            "ingest_log.backend",
            "`object_store` is not supported; remove the key to use the embedded log on local disk",
        ),
    }
    let embedded = &log.embedded;
    found.add_if(
        !(MIN_SEGMENT..=MAX_SEGMENT).contains(&embedded.segment_size.0),
        "ingest_log.embedded.segment_size",
        "must be from 1MiB to 4GiB",
    );
    // A record that is larger than a segment gets a segment of its own size.
    let default_record_bytes = crate::blocks::ingest_log::EmbeddedLog::default()
        .max_record_size
        .0;
    let max_record_bytes = default_record_bytes.max(embedded.segment_size.0 / 2);
    found.add_if(
        !(1..=max_record_bytes).contains(&embedded.max_record_size.0),
        "ingest_log.embedded.max_record_size",
        "must be above 0, and at most 32MiB or half of segment_size",
    );
    found.add_if(
        embedded.max_bytes.0 != 0
            && embedded.max_bytes.0 < embedded.segment_size.0.saturating_mul(3),
        "ingest_log.embedded.max_bytes",
        "must be 0 (no limit) or at least 3 times segment_size",
    );
    found.add_if(
        embedded.partitions > MAX_PARTITIONS,
        "ingest_log.embedded.partitions",
        format!("must be at most {MAX_PARTITIONS}"),
    );
    found.add_if(
        !(MIN_COMMIT..=MAX_COMMIT).contains(&embedded.max_commit_bytes.0),
        "ingest_log.embedded.max_commit_bytes",
        "must be from 64KiB to 1GiB",
    );
    let interval = embedded.max_commit_interval.as_nanos();
    found.add_if(
        !(0..=1_000_000_000).contains(&interval),
        "ingest_log.embedded.max_commit_interval",
        "must be from 0 to 1s",
    );
}
