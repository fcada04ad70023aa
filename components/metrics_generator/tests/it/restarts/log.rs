//! An ingest log that crashes leave as it is, and that misbehaves as Kafka does.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use crate::support::Span;
use async_trait::async_trait;
use bytes::Bytes;
use vivace_metrics_generator::service::{CountedOffset, InputLog, InputReader};
use vivace_shards::time::{sleep, unix_nanos};
use vivace_shards::{BoxError, rand, shard_count, shard_id};

pub const PARTITIONS: u32 = 4;

/// A record, and when it can be read.
pub struct Written {
    pub appended_ms: i64,
    pub arrived_ms: i64,
    /// Its own offset, and those of the gap behind it.
    pub offsets: Range<u64>,
    pub tenant: &'static str,
    pub spans: Vec<Span>,
    pub bytes: Bytes,
}

/// The log loses its tail, and reuses the offsets.
pub struct Truncation {
    pub at_ms: i64,
    /// By partition.
    pub to: Vec<u64>,
    /// The log gets another id, and its commits begin at 0.
    pub changes_id: bool,
}

#[derive(Default)]
pub struct Faults {
    /// One in so many calls fails; 0: none.
    pub errors: u64,
    /// A fetch takes up to so long, and the reader has nothing meanwhile.
    pub fetch_ms: u64,
    /// Readers have nothing, and all other calls fail.
    pub outage_ms: Range<i64>,
    /// Its reader fails, and so does every call for its end.
    pub leaderless: Option<u32>,
    pub truncation: Option<Truncation>,
}

/// The log as it lies on the disk: everything that will ever be written to it.
#[derive(Default)]
pub struct Disk {
    pub partitions: Vec<Vec<Written>>,
    /// With the id of the log.
    pub committed: RefCell<BTreeMap<u32, (u64, CountedOffset)>>,
    /// None: nothing is deleted.
    pub kept: Option<RefCell<BTreeMap<u32, u64>>>,
    /// Reading a record takes at most so long.
    pub slow_us: u64,
    pub faults: Faults,
}

pub fn now_ms() -> i64 {
    (unix_nanos() / 1_000_000) as i64
}

impl Disk {
    fn truncation(&self) -> Option<&Truncation> {
        let truncation = self.faults.truncation.as_ref();
        truncation.filter(|own| own.at_ms <= now_ms())
    }

    /// The records that the log has now.
    fn records(&self, partition: u32) -> impl Iterator<Item = &Written> {
        let (now_ms, truncation) = (now_ms(), self.truncation());
        let all = self.partitions[partition as usize].iter();
        all.take_while(move |one| one.appended_ms <= now_ms)
            .filter(move |one| {
                truncation.is_none_or(|cut| {
                    one.appended_ms > cut.at_ms || one.offsets.start < cut.to[partition as usize]
                })
            })
    }

    fn end(&self, partition: u32) -> u64 {
        let last = self.records(partition).last();
        last.map_or(0, |last| last.offsets.end)
    }

    fn is_away(&self) -> bool {
        self.faults.outage_ms.contains(&now_ms())
    }

    fn call(&self) -> Result<(), BoxError> {
        let errors = self.faults.errors;
        match self.is_away() || errors > 0 && rand::below(errors) == 0 {
            true => Err("the broker is away".into()),
            false => Ok(()),
        }
    }
}

#[derive(Clone)]
pub struct TestLog(pub Rc<Disk>);

/// One that is opened beyond the end waits there.
pub struct TestReader {
    disk: Rc<Disk>,
    partition: u32,
    next: u64,
    knows_truncation: bool,
    fetched_ms: i64,
}

#[async_trait(?Send)]
impl InputLog for TestLog {
    fn id(&self) -> u64 {
        7 + u64::from(self.0.truncation().is_some_and(|own| own.changes_id))
    }

    fn partitions(&self) -> Vec<u32> {
        let all = 0..PARTITIONS;
        all.filter(|partition| *partition as usize % shard_count() == shard_id())
            .collect()
    }

    async fn ends(&self, partitions: &[u32]) -> Result<BTreeMap<u32, u64>, BoxError> {
        self.0.call()?;
        let leaderless = self.0.faults.leaderless;
        if leaderless.is_some_and(|one| partitions.contains(&one)) {
            return Err("no leader".into());
        }
        let ends = partitions.iter().map(|&one| (one, self.0.end(one)));
        Ok(ends.collect())
    }

    fn read(&self, partition: u32, from: u64) -> Result<Box<dyn InputReader>, BoxError> {
        self.0.call()?;
        let kept = self.0.kept.as_ref();
        let kept = kept.and_then(|kept| kept.borrow().get(&partition).copied());
        Ok(Box::new(TestReader {
            disk: Rc::clone(&self.0),
            partition,
            // What nobody wanted to keep is gone.
            next: from.max(kept.unwrap_or(0)),
            knows_truncation: self.0.truncation().is_some(),
            fetched_ms: 0,
        }))
    }

    async fn committed(
        &self,
        partitions: &[u32],
    ) -> Result<BTreeMap<u32, CountedOffset>, BoxError> {
        self.0.call()?;
        let all = self.0.committed.borrow();
        let commit = |partition: &u32| {
            let (id, commit) = *all.get(partition)?;
            let commit = (id == self.id()).then_some(commit);
            Some((*partition, commit.unwrap_or_default()))
        };
        Ok(partitions.iter().filter_map(commit).collect())
    }

    async fn commit(&self, commits: &BTreeMap<u32, CountedOffset>) -> Result<(), BoxError> {
        self.0.call()?;
        let id = self.id();
        for (&partition, &commit) in commits {
            sleep(Duration::from_millis(rand::below(20))).await;
            let mut committed = self.0.committed.borrow_mut();
            committed.insert(partition, (id, commit));
            if let Some(kept) = &self.0.kept {
                let mut kept = kept.borrow_mut();
                let kept = kept.entry(partition).or_default();
                *kept = commit.needed.max(*kept);
            }
        }
        Ok(())
    }

    fn let_go(&self, partitions: &[u32]) {
        if let Some(kept) = &self.0.kept {
            let all = partitions.iter().map(|partition| (*partition, u64::MAX));
            kept.borrow_mut().extend(all);
        }
    }
}

#[async_trait(?Send)]
impl InputReader for TestReader {
    async fn next(&mut self) -> Result<Option<(u64, Bytes)>, BoxError> {
        let disk = &self.disk;
        if disk.faults.leaderless == Some(self.partition) {
            return Err("no leader".into());
        }
        if disk.is_away() || now_ms() < self.fetched_ms {
            return Ok(None);
        }
        disk.call()?;
        if let Some(truncation) = disk.truncation().filter(|_| !self.knows_truncation) {
            self.knows_truncation = true;
            self.next = self.next.min(truncation.to[self.partition as usize]);
        }
        let mut records = disk.records(self.partition);
        let Some(record) = records.find(|one| one.offsets.start >= self.next) else {
            self.next = self.next.max(disk.end(self.partition));
            return Ok(None);
        };
        sleep(Duration::from_micros(rand::below(disk.slow_us + 1))).await;
        if disk.faults.fetch_ms > 0 && rand::below(20) == 0 {
            self.fetched_ms = now_ms() + rand::below(disk.faults.fetch_ms) as i64;
        }
        self.next = record.offsets.start + 1;
        Ok(Some((record.offsets.start, record.bytes.clone())))
    }

    fn next_offset(&self) -> u64 {
        self.next
    }
}
