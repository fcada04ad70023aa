//! Every maximum of the worker in one place.

use std::time::Duration;

/// First and longest pause between two tries to reach the scheduler.
pub const CALL_RETRY_FIRST: Duration = Duration::from_millis(100);
pub const CALL_RETRY_MOST: Duration = Duration::from_secs(10);

/// Attempts to report a job, which take most of a minute. A scheduler that has not heard of it assigns it again.
pub const REPORT_ATTEMPTS: u32 = 12;

/// Failed requests for a job in a row after which a warning is logged. A scheduler may stand by for over a minute after a crash.
pub const QUIET_FAILURES: u32 = 16;

/// How long a job may go on at a stop, whatever the configuration says: what is given up begins anew after the start.
pub const FINISH_MOST: Duration = Duration::from_secs(5);

/// Merged blocks that wait to be published. With more the worker waits, too.
pub const UNPUBLISHED_MOST: usize = 2_000;

/// Attempts to publish a block; then a poll of any worker does it.
pub const PUBLISH_ATTEMPTS: u32 = 3;

/// Memory of a merge: what is fetched of all inputs at most, and bytes of batches and of what is made of them for each byte of the inputs.
pub const FETCHED_BYTES: u64 = 32 << 20;
pub const MEMORY_FACTOR: u64 = 6;

/// Memory of a merge without what its inputs add, and with it at most.
pub const MERGE_BYTES: u64 = 80 << 20;
pub const MERGE_MOST_BYTES: u64 = 336 << 20;

/// Merges with at most so many bytes of inputs need no slot.
pub const SMALL_MERGE_BYTES: u64 = 8 << 20;

/// After this wait a merge runs without a slot, so that a very long merge does not stop all other jobs. Beside ingestion at
/// full speed an ordinary merge can take a minute, and must not let a second one in.
pub const SLOT_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// What a read of a local file costs, in bytes that could be read in its place.
pub const FILE_READ_BYTES: u64 = 16 << 10;

/// How long a job waits for memory before it goes first, and takes it all the same if no other job runs.
pub const MEMORY_PATIENCE: Duration = Duration::from_secs(60);

/// Memory of a scan of a block for expired traces, for each trace.
pub const TRACE_BYTES: u64 = 128;

/// A scan judges one trace at once for every so many bytes of the memory budget, within these bounds.
pub const BUDGET_BYTES_PER_SCANNED_TRACE: u64 = 8192;
pub const SCANNED_TRACES: (u64, u64) = (1024, 65_536);

/// Blocks of a tenant of which is remembered that they were looked at, and bytes of the object that has them.
pub const REMEMBERED_BLOCKS: usize = 100_000;
pub const REMEMBERED_BYTES: usize = 16 << 20;

/// Traces that one block loses while others have parts of them, as far as they are remembered.
pub const MAX_SPLIT_TRACES: usize = 1 << 20;

/// What a client has sent is in a block after this time, if the store can be reached.
pub const LIVE_DATA_AGE: Duration = Duration::from_secs(3600);

/// How often the object that has the blocks is written while others write it, too.
pub const REMEMBER_TRIES: u32 = 32;

/// Longest pause between two of these; each is random.
pub const REMEMBER_PAUSE: Duration = Duration::from_millis(500);

/// How far back is looked for what a block was made of.
pub const ANCESTORS: usize = 8;

/// Blocks that are marked or deleted at once.
pub const BLOCKS_AT_ONCE: usize = 8;

/// How long a job waits for a new block to be published, and how often it looks.
pub const PUBLISH_PATIENCE: Duration = Duration::from_secs(10);
pub const PUBLISH_LOOK: Duration = Duration::from_millis(100);

/// How often a worker looks whether ingest still keeps its shard busy.
pub const BUSY_SHARD_PAUSE: Duration = Duration::from_secs(1);
