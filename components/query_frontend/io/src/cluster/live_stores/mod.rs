//! The live stores that have recent spans: for each partition one in every zone.

mod ends;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::{Either, join, select, try_join_all};
use futures_util::stream::FuturesUnordered;
use vivace_block::Commits;
use vivace_boxed::boxed;
use vivace_config::Config;
use vivace_kafka::Kafka;
use vivace_messages::peer_error::{is_interrupted, is_stopping, remote_error};
use vivace_model::TraceId;
use vivace_protocol::internal::{Gap, Gaps, LiveData, Request, wire};
use vivace_protocol::trace::Fragment;
use vivace_querier_io::addresses_of;
use vivace_query_frontend::{Coverage, RecordExtent, TraceSourceError};
use vivace_ring::{InstanceState, PartitionState, Rings};
use vivace_shards::dns::host_of;
use vivace_shards::time::{Instant, sleep, timeout, unix_nanos};
use vivace_shards::{Class, Task, shard_id, spawn};
use vivace_storage::Blocklist;

use self::ends::Ends;
use super::PeerRequest;
use super::queriers::Connections;
use crate::traces::fragments;

/// How long a query waits for a new blocklist when its own does not fit a partition, and how often it looks.
const POLL_WAIT: Duration = Duration::from_secs(3);
const POLL_STEP: Duration = Duration::from_millis(25);
/// After a wait in vain other queries don't wait for so long.
const POLL_WAIT_BACKOFF: Duration = Duration::from_secs(30);

/// How long a query waits for the live stores of a partition that has nothing for it.
const IDLE_CHECK_WAIT: Duration = Duration::from_millis(500);

/// By default, a partition takes spans at the earliest 20 s after its live store has started.
const PARTITION_COUNT_INTERVAL: Duration = Duration::from_secs(10);

/// Kafka's default `offsets.retention.minutes`.
const OFFSETS_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// Asks them for live data.
#[derive(Clone)]
pub struct LiveStores(Rc<Inner>);

struct Inner {
    /// None: a backend scheduler without Kafka.
    ends: Option<Ends>,
    rings: Rings,
    blocklist: Arc<Blocklist>,
    connections: Connections,
    /// The zone that is asked first.
    preferred_zone: String,
    /// After this time the next zone is asked as well.
    hedging_delay: Duration,
    /// When a query has last waited for a new blocklist in vain.
    waited_in_vain: Cell<Option<Instant>>,
    _watching_topic: Option<Task<((), ())>>,
}

/// Has the leaders of the ring's partitions checked.
async fn watch_leaders(kafka: Kafka, rings: Rings) {
    let mut changes = rings.changes();
    loop {
        let ring = rings.partitions();
        kafka.watch_leaders(&Vec::from_iter(ring.partitions().map(|(number, _)| number)));
        changes.next().await;
    }
}

/// Has the blocklist polled when the topic has grown. A ring that gets no updates lacks the new partition, and only the blocklist
/// then tells queries that they miss its spans.
async fn watch_partition_count(kafka: Kafka, blocklist: Arc<Blocklist>) {
    let mut known = 0;
    loop {
        sleep(PARTITION_COUNT_INTERVAL).await;
        let listed = blocklist.commits().offsets.len();
        // Queries report an outage of Kafka.
        if listed > 0
            && let Ok(topic) = kafka.topic().await
            && std::mem::replace(&mut known, topic.partitions) != topic.partitions
            && topic.partitions as usize > listed
        {
            blocklist.request_poll();
        }
    }
}

impl LiveStores {
    pub fn new(
        kafka: Option<Kafka>,
        rings: Rings,
        blocklist: Arc<Blocklist>,
        connections: Connections,
        config: &Config,
    ) -> Self {
        let ring = &config.querier.partition_ring;
        // From the start: a broker that has never responded raises no doubt about a leader.
        let watching = kafka.clone().filter(|_| shard_id() == 0);
        let watching = watching.map(|kafka| {
            let leaders = watch_leaders(kafka.clone(), rings.clone());
            let partitions = watch_partition_count(kafka, Arc::clone(&blocklist));
            spawn(Class::Background, join(leaders, partitions))
        });
        Self(Rc::new(Inner {
            ends: kafka.map(Ends::new),
            rings,
            blocklist,
            connections,
            preferred_zone: ring.preferred_zone.clone(),
            hedging_delay: ring.hedging_delay.as_std(),
            waited_in_vain: Cell::new(None),
            _watching_topic: watching,
        }))
    }

    /// The live data of a query, by partition. What was acknowledged before the call is in it, in the query's blocks or among its gaps.
    /// `Outdated`: there is a newer blocklist to begin again with.
    #[boxed]
    pub async fn live_data(
        &self,
        coverage: &Coverage,
        extent: RecordExtent,
    ) -> Result<Vec<LiveData>, TraceSourceError> {
        let Some(of_kafka) = &self.0.ends else {
            return Ok(Vec::new());
        };
        let ring = self.partitions_in_use();
        let ends = match coverage.commits.unknown {
            true => Err("Kafka was unavailable when the blocklist was polled".to_owned()),
            false => {
                let partitions = coverage.partitions(ring.as_ref());
                for &partition in &partitions {
                    if let Some(cause) = of_kafka.unconfirmed_leader(partition) {
                        coverage.lacks_one(Gap::Partition(partition), &cause)?;
                    }
                }
                of_kafka.of(&partitions, coverage.need).await
            }
        };
        if self.0.blocklist.is_after_new_log() {
            let cause = "the Kafka log was just truncated or recreated, and not all of its last blocks may be listed yet";
            coverage.lacks_one(Gap::LiveData, cause)?;
        }
        let plan = coverage.plan(&ends, ring.as_ref(), extent)?;
        for (partition, cause) in plan.truncated {
            self.skip_unless_outdated(coverage, partition, cause)
                .await?;
        }
        let removed = plan.removed.into_iter().map(async |(partition, end)| {
            let is_whole = match coverage.commits.live_from(partition) {
                // It had no block builder, unless its commit has expired under an earlier release.
                0 => of_kafka.is_idle(partition, end, OFFSETS_RETENTION).await,
                from => of_kafka.is_deleted(partition, from..end).await,
            };
            let cause = match is_whole {
                Ok(true) => return Ok(()),
                Ok(false) => "it is not in the partition ring, and has records that are in no block yet: start its block builder or a live store".to_owned(),
                Err(cause) => cause,
            };
            coverage.skip(Gap::Partition(partition), &cause)
        });
        try_join_all(removed).await?;
        let idle = plan.idle.into_iter();
        try_join_all(idle.map(|live| self.check_idle(of_kafka, coverage, live))).await?;
        Ok(plan.parts)
    }

    /// Asks whether a partition that ends at its commit is still the log of that commit: it may have been truncated, and have grown back
    /// with new spans. Live stores know it at no cost; without their answer Kafka is asked.
    async fn check_idle(
        &self,
        of_kafka: &Ends,
        coverage: &Coverage,
        live: LiveData,
    ) -> Result<(), TraceSourceError> {
        let Some(partition) = live.ranges.first().map(|range| range.partition) else {
            return Ok(());
        };
        // A live store refuses to list IDs for a restricted caller. The range is empty, and the list is not used.
        let caller = coverage.caller.before_mask();
        let request = Request::ListLive { caller, live };
        let cause = match timeout(IDLE_CHECK_WAIT, self.ask_owners(partition, &request)).await {
            Ok(Ok((_, gaps))) if gaps.is_empty() => return Ok(()),
            Ok(Err(TraceSourceError::Outdated(cause))) => cause,
            _ => match of_kafka.has_commit(&coverage.commits, partition).await {
                Ok(true) => return Ok(()),
                Ok(false) => "the Kafka log was truncated or recreated".to_owned(),
                Err(why) => {
                    let cause = format!(
                        "no live store has answered, and its commit can't be verified against Kafka: {why}"
                    );
                    return coverage.skip(Gap::Partition(partition), &cause);
                }
            },
        };
        self.skip_unless_outdated(coverage, partition, cause).await
    }

    /// Asks a live store for live data of one partition. None: the query goes on without it.
    #[boxed]
    pub async fn ask(
        &self,
        coverage: &Coverage,
        live: &LiveData,
        request: &Request,
    ) -> Result<Option<Bytes>, TraceSourceError> {
        let Some(partition) = live.ranges.first().map(|range| range.partition) else {
            return Err(TraceSourceError::Failed(
                "internal error: no live data".into(),
            ));
        };
        let gap = Gap::Partition(partition);
        if coverage.is_skipped(gap) {
            return Ok(None);
        }
        match self.ask_owners(partition, request).await {
            Ok((answer, gaps)) => return coverage.lacks(&gaps).map(|()| Some(answer)),
            Err(TraceSourceError::Outdated(cause)) => {
                self.skip_unless_outdated(coverage, partition, cause)
                    .await?;
            }
            Err(error @ (TraceSourceError::Unavailable(_) | TraceSourceError::Incomplete(_))) => {
                coverage.skip_outage(gap, error)?;
            }
            Err(error) => return Err(error),
        }
        Ok(None)
    }

    /// Some spans of a trace from an offset on, and the offset of the next page. Nothing if the query goes on without the partition.
    #[boxed]
    pub async fn trace_page(
        &self,
        coverage: &Coverage,
        live: &LiveData,
        trace: TraceId,
        from: u64,
    ) -> Result<(Vec<Fragment>, Option<u64>), TraceSourceError> {
        let request = Request::FindLivePage {
            caller: coverage.caller.before_mask(),
            live: live.clone(),
            trace,
            from,
        };
        let answer = self.ask(coverage, live, &request).await?;
        let (batches, next) = answer
            .as_ref()
            .map(wire::decode_page)
            .transpose()?
            .unwrap_or_default();
        Ok((fragments(batches, trace), next.filter(|next| *next > from)))
    }

    /// The query's commit of a partition does not fit the log. Has the blocklist polled, and fails with `Outdated` if that soon brings another
    /// commit; otherwise the query goes on without the partition.
    async fn skip_unless_outdated(
        &self,
        coverage: &Coverage,
        partition: u32,
        cause: String,
    ) -> Result<(), TraceSourceError> {
        let Inner {
            blocklist,
            waited_in_vain,
            ..
        } = &*self.0;
        blocklist.request_poll();
        let border = |commits: &Commits| (commits.log_of(partition), commits.live_from(partition));
        let is_recent = |at: Instant| at.elapsed() < POLL_WAIT_BACKOFF;
        let began = Instant::now();
        loop {
            let newest = blocklist.for_queries(&coverage.caller.tenant).commits;
            if border(&newest) != border(&coverage.commits) {
                return Err(TraceSourceError::Outdated(cause));
            }
            if waited_in_vain.get().is_some_and(is_recent) {
                break;
            }
            if began.elapsed() >= POLL_WAIT {
                tracing::warn!(
                    partition,
                    error = cause,
                    "the blocklist is out of sync with the live data of a partition; query results are partial until it catches up"
                );
                waited_in_vain.set(Some(Instant::now()));
                break;
            }
            sleep(POLL_STEP).await;
        }
        coverage.skip(Gap::Partition(partition), &cause)
    }

    /// Asks an owner of the preferred zone first, and those of others when it fails or is slow.
    async fn ask_owners(
        &self,
        partition: u32,
        request: &Request,
    ) -> Result<(Bytes, Gaps), TraceSourceError> {
        let message = PeerRequest::new(request)?;
        let owners = self.owners(partition)?;
        let mut owners = owners.iter();
        let mut asked = FuturesUnordered::new();
        let mut last = None;
        loop {
            match owners.next() {
                Some(owner) => {
                    let is_last = owners.as_slice().is_empty();
                    asked.push(self.0.connections.ask_live_store(owner, &message, is_last));
                }
                None if asked.is_empty() => {
                    return Err(last.unwrap_or_else(|| nobody(partition)));
                }
                None => {}
            }
            let has_more = !owners.as_slice().is_empty();
            let pause = match has_more {
                true => self.0.hedging_delay,
                // Nobody is left to be asked: as long as the connection waits for an answer.
                false => Duration::MAX,
            };
            match select(asked.next(), Box::pin(sleep(pause))).await {
                Either::Left((Some(Ok(answer)), _)) => return Ok(answer),
                // The others have the same spans.
                Either::Left((Some(Err(error @ TraceSourceError::TooLarge(_))), _)) => {
                    return Err(error);
                }
                // Of several errors, that one counts which the query can do most about.
                Either::Left((Some(Err(error)), _)) => {
                    last = last
                        .into_iter()
                        .chain([error])
                        .max_by_key(|error| match error {
                            TraceSourceError::Outdated(_) => 2,
                            TraceSourceError::Unsupported(_) => 1,
                            _ => 0,
                        });
                }
                Either::Left((None, _)) | Either::Right(_) => {}
            }
        }
    }

    /// The partitions that take spans or have owners: those of the others have left, which they may once every blocklist has their spans.
    /// None: a ring without partitions has not been heard of yet.
    pub(crate) fn partitions_in_use(&self) -> Option<BTreeSet<u32>> {
        let ring = self.0.rings.partitions();
        ring.partitions().next()?;
        let is_in_use = |partition: &u32| {
            matches!(
                ring.state(*partition),
                Some(PartitionState::Active | PartitionState::Pending)
            ) || ring.owners(*partition).next().is_some()
        };
        let all = ring.partitions().map(|(partition, _)| partition);
        Some(all.filter(is_in_use).chain(ring.missing()).collect())
    }

    /// The addresses of healthy owners, in the order in which they are asked. A stale ring does not tell who is healthy, so without a
    /// healthy owner all active ones are asked then. That is safe, since a live store checks that it has the requested offsets.
    fn owners(&self, partition: u32) -> Result<Vec<String>, TraceSourceError> {
        let (ring, instances) = (self.0.rings.partitions(), self.0.rings.instances());
        let now = i64::try_from(unix_nanos() / 1_000_000_000).unwrap_or(i64::MAX);
        let owners = ring.owners(partition).filter_map(|id| instances.get(id));
        let (mut asked, silent): (Vec<_>, Vec<_>) = owners
            .filter(|owner| owner.state == InstanceState::Active)
            .partition(|owner| instances.is_alive(owner, now));
        if asked.is_empty() && instances.is_stale() {
            asked = silent;
        }
        let mut zones: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for owner in asked {
            zones.entry(&owner.zone).or_default().push(&owner.address);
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

impl Connections {
    /// `may_repeat`: the live store is asked again if it closes the connection, as it does when other clients have cancelled too many
    /// requests.
    pub(super) async fn ask_live_store(
        &self,
        live_store: &str,
        message: &PeerRequest,
        may_repeat: bool,
    ) -> Result<(Bytes, Gaps), TraceSourceError> {
        let addresses = match live_store.parse() {
            Ok(address) => vec![address],
            Err(_) => addresses_of(live_store)
                .await
                .map_err(TraceSourceError::Unavailable)?,
        };
        let address = addresses.first().ok_or_else(|| {
            TraceSourceError::Unavailable(format!("live store {live_store} resolves to no address"))
        })?;
        let ask = || self.ask(*address, Some(host_of(live_store)), message);
        let answer = match ask().await {
            Err(error) if may_repeat && is_interrupted(&error) && !is_stopping(&error) => {
                ask().await
            }
            answer => answer,
        };
        answer.map_err(remote_error)
    }
}

fn nobody(partition: u32) -> TraceSourceError {
    TraceSourceError::Unavailable(format!(
        "no live store of partition {partition} is healthy: recent spans can't be read"
    ))
}
