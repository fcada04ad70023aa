//! The records of a partition that are consumed and not yet in blocks.

use std::collections::BTreeMap;
use std::time::Duration;

use vivace_config::tenant;
use vivace_follower::{Checkpoint, RecordDecodeError, decode};
use vivace_kafka::KafkaRecord;
use vivace_model::SpanBatch;
use vivace_shards::BoxError;
use vivace_shards::memory::{self, Charge, Kind};
use vivace_shards::time::{Instant, unix_nanos};

use super::Shard;

/// However old its records are, a section stays open for so long, unless it is full or the cycle is shorter: a backlog makes large blocks.
const LEAST_OPEN: Duration = Duration::from_secs(5);
/// What a record takes in memory beside its bytes.
const RECORD_OVERHEAD: u64 = 128;

/// Batches with their offsets, ascending, by tenant.
pub type Batches = BTreeMap<String, Vec<(u64, SpanBatch)>>;

/// A range of offsets that goes into blocks together.
pub struct BufferedSection<'s> {
    shard: &'s Shard,
    partition: u32,
    pub from: u64,
    pub to: u64,
    pub bytes: u64,
    pub batches: Batches,
    last: Option<KafkaRecord>,
    /// When it got its first offset, and when it is due.
    open: Option<(Instant, Instant)>,
    charges: Vec<Charge>,
}

impl<'s> BufferedSection<'s> {
    pub fn new(shard: &'s Shard, partition: u32, from: u64) -> Self {
        Self {
            shard,
            partition,
            from,
            to: from,
            bytes: 0,
            batches: Batches::new(),
            last: None,
            open: None,
            charges: Vec::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.to == self.from
    }

    pub fn due(&self) -> Option<Instant> {
        self.open.map(|(_, due)| due)
    }

    pub fn age(&self) -> Duration {
        self.open.map_or(Duration::ZERO, |(at, _)| at.elapsed())
    }

    pub fn checkpoint(&self) -> Option<Checkpoint> {
        self.last.as_ref().map(Checkpoint::of)
    }

    /// Whether a record belongs into the next section.
    pub fn is_too_full_for(&self, record: &KafkaRecord) -> bool {
        let most = self.shard.deps.writer.config().max_block_bytes;
        self.bytes > 0 && self.bytes + record.value.len() as u64 > most
    }

    /// Whether it should be cut because the sections of all partitions take too much memory together.
    pub fn crowds_others(&self) -> bool {
        let most = self.shard.deps.writer.config().max_block_bytes;
        self.bytes > 0 && self.shard.buffered.get() > most.saturating_mul(2)
    }

    /// Takes the next record. No limit applies: its spans were acknowledged.
    ///
    /// # Errors
    /// The record is not taken: a newer release has written it, or it is invalid and can't be set aside.
    pub async fn add(&mut self, record: KafkaRecord) -> Result<(), BoxError> {
        let writer = &self.shard.deps.writer;
        let why = match decode(&record).await {
            Ok((header, _)) if tenant::is_reserved(&header.tenant) => Some(format!(
                "the tenant name {:?} is reserved for an object in the bucket",
                header.tenant
            )),
            Ok((header, batch)) => {
                let of_tenant = self.batches.entry(header.tenant).or_default();
                of_tenant.push((record.offset, batch));
                None
            }
            Err(RecordDecodeError::Invalid(why)) => Some(why.to_string()),
            Err(newer) => return Err(format!("record {}: {newer}", record.offset).into()),
        };
        if let Some(why) = why {
            let payload = record.value.clone();
            (writer.set_aside(self.partition, record.offset, payload, &why)).await?;
        }
        let bytes = record.value.len() as u64 + RECORD_OVERHEAD;
        self.bytes += bytes;
        self.shard.buffered.update(|all| all + bytes);
        writer.add_backlog(bytes.cast_signed());
        self.charges.push(memory::charge(bytes, Kind::Background));
        let written = Duration::from_millis(record.timestamp_millis.try_into().unwrap_or(0));
        let age = Duration::from_nanos(unix_nanos()).saturating_sub(written);
        self.reach(record.offset + 1, age);
        self.last = Some(record);
        Ok(())
    }

    /// There is no further record below an offset.
    pub fn skip_to(&mut self, offset: u64) {
        if offset > self.to {
            self.reach(offset, Duration::ZERO);
        }
    }

    fn reach(&mut self, to: u64, age: Duration) {
        self.to = to;
        let cycle = self.shard.deps.writer.config().max_block_duration;
        let left = cycle.saturating_sub(age).max(LEAST_OPEN.min(cycle));
        self.open
            .get_or_insert_with(|| (Instant::now(), Instant::now() + left));
    }

    /// Gives the memory of its records back to the budget, to be charged with that of building.
    pub fn uncharge(&mut self) {
        self.charges.clear();
    }
}

impl Drop for BufferedSection<'_> {
    fn drop(&mut self) {
        self.shard.buffered.update(|all| all - self.bytes);
        self.shard
            .deps
            .writer
            .add_backlog(-self.bytes.cast_signed());
    }
}
