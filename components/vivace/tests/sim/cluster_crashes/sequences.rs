//! The sequences that commits in the bucket exist for, one by one. `components/commits/model` has the same in every order of their steps.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use vivace_block::commit_names::{self, EntryName};
use vivace_block::keys::{self, BlockObject};
use vivace_block::{BlockMeta, id};
use vivace_storage::sim::{Effect, Fault, Faults, Operation};

use super::{QUIET, START, log_if_replayed, troubles};
use crate::bucket::TENANT;
use crate::cluster_world::{Cluster, Size};
use crate::common::Result;

const GROUP: &str = "block-builder";
const A_WHILE: Duration = Duration::from_secs(15);

/// Runs a sequence on a cluster that has spans in blocks, and finds each span once afterwards.
fn sequence(
    partitions: u32,
    has_topic_ids: bool,
    steps: impl FnOnce(&Cluster) -> Result,
) -> Result {
    log_if_replayed();
    let cluster = Cluster::new(
        5,
        Size {
            partitions,
            shards: 1,
        },
    );
    if !has_topic_ids {
        cluster.topic.hide_topic_id();
    }
    cluster.members.iter().for_each(|one| cluster.start(one));
    cluster.go_on(START)?;
    load(&cluster)?;
    cluster.go_on(START)?;
    assert!(cluster.committed(0) > 0);
    steps(&cluster)?;
    cluster.verify()?;
    cluster.go_on(QUIET)?;
    cluster.is_in_blocks()?;
    cluster.verify()
}

fn load(cluster: &Cluster) -> Result {
    cluster.under_load(|| cluster.go_on(A_WHILE))
}

fn without_builders(cluster: &Cluster, steps: impl FnOnce() -> Result) -> Result {
    cluster.named(GROUP).for_each(|one| cluster.kill(one));
    steps()?;
    cluster.named(GROUP).for_each(|one| cluster.start(one));
    load(cluster)
}

/// Results and commits.
fn entries(cluster: &Cluster) -> BTreeMap<String, Bytes> {
    let mut objects = cluster.bucket.objects();
    objects.retain(|key, _| key.starts_with(commit_names::PREFIX));
    objects
}

fn replace_entries(cluster: &Cluster, others: BTreeMap<String, Bytes>) {
    for key in entries(cluster).keys() {
        cluster.bucket.remove(key);
    }
    for (key, bytes) in others {
        cluster.bucket.insert(&key, bytes);
    }
}

/// Lets the builder write a result with its metas, and ends it before the commit.
fn crash_before_commit(cluster: &Cluster) -> Result<(BlockMeta, u64)> {
    cluster.bucket.inject(Fault {
        operation: Operation::Put,
        key: ".commit".to_owned(),
        effect: Effect::Refused,
        times: u64::MAX,
    });
    load(cluster)?;
    cluster.named(GROUP).for_each(|one| cluster.kill(one));
    cluster.bucket.heal();
    let mut results = entries(cluster)
        .into_iter()
        .filter(|(key, _)| key.ends_with(".result"));
    let (_, bytes) = results.next().ok_or("no result")?;
    let result: serde_json::Value = serde_json::from_slice(&bytes)?;
    let meta = BlockMeta::from_json(&serde_json::to_vec(&result["blocks"][0])?)?;
    let end = result["offset"].as_u64().ok_or("no offset")?;
    Ok((meta, end))
}

/// Copies a block to the id that earlier releases give a block of its section, with its meta under a name.
fn copy_as_earlier_release(cluster: &Cluster, meta: &BlockMeta, name: BlockObject) -> Result {
    let origin = meta.origin.ok_or("no origin")?;
    let block_id = id::deterministic(
        TENANT,
        origin.partition.into(),
        origin.first_offset,
        origin.log,
    );
    for (key, mut bytes) in cluster.bucket.objects() {
        if let Some((_, mut object)) =
            keys::parse_block_object(TENANT, &key).filter(|one| one.0 == meta.block_id)
        {
            if object == BlockObject::FreshMeta {
                object = name;
                bytes = BlockMeta {
                    block_id,
                    ..meta.clone()
                }
                .to_json();
            }
            cluster
                .bucket
                .insert(&keys::block_object(TENANT, block_id, object), bytes);
        }
    }
    Ok(())
}

fn remove_object(cluster: &Cluster, meta: &BlockMeta, object: BlockObject) {
    assert!(
        cluster
            .bucket
            .remove(&keys::block_object(TENANT, meta.block_id, object))
    );
}

#[test]
fn two_builders_of_a_partition_make_each_section_once() -> Result {
    sequence(1, true, |cluster| {
        cluster.under_load(|| troubles::twin(cluster))
    })
}

#[test]
fn an_upgrade_takes_over_the_block_of_a_planned_section() -> Result {
    sequence(1, true, |cluster| {
        let (meta, end) = crash_before_commit(cluster)?;
        without_builders(cluster, || {
            copy_as_earlier_release(cluster, &meta, BlockObject::FreshMeta)?;
            remove_object(cluster, &meta, BlockObject::FreshMeta);
            cluster.commit_as_earlier_release(GROUP, 0, cluster.committed(0))?;
            cluster.commit_as_earlier_release("block-builder-section", 0, end)?;
            replace_entries(cluster, BTreeMap::new());
            load(cluster)
        })
    })
}

#[test]
fn after_a_rollback_the_higher_commit_counts() -> Result {
    sequence(1, true, |cluster| {
        let before = entries(cluster);
        load(cluster)?;
        cluster.go_on(START)?;
        without_builders(cluster, || {
            cluster.commit_as_earlier_release(GROUP, 0, cluster.committed(0))?;
            replace_entries(cluster, before);
            load(cluster)
        })
    })
}

#[test]
fn a_result_that_a_rollback_has_overtaken_is_void() -> Result {
    sequence(1, true, |cluster| {
        let (meta, end) = crash_before_commit(cluster)?;
        copy_as_earlier_release(cluster, &meta, BlockObject::Meta)?;
        cluster.commit_as_earlier_release(GROUP, 0, end)?;
        cluster.named(GROUP).for_each(|one| cluster.start(one));
        cluster.go_on(A_WHILE)
    })
}

#[test]
fn a_result_whose_uploads_were_deleted_is_built_again() -> Result {
    sequence(1, true, |cluster| {
        let (meta, _) = crash_before_commit(cluster)?;
        without_builders(cluster, || {
            remove_object(cluster, &meta, BlockObject::FreshMeta);
            remove_object(cluster, &meta, BlockObject::Data);
            Ok(())
        })
    })
}

#[test]
fn a_log_that_is_truncated_below_the_commit_starts_a_generation() -> Result {
    sequence(1, true, |cluster| {
        without_builders(cluster, || {
            cluster.truncate(0, cluster.committed(0) / 2)?;
            cluster.under_load(|| cluster.go_on(3 * A_WHILE))
        })?;
        let names = entries(cluster)
            .into_keys()
            .filter_map(|key| EntryName::parse(&key));
        let newest = names.filter_map(|name| name.committed).max();
        assert_eq!(newest.map(|position| position.generation), Some(1));
        Ok(())
    })
}

#[test]
fn a_recreated_topic_without_ids_is_read_from_its_start_though_it_has_outgrown_the_commit() -> Result
{
    sequence(1, false, |cluster| {
        let committed = cluster.committed(0);
        without_builders(cluster, || {
            cluster.lose_topic(true)?;
            cluster.under_load(|| cluster.go_on(4 * A_WHILE))?;
            assert!(cluster.end(0) > committed);
            Ok(())
        })
    })
}

#[test]
fn commits_of_another_cluster_are_neither_used_nor_deleted() -> Result {
    sequence(1, true, |cluster| {
        let other = "vivace=00000000000000ab=00000=00000000000000009000=3=70000=0.commit";
        without_builders(cluster, || {
            cluster.bucket.insert(other, "{}");
            Ok(())
        })?;
        assert!(entries(cluster).contains_key(other));
        assert!(entries(cluster).len() <= 5, "{:?}", entries(cluster).keys());
        Ok(())
    })
}

#[test]
fn the_commit_of_a_partition_without_a_builder_is_copied_before_it_expires() -> Result {
    sequence(2, true, |cluster| {
        cluster.go_on(QUIET)?;
        let committed = cluster.committed(1);
        assert!(committed > 0);
        cluster.named(GROUP).for_each(|one| cluster.kill(one));
        cluster.commit_as_earlier_release(GROUP, 1, committed)?;
        replace_entries(cluster, BTreeMap::new());
        cluster
            .named("block-builder-0")
            .for_each(|one| cluster.start(one));
        cluster.go_on(2 * A_WHILE)?;
        cluster.topic.expire_group(GROUP);
        cluster.go_on(A_WHILE)?;
        cluster.verify()?;
        cluster
            .named("block-builder-1")
            .for_each(|one| cluster.start(one));
        Ok(())
    })
}

#[test]
fn without_any_commit_the_log_is_read_again_and_nothing_is_doubled() -> Result {
    sequence(1, true, |cluster| {
        cluster.go_on(QUIET)?;
        cluster.named(GROUP).for_each(|one| cluster.kill(one));
        load(cluster)?;
        cluster.topic.expire_group(GROUP);
        replace_entries(cluster, BTreeMap::new());
        cluster.named(GROUP).for_each(|one| cluster.start(one));
        cluster.go_on(A_WHILE)
    })
}

#[test]
fn kafka_acls_made_for_tempo_are_enough() -> Result {
    sequence(1, true, |cluster| {
        without_builders(cluster, || {
            cluster.topic.deny_group("block-builder-section");
            Ok(())
        })
    })
}

/// Lists of blocks are five minutes apart, as by default. The spans are in blocks, and nowhere else.
#[test]
fn spans_of_a_deleted_topic_are_never_hidden_by_an_old_list() -> Result {
    log_if_replayed();
    let cluster = Cluster::new(
        5,
        Size {
            partitions: 1,
            shards: 1,
        },
    );
    cluster.configure("blocklist_poll: 5s", "blocklist_poll: 5m");
    cluster.configure("complete_block_timeout: 90s", "complete_block_timeout: 20m");
    cluster.members.iter().for_each(|one| cluster.start(one));
    cluster.go_on(START)?;
    load(&cluster)?;
    cluster.go_on(START)?;
    cluster.lose_topic(true)?;
    cluster.go_on(Duration::from_secs(1))?;
    assert!(cluster.acknowledged_spans() > 0);
    cluster.verify()
}

/// The limit of live traces is below the load. An answer without them says so, and blocks have them all.
#[test]
fn spans_beyond_a_limit_are_partial_until_they_are_in_blocks() -> Result {
    log_if_replayed();
    let cluster = Cluster::new(
        5,
        Size {
            partitions: 1,
            shards: 1,
        },
    );
    cluster.configure("max_traces_per_user: 60", "max_traces_per_user: 2");
    cluster.configure("consume_cycle_duration: 3s", "consume_cycle_duration: 75s");
    cluster.members.iter().for_each(|one| cluster.start(one));
    cluster.go_on(START)?;
    cluster.under_load(|| {
        cluster.go_on(A_WHILE)?;
        // With their disks, which lack the spans.
        cluster
            .named("live-store")
            .for_each(|one| cluster.kill(one));
        cluster
            .named("live-store")
            .for_each(|one| cluster.start(one));
        cluster.go_on(A_WHILE)
    })?;
    let began = cluster.sim.now();
    cluster.verify()?;
    assert!(cluster.sim.now() - began > A_WHILE);
    cluster.go_on(QUIET)?;
    cluster.is_in_blocks()?;
    cluster.verify()
}

/// Other tests may share the process, and count a loss of their own.
fn records_lost() -> u64 {
    vivace_follower::records_lost(GROUP, 0).get()
}

#[test]
fn an_offset_that_is_set_forward_is_reported_as_a_loss() -> Result {
    log_if_replayed();
    // Also where the bucket has no commit of the topic yet.
    for is_new_topic in [false, true] {
        let cluster = Cluster::new(
            5,
            Size {
                partitions: 1,
                shards: 1,
            },
        );
        cluster.members.iter().for_each(|one| cluster.start(one));
        cluster.go_on(START)?;
        load(&cluster)?;
        cluster.go_on(START)?;
        cluster.named(GROUP).for_each(|one| cluster.kill(one));
        if is_new_topic {
            cluster.lose_topic(true)?;
        }
        let from = if is_new_topic {
            0
        } else {
            cluster.committed(0)
        };
        load(&cluster)?;
        assert!(cluster.end(0) > from + 3);
        cluster.commit_as_earlier_release(GROUP, 0, from + 3)?;
        let before = records_lost();
        cluster.named(GROUP).for_each(|one| cluster.start(one));
        cluster.go_on(START)?;
        assert!(records_lost() >= before + 3, "new topic: {is_new_topic}");
    }
    Ok(())
}

/// No other test has a third partition, so its counter is exact.
#[test]
fn skipped_records_count_once_though_adopting_the_offset_is_retried() -> Result {
    log_if_replayed();
    let cluster = Cluster::new(
        5,
        Size {
            partitions: 3,
            shards: 1,
        },
    );
    cluster.members.iter().for_each(|one| cluster.start(one));
    cluster.go_on(START)?;
    let builders = || cluster.named("block-builder-2");
    builders().for_each(|one| cluster.kill(one));
    let from = cluster.committed(2);
    while cluster.end(2) < from + 3 {
        load(&cluster)?;
    }
    cluster.commit_as_earlier_release(GROUP, 2, from + 3)?;
    cluster.bucket.inject(Fault {
        operation: Operation::Put,
        key: ".result".to_owned(),
        effect: Effect::Refused,
        times: u64::MAX,
    });
    builders().for_each(|one| cluster.start(one));
    cluster.go_on(2 * A_WHILE)?;
    cluster.bucket.heal();
    cluster.go_on(2 * A_WHILE)?;
    assert_eq!(cluster.committed(2), cluster.end(2));
    assert_eq!(vivace_follower::records_lost(GROUP, 2).get(), 3);
    Ok(())
}

/// A power loss takes the tails of the topic and of the group's offsets alike, so the mirror looks right.
#[test]
fn a_commit_that_the_group_has_lost_with_the_log_is_verified_by_readers() -> Result {
    sequence(1, true, |cluster| {
        let kept = cluster.committed(0) / 2;
        without_builders(cluster, || {
            cluster.truncate(0, kept)?;
            cluster.commit_as_earlier_release(GROUP, 0, kept)?;
            cluster.go_on(START)?;
            cluster.under_load(|| cluster.go_on(3 * A_WHILE))
        })
    })
}

/// The end offset is the commit of every list again, so the partition looks idle. Without a truncation it is, whoever is away.
#[test]
fn a_log_that_has_grown_back_to_its_commit_is_not_taken_for_idle() -> Result {
    for away in ["live-store-zone-a", "live-store"] {
        sequence(1, true, |cluster| {
            let end = cluster.end(0);
            assert_eq!(cluster.committed(0), end);
            cluster.named(away).for_each(|one| cluster.kill(one));
            assert!(cluster.search()?, "{away}");
            without_builders(cluster, || {
                cluster.truncate(0, end - 1)?;
                cluster.fill(0, end)?;
                assert!(!cluster.search()?, "{away}");
                cluster.named(away).for_each(|one| cluster.start(one));
                Ok(())
            })
        })?;
    }
    Ok(())
}

/// Live stores have all offsets that the query asks for, with the records that Kafka has lost.
#[test]
fn live_stores_do_not_answer_from_a_tail_that_they_have_yet_to_verify() -> Result {
    sequence(1, true, |cluster| {
        without_builders(cluster, || {
            let committed = cluster.committed(0);
            cluster.fill(0, committed + 3)?;
            assert!(cluster.search()?);
            cluster.truncate(0, committed)?;
            cluster.fill(0, committed + 1)?;
            cluster.search().map(drop)
        })
    })
}

/// Their consumers wait for the old leader, which hangs.
#[test]
fn live_stores_ask_the_leader_whether_their_tail_is_still_there() -> Result {
    for again in [1, 3] {
        sequence(1, true, |cluster| {
            without_builders(cluster, || {
                let committed = cluster.committed(0);
                cluster.fill(0, committed + 3)?;
                assert!(cluster.search()?);
                cluster.topic.stall_readers(cluster.sim.now() + A_WHILE);
                cluster.truncate(0, committed)?;
                cluster.go_on(Duration::from_secs(1))?;
                cluster.fill(0, committed + again)?;
                cluster.search().map(drop)
            })
        })?;
    }
    Ok(())
}

/// A builder commits a section after its successor has listed the blocks, and before that one begins to consume. A client sends a span of
/// that section again.
#[test]
fn a_builder_deduplicates_against_blocks_that_were_committed_while_it_started() -> Result {
    sequence(1, true, |cluster| {
        cluster.named(GROUP).for_each(|one| cluster.kill(one));
        cluster.start(&cluster.twin);
        cluster.go_on(START)?;
        cluster.configure("blocklist_poll: 5s", "blocklist_poll: 5m");
        cluster.configure("complete_block_timeout: 90s", "complete_block_timeout: 20m");
        cluster.bucket.inject(Fault {
            operation: Operation::Get,
            key: ".commit".to_owned(),
            effect: Effect::Refused,
            times: u64::MAX,
        });
        cluster.named(GROUP).for_each(|one| cluster.start(one));
        cluster.go_on(Duration::from_secs(1))?;
        cluster.fill(0, cluster.end(0) + 1)?;
        cluster.go_on(START)?;
        assert_eq!(cluster.committed(0), cluster.end(0));
        cluster.kill(&cluster.twin);
        cluster.bucket.heal();
        cluster.repeat_a_request();
        load(cluster)?;
        // A poll publishes the block of the twin.
        cluster.configure("blocklist_poll: 5m", "blocklist_poll: 5s");
        without_builders(cluster, || Ok(()))
    })
}

/// A client sends a request again whose spans only blocks have. The bucket is away for longer than a builder waits for one block.
#[test]
fn a_builder_deduplicates_after_an_outage_of_the_bucket() -> Result {
    sequence(1, true, |cluster| {
        for builder in cluster.named(GROUP) {
            cluster.kill(builder);
            cluster.start(builder);
        }
        cluster.go_on(START)?;
        cluster.bucket.set_faults(Faults {
            refused: 1_000_000,
            ..Faults::default()
        });
        cluster.repeat_a_request();
        cluster.under_load(|| cluster.go_on(4 * A_WHILE))?;
        cluster.bucket.heal();
        cluster.go_on(A_WHILE)
    })
}

/// One unreadable block does not stop the partition.
#[test]
fn a_builder_commits_though_it_cannot_read_a_block() -> Result {
    sequence(1, true, |cluster| {
        cluster.named(GROUP).for_each(|one| cluster.kill(one));
        cluster.bucket.inject(Fault {
            operation: Operation::Get,
            key: "bloom-".to_owned(),
            effect: Effect::Refused,
            times: u64::MAX,
        });
        cluster.fill(0, cluster.end(0) + 3)?;
        cluster.named(GROUP).for_each(|one| cluster.start(one));
        cluster.go_on(4 * A_WHILE)?;
        assert_eq!(cluster.committed(0), cluster.end(0));
        cluster.bucket.heal();
        Ok(())
    })
}
