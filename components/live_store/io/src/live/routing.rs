//! What the partition ring needs from Kafka, so that a duplicate reaches the partition of its original.

use vivace_follower::{Retrier, TopicPartition};
use vivace_kafka::Error;
use vivace_ring::{PartitionState, RoutingSnapshot};
use vivace_shards::BoxError;

use super::replica::ReplicaDeps;

/// Attempts to read the snapshots. A live store starts without them rather than not at all.
const ATTEMPTS: usize = 3;
const READ: &str = "read the last state of the partition ring from the live stores' consumer group";

/// Gives a ring that was lost its recent routing back: live stores commit a snapshot of it with their offsets. Must run before this one
/// commits, or owns its partition.
pub async fn restore(deps: &ReplicaDeps, partition: &TopicPartition) -> Result<(), BoxError> {
    let mut backoff = Retrier::new(deps.partition);
    for attempt in 1..=ATTEMPTS {
        match newest_snapshot(deps).await {
            Ok(Some(snapshot)) => deps.rings.restore(snapshot).await?,
            Ok(None) => {}
            Err(error) if error.is_retryable() && attempt < ATTEMPTS => {
                backoff.failed(READ, &error).await;
                continue;
            }
            Err(error) => tracing::warn!(
                group = deps.group,
                %error,
                "failed to {READ}; if the ring was lost, spans that are sent again may count twice"
            ),
        }
        break;
    }
    report_empty_log(deps, partition).await;
    Ok(())
}

async fn newest_snapshot(deps: &ReplicaDeps) -> Result<Option<RoutingSnapshot>, Error> {
    let commits = deps.kafka.commits(&deps.group).await?;
    let snapshots = (commits.values()).filter_map(|own| RoutingSnapshot::parse(&own.metadata));
    Ok(snapshots.max_by_key(|snapshot| snapshot.taken))
}

/// While the partition is yet to become active, tells the ring whether the topic has ever had a record.
pub async fn report_empty_log(deps: &ReplicaDeps, partition: &TopicPartition) {
    let state = deps.rings.partitions().state(deps.partition);
    let is_empty = matches!(state, None | Some(PartitionState::Pending)) && {
        let all: Vec<u32> = (0..partition.topic.partitions).collect();
        let ends = deps.kafka.ends_of_available(&all).await;
        ends.is_ok_and(|ends| all.iter().all(|one| ends.get(one) == Some(&0)))
    };
    deps.rings.set_log_is_empty(is_empty);
}
