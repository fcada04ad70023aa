//! Makes metrics of the shard's partitions.

mod log;
mod sinks;
mod topic;

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, join, select};
use vivace_config::blocks::generator::MetricsGenerator;
use vivace_kafka::Membership;
use vivace_live_store_io::Log;
use vivace_metrics_generator::service::{self, Common, GROUP, Overrides};
use vivace_metrics_generator_io::Endpoints;
use vivace_sampler_io::Node;
use vivace_shards::shutdown::{self, Signal};
use vivace_shards::{BoxError, Class, side, spawn};
use vivace_tenants::ShardLimits;

use self::log::OwnLog;
use self::sinks::Queues;
use self::topic::{Share, TopicLog};
use super::{Role, STEP_MAX, Shard};
use crate::cluster::{self, Assigned, Cluster};
use crate::modules::State;
use crate::process::Process;
use crate::settings::span;
use crate::target::Target;

const MODULE: &str = "metrics-generator";

/// The limits of tenants, as the generator asks for them.
struct Limits(Rc<ShardLimits>, vivace_policy_store::Policies);

impl Limits {
    fn new(shard: &Shard) -> Self {
        Self(Rc::clone(&shard.limits), shard.process.policies.clone())
    }
}

impl Overrides for Limits {
    fn of(&self, tenant: &str) -> Arc<vivace_config::TenantLimits> {
        self.1.generator_limits(tenant, self.0.of(tenant))
    }

    fn any(&self) -> bool {
        self.0
            .any(|limits| !limits.limits.metrics_generator.processors.is_empty())
    }
}

/// Counts the spans of the process's own ingest log, and those of its adaptive log before they are sampled.
pub fn start(shard: &Shard, log: &Log, samplers: Node) -> Result<Role, BoxError> {
    if !has_folder(shard) {
        return Ok(Role::new(MODULE, async { Ok(()) }));
    }
    begin(shard, OwnLog(log.clone(), samplers), None)
}

/// Counts a sampler's partitions of the adaptive topic.
pub async fn start_in_sampler(shard: &Shard, samplers: Node) -> Result<Role, BoxError> {
    let (true, Some(topics)) = (has_folder(shard), &shard.process.sampling.topics) else {
        return Ok(Role::new(MODULE, async { Ok(()) }));
    };
    let config = &shard.process.config;
    let log = TopicLog {
        kafka: topics.spans.clone(),
        topic: Rc::new(Cell::new(
            cluster::open(&topics.spans, &shard.health(MODULE)).await?,
        )),
        health: shard.health(MODULE),
        share: Share::Sampler(
            samplers,
            format!("{}-{GROUP}", config.adaptive_traces.kafka.consumer_group),
        ),
        reach: span(config.metrics_generator.metrics_ingestion_time_range_slack),
    };
    begin(shard, log, None)
}

/// Counts the partitions of Kafka's topic that its consumer group gives this process.
pub async fn start_alone(shard: &Shard, cluster: &Cluster) -> Result<Role, BoxError> {
    if !has_folder(shard) {
        return Ok(Role::new(MODULE, async { Ok(()) }));
    }
    let topic = cluster.topic(&shard.health(MODULE)).await?;
    let config = &shard.process.config.metrics_generator;
    let assigned = Arc::clone(&cluster.assigned);
    if shard.id == 0 {
        let membership = Membership {
            group: GROUP.to_owned(),
            name: instance(shard),
            leaves_at_once: config.leave_consumer_group_on_shutdown,
        };
        assigned.join(cluster.kafka()?.join(membership).await?);
    }
    let log = TopicLog {
        kafka: cluster.kafka()?.clone(),
        topic: Rc::new(Cell::new(topic)),
        health: shard.health(MODULE),
        share: Share::Member(Arc::clone(&assigned)),
        reach: span(config.metrics_ingestion_time_range_slack),
    };
    begin(shard, log, Some(assigned))
}

/// Without a folder for samples nothing is counted.
fn has_folder(shard: &Shard) -> bool {
    let has_folder = !shard
        .process
        .config
        .metrics_generator
        .storage
        .path
        .is_empty();
    if !has_folder {
        if shard.id == 0 && Limits::new(shard).any() {
            tracing::warn!(
                msg = "the metrics generator is disabled although a tenant has processors configured: metrics_generator.storage.path is not set",
            );
        }
        shard.set(MODULE, State::Running);
    }
    has_folder
}

/// The name of this process in labels, and in the consumer group.
fn instance(shard: &Shard) -> String {
    let config = &shard.process.config;
    let own = match (shard.process.target, &config.adaptive_traces.instance_id) {
        (Target::Sampler, sampler) if !sampler.is_empty() => sampler,
        _ => &config.metrics_generator.instance_id,
    };
    match own.as_str() {
        "" => shard.process.host.clone(),
        own => own.to_owned(),
    }
}

fn common(shard: &Shard) -> Common {
    Common {
        config: shard.process.config.metrics_generator.clone(),
        instance: instance(shard),
    }
}

/// Begins to count on a shard; the first one has samples made of what all have counted. `assigned`: partitions come and go.
fn begin(
    shard: &Shard,
    log: impl service::Log,
    assigned: Option<Arc<Assigned>>,
) -> Result<Role, BoxError> {
    let process = Arc::clone(&shard.process);
    let limits = Rc::new(Limits::new(shard));
    let (id, common, bytes) = (shard.id, common(shard), process.memory.generator);
    let own = Arc::clone(&process);
    let log_id = log.id();
    let reading = spawn(Class::Background, async move {
        service::read(&own.generator, id, log, common, limits, bytes).await;
    });
    let stop = Signal::new();
    let mut collecting = None;
    if shard.id == 0 {
        let (collector, stop) = (Collector::new(shard, log_id)?, stop.clone());
        collecting = Some(spawn(Class::Background, async move {
            collector.process.started.all().await;
            match assigned {
                None => collector.run(stop).await,
                Some(assigned) => collector.share(&assigned, &stop).await,
            }
        }));
    }
    shard.set(MODULE, State::Running);
    Ok(Role::new(MODULE, async move {
        if let Some(collecting) = collecting {
            stop.trigger("the process stops");
            collecting.await;
        }
        // The last samples need what all shards counted.
        process.metrics_stopped.pass(STEP_MAX).await;
        drop(reading);
        Ok(())
    }))
}

/// Has samples made of what all shards count.
struct Collector {
    process: Arc<Process>,
    limits: Rc<Limits>,
    instance: String,
    queues: Arc<Queues>,
    /// The log that offsets belong to.
    log: u64,
}

impl Collector {
    fn new(shard: &Shard, log: u64) -> Result<Self, BoxError> {
        Ok(Self {
            process: Arc::clone(&shard.process),
            limits: Rc::new(Limits::new(shard)),
            instance: instance(shard),
            queues: Arc::new(queues(&shard.process)?),
            log,
        })
    }

    async fn run(&self, stop: Signal) {
        let sinks = (Arc::clone(&self.queues), self.log);
        let common = Common {
            config: self.process.config.metrics_generator.clone(),
            instance: self.instance.clone(),
        };
        let limits = Rc::clone(&self.limits);
        service::collect(&self.process.generator, sinks, common, limits, stop).await;
    }

    /// The same for whatever partitions the group gives this process. Before some go to another one, what was counted of them is durable.
    async fn share(&self, assigned: &Assigned, stop: &Signal) {
        let Ok(member) = assigned.member() else {
            return;
        };
        while !stop.is_set() {
            let partitions = match select(pin!(member.partitions()), pin!(stop.wait())).await {
                Either::Left((Ok(partitions), _)) => partitions,
                Either::Left((Err(error), _)) => {
                    // Another process has its name, or Kafka does not let it in.
                    shutdown::trigger(error.to_string());
                    break;
                }
                Either::Right(_) => break,
            };
            tracing::info!(
                msg = "partitions assigned to the metrics generator",
                ?partitions
            );
            assigned.set(partitions);
            let changes = Signal::new();
            let until = async {
                select(pin!(member.changed()), pin!(stop.wait())).await;
                changes.trigger("partitions change");
            };
            join(self.run(changes.clone()), until).await;
        }
        member.leave().await;
    }
}

/// Where samples go, or what is wrong with the configuration of it.
pub fn endpoints(config: &MetricsGenerator) -> Result<Endpoints, String> {
    let storage = &config.storage;
    let age = Duration::from_millis(storage.wal.max_wal_time.unsigned_abs());
    let endpoints = Endpoints::new(&storage.remote_write, age);
    endpoints.map_err(|problem| format!("{}: {}", problem.path, problem.message))
}

fn queues(process: &Process) -> Result<Queues, BoxError> {
    let config = &process.config.metrics_generator;
    let storage = &config.storage;
    Ok(Queues {
        folder: storage.path.clone().into(),
        // Reads the certificates that are configured, once, before the shard takes requests.
        endpoints: Arc::new(endpoints(config)?),
        add_org_id: storage.remote_write_add_org_id_header,
        is_scratch: process.target == Target::Sampler,
        runtime: side::handle()?,
    })
}
