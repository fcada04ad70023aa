//! Small records that come often share syncs, which take more CPU than such a record: their groups are written at ticks of the clock.
//!
//! That is free where clients send at a rate of their own. Clients that each wait for an answer before they send again would be slowed down
//! instead. They are known by the silence before a tick, and then ticks are waited for less and less often.

use std::time::Duration;

use vivace_shards::time::Instant;

use crate::limits::{PACE, PACED_BYTES, UNPACED_GROUPS_MOST};

/// Records have stopped coming when none has for so many of their usual gaps. Of random gaps one in twenty is longer.
const SILENT_GAPS: u32 = 3;
/// Fewer records don't tell what their usual gap is.
const RECORDS_LEAST: u32 = 4;

/// What waits for the disk.
#[derive(Clone, Copy)]
pub(super) struct Waiting {
    pub records: u32,
    pub bytes: u64,
    /// When the first and the last record came.
    pub first: Instant,
    pub last: Instant,
}

/// Decides when the groups of one partition are written.
#[derive(Default)]
pub(super) struct Pace {
    written: Option<Instant>,
    /// That was at a tick, so the wait for the next one is a whole one. Only these tell something.
    was_paced: bool,
    /// Groups that are still written at once, and how many these were after the last wait in vain.
    unpaced: u32,
    patience: u32,
}

impl Pace {
    /// The tick to wait for; None: the group is written at once. All partitions have the same ticks, as a request waits for several.
    pub fn tick(&mut self, now: Instant, waiting: Waiting) -> Option<Instant> {
        let is_often = self.written.is_some_and(|written| now - written < PACE);
        self.written = Some(now);
        if !is_often || waiting.bytes >= PACED_BYTES || self.unpaced > 0 {
            self.unpaced = self.unpaced.saturating_sub(1);
            self.was_paced = false;
            return None;
        }
        // Exact: a tick is some milliseconds.
        let since_tick = now.as_nanos() % PACE.as_nanos() as u64;
        Some(now + (PACE - Duration::from_nanos(since_tick)))
    }

    /// The tick has come.
    pub fn waited(&mut self, now: Instant, waiting: Waiting) {
        self.written = Some(now);
        if !std::mem::replace(&mut self.was_paced, true) {
            return;
        }
        let gap = || (waiting.last - waiting.first) / (waiting.records - 1);
        let keep_coming =
            waiting.records >= RECORDS_LEAST && now - waiting.last <= gap() * SILENT_GAPS;
        if keep_coming && waiting.bytes < PACED_BYTES {
            self.patience = self.patience * 3 / 4;
        } else {
            self.patience = (self.patience * 4 + 1).min(UNPACED_GROUPS_MOST);
            self.unpaced = self.patience;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SYNC: Duration = Duration::from_micros(300);
    const RUN: Duration = Duration::from_secs(20);

    /// Records and syncs of a run. `coming`: when records come, each with a number of its own; `again`: how long after its answer a client
    /// sends the next one.
    fn run(
        is_paced: bool,
        bytes: u64,
        mut coming: BTreeSet<(Instant, u32)>,
        again: impl Fn(u32) -> Option<Duration>,
    ) -> (u32, u32) {
        let mut now = coming.first().expect("a record").0;
        let (end, mut pace, mut records, mut syncs) = (now + RUN, Pace::default(), 0, 0);
        while let Some(&(first, _)) = coming.first().filter(|_| now < end) {
            now = now.max(first);
            let waiting = |now| {
                let come = coming.range(..=(now, u32::MAX));
                let records = come.clone().count() as u32;
                Waiting {
                    records,
                    bytes: u64::from(records) * bytes,
                    first,
                    last: come.last().map_or(first, |(at, _)| *at),
                }
            };
            if let Some(tick) = pace.tick(now, waiting(now)).filter(|_| is_paced) {
                assert!(tick - now <= PACE);
                now = tick;
                pace.waited(now, waiting(now));
            }
            let group: Vec<_> = coming.extract_if(..=(now, u32::MAX), |_| true).collect();
            (now, records, syncs) = (now + SYNC, records + group.len() as u32, syncs + 1);
            let next = |(_, client)| Some((now + again(client)?, client));
            coming.extend(group.into_iter().filter_map(next));
        }
        (records, syncs)
    }

    /// At random, so many a second.
    fn at_rate(rate: u32) -> BTreeSet<(Instant, u32)> {
        let (start, mut random) = (Instant::now(), fastrand::Rng::with_seed(1));
        let all = 0..rate * RUN.as_secs() as u32;
        all.map(|number| (start + RUN.mul_f64(random.f64()), number))
            .collect()
    }

    #[test]
    fn small_records_at_a_high_rate_share_syncs() {
        let syncs = |is_paced| run(is_paced, 2000, at_rate(2000), |_| None).1;
        assert!(syncs(true) * 4 < syncs(false), "{}", syncs(true));
    }

    #[test]
    fn large_records_do_not_wait() {
        let syncs = |is_paced| run(is_paced, PACED_BYTES, at_rate(500), |_| None).1;
        assert_eq!(syncs(true), syncs(false));
    }

    #[test]
    fn clients_that_wait_for_answers_are_hardly_slowed_down() {
        let start = Instant::now();
        for clients in [1, 2, 4, 16, 50] {
            for way in [50, 500, 2000, 4000].map(Duration::from_micros) {
                let again = |client| Some(way + Duration::from_micros(20) * client);
                let first = || (0..clients).map(|client| (start, client)).collect();
                let records = |is_paced| run(is_paced, 2000, first(), again).0;
                let (paced, free) = (records(true), records(false));
                // Those whose turn takes about a tick cannot be told from others, and lose little.
                let percent = if way < PACE / 2 { 95 } else { 80 };
                assert!(
                    paced * 100 >= free * percent,
                    "{clients}, {way:?}: {paced} of {free}"
                );
            }
        }
    }
}
