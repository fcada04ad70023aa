//! The processes and topics of a cluster that samples.

use std::cell::Cell;
use std::rc::Rc;

use vivace_kafka::sim::{Route, SimTopic, SimTopics};
use vivace_shards::sim::ProcessId;

use crate::cluster_clients::{FRONTEND, RECEIVER};
use crate::cluster_world::{Cluster, Member, Size};
use crate::common::Result;
use crate::sampling::books::span_number;
use crate::sampling::receiver::{self, Receiver};
use crate::sampling::world::{SETTLED, Settings, World};

/// Of the two topics. Two of them are used at first.
pub const PARTITIONS: u32 = 3;
/// The gRPC port of the backend scheduler.
pub const SCHEDULER: u16 = 10_301;
/// The HTTP port of a second query frontend, which takes the policies of a world that starts without any.
const CONTROL: u16 = 3300;
pub const SAMPLERS: &str = "sampler-";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// Kept spans go to an OTLP endpoint.
    Exporting,
    /// They go to the ingest topic, a live store and blocks.
    Storing,
    /// The same with a backend scheduler and a worker.
    Redacting,
}

pub struct SamplingCluster {
    pub world: World,
    pub spans: SimTopic,
    pub decisions: SimTopic,
    /// The process of the OTLP endpoint.
    pub endpoint: ProcessId,
    /// `adaptive_traces.partitions`.
    pub partitions: Cell<u32>,
}

impl SamplingCluster {
    /// The twin is a second `sampler-0`.
    pub fn start(seed: u64, layout: Layout, settings: Settings) -> Result<Self> {
        let size = Size {
            partitions: 1,
            shards: [1, 1, 4, 1, 2][seed as usize % 5],
        };
        let mut cluster = Cluster::new(seed, size);
        let needed: &[&str] = match layout {
            Layout::Exporting => &["query-frontend"],
            _ => &[
                "query-frontend",
                "querier-0",
                "live-store-zone-a-0",
                "block-builder-0",
            ],
        };
        (cluster.members).retain(|one| needed.contains(&one.name.as_str()));
        let mut more = Vec::new();
        for number in 0..2 {
            let name = format!("gateway-{number}");
            let gateway = cluster.member(&name, "sampler-gateway", 20 + number);
            let port = RECEIVER + number;
            let receivers = format!(
                "receivers: {{otlp: {{protocols: {{http: {{endpoint: '127.0.0.1:{port}'}}}}}}}}"
            );
            gateway.configure(|config| config.replace("receivers: {}", &receivers));
            more.push(gateway);
            more.push(cluster.member(&format!("{SAMPLERS}{number}"), "sampler", 22 + number));
        }
        if layout == Layout::Redacting {
            more.push(cluster.member("backend-scheduler", "backend-scheduler", 30));
            more.push(cluster.member("backend-worker", "backend-worker", 31));
        }
        let has_control = !settings.is_configured && layout != Layout::Exporting;
        if has_control {
            let control = cluster.member("query-frontend-1", "query-frontend", 25);
            let port = |port: u16| format!("listen_port: {port}");
            for own in 0..2 {
                control.configure(|all| all.replace(&port(FRONTEND + own), &port(CONTROL + own)));
            }
            more.push(control);
        }
        cluster.members.extend(more);
        cluster.twin = cluster.member("sampler-0", "sampler", 24);

        let (spans, decisions) = (SimTopic::new(PARTITIONS), SimTopic::new(PARTITIONS));
        let topics = [
            ("vivace-adaptive".to_owned(), spans.clone()),
            ("vivace-adaptive-decisions".to_owned(), decisions.clone()),
        ];
        for member in cluster.members.iter().chain([&cluster.twin]) {
            let own = topics
                .clone()
                .map(|(name, topic)| (name, topic.with_own_route()));
            (cluster.sim).durable(member.process, || SimTopics(own.into()));
            let mut keys = format!("partitions: 2, replicas: 2, instance_id: {}, ", member.name);
            if layout == Layout::Exporting {
                let url = format!("http://{}/v1/traces", receiver::ADDRESS);
                keys += &format!("forward: {{endpoint: '{url}'}}, ");
            }
            let backend = format!(
                "backend_scheduler: {{local_work_path: /scheduler, maintenance_interval: 10s, provider: {{redaction: {{rescan_delay: 10s}}}}}}
backend_worker: {{backend_scheduler_addr: '127.0.0.1:{SCHEDULER}'}}\n"
            );
            member.configure(|config| format!("{config}{backend}{}", settings.config(&keys)));
        }
        let endpoint = cluster.sim.add_process("endpoint", 1);
        let receiver = (layout == Layout::Exporting).then(|| (endpoint, Rc::<Receiver>::default()));
        let world = World::start(cluster, settings, 2, receiver)?;
        if has_control {
            world.policy_port.set(CONTROL);
        }
        if layout != Layout::Exporting {
            // Until the partition of the ingest topic is active.
            world.go_on(SETTLED)?;
        }
        Ok(Self {
            world,
            spans,
            decisions,
            endpoint,
            partitions: Cell::new(2),
        })
    }

    pub fn samplers(&self) -> impl Iterator<Item = &Member> {
        self.world.cluster.named(SAMPLERS)
    }

    /// Sets a member's route to the ingest topic and to both topics of sampling.
    pub fn set_kafka_route(&self, member: &Member, route: Route) {
        let sim = &self.world.cluster.sim;
        let own = sim.durable(member.process, || SimTopics(Default::default()));
        (own.0.values().chain([&member.topic])).for_each(|topic| topic.set_route(route));
    }

    pub fn restart(&self, member: &Member) {
        self.world.cluster.kill(member);
        self.world.cluster.start(member);
    }

    pub fn without_samplers(&self, steps: impl FnOnce() -> Result) -> Result {
        self.samplers().for_each(|one| self.world.cluster.kill(one));
        steps()?;
        (self.samplers()).for_each(|one| self.world.cluster.start(one));
        Ok(())
    }

    /// Kafka is about to lose those records of a partition of the adaptive topic whose offsets pass a test.
    pub fn excuse(&self, partition: u32, is_lost: impl Fn(u64) -> bool) -> Result {
        let records = self.spans.records(partition).into_iter();
        for record in records.filter(|record| is_lost(record.offset)) {
            let (_, batch) = vivace_protocol::record::decode(record.value)?;
            let view = batch.view();
            for row in 0..view.span_count() {
                let number = span_number(view.span(row).span_id().0);
                self.world.books().spans[number].is_excused = true;
            }
        }
        Ok(())
    }

    /// A partition of the adaptive topic loses its last records.
    pub fn truncate_spans(&self, partition: u32, records: u64) -> Result {
        if let Some(offset) = offset_before_end(&self.spans, partition, records) {
            self.excuse(partition, |own| own >= offset)?;
            self.spans.truncate(partition, offset);
        }
        Ok(())
    }

    /// Records that were done may be decided again, by the policies of today.
    pub fn expect_second_decisions(&self) {
        let floor = self.world.floor.get();
        self.world.books().expect(|all| {
            all.may_repeat = true;
            all.floors.insert(floor);
        });
    }
}

/// Of the record that is so many before the end, or of the first one. None: there is none.
pub fn offset_before_end(topic: &SimTopic, partition: u32, records: u64) -> Option<u64> {
    let all = topic.records(partition);
    let record = all.get(all.len().saturating_sub(records as usize))?;
    Some(record.offset)
}
