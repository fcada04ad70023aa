//! What the tests share.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use vivace_kafka::testing::Cluster;
use vivace_kafka::{ConsumeError, Kafka, KafkaRecord, TopicReader};
use vivace_shards::BoxError;
pub use vivace_shards::testing::on_shard;

pub type Result<T = ()> = std::result::Result<T, BoxError>;

pub trait NextRecords {
    /// The records of the next fetch that has any.
    async fn next(&mut self) -> std::result::Result<Vec<KafkaRecord>, ConsumeError>;
}

impl NextRecords for TopicReader {
    async fn next(&mut self) -> std::result::Result<Vec<KafkaRecord>, ConsumeError> {
        loop {
            let records = self.fetch().await?.records;
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }
}

/// Runs a test on a shard, with a cluster of one node. It is skipped where there is no Kafka.
pub fn with_cluster(test: impl AsyncFn(&Cluster) -> Result + Send + Sync + 'static) -> Result {
    let Some(cluster) = Cluster::start()? else {
        return Ok(());
    };
    let shared = Arc::new((cluster, test));
    on_shard(move || {
        let shared = Arc::clone(&shared);
        async move {
            let (cluster, test) = &*shared;
            test(cluster).await
        }
    });
    Ok(())
}

/// Bytes that no compression makes smaller.
pub fn noise(len: usize, seed: u64) -> Bytes {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut bytes = Vec::with_capacity(len + 8);
    while bytes.len() < len {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
    bytes.truncate(len);
    bytes.into()
}

/// Writes a text. Returns its offset.
pub async fn write(kafka: &Kafka, partition: u32, text: impl ToString) -> Result<u64> {
    let record = vec![text.to_string().into()];
    Ok(kafka.produce(partition, "tenant", record).await?)
}

/// The next `count` records.
pub async fn take(reader: &mut TopicReader, count: usize) -> Result<Vec<KafkaRecord>> {
    let mut records = Vec::new();
    while records.len() < count {
        let more = reader.next().await?;
        assert!(!more.is_empty());
        records.extend(more);
    }
    assert_eq!(records.len(), count);
    Ok(records)
}

/// The records as texts.
pub fn texts(records: &[KafkaRecord]) -> Vec<String> {
    let text = |record: &KafkaRecord| String::from_utf8_lossy(&record.value).into_owned();
    records.iter().map(text).collect()
}

pub fn offsets<const N: usize>(offsets: [(u32, u64); N]) -> BTreeMap<u32, u64> {
    BTreeMap::from(offsets)
}
