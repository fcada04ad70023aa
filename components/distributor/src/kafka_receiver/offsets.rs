//! Looks up offsets. Every call blocks.

use std::collections::BTreeMap;

use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::KafkaResult;
use rdkafka::{Offset, TopicPartitionList};
use vivace_config::blocks::kafka_receiver::InitialOffset;

use crate::kafka_receiver::limits::REQUEST_TIMEOUT;
use crate::kafka_receiver::settings::Settings;

/// By topic and partition.
pub type Offsets = BTreeMap<(String, i32), i64>;

/// Where newly assigned partitions are read from.
#[derive(Default)]
pub struct Starts {
    pub committed: Offsets,
    /// Of those without a commit. These are committed at once: else `latest` would move on after a crash or a rebalance.
    pub initial: Offsets,
}

pub fn starts<C: ConsumerContext>(
    client: &BaseConsumer<C>,
    assigned: &TopicPartitionList,
    settings: &Settings,
) -> KafkaResult<Starts> {
    if assigned.count() == 0 {
        return Ok(Starts::default());
    }
    let committed = found(&client.committed_offsets(assigned.clone(), REQUEST_TIMEOUT)?)?;
    let mut new = TopicPartitionList::new();
    for one in assigned.elements() {
        if !committed.contains_key(&(one.topic().to_owned(), one.partition())) {
            new.add_partition(one.topic(), one.partition());
        }
    }
    let initial = match settings.config.initial_offset {
        InitialOffset::Earliest => at(client, &new, Offset::Beginning)?,
        InitialOffset::Latest => {
            // The ends come first: what is written after them is behind them.
            let mut offsets = at(client, &new, Offset::End)?;
            // Covers what was written while Kafka was unreachable, or before a new topic was noticed.
            offsets.extend(at(client, &new, Offset::Offset(settings.since))?);
            offsets
        }
    };
    Ok(Starts { committed, initial })
}

/// `place`: an end, or a time in milliseconds. Partitions without a record from that time on are missing.
pub fn at<C: ConsumerContext>(
    client: &BaseConsumer<C>,
    partitions: &TopicPartitionList,
    place: Offset,
) -> KafkaResult<Offsets> {
    if partitions.count() == 0 {
        return Ok(Offsets::new());
    }
    let mut list = partitions.clone();
    list.set_all_offsets(place)?;
    found(&client.offsets_for_times(list, REQUEST_TIMEOUT)?)
}

fn found(list: &TopicPartitionList) -> KafkaResult<Offsets> {
    let mut offsets = Offsets::new();
    for one in list.elements() {
        one.error()?;
        if let Offset::Offset(offset) = one.offset() {
            offsets.insert((one.topic().to_owned(), one.partition()), offset);
        }
    }
    Ok(offsets)
}
