//! A replica that has lost Kafka or the bucket is not ready while all other replicas are healthy, so that load balancers pass it over.
//!
//! It is out only while another replica is in. So in a common outage, a brownout or a rolling restart, all stay ready.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use vivace_kafka::Kafka;
use vivace_messages::Shortfalls;
use vivace_protocol::internal::Request;
use vivace_redaction::Redactions;
use vivace_ring::Rings;
use vivace_shards::metrics::gauge;
use vivace_shards::time::{Instant, sleep, timeout};

use super::{Connections, PeerRequest};

/// Between two rounds. It is also the timeout of a round's requests.
const ROUND: Duration = Duration::from_secs(2);
const KAFKA_PROBE: Duration = Duration::from_secs(5);

/// A dependency is reachable if it has responded within this time.
const REACHABLE: Duration = Duration::from_secs(10);
/// A replica asks the others when a dependency has not responded for so long.
const UNREACHABLE: Duration = Duration::from_secs(20);
/// For how long both must have been reachable until the replica is ready again, and until others may rely on it.
const READY_AFTER: Duration = Duration::from_secs(15);
const HEALTHY_AFTER: Duration = Duration::from_secs(30);

/// Replicas have one partition.
const PARTITION: u32 = 0;

pub struct ReplicaHealth {
    pub kafka: Kafka,
    /// They are read from the bucket every few seconds.
    pub redactions: Arc<Redactions>,
    pub rings: Rings,
    pub own_id: String,
    pub connections: Connections,
    /// Answers the other replicas.
    pub shortfalls: Arc<Shortfalls>,
}

impl ReplicaHealth {
    /// Runs for ever. `set_unready` gets the reason why the replica is not ready, or None.
    pub async fn run(self, is_ready: impl Fn() -> bool, set_unready: impl Fn(Option<&str>)) {
        let unready_gauge = gauge(
            "vivace_replica_unready",
            "1 while this replica is not ready because it has lost Kafka or the bucket, and all other replicas have both.",
        );
        let kafka_responded_at = std::cell::Cell::new(Instant::now());
        let probing = async {
            loop {
                let began = Instant::now();
                if self.reaches_kafka().await {
                    kafka_responded_at.set(began);
                }
                sleep(KAFKA_PROBE.saturating_sub(began.elapsed())).await;
            }
        };
        let deciding = async {
            let (mut reachable_since, mut is_out) = (Instant::now(), false);
            loop {
                sleep(ROUND).await;
                let (silence, dependency) = (kafka_responded_at.get().elapsed(), "Kafka")
                    .max((self.redactions.age(), "the bucket"));
                if silence >= REACHABLE {
                    reachable_since = Instant::now();
                }
                let reachable_for = reachable_since.elapsed();
                (self.shortfalls).set_healthy(reachable_for >= HEALTHY_AFTER && is_ready());
                let is_impaired = silence > UNREACHABLE || (is_out && reachable_for < READY_AFTER);
                let was_out = is_out;
                is_out = is_impaired && self.are_others_healthy().await;
                unready_gauge.set(is_out.into());
                if is_out && !was_out {
                    let cause = format!(
                        "this replica has not reached {dependency} for {UNREACHABLE:?}, and all other replicas are healthy"
                    );
                    tracing::warn!(cause, "marking the replica not ready");
                    set_unready(Some(&cause));
                } else if was_out && !is_out {
                    tracing::info!("marking the replica ready again");
                    set_unready(None);
                }
            }
        };
        join(probing, deciding).await;
    }

    async fn reaches_kafka(&self) -> bool {
        let is_confirmed = self.kafka.unconfirmed_leader(PARTITION).is_none();
        let ends = timeout(KAFKA_PROBE, self.kafka.ends_of_available(&[PARTITION])).await;
        is_confirmed && matches!(ends, Ok(Ok(ends)) if ends.contains_key(&PARTITION))
    }

    /// Silence, an error and an earlier release count as no.
    async fn are_others_healthy(&self) -> bool {
        let Ok(request) = PeerRequest::new(&Request::Health) else {
            return false;
        };
        let instances = self.rings.instances();
        let others = instances.iter().filter(|one| one.id != self.own_id);
        let asked = others.map(|other| {
            timeout(
                ROUND,
                self.connections
                    .ask_live_store(&other.address, &request, false),
            )
        });
        let answers = join_all(asked).await;
        !answers.is_empty() && answers.iter().all(|answer| matches!(answer, Ok(Ok(_))))
    }
}
