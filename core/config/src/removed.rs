//! Messages for keys that are not known: what replaced a key that Tempo once had, or the nearest known name.

use crate::field::Reader;
use crate::yaml::{Entry, Value};

/// Keys that older versions of Tempo had under another name, and that name.
const MOVED: &[(&str, &str)] = &[
    ("ingester.trace_idle_period", "live_store.max_trace_idle"),
    ("ingester.trace_live_period", "live_store.max_trace_live"),
    (
        "ingester.max_block_duration",
        "live_store.max_block_duration",
    ),
    ("ingester.max_block_bytes", "live_store.max_block_bytes"),
    (
        "ingester.complete_block_timeout",
        "live_store.complete_block_timeout",
    ),
    (
        "ingester.flush_check_period",
        "live_store.flush_check_period",
    ),
    ("ingester.flush_op_timeout", "live_store.flush_op_timeout"),
    (
        "ingester.concurrent_flushes",
        "live_store.complete_block_concurrency",
    ),
    (
        "compactor.compaction.block_retention",
        "backend_worker.compaction.block_retention",
    ),
    (
        "compactor.compaction.compacted_block_retention",
        "backend_worker.compaction.compacted_block_retention",
    ),
    (
        "compactor.compaction.compaction_window",
        "backend_worker.compaction.compaction_window",
    ),
    (
        "compactor.compaction.max_compaction_objects",
        "backend_worker.compaction.max_compaction_objects",
    ),
    (
        "compactor.compaction.max_block_bytes",
        "backend_worker.compaction.max_block_bytes",
    ),
    (
        "compactor.compaction.retention_concurrency",
        "backend_worker.compaction.retention_concurrency",
    ),
    (
        "compactor.compaction.max_time_per_tenant",
        "backend_worker.compaction.max_time_per_tenant",
    ),
    (
        "compactor.compaction.compaction_cycle",
        "backend_worker.compaction.compaction_cycle",
    ),
    (
        "compactor.disabled",
        "overrides.defaults.compaction.compaction_disabled",
    ),
    (
        "query_frontend.query_shards",
        "query_frontend.trace_by_id.query_shards",
    ),
    ("querier.query_timeout", "querier.trace_by_id.query_timeout"),
    (
        "distributor.log_received_traces",
        "distributor.log_received_spans.enabled",
    ),
];

const ONE_BLOCK: &str = "configure blocks in `storage.trace.block`";
const NO_LOCAL_BLOCKS: &str = "recent data is queried from the live-store; remove the key";
const NO_EXTERNAL_SEARCH: &str = "there are no external search endpoints; remove the key";
const ONLY_V2: &str = "it applied to v2 blocks only; remove the key";

/// Keys that older versions of Tempo had, with everything below them, and what to do instead. The longest one counts.
const REMOVED: &[(&str, &str)] = &[
    (
        "ingester",
        "`live_store` replaces ingesters; remove the key",
    ),
    (
        "ingester.flush_all_on_shutdown",
        "run `vivace backend flush` before you give up a server's disk; remove the key",
    ),
    (
        "ingester.lifecycler",
        "there is no ingester ring; remove the key",
    ),
    (
        "ingester_client",
        "use `live_store_client`, which has the same keys, or remove the key",
    ),
    (
        "compactor",
        "compactors are configured in `backend_worker`; remove the key",
    ),
    (
        "compactor.ring",
        "compactors get their jobs from the backend scheduler and need no ring; remove the key",
    ),
    ("compactor.compaction", ONLY_V2),
    (
        "querier.query_live_store",
        "live stores are always queried; remove the key",
    ),
    ("live_store.block", ONE_BLOCK),
    ("live_store.block_config", ONE_BLOCK),
    ("metrics_generator.block", ONE_BLOCK),
    (
        "block_builder.block.version",
        "set the block version in `storage.trace.block.version`",
    ),
    (
        "distributor.receivers.opencensus",
        "there is no OpenCensus receiver; use `otlp`",
    ),
    (
        "distributor.extend_writes",
        "spans are written once, to the ingest log; remove the key",
    ),
    (
        "distributor.search_tags_deny_list",
        "tags are no longer indexed at ingest; remove the key",
    ),
    (
        "metrics_generator.processor.local_blocks",
        "recent data is queried from the live-store; remove the key (and the processor `local-blocks`)",
    ),
    ("metrics_generator.traces_storage", NO_LOCAL_BLOCKS),
    ("metrics_generator.traces_query_storage", NO_LOCAL_BLOCKS),
    (
        "query_frontend.tolerate_failed_blocks",
        "incomplete results are marked as partial; remove the key",
    ),
    ("querier.prefer_self", NO_EXTERNAL_SEARCH),
    ("querier.search.external_endpoints", NO_EXTERNAL_SEARCH),
    ("querier.search.external_backend", NO_EXTERNAL_SEARCH),
    (
        "querier.search.external_hedge_requests_at",
        NO_EXTERNAL_SEARCH,
    ),
    (
        "querier.search.external_hedge_requests_up_to",
        NO_EXTERNAL_SEARCH,
    ),
    ("querier.search.prefer_self", NO_EXTERNAL_SEARCH),
    ("search_enabled", "search is always on; remove the key"),
    (
        "autocomplete_filtering_enabled",
        "tags are always filtered by the query; remove the key",
    ),
    ("use_otel_tracer", "remove the key"),
    (
        "metrics_generator_enabled",
        "the generator runs as part of the target; remove the key",
    ),
    (
        "partition_ring_live_store",
        "there is only one partition ring; remove the key",
    ),
    (
        "ingest.enabled",
        "the target decides whether Kafka is used; remove the key",
    ),
    ("storage.trace.block.encoding", ONLY_V2),
    ("storage.trace.block.search_encoding", ONLY_V2),
    ("storage.trace.block.search_page_size_bytes", ONLY_V2),
    ("storage.trace.block.index_downsample_bytes", ONLY_V2),
    ("storage.trace.block.index_page_size_bytes", ONLY_V2),
    ("storage.trace.wal.encoding", ONLY_V2),
    ("storage.trace.wal.search_encoding", ONLY_V2),
    (
        "storage.trace.wal.version",
        "configure blocks in `storage.trace.block.version`",
    ),
];

/// Keys that Tempo refuses and that files for Vivace may have all the same; one that begins with a dot is the end of several.
const IGNORED: &[&str] = &[
    "metrics_generator.query_timeout",
    "metrics_generator.disable_local_blocks",
    "metrics_generator.disable_grpc",
    "metrics_generator.consumer_group",
    "query_frontend.search.query_ingesters_until",
    ".grpc_client_config.cluster_validation.additional_labels",
];

/// Says what is to be done about a key that its block does not have.
pub fn unknown_key(entry: &Entry, known: &[&str], reader: &mut Reader) {
    let path = reader.path();
    if IGNORED.iter().any(|key| match key.strip_prefix('.') {
        Some(_) => path.ends_with(key),
        None => path == *key,
    }) {
        let message = "ignored by Vivace and rejected by Tempo; remove from the file";
        reader.doubt(entry.mark, message);
        return;
    }
    // These stand under any tenant's name, so `tempo2::translate` has no path for them.
    if path.starts_with("overrides.") && path.ends_with(".metrics_generator.processor.local_blocks")
    {
        reader.doubt(
            entry.mark,
            format!("ignored: this key was removed in Tempo 3: {NO_LOCAL_BLOCKS}"),
        );
        return;
    }
    if let Some(to) = moved_to(&path) {
        reader.moved(entry, to);
        return;
    }
    let below = |key: &str| {
        key.strip_prefix(&path)
            .is_some_and(|rest| rest.starts_with('.'))
    };
    let has_more = MOVED.iter().chain(REMOVED).any(|(key, _)| below(key));
    if has_more && !entry.value.entries().is_empty() {
        for entry in entry.value.entries() {
            reader.within(&entry.key, |reader| unknown_key(entry, known, reader));
        }
        return;
    }
    let message = match removed(&path) {
        Some(instead) => format!("this key was removed in Tempo 3: {instead}"),
        None => match nearest(&entry.key, known) {
            Some(near) => format!("unknown key; did you mean `{near}`?"),
            None if is_tenant(&path, entry) => tenant(&entry.key),
            None => format!("unknown key; valid keys: {}", listed(known)),
        },
    };
    reader.problem(entry.mark, message);
}

/// Today's name of a key that has moved.
pub(crate) fn moved_to(path: &str) -> Option<&'static str> {
    let found = MOVED.iter().find(|(from, _)| *from == path);
    found.map(|(_, to)| *to)
}

/// What to do instead of a key that was removed, or that is part of one.
pub(crate) fn removed(path: &str) -> Option<&'static str> {
    // `opencensus/second` is one of a kind.
    let bare = path.split('/').next().unwrap_or(path);
    let last = bare.rsplit('.').next().unwrap_or(bare);
    if bare.starts_with("storage.trace.") && last.starts_with("v2_") {
        return Some(ONLY_V2);
    }
    let is_part = |key: &str| {
        let rest = bare.strip_prefix(key);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let parts = REMOVED.iter().filter(|(key, _)| is_part(key));
    parts
        .max_by_key(|(key, _)| key.len())
        .map(|(_, instead)| *instead)
}

/// Whether somebody wrote the limits of a tenant among the keys of `overrides`.
fn is_tenant(path: &str, entry: &Entry) -> bool {
    let is_top = path.strip_prefix("overrides.") == Some(&entry.key);
    is_top && (entry.value.is_null() || matches!(entry.value.value, Value::Map(_)))
}

fn tenant(name: &str) -> String {
    format!(
        "unknown key; per-tenant overrides go in a separate file, as `overrides: {{{name}: …}}`; set `overrides.per_tenant_override_config` to its path"
    )
}

/// The message for a text that is none of the choices.
pub fn unknown_choice(text: &str, known: &[&str]) -> String {
    let names: Vec<String> = known
        .iter()
        .filter(|name| !name.is_empty())
        .map(|name| format!("{name:?}"))
        .collect();
    let near = nearest(text, known)
        .map(|near| format!("; did you mean {near:?}?"))
        .unwrap_or_default();
    format!(
        "{:?} must be one of {}{near}",
        crate::yaml::shorten(text),
        names.join(", ")
    )
}

/// The known name that a mistyped one most likely meant.
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    const LONGEST: usize = 200;
    const NEAR: f64 = 0.8;
    if name.is_empty() || name.len() > LONGEST {
        return None;
    }
    let folded = name.to_lowercase().replace('-', "_");
    known
        .iter()
        .map(|candidate| {
            (
                strsim::jaro_winkler(&folded, &candidate.replace('-', "_")),
                *candidate,
            )
        })
        .filter(|(score, candidate)| {
            *score >= NEAR
                && strsim::damerau_levenshtein(&folded, candidate) <= 2 + candidate.len() / 4
        })
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .map(|(_, candidate)| candidate)
}

fn listed(known: &[&str]) -> String {
    const MOST: usize = 12;
    if known.is_empty() {
        return "none".to_string();
    }
    let mut names = known
        .iter()
        .take(MOST)
        .map(|key| format!("`{key}`"))
        .collect::<Vec<_>>()
        .join(", ");
    if known.len() > MOST {
        names.push_str(", …");
    }
    names
}
