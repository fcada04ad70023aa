//! Single records, fetched by a consumer that no reader uses.

use std::sync::Arc;
use std::time::Duration;

use rdkafka::consumer::BaseConsumer;
use vivace_shards::time::timeout;

use super::Cluster;
use super::asker::{Asker, retry};
use super::consumers::{assign, unassign};
use super::context::Context;
use super::failure::Failure;
use super::native::queue::{FetchQueue, Polled};
use crate::error::Error;
use crate::limits::REQUEST_TIMEOUT;
use crate::record::KafkaRecord;

type Client = Arc<BaseConsumer<Context>>;

/// The consumer. Locked for the whole of a lookup.
pub type Lookup = Arc<tokio::sync::Mutex<Option<Client>>>;

impl Cluster {
    pub async fn record_at(
        &self,
        partition: u32,
        offset: u64,
    ) -> Result<Option<KafkaRecord>, Error> {
        const OPERATION: &str = "read a record of";
        // Not under the lock: a partition without a leader holds up no other.
        let range = move |asker: &Asker| asker.range(partition);
        if !self.ask(OPERATION, range).await?.contains(&offset) {
            return Ok(None);
        }
        let turn = Arc::clone(&self.lookup).lock_owned();
        let turn = timeout(self.settings.patience + REQUEST_TIMEOUT, turn).await;
        let mut slot = turn.map_err(|_| self.error(OPERATION, Failure::timed_out()))?;
        let client = match slot.take() {
            Some(client) => client,
            None => {
                let client = self.client("lookup", self.settings.lookup()).await?;
                self.other_clients.add(Arc::downgrade(&client));
                client
            }
        };
        *slot = Some(Arc::clone(&client));
        let settings = Arc::clone(&self.settings);
        let find = move |asker: &Asker| {
            let found = retry(settings.patience, |timeout| {
                match first_record(&client, &settings.topic, partition, offset, timeout) {
                    Ok(Polled::Record(record)) => Ok(Ok(Some(record))),
                    // Only offsets without a record follow, such as those of transaction markers.
                    Ok(Polled::End(end)) if end > offset => Ok(Ok(None)),
                    // Retention or a truncation may have taken the offset since.
                    _ if !asker.range(partition)?.contains(&offset) => Ok(Ok(None)),
                    // Another attempt of this consumer would go to the same broker.
                    Ok(Polled::End(_)) => Ok(Err(Failure::other(format!(
                        "a broker ends partition {partition} before offset {offset}, which its leader has; it may be a former leader"
                    )))),
                    Err(failure) => Err(failure),
                }
            });
            let found = found.and_then(|found| found);
            if found.is_err() {
                // It may be at a deposed leader, or have the leader epochs of a deleted topic.
                *slot = None;
            }
            found
        };
        self.ask(OPERATION, find).await
    }
}

fn first_record(
    client: &Client,
    topic: &str,
    partition: u32,
    offset: u64,
    timeout: Duration,
) -> Result<Polled, Failure> {
    let queue = FetchQueue::new(client, topic, partition)?;
    // What the previous lookup has left.
    while !matches!(queue.poll(Duration::ZERO), Ok(None)) {}
    assign(client, topic, partition, offset)?;
    let polled = queue.poll(timeout);
    unassign(client, topic, partition)?;
    polled?.ok_or_else(Failure::timed_out)
}
