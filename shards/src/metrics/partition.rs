//! How busy the stages of a partition are that more CPUs do not speed up, as `vivace_partition_busy_seconds_total`.

use std::time::Duration;

use prometheus::Counter;

use crate::time::{Instant, sleep, timeout};
use crate::{Class, Task, context, spawn};

/// How often time is added.
const PERIOD: Duration = Duration::from_secs(5);

/// The counter of one stage of one partition.
#[derive(Clone)]
pub struct PartitionBusy(Counter);

impl PartitionBusy {
    /// Exports the series, at 0 if it is new.
    pub fn new(stage: &str, partition: u32) -> Self {
        let all = super::float_counter_vec(
            "vivace_partition_busy_seconds_total",
            "Time in which a serial stage of a partition was busy. At a rate of 1 it limits the partition.",
            &["stage", "partition"],
        );
        Self(all.with_label_values(&[stage, &partition.to_string()]))
    }

    fn add(&self, time: Duration) {
        self.0.inc_by(time.as_secs_f64());
    }

    /// Counts all the time until a future resolves, while it passes.
    pub async fn during<F: Future>(&self, work: F) -> F::Output {
        let mut work = std::pin::pin!(work);
        loop {
            let began = Instant::now();
            let done = timeout(PERIOD, work.as_mut()).await;
            self.add(began.elapsed());
            if let Ok(output) = done {
                return output;
            }
        }
    }

    /// Counts the polls of a future.
    pub async fn polls<F: Future>(&self, work: F) -> F::Output {
        let mut work = std::pin::pin!(work);
        std::future::poll_fn(|cx| {
            let began = Instant::now();
            let polled = work.as_mut().poll(cx);
            self.add(began.elapsed());
            polled
        })
        .await
    }

    /// Counts all time that this shard spends on ingestion, until the task is dropped. Stages that share a shard limit each other.
    pub fn follow_shard(self) -> Task<()> {
        spawn(Class::Ingest, async move {
            self.follow_shard_if(|| true).await;
        })
    }

    /// The same, for the periods at whose end `had_work` says so.
    pub async fn follow_shard_if(self, mut had_work: impl FnMut() -> bool) -> ! {
        // A simulated task takes no time.
        if context::with(|shard| shard.is_sim()) {
            std::future::pending::<!>().await;
        }
        let total = || context::with(|shard| shard.stats.total(Class::Ingest));
        let mut before = total();
        loop {
            sleep(PERIOD).await;
            let now = total();
            if had_work() {
                self.add(now - before);
            }
            before = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::{Ended, Sim};

    #[test]
    fn a_stage_that_is_stuck_counts_as_busy_meanwhile() {
        let ended = Sim::new(1).run(|| async {
            let busy = PartitionBusy::new("test_stuck", 0);
            let work = async {
                sleep(Duration::from_secs(62)).await;
                busy.0.get()
            };
            assert_eq!(busy.during(work).await.round(), 60.0);
            assert_eq!(busy.0.get().round(), 62.0);
            Ok(())
        });
        assert_eq!(ended.unwrap(), Ended::Finished);
    }
}
