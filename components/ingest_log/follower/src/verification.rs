//! Whether the records that a follower has returned are still those of the partition's leader.
//!
//! A consumer that waits for a broker which hangs notices no truncation. So a query has the leader asked over another connection.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join;
use tokio::sync::{Mutex, Notify};
use vivace_boxed::boxed;
use vivace_kafka::{Kafka, PartitionEnd};
use vivace_shards::time::{Instant, sleep, timeout};

use crate::continuity::TopicPartition;

/// The leader's answer holds for queries that arrive within this time. It is less than a new leader needs to be elected, be found by a
/// producer and acknowledge a write.
const LEADER_LEASE: Duration = Duration::from_millis(50);
/// The same for the topic's id, and for a topic to be deleted, created and filled again.
const TOPIC_LEASE: Duration = Duration::from_secs(1);
/// Any broker may get the request for the topic's id, also one that hangs. After this time the leader's answer is enough.
const TOPIC_WAIT: Duration = Duration::from_millis(250);

/// The state of one follower, for those who answer queries from its records. Clones share it.
#[derive(Clone)]
pub struct Verification(Rc<Shared>);

struct Shared {
    kafka: Kafka,
    partition: u32,
    consumed: Cell<Consumed>,
    /// From the first sign that the log may have changed until the follower has verified it.
    in_doubt: Cell<bool>,
    /// The leader's answer that the follower has to restart for.
    mismatch: Cell<Option<PartitionEnd>>,
    has_mismatch: Notify,
    /// The leader epoch that the follower has last restarted for, without finding a divergence.
    verified_epoch: Cell<Option<i32>>,
    /// When the last request was sent whose answer matched.
    leader_asked: Cell<Option<Instant>>,
    topic_asked: Cell<Option<Instant>>,
    /// Concurrent queries share a request.
    asking: Mutex<()>,
}

/// What the follower has returned.
#[derive(Clone, Copy)]
struct Consumed {
    topic_key: u64,
    next: u64,
    /// Of the newest record.
    leader_epoch: Option<i32>,
}

impl Verification {
    pub(crate) fn new(partition: &TopicPartition, next: u64) -> Self {
        Self(Rc::new(Shared {
            kafka: partition.kafka.clone(),
            partition: partition.number,
            consumed: Cell::new(Consumed {
                topic_key: partition.topic.key,
                next,
                leader_epoch: None,
            }),
            in_doubt: Cell::new(true),
            mismatch: Cell::default(),
            has_mismatch: Notify::new(),
            verified_epoch: Cell::default(),
            leader_asked: Cell::default(),
            topic_asked: Cell::default(),
            asking: Mutex::default(),
        }))
    }

    /// Whether Kafka had the returned records under the same offsets when a query arrived. False may become true a moment later. Takes as long
    /// as Kafka does; the future may be dropped.
    #[boxed]
    pub async fn is_current(&self, arrived: Instant) -> bool {
        let shared = &*self.0;
        let is_fresh = |asked: &Cell<Option<Instant>>, lease| {
            asked.get().is_some_and(|asked| asked + lease >= arrived)
        };
        if self.is_in_doubt() || is_fresh(&shared.leader_asked, LEADER_LEASE) {
            return !self.is_in_doubt();
        }
        let _asking = shared.asking.lock().await;
        if !self.is_in_doubt() && !is_fresh(&shared.leader_asked, LEADER_LEASE) {
            self.ask(!is_fresh(&shared.topic_asked, TOPIC_LEASE)).await;
        }
        !self.is_in_doubt() && is_fresh(&shared.leader_asked, LEADER_LEASE)
    }

    async fn ask(&self, with_topic: bool) {
        let shared = &*self.0;
        let (asked, consumed) = (Instant::now(), shared.consumed.get());
        let is_same_topic = async {
            !with_topic
                || !matches!(timeout(TOPIC_WAIT, shared.kafka.topic()).await, Ok(Ok(topic)) if topic.key != consumed.topic_key)
        };
        let partitions = [shared.partition];
        let (ends, is_same_topic) =
            join(shared.kafka.leader_ends(&partitions), is_same_topic).await;
        let Some(end) = ends
            .ok()
            .and_then(|mut ends| ends.remove(&shared.partition))
        else {
            return sleep(LEADER_LEASE).await;
        };
        // A log loses records only when its leader epoch changes, or when its only broker restarts.
        let epochs = [None, consumed.leader_epoch, shared.verified_epoch.get()];
        if is_same_topic && end.offset >= consumed.next && epochs.contains(&end.leader_epoch) {
            shared.leader_asked.set(Some(asked));
            if with_topic {
                shared.topic_asked.set(Some(asked));
            }
        } else {
            shared.mismatch.set(Some(end));
            shared.has_mismatch.notify_one();
        }
    }

    fn is_in_doubt(&self) -> bool {
        self.0.in_doubt.get() || self.0.mismatch.get().is_some()
    }

    pub(crate) fn set_in_doubt(&self, in_doubt: bool) {
        self.0.in_doubt.set(in_doubt);
    }

    pub(crate) fn set_consumed(&self, topic_key: u64, next: u64, leader_epoch: Option<i32>) {
        self.0.consumed.set(Consumed {
            topic_key,
            next,
            leader_epoch,
        });
    }

    /// Resolves when the follower has to drop what it has fetched, and verify the log. It is in doubt until then.
    pub(crate) async fn mismatch(&self) -> PartitionEnd {
        loop {
            if let Some(end) = self.0.mismatch.take() {
                self.set_in_doubt(true);
                return end;
            }
            self.0.has_mismatch.notified().await;
        }
    }

    /// The log was found unchanged after the leader had given this answer.
    pub(crate) fn verified_after(&self, mismatch: PartitionEnd) {
        self.0.verified_epoch.set(mismatch.leader_epoch);
    }
}
