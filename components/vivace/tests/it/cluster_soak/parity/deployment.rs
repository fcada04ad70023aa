//! One process, three replicas or the microservices, behind the gateway, with S3 and memcached.

use std::net::SocketAddr;
use std::process::Command;

use tempfile::NamedTempFile;
use vivace_testkit::free_ports;

use crate::common::{Options, Result, Server};

pub const ONE_PROCESS: &[&str] = &["all"];
pub const REPLICAS: &[&str] = &["scalable-single-binary"; 3];
pub const MICROSERVICES: &[&str] = &[
    "gateway",
    "distributor",
    "query-frontend",
    "backend-scheduler",
    "backend-worker",
    "block-builder",
    "live-store",
    "live-store",
    "querier",
    "querier",
];

/// The addresses of what all deployments share.
pub struct Services {
    pub kafka: String,
    pub s3: SocketAddr,
    pub memcached: u16,
}

pub struct Deployment {
    /// Clients use the first.
    pub servers: Vec<Server>,
    /// For all spans, and for those that a label policy shows.
    pub tokens: [String; 2],
    _cluster_key: NamedTempFile,
}

/// Runs a command, and returns its output.
pub fn vivace(line: &str, token: &str) -> Result<String> {
    let output = Command::new(env!("CARGO_BIN_EXE_vivace"))
        .args(line.split(' '))
        .env("VIVACE_TOKEN", token)
        .output()?;
    if !output.status.success() {
        return Err(String::from_utf8(output.stderr)?.into());
    }
    Ok(String::from_utf8(output.stdout)?.trim_end().to_owned())
}

impl Deployment {
    pub fn start(targets: &[&str], services: &Services) -> Result<Self> {
        let cluster_key = NamedTempFile::new()?;
        std::fs::write(&cluster_key, "k".repeat(32))?;
        let scheduler = "backend_scheduler: {local_work_path: ./scheduler, provider: {compaction: {min_cycle_interval: 5s, min_input_blocks: 2, max_input_blocks: 2}}}\n";
        let mut servers: Vec<Server> = targets
            .iter()
            .map(|_| Server::prepare(Options::yaml(scheduler)))
            .collect::<Result<_>>()?;
        let (gossip, Services { s3, .. }, name) =
            (free_ports(targets.len())?, services, targets[0]);
        let bucket = format!(
            "backend: s3\n    blocklist_poll: 5s\n    s3: {{bucket: traces, prefix: {name}, endpoint: '{s3}', insecure: true, access_key: access, secret_key: secret}}"
        );
        for (number, (server, target)) in servers.iter().zip(targets).enumerate() {
            let ordinal = targets[..number]
                .iter()
                .filter(|other| *other == target)
                .count();
            let mut yaml = format!("target: {target}\nmultitenancy_enabled: true\n");
            let mut gateway = format!(
                "enabled: true, cluster_key_file: {}",
                cluster_key.path().display()
            );
            if targets == ONE_PROCESS {
                yaml += "querier: {read_sidecars: false}\nquery_frontend: {result_cache: false}\nlive_store: {max_block_duration: 1h}\n";
            } else {
                yaml += &clustered(
                    name,
                    &format!("{target}-{ordinal}"),
                    gossip[number],
                    &gossip,
                    services,
                );
            }
            if let [_, distributor, frontend, scheduler, ..] = &servers[..] {
                let upstream = |http, grpc| {
                    format!(
                        "{{http_address: '127.0.0.1:{http}', grpc_address: '127.0.0.1:{grpc}'}}"
                    )
                };
                gateway += &format!(
                    ", upstreams: {{distributor: {}, query_frontend: {}, backend_scheduler: {}}}",
                    upstream(distributor.otlp_http, distributor.otlp_grpc),
                    upstream(frontend.http, frontend.grpc),
                    upstream(scheduler.http, scheduler.grpc)
                );
                yaml = yaml
                    .replace(
                        "topic: gateway",
                        "topic: gateway, auto_create_topic_default_partitions: 2",
                    )
                    .replace("consume_cycle", "partitions_per_instance: 2, consume_cycle");
                yaml += &format!(
                    "querier: {{frontend_worker: {{frontend_address: '127.0.0.1:{}'}}}}\nbackend_worker: {{backend_scheduler_addr: '127.0.0.1:{}'}}\n",
                    frontend.grpc, scheduler.grpc
                );
            }
            yaml += &format!("gateway: {{{gateway}}}\n");
            server.edit_config(|config| config.replace("backend: local", &bucket) + &yaml)?;
        }
        let admin = vivace(
            &format!(
                "gateway init -config.file={}",
                servers[0].config_path().display()
            ),
            "",
        )?;
        servers.iter_mut().try_for_each(Server::launch)?;
        servers.iter_mut().try_for_each(Server::wait_ready)?;
        let token = |name: &str, policy: &str| {
            let gateway = format!("gateway --server {}", servers[0].url(""));
            vivace(
                &format!("{gateway} policy create {name} --tenant * {policy}"),
                &admin,
            )?;
            vivace(
                &format!("{gateway} token create {name} --policy {name}"),
                &admin,
            )
        };
        let tokens = [
            token("all", "--scope traces:read,traces:write,traces:delete")?,
            token(
                "some",
                "--scope traces:read --selector {resource.service.name!=`pay`}",
            )?,
        ];
        Ok(Self {
            servers,
            tokens,
            _cluster_key: cluster_key,
        })
    }

    /// Whether any process has logged this text.
    pub fn has_logged(&self, text: &str) -> bool {
        self.servers
            .iter()
            .any(|server| server.log().contains(text))
    }
}

/// The configuration of a process that has peers.
fn clustered(
    topic: &str,
    instance: &str,
    port: u16,
    gossip: &[u16],
    services: &Services,
) -> String {
    let Services {
        kafka, memcached, ..
    } = services;
    let members = Vec::from_iter(gossip.iter().map(|port| format!("127.0.0.1:{port}")));
    format!("ingest: {{kafka: {{address: '{kafka}', topic: {topic}}}}}
memberlist: {{bind_addr: [127.0.0.1], bind_port: {port}, advertise_addr: 127.0.0.1, join_members: {members:?}, min_join_backoff: 100ms}}
live_store: {{ring: {{instance_id: {instance}, instance_addr: 127.0.0.1}}, wal: {{path: ./live}}, shutdown_marker_dir: ./marker}}
block_builder: {{instance_id: {instance}, consume_cycle_duration: 15s, wal: {{path: ./builder}}}}
cache: {{caches: [{{roles: [frontend-search, parquet-footer, bloom], memcached: {{addresses: '127.0.0.1:{memcached}', timeout: 1s}}}}]}}
")
}
