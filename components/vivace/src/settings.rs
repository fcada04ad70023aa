//! From the configuration, which is Tempo's, to the settings of each part.

use std::time::Duration;

use ::http::{HeaderName, HeaderValue};
use uuid::Uuid;
use vivace_block::dedicated::{self, ColumnOption, DedicatedColumn};
use vivace_block::{Format, WellKnown};
use vivace_block_builder as block_builder;
use vivace_block_writer::Options;
use vivace_columns::Level;
use vivace_config::Config;
use vivace_config::blocks::distributor::LogSpans;
use vivace_config::blocks::live_store::LiveStore;
use vivace_config::blocks::process::{DiskDriver, NetDriver, PinShards};
use vivace_config::blocks::receivers::HttpReceiver;
use vivace_config::blocks::storage::{self, BlockVersion, ColumnScope, ColumnType};
use vivace_config::types::Secret;
use vivace_distributor as distributor;
use vivace_engine::Dedicated;
use vivace_ingest_log as ingest_log;
use vivace_live_store as live_store;
use vivace_shards::http::compression::Encoding;
use vivace_shards::runtime::{self, Cpus, DiskChoice, DriverChoice, Pin, Plan};

use crate::listeners::OtlpHttp;
use crate::memory_plan::MemoryPlan;
use crate::roles::COMMIT_GROUP;

/// Ages of sections are looked at no more often.
const CHECK_PERIOD_LEAST: Duration = Duration::from_millis(50);
/// And no more seldom.
const CHECK_PERIOD_MOST: Duration = Duration::from_secs(5);
/// Bytes that one group of records syncs together and a queue in front of it may hold.
const PENDING_GROUPS: u64 = 8;

/// How many shards there are on these CPUs, and whether they are bound to them.
pub fn shards(config: &Config, cpus: Cpus) -> Plan {
    let pin = match (config.runtime.pin, config.runtime.pin_threads) {
        (PinShards::Always, _) | (PinShards::Auto, Some(true)) => Pin::Always,
        (PinShards::Never, _) | (PinShards::Auto, Some(false)) => Pin::Never,
        (PinShards::Auto, None) => Pin::Auto,
    };
    cpus.plan(config.shards, pin)
}

/// The runtime.
pub fn runtime(config: &Config, shards: Plan, memory_limit_bytes: u64) -> runtime::Config {
    runtime::Config {
        shards: shards.shards,
        pin: shards.pinned,
        driver: match config.runtime.driver {
            NetDriver::Auto => DriverChoice::Auto,
            NetDriver::IoUring => DriverChoice::Uring,
            NetDriver::Epoll => DriverChoice::Epoll,
        },
        disk: match config.runtime.disk {
            DiskDriver::Auto => DiskChoice::Auto,
            DiskDriver::IoUring => DiskChoice::Uring,
            DiskDriver::Pwrite => DiskChoice::Pwrite,
            DiskDriver::Glommio => DiskChoice::Glommio,
        },
        memory_limit_bytes,
        ..runtime::Config::default()
    }
}

/// A metrics generator that lags behind finds so much in the log, half of `max_bytes` at most. A minute of it is there always.
const KEPT_FOR_METRICS: u64 = 4 << 30;

/// The embedded log.
pub fn ingest_log(config: &Config) -> ingest_log::Config {
    let log = &config.ingest_log.embedded;
    let max_group_bytes = log.max_commit_bytes.0;
    ingest_log::Config {
        path: config.ingest_log_path().into(),
        partitions: log.partitions,
        segment_bytes: log.segment_size.0,
        max_record_bytes: log.max_record_size.0,
        max_group_bytes,
        max_pending_bytes: max_group_bytes * PENDING_GROUPS,
        min_free_bytes: log.min_free_bytes.0,
        commit_delay: span(log.max_commit_interval),
        max_bytes: log.max_bytes.0,
        // What blocks hold goes at once.
        retention_bytes: 1,
        retention_age: Duration::ZERO,
        pin_groups: vec![COMMIT_GROUP.to_owned()],
        keep_bytes: match (
            config.metrics_generator.storage.path.as_str(),
            log.max_bytes.0,
        ) {
            ("", _) => 0,
            (_, 0) => KEPT_FOR_METRICS,
            (_, most) => KEPT_FOR_METRICS.min(most / 2),
        },
        ..ingest_log::Config::default()
    }
}

/// The live store of a shard.
pub fn live_store(config: &Config, memory: &MemoryPlan) -> live_store::Config {
    let live = &config.live_store;
    live_store::Config {
        ages: live_store::Ages {
            max_trace_idle: span(live.max_trace_idle),
            max_trace_live: span(live.max_trace_live),
            flush_check_period: span(live.flush_check_period),
        },
        max_live_bytes: memory.live,
        max_index_bytes: memory.index,
        is_asked_in_parts: false,
        zone: live.ring.instance_zone.clone(),
    }
}

/// The block builder of a shard.
pub fn block_builder(config: &Config, memory: &MemoryPlan) -> block_builder::Config {
    let live = &config.live_store;
    if config.target == "block-builder" {
        let own = &config.block_builder;
        return block_builder::Config {
            folder: local_blocks(config).into(),
            check_period: (span(own.consume_cycle_duration) / 10)
                .clamp(CHECK_PERIOD_LEAST, CHECK_PERIOD_MOST),
            // A section is as old as a cycle lasts.
            max_trace_idle: Duration::ZERO,
            max_trace_live: Duration::ZERO,
            max_block_duration: span(own.consume_cycle_duration),
            max_block_bytes: memory.section.min(own.max_consuming_bytes.max(1)),
            upload_timeout: span(live.flush_op_timeout),
        };
    }
    block_builder::Config {
        folder: local_blocks(config).into(),
        check_period: span(live.flush_check_period).max(CHECK_PERIOD_LEAST),
        max_trace_idle: span(live.max_trace_idle),
        max_trace_live: span(live.max_trace_live),
        max_block_duration: span(live.max_block_duration),
        max_block_bytes: memory.section,
        upload_timeout: span(live.flush_op_timeout),
    }
}

/// Where blocks lie until they are uploaded: where the configuration says, else beside what the process keeps anyway.
pub fn local_blocks(config: &Config) -> String {
    if config.target == "block-builder" {
        return format!(
            "{}/blocks",
            config.block_builder.wal.path.trim_end_matches('/')
        );
    }
    let own = &config.live_store.wal.path;
    if *own == LiveStore::default().wal.path {
        format!(
            "{}/blocks",
            config.storage.trace.wal.path.trim_end_matches('/')
        )
    } else {
        own.clone()
    }
}

/// How blocks are written for a tenant with these columns of its own; none: those of all tenants. Whoever writes one names it.
pub fn block_options(config: &Config, own_columns: &[storage::DedicatedColumn]) -> Options {
    let block = &config.storage.trace.block;
    let columns = columns_of(config, own_columns);
    Options {
        format: match block.version {
            BlockVersion::Unset | BlockVersion::VParquet5 => Format::VParquet5,
            BlockVersion::VParquet3 | BlockVersion::VParquet4 => Format::VParquet4,
        },
        tenant: String::new(),
        block_id: Uuid::nil(),
        dedicated: dedicated_columns(columns),
        row_group_bytes: block.parquet_row_group_size_bytes,
        // Checked when the configuration was read.
        zstd_level: i32::try_from(block.zstd_level).unwrap_or(i32::MAX),
        bloom_false_positive: block.bloom_filter_false_positive,
        bloom_shard_bytes: block.bloom_filter_shard_size_bytes,
        build: crate::version::REVISION,
    }
}

fn columns_of<'c>(
    config: &'c Config,
    own: &'c [storage::DedicatedColumn],
) -> &'c [storage::DedicatedColumn] {
    match own {
        [] => &config.storage.trace.block.parquet_dedicated_columns,
        own => own,
    }
}

/// What queries take for attributes with columns of their own: those configured, and those that blocks have always had. Only columns of
/// texts read as one where they have no value, and not all formats have others.
pub fn dedicated(config: &Config, own_columns: &[storage::DedicatedColumn]) -> Dedicated {
    let configured = dedicated_columns(columns_of(config, own_columns));
    let of_texts = configured
        .into_iter()
        .filter(|column| column.kind == dedicated::Kind::String);
    let configured = of_texts.map(|column| {
        let level = match column.scope {
            dedicated::Scope::Resource => Level::Resource,
            dedicated::Scope::Span => Level::Span,
            dedicated::Scope::Event => Level::Event,
        };
        (level, column.name.into())
    });
    let known = |level, all: &'static [WellKnown]| {
        let of_texts = all
            .iter()
            .filter(|known| known.kind() == dedicated::Kind::String);
        let attributes = of_texts.map(|known| known.attribute());
        // A missing service name reads as empty.
        let optional = attributes.filter(|name| *name != WellKnown::ServiceName.attribute());
        optional.map(move |name| (level, name.into()))
    };
    configured
        .chain(known(Level::Resource, &WellKnown::OF_RESOURCE))
        .chain(known(Level::Span, &WellKnown::OF_SPAN))
        .collect()
}

/// The columns that make sense; the configuration has been warned of the others.
fn dedicated_columns(columns: &[storage::DedicatedColumn]) -> Vec<DedicatedColumn> {
    let mut out: Vec<DedicatedColumn> = Vec::with_capacity(columns.len());
    for column in columns {
        let scope = match column.scope {
            ColumnScope::Resource => dedicated::Scope::Resource,
            ColumnScope::Span => dedicated::Scope::Span,
            ColumnScope::Event => dedicated::Scope::Event,
            ColumnScope::Unset => continue,
        };
        let kind = match column.kind {
            ColumnType::Text => dedicated::Kind::String,
            ColumnType::Int => dedicated::Kind::Int,
        };
        let twice = |one: &DedicatedColumn| one.scope == scope && one.name == column.name;
        if column.name.is_empty() || out.iter().any(twice) {
            continue;
        }
        let options = column
            .options
            .iter()
            .filter_map(|option| match (option.as_str(), kind) {
                ("array", _) => Some(ColumnOption::Array),
                ("blob", dedicated::Kind::String) => Some(ColumnOption::Blob),
                _ => None,
            });
        out.push(DedicatedColumn {
            scope,
            name: column.name.clone(),
            kind,
            options: options.collect(),
        });
    }
    out
}

/// The distributor, but for the limits of single listeners.
pub fn distributor(config: &Config) -> distributor::Config {
    let block = &config.distributor;
    let log = |spans: &LogSpans| distributor::SpanLog {
        enabled: spans.enabled,
        include_all_attributes: spans.include_all_attributes,
        filter_by_status_error: spans.filter_by_status_error,
    };
    distributor::Config {
        multitenancy: config.is_multitenant(),
        max_attribute_bytes: block.max_attribute_bytes,
        retry_after_on_resource_exhausted: span(block.retry_after_on_resource_exhausted),
        artificial_delay: block.artificial_delay.map(span),
        log_received_spans: log(&block.log_received_spans),
        log_discarded_spans: log(&block.log_discarded_spans),
        metric_received_spans: distributor::SpanMetric {
            enabled: block.metric_received_spans.enabled,
            root_only: block.metric_received_spans.root_only,
        },
        ..distributor::Config::default()
    }
}

/// A header that a receiver shall send and can't.
#[derive(Debug, thiserror::Error)]
#[error("distributor.receivers: the header {name:?} of response_headers cannot be sent: {why}")]
pub struct HeaderError {
    name: String,
    why: ::http::Error,
}

/// An OTLP/HTTP receiver.
pub fn http_receiver(receiver: &HttpReceiver) -> Result<OtlpHttp, HeaderError> {
    let header = |(name, value): (&String, &Secret)| {
        let checked = || -> Result<_, ::http::Error> {
            Ok((
                HeaderName::try_from(name.as_str())?,
                HeaderValue::try_from(value.reveal())?,
            ))
        };
        checked().map_err(|why| HeaderError {
            name: name.clone(),
            why,
        })
    };
    let response_headers = receiver.response_headers.iter().map(header);
    let algorithms = &receiver.compression_algorithms;
    let encodings = algorithms.iter().filter_map(|name| Encoding::parse(name));
    let cors = receiver.cors.as_ref().map(|cors| distributor::Cors {
        origins: cors.allowed_origins.clone(),
        headers: cors.allowed_headers.clone(),
        exposed: cors.exposed_headers.clone(),
        max_age: cors.max_age,
    });
    let read_timeout = span(receiver.read_timeout);
    Ok(OtlpHttp {
        max_body_bytes: usize::try_from(receiver.max_body_bytes()).unwrap_or(usize::MAX),
        receiver: distributor::HttpReceiver {
            traces_path: receiver.traces_url_path.clone(),
            encodings: (!algorithms.is_empty()).then(|| encodings.collect()),
            read_timeout: (!read_timeout.is_zero()).then_some(read_timeout),
            response_headers: response_headers.collect::<Result<_, _>>()?,
            keep_alive: receiver.keep_alives_enabled,
            cors: cors.filter(|cors| !cors.origins.is_empty()),
        },
    })
}

/// A duration of the configuration; negative ones count as zero.
pub fn span(duration: vivace_config::types::Duration) -> Duration {
    duration.as_std()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_older_key_for_pinning_still_counts() {
        let cpus = Cpus {
            allowed: 2,
            machine: 2,
            quota: None,
        };
        let pinned = |pin, pin_threads| {
            let mut config = Config::default();
            (config.runtime.pin, config.runtime.pin_threads) = (pin, pin_threads);
            shards(&config, cpus).pinned
        };
        assert!(!pinned(PinShards::Auto, None));
        assert!(pinned(PinShards::Always, None));
        assert!(pinned(PinShards::Auto, Some(true)));
        assert!(!pinned(PinShards::Never, Some(true)));
    }
}
