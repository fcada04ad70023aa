//! The ingest topic and the adaptive topic as one log, for a process that counts the spans of tenants with and without sampling. The
//! partitions are numbered as those of the embedded logs.

use std::collections::BTreeMap;

use async_trait::async_trait;
use vivace_metrics_generator::service::{CountedOffset, InputLog, InputReader};
use vivace_shards::BoxError;

use super::embedded_log::FIRST_ADAPTIVE;
use super::topic_log::TopicLog;

pub struct BothTopics {
    pub ingest: TopicLog,
    pub adaptive: TopicLog,
}

/// A partition's number in the topic whose numbers begin at `first`. None: it is of the other one.
fn number_in(first: u32, partition: u32) -> Option<u32> {
    let number = partition.checked_sub(first)?;
    (number < FIRST_ADAPTIVE).then_some(number)
}

fn numbers_in(first: u32, partitions: &[u32]) -> Vec<u32> {
    let numbers = partitions.iter().map(|one| number_in(first, *one));
    numbers.flatten().collect()
}

impl BothTopics {
    /// Each with the number of its first partition.
    fn topics(&self) -> [(u32, &TopicLog); 2] {
        [(0, &self.ingest), (FIRST_ADAPTIVE, &self.adaptive)]
    }
}

#[async_trait(?Send)]
impl InputLog for BothTopics {
    fn id(&self) -> u64 {
        self.ingest.id() ^ self.adaptive.id().rotate_left(32)
    }

    /// The adaptive topic has a consumer group of its own.
    fn lag_label(&self, partition: u32) -> Option<String> {
        number_in(0, partition).map(|number| number.to_string())
    }

    async fn claim(&self) -> Result<bool, BoxError> {
        // A loss is told only once, so no later failure may hide it.
        Ok(self.ingest.claim().await? && self.adaptive.claim().await?)
    }

    async fn release(&self) -> Result<(), BoxError> {
        let ingest = self.ingest.release().await;
        self.adaptive.release().await.and(ingest)
    }

    fn sampled(&self, partition: u32) -> Option<u32> {
        partition.checked_sub(FIRST_ADAPTIVE)
    }

    fn partitions(&self) -> Vec<u32> {
        let adaptive = self.adaptive.partitions().into_iter();
        let mut all = self.ingest.partitions();
        all.extend(adaptive.map(|number| FIRST_ADAPTIVE + number));
        all
    }

    fn added_partitions(&self) -> Vec<u32> {
        self.partitions()
    }

    async fn ends(&self, partitions: &[u32]) -> Result<BTreeMap<u32, u64>, BoxError> {
        let mut all = BTreeMap::new();
        for (first, topic) in self.topics() {
            let numbers = numbers_in(first, partitions);
            if !numbers.is_empty() {
                let ends = topic.ends(&numbers).await?.into_iter();
                all.extend(ends.map(|(number, end)| (first + number, end)));
            }
        }
        Ok(all)
    }

    fn read(&self, partition: u32, from: u64) -> Result<Box<dyn InputReader>, BoxError> {
        match partition.checked_sub(FIRST_ADAPTIVE) {
            Some(number) => self.adaptive.read(number, from),
            None => self.ingest.read(partition, from),
        }
    }

    async fn committed(
        &self,
        partitions: &[u32],
    ) -> Result<BTreeMap<u32, CountedOffset>, BoxError> {
        let mut all = BTreeMap::new();
        for (first, topic) in self.topics() {
            let commits = topic.committed(&numbers_in(first, partitions)).await?;
            let commits = commits.into_iter();
            all.extend(commits.map(|(number, commit)| (first + number, commit)));
        }
        Ok(all)
    }

    async fn commit(&self, commits: &BTreeMap<u32, CountedOffset>) -> Result<(), BoxError> {
        let mut outcome = Ok(());
        for (first, topic) in self.topics() {
            let own = commits.iter();
            let own = own.filter_map(|(one, commit)| Some((number_in(first, *one)?, *commit)));
            let own: BTreeMap<u32, CountedOffset> = own.collect();
            outcome = outcome.and(topic.commit(&own).await);
        }
        outcome
    }

    fn let_go(&self, _: &[u32]) {
        // Kafka keeps records for as long as the topic says.
    }
}
