//! The adaptive log and the decision log as Kafka topics, and which partitions of them a sampler has.

mod backup;
mod copy;
mod decisions;
mod neighbours;
mod partition;

use std::rc::Rc;

use vivace_config::Config;
use vivace_follower::{HealthReporter, Retrier};
use vivace_kafka::Kafka;
use vivace_shards::time::sleep;
use vivace_shards::{BoxError, Class, Task, shard_count, shard_id, spawn};
use vivace_storage::Storage;

use self::copy::Folder;
pub(crate) use self::neighbours::Adoptions;
use crate::limits::EXTRA_PARTITIONS_INTERVAL;
use crate::node::Context;

/// Clients of the two topics. They connect when they are used first.
#[derive(Clone)]
pub struct SamplingTopics {
    pub spans: Kafka,
    pub(crate) decisions: Kafka,
}

impl SamplingTopics {
    /// `creates`: missing topics are created, if `ingest.kafka` allows it.
    pub fn new(config: &Config, creates: bool) -> Result<Self, BoxError> {
        let own = &config.adaptive_traces;
        let client = |topic: &str| {
            let mut settings = config.ingest.kafka.clone();
            settings.topic = topic.to_owned();
            settings.auto_create_topic_enabled &= creates;
            settings.auto_create_topic_default_partitions = own.partitions;
            Kafka::new(&settings)
        };
        Ok(Self {
            spans: client(&own.kafka.topic)?,
            decisions: client(&own.kafka.decisions_topic)?,
        })
    }
}

/// This process as a sampler of a cluster.
#[derive(Clone)]
pub struct ClusterSampler {
    pub ordinal: u32,
    /// Host and port of its gRPC server.
    pub address: String,
    pub storage: Storage,
}

/// The number at the end of a sampler's name. The only sampler needs none.
pub fn ordinal(config: &Config, host: &str) -> Result<u32, BoxError> {
    let own = &config.adaptive_traces;
    let id = if own.instance_id.is_empty() {
        host
    } else {
        &own.instance_id
    };
    // The domain does not count, even if it ends with a number, as a namespace may.
    let name = id.split('.').next().unwrap_or(id);
    let replicas = own.replicas;
    match vivace_config::split_ordinal(name).map(|(_, ordinal)| ordinal) {
        Some(ordinal) if ordinal < replicas => Ok(ordinal),
        Some(ordinal) => Err(format!(
            "the sampler {id:?} has the ordinal {ordinal}, but adaptive_traces.replicas is {replicas}: raise it, or set adaptive_traces.instance_id"
        )
        .into()),
        None if replicas == 1 => Ok(0),
        None => Err(format!(
            "the sampler {id:?} has no partitions: its instance ID must end with an ordinal, as in sampler-0; see adaptive_traces.instance_id"
        )
        .into()),
    }
}

/// Starts the samplers of this shard's partitions. One returned task adds partitions beyond the configured ones that have records: they
/// are left over from a higher setting, or gateways have a higher one already. The other follows their neighbours.
pub(crate) fn start(
    context: &Rc<Context>,
    member: ClusterSampler,
    health: impl Fn() -> HealthReporter + 'static,
) -> Result<Vec<Task<()>>, BoxError> {
    let topics = context
        .shared
        .topics
        .clone()
        .ok_or("ingest.kafka is not configured")?;
    let (own, decisions) = (Rc::clone(context), topics.decisions.clone());
    let following = spawn(Class::Background, async move {
        neighbours::follow(&own, &decisions).await
    });
    let config = &context.shared.config.adaptive_traces;
    let (configured, replicas, ordinal) =
        (config.partitions, config.replicas.max(1), member.ordinal);
    let (context, shared, kafka) = (
        Rc::clone(context),
        context.shared.clone(),
        topics.spans.clone(),
    );
    let clearing = clear_unassigned(Rc::clone(&context));
    let is_own =
        move |number: &u32| number % replicas == ordinal && shared.shard_of(*number) == shard_id();
    let own = (0..configured).filter(&is_own).collect();
    let add = move |numbers: Vec<u32>| {
        let known = numbers
            .last()
            .map_or(configured, |last| configured.max(last + 1));
        let of_process = known.div_ceil(replicas) as usize;
        if !numbers.is_empty() {
            context.owners.set(of_process.clamp(1, shard_count()));
        }
        for number in numbers {
            if !context.stop.is_set() && context.assigned.borrow_mut().insert(number) {
                let sampling = partition::run(
                    Rc::clone(&context),
                    topics.clone(),
                    member.clone(),
                    number,
                    health(),
                );
                context
                    .sessions
                    .borrow_mut()
                    .push(spawn(Class::Ingest, sampling));
            }
        }
    };
    add(own);
    let assigning = spawn(Class::Background, async move {
        clearing.await;
        loop {
            let with_records = async || {
                let extra: Vec<u32> = (configured..kafka.open().await?.partitions)
                    .filter(&is_own)
                    .collect();
                if extra.is_empty() {
                    return Ok(extra);
                }
                let mut ends = kafka.ends_of_available(&extra).await?;
                ends.retain(|_, end| *end > 0);
                Ok::<_, vivace_kafka::Error>(ends.into_keys().collect())
            };
            add(Retrier::new(configured)
                .retry("list the partitions of the adaptive topic", with_records)
                .await);
            sleep(EXTRA_PARTITIONS_INTERVAL).await;
        }
    });
    Ok(vec![assigning, following])
}

/// Deletes the copies of partitions that this sampler had with other settings.
async fn clear_unassigned(context: Rc<Context>) {
    let shared = &context.shared;
    for number in Folder::partitions(&shared.config).await {
        if shared.shard_of(number) == shard_id() && !context.assigned.borrow().contains(&number) {
            Folder::new(&shared.config, number).clear().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ordinal_comes_from_the_name() {
        let ordinal = |replicas, host| {
            let mut config = Config::default();
            config.adaptive_traces.replicas = replicas;
            ordinal(&config, host).map_err(|error| error.to_string())
        };
        assert_eq!(ordinal(3, "vivace-sampler-2.tracing.svc"), Ok(2));
        assert_eq!(ordinal(1, "laptop"), Ok(0));
        assert!(ordinal(3, "laptop").unwrap_err().contains("instance_id"));
        assert!(
            ordinal(3, "sampler-3")
                .unwrap_err()
                .contains("replicas is 3")
        );
    }
}
