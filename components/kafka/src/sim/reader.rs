//! A reader of a simulated partition.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use vivace_shards::rand;
use vivace_shards::time::{Instant, timeout};

use super::client::{SimClient, step};
use super::state::State;
use crate::error::ConsumeError;
use crate::reader::FetchedRecords;

pub(crate) struct SimReader {
    client: SimClient,
    key: u64,
    partition: u32,
    next: u64,
    /// How many of the topic's truncations it has checked.
    truncations: usize,
    /// How many stalls there were before it began.
    stalls: u64,
    /// For the next result.
    interrupted: bool,
}

impl SimReader {
    pub fn new(client: SimClient, partition: u32, from: u64) -> Self {
        let state = client.topic.state();
        let (key, truncations) = (state.topic().key, state.truncations.len());
        let stalls = state.stalls;
        drop(state);
        Self {
            client,
            key,
            partition,
            next: from,
            truncations,
            stalls,
            interrupted: false,
        }
    }

    pub async fn fetch(&mut self) -> Result<FetchedRecords, ConsumeError> {
        let topic = self.client.topic.clone();
        loop {
            let changed = topic.changed.notified();
            if self.client.is_closed() {
                return Err(ConsumeError::Closed);
            }
            if let Some(left) = self.stalled_for() {
                let _ = timeout(left, changed).await;
                continue;
            }
            if self.has_result()? {
                step().await;
                // Much may have happened meanwhile.
                if self.has_result()? {
                    return Ok(self.take());
                }
                continue;
            }
            let arrival = topic.state().next_arrival(self.partition, None);
            match topic.back_at(&[self.partition]).or(arrival) {
                // Either way there is something to look at.
                Some(at) => drop(timeout(at - Instant::now(), changed).await),
                None => changed.await,
            }
        }
    }

    fn stalled_for(&self) -> Option<Duration> {
        let state = self.client.topic.state();
        let until = state.stalled_until.filter(|_| state.stalls > self.stalls)?;
        Some(until - Instant::now()).filter(|left| !left.is_zero())
    }

    fn has_result(&mut self) -> Result<bool, ConsumeError> {
        let (partition, wanted) = (self.partition, self.next);
        let now = Instant::now();
        let is_away = self.client.topic.back_at(&[partition]).is_some();
        let mut state = self.client.topic.state();
        state.settle(now);
        if is_away {
            self.interrupted = true;
            return Ok(false);
        }
        if state.is_deleted {
            return Err(ConsumeError::Deleted);
        }
        let key = state.topic().key;
        if key != self.key {
            return Err(ConsumeError::Replaced { id: key });
        }
        let mut unchecked = state.truncations.iter().skip(self.truncations);
        self.interrupted |= unchecked.any(|(of, at)| *of == partition && *at < wanted);
        self.truncations = state.truncations.len();
        match state.range(partition) {
            None => Ok(false),
            Some((start, _)) if wanted < start => Err(ConsumeError::Gone {
                partition,
                wanted,
                start,
            }),
            Some((_, end)) if wanted > end => Err(ConsumeError::Beyond {
                partition,
                wanted,
                end,
            }),
            Some(_) => Ok(wanted < self.served_end(&state) || self.interrupted),
        }
    }

    /// A deposed leader has no new records.
    fn served_end(&self, state: &State) -> u64 {
        let end = state.end_for(self.partition, self.client.readers_elections.load(Relaxed));
        end.map_or(0, |end| end.offset)
    }

    /// Some of what is there.
    fn take(&mut self) -> FetchedRecords {
        let state = self.client.topic.state();
        let end = self.served_end(&state).max(self.next);
        let some = 1 + rand::below(end.saturating_sub(self.next).max(1));
        let mut records = state.read(self.partition, self.next, some);
        records.retain(|record| record.offset < end);
        self.next = match records.last() {
            Some(last) if records.len() as u64 == some => last.offset + 1,
            _ => end,
        };
        FetchedRecords {
            records,
            next_offset: self.next,
            interrupted: std::mem::take(&mut self.interrupted) || state.fails(),
        }
    }
}
