//! Records of Kafka on their way into the copy that a live store has of its partition.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{LocalBoxFuture, try_join_all};
use vivace_follower::{Follower, FollowerEvent, RecordDecodeError, Retrier, decode};
use vivace_ingest_log::Error as LogError;
use vivace_kafka::KafkaRecord;
use vivace_live_store::Admission;
use vivace_messages::Shortfalls;
use vivace_model::SpanBatch;
use vivace_protocol::record::{self, Header};
use vivace_shards::BoxError;
use vivace_shards::time::Instant;

use super::Owner;
use super::replica::Ended;
use crate::log::{LIMITED_GROUP, LIMITED_REACH};

/// Bytes and records that are written together.
const GROUP_BYTES: usize = 8 << 20;
const GROUP_RECORDS: usize = 4096;
const _: () = assert!(GROUP_RECORDS as u64 + FILLED_GAP <= LIMITED_REACH);
/// A gap of at most so many offsets, such as a transaction marker, is filled with empty records. A longer one ends a segment.
const FILLED_GAP: u64 = 64;
/// Longest pause between two tries to take in what there is no room for.
const ROOM_PAUSE: Duration = Duration::from_secs(1);

/// Copies a partition for as long as Kafka's log continues the copy.
pub async fn follow(
    owner: &Owner,
    follower: &mut Follower,
    partition: u32,
    shortfalls: &Shortfalls,
) -> Ended {
    loop {
        let records = match follower.next().await {
            FollowerEvent::Records(records) => records,
            FollowerEvent::Gone => {
                // Queries that need what is before are refused, not answered without it.
                let start = follower.next_offset();
                owner.store.forget_before(partition, start).await;
                Vec::new()
            }
            FollowerEvent::Diverged(_) => return Ended::Outdated,
            FollowerEvent::Closed => return Ended::Closed,
        };
        let next = follower.next_offset();
        let copy = async || owner.copy(partition, &records, next, shortfalls).await;
        let operation = "store records of a Kafka partition";
        Retrier::new(partition).retry(operation, copy).await;
        owner.indexed.set(next);
        if let Some(newest) = records.last() {
            owner.lag.reached(newest.timestamp_millis);
        }
    }
}

impl Owner {
    /// Takes in those of some records that are not here yet, and the gaps up to the offset `next`. Resolves when all are durable here.
    async fn copy(
        &self,
        partition: u32,
        records: &[KafkaRecord],
        next: u64,
        shortfalls: &Shortfalls,
    ) -> Result<(), BoxError> {
        let mut waiting = Waiting::default();
        let first = self.log.handle.end_offset(partition)?;
        let mut end = first;
        for record in records.iter().filter(|record| record.offset >= first) {
            self.pass(partition, end..record.offset, &mut waiting)
                .await?;
            let bytes = match decode(record).await {
                Ok((header, batch)) => {
                    let kept = self
                        .judged(partition, &header, &batch, &mut waiting)
                        .await?;
                    let bytes = kept.as_ref().map(|kept| record::encode(&header, kept));
                    let view = kept.as_ref().map(SpanBatch::view);
                    let all = batch.view();
                    if view.as_ref().map(|kept| kept.span_count()) != Some(all.span_count()) {
                        // A trace may have kept its root, and nothing else.
                        let kept_of = |trace| {
                            let rows = view.as_ref().and_then(|kept| kept.find_trace(trace));
                            rows.map_or(0, |rows| rows.len())
                        };
                        let skipped = all
                            .trace_runs()
                            .filter(|(trace, rows)| kept_of(*trace) < rows.len())
                            .map(|(trace, _)| trace);
                        shortfalls.limited(&header.tenant, record.offset, skipped);
                        self.mark_limited(partition, &mut waiting).await?;
                    }
                    bytes.unwrap_or_default()
                }
                Err(newer @ RecordDecodeError::Newer(_)) => {
                    waiting.all().await?;
                    return Err(newer.into());
                }
                Err(RecordDecodeError::Invalid(error)) => {
                    self.store.skipped(partition, record.offset, &error);
                    Vec::new()
                }
            };
            waiting.bytes += bytes.iter().map(Bytes::len).sum::<usize>();
            let append = self.log.handle.append_at(partition, record.offset, bytes);
            waiting.appends.push(Box::pin(append));
            if waiting.bytes > GROUP_BYTES || waiting.appends.len() >= GROUP_RECORDS {
                waiting.all().await?;
            }
            end = record.offset + 1;
        }
        self.pass(partition, end..next, &mut waiting).await?;
        Ok(waiting.all().await?)
    }

    /// Passes over offsets that have no record.
    async fn pass(
        &self,
        partition: u32,
        gap: Range<u64>,
        waiting: &mut Waiting,
    ) -> Result<(), LogError> {
        let log = &self.log.handle;
        if gap.end.saturating_sub(gap.start) > FILLED_GAP {
            waiting.all().await?;
            return log.skip_to(partition, gap.end);
        }
        for offset in gap {
            let append = log.append_at(partition, offset, Vec::new());
            waiting.appends.push(Box::pin(append));
        }
        Ok(())
    }

    /// Makes durable that the copy lacks spans, before the first such record of a group is.
    async fn mark_limited(&self, partition: u32, waiting: &mut Waiting) -> Result<(), LogError> {
        if !std::mem::replace(&mut waiting.is_limited, true) {
            let log = &self.log.handle;
            log.commit(partition, LIMITED_GROUP, log.end_offset(partition)?)
                .await?;
        }
        Ok(())
    }

    /// A batch without the traces that were beyond the limits of their tenant when it was received; block builders keep those.
    /// None: nothing is left, and its record is stored empty to keep the offset.
    async fn judged(
        &self,
        partition: u32,
        header: &Header,
        batch: &SpanBatch,
        waiting: &mut Waiting,
    ) -> Result<Option<SpanBatch>, LogError> {
        let mut backoff = Retrier::up_to(partition, ROOM_PAUSE);
        let admission = loop {
            let (tenant, received) = (&header.tenant, header.received_unix_nano);
            let admission = match header.is_sampled {
                true => self.store.admit_sampled(tenant, batch, Some(received)),
                false => self.store.admit_received(tenant, batch, received),
            };
            match admission {
                Ok(admission) => break admission,
                Err(error) => {
                    // Room comes when blocks are committed. Until then Kafka keeps what follows.
                    let began = Instant::now();
                    waiting.all().await?;
                    let operation = "reserve memory for recent spans (backpressure)";
                    backoff.failed(operation, &error).await;
                    self.store.held_back(began.elapsed());
                }
            }
        };
        let (batch, ticket) = match admission {
            Admission::Accept(ticket) => (Some(batch.clone()), ticket),
            Admission::Filtered { batch, ticket, .. } => (batch, ticket),
        };
        waiting.tickets.push(ticket);
        if let Some(batch) = &batch {
            let tenant = header.tenant.as_str().into();
            waiting.batches.push(self.under_way.add(tenant, batch));
        }
        Ok(batch)
    }
}

/// Appends that are under way, with what belongs to them.
#[derive(Default)]
struct Waiting {
    appends: Vec<LocalBoxFuture<'static, Result<(), LogError>>>,
    bytes: usize,
    /// [`LIMITED_GROUP`] has a commit for them.
    is_limited: bool,
    batches: Vec<super::owner::Waiting>,
    tickets: Vec<vivace_live_store::Ticket>,
}

impl Waiting {
    async fn all(&mut self) -> Result<(), LogError> {
        let appends = std::mem::take(&mut self.appends);
        let appended = try_join_all(appends).await;
        (self.bytes, self.is_limited) = (0, false);
        self.batches.clear();
        let tickets = std::mem::take(&mut self.tickets);
        appended?;
        tickets.into_iter().for_each(|ticket| ticket.stored());
        Ok(())
    }
}
