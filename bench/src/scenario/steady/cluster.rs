//! The members of a deployment around Kafka, and their configurations.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::deployment::{
    BLOCKS, BUILDER, KEEP_COMPACTED, LIVE_STORE, Phase, REPLICA, SCHEDULER, WORKER,
};
use super::options::{Layout, SteadyOptions};
use crate::scenario::server::{escape_for_yaml, some_free_ports};
use crate::scenario::{Error, Options};

const FRONTEND: &str = "query-frontend";
/// Of the live store that starts last, and catches up.
const SPARE_ZONE: &str = "spare";

/// A member, before it runs.
#[derive(Clone)]
pub struct Place {
    pub name: String,
    pub target: &'static str,
    zone: String,
    pub http: SocketAddr,
    grpc: SocketAddr,
    gossip: SocketAddr,
    otlp: SocketAddr,
}

impl Place {
    /// With four ports.
    fn new((name, target, zone): (String, &'static str, String), ports: &[SocketAddr]) -> Self {
        Self {
            name,
            target,
            zone,
            http: ports[0],
            grpc: ports[1],
            gossip: ports[2],
            otlp: ports[3],
        }
    }

    /// A further live store of partition 0, which consumes all of it.
    pub fn spare() -> Result<Self, Error> {
        let member = (
            format!("live-store-{SPARE_ZONE}-0"),
            LIVE_STORE,
            SPARE_ZONE.into(),
        );
        Ok(Self::new(member, &some_free_ports(4)?))
    }
}

/// Names, targets and zones. The first has a live store.
fn members(options: &Options, layout: Layout, phase: Phase) -> Vec<(String, &'static str, String)> {
    let steady = &options.steady;
    let plain = |target: &'static str, n: u64| (format!("{target}-{n}"), target, String::new());
    if layout == Layout::Replicas {
        return (0..3).map(|number| plain(REPLICA, number)).collect();
    }
    let live_store = |zone: String, n: u64| (format!("live-store-{zone}-{n}"), LIVE_STORE, zone);
    let mut members = Vec::new();
    if phase == Phase::Live {
        members.push(live_store("a".into(), 0));
        members.extend(["querier", FRONTEND, "distributor"].map(|target| plain(target, 0)));
        return members;
    }
    for partition in 0..steady.steady_partitions {
        let zones = ('a'..='z').take(steady.steady_zones as usize);
        members.extend(zones.map(|zone| live_store(zone.into(), partition)));
        members.push(plain(BUILDER, partition));
    }
    let mut single = vec!["querier", WORKER, SCHEDULER, FRONTEND];
    match steady.steady_sampling {
        true => single.extend(["sampler", "sampler-gateway"]),
        false => single.push("distributor"),
    }
    // A sampler generates the metrics of its own spans.
    if steady.steady_generator && !steady.steady_sampling {
        single.push("metrics-generator");
    }
    members.extend(single.into_iter().map(|target| plain(target, 0)));
    members
}

/// What the configurations of all members share.
pub struct Cluster {
    steady: SteadyOptions,
    shards: usize,
    tenant_limits: &'static str,
    layout: Layout,
    folder: PathBuf,
    kafka: SocketAddr,
    pub phase: Phase,
    pub places: Vec<Place>,
}

impl Cluster {
    pub fn new(
        options: &Options,
        layout: Layout,
        folder: &Path,
        kafka: SocketAddr,
        phase: Phase,
    ) -> Result<Self, Error> {
        let members = members(options, layout, phase);
        let ports = some_free_ports(4 * members.len())?;
        let places = members.into_iter().zip(ports.as_chunks::<4>().0);
        let places = places.map(|(member, ports)| Place::new(member, ports));
        Ok(Self {
            steady: options.steady.clone(),
            shards: options.shards,
            tenant_limits: options.tenant_limits(),
            layout,
            folder: folder.to_owned(),
            kafka,
            phase,
            places: places.collect(),
        })
    }

    /// The addresses for OTLP/HTTP.
    pub fn receivers(&self) -> Vec<String> {
        let receives =
            |place: &&Place| ["distributor", "sampler-gateway", REPLICA].contains(&place.target);
        let receivers = self.places.iter().filter(receives);
        receivers.map(|place| place.otlp.to_string()).collect()
    }

    pub fn frontend(&self) -> &Place {
        self.running(FRONTEND)
    }

    /// The member that runs a component. A replica runs all.
    fn running(&self, target: &str) -> &Place {
        let found = self.places.iter().find(|place| place.target == target);
        found.unwrap_or(&self.places[0])
    }

    pub fn yaml(&self, place: &Place) -> String {
        let Place {
            name,
            target,
            zone,
            otlp,
            ..
        } = place;
        let steady = &self.steady;
        let (http, grpc, gossip) = (place.http.port(), place.grpc.port(), place.gossip.port());
        let (kafka, topic, seed) = (self.kafka, self.phase.topic(), self.places[0].gossip);
        let (shards, partitions) = (self.shards, steady.partitions(self.layout));
        let folder = escape_for_yaml(&self.folder);
        // With their defaults, the last spans would wait over ten minutes for their first merge.
        let (cycle, poll, backoff) = match self.phase {
            Phase::Searches | Phase::Live | Phase::Recent => ("", "", ""),
            Phase::Ingest => (
                "consume_cycle_duration: 60s, ",
                "blocklist_poll: 5s, ",
                "backoff: {max_period: 2s}, ",
            ),
        };
        let limit = match *target {
            LIVE_STORE => steady.steady_live_store_memory.as_deref(),
            BUILDER | REPLICA => steady.steady_memory.as_deref(),
            _ => None,
        };
        let limit = limit.unwrap_or("0");
        let catch_up = match zone == SPARE_ZONE {
            true => "complete_block_timeout: 24h, ",
            false => "",
        };
        let (mut peers, mut scheduler) = (String::new(), String::new());
        if self.layout == Layout::Cluster {
            let frontend = self.frontend().grpc;
            peers = format!("querier: {{frontend_worker: {{frontend_address: '{frontend}'}}}}\n");
            scheduler = format!(
                "backend_scheduler_addr: '{}', ",
                self.running(SCHEDULER).grpc
            );
        }
        let keep = if steady.steady_sampling {
            "keep: 100%, "
        } else {
            ""
        };
        let (mut generator, mut processors) = (String::new(), "");
        if steady.steady_generator {
            generator = format!(
                "metrics_generator: {{instance_id: {name}, storage: {{path: '{folder}/{name}/generator'}}}}\n"
            );
            processors = "metrics_generator: {processors: [span-metrics, service-graphs]}, ";
        }
        let overrides = match [processors, self.tenant_limits].concat().strip_suffix(", ") {
            Some(entries) => format!("overrides: {{defaults: {{{entries}}}}}\n"),
            None => String::new(),
        };
        format!(
            "target: {target}\n\
             memory: {{limit: {limit}}}\n\
             shards: {shards}\n\
             runtime: {{pin: never}}\n\
             server: {{http_listen_address: 127.0.0.1, http_listen_port: {http}, grpc_listen_address: 127.0.0.1, grpc_listen_port: {grpc}}}\n\
             distributor: {{receivers: {{otlp: {{protocols: {{http: {{endpoint: '{otlp}'}}}}}}}}}}\n\
             ingest: {{kafka: {{address: '{kafka}', topic: {topic}, auto_create_topic_default_partitions: {partitions}}}}}\n\
             adaptive_traces: {{{keep}instance_id: {name}, kafka: {{topic: {topic}-adaptive, decisions_topic: {topic}-decisions}}}}\n\
             memberlist: {{bind_addr: [127.0.0.1], bind_port: {gossip}, advertise_addr: 127.0.0.1, advertise_port: {gossip}, join_members: ['{seed}']}}\n\
             live_store: {{{catch_up}ring: {{instance_id: {name}, instance_addr: 127.0.0.1, instance_zone: '{zone}'}}, \
             partition_ring: {{min_partition_owners_duration: 1s}}, \
             wal: {{path: '{folder}/{name}/live'}}, shutdown_marker_dir: '{folder}/{name}/shutdown-marker'}}\n\
             block_builder: {{{cycle}instance_id: {name}, wal: {{path: '{folder}/{name}/builder'}}}}\n\
             {peers}{generator}\
             backend_worker: {{{backoff}{scheduler}{KEEP_COMPACTED}}}\n\
             backend_scheduler: {{local_work_path: '{folder}/{name}/scheduler'}}\n\
             storage: {{trace: {{{poll}backend: local, local: {{path: '{folder}/{BLOCKS}'}}, wal: {{path: '{folder}/{name}/wal'}}}}}}\n\
             {overrides}"
        )
    }
}
