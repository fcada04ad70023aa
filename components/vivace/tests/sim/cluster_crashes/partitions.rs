//! Clients send requests again while the active partitions change: each span stays in one partition, and counts once.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use vivace_shards::BoxError;
use vivace_shards::http::client::{Client, Version};
use vivace_testkit::seeds;

use super::{QUIET, START, log_if_replayed};
use crate::cluster_world::{Cluster, Member, Size};
use crate::common::Result;

const A_WHILE: Duration = Duration::from_secs(30);
/// The members of partition 1, and the HTTP port of its first live store.
const SECOND: [&str; 3] = [
    "live-store-zone-a-1",
    "live-store-zone-b-1",
    "block-builder-1",
];
const LIVE_STORE: u16 = 10_040;

fn is_second(member: &Member) -> bool {
    SECOND.contains(&member.name.as_str())
}

fn start(cluster: &Cluster, second: bool) {
    let members = cluster.members.iter();
    (members.filter(|one| is_second(one) == second)).for_each(|one| cluster.start(one));
}

fn load(cluster: &Cluster) -> Result {
    cluster.under_load(|| cluster.go_on(A_WHILE))
}

/// Runs `steps` on a cluster with two Kafka partitions, of which `active` have spans.
fn sequence(active: u32, steps: impl Fn(&Cluster) -> Result) -> Result {
    log_if_replayed();
    for seed in seeds(1) {
        let size = Size {
            partitions: 2,
            shards: 1,
        };
        let cluster = Cluster::new(seed, size);
        // In the default folder a marker would be on the real disk for good.
        let markers = tempfile::tempdir()?;
        let folder = format!("shutdown_marker_dir: {}", markers.path().display());
        cluster.configure("shutdown_marker_dir: /simulated", &folder);
        cluster.requests().repeat_often();
        start(&cluster, false);
        if active == 2 {
            start(&cluster, true);
        }
        cluster.go_on(START)?;
        load(&cluster)?;
        let checked = steps(&cluster).and_then(|()| {
            no_span_is_in_two_partitions(&cluster)?;
            cluster.verify()?;
            cluster.go_on(QUIET)?;
            cluster.is_in_blocks()?;
            cluster.verify()
        });
        checked.map_err(|error| format!("VIVACE_SIM_SEED={seed}: {error}"))?;
    }
    Ok(())
}

/// Metrics generators and block builders deduplicate within a partition only.
fn no_span_is_in_two_partitions(cluster: &Cluster) -> Result {
    let mut partitions = BTreeMap::new();
    for partition in 0..cluster.partitions() {
        assert!(cluster.end(partition) > 0, "{partition} has no spans");
        for record in cluster.topic.records(partition) {
            let (_, batch) = vivace_protocol::record::decode(record.value)?;
            for span in batch.view().spans() {
                let first = partitions.entry(span.span_id().0).or_insert(partition);
                if *first != partition {
                    return Err(format!("a span is in partitions {first} and {partition}").into());
                }
            }
        }
    }
    Ok(())
}

/// Ends all members, and with them the ring.
fn lose_ring(cluster: &Cluster) -> Result {
    cluster.members.iter().for_each(|one| cluster.kill(one));
    restart(cluster)
}

/// With an empty ring. Partition 1 returns later than the other.
fn restart(cluster: &Cluster) -> Result {
    cluster.configure("{store: inmemory}", "{store: inmemory, prefix: anew/}");
    start(cluster, false);
    load(cluster)?;
    start(cluster, true);
    load(cluster)
}

fn post(cluster: &Cluster, path: &'static str, status: u16) -> Result {
    let operator = cluster.sim.add_process("operator", 1);
    let posting = cluster.client(operator, move || async move {
        let client = Client::connect(([127, 0, 0, 1], LIVE_STORE).into(), Version::Http1).await?;
        let answer = client.send(Request::post(path).body(Bytes::new())?).await?;
        match answer.status() == status {
            true => Ok(()),
            false => Err(BoxError::from(format!("{path}: {answer:?}"))),
        }
    });
    cluster.wait_for(operator, &posting)
}

#[test]
fn a_partition_is_added() -> Result {
    sequence(1, |cluster| {
        start(cluster, true);
        load(cluster)?;
        load(cluster)
    })
}

#[test]
fn the_ring_forms_anew() -> Result {
    sequence(2, lose_ring)
}

/// As after an earlier release. It also shows that the clients of these tests do send duplicates across a change.
#[test]
fn without_a_snapshot_duplicates_reach_another_partition() {
    let outcome = sequence(2, |cluster| {
        cluster.members.iter().for_each(|one| cluster.kill(one));
        cluster.go_on(Duration::from_secs(1))?;
        cluster.topic.expire_group("live-store-zone-a");
        cluster.topic.expire_group("live-store-zone-b");
        // A query may count such a duplicate meanwhile, which ends the load.
        let restarted = restart(cluster);
        no_span_is_in_two_partitions(cluster).and(restarted)
    });
    let error = outcome.unwrap_err().to_string();
    assert!(error.contains("a span is in partitions 0 and 1"), "{error}");
}

#[test]
fn the_ring_forms_anew_just_after_a_partition_was_added() -> Result {
    sequence(1, |cluster| {
        start(cluster, true);
        load(cluster)?;
        lose_ring(cluster)
    })
}

/// Nothing would read partition 1. Its spans are refused while it may return, and then go to the other.
#[test]
fn the_ring_forms_anew_with_fewer_partitions() -> Result {
    sequence(2, |cluster| {
        cluster.forget_requests()?;
        cluster.members.iter().for_each(|one| cluster.kill(one));
        cluster.configure("{store: inmemory}", "{store: inmemory, prefix: anew/}");
        start(cluster, false);
        cluster.requests().never_repeats = true;
        let (end, mut since_restart) = (cluster.end(1), Duration::ZERO);
        for (pause, is_refused) in [(START, true), (2 * A_WHILE, false)] {
            cluster.go_on(pause)?;
            since_restart += pause;
            cluster.requests().age = since_restart + START;
            let before = cluster.unacknowledged_spans();
            cluster.fill(0, cluster.end(0) + 15)?;
            assert_eq!(cluster.unacknowledged_spans() > before, is_refused);
            assert_eq!(cluster.end(1), end);
        }
        Ok(())
    })
}

#[test]
fn a_partition_is_removed() -> Result {
    sequence(2, |cluster| {
        post(cluster, "/live-store/prepare-partition-downscale", 200)?;
        load(cluster)?;
        post(cluster, "/live-store/prepare-downscale", 409)?;
        cluster.go_on(QUIET)?;
        post(cluster, "/live-store/prepare-downscale", 204)?;
        // Spans from the time when it was active, and its live stores still own it.
        let end = cluster.end(1);
        cluster.forget_requests()?;
        cluster.requests().age = QUIET + 4 * A_WHILE;
        load(cluster)?;
        assert_eq!(cluster.end(1), end);
        Ok(())
    })
}

#[test]
fn writes_go_on_if_kafka_loses_an_inactive_partition() -> Result {
    sequence(2, |cluster| {
        post(cluster, "/live-store/prepare-partition-downscale", 200)?;
        cluster.forget_requests()?;
        let (before, back) = (cluster.unacknowledged_spans(), cluster.sim.now() + A_WHILE);
        cluster.topic.lose_leader(1, back);
        cluster.requests().age = 2 * QUIET;
        cluster.requests().never_repeats = true;
        cluster.fill(0, cluster.end(0) + 10)?;
        assert_eq!(cluster.unacknowledged_spans(), before);
        cluster.go_on(back - cluster.sim.now())
    })
}
