//! The records of one partition that are not durable yet, and the offset that may be committed. No I/O, no clock.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use vivace_config::blocks::kafka_receiver::ErrorBackoff;

use crate::kafka_receiver::job::Record;
use crate::kafka_receiver::limits::{FIRST_WINDOW, MIN_BACKOFF, THROTTLED_FOR};

struct Entry {
    offset: i64,
    size: usize,
    read_at: Instant,
    is_done: bool,
}

/// Records are numbered in the order of reading: offsets have gaps, and go back after a truncation.
pub struct Progress {
    /// From the first record that is not done on.
    entries: VecDeque<Entry>,
    /// The number of the first entry.
    first: u64,
    /// Records that are to be written, for the first time or again.
    waiting: BTreeMap<u64, Record>,
    in_flight: usize,
    window: usize,
    held: usize,
    position: Option<i64>,
    /// The last wait before a retry; zero after a success.
    backoff: Duration,
    retry_at: Option<Instant>,
    /// When the record was read at which the partition has stopped.
    stopped: Option<Instant>,
}

impl Progress {
    /// `position`: where the partition is read from, if that is known.
    pub fn new(position: Option<i64>) -> Self {
        Self {
            entries: VecDeque::new(),
            first: 0,
            waiting: BTreeMap::new(),
            in_flight: 0,
            window: FIRST_WINDOW,
            held: 0,
            position,
            backoff: Duration::ZERO,
            retry_at: None,
            stopped: None,
        }
    }

    /// The offset to commit: every record before it is done.
    pub fn position(&self) -> Option<i64> {
        self.position
    }

    /// The offset after the last record that was read.
    pub fn read_to(&self) -> Option<i64> {
        let last = self.entries.back();
        last.map(|entry| entry.offset + 1).or(self.position)
    }

    /// Bytes from the first record that is not done on.
    pub fn held(&self) -> usize {
        self.held
    }

    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    pub fn is_stopped(&self) -> bool {
        self.stopped.is_some()
    }

    pub fn is_throttled(&self, now: Instant) -> bool {
        self.retry_at.is_some_and(|at| now < at + THROTTLED_FOR)
    }

    /// How long ago the first record that is not done was read.
    pub fn pending_for(&self, now: Instant) -> Duration {
        let since = self.entries.front().map(|entry| entry.read_at);
        (since.or(self.stopped)).map_or(Duration::ZERO, |since| now - since)
    }

    pub fn push(&mut self, record: Record, now: Instant) {
        if self.is_stopped() {
            return;
        }
        if self.entries.is_empty() {
            self.position = Some(record.offset);
        }
        let sequence = self.first + self.entries.len() as u64;
        let size = record.size();
        self.held += size;
        self.entries.push_back(Entry {
            offset: record.offset,
            size,
            read_at: now,
            is_done: false,
        });
        self.waiting.insert(sequence, record);
    }

    /// The next record to write, with its number. The caller reports it to one of `finish`, `retry` and `stop`.
    pub fn take(&mut self, now: Instant) -> Option<(u64, Record)> {
        if self.in_flight >= self.window || self.retry_at.is_some_and(|at| now < at) {
            return None;
        }
        let next = self.waiting.pop_first()?;
        self.in_flight += 1;
        Some(next)
    }

    /// Takes a record out of flight. None: the partition has stopped before it.
    fn land(&mut self, sequence: u64) -> Option<usize> {
        self.in_flight -= 1;
        let index = usize::try_from(sequence.checked_sub(self.first)?).ok()?;
        (index < self.entries.len()).then_some(index)
    }

    /// The record is durable, or skipped.
    pub fn finish(&mut self, sequence: u64) {
        let Some(index) = self.land(sequence) else {
            return;
        };
        self.entries[index].is_done = true;
        self.window = self.window.saturating_add(1);
        self.backoff = Duration::ZERO;
        while let Some(done) = self.entries.pop_front_if(|entry| entry.is_done) {
            self.first += 1;
            self.held -= done.size;
            self.position = Some(done.offset + 1);
        }
    }

    /// The record is written again after a wait, alone at first. `random` is between -1 and 1.
    pub fn retry(
        &mut self,
        (sequence, record): (u64, Record),
        now: Instant,
        settings: &ErrorBackoff,
        random: f64,
    ) {
        if self.land(sequence).is_none() {
            return;
        }
        self.waiting.insert(sequence, record);
        self.window = 1;
        // The records that were in flight together count as one attempt.
        if self.retry_at.is_some_and(|at| now < at) {
            return;
        }
        let first = settings.initial_interval.as_std().max(MIN_BACKOFF);
        let longest = settings.max_interval.as_std().max(first);
        self.backoff = (self.backoff.mul_f64(settings.multiplier)).clamp(first, longest);
        let jitter = 1.0 + random * settings.randomization_factor;
        self.retry_at = Some(now + self.backoff.mul_f64(jitter).max(MIN_BACKOFF));
    }

    /// The position never passes this record. Earlier ones are still written.
    pub fn stop(&mut self, sequence: u64) {
        let Some(index) = self.land(sequence) else {
            return;
        };
        self.stopped = Some(self.entries[index].read_at);
        self.waiting.split_off(&sequence);
        let dropped = self.entries.drain(index..).map(|entry| entry.size);
        self.held -= dropped.sum::<usize>();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn record(offset: i64) -> Record {
        Record {
            offset,
            ..Record::default()
        }
    }

    /// Records with gaps finish, fail and stop the partition in any order.
    #[test]
    fn the_position_never_passes_a_record_that_is_not_done() {
        let settings = ErrorBackoff::default();
        for seed in vivace_testkit::seeds(200) {
            let mut random = fastrand::Rng::with_seed(seed);
            let (mut progress, mut now) = (Progress::new(Some(0)), Instant::now());
            let (mut open, mut flying, mut next) = (BTreeSet::new(), Vec::new(), 0);
            let mut bad = BTreeSet::new();
            for step in 0..4000 {
                now += Duration::from_millis(20);
                if step < 300 && random.bool() {
                    next += random.i64(0..3);
                    open.insert(next);
                    progress.push(record(next), now);
                    next += 1;
                }
                flying.extend(std::iter::from_fn(|| progress.take(now)));
                if !flying.is_empty() && random.u8(..3) == 0 {
                    let taken = flying.swap_remove(random.usize(..flying.len()));
                    match random.u8(..200) {
                        0 => {
                            bad.insert(taken.1.offset);
                            progress.stop(taken.0);
                        }
                        1..20 => progress.retry(taken, now, &settings, 0.0),
                        _ => {
                            assert!(open.remove(&taken.1.offset), "seed {seed}: written twice");
                            progress.finish(taken.0);
                        }
                    }
                }
                assert_eq!(progress.in_flight(), flying.len(), "seed {seed}");
                let first_open = open.first().copied().unwrap_or(next);
                assert!(progress.position() <= Some(first_open), "seed {seed}");
            }
            assert_eq!(open.first(), bad.first(), "seed {seed}");
            assert_eq!(progress.held(), 0, "seed {seed}");
            assert_eq!(progress.is_stopped(), !bad.is_empty(), "seed {seed}");
            if bad.is_empty() {
                assert_eq!(progress.position(), Some(next), "seed {seed}");
            }
        }
    }

    #[test]
    fn a_refused_record_goes_first_and_alone_after_a_growing_wait() {
        let (mut progress, mut now) = (Progress::new(None), Instant::now());
        let settings = ErrorBackoff::default();
        (0..100).for_each(|offset| progress.push(record(offset), now));
        let mut flying: Vec<_> = std::iter::from_fn(|| progress.take(now)).collect();
        assert_eq!(flying.len(), FIRST_WINDOW);
        for millis in [100, 150, 225] {
            for taken in flying.drain(..).rev() {
                progress.retry(taken, now, &settings, 0.0);
            }
            let early = now + Duration::from_millis(millis - 1);
            assert!(progress.take(early).is_none());
            now += Duration::from_millis(millis + 1);
            flying.extend(std::iter::from_fn(|| progress.take(now)));
            assert!(matches!(flying[..], [(0, _)]));
        }
        progress.finish(0);
        assert_eq!(progress.position(), Some(1));
        assert_eq!(std::iter::from_fn(|| progress.take(now)).count(), 2);
    }
}
