//! The volume of a local bucket: how much of it is free, and how much of that is reserved for ingestion.
//!
//! From the last free byte upwards:
//!
//! | Free bytes | Kept for |
//! |---|---|
//! | the log's minimum | nobody: below it, the ingest log cannot add a segment, and rejects spans |
//! | the headroom | the log's growth and new blocks. With the minimum, it is the *reserve* |
//! | the backfill's margin | merges too, but not the backfill, whose sidecars take space for good |

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use vivace_config::blocks::object_stores::StoreKind;
use vivace_config::{Config, Loaded};
use vivace_shards::side;
use vivace_storage::Storage;

/// The headroom is this fraction of the volume up to a maximum, or so many segments of the log if that is more.
const HEADROOM_FRACTION: u64 = 20;
const MAX_HEADROOM_BYTES: u64 = 2 << 30;
const HEADROOM_SEGMENTS: u64 = 8;
/// On a small volume, the headroom is at most this fraction.
const MAX_HEADROOM_FRACTION: u64 = 4;

/// The backfill leaves this fraction of the volume free beyond the reserve, up to a maximum.
const BACKFILL_MARGIN_FRACTION: u64 = 10;
const MAX_BACKFILL_MARGIN_BYTES: u64 = 20 << 30;

/// The types of file systems, as `statfs` gives them.
const BTRFS_MAGIC: u32 = 0x9123_683e;
const ZFS_MAGIC: u32 = 0x2fc1_2fc1;

/// An upper estimate of the block that is written from Parquet files of so many bytes. A sidecar usually adds 40 %.
pub fn output_bytes(input_bytes: u64) -> u64 {
    input_bytes.saturating_mul(2)
}

/// Lowers the default sizes of a single process's logs to fit their volume. Blocks.
pub fn fit_logs_to_volume(loaded: &mut Loaded) {
    if loaded.config.target != "all" {
        return;
    }
    if let Ok(volume) = FileSystem::of(&loaded.config.ingest_log_path()) {
        loaded.fit_log_to_volume(volume.total_bytes);
    }
    let sampler_path = loaded.config.adaptive_traces_path();
    if let Some(bytes) = limited_volume_bytes(&loaded.config, &sampler_path) {
        loaded.limit_recent_spans(bytes);
    }
}

/// The size of a local bucket's volume, if the bucket has a limit by size and shares the volume with a directory. Blocks.
fn limited_volume_bytes(config: &Config, directory: &str) -> Option<u64> {
    let trace = &config.storage.trace;
    if trace.backend != StoreKind::Local || !has_size_limit(config) {
        return None;
    }
    let bucket = FileSystem::of(&trace.local.path).ok()?;
    (FileSystem::of(directory).ok()?.shares_space(&bucket)).then_some(bucket.total_bytes)
}

fn has_size_limit(config: &Config) -> bool {
    let local = &config.storage.trace.local;
    local.retention_size.0 > 0 || local.retention_percentage > 0.0
}

/// One measurement of the volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Volume {
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// The free bytes that the ingest log needs to add a segment. 0 if the log is elsewhere.
    pub log_minimum_bytes: u64,
    pub headroom_bytes: u64,
    /// The bytes of this process's ingest log and sampler logs on the volume. They are measured only under a limit by size.
    pub own_log_bytes: u64,
    /// Whether deleted files count as free only after a while, as on ZFS and Btrfs.
    pub frees_late: bool,
}

impl Volume {
    /// Returns None if the bucket is not local, or its file system does not tell its size.
    pub async fn measure(storage: &Storage, config: &Config) -> Option<Self> {
        if !storage.is_local() {
            return None;
        }
        let bucket = config.storage.trace.local.path.clone();
        let has_limit = has_size_limit(config);
        // With the levels of directories in each. The sampler has two logs, which can lie inside the ingest log's directory.
        let logs = (config.target == "all").then(|| {
            [
                (config.ingest_log_path(), 1),
                (config.adaptive_traces_path(), 2),
            ]
        });
        let measured = side::blocking(move || {
            let bucket = FileSystem::of(&bucket).ok()?;
            let is_beside =
                |log: &str| FileSystem::of(log).is_ok_and(|log| log.shares_space(&bucket));
            let has_log = logs.as_ref().is_some_and(|[(log, _), _]| is_beside(log));
            let counted = (logs.iter().flatten()).filter(|(log, _)| has_limit && is_beside(log));
            let log_bytes = counted.map(|(log, depth)| file_bytes_in(Path::new(log), *depth));
            Some((bucket, has_log, log_bytes.sum()))
        });
        let (bucket, has_log, own_log_bytes) = measured.await.ok()??;
        let log = &config.ingest_log.embedded;
        let (segment_bytes, min_free_bytes) = match has_log {
            true => (log.segment_size.0, log.min_free_bytes.0),
            false => (0, 0),
        };
        (bucket.total_bytes > 0).then(|| Self {
            total_bytes: bucket.total_bytes,
            free_bytes: bucket.free_bytes,
            own_log_bytes,
            frees_late: [BTRFS_MAGIC, ZFS_MAGIC].contains(&bucket.magic),
            log_minimum_bytes: min_free_bytes.saturating_add(segment_bytes),
            headroom_bytes: (bucket.total_bytes / HEADROOM_FRACTION)
                .min(MAX_HEADROOM_BYTES)
                .max(segment_bytes.saturating_mul(HEADROOM_SEGMENTS))
                .min(bucket.total_bytes / MAX_HEADROOM_FRACTION),
        })
    }

    /// The free bytes that only the ingest log and new blocks may use.
    pub fn reserve_bytes(&self) -> u64 {
        self.log_minimum_bytes.saturating_add(self.headroom_bytes)
    }

    /// Whether less than the reserve is free.
    pub fn is_short(&self) -> bool {
        self.free_bytes < self.reserve_bytes()
    }

    /// Whether a merge that is under way has to stop. It goes on a little into the reserve, so that one new block does not waste its work.
    pub fn stops_merges(&self) -> bool {
        self.free_bytes < self.reserve_bytes() - self.headroom_bytes / 4
    }

    /// The bytes that merges and trace indexes may write.
    pub fn room_for_merges(&self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve_bytes())
    }

    /// The bytes that the backfill leaves free beyond the reserve. A bucket of few `block_bytes` on a large volume needs few.
    pub(crate) fn backfill_margin_bytes(&self, block_bytes: u64) -> u64 {
        let margin = (self.total_bytes / BACKFILL_MARGIN_FRACTION).min(MAX_BACKFILL_MARGIN_BYTES);
        margin.min(block_bytes)
    }

    /// The bytes that the backfill may write.
    pub(crate) fn room_for_backfill(&self, block_bytes: u64) -> u64 {
        (self.room_for_merges()).saturating_sub(self.backfill_margin_bytes(block_bytes))
    }
}

/// The allocated bytes of the files in a directory, down to so many levels of directories. Blocks.
fn file_bytes_in(directory: &Path, depth: u32) -> u64 {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let bytes = entries.map(|entry| match entry.metadata() {
        Ok(file) if file.is_file() => file.blocks() * 512,
        Ok(other) if other.is_dir() && depth > 0 => file_bytes_in(&entry.path(), depth - 1),
        _ => 0,
    });
    bytes.sum()
}

#[derive(Clone, Copy)]
struct FileSystem {
    device: u64,
    magic: u32,
    total_bytes: u64,
    free_bytes: u64,
}

impl FileSystem {
    /// The file system on which a directory is, or will be created. Blocks.
    fn of(directory: &str) -> io::Result<Self> {
        let directory = std::path::absolute(directory)?;
        let existing = directory.ancestors().find(|path| path.exists());
        let existing = existing.unwrap_or(Path::new("/"));
        let space = rustix::fs::statvfs(existing)?;
        Ok(Self {
            device: existing.metadata()?.dev(),
            magic: rustix::fs::statfs(existing)?.f_type as u32,
            total_bytes: space.f_blocks.saturating_mul(space.f_frsize),
            free_bytes: space.f_bavail.saturating_mul(space.f_frsize),
        })
    }

    /// Btrfs subvolumes and ZFS datasets are devices of their own, but report the free space of their pool.
    fn shares_space(&self, other: &Self) -> bool {
        self.device == other.device
            || self.free_bytes.abs_diff(other.free_bytes) <= self.free_bytes / 1000
    }
}
