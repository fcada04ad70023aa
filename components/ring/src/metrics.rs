//! The rings as metrics.

use prometheus::IntGauge;
use vivace_shards::metrics::{gauge, gauge_vec};

use crate::desc::{InstanceState, PartitionState};
use crate::instances::Instances;
use crate::partition_ring::PartitionRing;

/// The gossip cluster as this member sees it.
pub struct GossipMetrics {
    pub members: IntGauge,
    pub health_score: IntGauge,
}

impl GossipMetrics {
    pub fn register() -> Self {
        Self {
            members: gauge(
                "tempo_memberlist_client_cluster_members_count",
                "Members of the gossip cluster.",
            ),
            health_score: gauge(
                "tempo_memberlist_client_cluster_node_health_score",
                "Members that are suspected after a failed probe. 0 is healthy.",
            ),
        }
    }
}

pub fn gossip_keys(count: usize) {
    let keys = gauge(
        "tempo_memberlist_client_kv_store_count",
        "Keys in the gossiped key-value store.",
    );
    keys.set(count as i64);
}

pub fn clock_skew(seconds: i64) {
    let skew = gauge(
        "vivace_clock_skew_seconds",
        "How far this host's clock is ahead of the live stores' heartbeats: the median, including their delay in the ring.",
    );
    skew.set(seconds);
}

pub fn stale_ring(is_stale: bool) {
    let stale = gauge(
        "vivace_ring_stale",
        "1 while most live stores' heartbeats have not changed for half of the heartbeat timeout. Queries then also ask live stores that seem unhealthy.",
    );
    stale.set(is_stale.into());
}

pub fn partitions(ring: &PartitionRing) {
    let counts = gauge_vec(
        "tempo_partition_ring_partitions",
        "Partitions, by state.",
        &["name", "state"],
    );
    let states = [
        PartitionState::Active,
        PartitionState::Inactive,
        PartitionState::Pending,
    ];
    for state in states {
        let of_state = ring
            .partitions()
            .filter(|(_, partition)| partition.state == state);
        counts
            .with_label_values(&["livestore-partitions", state.name()])
            .set(of_state.count() as i64);
    }
}

/// Instances without a sign of life count as unhealthy only.
pub fn instances(ring: &str, instances: &Instances, now: i64) {
    let counts = gauge_vec(
        "tempo_ring_members",
        "Members of a ring, by state.",
        &["name", "state"],
    );
    let (alive, lost): (Vec<_>, Vec<_>) = instances
        .iter()
        .partition(|instance| instances.is_alive(instance, now));
    let states = [
        InstanceState::Active,
        InstanceState::Joining,
        InstanceState::Leaving,
        InstanceState::Pending,
    ];
    let of_state = states.map(|state| {
        let of_state = alive.iter().filter(|instance| instance.state == state);
        (state.name(), of_state.count())
    });
    for (state, count) in of_state.into_iter().chain([("Unhealthy", lost.len())]) {
        counts.with_label_values(&[ring, state]).set(count as i64);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::desc::{Instance, PartitionRingDesc, RingDesc};
    use crate::lifecycle;

    #[test]
    fn counts_by_state() {
        if vivace_testkit::child::ran_in_own_process() {
            return;
        }
        let mut ring = PartitionRingDesc::default();
        lifecycle::create(&mut ring, 0, &[], 1);
        lifecycle::create(&mut ring, 1, &[], 1);
        lifecycle::change(&mut ring, 1, PartitionState::Inactive, 1).unwrap();
        partitions(&PartitionRing::new(ring, None));

        let timeout = Duration::from_secs(60);
        let mut ring = RingDesc::default();
        for (id, heartbeat) in [("a", 10), ("b", 100), ("c", 100)] {
            lifecycle::beat(&mut ring, &Instance::new(id, id, ""), timeout, heartbeat);
        }
        instances(
            "live-store",
            &Instances::default().updated(ring, timeout, 100),
            100,
        );

        let text = vivace_shards::metrics::render();
        for line in [
            "tempo_partition_ring_partitions{name=\"livestore-partitions\",state=\"Active\"} 0",
            "tempo_partition_ring_partitions{name=\"livestore-partitions\",state=\"Inactive\"} 1",
            "tempo_partition_ring_partitions{name=\"livestore-partitions\",state=\"Pending\"} 1",
            "tempo_ring_members{name=\"live-store\",state=\"ACTIVE\"} 2",
            "tempo_ring_members{name=\"live-store\",state=\"Unhealthy\"} 1",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} in {text}");
        }
    }
}
