//! A deployment, and how needs become processes.

use serde::Serialize;
use vivace_config::{Config, MemoryPlan};

use crate::plan::laws::{BUDGET_SHARE, JOB_SHARD_BYTES, PROCESS_SHARE, SHARD_BYTES};
use crate::plan::requests::Requests;
use crate::plan::workload::{Mode, Workload};
use crate::plan::{cluster, machines, scalable, single};

pub const GIB: f64 = (1_u64 << 30) as f64;

/// Beyond this `--mode auto` plans a cluster. A choice, not a limit: a restart of one process interrupts everything.
const MOST_SINGLE_CPUS: u64 = 8;
/// A component that needs more gets more replicas.
const MOST_REPLICA_CPUS: u64 = 16;
const LEAST_DISK_GIB: u64 = 10;

#[derive(Debug, Serialize)]
pub struct Plan {
    /// Never `Auto`.
    #[serde(skip)]
    pub mode: Mode,
    pub components: Vec<Component>,
    /// Of the given size, without Kafka's.
    pub machines: Option<u64>,
    pub bucket_bytes: u64,
    /// None: blocks are on the disk of one process.
    pub requests_per_day: Option<Requests>,
    /// Not of one process.
    pub kafka: Option<Kafka>,
    /// Of one process: `ingest_log.embedded.max_bytes`.
    pub ingest_log_gib: Option<u64>,
    /// Defaults for each tenant, which let a single one send it all.
    pub rate_limit_bytes: u64,
    pub max_traces_per_user: u64,
}

#[derive(Debug, Serialize)]
pub struct Kafka {
    pub partitions: u64,
    /// Of the topics of sampling.
    pub adaptive_partitions: Option<u64>,
    /// Before compression and replication.
    pub bytes_per_second: u64,
    /// Before compression, with all replicas.
    pub disk_bytes: u64,
    /// With one replica.
    pub cpus: u64,
}

/// Resources are those of each replica.
#[derive(Debug, Serialize)]
pub struct Component {
    pub target: &'static str,
    pub replicas: u64,
    pub cpus: u64,
    pub memory_gib: u64,
    /// 0: only scratch space.
    pub disk_gib: u64,
    /// Its own cost was not measured: it has that of this one.
    pub sized_like: Option<&'static str>,
    /// The CPUs that all replicas keep busy, without headroom.
    pub busy_cpus: f64,
}

/// Rounded up; at least 1.
pub fn whole(amount: f64) -> u64 {
    // What is whole but for the noise of binary fractions stays so.
    ((amount - 1e-9).ceil() as u64).max(1)
}

impl Component {
    pub fn new(target: &'static str, replicas: u64, cpus: u64) -> Self {
        Self {
            target,
            replicas,
            cpus,
            memory_gib: whole(cpus as f64 * SHARD_BYTES / PROCESS_SHARE / GIB),
            disk_gib: 0,
            sized_like: None,
            busy_cpus: 0.0,
        }
    }

    /// At least so many replicas, which together have the headroom and the `busy` CPUs.
    pub fn spread(target: &'static str, least: u64, load: &Workload, busy: f64) -> Self {
        // Each CPU may need the memory of a job.
        let by_memory = load
            .machine_memory
            .map(|gib| (gib as f64 * GIB * PROCESS_SHARE / JOB_SHARD_BYTES) as u64);
        let most = load
            .machine_cpus
            .into_iter()
            .chain(by_memory)
            .fold(MOST_REPLICA_CPUS, u64::min);
        let cpus = load.with_headroom(busy);
        let replicas = whole(cpus / most as f64).max(least);
        Self::new(target, replicas, whole(cpus / replicas as f64)).busy(busy)
    }

    pub fn busy(mut self, cpus: f64) -> Self {
        self.busy_cpus = cpus;
        self
    }

    /// With memory for queries or merges on all its CPUs.
    pub fn running_jobs(self) -> Self {
        let gib = whole(self.cpus as f64 * JOB_SHARD_BYTES / PROCESS_SHARE / GIB);
        self.with_memory_gib(gib.max(2))
    }

    pub fn fits(&self, load: &Workload) -> bool {
        load.machine_cpus.is_none_or(|most| self.cpus <= most)
            && load
                .machine_memory
                .is_none_or(|most| self.memory_gib <= most)
    }

    /// The bytes of a section, if this builds so many partitions in a container.
    pub fn section_bytes(&self, partitions: u64) -> f64 {
        let config = Config {
            target: self.target.to_owned(),
            ..Config::default()
        };
        let process = (self.memory_gib as f64 * GIB * PROCESS_SHARE) as u64;
        let plan = MemoryPlan::new(&config, false, process, self.cpus as usize);
        plan.in_container().of_owner(partitions as u32).section as f64
    }

    pub fn with_memory_gib(mut self, least: u64) -> Self {
        self.memory_gib = self.memory_gib.max(least);
        self
    }

    /// With enough memory that this share of its budget has these bytes.
    pub fn holding(self, bytes: f64, share: f64) -> Self {
        self.with_memory_gib(whole(bytes / share / BUDGET_SHARE / GIB))
    }

    pub fn with_disk(mut self, bytes: f64) -> Self {
        self.disk_gib = whole(bytes / GIB).max(LEAST_DISK_GIB);
        self
    }

    pub fn like(mut self, other: &'static str) -> Self {
        self.sized_like = Some(other);
        self
    }
}

impl Plan {
    /// The error says why there is none.
    pub fn new(load: &Workload) -> Result<Self, String> {
        let (process, log_gib) = single::plan(load);
        let mode = match load.mode {
            Mode::Auto if process.cpus <= MOST_SINGLE_CPUS && process.fits(load) => {
                Mode::Monolithic
            }
            Mode::Auto => Mode::Distributed,
            mode => mode,
        };
        let (components, kafka) = match mode {
            Mode::Monolithic if process.cpus > single::MOST_SHARDS => {
                let (cpus, most) = (process.cpus, single::MOST_SHARDS);
                return Err(format!(
                    "one process would need {cpus} CPUs, and can use {most}; use --mode distributed"
                ));
            }
            Mode::Monolithic => (vec![process], None),
            Mode::ScalableSingleBinary => {
                scalable::plan(load).map(|(process, kafka)| (vec![process], Some(kafka)))?
            }
            Mode::Auto | Mode::Distributed => {
                cluster::plan(load).map(|(components, kafka)| (components, Some(kafka)))?
            }
        };
        let config = Config::default();
        let usual = &config.overrides.defaults.ingestion;
        let bytes = whole(load.with_headroom(load.spans_per_second * load.span_bytes));
        let active = config.live_store.max_trace_live.as_std().as_secs_f64();
        let traces = whole(load.with_headroom(load.stored() / load.spans_per_trace * active));
        let has_object_store = kafka.is_some() || load.object_store;
        Ok(Self {
            mode,
            machines: machines::needed(load, mode, &components)?,
            requests_per_day: has_object_store
                .then(|| Requests::new(load, &components, kafka.as_ref())),
            components,
            bucket_bytes: whole(load.bucket_bytes()),
            kafka,
            ingest_log_gib: (mode == Mode::Monolithic).then_some(log_gib),
            rate_limit_bytes: bytes.max(usual.rate_limit_bytes),
            max_traces_per_user: traces.max(usual.max_traces_per_user.value),
        })
    }
}
