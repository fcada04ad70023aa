//! Every maximum of the querier in one place.

/// Blocks whose bloom filters are asked at once for one lookup.
pub const FILTERS_AT_ONCE: usize = 64;

/// Blocks whose sidecars a query reads at once.
pub const SIDECARS_AT_ONCE: usize = 64;

/// For one read of a sidecar. The store's own retries outlast a job's default timeout, which would leave no time to scan the block.
pub const SIDECAR_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

/// How long a block is scanned after a read of its sidecar has failed, and for how many blocks a shard remembers that.
pub const SIDECAR_BACKOFF: std::time::Duration = std::time::Duration::from_secs(60);
pub const FAILED_SIDECARS: usize = 256;

/// Blocks that are read at once for one lookup.
pub const BLOCKS_AT_ONCE: usize = 8;

/// A block from which a lookup reads more than this in one step is read alone.
pub const SIDE_BY_SIDE_READ_BYTES: u64 = 16 << 20;

/// Lists of blocks that a lookup begins with, one after the other, while blocks of them are being deleted.
pub const LISTS_AT_MOST: usize = 4;

/// Traces whose spans say whether a block is contained in another that has all of its traces.
pub const COMPARED_TRACES: usize = 16;

/// Pairs of blocks of which is remembered whether one contains the other; some 100 bytes each.
pub const COMPARED_PAIRS: usize = 16_384;

/// Blocks with inverted times in their metas of which the times of the spans are remembered; some 100 bytes each.
pub const TIMED_BLOCKS: usize = 16_384;

/// Blocks that a trace is looked for in, to find out whether spans that come late are stored already.
pub const BLOCKS_PER_LATE_TRACE: usize = 32;

/// Looks at bloom filters to find that out for some batches.
pub const LATE_LOOKUPS: usize = 8192;

/// Pages of trace IDs whose spans are read one by one for that. With more, their row group is read whole, in fewer round trips.
pub const LATE_ID_PAGES: usize = 3;

/// Live batches that are looked at between two pauses, where that takes little.
pub const BATCHES_PER_BREATH: usize = 16;

/// Shares of the caches' memory, in eighths, that bloom filters and the ids of whole blocks get; what is left is for opened blocks.
pub const FILTER_EIGHTHS: u64 = 2;
pub const ID_EIGHTHS: u64 = 1;
/// The same for decoded columns of blocks.
pub const PART_EIGHTHS: u64 = 4;

/// The most that results of jobs take from these, and one result: as a part of that, and in bytes.
pub const RESULT_EIGHTHS: u64 = 2;
pub const RESULT_PART: u64 = 8;
pub const RESULT_BYTES: u64 = 16 << 20;

/// Items that the caches are laid out for: some 100 KiB of filter, or 64 KiB of an opened block each.
pub const ITEM_BYTES: u64 = 64 << 10;

/// Largest bloom filter part that is taken from a bucket.
pub const FILTER_BYTES: u64 = 64 << 20;

/// Lines a second about blocks that vanished or cannot be read, per shard.
pub const BLOCK_LINES_PER_SECOND: u32 = 5;

/// Live batches of one unit of a query, about.
pub const LIVE_UNIT_BYTES: u64 = 16 << 20;

/// A query with fewer units than this for each worker splits blocks further, into parts of at least `SPLIT_BLOCK_BYTES`.
pub const UNITS_PER_WORKER: u64 = 8;
pub const SPLIT_BLOCK_BYTES: u64 = 16 << 20;

/// Spans of a block that are looked at together, about: one for each `SHARE_BYTES_PER_SPAN` of the memory budget within these bounds.
pub const CHUNK_SPANS: u32 = 262_144;
pub const CHUNK_SPANS_LEAST: u32 = 16_384;
pub const SHARE_BYTES_PER_SPAN: u64 = 2048;

/// Chunks with more spans decode one at a time on a shard. Probes and the reads of single traces have fewer.
pub const QUEUED_CHUNK_SPANS: u64 = 65_536;

/// What columns of a chunk may take in memory, of a shard that has as much.
pub const CHUNK_BYTES: usize = 256 << 20;

/// The columns of a row group are not cached if one trace in it has texts of more than one in so many bytes of the memory budget.
pub const UNSHARED_TRACE_SHARE: u64 = 8;

/// Taken for a chunk, by span, before any chunk has told what it needs.
pub const BYTES_PER_SPAN_AT_FIRST: u64 = 100;

/// Queries whose plans a shard keeps while they run. With more of them at once, plans are made again.
pub const PLANS: usize = 64;

/// A redaction of up to so many traces asks the trace index before it reads a block's IDs.
pub const INDEXED_TRACES: usize = 256;

/// Trace ids that are gone through between two pauses.
pub const IDS_PER_BREATH: usize = 2048;

/// Trace ids that are compared with each other in one go, about; at least so many for each place.
pub const IDS_PER_RANGE: usize = 8192;
pub const IDS_PER_PLACE: usize = 16;

/// Trace ids of a block that are read with one request, about, and such requests that are under way at once: of a job that looks for
/// split traces, and for one block otherwise.
pub const ID_RUN_ROWS: usize = 16_384;
pub const ID_RUNS_AT_ONCE: usize = 32;
pub const ID_RUNS_PER_BLOCK: usize = 4;

/// Trace ids that a job which looks for split traces reads in one step: one for each `SHARE_BYTES_PER_ID` of the memory budget, and no
/// more than `STEP_IDS_PER_PART` for each part that it may return.
pub const STEP_IDS: u64 = 4 << 20;
pub const SHARE_BYTES_PER_ID: u64 = 192;
pub const STEP_IDS_PER_PART: u64 = 16;

/// Blocks by whose pages the ids of a view are cut into ranges, at least, and pages that are taken of each.
pub const SAMPLED_BLOCKS: usize = 64;
pub const SAMPLED_PAGES: usize = 64;

/// Filters of a query that are tried as needles.
pub const NEEDLE_FILTERS: usize = 3;

/// From so many traces on, which of them a block has is read off its ids, not asked of its bloom filter one by one.
pub const LISTED_TRACES: usize = 512;

/// Traces that are joined at first, to be evaluated with all of their spans: a search often needs no more. Each further range has at most so many
/// times as many as the one before, and takes about so many bytes for each span that a chunk of a block may have.
pub const FIRST_JOINED_TRACES: usize = 256;
pub const JOINED_GROWTH: usize = 8;
pub const JOINED_BYTES_PER_SPAN: usize = 64;

/// Traces that are read by ID: chunks that are open at once. A chunk is read page by page if less than one in `SPARSE_ROWS_SHARE` of its
/// rows is in a page that is needed, unless it has no more than `UNSPLIT_CHUNK_SPANS` spans.
pub const ROW_RANGES_AT_ONCE: usize = 16;
pub const SPARSE_ROWS_SHARE: usize = 2;
pub const UNSPLIT_CHUNK_SPANS: u64 = 32_768;

/// Parts of one block's bloom filter that are read at once.
pub const FILTER_PARTS_AT_ONCE: usize = 4;

/// A cached overlap of blocks is extended by at most so many newer blocks; with more it is computed again.
pub const OVERLAP_NEW_BLOCKS: usize = 8;

/// A range of traces that finds no memory is tried again with fewer, if it has taken so much itself.
pub const SHRUNK_RANGE_BYTES: usize = 256 << 10;

/// What the traces of one range may take at most.
pub const JOINED_BYTES: usize = 1 << 30;

/// Ids of blocks, columns and pages are cached in parts of at least this size, if there is as much; each has a lock of its own.
pub const CACHE_PART_BYTES: u64 = 128 << 20;

/// Pages of one block's value index that are read at once.
pub const INDEX_PAGES_AT_ONCE: usize = 16;

/// Blocks whose value indexes the coordinator reads to find out whether a query is selective.
pub const FIRST_PRUNED_BLOCKS: usize = 8;

/// A block in which at most so many granules can match is not split into several jobs.
pub const UNSPLIT_GRANULES: usize = 2;

/// Ranges of a job that pruning leaves so few granules are merged across gaps of at most this size.
pub const PRUNED_REQUEST_BYTES: u64 = 64 << 10;

/// With more trace IDs in a query, a block's Bloom filter is not worth reading: only row group bounds are used.
pub const PRUNED_TRACE_IDS: usize = 16;

/// A search with a limit first tries the rows with about so many spans, one size after the other, if they are at most half of the first chunk.
pub const PROBE_SPANS: [u32; 2] = [16_384, 49_152];

/// Rows that the search for a rollup's exemplars reads first, and around a row that the rollup names. Each further range is so many
/// times as large.
pub const EXEMPLAR_ROWS: u32 = 1024;
pub const EXEMPLAR_ROWS_GROWTH: u32 = 4;

/// Ranges around named rows that are read of one chunk. With more, the whole chunk is read.
pub const EXEMPLAR_WINDOWS: usize = 12;

/// The share of a cache for entries that were used again, which also bounds one entry. The rest takes new ones: with too little of it,
/// the columns of a repeated query are evicted before their second use.
pub const PART_HOT_SHARE: f64 = 0.5;
pub const ID_HOT_SHARE: f64 = 0.97;

/// A trace is large if its part in a block takes more than one in so many bytes of the memory budget.
pub const LARGE_ROW_SHARE: u64 = 32;

/// Rows that the projection has found are read together if at most so many spans lie between them. A chunk with more such ranges is
/// read whole.
pub const MATCH_GAP_SPANS: u64 = 16_384;
pub const MATCH_RANGES_PER_CHUNK: usize = 4;

/// A rollup's exemplars take a long scan if fewer spans than this count, in a block of more traces than this. The projection is
/// cheaper then.
pub const ROLLUP_MIN_SPANS: u64 = 16_384;

/// Reads of a projection are merged across gaps of at most this size.
pub const PROJECTION_GAP_BYTES: u64 = 64 << 10;

/// Segments of one job whose heads and directories are read at once.
pub const SEGMENTS_AT_ONCE: usize = 8;

/// With more traces whose sort key equals that of a search's cursor, a job reads all IDs instead of only theirs.
pub const TIED_ROWS: usize = 1024;

/// A join that has to see all its traces begins with as many as take about so many bytes of `data.parquet` for each span of a chunk.
pub const FIRST_JOINED_BYTES_PER_SPAN: u64 = 16;
