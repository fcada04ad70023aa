//! Small records that come often share syncs, which take more CPU than such a record: their groups are written at ticks of the clock.
//!
//! That is free where clients send at a rate of their own. Clients that each wait for an answer before they send again would be slowed down
//! instead. These are all waiting long before the tick comes. So ticks are tried now and then, and kept while records come just before them.

use std::time::Duration;

use vivace_shards::time::Instant;

use crate::limits::{PACE, PACE_TRIAL_EVERY, PACE_TRIAL_TICKS, PACED_BYTES};

/// A record that comes so shortly before a tick shows that clients go on sending.
const JUST_BEFORE: Duration = Duration::from_millis(1);
/// Ticks that such a record earns: the pace stays where a quarter of the ticks have one.
const EARNED: u32 = 3;

/// Decides when the groups of one partition are written. All partitions have the same ticks and trials, as a request waits for several.
#[derive(Default)]
pub(super) struct Pace {
    written: Option<Instant>,
    /// Those that are still waited for.
    ticks: u32,
}

impl Pace {
    /// The tick that records of so many bytes wait for; None: they are written at once.
    pub fn tick(&mut self, now: Instant, bytes: u64) -> Option<Instant> {
        let written = self.move_to(now)?;
        (self.ticks > 0 && now - written < PACE && bytes < PACED_BYTES).then(|| next(now, PACE))
    }

    /// The tick has come. So many bytes wait, of which the `last` came then.
    pub fn waited(&mut self, now: Instant, bytes: u64, last: Instant) {
        self.ticks = match now - last <= JUST_BEFORE && bytes < PACED_BYTES {
            true => (self.ticks + EARNED).min(PACE_TRIAL_TICKS),
            false => self.ticks.saturating_sub(1),
        };
        self.move_to(now);
    }

    /// Begins a trial if it is time. Gives back when the last group was written.
    fn move_to(&mut self, now: Instant) -> Option<Instant> {
        let written = self.written.replace(now)?;
        if next(written, PACE_TRIAL_EVERY) <= now {
            self.ticks = PACE_TRIAL_TICKS;
        }
        Some(written)
    }
}

/// The next multiple of a period.
fn next(after: Instant, period: Duration) -> Instant {
    // Exact: periods are seconds at most.
    let since = after.as_nanos() % period.as_nanos() as u64;
    after + (period - Duration::from_nanos(since))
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
            let come = |now| coming.range(..=(now, u32::MAX));
            let waiting = |now| come(now).count() as u64 * bytes;
            if let Some(tick) = pace.tick(now, waiting(now)).filter(|_| is_paced) {
                assert!(tick - now <= PACE);
                now = tick;
                let last = come(now).last().map_or(first, |(at, _)| *at);
                pace.waited(now, waiting(now), last);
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
        for (rate, percent) in [(500, 70), (2000, 30)] {
            let syncs = |is_paced| run(is_paced, 2000, at_rate(rate), |_| None).1;
            let (paced, free) = (syncs(true), syncs(false));
            assert!(paced * 100 < free * percent, "{rate}: {paced} of {free}");
        }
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
