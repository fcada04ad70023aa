//! Requests that must not hold up records, on a thread of their own: the list of topics, and the ends of partitions.

use std::time::Instant;

use flume::RecvTimeoutError;
use rdkafka::Offset;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::KafkaResult;
use vivace_sort::ColdSort;

use crate::kafka_receiver::group::Client;
use crate::kafka_receiver::limits::{LAG_INTERVAL, REQUEST_PAUSE, REQUEST_TIMEOUT};
use crate::kafka_receiver::offsets;
use crate::kafka_receiver::settings::{Settings, refresh};
use crate::kafka_receiver::topics::Topics;

/// Subscribes, and keeps the subscription and the ends current until the sender of `running` is dropped.
pub fn run(client: &Client, settings: &Settings, running: &flume::Receiver<()>) {
    let mut subscribed = None;
    let (mut topics_due, mut ends_due) = (Instant::now(), Instant::now());
    loop {
        // The client logs why brokers do not answer.
        if Instant::now() >= topics_due {
            match subscribe(client, settings, &mut subscribed) {
                Ok(()) => topics_due = Instant::now() + refresh(&settings.config),
                Err(error) => {
                    tracing::debug!(%error, "failed to subscribe to Kafka topics; retrying")
                }
            }
        }
        if Instant::now() >= ends_due && !running.is_disconnected() {
            let assigned = client.assignment();
            match assigned.and_then(|assigned| offsets::at(client, &assigned, Offset::End)) {
                Ok(ends) if ends.is_empty() => {}
                Ok(ends) => {
                    client.context().assignment().set_ends(&ends);
                    ends_due = Instant::now() + LAG_INTERVAL;
                }
                Err(error) => {
                    tracing::debug!(%error, "failed to update the consumer lag; retrying")
                }
            }
        }
        if running.recv_timeout(REQUEST_PAUSE) != Err(RecvTimeoutError::Timeout) {
            return;
        }
    }
}

fn subscribe(
    client: &Client,
    settings: &Settings,
    subscribed: &mut Option<Vec<String>>,
) -> KafkaResult<()> {
    let mut topics = match &settings.topics {
        Topics::Named(names) => names.clone(),
        Topics::Matching(patterns) => {
            let metadata = client.fetch_metadata(None, REQUEST_TIMEOUT)?;
            let names = metadata.topics().iter().map(|topic| topic.name());
            let matching = names.filter(|name| patterns.matches(name));
            matching.map(str::to_owned).collect()
        }
    };
    topics.cold_sort();
    if subscribed.as_ref() == Some(&topics) {
        return Ok(());
    }
    let (receiver, group) = (&settings.name, &settings.config.group_id);
    if topics.is_empty() {
        client.unsubscribe();
        tracing::warn!(receiver, "no Kafka topic matches traces.topics yet");
    } else {
        client.subscribe(&topics.iter().map(String::as_str).collect::<Vec<_>>())?;
        tracing::info!(
            receiver,
            group,
            topics = topics.join(","),
            "subscribed to Kafka topics"
        );
    }
    *subscribed = Some(topics);
    Ok(())
}
