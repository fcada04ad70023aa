//! Keeps a topic there for a running process that writes to it.

use std::sync::Arc;

use vivace_kafka::limits::TOPIC_CHECK;
use vivace_kafka::{Error, Kafka};
use vivace_ring::{PartitionState, Rings};
use vivace_shards::time::sleep;

use crate::modules::{Module, Modules};

/// Creates the topic again if it was deleted. The module is not ready while the topic is missing or unusable, or while `check`
/// finds fault with its number of partitions.
pub async fn watch(
    kafka: Kafka,
    check: impl Fn(u32) -> Option<String>,
    module: Module,
    modules: Arc<Modules>,
) {
    let mut reported = None;
    loop {
        sleep(TOPIC_CHECK).await;
        let problem = match kafka.open().await {
            Ok(topic) => check(topic.partitions).map(|why| (None, why)),
            Err(Error::Closed) => return,
            // An outage is waited out, and clients are told to retry.
            Err(Error::Unavailable { .. } | Error::Busy { .. }) => continue,
            Err(error) => Some((Some(std::mem::discriminant(&error)), error.to_string())),
        };
        match problem {
            Some((kind, error)) => {
                modules.lacks(module, &error);
                if reported.replace(kind) != Some(kind) {
                    tracing::error!(%error, "cannot use the Kafka topic; the {module} is not ready; retrying");
                }
            }
            None if reported.take().is_some() => {
                tracing::info!("the Kafka topic is usable again; the {module} is ready");
                modules.lacks_nothing(module);
            }
            None => {}
        }
    }
}

pub fn highest_active(rings: &Rings) -> Option<u32> {
    let ring = rings.partitions();
    let all = ring.partitions().map(|(partition, _)| partition);
    all.filter(|partition| ring.state(*partition) == Some(PartitionState::Active))
        .max()
}

/// A topic that was lost and created again may be smaller than the ring.
pub fn missing_partition(partitions: u32, highest_active: Option<u32>) -> Option<String> {
    let highest = highest_active.filter(|highest| *highest >= partitions)?;
    Some(format!(
        "partition {highest} is active in the ring, but the Kafka topic has only {partitions} partitions: add partitions to the topic, and raise ingest.kafka.auto_create_topic_default_partitions"
    ))
}

pub fn too_few_for_sampling(partitions: u32, needed: u32) -> Option<String> {
    (partitions < needed).then(|| {
        format!("adaptive_traces.partitions is {needed}, but the topic of adaptive_traces.kafka.topic has only {partitions} partitions: add partitions to the topic, or lower the setting")
    })
}

#[cfg(test)]
mod tests {
    use super::missing_partition;

    #[test]
    fn the_topic_must_have_every_active_partition() {
        assert_eq!(missing_partition(2, None), None);
        assert_eq!(missing_partition(2, Some(1)), None);
        assert!(missing_partition(2, Some(2)).unwrap().contains("only 2"));
    }
}
