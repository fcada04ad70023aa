//! An ingest log that crashes leave as it is.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use crate::support::Span;
use bytes::Bytes;
use vivace_metrics_generator::service::{Commit, Log, Reader};
use vivace_shards::time::{sleep, unix_nanos};
use vivace_shards::{BoxError, rand, shard_count, shard_id};

pub const PARTITIONS: u32 = 4;

/// A record, and when it can be read.
pub struct Written {
    pub appended_ms: i64,
    pub arrived_ms: i64,
    pub tenant: &'static str,
    pub spans: Vec<Span>,
    pub bytes: Bytes,
}

/// The log as it lies on the disk: everything that will ever be written to it.
pub struct Disk {
    pub partitions: Vec<Vec<Written>>,
    pub committed: RefCell<BTreeMap<u32, Commit>>,
    pub kept: RefCell<BTreeMap<u32, u64>>,
    /// Reading a record takes at most so long.
    pub slow_us: u64,
}

pub fn now_ms() -> i64 {
    (unix_nanos() / 1_000_000) as i64
}

#[derive(Clone)]
pub struct TestLog(pub Rc<Disk>);

pub struct TestReader {
    disk: Rc<Disk>,
    partition: u32,
    next: u64,
}

impl Log for TestLog {
    type Reader = TestReader;

    fn id(&self) -> u64 {
        7
    }

    fn partitions(&self) -> Vec<u32> {
        let all = 0..PARTITIONS;
        all.filter(|partition| *partition as usize % shard_count() == shard_id())
            .collect()
    }

    async fn ends(&self, partitions: &[u32]) -> Result<BTreeMap<u32, u64>, BoxError> {
        let end = |partition: &u32| {
            let records = &self.0.partitions[*partition as usize];
            let end = records.partition_point(|record| record.appended_ms <= now_ms());
            (*partition, end as u64)
        };
        Ok(partitions.iter().map(end).collect())
    }

    fn read(&self, partition: u32, from: u64) -> Result<TestReader, BoxError> {
        let kept = self.0.kept.borrow().get(&partition).copied();
        Ok(TestReader {
            disk: Rc::clone(&self.0),
            partition,
            // What nobody wanted to keep is gone.
            next: from.max(kept.unwrap_or(0)),
        })
    }

    async fn committed(&self, partitions: &[u32]) -> Result<BTreeMap<u32, Commit>, BoxError> {
        let all = self.0.committed.borrow();
        let commit = |partition: &u32| Some((*partition, all.get(partition).copied()?));
        Ok(partitions.iter().filter_map(commit).collect())
    }

    async fn commit(&self, commits: &BTreeMap<u32, Commit>) -> Result<(), BoxError> {
        for (&partition, &commit) in commits {
            sleep(Duration::from_millis(rand::below(20))).await;
            self.0.committed.borrow_mut().insert(partition, commit);
            let mut kept = self.0.kept.borrow_mut();
            let kept = kept.entry(partition).or_default();
            *kept = commit.needed.max(*kept);
        }
        Ok(())
    }

    fn let_go(&self, partitions: &[u32]) {
        let all = partitions.iter().map(|partition| (*partition, u64::MAX));
        self.0.kept.borrow_mut().extend(all);
    }
}

impl Reader for TestReader {
    async fn next(&mut self) -> Result<Option<(u64, Bytes)>, BoxError> {
        let records = &self.disk.partitions[self.partition as usize];
        let Some(record) = records.get(self.next as usize) else {
            return Ok(None);
        };
        if record.appended_ms > now_ms() {
            return Ok(None);
        }
        sleep(Duration::from_micros(rand::below(self.disk.slow_us))).await;
        self.next += 1;
        Ok(Some((self.next - 1, record.bytes.clone())))
    }

    fn next_offset(&self) -> u64 {
        self.next
    }
}
