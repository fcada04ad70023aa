//! Every maximum of the scheduler that is not a setting.

use std::time::Duration;

/// A block that has more bytes than so many times the others of its job is not written again for their sake.
pub const LARGEST_SHARE: u64 = 16;

/// Leftovers of a window are merged when nothing has come to it for so long.
pub const PATIENCE: Duration = Duration::from_secs(15 * 60);

/// Most inputs of a wide merge, and how many blocks of one level and window accumulate before they are merged.
pub const WIDE_BLOCKS: usize = 32;

/// Most inputs for workers of Tempo and of older releases, whose memory grows with each. Also the fewest new blocks that are merged
/// because they have waited.
pub const NARROW_BLOCKS: usize = 4;

/// One row group of each input of a wide merge, together: the worker holds their dictionaries. [`NARROW_BLOCKS`] inputs may have more.
pub const WIDE_ROW_GROUP_BYTES: u64 = 256 << 20;

/// Row groups of a job's inputs, counting blocks whose row groups end by their texts. Such a block can be small and have many, and a
/// footer has room for about 3,000.
pub const TEXT_ROW_GROUPS: u64 = 2048;

/// New blocks are merged when the oldest ended so long ago, or the newest so long ago: ingest has paused then.
pub const NEW_BLOCKS_WAIT: Duration = Duration::from_secs(10 * 60);
pub const NEW_BLOCKS_IDLE: Duration = Duration::from_secs(45);

/// A window that receives late blocks is merged when none has arrived for so long. By default a busy partition makes a block every
/// 65 s at the latest.
pub const LATE_BLOCKS_IDLE: Duration = Duration::from_secs(75);

/// A merged block of so many bytes is final, in a window that gets so many bytes of blocks a second: about 5,000 spans/s. At lower
/// rates further merges cost little.
pub const FINAL_BYTES: u64 = 64 << 20;
pub const FINAL_BYTES_A_SECOND: u64 = 256 << 10;

/// First blocks are assumed to have at most this size, in percent of the block that they are merged into.
pub const FIRST_BLOCK_PERCENT: u64 = 150;

/// A partition waits so long for enough first blocks to give a final block, and then shares a job with others. The traces at both
/// ends of each partition's blocks stay split, so jobs should not cover less time.
pub const PARTITION_WAIT: Duration = Duration::from_secs(4 * 60);

/// In a window that is too slow for final blocks, first blocks are merged this often, so that fewer outputs gather than
/// [`WIDE_BLOCKS`]. Fewer bytes than this are cheap to scan, and wait.
pub const EARLY_MERGES_A_WINDOW: u32 = 30;
pub const EARLY_MERGE_MIN_BYTES: u64 = 8 << 20;

/// A commit of this process starts a selection, at most so many times in each `min_cycle_interval`.
pub const SELECTIONS_A_CYCLE: u32 = 6;

/// A window keeps one final block for so many of their bytes, within these bounds for each hour; further ones are merged again.
/// That is 86,000 to 344,000 of a tenant in 14 days.
pub const BYTES_PER_FINAL_BLOCK: u64 = 128 << 20;
pub const FINAL_BLOCKS_AN_HOUR: (u64, u64) = (256, 1024);

/// Blocks that are compared at once, and as many of their neighbours.
pub const COMPARED_BLOCKS: usize = 32;

/// Hashes of spans that a comparison holds, at 8 bytes each, and its memory besides.
pub const COMPARED_SPANS: usize = 2 << 20;
pub const COMPARISON_BYTES: u64 = 32 << 20;

/// While so many pairs of a tenant's blocks wait for their merge, no more are looked for.
pub const DUPLICATE_PAIRS: usize = 256;

/// A block that could not be read is left out of comparisons for so long.
pub const UNREADABLE_PAUSE: Duration = Duration::from_secs(3600);

/// No wide merges are planned for so long after a worker that can't do them has asked for a job.
pub const NARROW_WORKER_LASTS: Duration = Duration::from_secs(10 * 60);

/// Blocks that are chosen from on the shard itself; longer lists go to another thread.
pub const BLOCKS_IN_PLACE: usize = 500;

/// Times that a compaction is tried before its blocks are left alone.
pub const MOST_FAILURES: u32 = 8;

/// Pause after the first failure of a job, and the longest one: 8 failures take two hours.
pub const PAUSE_FIRST: Duration = Duration::from_secs(60);
pub const PAUSE_MOST: Duration = Duration::from_secs(3600);

/// The longest pause of a redaction's job. The redaction ends that long after its block was repaired or has expired.
pub const REDACTION_PAUSE_MOST: Duration = Duration::from_secs(600);

/// Somebody who does not write the lease for so long has lost it.
pub const LEASE: Duration = Duration::from_secs(60);

/// Pause between two writes of the lease, and between two looks at that of another one.
pub const LEASE_RENEWAL: Duration = Duration::from_secs(20);
pub const LEASE_LOOK: Duration = Duration::from_secs(15);

/// Pause between two writes of the lease while there are no jobs and no other instance waits for it. In a bucket with versioning each
/// write leaves a version.
pub const IDLE_RENEWAL: Duration = Duration::from_secs(30 * 60);

/// The lease is written every [`LEASE_RENEWAL`] for so long after another instance has asked for it.
pub const RENEWAL_REQUEST_LASTS: Duration = Duration::from_secs(3600);

/// A tenant's retention is assigned again if its job has not ended after so long: its worker may be gone, and `dead_job_timeout` is a day.
pub const RETENTION_LOST: Duration = Duration::from_secs(3600);

/// Pause between two heartbeats of a worker whose job has a single block.
pub const WORKER_HEARTBEAT: Duration = Duration::from_secs(60);

/// Longest pause between two retentions of a tenant while the store is full, or its volume is short of space.
pub const RETENTION_WHEN_FULL: Duration = Duration::from_secs(5 * 60);

/// First and longest pause after the store has failed.
pub const RETRY_FIRST: Duration = Duration::from_secs(1);
pub const RETRY_MOST: Duration = Duration::from_secs(15);

/// How long a redaction waits for a scheduler that has just started to acquire its lease and load its jobs.
pub const START_WAIT: Duration = Duration::from_secs(10);

/// Time for writing the state when the process stops.
pub const STOP_PATIENCE: Duration = Duration::from_secs(8);

/// A job whose blocks are still listed is remembered at most for so long after its end.
pub const LISTED_MOST: Duration = Duration::from_secs(24 * 3600);

/// Times that a compaction is tried while one of its blocks is gone or unreadable; then the others are free.
pub const FAILURES_WITHOUT_INPUT: u32 = 3;

/// A tenant whose retention has to wait is looked at again after this time.
pub const RETENTION_LATER: Duration = Duration::from_secs(60);

/// Blocks of a tenant that wait to be looked at for expired traces. The next retention names the others.
pub const LOOKS_OF_TENANT: usize = 1000;

/// Jobs that a status names; it counts the others.
pub const STATUS_JOBS: usize = 1000;

/// Bytes of a worker's name.
pub const WORKER_NAME_BYTES: usize = 256;

/// Bytes of a reason for a failure that are kept.
pub const REASON_BYTES: usize = 1000;

/// Bytes of a query that says what to redact.
pub const QUERY_BYTES: usize = 64 << 10;

/// Times that a redaction is repeated for spans that were stored meanwhile. Tempo's block builders store them for as long as they arrive.
pub const REPEATS_MOST: u32 = 3;

/// Trace ids of one redaction.
pub const TRACE_IDS: usize = 100_000;

/// Jobs and blocks that are looked at between two breaths.
pub const JOBS_PER_BREATH: usize = 64;
pub const BLOCKS_PER_BREATH: usize = 1024;

/// Bytes of a local file.
pub const FILE_BYTES: u64 = 512 << 20;

/// Bytes of a job that another process gives: a redaction may name many traces.
pub const JOB_BYTES: usize = 16 << 20;

/// Pause between two heartbeats of a compactor, and how long it waits for an answer.
pub const HEARTBEAT: Duration = Duration::from_secs(10);

/// A compactor gives its job up when no heartbeat was confirmed for so long.
pub const COMPACTOR_LEASE: Duration = Duration::from_secs(60);

/// The job of a compactor has failed after so long without a heartbeat. Longer than [`COMPACTOR_LEASE`], so that two never write one block.
pub const COMPACTOR_SILENCE: Duration = Duration::from_secs(90);
