//! A cluster of real processes around a real Kafka, on free loopback ports, gone with the test.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use vivace_gateway_proxy::{ClusterKeys, assertion};
use vivace_kafka::testing::Setup;
use vivace_testkit::{eventually, free_ports, metric_value};

use super::offsets;
use crate::common::{Options, Result, Server, WAIT_MAX, agent, answer};

const ACTIVE_LIVE_STORES: &str = r#"tempo_ring_members{name="live-store",state="ACTIVE"}"#;
const ACTIVE_PARTITIONS: &str =
    r#"tempo_partition_ring_partitions{name="livestore-partitions",state="Active"}"#;
const CONNECTED_QUERIERS: &str = "tempo_query_frontend_connected_clients";

/// How many of each there are, and for how long live stores keep what is in blocks.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub distributors: usize,
    /// Also the number of live stores in each zone, and of block builders.
    pub partitions: usize,
    pub zones: usize,
    pub queriers: usize,
    pub frontends: usize,
    pub stay: Duration,
}

impl Size {
    pub const SMALL: Self = Self {
        distributors: 1,
        partitions: 1,
        zones: 2,
        queriers: 1,
        frontends: 1,
        stay: Duration::from_secs(1200),
    };
}

pub struct Cluster {
    pub kafka: vivace_kafka::testing::Cluster,
    /// Clients see one server: its ports are those of the first query front end and of the first distributor. It has no process of its own.
    pub face: Server,
    members: BTreeMap<String, Member>,
    folder: tempfile::TempDir,
    /// gRPC ports of the query front ends.
    frontends: Vec<u16>,
    /// Between its processes.
    tls: Option<Certificates>,
    size: Size,
    /// Ports of its members.
    gossip: Vec<u16>,
    extra_yaml: String,
    /// What new members run.
    program: PathBuf,
    /// Held for as long as the cluster runs.
    _place: fs::File,
}

/// Waits for one of two places, whichever process has them: with a dozen processes each, more clusters would hold each other up until they time out.
fn place() -> Result<fs::File> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    loop {
        for number in 0..2 {
            let place = fs::File::create(folder.join(format!("cluster-{number}.lock")))?;
            match place.try_lock() {
                Ok(()) => return Ok(place),
                Err(fs::TryLockError::WouldBlock) => {}
                Err(fs::TryLockError::Error(error)) => return Err(error.into()),
            }
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Certificates of 127.0.0.1 by an authority of their own, the same for every process.
pub struct Certificates(tempfile::TempDir);

impl Certificates {
    pub fn new() -> Result<Self> {
        let mut params = rcgen::CertificateParams::new(Vec::new())?;
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let authority = rcgen::CertifiedIssuer::self_signed(params, rcgen::KeyPair::generate()?)?;
        let key = rcgen::KeyPair::generate()?;
        let params = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()])?;
        let certificate = params.signed_by(&key, &authority)?;
        let made = Self(tempfile::tempdir()?);
        fs::write(made.path("ca.pem"), authority.pem())?;
        fs::write(made.path("cert.pem"), certificate.pem())?;
        fs::write(made.path("key.pem"), key.serialize_pem())?;
        Ok(made)
    }

    pub fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    /// The keys of a server, as a part of a YAML map.
    fn server(&self) -> String {
        let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|name| self.path(name));
        format!(
            "cert_file: {cert}, key_file: {key}, client_ca_file: {ca}, client_auth_type: RequireAndVerifyClientCert"
        )
    }

    /// Those of a client.
    fn client(&self) -> String {
        let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|name| self.path(name));
        format!("tls_enabled: true, tls_cert_path: {cert}, tls_key_path: {key}, tls_ca_path: {ca}")
    }
}

/// The processes that a partition needs.
fn of_partition(number: usize, zones: usize) -> Vec<(String, &'static str)> {
    let zones = ["a", "b"].iter().take(zones);
    let live_stores = zones.map(|zone| (format!("live-store-zone-{zone}-{number}"), "live-store"));
    let builder = (format!("block-builder-{number}"), "block-builder");
    live_stores.chain([builder]).collect()
}

/// One process.
struct Member {
    child: Option<Child>,
    program: PathBuf,
    config: PathBuf,
    http: u16,
    grpc: u16,
}

impl Member {
    fn log(&self) -> PathBuf {
        self.config.with_extension("log")
    }

    /// Where relative paths of its configuration lie.
    fn folder(&self) -> PathBuf {
        self.config.with_extension("")
    }

    fn launch(&mut self) -> Result {
        let log = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log())?;
        fs::create_dir_all(self.folder())?;
        let child = Command::new(&self.program)
            .arg(format!("-config.file={}", self.config.display()))
            .current_dir(self.folder())
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        self.child = Some(child);
        Ok(())
    }

    /// Behind a gateway, as an operator who has the cluster key.
    fn get(&self, path: &str) -> Result<(u16, String)> {
        let mut request = agent().get(format!("http://127.0.0.1:{}{path}", self.http));
        let config = fs::read_to_string(&self.config)?;
        if let Some((_, rest)) = config.split_once("cluster_key_file: ") {
            let keys = ClusterKeys::open(rest.split(',').next().unwrap_or_default())?;
            let now = crate::load::unix_nanos() / 1_000_000_000;
            request = request.header(assertion::HEADER, assertion::of_operator(&keys, now)?);
        }
        let answer = answer(request.call()?)?;
        Ok((answer.status, answer.text()))
    }

    fn post(&self, path: &str) -> Result<(u16, String)> {
        let url = format!("http://127.0.0.1:{}{path}", self.http);
        let answer = answer(agent().post(url).send_empty()?)?;
        Ok((answer.status, answer.text()))
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _already_gone = child.kill();
            let _reaped = child.wait();
        }
    }
}

impl Cluster {
    /// Starts everything and waits until it is ready and settled. None: there is no Kafka.
    pub fn start(size: Size, extra_yaml: &str) -> Result<Option<Self>> {
        Self::start_with(size, extra_yaml, None)
    }

    /// The same with certificates that the processes ask each other for.
    pub fn start_with(
        size: Size,
        extra_yaml: &str,
        tls: Option<Certificates>,
    ) -> Result<Option<Self>> {
        Self::start_on(&Setup::default(), size, extra_yaml, tls, None)
    }

    /// The same around other brokers, or with the program of another release.
    pub fn start_on(
        setup: &Setup,
        size: Size,
        extra_yaml: &str,
        tls: Option<Certificates>,
        program: Option<&Path>,
    ) -> Result<Option<Self>> {
        let place = place()?;
        let Some(kafka) = vivace_kafka::testing::Cluster::with(setup)? else {
            return Ok(None);
        };
        let mut cluster = Self {
            kafka,
            face: Server::prepare(Options::default())?,
            members: BTreeMap::new(),
            folder: tempfile::tempdir()?,
            frontends: free_ports(size.frontends)?,
            tls,
            size,
            gossip: Vec::new(),
            extra_yaml: extra_yaml.to_owned(),
            program: program
                .unwrap_or(env!("CARGO_BIN_EXE_vivace").as_ref())
                .to_owned(),
            _place: place,
        };
        cluster.frontends[0] = cluster.face.grpc;
        let mut names = vec![("query-frontend".to_owned(), "query-frontend")];
        let others = (1..size.frontends).map(|n| (format!("query-frontend-{n}"), "query-frontend"));
        names.extend(others);
        names.extend((0..size.partitions).flat_map(|number| of_partition(number, size.zones)));
        names.extend((0..size.queriers).map(|number| (format!("querier-{number}"), "querier")));
        let distributors =
            (0..size.distributors).map(|n| (format!("distributor-{n}"), "distributor"));
        names.extend(distributors);
        cluster.gossip = free_ports(names.len())?;
        for ((name, target), gossip) in names.iter().zip(cluster.gossip.clone()) {
            let ports = match name.as_str() {
                "query-frontend" => vec![cluster.face.http, cluster.face.grpc, 0, 0],
                "distributor-0" => {
                    let own = free_ports(2)?;
                    vec![
                        own[0],
                        own[1],
                        cluster.face.otlp_grpc,
                        cluster.face.otlp_http,
                    ]
                }
                _ => {
                    let mut own = free_ports(4)?;
                    if let Some(number) = name.strip_prefix("query-frontend-") {
                        own[1] = cluster.frontends[number.parse::<usize>()?];
                    }
                    own
                }
            };
            let text = cluster.config(name, target, &ports, gossip);
            cluster.launch(name, [ports[0], ports[1]], &(text + extra_yaml))?;
        }
        cluster.wait_ready()?;
        cluster.wait_settled()?;
        Ok(Some(cluster))
    }

    /// Adds a process of another kind.
    pub fn add(&mut self, name: &str, target: &str, yaml: &str) -> Result {
        let ports = free_ports(3)?;
        let text = self.config(name, target, &ports, ports[2]);
        self.launch(name, [ports[0], ports[1]], &(text + yaml))?;
        self.wait_ready()
    }

    /// Adds a sampler gateway with the configuration of the first members, and returns its OTLP/HTTP port.
    pub fn add_sampler_gateway(&mut self, name: &str) -> Result<u16> {
        Ok(self.add_receiver(name, "sampler-gateway", &self.extra_yaml.clone())?[3])
    }

    /// Adds a process that takes spans, and returns its ports: HTTP, gRPC, OTLP/gRPC, OTLP/HTTP.
    pub fn add_receiver(&mut self, name: &str, target: &str, yaml: &str) -> Result<[u16; 4]> {
        let ports = free_ports(5)?;
        let text = self.config(name, target, &ports, ports[4]);
        self.launch(name, [ports[0], ports[1]], &(text + yaml))?;
        self.wait_ready()?;
        Ok([ports[0], ports[1], ports[2], ports[3]])
    }

    /// Gives the topic one more partition. Its live stores and block builder start first, and wait for it.
    pub fn add_partition(&mut self) -> Result {
        let number = self.size.partitions;
        self.size.partitions += 1;
        for (name, target) in of_partition(number, self.size.zones) {
            let ports = free_ports(3)?;
            let text = self.config(&name, target, &ports, ports[2]);
            self.launch(&name, [ports[0], ports[1]], &(text + &self.extra_yaml))?;
            eventually(WAIT_MAX, || {
                let ready = self.page(&name, "/ready");
                Ok(ready.is_ok_and(|(_, why)| why.contains("is assigned to this")))
            })?;
        }
        self.kafka.grow("spans", self.size.partitions)?;
        self.wait_ready()
    }

    /// Takes the last partition away, as docs/operate/cluster.md says.
    pub fn take_partition_away(&mut self) -> Result {
        let number = self.size.partitions - 1;
        let mut names = of_partition(number, self.size.zones);
        let (first, _) = names.first().ok_or("there are no live stores")?;
        let first = self.member(first)?;
        let early = first.post("/live-store/prepare-downscale")?;
        assert_eq!(early.0, 409, "{}", early.1);
        let told = first.post("/live-store/prepare-partition-downscale")?;
        assert_eq!(told.0, 200, "{}", told.1);
        names.retain(|(_, target)| *target == "live-store");
        for (name, _) in names {
            let member = self.member(&name)?;
            eventually(WAIT_MAX, || {
                Ok(member.post("/live-store/prepare-downscale")?.0 == 204)
            })?;
            // In the default folder it would keep all later clusters of this machine from creating partitions.
            let marker = member.folder().join("marker/shutdown-requested.txt");
            assert!(marker.exists(), "{}", marker.display());
            self.stop(&name)?;
            self.members.remove(&name);
        }
        let builder = format!("block-builder-{number}");
        self.stop(&builder)?;
        self.members.remove(&builder);
        self.size.partitions = number;
        Ok(())
    }

    fn launch(&mut self, name: &str, [http, grpc]: [u16; 2], config: &str) -> Result {
        let path = self.folder.path().join(format!("{name}.yaml"));
        fs::write(&path, config)?;
        let mut member = Member {
            child: None,
            program: self.program.clone(),
            config: path,
            http,
            grpc,
        };
        member.launch()?;
        self.members.insert(name.to_owned(), member);
        Ok(())
    }

    fn config(&self, name: &str, target: &str, ports: &[u16], gossip: u16) -> String {
        let root = self.folder.path().display();
        let frontends = self
            .frontends
            .iter()
            .map(|port| format!("127.0.0.1:{port}"));
        let frontends = frontends.collect::<Vec<_>>().join(",");
        let [server_tls, client_tls] = match &self.tls {
            Some(tls) => [tls.server(), tls.client()],
            None => Default::default(),
        };
        let (address, partitions) = (self.kafka.address(), self.size.partitions);
        let stay = self.size.stay.as_secs();
        let members = self.gossip.iter().map(|port| format!("127.0.0.1:{port}"));
        let members: Vec<String> = members.collect();
        let zone = name.rsplit_once('-').map_or("", |(group, _)| group);
        let receivers = match target {
            "distributor" | "sampler-gateway" | "gateway" => format!(
                "{{otlp: {{protocols: {{grpc: {{endpoint: 127.0.0.1:{}}}, http: {{endpoint: 127.0.0.1:{}}}}}}}}}",
                ports[2], ports[3]
            ),
            _ => "{}".to_owned(),
        };
        format!(
            "target: {target}
server: {{http_listen_address: 127.0.0.1, http_listen_port: {}, grpc_listen_address: 127.0.0.1, grpc_listen_port: {}, grpc_tls_config: {{{server_tls}}}}}
distributor: {{receivers: {receivers}, ring: {{instance_id: {name}, instance_addr: 127.0.0.1}}}}
ingest: {{kafka: {{address: '{address}', topic: spans, auto_create_topic_default_partitions: {partitions}}}}}
memberlist:
  bind_addr: [127.0.0.1]
  bind_port: {gossip}
  advertise_addr: 127.0.0.1
  advertise_port: {gossip}
  join_members: {members:?}
  min_join_backoff: 100ms
  <<: {{{client_tls}}}
live_store_client: {{grpc_client_config: {{{client_tls}}}}}
backend_scheduler_client: {{grpc_client_config: {{{client_tls}}}}}
live_store:
  ring: {{instance_id: {name}, instance_addr: 127.0.0.1, instance_zone: {zone}, heartbeat_period: 1s, heartbeat_timeout: 5s}}
  partition_ring: {{min_partition_owners_duration: 100ms}}
  wal: {{path: {root}/{name}}}
  shutdown_marker_dir: {root}/{name}/marker
  commit_interval: 200ms
  complete_block_timeout: {stay}s
block_builder: {{instance_id: {name}, consume_cycle_duration: 2s, wal: {{path: {root}/{name}}}}}
querier: {{frontend_worker: {{frontend_address: '{frontends}', grpc_client_config: {{{client_tls}}}}}}}
storage:
  trace:
    backend: local
    blocklist_poll: 1s
    wal: {{path: {root}/{name}/wal}}
    local: {{path: {root}/blocks}}
",
            ports[0], ports[1]
        )
    }

    /// Repeats `check` until it returns true. The error has `what` and the end of each log.
    pub fn wait_until(&self, what: &str, check: impl FnMut() -> Result<bool>) -> Result {
        let waited = eventually(WAIT_MAX, check);
        waited.map_err(|error| format!("waiting for {what}: {error}\n{}", self.logs()).into())
    }

    /// Waits until a sample of a member's metrics is at least `least`.
    pub fn wait_for_metric(&self, name: &str, sample: &str, least: f64) -> Result {
        self.wait_until(&format!("{sample} of {name} to reach {least}"), || {
            Ok(self.metric(name, sample)? >= Some(least))
        })
    }

    /// The members that run, of those whose names begin with `prefix`.
    fn running(&self, prefix: &str) -> Vec<&str> {
        let members = self.members.iter();
        let running = members.filter(|(name, one)| name.starts_with(prefix) && one.child.is_some());
        running.map(|(name, _)| name.as_str()).collect()
    }

    /// Waits until the members that run have found each other, which `/ready` does not wait for: query frontends and queriers see
    /// every live store and partition in the rings, and every querier is connected to every query frontend.
    pub fn wait_settled(&self) -> Result {
        let (frontends, queriers) = (self.running("query-frontend"), self.running("querier"));
        let live_stores = self.running("live-store").len() as f64;
        for name in frontends.iter().chain(&queriers) {
            self.wait_for_metric(name, ACTIVE_LIVE_STORES, live_stores)?;
            self.wait_for_metric(name, ACTIVE_PARTITIONS, self.size.partitions as f64)?;
        }
        for name in frontends {
            self.wait_for_metric(name, CONNECTED_QUERIERS, queriers.len() as f64)?;
        }
        Ok(())
    }

    /// Waits for all members but those that the test has ended.
    pub fn wait_ready(&mut self) -> Result {
        let began = Instant::now();
        let started = self.members.iter().filter(|(_, one)| one.child.is_some());
        let names: Vec<String> = started.map(|(name, _)| name.clone()).collect();
        for name in names {
            loop {
                let member = self.member(&name)?;
                if let Some(child) = &mut member.child
                    && let Some(status) = child.try_wait()?
                {
                    return Err(format!("{name} ended with {status}:\n{}", self.log(&name)).into());
                }
                if member.get("/ready").is_ok_and(|(status, _)| status == 200) {
                    break;
                }
                if began.elapsed() > WAIT_MAX {
                    return Err(format!("{name} is not ready:\n{}", self.log(&name)).into());
                }
                std::thread::sleep(Duration::from_millis(20));
            }
        }
        // Partitions become active some time after their owners have come, and clients are told to come again.
        let live_stores = self
            .members
            .keys()
            .filter(|name| name.starts_with("live-store-zone-a"));
        let partitions = live_stores.count() as f64;
        let distributors = self
            .members
            .keys()
            .filter(|name| name.starts_with("distributor"));
        let distributors: Vec<String> = distributors.cloned().collect();
        self.wait_until("active partitions", || {
            for name in &distributors {
                if self.metric(name, ACTIVE_PARTITIONS)? != Some(partitions) {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    /// Where a member answers HTTP, and gRPC.
    pub fn ports(&self, name: &str) -> Result<[u16; 2]> {
        let member = self.members.get(name).ok_or("no such member")?;
        Ok([member.http, member.grpc])
    }

    fn member(&mut self, name: &str) -> Result<&mut Member> {
        let member = self.members.get_mut(name);
        member.ok_or_else(|| format!("there is no {name}").into())
    }

    pub fn names(&self) -> Vec<String> {
        self.members.keys().cloned().collect()
    }

    /// SIGKILL.
    pub fn kill(&mut self, name: &str) -> Result {
        if let Some(mut child) = self.member(name)?.child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// SIGKILL, and its folder is gone.
    pub fn lose_disk(&mut self, name: &str) -> Result {
        self.kill(name)?;
        Ok(fs::remove_dir_all(self.member(name)?.folder())?)
    }

    /// Starts a member that was ended with the program of another release.
    pub fn start_as(&mut self, name: &str, program: &Path) -> Result {
        self.member(name)?.program = program.to_owned();
        self.start_again(name)
    }

    /// Changes the configuration of a member that does not run.
    pub fn change_config(&mut self, name: &str, from: &str, to: &str) -> Result {
        let config = &self.member(name)?.config;
        let text = fs::read_to_string(config)?;
        assert!(text.contains(from), "{from}");
        Ok(fs::write(config, text.replace(from, to))?)
    }

    /// Starts a member that was killed.
    pub fn start_again(&mut self, name: &str) -> Result {
        self.start_all(&[name.to_owned()])
    }

    /// Starts members that were killed, and waits until everybody is ready.
    pub fn start_all(&mut self, names: &[String]) -> Result {
        for name in names {
            self.member(name)?.launch()?;
        }
        self.wait_ready()
    }

    /// Ends a member and starts it with more configuration.
    pub fn configure(&mut self, name: &str, extra_yaml: &str) -> Result {
        self.stop(name)?;
        let config = &self.member(name)?.config;
        let text = fs::read_to_string(config)?;
        fs::write(config, text + extra_yaml)?;
        self.start_again(name)
    }

    /// Restarts members with a shutdown delay that no test reaches the end of, and tells them to stop.
    pub fn begin_shutdown_delay(&mut self, names: &[&str]) -> Result {
        for name in names {
            self.configure(name, "shutdown_delay: 1h\n")?;
        }
        for name in names {
            let child = self.member(name)?.child.as_ref().ok_or("it does not run")?;
            vivace_testkit::signal(child.id(), "TERM")?;
            self.wait_until("the shutdown delay", || {
                Ok(self.page(name, "/ready")?.0 == 503)
            })?;
        }
        Ok(())
    }

    /// Holds a member: it keeps its connections and says nothing. Or lets it go on.
    pub fn hold(&mut self, name: &str, held: bool) -> Result {
        let child = self.member(name)?.child.as_ref().ok_or("it does not run")?;
        let signal = if held { "STOP" } else { "CONT" };
        Ok(vivace_testkit::signal(child.id(), signal)?)
    }

    /// Waits until all that the ingest topic has now is in committed blocks.
    pub fn wait_for_blocks(&self) -> Result {
        let builders = self.members.keys();
        let builders = builders.filter_map(|name| {
            let partition = name.strip_prefix("block-builder-")?;
            Some((name, partition))
        });
        for (name, partition) in builders {
            let committed = format!(
                "vivace_ingest_log_committed_offset{{group=\"live-store\",partition=\"{partition}\"}}"
            );
            // The builder's own end offset is only as far as it has read.
            let end = offsets::end(&self.kafka.address(), partition.parse()?)?;
            self.wait_for_metric(name, &committed, end as f64)?;
        }
        Ok(())
    }

    /// SIGTERM, and the exit status.
    pub fn stop(&mut self, name: &str) -> Result<std::process::ExitStatus> {
        let mut child = self.member(name)?.child.take().ok_or("it does not run")?;
        vivace_testkit::signal(child.id(), "TERM")?;
        let began = Instant::now();
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            if began.elapsed() > Duration::from_secs(30) {
                child.kill()?;
                return Err(format!("{name} does not stop:\n{}", self.log(name)).into());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    pub fn log(&self, name: &str) -> String {
        let log = self.members.get(name).map(Member::log);
        log.and_then(|path| fs::read_to_string(path).ok())
            .unwrap_or_default()
    }

    /// Everything that members have said, for a test that fails.
    pub fn logs(&self) -> String {
        let end = |name: &String| {
            let log = self.log(name);
            let lines: Vec<&str> = log.lines().collect();
            let last = lines[lines.len().saturating_sub(30)..].join("\n");
            format!("== {name}\n{last}\n")
        };
        self.members.keys().map(end).collect()
    }

    pub fn blocks(&self) -> PathBuf {
        Path::new(self.folder.path()).join("blocks")
    }

    pub fn config_of(&self, name: &str) -> Result<&Path> {
        Ok(&self.members.get(name).ok_or("no such member")?.config)
    }

    /// Status and text of a member's page.
    pub fn page(&self, name: &str, path: &str) -> Result<(u16, String)> {
        self.members.get(name).ok_or("no such member")?.get(path)
    }

    /// The value of a sample of a member's metrics.
    pub fn metric(&self, name: &str, sample: &str) -> Result<Option<f64>> {
        let (_, text) = self.page(name, "/metrics")?;
        Ok(metric_value(&text, sample))
    }
}
