//! `storage` (configuration.md §7.1).

use super::cache::{BackgroundCache, Memcached, Redis};
use super::object_stores::{AzureStore, GcsStore, LocalStore, S3Store, StoreKind};
use crate::block::{block, choice};
use crate::effect::{own, unsupported, unused, why};
use crate::types::{Duration, mins};

choice! {
    /// The format that blocks are written in. Empty = vParquet5.
    pub enum BlockVersion {
        Unset = "",
        VParquet3 = "vParquet3",
        VParquet4 = "vParquet4",
        VParquet5 = "vParquet5",
    }
}

choice! {
    /// Whose attributes a column holds.
    pub enum ColumnScope {
        Unset = "",
        Resource = "resource",
        Span = "span",
        Event = "event",
    }
}

choice! {
    /// What a column holds.
    pub enum ColumnType {
        Text = "string",
        Int = "int",
    }
}

block! {
    /// An attribute with a column of its own.
    pub struct DedicatedColumn {
        /// Scope of the attribute.
        scope: ColumnScope;
        /// Name of the attribute.
        name: String;
        /// Type of the attribute's values.
        kind("type"): ColumnType;
        /// Column options: `array` for multiple values, `blob` for long strings.
        options: Vec<String>;
    }
}

/// The columns that blocks have when the configuration says nothing.
pub fn default_columns() -> Vec<DedicatedColumn> {
    use ColumnScope::{Resource, Span};
    use ColumnType::{Int, Text};
    [
        (Resource, "k8s.cluster.name", Text),
        (Resource, "k8s.namespace.name", Text),
        (Resource, "k8s.pod.name", Text),
        (Resource, "k8s.container.name", Text),
        (Span, "http.request.method", Text),
        (Span, "http.response.status_code", Int),
        (Span, "url.path", Text),
        (Span, "url.route", Text),
        (Span, "server.address", Text),
        (Span, "server.port", Int),
        (Span, "http.method", Text),
        (Span, "http.url", Text),
        (Span, "http.route", Text),
        (Span, "http.status_code", Int),
    ]
    .into_iter()
    .map(|(scope, name, kind)| DedicatedColumn {
        scope,
        name: name.to_string(),
        kind,
        options: Vec::new(),
    })
    .collect()
}

block! {
    /// How blocks are written.
    pub struct BlockFormat {
        /// False positive rate of the trace ID bloom filters, between 0 and 1.
        bloom_filter_false_positive: f64 = 0.01;
        /// Size of each bloom filter shard, in bytes. A block of few traces gets one smaller shard.
        bloom_filter_shard_size_bytes: u64 = 102_400;
        /// Format of new blocks. `vParquet3` is read-only: blocks are then written as `vParquet4`.
        version: BlockVersion = BlockVersion::VParquet5;
        /// Target size of a Parquet row group, in bytes.
        parquet_row_group_size_bytes: u64 = 100_000_000;
        /// zstd compression level of Parquet pages, from 1 (fastest) to 19 (smallest).
        #[effect(own())]
        zstd_level: u32 = 3;
        /// Write sidecars: indexes and summaries that speed up queries. Small and short-lived blocks get none. Blocks are complete without them.
        #[effect(own())]
        write_sidecars: bool = true;
        /// Attributes stored in dedicated Parquet columns, which speeds up queries on them. At most 20 string and 5 integer
        /// columns per scope.
        parquet_dedicated_columns: Vec<DedicatedColumn> = default_columns();
    }
}

block! {
    /// A folder of blocks that are still being written.
    pub struct WalFormat {
        /// Local working directory. `storage.trace.wal.path` holds the ingest log and blocks awaiting upload in monolithic mode;
        /// `live_store.wal.path` holds a live store's copy of its partition (in monolithic mode, if set, the blocks awaiting
        /// upload); `block_builder.wal.path` holds a block builder's blocks awaiting upload.
        path: String = "/var/tempo/wal".into();
        /// Times of spans further from now are cut to this for the times of a block.
        #[effect(unused("the time range of a block is always that of its spans"))]
        ingestion_time_range_slack: Duration = mins(2);
    }
}

impl WalFormat {
    /// The defaults in another folder.
    pub fn at(path: &str) -> WalFormat {
        WalFormat {
            path: path.to_string(),
            ..WalFormat::default()
        }
    }
}

block! {
    /// Which parts of a block are cached. Superseded by roles of `cache`.
    pub struct CacheControl {
        /// Footers.
        footer: bool;
        /// Column indexes.
        column_index: bool;
        /// Offset indexes.
        offset_index: bool;
    }
}

block! {
    /// How blocks are read.
    pub struct BlockSearch {
        /// Bytes of a read without a buffer.
        chunk_size_bytes: u64 = 1_000_000;
        /// Traces read ahead.
        prefetch_trace_count: u32 = 1000;
        /// Buffers of a reader.
        read_buffer_count: u32 = 32;
        /// Bytes of each.
        read_buffer_size_bytes: u64 = 1_048_576;
        cache_control: CacheControl;
    }
}

block! {
    /// Jobs on blocks at once.
    pub struct WorkPool {
        /// Jobs at once.
        max_workers: u32 = 400;
        /// Jobs that wait; beyond, the query fails.
        queue_depth: u32 = 20_000;
    }
}

block! {
    /// Traces in blocks.
    pub struct TraceStorage {
        #[effect(unused(why::OWN_PACE))]
        pool: WorkPool;
        wal: WalFormat;
        block: BlockFormat;
        #[effect(unused(why::OWN_PACE))]
        search: BlockSearch;
        /// How often object storage is polled to update the blocklist.
        blocklist_poll: Duration = mins(5);
        /// Number of block metadata files read concurrently during a poll.
        blocklist_poll_concurrency: u32 = 50;
        /// Number of tenants polled concurrently. 0 means one for each 100 tenants, up to 32.
        blocklist_poll_tenant_concurrency: u32;
        /// List the bucket when a tenant index is missing or stale.
        #[effect(unused(why::OWN_POLLS))]
        blocklist_poll_fallback: bool = true;
        /// Processes that write the index of a tenant.
        #[effect(unused(why::OWN_POLLS))]
        blocklist_poll_tenant_index_builders: u32 = 2;
        /// A tenant index older than this is not used. 0 means no limit.
        #[effect(unused(why::OWN_POLLS))]
        blocklist_poll_stale_tenant_index: Duration;
        /// Maximum random delay before polling each tenant, in milliseconds.
        blocklist_poll_jitter_ms: u32;
        /// Consecutive errors tolerated per tenant in one poll.
        blocklist_poll_tolerate_consecutive_errors: u32 = 1;
        /// Number of tenants that may fail before the whole poll fails.
        blocklist_poll_tolerate_tenant_failures: u32 = 1;
        /// Delete the remaining objects of tenants that have no blocks.
        empty_tenant_deletion_enabled: bool;
        /// Minimum age of those objects before they are deleted. 0 means 12h.
        empty_tenant_deletion_age: Duration;
        /// Object storage backend for blocks. Required by every target that reads or writes blocks.
        backend: StoreKind;
        local: LocalStore;
        gcs: GcsStore;
        s3: S3Store;
        azure: AzureStore;
        /// Deprecated: use the top level `cache`.
        #[effect(unsupported(why::TOP_LEVEL_CACHE))]
        cache: DeprecatedCache;
        #[effect(unsupported(why::TOP_LEVEL_CACHE))]
        background_cache: BackgroundCache;
        #[effect(unsupported(why::TOP_LEVEL_CACHE))]
        memcached: Option<Memcached>;
        #[effect(unsupported(why::TOP_LEVEL_CACHE))]
        redis: Option<Redis>;
        /// Deprecated: least compaction level of blocks whose bloom filters are cached.
        #[effect(unsupported(why::TOP_LEVEL_CACHE))]
        cache_min_compaction_level: u32;
        /// Deprecated: most age of blocks whose bloom filters are cached.
        #[effect(unsupported(why::TOP_LEVEL_CACHE))]
        cache_max_block_age: Duration;
    }
}

choice! {
    /// The cache of the old place.
    pub enum DeprecatedCache {
        Unset = "",
        Memcached = "memcached",
        Redis = "redis",
    }
}

block! {
    /// What is stored where.
    pub struct Storage {
        trace: TraceStorage;
    }
}
