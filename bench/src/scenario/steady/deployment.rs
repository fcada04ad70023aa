//! One binary, running as one process or as a cluster.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::broker::Broker;
use super::processes::Processes;
use crate::load::Samples;
use crate::scenario::connection::Connection;
use crate::scenario::server::{NO_LIMITS, probe, some_free_ports};
use crate::scenario::{Error, Options, Server, Setup};

pub const SINGLE: &str = "all";
pub const BUILDER: &str = "block-builder";
pub const WORKER: &str = "backend-worker";
pub const SCHEDULER: &str = "backend-scheduler";
const BLOCKS: &str = "blocks";
/// Compacted blocks are not deleted meanwhile, since they tell what was written.
const KEEP_COMPACTED: &str = "compaction: {compacted_block_retention: 24h}";

/// What a deployment is started for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Searches,
    Ingest,
}

impl Phase {
    pub fn topic(self) -> &'static str {
        match self {
            Self::Searches => "searches",
            Self::Ingest => "ingest",
        }
    }
}

/// A process of Vivace.
pub struct Member {
    /// Its `-target`.
    pub target: &'static str,
    pub pid: u32,
    http: String,
}

impl Member {
    pub fn samples(&self) -> Result<Samples, Error> {
        let answer = Connection::new(&self.http)?.fetch("/metrics")?;
        Ok(Samples::parse(&String::from_utf8_lossy(&answer)))
    }
}

enum Running {
    Process(Box<Server>),
    Cluster(Processes),
}

/// Its processes are killed when it is dropped.
pub struct Deployment {
    /// The address for OTLP/HTTP.
    pub otlp: String,
    /// The URL of the query API.
    pub query: String,
    pub members: Vec<Member>,
    running: Running,
}

impl Deployment {
    pub fn process(options: &Options, program: &Path) -> Result<Self, Error> {
        let limit = options.steady.steady_memory.as_deref().unwrap_or("0");
        let setup = Setup {
            yaml: format!("backend_worker: {{{KEEP_COMPACTED}}}\nmemory: {{limit: {limit}}}\n"),
            program: Some(program.to_owned()),
            beside_others: options.baseline.is_some(),
            ..Setup::default()
        };
        let server = Server::start_with(options, &setup)?;
        let at = server.at().clone();
        Ok(Self {
            otlp: at.otlp_http.to_string(),
            members: vec![Member {
                target: SINGLE,
                pid: at.pid,
                http: at.query.clone(),
            }],
            query: at.query,
            running: Running::Process(Box::new(server)),
        })
    }

    pub fn cluster(
        options: &Options,
        program: &Path,
        broker: &Broker,
        phase: Phase,
    ) -> Result<Self, Error> {
        let (places, otlp) = places(options)?;
        let mut processes = Processes::new(options)?;
        let cluster = Cluster {
            options,
            folder: processes.folder().to_owned(),
            kafka: broker.address,
            phase,
            places: &places,
            otlp,
        };
        let mut members = Vec::new();
        // A live store comes first, and creates the topic: a process that has polled its blocklist without one fails queries for a while.
        for place in places.iter().rev() {
            let config = processes.write(&format!("{}.yaml", place.name), &cluster.yaml(place))?;
            let mut command = Command::new(program);
            command.arg(format!("-config.file={}", config.display()));
            members.push(Member {
                target: place.target,
                pid: processes.spawn(&place.name, &mut command)?,
                http: format!("http://{}", place.http),
            });
            if members.len() == 1 {
                processes.wait_until(&|| probe(place.http))?;
            }
        }
        for place in &places {
            processes.wait_until(&|| probe(place.http))?;
        }
        Ok(Self {
            otlp: otlp.to_string(),
            query: format!("http://{}", places[FRONTEND_PLACE].http),
            members,
            running: Running::Cluster(processes),
        })
    }

    /// A metric, summed over the processes that run this component.
    pub fn sums<const N: usize>(
        &self,
        target: &str,
        metrics: [&str; N],
    ) -> Result<[f64; N], Error> {
        let mut sums = [0.0; N];
        for member in &self.members {
            if member.target == target || member.target == SINGLE {
                let samples = member.samples()?;
                for (sum, metric) in sums.iter_mut().zip(metrics) {
                    *sum += samples.sum(metric);
                }
            }
        }
        Ok(sums)
    }

    pub fn bucket(&self) -> Result<PathBuf, Error> {
        let bucket = match &self.running {
            Running::Process(server) => server.bucket(),
            Running::Cluster(processes) => Some(processes.folder().join(BLOCKS)),
        };
        bucket.ok_or_else(|| self.failure("there is no bucket"))
    }

    /// An error that quotes the logs.
    pub fn failure(&self, what: &str) -> Error {
        let log = match &self.running {
            Running::Process(server) => server.log(),
            Running::Cluster(processes) => processes.logs(),
        };
        Error::Failed(format!("{what}\n{log}"))
    }
}

/// A member of a cluster, before it runs.
struct Place {
    name: String,
    target: &'static str,
    zone: String,
    http: SocketAddr,
    grpc: SocketAddr,
    gossip: SocketAddr,
}

/// Members that others connect to.
const FRONTEND_PLACE: usize = 0;
const SCHEDULER_PLACE: usize = 1;

/// All members, and the distributor's address for OTLP/HTTP.
fn places(options: &Options) -> Result<(Vec<Place>, SocketAddr), Error> {
    let single = [
        "query-frontend",
        SCHEDULER,
        WORKER,
        "querier",
        "distributor",
    ];
    let mut members = Vec::from(single.map(|target| (format!("{target}-0"), target, None)));
    for partition in 0..options.steady.steady_partitions {
        members.push((format!("{BUILDER}-{partition}"), BUILDER, None));
        for zone in ('a'..='z').take(options.steady.steady_zones as usize) {
            let name = format!("live-store-zone-{zone}-{partition}");
            members.push((name, "live-store", Some(zone)));
        }
    }
    let ports = some_free_ports(3 * members.len() + 1)?;
    let places = members.into_iter().enumerate();
    let places = places.map(|(at, (name, target, zone))| Place {
        name,
        target,
        zone: zone.map(String::from).unwrap_or_default(),
        http: ports[3 * at + 1],
        grpc: ports[3 * at + 2],
        gossip: ports[3 * at + 3],
    });
    Ok((places.collect(), ports[0]))
}

/// What the configurations of all members share.
struct Cluster<'a> {
    options: &'a Options,
    folder: PathBuf,
    kafka: SocketAddr,
    phase: Phase,
    places: &'a [Place],
    otlp: SocketAddr,
}

impl Cluster<'_> {
    fn yaml(&self, place: &Place) -> String {
        let Place {
            name, target, zone, ..
        } = place;
        let (http, grpc, gossip) = (place.http.port(), place.grpc.port(), place.gossip.port());
        let (kafka, otlp, topic) = (self.kafka, self.otlp, self.phase.topic());
        let (shards, partitions) = (self.options.shards, self.options.steady.steady_partitions);
        let frontend = self.places[FRONTEND_PLACE].grpc;
        let scheduler = self.places[SCHEDULER_PLACE].grpc;
        // The last one is a live store.
        let seed = self.places.last().unwrap_or(place).gossip;
        let folder = self.folder.display();
        // With their defaults, the last spans would wait over ten minutes for their first merge.
        let (cycle, poll, backoff) = match self.phase {
            Phase::Searches => ("", "", ""),
            Phase::Ingest => (
                "consume_cycle_duration: 30s, ",
                "blocklist_poll: 5s, ",
                "backoff: {max_period: 2s}, ",
            ),
        };
        let limit = self.options.steady.steady_live_store_memory.as_ref();
        let limit = limit.filter(|_| *target == "live-store");
        let memory = limit.map_or(String::new(), |limit| {
            format!("memory: {{limit: {limit}}}\n")
        });
        format!(
            "{memory}target: {target}\n\
             shards: {shards}\n\
             runtime: {{pin: never}}\n\
             server: {{http_listen_address: 127.0.0.1, http_listen_port: {http}, grpc_listen_address: 127.0.0.1, grpc_listen_port: {grpc}}}\n\
             distributor: {{receivers: {{otlp: {{protocols: {{http: {{endpoint: '{otlp}'}}}}}}}}}}\n\
             ingest: {{kafka: {{address: '{kafka}', topic: {topic}, auto_create_topic_default_partitions: {partitions}}}}}\n\
             memberlist: {{bind_addr: [127.0.0.1], bind_port: {gossip}, advertise_addr: 127.0.0.1, advertise_port: {gossip}, join_members: ['{seed}']}}\n\
             live_store: {{ring: {{instance_id: {name}, instance_addr: 127.0.0.1, instance_zone: '{zone}'}}, \
             partition_ring: {{min_partition_owners_duration: 1s}}, \
             wal: {{path: '{folder}/{name}'}}, shutdown_marker_dir: '{folder}/{name}/shutdown-marker'}}\n\
             block_builder: {{{cycle}instance_id: {name}, wal: {{path: '{folder}/{name}'}}}}\n\
             querier: {{frontend_worker: {{frontend_address: '{frontend}'}}}}\n\
             backend_worker: {{{backoff}backend_scheduler_addr: '{scheduler}', {KEEP_COMPACTED}}}\n\
             backend_scheduler: {{local_work_path: '{folder}/{name}'}}\n\
             storage: {{trace: {{{poll}backend: local, local: {{path: '{folder}/{BLOCKS}'}}, wal: {{path: '{folder}/{name}/wal'}}}}}}\n\
             overrides: {{defaults: {{{NO_LIMITS}}}}}\n"
        )
    }
}
