//! Every maximum of the block builder in one place.

use std::time::Duration;

/// Blocks of one section that are built or uploaded at once, for each shard that builds them.
pub const BLOCKS_AT_ONCE: usize = 16;

/// Bytes of a local block that wait until they are written together.
pub const WRITE_BYTES: usize = 1 << 20;

/// Bytes of a local block that are read for its upload at once.
pub const UPLOAD_CHUNK_BYTES: usize = 4 << 20;

/// First and longest pause after a failure; the store's own retries come before.
pub const RETRY_FIRST: Duration = Duration::from_millis(500);
pub const RETRY_MOST: Duration = Duration::from_secs(30);

/// Memory that building a block takes beside its batches, for the columns and pages: so many times their bytes, and at most so many
/// bytes and a part of theirs.
pub const MEMORY_FACTOR: u64 = 2;
pub const LARGE_BLOCK_MEMORY: (u64, u64) = (48 << 20, 4);

/// How long building waits for memory to become free before it takes it all the same: blocks are what frees memory.
pub const MEMORY_PATIENCE: Duration = Duration::from_secs(5);

/// A larger section is cut down to this size where the disk is short. Sections can be divided every half of it.
pub const SMALL_SECTION_BYTES: u64 = 64 << 20;

/// Free bytes of the disk that a large section does not count on: the log leaves as many by default, and needs its next segments.
pub const LOG_RESERVE_BYTES: u64 = 512 << 20;

/// A tenant's first block is final if it has so many bytes of records, and its section has grown for so long. Shorter ones would leave
/// too many blocks, and split too many traces.
pub const FINAL_RECORD_BYTES: u64 = 256 << 20;
pub const FINAL_SECTION_AGE: Duration = Duration::from_secs(30);

/// The estimated bytes of a row group in a large block that is about to be merged: a merge holds one of each input.
pub const SHORT_LIVED_ROW_GROUP_BYTES: u64 = 32_000_000;

/// Records of a section that are looked at between two breaths.
pub const RECORDS_PER_BREATH: usize = 64;

/// Bytes of records that could not be decoded and are kept aside; beyond, they are only counted and logged.
pub const ASIDE_BYTES: u64 = 256 << 20;

/// Spans from which a block that is about to be compacted gets no sidecar, and the tenants with such blocks that a shard remembers.
pub const SHORT_LIVED_SPANS: u64 = 32_768;
pub const BUSY_TENANTS: usize = 1_024;

/// With so many partitions, the blocks that they make at one time are enough for a merge.
pub const MERGED_PARTITIONS: u32 = 4;

/// The zstd level of such a block, whatever is configured.
pub const SHORT_LIVED_ZSTD_LEVEL: i32 = 1;

/// A block is divided by trace IDs among several shards: one for so many bytes of records a second, while each part of a short-lived one
/// gets so many bytes. With smaller parts, one merge of them would not give a block that is large enough to stay.
pub const RANGE_BYTES_A_SECOND: u64 = 16 << 20;
pub const RANGE_BYTES: u64 = 90 << 20;

/// Such ranges of one block. Each shard holds the texts of all of them.
pub const MAX_RANGES: u32 = 3;

/// How long a section waits for the first blocklist poll before its retries are logged as failures.
pub const FIRST_POLL_PATIENCE: Duration = Duration::from_secs(30);
