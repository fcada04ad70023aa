//! Counts the records of a shard's partitions in the order of their arrival. Time is that of the records: the wall clock counts
//! only once every partition is known to be read to its end.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use vivace_protocol::record;
use vivace_shards::memory::{Charge, Kind};
use vivace_shards::time::timeout;
use vivace_shards::{BoxError, breathe, memory};

use super::ask::{Counted, Durable, Orders};
use super::backoff::RetryTimer;
use super::ends::EndPoller;
use super::input::{Input, Record, Start};
use super::log::{CountedOffset, InputLog};
use super::metrics::ReadingMetrics;
use super::peers::{Pace, is_ahead};
use super::tenants::{RecordAction, Tenants};
use super::unix_ms;
use crate::limits::{ARRIVALS_LATE_MS, ENDS_TIMEOUT, EXPIRY_INTERVAL_MS, READ_PAUSE, WAIT_PAUSE};
use crate::service_graphs::Watermark;

/// What there is while some tenant has a processor.
pub struct Running {
    log: Rc<dyn InputLog>,
    inputs: Vec<Input>,
    ends: EndPoller,
    tenants: Tenants,
    pace: Pace,
    metrics: ReadingMetrics,
    /// Everything that arrived before was read.
    clock_ms: i64,
    /// The same for all shards. It never goes back.
    watermark_ms: i64,
    /// When the edges of all tenants were expired last.
    expired_ms: i64,
    began_ms: i64,
    commit_backoff: RetryTimer,
    charge: Option<Charge>,
}

impl Running {
    pub fn new(log: Rc<dyn InputLog>, inputs: Vec<Input>, tenants: Tenants, pace: Pace) -> Self {
        let metrics = ReadingMetrics::new();
        metrics.assigned(inputs.len());
        if inputs.is_empty() {
            pace.publish_read(i64::MAX);
            pace.publish_resolved(i64::MAX);
        }
        let partitions = inputs.iter().map(|input| input.partition).collect();
        Self {
            ends: EndPoller::start(Rc::clone(&log), partitions),
            log,
            inputs,
            tenants,
            pace,
            metrics,
            clock_ms: 0,
            watermark_ms: 0,
            expired_ms: 0,
            began_ms: unix_ms(),
            commit_backoff: RetryTimer::default(),
            charge: None,
        }
    }

    /// Begins to read the partitions that the log has added.
    pub async fn add_partitions(&mut self) -> Result<(), BoxError> {
        let mut added = self.log.added_partitions();
        added.retain(|added| self.inputs.iter().all(|input| input.partition != *added));
        if added.is_empty() {
            return Ok(());
        }
        for (partition, commit) in timeout(ENDS_TIMEOUT, self.log.committed(&added)).await?? {
            let newest = self.tenants.begin().newest(Some(self.log.id()), partition);
            let start = Start {
                commit,
                end: None,
                newest,
            };
            self.inputs
                .push(Input::open(&*self.log, partition, &start)?);
            self.tenants.add_partition(partition);
            let partitions = self.inputs.iter().map(|input| input.partition).collect();
            self.ends = EndPoller::start(Rc::clone(&self.log), partitions);
            self.metrics.assigned(self.inputs.len());
        }
        Ok(())
    }

    /// Uses the record that arrived first. Returns the pause before the next call.
    pub async fn step(&mut self) -> Duration {
        let ends = self.ends.take();
        for input in &mut self.inputs {
            input.look(&*self.log, &self.metrics).await;
            if let Some(ends) = &ends
                && let Some(&end) = ends.offsets.get(&input.partition)
            {
                input.set_end(&*self.log, end, ends.asked);
            }
        }
        let next = self.inputs.iter().enumerate().filter_map(|(index, input)| {
            let next = input.next.as_ref()?;
            Some(((!next.is_from_future).then_some(next.arrived_ms), index))
        });
        let Some((arrived_ms, index)) = next.min() else {
            return self.idle().await;
        };
        if let Some(arrived_ms) = arrived_ms
            && !self.advance(arrived_ms, index).await
        {
            return WAIT_PAUSE;
        }
        if let Some(record) = self.inputs[index].next.take() {
            let busy = self.inputs[index].busy.clone();
            busy.polls(self.count(index, record)).await;
        }
        breathe().await;
        Duration::ZERO
    }

    /// Moves the clock to the next record of an input. False: it has to wait, for another partition or another shard.
    async fn advance(&mut self, arrived_ms: i64, index: usize) -> bool {
        self.ends.saw(arrived_ms);
        let mut is_held_up = false;
        // All are asked, so that their timeouts run together.
        for input in &mut self.inputs {
            is_held_up |= input.holds_up(arrived_ms);
        }
        if is_held_up {
            return false;
        }
        let watermark = self.set_clock(arrived_ms);
        let next = self.inputs[index].next.as_ref();
        let waits = is_ahead(arrived_ms, watermark)
            && next.is_some_and(|next| self.tenants.has_messages(&next.header.tenant));
        if waits || arrived_ms >= self.expired_ms.saturating_add(EXPIRY_INTERVAL_MS) {
            self.expire(arrived_ms).await;
        }
        !waits
    }

    async fn idle(&mut self) -> Duration {
        let polls = self.inputs.iter_mut().map(Input::caught_up);
        let Some(polled_ms) = polls.map(|asked| asked.map_or(0, |own| own.wall_ms)).min() else {
            return READ_PAUSE;
        };
        // While a backlog is fetched, the last poll that was caught up with may be long ago.
        let until_ms = polled_ms.saturating_sub(ARRIVALS_LATE_MS);
        let until_ms = until_ms.max(self.clock_ms.min(unix_ms()));
        let watermark = self.set_clock(until_ms);
        self.expire(until_ms).await;
        // Other shards cannot go on until this one has resolved its spans.
        let is_awaited = is_ahead(until_ms, watermark) && self.tenants.has_pending();
        match is_awaited || self.is_behind() {
            true => WAIT_PAUSE,
            false => READ_PAUSE,
        }
    }

    /// Whether some partition is known to have records that are not delivered yet.
    fn is_behind(&mut self) -> bool {
        self.inputs.iter_mut().any(|input| input.lag().0 > 0)
    }

    fn set_clock(&mut self, now_ms: i64) -> Watermark {
        self.clock_ms = self.clock_ms.max(now_ms);
        self.pace.publish_read(self.clock_ms);
        let watermark = self.pace.watermark(self.clock_ms);
        self.watermark_ms = self.watermark_ms.max(watermark.read_ms.min(self.clock_ms));
        self.tenants.set_watermark(Watermark {
            read_ms: self.watermark_ms,
            ..watermark
        });
        watermark
    }

    async fn expire(&mut self, until_ms: i64) {
        self.tenants.expire(until_ms).await;
        self.expired_ms = self.expired_ms.max(until_ms);
        self.pace
            .publish_resolved(match self.tenants.has_pending() {
                true => until_ms.min(self.watermark_ms),
                false => until_ms,
            });
    }

    async fn count(&mut self, index: usize, record: Record) {
        let input = &mut self.inputs[index];
        let (partition, offset, arrived_ms) = (input.partition, record.offset, record.arrived_ms);
        if !record.is_from_future {
            input.marks.add(offset, arrived_ms);
        }
        let Some(tenant) = self.tenants.find(&record.header.tenant) else {
            return;
        };
        let counted_below = (input.committed, input.valid_below);
        let to_do = tenant.use_of(partition, counted_below, offset, arrived_ms);
        if to_do == RecordAction::Nothing {
            return;
        }
        if record.header.skip_metrics_generation {
            if to_do == RecordAction::Count {
                self.metrics.skipped(&tenant.name);
            }
            return;
        }
        let bytes = record.bytes.len();
        let batch = match record::decode(record.bytes) {
            Ok((_, batch)) => batch,
            Err(error) => return self.metrics.unreadable(partition, offset, &error),
        };
        tenant.newest_ms = self.clock_ms;
        if to_do == RecordAction::Remember {
            return tenant.remember(partition, &batch, arrived_ms).await;
        }
        if to_do == RecordAction::RememberSpans {
            return tenant.remember_spans(&batch, arrived_ms).await;
        }
        self.metrics.received(&tenant.name, bytes);
        tenant.count(&batch, arrived_ms).await;
    }

    /// Hands over what was counted. `most_bytes`: memory that the series of all shards may take.
    pub async fn take(&mut self, now_ms: i64, orders: &Orders, most_bytes: u64) -> Counted {
        // All tenants are at the same time, which is the one that positions tell.
        // After a clock was put back it has to get there first: until then calls wait by the arrival of others.
        if now_ms >= self.clock_ms {
            self.tenants.expire(self.clock_ms).await;
        }
        let mut counted = Counted {
            log: (!self.inputs.is_empty()).then(|| self.log.id()),
            tenants: self.tenants.take((now_ms, self.clock_ms), orders).await,
            ..Counted::default()
        };
        for input in &mut self.inputs {
            let partition = input.partition;
            let position = input.position(self.clock_ms, self.watermark_ms);
            counted.positions.insert(partition, position);
            let rewound = input.rewound.take();
            counted.rewound.extend(rewound.map(|to| (partition, to)));
            let (records, read_ms) = input.lag();
            let read_ms = read_ms.unwrap_or(self.began_ms);
            if let Some(label) = self.log.lag_label(partition) {
                self.metrics.lag(&label, records, read_ms);
            }
        }
        // Charges the memory that series take, and lets no new ones come where it is too much.
        let bytes = self.tenants.heap_bytes();
        self.charge = None;
        self.charge = Some(memory::charge(bytes, Kind::LiveData));
        self.tenants
            .set_full(self.pace.publish_bytes(bytes) > most_bytes);
        counted
    }

    pub async fn commit(&mut self, durable: &Durable) {
        let window_ms = self.tenants.window_ms(self.clock_ms - self.watermark_ms);
        let commits = self.inputs.iter_mut().filter_map(|input| {
            // The offsets are from before a rewind that the collector has not heard of.
            let offset = *durable.offsets.get(&input.partition)?;
            let offset = offset.min(input.rewound.unwrap_or(u64::MAX));
            let offset = offset.max(input.committed);
            // No record comes that would show that the last ones matter no more.
            if input.next.is_none() && offset >= input.offset() {
                input
                    .marks
                    .expire(durable.watermark_ms.saturating_sub(window_ms));
            }
            // A replay that has not begun yet is needed after the next restart too.
            let needed = input.marks.needed(offset, window_ms).min(input.offset());
            Some((input.partition, CountedOffset { offset, needed }))
        });
        let commits: BTreeMap<u32, CountedOffset> = commits.collect();
        if let Err(error) = self.log.commit(&commits).await {
            if self.commit_backoff.fail() {
                tracing::warn!(msg = "the metrics generator failed to commit its offsets; retrying with each collection", %error);
            }
            return;
        }
        self.commit_backoff.reset();
        for input in &mut self.inputs {
            if let Some(commit) = commits.get(&input.partition) {
                input.set_committed(commit.offset);
            }
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        for input in &self.inputs {
            self.metrics.unassigned(self.log.lag_label(input.partition));
        }
    }
}
