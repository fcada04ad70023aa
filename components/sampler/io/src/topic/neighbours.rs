//! Follows the decision logs of the partitions that share traces with those of this shard, after `adaptive_traces.partitions` has changed.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use vivace_follower::{self as follower, Retrier};
use vivace_kafka::{Kafka, KafkaRecord};
use vivace_sampler::{Adopted, Step};
use vivace_shards::BoxError;
use vivace_shards::time::{sleep, timeout};

use super::decisions::{index_start, read};
use crate::counts::{neighbours, partitions_of};
use crate::limits::{FETCH_PATIENCE, KAFKA_PATIENCE, NEIGHBOURS_INTERVAL, WAITING_ADOPTIONS};
use crate::node::Context;
use crate::session::Partition;

/// What a partition's session has yet to adopt.
#[derive(Default)]
pub struct Adoptions {
    /// By neighbour: the next offset of its decision log.
    next: RefCell<BTreeMap<u32, u64>>,
    waiting: RefCell<VecDeque<Adopted>>,
    traces: Cell<usize>,
    /// The logs have not been read since the start. Until then nothing is decided or forgotten.
    pub is_awaited: Cell<bool>,
}

impl Adoptions {
    pub fn pop(&self) -> Option<Adopted> {
        let adopted = self.waiting.borrow_mut().pop_front()?;
        self.traces.update(|all| all - adopted.traces());
        Some(adopted)
    }

    fn is_full(&self) -> bool {
        self.traces.get() >= WAITING_ADOPTIONS
    }

    fn push(&self, adopted: Adopted) {
        self.traces.update(|all| all + adopted.traces());
        self.waiting.borrow_mut().push_back(adopted);
    }
}

/// `kafka`: the decision topic.
pub async fn follow(context: &Context, kafka: &Kafka) {
    let mut retrier = Retrier::new(0);
    loop {
        sleep(NEIGHBOURS_INTERVAL).await;
        let partitions: Vec<_> = context.partitions.borrow().values().cloned().collect();
        let outcome = round(context, kafka, &context.shared.counts(), &partitions).await;
        // What comes later brings its traces back, so a log that cannot be read holds nothing up.
        for partition in partitions {
            partition.adoptions.is_awaited.set(false);
        }
        match outcome {
            Ok(()) => retrier.reset(),
            Err(error) => {
                let what = "read the decisions of other partitions";
                retrier.failed(what, &error).await;
            }
        }
    }
}

/// Reads each log up to its end, once for all partitions that need it.
async fn round(
    context: &Context,
    kafka: &Kafka,
    counts: &[u32],
    partitions: &[Rc<Partition>],
) -> Result<(), BoxError> {
    let mut readers: BTreeMap<u32, Vec<&Partition>> = BTreeMap::new();
    for partition in partitions.iter().filter(|one| !one.adoptions.is_full()) {
        for number in neighbours(counts, partition.recent.partition) {
            readers.entry(number).or_default().push(partition);
        }
    }
    if readers.is_empty() {
        return Ok(());
    }
    let numbers: Vec<u32> = readers.keys().copied().collect();
    let topic = timeout(KAFKA_PATIENCE, kafka.topic()).await??;
    let ends = timeout(FETCH_PATIENCE, kafka.ends_of_available(&numbers)).await??;
    let mut outcome = Ok(());
    for (number, readers) in readers {
        let has_news = |one: &&Partition| {
            let next = one.adoptions.next.borrow().get(&number).copied();
            (ends.get(&number)).is_some_and(|end| next.unwrap_or(0) != *end)
        };
        if readers.iter().any(has_news) {
            let kafka = kafka.clone();
            let log = follower::TopicPartition {
                kafka,
                topic,
                number,
            };
            let _permit = context.shared.neighbour_readers.acquire().await?;
            outcome = outcome.and(catch_up(&log, counts, &readers).await);
        }
    }
    outcome
}

async fn catch_up(
    log: &follower::TopicPartition,
    counts: &[u32],
    readers: &[&Partition],
) -> Result<(), BoxError> {
    let kept = log.range().await?;
    let next = |one: &Partition| one.adoptions.next.borrow().get(&log.number).copied();
    let set_next = |one: &Partition, offset| {
        one.adoptions.next.borrow_mut().insert(log.number, offset);
    };
    let mut from = kept.end;
    for &one in readers {
        let own = match next(one) {
            Some(own) if (kept.start..=kept.end).contains(&own) => own,
            // The partition has just started, or Kafka has lost records.
            _ => index_start(log, &kept).await?,
        };
        set_next(one, own);
        from = from.min(own);
    }
    // The partitions whose queue has run full. They go on in the next round.
    let mut full = BTreeSet::new();
    let each = |record: KafkaRecord| {
        // The log's own sampler reports a record that cannot be decoded.
        let step = Step::decode(&record.value).unwrap_or_default();
        for &one in readers {
            let own = one.recent.partition;
            if one.adoptions.is_full() {
                full.insert(own);
            }
            if full.contains(&own) || next(one) > Some(record.offset) {
                continue;
            }
            let is_shared =
                |tenant: &str, id| partitions_of(counts, tenant, id).any(|at| at == own);
            for adopted in Adopted::from_step(&step, is_shared) {
                one.adoptions.push(adopted);
            }
            set_next(one, record.offset + 1);
        }
        Ok(())
    };
    if from < kept.end {
        read(log, from..kept.end, each).await?;
    }
    for &one in readers {
        if !full.contains(&one.recent.partition) {
            set_next(one, kept.end);
        }
    }
    Ok(())
}
