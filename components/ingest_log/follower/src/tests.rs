//! Followers of a simulated topic that loses and forgets records as Kafka does.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, select};
use vivace_kafka::sim::SimTopic;
use vivace_kafka::{Kafka, TopicMetadata};
use vivace_shards::BoxError;
use vivace_shards::sim::Sim;
use vivace_shards::time::{Instant, sleep, timeout};

use crate::*;

const QUIET: Duration = Duration::from_secs(30);

struct World {
    topic: SimTopic,
    kafka: Kafka,
}

impl World {
    async fn write(&self, values: &str) {
        for value in values.bytes() {
            let record = vec![Bytes::from(vec![value])];
            while self.kafka.produce(0, "t", record.clone()).await.is_err() {}
        }
    }

    async fn follower(&self, next: u64, consumed: Checkpoints) -> Follower {
        let partition = TopicPartition {
            kafka: self.kafka.clone(),
            topic: self.kafka.open().await.unwrap(),
            number: 0,
        };
        Follower::new("test", partition, next, consumed, Rc::new(|_| {}))
    }
}

/// What comes until nothing does: the values of records, `_` for deleted ones and `!` for a divergence, after which it rewinds.
async fn drain(follower: &mut Follower) -> String {
    let mut seen = String::new();
    while let Ok(event) = timeout(QUIET, follower.next()).await {
        match event {
            FollowerEvent::Records(records) => {
                seen.extend(records.iter().map(|one| one.value[0] as char))
            }
            FollowerEvent::Gone => seen.push('_'),
            FollowerEvent::Diverged(divergence) => {
                seen.push('!');
                follower.rewind(divergence);
            }
            FollowerEvent::Closed => break,
        }
    }
    seen
}

fn worlds(test: impl AsyncFn(World) + Copy + 'static) {
    for seed in vivace_testkit::seeds(50) {
        let run = Sim::new(seed).run(move || async move {
            let topic = SimTopic::new(1);
            let kafka = Kafka::simulated(topic.clone());
            test(World { topic, kafka }).await;
            Ok::<_, BoxError>(())
        });
        run.unwrap();
    }
}

#[test]
fn the_end_of_a_deposed_leader_is_no_truncation() {
    worlds(async |world: World| {
        world.topic.replicate();
        world.write("ab").await;
        // Another client than the one that writes, which follows the new leader at once.
        let kafka = Kafka::simulated(world.topic.clone());
        let (topic, number) = (kafka.open().await.unwrap(), 0);
        kafka.watch_leaders(&[number]);
        sleep(QUIET).await;
        world.topic.depose_leader();
        world.write("c").await;
        let partition = TopicPartition {
            kafka,
            topic,
            number,
        };
        let divergence = partition.divergence(3, &Checkpoints::default()).await;
        assert_eq!(divergence.unwrap(), None);
    });
}

#[test]
fn gaps_are_passed_also_at_the_end() {
    worlds(async |world: World| {
        world.write("ab").await;
        world.topic.add_gap(0, 3);
        world.write("c").await;
        world.topic.add_gap(0, 1);
        let mut follower = world.follower(0, Checkpoints::default()).await;
        assert_eq!(drain(&mut follower).await, "abc");
        assert_eq!(follower.next_offset(), 7);
    });
}

#[test]
fn deleted_records_are_told() {
    worlds(async |world: World| {
        world.write("abcd").await;
        world.topic.delete_before(0, 3);
        let mut follower = world.follower(1, Checkpoints::default()).await;
        assert_eq!(drain(&mut follower).await, "_d");
    });
}

#[test]
fn after_a_truncation_each_new_record_comes_once_however_far_the_log_has_grown() {
    worlds(async |world: World| {
        let mut follower = world.follower(0, Checkpoints::default()).await;
        world.write("abcde").await;
        assert_eq!(drain(&mut follower).await, "abcde");
        world.topic.truncate(0, 3);
        world.write("x").await;
        assert_eq!(drain(&mut follower).await, "!x");
        world.topic.truncate(0, 2);
        world.write("mnopq").await;
        assert_eq!(drain(&mut follower).await, "!mnopq");
    });
}

#[test]
fn a_recreated_topic_is_read_from_its_start_with_and_without_ids() {
    worlds(async |world: World| {
        if vivace_shards::rand::below(2) == 0 {
            world.topic.hide_topic_id();
        }
        let mut follower = world.follower(0, Checkpoints::default()).await;
        world.write("abc").await;
        assert_eq!(drain(&mut follower).await, "abc");
        world.topic.replace();
        world.write("vwxyz").await;
        assert_eq!(drain(&mut follower).await, "!vwxyz");
    });
}

#[test]
fn checkpoints_of_an_earlier_process_tell_another_log() {
    worlds(async |world: World| {
        world.write("abc").await;
        let consumed = Some(Checkpoint::of(&world.topic.records(0)[2]));
        world.write("d").await;
        let mut follower = world.follower(3, consumed.into()).await;
        assert_eq!(drain(&mut follower).await, "d");
        world.topic.truncate(0, 2);
        world.write("xy").await;
        let mut follower = world.follower(3, consumed.into()).await;
        let FollowerEvent::Diverged(divergence) = follower.next().await else {
            panic!("the truncation went unnoticed");
        };
        assert_eq!(divergence, Divergence::Truncated { resume: 0, end: 4 });
    });
}

#[test]
fn retriable_errors_are_waited_out_and_a_deleted_topic_is_created() {
    worlds(async |world: World| {
        world.write("abc").await;
        let mut follower = world.follower(0, Checkpoints::default()).await;
        world.topic.fail_requests(3);
        let mut seen = drain(&mut follower).await;
        world.topic.fail_requests(0);
        seen += &drain(&mut follower).await;
        assert_eq!(seen, "abc");
        world.topic.delete();
        assert_eq!(drain(&mut follower).await, "!");
        world.write("x").await;
        assert_eq!(drain(&mut follower).await, "x");
    });
}

#[test]
fn a_topic_that_gets_an_id_is_read_again_only_if_its_records_differ() {
    worlds(async |world: World| {
        world.write("abc").await;
        let consumed: Checkpoints = Some(Checkpoint::of(&world.topic.records(0)[2])).into();
        let without_id = TopicPartition {
            kafka: world.kafka.clone(),
            topic: TopicMetadata {
                id: 0,
                key: 0,
                partitions: 1,
            },
            number: 0,
        };
        let follower = || {
            Follower::new(
                "test",
                without_id.clone(),
                3,
                consumed.clone(),
                Rc::new(|_| {}),
            )
        };
        world.write("d").await;
        assert!(without_id.continues(&consumed).await.unwrap());
        assert_eq!(drain(&mut follower()).await, "!d");
        world.topic.replace();
        world.write("wxyz").await;
        assert!(!without_id.continues(&consumed).await.unwrap());
        let mut follower = follower();
        assert_eq!(drain(&mut follower).await, "!!");
        world.write("e").await;
        assert_eq!(drain(&mut follower).await, "e");
    });
}

#[test]
fn a_cursor_goes_back_with_the_log_and_knows_the_new_topic() {
    worlds(async |world: World| {
        let follower = world.follower(0, Checkpoints::default()).await;
        let before = world.kafka.topic().await.unwrap();
        let topic = Rc::new(Cell::new(before));
        let mut cursor = Cursor::kafka(follower, 0, Rc::clone(&topic));
        let mut offsets = async || {
            sleep(QUIET).await;
            let mut offsets = Vec::new();
            while let Some((offset, _)) = cursor.next().await.unwrap() {
                offsets.push(offset);
            }
            (offsets, cursor.next_offset())
        };
        world.write("ab").await;
        world.topic.add_gap(0, 1);
        assert_eq!(offsets().await, (vec![0, 1], 3));
        world.topic.replace();
        world.write("x").await;
        assert_eq!(offsets().await, (vec![0], 1));
        assert_ne!(topic.get(), before);
    });
}

/// Whether a query is answered within a live store's patience, while the follower goes on.
async fn is_current(follower: &mut Follower) -> bool {
    let (verification, arrived) = (follower.verification(), Instant::now());
    let query = async {
        while !verification.is_current(arrived).await {
            sleep(Duration::from_millis(2)).await;
        }
    };
    let follow = async { while !matches!(follower.next().await, FollowerEvent::Diverged(_)) {} };
    let both = select(Box::pin(query), Box::pin(follow));
    let first = timeout(Duration::from_secs(2), both).await;
    matches!(first, Ok(Either::Left(_)))
}

#[test]
fn a_query_finds_the_loss_that_a_stalled_consumer_has_not_noticed() {
    for (is_recreated, again) in [(false, "x"), (false, "xy"), (true, "x"), (true, "wxyz")] {
        worlds(async move |world: World| {
            world.write("abcd").await;
            let mut follower = world.follower(0, Checkpoints::default()).await;
            assert_eq!(drain(&mut follower).await, "abcd");
            assert!(is_current(&mut follower).await);
            world.topic.stall_readers(Instant::now() + 10 * QUIET);
            match is_recreated {
                true => world.topic.replace(),
                false => world.topic.truncate(0, 2),
            }
            world.write(again).await;
            assert_eq!(drain(&mut follower).await, "");
            assert!(!is_current(&mut follower).await, "{again}");
        });
    }
}

#[test]
fn a_new_leader_with_the_same_log_delays_one_query() {
    worlds(async |world: World| {
        world.write("ab").await;
        let mut follower = world.follower(0, Checkpoints::default()).await;
        assert_eq!(drain(&mut follower).await, "ab");
        world.topic.lose_leader(0, Instant::now());
        assert!(is_current(&mut follower).await);
        sleep(QUIET).await;
        assert!(follower.verification().is_current(Instant::now()).await);
        world.write("c").await;
        assert_eq!(drain(&mut follower).await, "c");
    });
}
