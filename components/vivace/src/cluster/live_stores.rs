//! The live stores that have recent spans: for each partition one in every zone.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::{Either, select, try_join_all};
use futures_util::stream::FuturesUnordered;
use vivace_block::Commits;
use vivace_kafka::Kafka;
use vivace_protocol::internal::{LiveData, LiveRange, Request, wire};
use vivace_query_frontend::SourceError;
use vivace_ring::{PartitionState, Rings};
use vivace_shards::time::{sleep, unix_nanos};

use super::errors::{remote_error, understood};
use super::names::{addresses_of, host_of};
use super::queriers::Connections;

/// Asks them for live data.
#[derive(Clone)]
pub struct LiveStores(Rc<Inner>);

struct Inner {
    kafka: Kafka,
    rings: Rings,
    connections: Connections,
    /// The zone that is asked first.
    preferred_zone: String,
    /// After this time the next zone is asked as well.
    hedging_delay: Duration,
}

impl LiveStores {
    pub fn new(
        kafka: Kafka,
        rings: Rings,
        connections: Connections,
        preferred_zone: String,
        hedging_delay: Duration,
    ) -> Self {
        Self(Rc::new(Inner {
            kafka,
            rings,
            connections,
            preferred_zone,
            hedging_delay,
        }))
    }

    /// What is in the ingest log at this moment and not in blocks, by partition. What was acknowledged before the call is in it.
    pub async fn live_data(&self, commits: &Commits) -> Result<Vec<LiveData>, SourceError> {
        let mut live = self.everything(commits).await?;
        live.retain_mut(|live| {
            live.ranges.retain_mut(|range| {
                range.from = commits.offsets.get(&range.partition).copied().unwrap_or(0);
                range.from < range.to
            });
            !live.ranges.is_empty()
        });
        Ok(live)
    }

    /// Everything that the ingest log has or had at this moment, by partition. Partitions that were taken away are in blocks.
    pub async fn everything(&self, commits: &Commits) -> Result<Vec<LiveData>, SourceError> {
        let partitions: Vec<u32> = commits.offsets.keys().copied().collect();
        let ends = self.0.kafka.ends(&partitions).await;
        let ends = ends.map_err(|error| {
            SourceError::Unavailable(format!("the end of the ingest log is not known: {error}"))
        })?;
        let committed = |partition: u32| commits.offsets.get(&partition).copied().unwrap_or(0);
        let ranges = ends.into_iter().filter(|(partition, to)| {
            *to > 0 && (committed(*partition) < *to || !self.is_taken_away(*partition))
        });
        let ranges = ranges.map(|(partition, to)| LiveRange {
            partition,
            from: 0,
            to,
        });
        Ok(ranges
            .map(|range| LiveData {
                log: commits.log,
                ranges: vec![range],
            })
            .collect())
    }

    /// Asks a live store that has all of some live data of one partition: one of the preferred zone first, and those of others when it fails or
    /// is slow.
    pub async fn ask(&self, live: &LiveData, request: &Request) -> Result<Bytes, SourceError> {
        let Some(partition) = live.ranges.first().map(|range| range.partition) else {
            return Err(SourceError::Failed("internal error: no live data".into()));
        };
        let message = wire::encode_request(request);
        let message = message.map_err(|error| SourceError::Failed(error.to_string()))?;
        let mut owners = self.owners(partition)?.into_iter();
        let mut asked = FuturesUnordered::new();
        let mut last = None;
        loop {
            match owners.next() {
                Some(owner) => asked.push(self.0.ask_one(owner, message.clone())),
                None if asked.is_empty() => {
                    return Err(last.unwrap_or_else(|| nobody(partition)));
                }
                None => {}
            }
            let has_more = !owners.as_slice().is_empty();
            let pause = match has_more {
                true => self.0.hedging_delay,
                // Nobody is left to be asked: as long as it takes.
                false => Duration::MAX,
            };
            match select(asked.next(), Box::pin(sleep(pause))).await {
                Either::Left((Some(Ok(answer)), _)) => return Ok(answer),
                // One that began late may not have what others have.
                Either::Left((Some(Err(error)), _)) => match last {
                    Some(SourceError::Outdated(_)) => {}
                    _ => last = Some(error),
                },
                Either::Left((None, _)) | Either::Right(_) => {}
            }
        }
    }

    /// Asks one live store for each of several parts of the live data.
    pub async fn ask_all<T>(
        &self,
        parts: &[LiveData],
        request: impl Fn(LiveData) -> Request,
        read: impl Fn(&Bytes) -> Result<T, wire::WireError>,
    ) -> Result<Vec<T>, SourceError> {
        let asked = parts.iter().map(async |part| {
            let answer = self.ask(part, &request(part.clone())).await?;
            read(&answer).map_err(|error| SourceError::Failed(error.to_string()))
        });
        try_join_all(asked).await
    }

    /// Whether the live stores of a partition have left it for good: they may do so once every list of blocks has its spans.
    fn is_taken_away(&self, partition: u32) -> bool {
        let ring = self.0.rings.partitions();
        let takes_spans = matches!(
            ring.state(partition),
            Some(PartitionState::Active | PartitionState::Pending)
        );
        // A ring without partitions has not been heard of yet.
        !takes_spans
            && ring.owners(partition).next().is_none()
            && ring.partitions().next().is_some()
    }

    /// The addresses of healthy owners, in the order in which they are asked.
    fn owners(&self, partition: u32) -> Result<Vec<String>, SourceError> {
        let (ring, instances) = (self.0.rings.partitions(), self.0.rings.instances());
        let now = i64::try_from(unix_nanos() / 1_000_000_000).unwrap_or(i64::MAX);
        let mut zones: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for owner in ring.owners(partition) {
            if let Some(instance) = instances.get(owner)
                && instances.is_healthy(instance, now)
            {
                zones
                    .entry(&instance.zone)
                    .or_default()
                    .push(&instance.address);
            }
        }
        let preferred = zones.remove(self.0.preferred_zone.as_str());
        let mut others: Vec<String> = zones.into_values().flatten().map(str::to_owned).collect();
        // Each zone is first for some queries.
        if let Some(first) = self.0.connections.turn(others.len()) {
            others.rotate_left(first);
        }
        let mut owners: Vec<String> = preferred.into_iter().flatten().map(str::to_owned).collect();
        owners.append(&mut others);
        match owners.is_empty() {
            true => Err(nobody(partition)),
            false => Ok(owners),
        }
    }
}

impl Inner {
    async fn ask_one(&self, owner: String, message: Bytes) -> Result<Bytes, SourceError> {
        let addresses = match owner.parse() {
            Ok(address) => vec![address],
            Err(_) => addresses_of(&owner)
                .await
                .map_err(SourceError::Unavailable)?,
        };
        let address = addresses.first().ok_or_else(|| {
            SourceError::Unavailable(format!("the live store {owner} has no address"))
        })?;
        let connection = self.connections.to(*address, Some(host_of(&owner)));
        let answer = connection.ask(message).await;
        let answer = answer.and_then(|answer| understood(*address, answer));
        answer.map_err(remote_error)
    }
}

fn nobody(partition: u32) -> SourceError {
    SourceError::Unavailable(format!(
        "no live store of partition {partition} is healthy: recent spans can't be read"
    ))
}
