//! A process's client of a simulated topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use vivace_shards::time::{Instant, sleep, sleep_until, timeout, unix_nanos};
use vivace_shards::{rand, sim};

use super::SimTopic;
use super::state::State;
use crate::error::{Error, ProduceError, ReadError};
use crate::limits::{KEY_BYTES, RECORD_BYTES, WRITE_GRACE};
use crate::member::Commit;
use crate::record::{Record, Topic};

type Offsets = BTreeMap<u32, u64>;

/// Tempo's `write_timeout`.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Tempo's `last_produced_offset_retry_timeout`.
const PATIENCE: Duration = Duration::from_secs(10);

/// Longest way of a record or an answer.
const WAY_MILLIS: u64 = 20;

#[derive(Clone)]
pub(crate) struct SimClient {
    pub(super) topic: SimTopic,
    closed: Arc<AtomicBool>,
}

fn some_time() -> Duration {
    Duration::from_micros(rand::below(WAY_MILLIS * 1000))
}

/// A record under way, for as long as its writer waits.
struct Writing<'a> {
    topic: &'a SimTopic,
    partition: u32,
    ticket: u64,
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        let lost = rand::below(2) == 0;
        let (partition, ticket) = (self.partition, self.ticket);
        self.topic
            .change(|state| state.forget(partition, ticket, lost));
    }
}

impl SimClient {
    pub fn new(topic: SimTopic) -> Self {
        let closed = Arc::default();
        Self { topic, closed }
    }

    fn is_closed(&self) -> bool {
        self.closed.load(Relaxed)
    }

    pub fn close(&self) {
        self.closed.store(true, Relaxed);
        self.topic.changed.notify_waiters();
    }

    pub async fn produce(
        &self,
        partition: u32,
        key: &str,
        record: Vec<Bytes>,
    ) -> Result<u64, ProduceError> {
        if self.is_closed() {
            return Err(ProduceError::Canceled);
        }
        let bytes = record.iter().map(Bytes::len).sum();
        if bytes as u64 > *RECORD_BYTES.end() || key.len() > KEY_BYTES {
            let limit = "the limit of a simulated topic".to_owned();
            return Err(ProduceError::RecordTooLarge { bytes, limit });
        }
        let record = Record {
            offset: 0,
            key: Bytes::copy_from_slice(key.as_bytes()),
            value: record.concat().into(),
            timestamp_millis: i64::try_from(unix_nanos() / 1_000_000).unwrap_or(i64::MAX),
        };
        let at = Instant::now() + some_time();
        let sent = self.topic.change(|state| state.send(partition, record, at));
        let ticket = sent.ok_or_else(|| ProduceError::Other {
            cause: format!("there is no partition {partition}"),
        })?;
        let writing = Writing {
            topic: &self.topic,
            partition,
            ticket,
        };
        step().await;
        let after = WRITE_TIMEOUT + WRITE_GRACE;
        let until = Instant::now() + after;
        // Its offset and whether the writer hears of it, or when it arrives. None: the topic was made anew.
        let look = || {
            let mut state = self.topic.state();
            state.settle(Instant::now());
            match state.take_arrived(ticket) {
                Some(offset) => Ok((offset, state.answer())),
                None => Err(state.next_arrival(partition, Some(ticket))),
            }
        };
        let (offset, is_answered) = loop {
            match look() {
                Ok(arrived) => break arrived,
                Err(Some(arrival)) if arrival <= until => sleep_until(arrival).await,
                Err(_) => {
                    sleep_until(until).await;
                    return Err(ProduceError::Timeout { after });
                }
            }
        };
        drop(writing);
        self.topic.changed.notify_waiters();
        if !is_answered {
            sleep_until(until).await;
            return Err(ProduceError::Timeout { after });
        }
        sleep(some_time()).await;
        Ok(offset)
    }

    /// One request: done at some moment between the call and its answer.
    async fn ask<T>(
        &self,
        operation: &'static str,
        request: impl FnOnce(&mut State) -> T,
    ) -> Result<T, Error> {
        if self.is_closed() {
            return Err(Error::Closed);
        }
        if sim::io_step().await {
            if rand::below(2) == 0 {
                request(&mut self.topic.state());
            }
            sim::crash_now().await;
            return std::future::pending().await;
        }
        let until = Instant::now() + PATIENCE;
        while let Some(back) = self.topic.back_at() {
            sleep_until(back.min(until)).await;
            if back > until {
                return Err(unavailable(operation, "no broker answers"));
            }
        }
        let answer = self.topic.change(|state| {
            state.settle(Instant::now());
            request(state)
        });
        sleep(some_time()).await;
        Ok(answer)
    }

    pub async fn topic(&self) -> Result<Topic, Error> {
        self.ask("describe", |state| state.topic()).await
    }

    async fn ranges(&self, partitions: &[u32]) -> Result<BTreeMap<u32, (u64, u64)>, Error> {
        let find = |state: &mut State| {
            let range = |partition: &u32| Some((*partition, state.range(*partition)?));
            partitions.iter().map(range).collect::<Option<_>>()
        };
        let found = self.ask("look at", find).await?;
        found.ok_or_else(|| unavailable("look at", "there is no such partition"))
    }

    pub async fn ends(&self, partitions: &[u32]) -> Result<Offsets, Error> {
        let ranges = self.ranges(partitions).await?;
        Ok(ranges
            .into_iter()
            .map(|(partition, (_, end))| (partition, end))
            .collect())
    }

    pub async fn starts(&self, partitions: &[u32]) -> Result<Offsets, Error> {
        let ranges = self.ranges(partitions).await?;
        Ok(ranges
            .into_iter()
            .map(|(partition, (start, _))| (partition, start))
            .collect())
    }

    pub async fn offset_at(&self, partition: u32, millis: i64) -> Result<u64, Error> {
        let find = |state: &mut State| state.offset_at(partition, millis);
        let found = self.ask("find a time in", find).await?;
        found.ok_or_else(|| unavailable("find a time in", "there is no such partition"))
    }

    pub async fn committed(&self, group: &str) -> Result<Offsets, Error> {
        let commits = self.commits(group).await?;
        let offset = |(partition, commit): (u32, Commit)| (partition, commit.offset);
        Ok(commits.into_iter().map(offset).collect())
    }

    pub async fn commits(&self, group: &str) -> Result<BTreeMap<u32, Commit>, Error> {
        self.ask("read commits of", |state| state.committed(group))
            .await
    }

    pub async fn commit(&self, group: &str, offsets: &Offsets) -> Result<(), Error> {
        let commit = |(partition, offset): (&u32, &u64)| {
            let commit = Commit {
                offset: *offset,
                ..Commit::default()
            };
            (*partition, commit)
        };
        let commits = offsets.iter().map(commit).collect();
        self.commit_all(group, commits).await
    }

    pub async fn commit_all(
        &self,
        group: &str,
        commits: BTreeMap<u32, Commit>,
    ) -> Result<(), Error> {
        let commit = |state: &mut State| {
            state.commit(group, commits);
            state.answer()
        };
        match self.ask("commit to", commit).await? {
            true => Ok(()),
            false => Err(unavailable("commit to", "the answer was lost")),
        }
    }

    pub fn read(&self, partition: u32, from: u64) -> SimReader {
        SimReader {
            client: self.clone(),
            id: self.topic.state().topic().id,
            partition,
            next: from,
        }
    }
}

fn unavailable(operation: &'static str, cause: &str) -> Error {
    Error::Unavailable {
        operation,
        topic: "simulated".to_owned(),
        cause: cause.to_owned(),
    }
}

/// Takes some time, and may be the end of the process.
async fn step() {
    if sim::io_step().await {
        sim::crash_now().await;
    }
}

pub(crate) struct SimReader {
    client: SimClient,
    id: u64,
    partition: u32,
    next: u64,
}

impl SimReader {
    pub async fn next(&mut self) -> Result<Vec<Record>, ReadError> {
        let topic = self.client.topic.clone();
        loop {
            let changed = topic.changed.notified();
            if self.client.is_closed() {
                return Err(ReadError::Closed);
            }
            if self.has_records()? {
                step().await;
                // Much may have happened meanwhile.
                if self.has_records()? {
                    return Ok(self.take());
                }
                continue;
            }
            let arrival = topic.state().next_arrival(self.partition, None);
            match arrival.or(topic.back_at()) {
                // Either way there is something to look at.
                Some(at) => drop(timeout(at - Instant::now(), changed).await),
                None => changed.await,
            }
        }
    }

    fn has_records(&self) -> Result<bool, ReadError> {
        let (partition, wanted) = (self.partition, self.next);
        let now = Instant::now();
        let mut state = self.client.topic.state();
        state.settle(now);
        if state.is_away(now) {
            return Ok(false);
        }
        let id = state.topic().id;
        if id != self.id {
            return Err(ReadError::Replaced { id });
        }
        match state.range(partition) {
            None => Ok(false),
            Some((start, _)) if wanted < start => Err(ReadError::Gone {
                partition,
                wanted,
                start,
            }),
            Some((_, end)) if wanted > end => Err(ReadError::Beyond {
                partition,
                wanted,
                end,
            }),
            Some((_, end)) => Ok(wanted < end),
        }
    }

    /// Some of what is there.
    fn take(&mut self) -> Vec<Record> {
        let state = self.client.topic.state();
        let end = state.range(self.partition).map_or(0, |(_, end)| end);
        let some = 1 + rand::below(end.saturating_sub(self.next));
        let records = state.read(self.partition, self.next, some);
        self.next += records.len() as u64;
        records
    }
}
