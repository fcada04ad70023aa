//! What others may call.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use vivace_boxed::boxed;
use vivace_shards::{Class, Task, shard_id, spawn};

use crate::Config;
use crate::corruption::CorruptionReport;
use crate::error::Error;
use crate::metrics::Metrics;
use crate::partition::Partition;
use crate::reader::{self, IngestLogReader, LogEntry, RecordPosition};
use crate::scrub::scrub;
use crate::shared::SharedLogState;

/// Hears of every record of a partition.
pub trait Tail {
    /// In offset order, each record once, after it is durable and before its append resolves.
    fn deliver(&self, partition: u32, offset: u64, record: &[Bytes]);

    /// The same with the record's place on the disk, for [`Handle::read_at`].
    fn deliver_at(&self, partition: u32, offset: u64, position: RecordPosition, record: &[Bytes]) {
        let _ = position;
        self.deliver(partition, offset, record);
    }
}

/// What the log needs from outside.
#[derive(Clone)]
pub struct LogDeps {
    /// The same for every shard.
    pub shared: SharedLogState,
    /// Which of so many partitions belong to this shard.
    pub owned: Rc<dyn Fn(u32) -> Vec<u32>>,
}

/// The log as a component.
pub struct LogService;

impl LogService {
    /// Opens the log on this shard and recovers the partitions that belong to it. Call it on every shard.
    #[boxed]
    pub async fn start(config: Config, deps: LogDeps) -> Result<Handle, Error> {
        let (meta, claims) = deps.shared.open(&config).await?;
        let config = Rc::new(config);
        let metrics = Rc::new(Metrics::new());
        let mut partitions = BTreeMap::new();
        for id in (deps.owned)(meta.partitions) {
            let partition = Partition::new(
                id,
                Rc::clone(&config),
                (&meta, &claims),
                Rc::clone(&metrics),
            );
            partition.recover().await?;
            partitions.insert(id, Rc::new(partition));
        }
        let mut tasks = Tasks::default();
        for partition in partitions.values() {
            tasks
                .writers
                .push(spawn(Class::Ingest, Rc::clone(partition).write_on()));
            tasks
                .others
                .push(spawn(Class::Ingest, Rc::clone(partition).prepare_on()));
        }
        let all: Vec<_> = partitions.values().cloned().collect();
        tasks
            .others
            .push(spawn(Class::Background, retain_on(all.clone())));
        tasks.others.push(spawn(Class::Background, scrub(all)));
        Ok(Handle {
            inner: Rc::new(Inner {
                log_id: meta.salt,
                count: meta.partitions,
                partitions,
                tasks: RefCell::new(tasks),
                _shared: deps.shared,
            }),
        })
    }
}

async fn retain_on(partitions: Vec<Rc<Partition>>) {
    let Some(interval) = partitions.first().map(|p| p.config.retention_interval) else {
        return;
    };
    loop {
        vivace_shards::time::sleep(interval).await;
        for partition in &partitions {
            if let Err(error) = partition.retain().await {
                tracing::warn!(partition = partition.id, %error, "ingest log: retention failed; retrying at the next interval");
            }
        }
    }
}

/// The log, as one shard sees it. Cheap to clone; the last clone's drop ends the log's tasks
/// without waiting for what is queued ([`close`](Handle::close) waits).
#[derive(Clone)]
pub struct Handle {
    inner: Rc<Inner>,
}

struct Inner {
    log_id: u64,
    count: u32,
    partitions: BTreeMap<u32, Rc<Partition>>,
    tasks: RefCell<Tasks>,
    _shared: SharedLogState,
}

#[derive(Default)]
struct Tasks {
    writers: Vec<Task<()>>,
    others: Vec<Task<()>>,
}

impl Handle {
    /// Partitions of the whole log.
    pub fn partitions(&self) -> u32 {
        self.inner.count
    }

    /// A random number that this log got when it was made. Offsets mean something together with it only: another log
    /// in the same place begins at 0 again.
    pub fn log_id(&self) -> u64 {
        self.inner.log_id
    }

    /// The partitions of this shard. The other methods take these only.
    pub fn owned(&self) -> Vec<u32> {
        self.inner.partitions.keys().copied().collect()
    }

    fn partition(&self, partition: u32) -> Result<&Rc<Partition>, Error> {
        let owned = self.inner.partitions.get(&partition);
        owned.ok_or_else(|| Error::NotOwned {
            partition,
            shard: shard_id(),
        })
    }

    /// Appends a record (its bytes in any number of parts). Resolves to its offset when it is
    /// durable and the tail has it. If the future is dropped the record may be written all the
    /// same; after an error it is not readable (unless the process ends at once: then it may be).
    #[boxed]
    pub async fn append(&self, partition: u32, record: Vec<Bytes>) -> Result<u64, Error> {
        let log = self.partition(partition)?;
        let promise = log.enqueue(record, None, Duration::ZERO)?;
        promise.await.unwrap_or(Err(Error::Closed))
    }

    /// Like [`Self::append`], but the record may wait for others to share its sync: until `patience` (5 ms at most) has passed since the
    /// partition's previous write began. So it does not wait in a quiet partition or on a slow disk, nor beside a record that may not,
    /// nor where the last groups had one record each.
    #[boxed]
    pub async fn append_patiently(
        &self,
        partition: u32,
        record: Vec<Bytes>,
        patience: Duration,
    ) -> Result<u64, Error> {
        let promise = self.partition(partition)?.enqueue(record, None, patience)?;
        promise.await.unwrap_or(Err(Error::Closed))
    }

    /// Appends a record to a copy of another log, where it has this offset. It has to be the next one: where a record has failed, those behind
    /// it fail as well. Its place is taken at once; the future resolves when it is durable and the tail has it.
    pub fn append_at(
        &self,
        partition: u32,
        offset: u64,
        record: Vec<Bytes>,
    ) -> impl Future<Output = Result<(), Error>> + use<> {
        let log = self.partition(partition);
        let promise = log.and_then(|log| log.enqueue(record, Some(offset), Duration::ZERO));
        async move { promise?.await.unwrap_or(Err(Error::Closed)).map(|_| ()) }
    }

    /// The next record gets this offset: the log that this is a copy of has none before it any more. Nothing may be waiting for the disk. It is
    /// durable with that record only.
    pub fn skip_to(&self, partition: u32, next_offset: u64) -> Result<(), Error> {
        self.partition(partition)?.skip_to(next_offset)
    }

    /// Reads from an offset on, or from the oldest record if that is later.
    pub fn read(&self, partition: u32, from: u64) -> Result<IngestLogReader, Error> {
        Ok(IngestLogReader::new(
            Rc::clone(self.partition(partition)?),
            from,
        ))
    }

    /// Reads one record.
    #[boxed]
    pub async fn read_one(&self, partition: u32, offset: u64) -> Result<LogEntry, Error> {
        let log = self.partition(partition)?;
        let mut reader = IngestLogReader::short(Rc::clone(log), offset);
        match reader.next().await? {
            Some(entry) if entry.offset == offset => Ok(entry),
            _ => Err(Error::NotFound {
                partition,
                offset,
                start_offset: log.start_offset(),
                end_offset: log.end_offset(),
            }),
        }
    }

    /// Reads one record whose place is known, in one I/O.
    pub async fn read_at(
        &self,
        partition: u32,
        offset: u64,
        position: RecordPosition,
    ) -> Result<LogEntry, Error> {
        match reader::read_at(self.partition(partition)?, offset, position).await? {
            Some(entry) => Ok(entry),
            None => self.read_one(partition, offset).await,
        }
    }

    /// Sets the partition's tail; returns the first offset it will be told of. Older records are
    /// to be read.
    pub fn set_tail(&self, partition: u32, tail: Rc<dyn Tail>) -> Result<u64, Error> {
        Ok(self.partition(partition)?.set_tail(tail))
    }

    /// Makes durable that a consumer group has everything below `next_offset`. A lower offset
    /// than the one committed is ignored.
    #[boxed]
    pub async fn commit(&self, partition: u32, group: &str, next_offset: u64) -> Result<(), Error> {
        let log = self.partition(partition)?;
        log.commit(group, next_offset, false).await
    }

    /// The same, but also backwards: to read again.
    pub async fn force_commit(
        &self,
        partition: u32,
        group: &str,
        next_offset: u64,
    ) -> Result<(), Error> {
        let log = self.partition(partition)?;
        log.commit(group, next_offset, true).await
    }

    /// The next offset that a group wants, as of its last durable commit.
    pub fn committed(&self, partition: u32, group: &str) -> Result<Option<u64>, Error> {
        Ok(self.partition(partition)?.committed(group))
    }

    /// Offset of the oldest record that is kept.
    pub fn start_offset(&self, partition: u32) -> Result<u64, Error> {
        Ok(self.partition(partition)?.start_offset())
    }

    /// Offset that the next record gets; everything below is durable.
    pub fn end_offset(&self, partition: u32) -> Result<u64, Error> {
        Ok(self.partition(partition)?.end_offset())
    }

    /// Asks to keep records from this one on for a reader that may fall behind. It never holds up appends: see `Config::keep_bytes`.
    pub fn keep(&self, partition: u32, from: u64) -> Result<(), Error> {
        self.partition(partition)?.keep(from);
        Ok(())
    }

    /// Whether the disk, or `max_bytes`, has no room for the partition's next segment. Appends fail once the current one is full.
    pub fn lacks_room(&self, partition: u32) -> bool {
        self.partition(partition).is_ok_and(|log| log.is_full())
    }

    /// Replaces [`Config::segment_age`].
    pub fn set_segment_age(&self, age: Duration) {
        let partitions = self.inner.partitions.values();
        partitions.for_each(|one| one.segment_age.set(age));
    }

    /// Damage found so far in this shard's partitions.
    pub fn corruption_report(&self) -> CorruptionReport {
        let mut all = CorruptionReport::default();
        for partition in self.inner.partitions.values() {
            all.merge(&partition.corruption());
        }
        all
    }

    /// Begins to overwrite everything that the files of this shard's partitions have now: each as soon as the consumer groups don't need its
    /// records any more. [`Handle::is_erased`] tells when that is done; after a restart it has to be asked for again.
    pub fn erase(&self) {
        self.inner.partitions.values().for_each(|one| one.erase());
    }

    /// Whether nothing is left of what [`Handle::erase`] was asked for.
    pub fn is_erased(&self) -> bool {
        let mut partitions = self.inner.partitions.values();
        partitions.all(|partition| partition.is_erased())
    }

    /// Runs retention now. Returns how many segments it deleted.
    #[boxed]
    pub async fn retain(&self) -> Result<usize, Error> {
        let mut deleted = 0;
        for partition in self.inner.partitions.values() {
            deleted += partition.retain().await?;
        }
        Ok(deleted)
    }

    /// Refuses new records, writes what is queued, and ends the log's tasks on this shard.
    /// Everything acknowledged is durable already.
    #[boxed]
    pub async fn close(&self) {
        for partition in self.inner.partitions.values() {
            partition.close();
        }
        let tasks = std::mem::take(&mut *self.inner.tasks.borrow_mut());
        for writer in tasks.writers {
            writer.fallible().await;
        }
        for task in tasks.others {
            task.cancel().await;
        }
        for partition in self.inner.partitions.values() {
            partition.drop_tail();
            partition.remove_spares().await;
        }
    }
}
