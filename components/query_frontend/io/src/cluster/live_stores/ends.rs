//! What Kafka is asked for a query. While it is unavailable, queries that can do without live data hardly wait for it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use vivace_block::Commits;
use vivace_commits::is_commit_of_log;
use vivace_kafka::{Error, Kafka};
use vivace_query_frontend::RequiredCoverage;
use vivace_shards::time::{sleep, timeout, unix_nanos};
use vivace_shards::{Class, Task, spawn};

/// How long such a query waits for Kafka: usually, and after a failure until Kafka has answered again. Queries that need live data
/// wait the usual time then, before they fail.
const WAIT: Duration = Duration::from_secs(3);
const WAIT_WHILE_DOWN: Duration = Duration::from_millis(200);
/// Between two requests that find out whether Kafka is back.
const PROBE_PAUSE: Duration = Duration::from_millis(500);

pub struct Ends {
    kafka: Kafka,
    is_down: Rc<Cell<bool>>,
    /// Clears `is_down`.
    probe: RefCell<Option<Task<()>>>,
    /// By partition: an end offset before which all records are old.
    idle: RefCell<BTreeMap<u32, u64>>,
    /// By removed partition whose loss was logged: its end offset, and whether all records are gone.
    lost: RefCell<BTreeMap<u32, (u64, bool)>>,
}

impl Ends {
    pub fn new(kafka: Kafka) -> Self {
        Self {
            kafka,
            is_down: Rc::default(),
            probe: RefCell::default(),
            idle: RefCell::default(),
            lost: RefCell::default(),
        }
    }

    /// The end offsets of those of some partitions that have a leader.
    pub async fn of(
        &self,
        partitions: &[u32],
        need: RequiredCoverage,
    ) -> Result<BTreeMap<u32, u64>, String> {
        let ends = self.kafka.ends_of_available(partitions);
        let ends = self.in_time(ends, need).await;
        if let Err(error) = &ends
            && !self.is_down.replace(true)
        {
            tracing::warn!(
                error,
                "failed to get end offsets from Kafka; until it answers, queries of recent spans fail or are partial"
            );
            let probe = probe(
                self.kafka.clone(),
                partitions.to_vec(),
                Rc::clone(&self.is_down),
            );
            self.probe.replace(Some(spawn(Class::Background, probe)));
        }
        ends
    }

    /// Why the partition's end offset may be outdated. To be asked before [`Ends::of`].
    pub fn unconfirmed_leader(&self, partition: u32) -> Option<String> {
        self.kafka.unconfirmed_leader(partition)
    }

    /// Whether all records of a partition before `end` are older than `age`.
    pub async fn is_idle(&self, partition: u32, end: u64, age: Duration) -> Result<bool, String> {
        if self.idle.borrow().get(&partition) == Some(&end) {
            return Ok(true);
        }
        let since = Duration::from_nanos(unix_nanos()).saturating_sub(age);
        let since = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        let first = self.kafka.offset_at(partition, since);
        let is_idle = self.in_time(first, RequiredCoverage::Nothing).await? >= end;
        if is_idle {
            self.idle.borrow_mut().insert(partition, end);
        }
        Ok(is_idle)
    }

    /// Whether Kafka's retention has deleted all of some records that are neither in blocks nor in a live store. Logs their loss.
    pub async fn is_deleted(&self, partition: u32, offsets: Range<u64>) -> Result<bool, String> {
        let reported = || self.lost.borrow().get(&partition).copied();
        if reported() == Some((offsets.end, true)) {
            return Ok(true);
        }
        let starts = self
            .in_time(self.kafka.starts(&[partition]), RequiredCoverage::Nothing)
            .await?;
        let start = starts.get(&partition).copied().unwrap_or(0);
        let lost = (offsets.end, start >= offsets.end);
        if start > offsets.start && reported() != Some(lost) {
            self.lost.borrow_mut().insert(partition, lost);
            tracing::error!(
                partition,
                from_offset = offsets.start,
                to_offset = start.min(offsets.end),
                "Kafka's retention deleted records of a removed partition before a block builder had consumed them; their spans are lost"
            );
        }
        Ok(lost.1)
    }

    /// Whether a partition is still the log that it was committed in. An error: that can't be told.
    pub async fn has_commit(&self, commits: &Commits, partition: u32) -> Result<bool, String> {
        let verdict = is_commit_of_log(&self.kafka, commits, partition);
        let verdict = self.in_time(verdict, RequiredCoverage::Nothing).await?;
        verdict.ok_or_else(|| "the block builders' consumer group does not have it".to_owned())
    }

    async fn in_time<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
        need: RequiredCoverage,
    ) -> Result<T, String> {
        let wait = match (need, self.is_down.get()) {
            (RequiredCoverage::Nothing, true) => WAIT_WHILE_DOWN,
            (RequiredCoverage::Nothing, false) | (RequiredCoverage::LiveData, true) => WAIT,
            // The client has a timeout of its own.
            _ => return request.await.map_err(|error| error.to_string()),
        };
        match timeout(wait, request).await {
            Ok(answer) => answer.map_err(|error| error.to_string()),
            Err(_) => Err(format!("Kafka did not answer within {wait:?}")),
        }
    }
}

async fn probe(kafka: Kafka, partitions: Vec<u32>, is_down: Rc<Cell<bool>>) {
    while kafka.ends_of_available(&partitions).await.is_err() {
        sleep(PROBE_PAUSE).await;
    }
    is_down.set(false);
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use vivace_kafka::sim::SimTopic;
    use vivace_shards::sim::Sim;
    use vivace_shards::time::Instant;

    use super::*;

    #[test]
    fn only_the_first_query_waits_for_kafka_that_is_down() {
        let run = Sim::new(1).run(|| async {
            let topic = SimTopic::new(1);
            let ends = Ends::new(Kafka::simulated(topic.clone()));
            topic.away_until(Instant::now() + Duration::from_secs(60));
            for most in [WAIT, WAIT_WHILE_DOWN, WAIT_WHILE_DOWN] {
                let began = Instant::now();
                assert!(ends.of(&[0], RequiredCoverage::Nothing).await.is_err());
                assert!(began.elapsed() < most + Duration::from_millis(50));
            }
            let began = Instant::now();
            assert!(ends.of(&[0], RequiredCoverage::LiveData).await.is_err());
            assert!(began.elapsed() < WAIT + Duration::from_millis(50));
            sleep(Duration::from_secs(80)).await;
            assert!(!ends.is_down.get());
            assert_eq!(ends.of(&[0], RequiredCoverage::Nothing).await?[&0], 0);
            Ok(())
        });
        run.unwrap();
    }

    #[test]
    fn records_of_a_removed_partition_are_missed_until_kafka_has_none_of_them() {
        let run = Sim::new(1).run(|| async {
            let topic = SimTopic::new(1);
            let kafka = Kafka::simulated(topic.clone());
            for _ in 0..4 {
                let record = vec![Bytes::from_static(b"x")];
                kafka.produce(0, "tenant", record).await?;
            }
            let ends = Ends::new(kafka);
            for (start, is_deleted) in [(0, false), (3, false), (4, true), (4, true)] {
                topic.delete_before(0, start);
                assert_eq!(ends.is_deleted(0, 2..4).await?, is_deleted);
            }
            Ok(())
        });
        run.unwrap();
    }

    #[test]
    fn a_partition_is_idle_until_it_gets_a_record() {
        let run = Sim::new(1).run(|| async {
            let kafka = Kafka::simulated(SimTopic::new(1));
            let (ends, age) = (Ends::new(kafka.clone()), Duration::from_secs(60));
            for end in [1, 2] {
                let record = vec![Bytes::from_static(b"x")];
                kafka.produce(0, "tenant", record).await?;
                assert!(!ends.is_idle(0, end, age).await?);
                sleep(age * 2).await;
                assert!(ends.is_idle(0, end, age).await?);
            }
            Ok(())
        });
        run.unwrap();
    }
}
