//! Consuming one partition from a commit on, for as long as the log stays the same and no other builder commits.

use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use vivace_commits::{AppendOutcome, CommitEntry, CommitHead, PartitionProgress, mirror_period};
use vivace_follower::{
    Divergence, Follower, FollowerEvent, Retrier, TopicPartition, needs_operator,
};
use vivace_kafka::KafkaRecord;
use vivace_shards::BoxError;
use vivace_shards::time::{Instant, sleep_until, unix_nanos};

use super::blocks::Blocks;
use super::metrics::Metrics;
use super::recover::mirror_of;
use super::section::BufferedSection;
use super::{CONSUMER, Shard};
use crate::partition::health::report;

/// Where earlier releases note the end of the section whose blocks it has begun to upload.
const PLAN_GROUP: &str = "block-builder-section";

/// How often an open section without new records is checked for the barrier of a redaction.
const BARRIER_CHECK: Duration = Duration::from_secs(2);

/// Why a session is over.
pub enum End {
    /// The commit log tells where to go on.
    Reopen,
    Closed,
}

pub struct Session<'s> {
    shard: &'s Shard,
    partition: TopicPartition,
    metrics: &'s Metrics,
    follower: Follower,
    blocks: Blocks<'s>,
    /// The number of the next entry, and the last commit.
    sequence: u64,
    reached: PartitionProgress,
    /// Fetched, and in no section yet.
    fetched: VecDeque<KafkaRecord>,
    /// The first section ends exactly here, as an earlier release has planned.
    planned: Option<u64>,
    /// A section is cut as soon as it reaches this offset: until then answers are partial, or may have spans twice.
    urgent_end: u64,
    renew_at: Instant,
    /// In Unix seconds.
    opened: u64,
}

impl<'s> Session<'s> {
    /// `is_first`: this process has not consumed the partition before.
    pub async fn open(
        shard: &'s Shard,
        number: u32,
        metrics: &'s Metrics,
        is_first: bool,
    ) -> Result<Self, BoxError> {
        let kafka = shard.deps.kafka.clone();
        let topic = kafka.open().await?;
        if number >= topic.partitions {
            let why = format!(
                "partition {number} is assigned to this block builder, but the Kafka topic has {} partitions",
                topic.partitions
            );
            let has_none = shard.deps.lowest_partition >= topic.partitions;
            if has_none {
                (shard.deps.health)(Some(&why));
            }
            return Err(why.into());
        }
        let partition = TopicPartition {
            kafka,
            topic,
            number,
        };
        let recovered = shard.recover(&partition).await?;
        let (reached, position) = (recovered.reached.clone(), recovered.reached.position);
        let planned = match position.generation {
            0 => planned_end(&partition, position.offset).await?,
            _ => None,
        };
        tracing::info!(
            partition = number,
            generation = position.generation,
            offset = position.offset,
            "consuming from the committed offset"
        );
        let (consumed, health) = (reached.checkpoints.clone(), shard.deps.health.clone());
        let doubtful_end = position.overlap_end.max(recovered.unknown_end);
        Ok(Self {
            shard,
            metrics,
            follower: Follower::new(
                CONSUMER,
                partition.clone(),
                position.offset,
                consumed,
                health,
            ),
            blocks: Blocks::new(shard, &partition, position, doubtful_end, is_first, metrics),
            partition,
            sequence: recovered.sequence,
            reached,
            fetched: VecDeque::new(),
            planned,
            // What an earlier session had of a topic that is no more may have been the head of this one.
            urgent_end: if is_first {
                position.overlap_end
            } else {
                doubtful_end
            },
            renew_at: next_renewal(shard),
            opened: unix_nanos() / 1_000_000_000,
        })
    }

    /// `backoff` is reset by each commit.
    pub async fn run(mut self, backoff: &mut Retrier) -> Result<End, BoxError> {
        loop {
            let from = self.reached.position.offset;
            self.metrics.committed.set(from.cast_signed());
            let mut section = BufferedSection::new(self.shard, self.partition.number, from).await;
            let ended = self.fill(&mut section).await;
            let is_whole = self.planned.is_none_or(|end| section.to == end);
            // After a divergence too: Kafka may have lost these spans, and here they still are.
            if matches!(ended, Ok(None | Some(End::Reopen)) | Err(_))
                && !section.is_empty()
                && is_whole
            {
                let metrics = self.metrics;
                if !metrics.busy.during(self.commit(section)).await? {
                    return Ok(End::Reopen);
                }
                backoff.reset();
            }
            if let Some(end) = ended? {
                return Ok(end);
            }
        }
    }

    /// Consumes until the section is to be cut, or the session is over.
    async fn fill(&mut self, section: &mut BufferedSection<'s>) -> Result<Option<End>, BoxError> {
        loop {
            let metrics = self.metrics;
            if metrics.busy.polls(self.take_fetched(section)).await? {
                return Ok(None);
            }
            let began = Instant::now();
            if began >= self.renew_at && !self.renew().await {
                // Another builder has these records.
                *section =
                    BufferedSection::new(self.shard, self.partition.number, section.from).await;
                return Ok(Some(End::Reopen));
            }
            let due = section.due().filter(|_| self.planned.is_none());
            let until = due.map_or(self.renew_at, |due| due.min(self.renew_at));
            let (shard, number) = (self.shard, self.partition.number);
            let open = (self.planned.is_none() && !section.is_empty()).then_some(&*section);
            let wake = async {
                while let Some(section) = open.filter(|_| Instant::now() + BARRIER_CHECK < until) {
                    sleep_until(Instant::now() + BARRIER_CHECK).await;
                    if (shard.deps.redactions).awaits(number, section.from..section.to) {
                        return;
                    }
                }
                sleep_until(until).await;
            };
            let event = match select(pin!(self.follower.next()), pin!(wake)).await {
                Either::Left((event, _)) => event,
                Either::Right(_) => continue,
            };
            match event {
                FollowerEvent::Records(records) => {
                    let bytes = records.iter().map(|one| one.value.len() as u64).sum();
                    self.metrics.fetch_bytes.inc_by(bytes);
                    self.metrics.fetch_records.inc_by(records.len() as u64);
                    (self.metrics.fetch_seconds).observe(began.elapsed().as_secs_f64());
                    self.fetched = records.into();
                }
                FollowerEvent::Gone => self.metrics.fetch_errors.inc(),
                FollowerEvent::Diverged(_) => {
                    self.metrics.fetch_errors.inc();
                    return Ok(Some(End::Reopen));
                }
                FollowerEvent::Closed => return Ok(Some(End::Closed)),
            }
        }
    }

    /// Moves fetched records into the section. True: it is to be cut.
    async fn take_fetched(&mut self, section: &mut BufferedSection<'_>) -> Result<bool, BoxError> {
        let planned = self.planned;
        while let Some(record) = self.fetched.pop_front_if(|record| match planned {
            Some(end) => record.offset < end,
            None => !section.is_too_full_for(record),
        }) {
            section.add(record).await?;
            vivace_shards::breathe().await;
        }
        let next = self.fetched.front().map(|record| record.offset);
        let next = next.unwrap_or(self.follower.next_offset());
        section.skip_to(next.min(planned.unwrap_or(u64::MAX)));
        self.metrics.consumed.set(section.to.cast_signed());
        Ok(match planned {
            Some(end) => section.to == end,
            None => {
                !self.fetched.is_empty()
                    || section.crowds_others()
                    || (section.from + 1..=section.to).contains(&self.urgent_end)
                    || (self.shard.deps.redactions)
                        .awaits(self.partition.number, section.from..section.to)
                    || section.due().is_some_and(|due| due <= Instant::now())
            }
        })
    }

    /// Makes a section blocks, and commits it. False: the session is over.
    async fn commit(&mut self, mut section: BufferedSection<'_>) -> Result<bool, BoxError> {
        let (shard, began) = (self.shard, Instant::now());
        let written = self
            .blocks
            .write(&mut section, self.planned.take().is_some());
        let blocks = written.await?;
        let mut reached = self.reached.clone();
        reached.position.offset = section.to;
        if let Some(last) = section.checkpoint() {
            reached.checkpoints.push(last);
        }
        let number = self.partition.number;
        // Queries would skip new records under the offsets of a tail that Kafka has lost meanwhile.
        let verify = async || {
            self.partition.kafka.open().await?;
            let divergence = self
                .partition
                .divergence(section.to, &reached.checkpoints)
                .await?;
            let is_only_builder = self.is_only_builder().await?;
            // An offset without a note would be taken for one of the new generation.
            if is_only_builder
                && divergence.is_some()
                && mirror_of(&self.partition)
                    .await?
                    .is_some_and(|mirror| mirror.note.is_none())
            {
                shard.mirror(&self.partition, &self.reached).await?;
            }
            Ok::<_, vivace_kafka::Error>((divergence, is_only_builder))
        };
        let verified =
            Retrier::new(number).retry("verify a Kafka partition before its commit", async || {
                let verified = verify().await;
                let refusal = verified
                    .as_ref()
                    .err()
                    .filter(|error| needs_operator(error));
                (shard.deps.health)(refusal.map(ToString::to_string).as_deref());
                verified
            });
        let (divergence, is_only_builder) = verified.await;
        if !is_only_builder {
            return Ok(false);
        }
        if let Some(divergence) = divergence {
            divergence.report(CONSUMER, number, section.to);
        }
        if let Some(Divergence::Truncated { resume, end }) = divergence {
            reached = reached.next_generation(resume, end);
        }
        let entry = CommitEntry {
            blocks,
            ..shard.entry(reached)
        };
        if !self.append(&entry).await {
            return Ok(false);
        }
        for meta in &entry.blocks {
            self.metrics.flush_bytes.observe(meta.size as f64);
            (self.metrics.flushed.with_label_values(&[&meta.tenant_id])).inc();
        }
        (self.metrics.section_seconds).observe(began.elapsed().as_secs_f64());
        self.metrics
            .cycle_seconds
            .observe(section.age().as_secs_f64());
        self.blocks.release(section.to);
        (self.sequence, self.reached) = (self.sequence + 1, entry.reached);
        Ok(divergence.is_none())
    }

    /// Adds an entry to the commit log, and mirrors it. False: another one has its place.
    async fn append(&mut self, entry: &CommitEntry) -> bool {
        let (shard, number) = (self.shard, self.partition.number);
        let log = shard.commit_log(&self.partition);
        let head = CommitHead {
            sequence: self.sequence,
            reached: Some(self.reached.clone()),
            is_pending: false,
        };
        let _committing = shard.committing.hold().await;
        let appended = Retrier::new(number).retry("commit to the bucket", async || {
            let appended = log.append(&head, entry).await;
            appended.inspect_err(|error| report(&shard.deps.health, error))
        });
        // It may be an attempt of this process that came through after all: the commit log tells.
        let AppendOutcome::Committed(committed) = appended.await else {
            return false;
        };
        (shard.deps.health)(None);
        self.renew_at = match shard.try_mirror(&self.partition, &committed.reached).await {
            Ok(()) => next_renewal(shard),
            Err(_) => Instant::now(),
        };
        let is_own = committed.writer == entry.writer;
        if !is_own {
            self.report_other_builder(&committed.writer);
        }
        shard.committed(committed.blocks);
        is_own && committed.reached == entry.reached
    }

    /// Keeps Kafka from expiring the mirror, and tells live stores that the partition has a builder. False: another builder has moved it.
    async fn renew(&mut self) -> bool {
        let renewed = async {
            let is_only_builder = self.is_only_builder().await?;
            if is_only_builder {
                self.shard.mirror(&self.partition, &self.reached).await?;
            }
            Ok::<_, vivace_kafka::Error>(is_only_builder)
        };
        let renewed = renewed.await;
        self.renew_at = next_renewal(self.shard);
        renewed.unwrap_or_else(|error| {
            tracing::warn!(partition = self.partition.number, %error, "failed to renew the consumer group's offset; retrying");
            true
        })
    }

    /// Warns of another builder that writes the mirror. False: it has committed beyond this one.
    async fn is_only_builder(&self) -> Result<bool, vivace_kafka::Error> {
        let Some(mirror) = mirror_of(&self.partition).await? else {
            return Ok(true);
        };
        let is_ahead = mirror.ahead_of(Some(self.reached.position)).is_some();
        match &mirror.note {
            Some(note) if note.writer == self.shard.deps.identity => {}
            Some(note) if note.renewed >= self.opened => self.report_other_builder(&note.writer),
            // Left by an earlier process, and not renewed yet.
            _ if !is_ahead => {}
            Some(note) => self.report_other_builder(&note.writer),
            None => {
                self.report_other_builder("Tempo, an earlier release, or a tool that sets offsets")
            }
        }
        Ok(!is_ahead)
    }

    fn report_other_builder(&self, other: &str) {
        self.metrics.conflicts.inc();
        tracing::warn!(
            partition = self.partition.number,
            this = self.shard.deps.identity,
            other,
            "another block builder is consuming the same partition; each section is committed only once; stop one of the two"
        );
    }
}

fn next_renewal(shard: &Shard) -> Instant {
    Instant::now() + mirror_period(shard.deps.writer.config().max_block_duration)
}

/// Where the section at the commit ends of which an earlier release may have uploaded blocks. They count as soon as the commit moves.
async fn planned_end(partition: &TopicPartition, committed: u64) -> Result<Option<u64>, BoxError> {
    let plans = match partition.kafka.committed(PLAN_GROUP).await {
        // ACLs made for Tempo: that release could not run with them.
        Err(vivace_kafka::Error::Refused { .. }) => return Ok(None),
        plans => plans?,
    };
    match plans.get(&partition.number) {
        Some(&end) if end > committed && end <= partition.range().await?.end => Ok(Some(end)),
        _ => Ok(None),
    }
}
