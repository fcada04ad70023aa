//! How far a live store is behind Kafka, and what follows from it.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use vivace_config::blocks::live_store::LiveStore;
use vivace_kafka::Kafka;
use vivace_messages::Shortfalls;
use vivace_shards::time::{Instant, sleep, unix_nanos};

/// How long a query waits for records that others know already.
pub const PATIENCE: Duration = Duration::from_secs(2);
/// For so long after a wait in vain others don't wait, if they are answered anyway.
const IN_VAIN: Duration = Duration::from_secs(10);
/// Between two looks at a start.
const PERIOD: Duration = Duration::from_secs(1);
/// So many records are no lag, however old they are.
const RECORDS_NEAR: u64 = 1000;

/// What is known of the lag of one shard.
#[derive(Debug)]
pub struct Lag {
    /// When the newest record that is here was written, in milliseconds since 1970.
    newest: Cell<Option<i64>>,
    /// `fail_on_high_lag`: no answer without what is missing.
    fails: bool,
    /// When a query has waited in vain.
    in_vain: Cell<Option<Instant>>,
    shortfalls: Arc<Shortfalls>,
}

impl Lag {
    pub fn new(config: &LiveStore) -> Self {
        Self {
            newest: Cell::new(None),
            fails: config.fail_on_high_lag,
            in_vain: Cell::new(None),
            shortfalls: Arc::default(),
        }
    }

    /// Queries that go on without what is missing are counted there.
    pub fn counting_in(self, shortfalls: Arc<Shortfalls>) -> Self {
        Self { shortfalls, ..self }
    }

    /// Records up to this one are here.
    pub fn reached(&self, written_millis: i64) {
        self.newest.set(Some(written_millis));
    }

    /// How long to wait for what is missing.
    pub fn patience(&self) -> Duration {
        let is_lost = |since: Instant| since.elapsed() < IN_VAIN;
        match !self.fails && self.in_vain.get().is_some_and(is_lost) {
            true => Duration::ZERO,
            false => PATIENCE,
        }
    }

    /// The wait is over. Returns whether the query fails.
    pub fn waited_in_vain(&self) -> bool {
        if self.patience() > Duration::ZERO {
            self.in_vain.set(Some(Instant::now()));
        }
        if !self.fails {
            self.shortfalls.lagged();
        }
        self.fails
    }

    /// Resolves when the copy of a partition, which ends at `end`, is near the end of Kafka's: within `readiness_target_lag`, or after
    /// `readiness_max_wait`.
    pub async fn is_small(
        &self,
        kafka: &Kafka,
        partition: u32,
        end: impl Fn() -> u64,
        config: &LiveStore,
    ) {
        let (target, most) = (
            config.readiness_target_lag.as_std(),
            config.readiness_max_wait.as_std(),
        );
        let since = Instant::now();
        loop {
            // While Kafka does not answer nobody knows, and its client logs why.
            if let Ok(ends) = kafka.ends(&[partition]).await {
                let there = ends.get(&partition).copied().unwrap_or(0);
                if there.saturating_sub(end()) <= RECORDS_NEAR || self.age() <= target {
                    return;
                }
            }
            if since.elapsed() >= most {
                tracing::warn!(partition, waited = ?most, "timed out catching up with Kafka; marking the live store ready despite consumer lag");
                return;
            }
            sleep(PERIOD).await;
        }
    }

    /// The age of the newest record that is here.
    fn age(&self) -> Duration {
        let now = i64::try_from(unix_nanos() / 1_000_000).unwrap_or(i64::MAX);
        let age = |written: i64| u64::try_from(now.saturating_sub(written)).unwrap_or(0);
        let age = self.newest.get().map(age);
        age.map_or(Duration::MAX, Duration::from_millis)
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use bytes::Bytes;
    use vivace_config::types::secs;
    use vivace_kafka::sim::SimTopic;
    use vivace_shards::sim::Sim;
    use vivace_shards::{Class, spawn};

    use super::*;

    /// Seconds until a live store is ready that copies so many records a second, of `behind` written just before.
    fn ready_after(behind: u64, a_second: u64, target: i64, most: i64) -> u64 {
        let taken = Rc::new(Cell::new(0));
        let told = Rc::clone(&taken);
        let config = LiveStore {
            readiness_target_lag: secs(target),
            readiness_max_wait: secs(most),
            ..LiveStore::default()
        };
        let run = Sim::new(1).run(move || {
            let (config, told) = (config.clone(), Rc::clone(&told));
            async move {
                let kafka = Kafka::simulated(SimTopic::new(1));
                for _ in 0..behind {
                    kafka
                        .produce(0, "tenant", vec![Bytes::from_static(b"x")])
                        .await?;
                }
                let (lag, end) = (Rc::new(Lag::new(&config)), Rc::new(Cell::new(0)));
                let (copied, reached) = (Rc::clone(&end), Rc::clone(&lag));
                let began = Instant::now();
                let copying = spawn(Class::Ingest, async move {
                    loop {
                        sleep(Duration::from_secs(1)).await;
                        copied.set((copied.get() + a_second).min(behind));
                        // Each of them was written two minutes ago.
                        let now = i64::try_from(unix_nanos() / 1_000_000).unwrap_or(0);
                        reached.reached(now - 120_000);
                    }
                });
                lag.is_small(&kafka, 0, || end.get(), &config).await;
                told.set(began.elapsed().as_secs());
                drop(copying);
                Ok(())
            }
        });
        run.unwrap();
        taken.get()
    }

    #[test]
    fn ready_when_it_has_caught_up_or_was_waited_for() {
        assert_eq!(ready_after(1000, 1, 60, 300), 0);
        // 1,000 are left after four seconds.
        assert!((4..=5).contains(&ready_after(1400, 100, 60, 300)));
        // The records that it reads are young enough.
        assert!((1..=2).contains(&ready_after(1400, 1, 180, 300)));
        assert!((30..=31).contains(&ready_after(1400, 1, 60, 30)));
    }

    #[test]
    fn who_is_answered_anyway_waits_once() {
        for fails in [true, false] {
            let run = Sim::new(1).run(move || async move {
                let lag = Lag::new(&LiveStore {
                    fail_on_high_lag: fails,
                    ..LiveStore::default()
                });
                assert_eq!(lag.patience(), PATIENCE);
                assert_eq!(lag.waited_in_vain(), fails);
                assert_eq!(lag.patience() == PATIENCE, fails);
                sleep(IN_VAIN).await;
                assert_eq!(lag.patience(), PATIENCE);
                Ok(())
            });
            run.unwrap();
        }
    }
}
