//! Every maximum of this crate.

/// Bytes of a `meta.json`: that of a block with all dedicated columns takes about 5 KiB.
pub const MAX_META_BYTES: usize = 1 << 20;

/// Bytes of the largest `data.parquet` that gets no sidecar. The first read of such a file returns all of it.
pub const SMALL_BLOCK_BYTES: u64 = 64 << 10;

/// A first block of up to so many bytes does not fill a row group. If it has several, they are halves, or its meta states their texts.
pub const HALVED_BLOCK_BYTES: u64 = 32 << 20;

/// Decoded bytes of one trace in one block, beyond which block builders split it and the scheduler does not merge it. A merge takes
/// three times as much memory, and a search holds the trace's dictionary whole.
pub const ROW_BYTES: u64 = 48 << 20;

/// Part of the error of a block that would exceed a limit of its readers. The scheduler gets only the text, and does not retry.
pub const TOO_LARGE: &str = "too large for one block";

/// Entries of `dedicatedColumns`. The slots of version 5 hold 75, but more may stand there.
pub const MAX_DEDICATED_COLUMNS: usize = 1_000;

/// Bloom shards of a block (block-format.md §4.1).
pub const MAX_BLOOM_SHARDS: u32 = 1_000;

/// Bits of a bloom shard that are looked at for one id; 7 when one id in a hundred may be found by mistake.
pub const MAX_BLOOM_HASHES: u64 = 64;

/// Bytes of the bits of one bloom shard; Tempo's default is 100 KiB.
pub const MAX_BLOOM_SHARD_BYTES: u64 = 256 << 20;

/// Row groups in an `index`.
pub const MAX_ROW_GROUPS: usize = 1 << 20;

/// Bytes of an `index`: 28 for a row group.
pub const MAX_INDEX_BYTES: usize = 32 << 20;

/// Bytes of a tenant index once decompressed: a meta takes about 250 as protobuf and 500 as JSON, so that half a million blocks fit in both forms.
pub const MAX_TENANT_INDEX_BYTES: usize = 256 << 20;

/// Blocks in a tenant index, live and compacted together.
pub const MAX_TENANT_INDEX_BLOCKS: usize = 1_000_000;

/// Bytes of a tenant's name.
pub const MAX_TENANT_BYTES: usize = 150;
