//! Live data on its way to a query.

use std::ops::{Range, RangeInclusive};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use vivace_engine::BatchSummary;
use vivace_model::{BatchChecksum, SpanBatch, TraceId};
use vivace_shards::mailbox::{Reply, Sender};
use vivace_shards::memory::{Charge, Kind, try_charge};

use crate::LiveStoreError;

/// The tenant's spans on one shard. Nothing has been read from the log yet.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// By partition and offset.
    pub runs: Vec<LiveRun>,
}

/// A run as one query sees it. Any shard can read it, also after its live store has released it.
#[derive(Clone)]
pub struct LiveRun {
    pub run: Arc<Run>,
    /// The positions of the records that belong to the query; not empty.
    pub records: Range<usize>,
    /// The batches of the run's last records.
    pub resident: Arc<[SpanBatch]>,
    /// Reads the others, and keeps them in the log meanwhile. None: the query has no others.
    pub log: Option<Sender<ReadBack>>,
}

impl LiveRun {
    /// Of its records.
    pub fn bytes(&self) -> u64 {
        RunRecord::total(&self.run.records[self.records.clone()])
    }

    /// The position of the first record that is in memory.
    pub fn first_resident(&self) -> usize {
        self.run.records.len() - self.resident.len()
    }
}

impl std::fmt::Debug for LiveRun {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LiveRun")
            .field("partition", &self.run.partition)
            .field("records", &&self.run.records[self.records.clone()])
            .finish()
    }
}

/// Asks the owner of a partition for some records, these ascending. The answer has their offsets and batches, without those that
/// the log has lost.
pub struct ReadBack {
    pub partition: u32,
    pub records: Vec<RunRecord>,
    pub reply: Reply<Result<Vec<(u64, SpanBatch)>, LiveStoreError>>,
}

#[derive(Clone, Copy, Debug)]
pub struct RunRecord {
    pub offset: u64,
    /// Of its batch.
    pub bytes: u32,
    pub checksum: BatchChecksum,
}

impl RunRecord {
    pub fn new(offset: u64, batch: &SpanBatch) -> Self {
        Self {
            offset,
            // No batch has 4 GiB.
            bytes: batch.as_bytes().len() as u32,
            checksum: batch.checksum(),
        }
    }

    /// The bytes of some records.
    pub fn total(records: &[Self]) -> u64 {
        records.iter().map(|record| u64::from(record.bytes)).sum()
    }
}

/// Records of one tenant that follow each other in a partition. They never change, so queries share their summary.
pub struct Run {
    /// No other run of this process has it. Offsets repeat after a truncation, and small runs are replaced by larger ones.
    pub id: u64,
    pub partition: u32,
    /// The results of metrics queries are cached for the neighbours that have the same number here.
    pub group: u64,
    /// Ascending; at least one, and fewer than 65,536.
    pub records: Box<[RunRecord]>,
    /// The rows that are duplicates, by offset; both ascending.
    pub copies: Vec<(u64, Vec<u32>)>,
    /// The position of a record, and the Unix nanoseconds within which the spans from there on start. It outlasts the summary.
    pub starts: OnceLock<(usize, RangeInclusive<u64>)>,
    summary: Mutex<Option<Kept>>,
    share: Arc<SummaryShare>,
}

/// What the records of a run contain, without the duplicates.
pub struct RunSummary {
    /// The position of the first record that it covers. Earlier ones may have left the log.
    pub first: usize,
    /// The positions of some records, ascending, and their values.
    pub granules: Box<[(Range<usize>, BatchSummary)]>,
    /// Ascending; a trace is there once for each record that has it.
    pub traces: Box<[TraceId]>,
    /// For each of `traces`, the position of that record.
    pub records: Box<[u16]>,
}

impl RunSummary {
    /// The values of the record at a position, and of its neighbours. None: the summary has only the traces.
    pub fn values_of(&self, record: usize) -> Option<&BatchSummary> {
        let at = self
            .granules
            .partition_point(|(records, _)| records.end <= record);
        self.granules.get(at).map(|(_, values)| values)
    }

    fn memory_bytes(&self) -> u64 {
        let values = self.granules.iter().map(|(_, own)| own.memory_bytes());
        let traces = size_of_val(&self.traces[..]) + size_of_val(&self.records[..]);
        (size_of::<Self>() + size_of_val(&self.granules[..]) + values.sum::<usize>() + traces)
            as u64
    }
}

/// The memory that the summaries of one live store may take.
pub struct SummaryShare {
    limit: u64,
    used: AtomicU64,
    /// The size of the last summary that did not fit.
    /// Relaxed: it is an estimate of the next demand.
    refused: AtomicU64,
}

impl SummaryShare {
    pub fn new(limit: u64) -> Arc<Self> {
        let (used, refused) = Default::default();
        Arc::new(Self {
            limit,
            used,
            refused,
        })
    }

    pub fn used(&self) -> u64 {
        self.used.load(Relaxed)
    }

    /// Whether a further summary is not worth making, since it would hardly be kept.
    pub fn is_full(&self) -> bool {
        self.used() + self.refused.load(Relaxed).min(self.limit / 8) >= self.limit
    }
}

struct Kept {
    summary: Arc<RunSummary>,
    charge: Charge,
    share: Arc<SummaryShare>,
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.share.used.fetch_sub(self.charge.bytes(), Relaxed);
    }
}

impl Run {
    pub fn new(
        partition: u32,
        group: u64,
        records: Vec<RunRecord>,
        copies: Vec<(u64, Vec<u32>)>,
        share: &Arc<SummaryShare>,
    ) -> Arc<Self> {
        // Only the uniqueness of the numbers matters, so they need no ordering.
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Arc::new(Self {
            id: NEXT_ID.fetch_add(1, Relaxed),
            partition,
            group,
            starts: OnceLock::new(),
            records: records.into(),
            copies,
            summary: Mutex::default(),
            share: Arc::clone(share),
        })
    }

    /// The position of the first record from an offset on.
    pub fn position(&self, offset: u64) -> usize {
        self.records.partition_point(|one| one.offset < offset)
    }

    pub fn summary(&self) -> Option<Arc<RunSummary>> {
        self.kept().as_ref().map(|kept| Arc::clone(&kept.summary))
    }

    pub fn may_keep_summary(&self) -> bool {
        !self.share.is_full()
    }

    /// Keeps a summary for later queries, if the live store's share and the budget of the current shard have room.
    pub fn keep_summary(&self, summary: &Arc<RunSummary>) {
        let (bytes, share) = (summary.memory_bytes(), Arc::clone(&self.share));
        let Ok(charge) = try_charge(bytes, Kind::Query) else {
            return;
        };
        let fits = share.used.fetch_add(bytes, Relaxed) + bytes <= share.limit;
        let kept = Kept {
            summary: Arc::clone(summary),
            charge: charge.into_kind(Kind::LiveData),
            share,
        };
        if fits {
            *self.kept() = Some(kept);
        } else {
            self.share.refused.store(bytes, Relaxed);
        }
    }

    pub fn drop_summary(&self) {
        *self.kept() = None;
    }

    fn kept(&self) -> MutexGuard<'_, Option<Kept>> {
        // Nothing can panic half-way while it is locked.
        self.summary.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
