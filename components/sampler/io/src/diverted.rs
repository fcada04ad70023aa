//! A sampler gateway that starts while the bucket is unavailable. It takes the policies from a sampler. If none has them, it diverts the
//! spans of all tenants to the adaptive topic, and says so in Kafka: until samplers have passed those on, every tenant depends on them.

use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::{join, select, select_ok, try_join_all};
use vivace_boxed::boxed;
use vivace_kafka::{CommittedOffset, Error, Kafka};
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{BoxError, Class, Task, spawn};
use vivace_storage::Storage;

use crate::client::SamplerClient;
use crate::counts::{self, unix_seconds};
use crate::limits::{KAFKA_PATIENCE, PROBE_TIMEOUT};
use crate::message::Question;
use crate::shared::SamplingState;

/// A sampler gateway that lacks the policies asks the samplers for them after this time, and as often.
const PEER_POLICIES_PAUSE: Duration = Duration::from_millis(500);
/// How far ahead it announces that it diverts spans, and how often.
const DIVERSION_LEASE: Duration = Duration::from_secs(15);
const DIVERSION_RENEWAL: Duration = Duration::from_secs(3);
/// How often a query frontend reads that, and how often if ACLs deny it.
const DIVERSION_POLL: Duration = Duration::from_secs(1);
const DIVERSION_REFUSED_PAUSE: Duration = Duration::from_secs(60);
/// The group consumes nothing, so its offset is beyond any end and shows no lag.
const NO_OFFSET: u64 = i64::MAX as u64;

impl SamplingState {
    /// The metadata of its commit for partition 0 is the Unix second until which a gateway may divert spans.
    fn diversion_group(&self) -> String {
        format!(
            "{}-gateway",
            self.config.adaptive_traces.kafka.consumer_group
        )
    }
}

impl SamplerClient {
    /// Of a cluster's sampler gateway, before it takes spans without the policies. Resolves once query frontends have had time to
    /// hear of it. The task renews the announcement until the policies are known.
    #[boxed]
    pub async fn announce_diversion(&self) -> Option<Task<()>> {
        let shared = &self.shared;
        let topics = (shared.topics.as_ref()).filter(|_| !shared.policies.is_known())?;
        // The shard that runs `fetch_policies` may still be waiting for the bucket. An announcement makes all tenants depend on
        // all samplers, so it comes second.
        select(
            pin!(shared.policies.until_known()),
            pin!(self.ask_for_policies()),
        )
        .await;
        if shared.policies.is_known() {
            return None;
        }
        let (kafka, group, policies) = (
            topics.spans.clone(),
            shared.diversion_group(),
            shared.policies.clone(),
        );
        let mut has_failed = false;
        let mut announce = async move || {
            let commit = CommittedOffset {
                offset: NO_OFFSET,
                metadata: (unix_seconds() + DIVERSION_LEASE.as_secs()).to_string(),
            };
            let committed = timeout(
                KAFKA_PATIENCE,
                kafka.commit_all(&group, &[(0, commit)].into()),
            )
            .await;
            let error = committed.map_or_else(
                |late| Some(BoxError::from(late)),
                |done| Some(done.err()?.into()),
            );
            if let Some(error) = error.as_ref().filter(|_| !has_failed) {
                tracing::warn!(group, %error, "failed to announce that all spans go through the adaptive topic; answers may lack them without being partial; retrying");
            }
            has_failed = error.is_some();
        };
        announce().await;
        let renewing = spawn(Class::Background, async move {
            while timeout(DIVERSION_RENEWAL, policies.until_known())
                .await
                .is_err()
            {
                announce().await;
            }
        });
        let _ = timeout(2 * DIVERSION_POLL, shared.policies.until_known()).await;
        Some(renewing)
    }

    /// Of a cluster's sampler gateway: asks all samplers for the policies, for as long as the bucket has not given them.
    #[boxed]
    pub async fn fetch_policies(&self) {
        let fetching = async {
            loop {
                sleep(PEER_POLICIES_PAUSE).await;
                if self.ask_for_policies().await {
                    return;
                }
            }
        };
        select(pin!(self.shared.policies.until_known()), pin!(fetching)).await;
    }

    /// Returns whether a sampler has answered with its policies.
    #[boxed]
    async fn ask_for_policies(&self) -> bool {
        let (policies, config) = (&self.shared.policies, &self.shared.config.adaptive_traces);
        let ask = async |partition| {
            let response = self.ask(partition, "", Question::Policies(true), PROBE_TIMEOUT);
            Ok::<_, BoxError>(response.await?.policies.ok_or("it has no policies")?)
        };
        // The first partitions have one sampler each.
        let asked = (0..config.replicas.max(1)).map(|partition| Box::pin(ask(partition)));
        let Ok((shared, _)) = select_ok(asked).await else {
            return false;
        };
        tracing::info!("using the sampling policies of a sampler until the bucket answers");
        if let Err(error) = policies.adopt(shared).await {
            tracing::warn!(%error, "failed to apply the sampling policies received from a sampler");
        }
        true
    }

    /// Of a cluster's query frontend or scheduler: looks for samplers, and then follows whether diverted spans wait for them.
    #[boxed]
    pub async fn discover(&self, storage: &Storage) {
        let shared = &self.shared;
        let Some(topics) = &shared.topics else {
            return shared.discover_samplers(storage).await;
        };
        shared.has_diverted.store(true, Relaxed);
        if !shared.config.is_scalable_single_binary()
            && matches!(storage.head(counts::KEY).await, Ok(None))
        {
            shared.has_diverted.store(false, Relaxed);
            shared.discover_samplers(storage).await;
        }
        join(
            shared.discover_samplers(storage),
            self.follow_diversions(&topics.spans),
        )
        .await;
    }

    async fn follow_diversions(&self, kafka: &Kafka) {
        let (group, mut passed, mut is_refused) = (self.shared.diversion_group(), 0, false);
        loop {
            let found = timeout(
                KAFKA_PATIENCE,
                self.has_diverted(kafka, &group, &mut passed),
            )
            .await;
            let (has_diverted, pause) = match found {
                Ok(Ok(has_diverted)) => (has_diverted, DIVERSION_POLL),
                Ok(Err(Error::NoTopic { .. })) => (false, DIVERSION_POLL),
                Ok(Err(error @ Error::Refused { .. })) => {
                    if !std::mem::replace(&mut is_refused, true) {
                        tracing::warn!(
                            group,
                            %error,
                            "failed to read whether a sampler gateway has started without the sampling policies; query results may lack spans without being marked partial; check Kafka's ACLs for this consumer group"
                        );
                    }
                    (false, DIVERSION_REFUSED_PAUSE)
                }
                // Queries report an outage of Kafka themselves.
                _ => (self.shared.has_diverted.load(Relaxed), DIVERSION_POLL),
            };
            self.shared.has_diverted.store(has_diverted, Relaxed);
            sleep(pause).await;
        }
    }

    /// `passed`: the Unix second up to which all records are known to be sampled.
    async fn has_diverted(
        &self,
        kafka: &Kafka,
        group: &str,
        passed: &mut u64,
    ) -> Result<bool, Error> {
        let commits = match kafka.commits(group).await {
            Ok(commits) => commits,
            Err(error) => return Err(kafka.topic().await.err().unwrap_or(error)),
        };
        let until = commits
            .get(&0)
            .and_then(|commit| commit.metadata.parse().ok());
        let Some(until) = until.filter(|until: &u64| until > passed) else {
            return Ok(false);
        };
        if unix_seconds() <= until {
            return Ok(true);
        }
        self.shared.has_diverted.store(true, Relaxed);
        let config = &self.shared.config.adaptive_traces;
        let sampled = kafka.committed(&config.kafka.consumer_group).await?;
        let used = sampled
            .keys()
            .next_back()
            .map_or(0, |last| last + 1)
            .max(config.partitions);
        let partitions: Vec<u32> = (0..used.min(kafka.topic().await?.partitions)).collect();
        let starts = kafka.starts(&partitions).await?;
        let waits = async |partition: &u32| {
            let first = sampled.get(partition).max(starts.get(partition)).copied();
            let end = kafka.offset_at(*partition, until as i64 * 1000).await?;
            Ok::<_, Error>(first.unwrap_or(0) < end)
        };
        if try_join_all(partitions.iter().map(waits))
            .await?
            .contains(&true)
        {
            return Ok(true);
        }
        *passed = until;
        Ok(false)
    }
}
