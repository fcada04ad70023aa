//! What the partition ring needs from Kafka, so that a duplicate reaches the partition of its original.

use std::collections::BTreeMap;
use std::time::Duration;

use vivace_follower::{Retrier, TopicPartition};
use vivace_kafka::Error;
use vivace_ring::{PartitionState, RoutingSnapshot};
use vivace_shards::BoxError;
use vivace_shards::metrics::gauge;
use vivace_shards::time::sleep;

use super::replica::ReplicaDeps;

/// Attempts to read the snapshots. A live store starts without them rather than not at all.
const ATTEMPTS: usize = 3;
const READ: &str = "read the last state of the partition ring from the live stores' consumer group";

/// Between two looks at the partitions that the ring lacks.
const OUTSIDE_RING_CHECK: Duration = Duration::from_secs(60);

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

/// Reports the partitions that get records although this live store's ring lacks them: a second ring, or a Tempo, writes to the topic.
/// Writes go on all the same, since refusing them would lose spans to save duplicates.
pub async fn report_writes_outside_ring(deps: ReplicaDeps, partitions: u32) {
    let reported = gauge(
        "vivace_live_store_partitions_written_outside_ring",
        "Kafka partitions that got records in the last minute although this live store's ring lacks them.",
    );
    let mut earlier_ends = BTreeMap::new();
    loop {
        sleep(OUTSIDE_RING_CHECK).await;
        let ring = deps.rings.partitions();
        let outside = Vec::from_iter((0..partitions).filter(|one| ring.state(*one).is_none()));
        let ends = match outside.is_empty() {
            true => BTreeMap::new(),
            false => deps
                .kafka
                .ends_of_available(&outside)
                .await
                .unwrap_or_default(),
        };
        let has_grown = |partition: &u32| {
            earlier_ends
                .get(partition)
                .is_some_and(|end| *end < ends[partition])
        };
        let grown = Vec::from_iter(ends.keys().copied().filter(has_grown));
        if !grown.is_empty() && reported.get() == 0 {
            tracing::warn!(
                partitions = ?grown,
                "Kafka partitions that this ring lacks get records: check that all hosts have joined one ring; until then, retried exports can count twice"
            );
        }
        reported.set(grown.len() as i64);
        earlier_ends = ends;
    }
}
