//! A partition as it is read. Its offsets may have gaps, and go back when the log is truncated or recreated.

use bytes::Bytes;
use vivace_protocol::record::{self, Header};
use vivace_shards::BoxError;
use vivace_shards::metrics::PartitionBusy;
use vivace_shards::time::Instant;

use super::backoff::RetryTimer;
use super::checkpoint::{Position, Seen, StaleCommit};
use super::ends::PollStart;
use super::log::{CountedOffset, InputLog, InputReader};
use super::marks::Marks;
use super::metrics::ReadingMetrics;
use super::unix_ms;
use crate::limits::{ARRIVALS_AHEAD_MS, ARRIVALS_LATE_MS, FIRST_STEP_BACK, STALL_TIMEOUT};

/// A partition that is read.
pub struct Input {
    pub partition: u32,
    pub busy: PartitionBusy,
    reader: Box<dyn InputReader>,
    /// The reader has to be opened again, at `expected`.
    must_reopen: bool,
    backoff: RetryTimer,
    pub next: Option<Record>,
    /// Behind all that the reader has delivered or passed.
    expected: u64,
    /// Everything below is in samples.
    pub committed: u64,
    /// What the log has as the commit, where that is higher.
    stale_commit: Option<u64>,
    /// Checkpoints from before the start hold below this offset only.
    pub valid_below: u64,
    /// The lowest offset that the log went back to, until the collector is told.
    pub rewound: Option<u64>,
    pub marks: Marks,
    seen: Option<Seen>,
    check: Option<ReplayCheck>,
    /// It was opened without knowing the end, and has delivered nothing since.
    unchecked: Option<Start>,
    /// The last end offset that was polled.
    end: Option<(u64, PollStart)>,
    /// The last poll whose end offset was reached.
    caught_up: Option<PollStart>,
    /// Arrival of the last record.
    arrived_ms: Option<i64>,
    /// Since when records of other partitions wait for this one.
    awaited: Option<Instant>,
}

pub struct Record {
    pub offset: u64,
    pub arrived_ms: i64,
    /// It claims to have arrived in the future: its time moves no clock.
    pub is_from_future: bool,
    pub header: Header,
    pub bytes: Bytes,
}

/// Finds out whether the log was truncated and grew back while nobody read it, and where.
struct ReplayCheck {
    /// The newest checkpoint.
    position: Position,
    /// Where the reader began, unless an old record has come since.
    from: Option<u64>,
    step: u64,
    /// The checkpoint's offset, or the end of the partition at the start if that was lower.
    until: u64,
}

impl ReplayCheck {
    /// Where to read again from, to find the last old record. None: one has come, or there is none to find.
    fn step_back(&mut self) -> Option<u64> {
        let floor = self.position.seen?.from;
        let from = self.from.filter(|&from| from > floor)?;
        self.from = Some(from.saturating_sub(self.step).max(floor));
        self.step = self.step.saturating_mul(8);
        self.from
    }
}

/// What is known of a partition at the start.
#[derive(Clone, Copy)]
pub struct Start {
    pub commit: CountedOffset,
    /// None: the log did not tell.
    pub end: Option<u64>,
    /// Of the checkpoints, the one that has seen the newest record.
    pub newest: Option<Position>,
}

impl Input {
    pub fn open(log: &dyn InputLog, partition: u32, start: &Start) -> Result<Self, BoxError> {
        let (mut commit, end) = (start.commit, start.end.unwrap_or(u64::MAX));
        let stale = start.newest.and_then(|own| own.stale_commit);
        let stale = stale.filter(|own| own.offset == commit.offset);
        if let Some(stale) = stale {
            commit.offset = stale.rewound_to;
            commit.needed = commit.needed.min(stale.rewound_to);
        }
        // A higher commit is that of another process, which has counted newer records.
        let newest = start.newest.filter(|own| own.offset >= commit.offset);
        let mut from = commit.needed.min(end);
        let check = newest.map(|mut position| {
            let until = end.min(position.offset);
            if let Some(seen) = &mut position.seen {
                // The last record below the checkpoint tells whether some are new.
                let last = until.saturating_sub(1);
                if until < position.offset {
                    seen.from = 0;
                }
                from = from.min(last.max(seen.from));
            }
            ReplayCheck {
                position,
                from: Some(from),
                step: FIRST_STEP_BACK,
                until,
            }
        });
        let mut input = Self {
            partition,
            busy: match log.sampled(partition) {
                // It shares the sampler's shard.
                Some(number) => PartitionBusy::new("sample", number),
                None => PartitionBusy::new("generate", partition),
            },
            reader: log.read(partition, from)?,
            must_reopen: false,
            backoff: RetryTimer::default(),
            next: None,
            expected: from,
            committed: commit.offset,
            stale_commit: stale.map(|own| own.offset),
            valid_below: end,
            rewound: start.end,
            marks: Marks::default(),
            seen: None,
            check,
            unchecked: start.end.is_none().then_some(*start),
            end: None,
            caught_up: None,
            arrived_ms: None,
            awaited: None,
        };
        if end < commit.offset {
            input.rewind(end);
        }
        Ok(input)
    }

    /// Looks at the next record, if there is one. Errors are retried with backoff by later calls.
    pub async fn look(&mut self, log: &dyn InputLog, metrics: &ReadingMetrics) {
        while self.next.is_none() && self.backoff.remaining().is_zero() {
            let next = match self.fetch(log).await {
                Ok(next) => next,
                Err(error) => {
                    if self.backoff.fail() {
                        let partition = self.partition;
                        tracing::warn!(msg = "the metrics generator failed to read a partition; retrying", partition, %error);
                    }
                    return;
                }
            };
            self.backoff.reset();
            let offset = next.as_ref().map(|(offset, _)| *offset);
            let offset = offset.unwrap_or_else(|| self.reader.next_offset());
            if offset < self.expected {
                self.check = None;
                self.rewind(offset);
            }
            self.expected = offset;
            // Only a gap lay between the start of the reader and the checkpoint.
            if let Some(check) = self.check.as_mut().filter(|own| offset >= own.until)
                && let Some(from) = check.step_back()
            {
                (self.must_reopen, self.expected) = (true, from);
                continue;
            }
            let Some((_, bytes)) = next else {
                return;
            };
            self.expected = offset.saturating_add(1);
            (self.awaited, self.unchecked) = (None, None);
            match record::decode_header(&bytes) {
                Ok((header, _, _)) => self.accept(offset, header, bytes),
                Err(error) => metrics.unreadable(self.partition, offset, &error),
            }
        }
    }

    async fn fetch(&mut self, log: &dyn InputLog) -> Result<Option<(u64, Bytes)>, BoxError> {
        if self.must_reopen {
            self.reader = log.read(self.partition, self.expected)?;
            self.must_reopen = false;
        }
        self.reader.next().await
    }

    fn accept(&mut self, offset: u64, header: Header, bytes: Bytes) {
        let arrived_ms = i64::try_from(header.received_unix_nano / 1_000_000).unwrap_or(i64::MAX);
        if let Some(check) = &mut self.check
            && let Some(seen) = check.position.seen.filter(|seen| offset >= seen.from)
        {
            if check.position.is_reused(offset, arrived_ms) {
                // Records that the checkpoint has not seen may be new too.
                check.position.seen = Some(Seen { from: 0, ..seen });
                if let Some(from) = check.step_back() {
                    (self.must_reopen, self.expected) = (true, from);
                    return;
                }
                self.check = None;
                self.rewind(offset);
            } else if offset < check.position.offset {
                check.from = None;
            } else {
                self.check = None;
            }
        }
        let seen = self.seen.get_or_insert(Seen {
            from: offset,
            newest_ms: arrived_ms,
        });
        seen.from = seen.from.min(offset);
        seen.newest_ms = seen.newest_ms.max(arrived_ms);
        let is_from_future = arrived_ms > unix_ms().saturating_add(ARRIVALS_AHEAD_MS);
        if !is_from_future {
            self.arrived_ms = Some(arrived_ms);
        }
        self.next = Some(Record {
            offset,
            arrived_ms,
            is_from_future,
            header,
            bytes,
        });
    }

    /// The records from an offset on are not those that were counted under these offsets.
    fn rewind(&mut self, offset: u64) {
        tracing::warn!(
            msg = "a partition was truncated or recreated; the metrics generator resumes at a lower offset",
            partition = self.partition,
            offset,
            committed = self.committed
        );
        if offset < self.committed {
            self.stale_commit.get_or_insert(self.committed);
            self.committed = offset;
        }
        self.valid_below = self.valid_below.min(offset);
        self.rewound = Some(self.rewound.map_or(offset, |own| own.min(offset)));
        self.marks.truncate(offset);
    }

    /// The log has taken this commit.
    pub fn set_committed(&mut self, offset: u64) {
        (self.committed, self.stale_commit) = (offset, None);
    }

    /// The first record that was not read.
    pub fn offset(&self) -> u64 {
        self.next.as_ref().map_or(self.expected, |next| next.offset)
    }

    pub fn position(&self, clock_ms: i64, watermark_ms: i64) -> Position {
        Position {
            offset: self.offset().max(self.committed),
            clock_ms,
            watermark_ms: Some(watermark_ms).filter(|&own| own < clock_ms),
            // During a replay there are counted records that this process has not seen yet.
            seen: self.seen.filter(|_| self.offset() >= self.committed),
            stale_commit: self.stale_commit.map(|offset| StaleCommit {
                offset,
                rewound_to: self.committed,
            }),
        }
    }

    pub fn set_end(&mut self, log: &dyn InputLog, end: u64, asked: PollStart) {
        if let Some(mut start) = self.unchecked.filter(|start| end < start.commit.offset) {
            // The reader may be waiting beyond the end.
            start.end = Some(end);
            match Self::open(log, self.partition, &start) {
                Ok(input) => *self = input,
                // The next poll tries again.
                Err(_) => return,
            }
        }
        self.unchecked = None;
        // The end before may have been reached since it was looked at.
        self.caught_up();
        self.end = Some((end, asked));
        if (self.offset()..self.committed).contains(&end) {
            self.rewind(end);
        }
    }

    /// The last poll before which nothing was written that is not read.
    pub fn caught_up(&mut self) -> Option<PollStart> {
        if let Some((_, asked)) = self.end.filter(|(end, _)| self.offset() >= *end) {
            if self
                .caught_up
                .is_none_or(|own| own.wall_ms != asked.wall_ms)
            {
                self.awaited = None;
            }
            self.caught_up = Some(asked);
        }
        self.caught_up
    }

    /// Whether this partition may still deliver a record that arrived before one of another partition. One that delivers
    /// nothing for long holds nobody up.
    pub fn holds_up(&mut self, arrived_ms: i64) -> bool {
        if self.next.is_some() {
            return false;
        }
        let polled_ms = self.caught_up().map(|own| own.arrival_ms);
        let polled_ms = polled_ms.map(|own| own.saturating_add(ARRIVALS_LATE_MS));
        if Some(arrived_ms) <= polled_ms.max(self.arrived_ms) {
            return false;
        }
        self.awaited.get_or_insert_with(Instant::now).elapsed() < STALL_TIMEOUT
    }

    /// Records that are not read, as of the last poll; and the arrival time up to which all are.
    pub fn lag(&mut self) -> (u64, Option<i64>) {
        let records = self
            .end
            .map_or(0, |(end, _)| end.saturating_sub(self.offset()));
        let polled_ms = self.caught_up().map(|own| own.wall_ms);
        (records, polled_ms.max(self.arrived_ms))
    }
}
