//! The processes of a world, and the settings that its seed chooses.

use std::path::Path;
use std::time::Duration;

use vivace_kafka::sim::{SimTopic, SimTopics};
use vivace_shards::sim::Sim;

use crate::cluster_clients::{FRONTEND, RECEIVER};
use crate::cluster_world::{Cluster, Size};
use crate::sampling::world::Settings;

/// The sampled tenant gets its policies through the API.
pub const SAMPLING: Settings = Settings {
    is_configured: false,
    ..Settings::USUAL
};
/// The number from which the ports of the first scheduler of microservices follow.
const SCHEDULER: u16 = 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    OneProcess,
    Replicas,
    Microservices,
}

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub mode: Mode,
    pub is_sampled: bool,
    pub has_generator: bool,
    /// Of the ingest log. With so few spans, some stay quiet.
    pub partitions: u32,
    /// How long a section of the log stays open.
    pub section: Duration,
    pub blocklist_poll: Duration,
    pub block_retention: Duration,
}

/// The ports of a process that serves clients in some way.
pub struct Ports {
    pub member: usize,
    pub receiver: Option<u16>,
    pub query: Option<u16>,
    pub scheduler: Option<u16>,
}

impl Setup {
    /// A cluster costs ten times as much as one process.
    pub fn of(seed: u64) -> Self {
        let mode = match seed % 12 {
            1 => Mode::Replicas,
            2 => Mode::Microservices,
            _ => Mode::OneProcess,
        };
        let rng = Sim::new(!seed);
        let seconds = |all: &[u64]| Duration::from_secs(all[rng.below(all.len() as u64) as usize]);
        let (sections, polls): (&[u64], &[u64]) = match mode {
            Mode::OneProcess => (&[2, 10, 60, 300], &[10, 60, 300]),
            _ => (&[5, 10, 90], &[10, 20]),
        };
        Self {
            mode,
            is_sampled: rng.below(3) == 0,
            has_generator: rng.below(3) == 0,
            partitions: 1 + u32::from(mode != Mode::Replicas && rng.below(3) == 0),
            section: seconds(sections),
            blocklist_poll: seconds(polls),
            block_retention: seconds(&[3600, 336 * 3600, 336 * 3600]),
        }
    }

    /// Nothing runs yet. `samples`: a real folder, for the queues of the metrics generators.
    pub fn deploy(&self, seed: u64, samples: &Path) -> (Cluster, Vec<Ports>) {
        let (cluster, ports) = match self.mode {
            Mode::OneProcess => self.one_process(seed),
            Mode::Replicas => self.replicas(seed),
            Mode::Microservices => self.microservices(seed),
        };
        let topics = ["vivace-adaptive", "vivace-adaptive-decisions"];
        let topics = topics.map(|name| (name.to_owned(), SimTopic::new(3)));
        for member in &cluster.members {
            (cluster.sim).durable(member.process, || SimTopics(topics.clone().into()));
            let common = self.common(&member.name, samples);
            member
                .configure(|own| own.replace("poll_interval: 2s", "poll_interval: 10s") + &common);
        }
        (cluster, ports)
    }

    fn common(&self, name: &str, samples: &Path) -> String {
        let retention = self.block_retention.as_secs();
        // Each scheduler of microservices has a worker.
        let scheduler = scheduler_port(u16::from(name.ends_with('1')));
        let mut config = format!(
            "backend_scheduler:
  local_work_path: /simulated/{name}/scheduler
  maintenance_interval: 10s
  provider: {{redaction: {{rescan_delay: 20s}}, retention: {{interval: 1m}}}}
backend_worker:
  backend_scheduler_addr: '127.0.0.1:{scheduler}'
  compaction: {{block_retention: {retention}s, compacted_block_retention: 2m}}
"
        );
        if self.has_generator {
            let folder = samples.join(name);
            config += &format!(
                "metrics_generator: {{instance_id: {name}, storage: {{path: '{}'}}, registry: {{collection_interval: 30s}}}}
overrides: {{defaults: {{metrics_generator: {{processors: [span-metrics, service-graphs]}}}}}}
",
                folder.display()
            );
        }
        config
    }

    fn size(seed: u64) -> Size {
        Size {
            partitions: 1,
            shards: if seed % 5 == 4 { 2 } else { 1 },
        }
    }

    fn one_process(&self, seed: u64) -> (Cluster, Vec<Ports>) {
        // With five, other shards than the owners build the blocks.
        let shards = if seed % 5 == 3 {
            5
        } else {
            Self::size(seed).shards
        };
        let mut cluster = Cluster::new(
            seed,
            Size {
                shards,
                ..Self::size(seed)
            },
        );
        let server = cluster.member("vivace", "all", 0);
        let (section, poll) = (self.section.as_secs(), self.blocklist_poll.as_secs());
        let (partitions, sampling) = (self.partitions, SAMPLING.config(""));
        server.configure(|_| {
            format!(
                "server: {{http_listen_address: 127.0.0.1, grpc_listen_address: 127.0.0.1}}
distributor: {{receivers: {{otlp: {{protocols: {{http: {{endpoint: '127.0.0.1:{RECEIVER}'}}}}}}}}}}
storage: {{trace: {{backend: local, local: {{path: /bucket}}, wal: {{path: /data/wal}}, blocklist_poll: {poll}s}}}}
query_frontend: {{query_end_cutoff: 0s}}
ingest_log: {{embedded: {{partitions: {partitions}, segment_size: 1MiB, max_record_size: 512KiB, min_free_bytes: 0}}}}
live_store: {{flush_check_period: 2s, max_trace_idle: 2s, max_trace_live: 10s, max_block_duration: {section}s, max_block_bytes: 1000000}}
{sampling}"
            )
        });
        cluster.members = vec![server];
        let ports = Ports {
            member: 0,
            receiver: Some(RECEIVER),
            query: Some(FRONTEND),
            scheduler: Some(9095),
        };
        (cluster, vec![ports])
    }

    fn replicas(&self, seed: u64) -> (Cluster, Vec<Ports>) {
        let mut cluster = Cluster::new(seed, Self::size(seed));
        let (section, poll) = (self.section.as_secs(), self.blocklist_poll.as_secs());
        let (sampling, mut ports) = (SAMPLING.config("partitions: 3, "), Vec::new());
        cluster.members.clear();
        for number in 0..3 {
            let name = format!("vivace-{number}");
            let (http, receiver) = (FRONTEND + 10 * number, RECEIVER + number);
            let (member, grpc) = (cluster.member(&name, "querier", number), http + 1);
            member.configure(|_| {
                format!(
                    "target: scalable-single-binary
server: {{http_listen_address: 127.0.0.1, http_listen_port: {http}, grpc_listen_address: 127.0.0.1, grpc_listen_port: {grpc}}}
distributor: {{receivers: {{otlp: {{protocols: {{http: {{endpoint: '127.0.0.1:{receiver}'}}}}}}}}}}
ingest: {{kafka: {{address: 'kafka:9092', topic: spans}}}}
ingest_log: {{embedded: {{segment_size: 1MiB, max_record_size: 512KiB, min_free_bytes: 0}}}}
live_store: {{complete_block_timeout: 45s, ring: {{instance_id: {name}, instance_addr: 127.0.0.1}}}}
block_builder: {{consume_cycle_duration: {section}s}}
query_frontend: {{query_end_cutoff: 0s}}
storage: {{trace: {{backend: local, blocklist_poll: {poll}s, wal: {{path: /simulated/{name}/wal}}, local: {{path: /simulated/bucket}}}}}}
{sampling}"
                )
            });
            cluster.members.push(member);
            ports.push(Ports {
                member: number.into(),
                receiver: Some(receiver),
                query: Some(http),
                scheduler: Some(grpc),
            });
        }
        (cluster, ports)
    }

    fn microservices(&self, seed: u64) -> (Cluster, Vec<Ports>) {
        let size = Size {
            partitions: self.partitions,
            shards: 1,
        };
        let mut cluster = Cluster::new(seed, size);
        let spare = ["querier-1", "distributor-1", "live-store-zone-b-1"];
        (cluster.members).retain(|one| !spare.contains(&one.name.as_str()));
        let mut more = vec![
            ("backend-scheduler-0", "backend-scheduler"),
            ("backend-scheduler-1", "backend-scheduler"),
            ("backend-worker-0", "backend-worker"),
            ("backend-worker-1", "backend-worker"),
        ];
        more.extend(self.is_sampled.then_some(("sampler-0", "sampler")));
        more.extend((self.has_generator).then_some(("metrics-generator-0", "metrics-generator")));
        for (number, (name, target)) in (SCHEDULER..).zip(more) {
            cluster.members.push(cluster.member(name, target, number));
        }
        let (section, poll) = (self.section.as_secs(), self.blocklist_poll.as_secs());
        let (cycle, poll) = (format!("duration: {section}s"), format!("poll: {poll}s"));
        for (from, to) in [
            ("duration: 3s", &*cycle),
            ("poll: 5s", &poll),
            ("complete_block_timeout: 90s", "complete_block_timeout: 45s"),
            ("commit_interval: 2s", "commit_interval: 5s"),
            ("2s, heartbeat_timeout: 10s", "10s, heartbeat_timeout: 30s"),
            (
                "overrides: {defaults: {ingestion: {max_traces_per_user: 60}}}\n",
                "",
            ),
        ] {
            cluster.configure(from, to);
        }
        for member in &cluster.members {
            let keys = format!("partitions: 2, instance_id: {}, ", member.name);
            member.configure(|own| match self.is_sampled {
                true => {
                    own.replace("target: distributor", "target: sampler-gateway")
                        + &SAMPLING.config(&keys)
                }
                false => format!("{own}multitenancy_enabled: true\n"),
            });
        }
        let ports = cluster.members.iter().enumerate().map(|(member, one)| {
            let number = one.name.strip_prefix("backend-scheduler-");
            Ports {
                member,
                receiver: (one.name == "distributor-0").then_some(RECEIVER),
                query: (one.name == "query-frontend").then_some(FRONTEND),
                scheduler: number.map(|number| scheduler_port(u16::from(number == "1"))),
            }
        });
        let ports = ports.collect();
        (cluster, ports)
    }
}

fn scheduler_port(number: u16) -> u16 {
    10_001 + 10 * (SCHEDULER + number)
}
