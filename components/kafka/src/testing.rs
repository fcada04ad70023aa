//! Kafka for tests: nodes of a cluster on free loopback ports, gone with the test.
//!
//! It stands in the folder that `VIVACE_TEST_KAFKA` names (`core/testkit/install.sh kafka` makes it).

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rdkafka::admin::{AdminClient, AdminOptions, NewPartitions};
use rdkafka::client::DefaultClientContext;
use tempfile::TempDir;
use vivace_config::blocks::ingest::Kafka;
use vivace_testkit::{Process, Tool, free_port, installed};

/// Listener of clients without TLS and SASL; nodes use it among themselves.
const PLAIN: &str = "PLAINTEXT";

/// What a cluster is to be.
#[derive(Clone, Debug)]
pub struct Setup {
    /// Each is a broker and a controller.
    pub nodes: usize,
    /// Further listeners, by their protocol: `SSL`, `SASL_PLAINTEXT`, `SASL_SSL`.
    pub listeners: Vec<&'static str>,
    /// Further lines of `server.properties`.
    pub properties: String,
    /// Users of SCRAM, as `kafka-storage format --add-scram` takes them.
    pub scram: Vec<String>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            nodes: 1,
            listeners: Vec::new(),
            properties: String::new(),
            scram: Vec::new(),
        }
    }
}

/// A running cluster.
pub struct Cluster {
    program: PathBuf,
    nodes: Vec<Node>,
}

struct Node {
    process: Process,
    /// Of each listener. The first one is [`PLAIN`].
    ports: Vec<(&'static str, u16)>,
    folder: TempDir,
}

impl Cluster {
    /// One node. None: Kafka is not installed, and the test is skipped.
    pub fn start() -> io::Result<Option<Self>> {
        Self::with(&Setup::default())
    }

    /// None: Kafka is not installed, and the test is skipped.
    pub fn with(setup: &Setup) -> io::Result<Option<Self>> {
        let Some(program) = installed(Tool::Kafka) else {
            return Ok(None);
        };
        // For tests that make clients without `settings::common`.
        openssl_sys::init();
        let mut places = Vec::new();
        for _ in 0..setup.nodes {
            let controller = free_port()?;
            let mut ports = vec![(PLAIN, free_port()?)];
            for name in &setup.listeners {
                ports.push((name, free_port()?));
            }
            places.push((controller, ports));
        }
        let voters = places.iter().zip(1..);
        let voter =
            |((controller, _), id): (&(u16, _), usize)| format!("{id}@127.0.0.1:{controller}");
        let voters: Vec<String> = voters.map(voter).collect();
        let voters = voters.join(",");
        let mut nodes = Vec::new();
        for ((controller, ports), id) in places.into_iter().zip(1..) {
            let folder = tempfile::tempdir()?;
            let data = folder.path().join("data");
            fs::create_dir(&data)?;
            let text = properties(setup, &data, id, controller, &voters, &ports);
            fs::write(folder.path().join("server.properties"), text)?;
            format(&program, setup, folder.path(), id)?;
            let process = run(&program, folder.path())?;
            nodes.push(Node {
                process,
                ports,
                folder,
            });
        }
        nodes.iter_mut().try_for_each(Node::wait_until_listening)?;
        Ok(Some(Self { program, nodes }))
    }

    /// The addresses of all nodes, for clients without TLS and SASL.
    pub fn address(&self) -> String {
        self.address_of(PLAIN)
    }

    /// The addresses of another listener.
    pub fn address_of(&self, listener: &str) -> String {
        let port = |node: &Node| {
            let found = node.ports.iter().find(|(name, _)| *name == listener);
            found.map(|(_, port)| format!("127.0.0.1:{port}"))
        };
        let ports: Vec<String> = self.nodes.iter().filter_map(port).collect();
        ports.join(",")
    }

    /// Settings for a topic of few partitions.
    pub fn config(&self, topic: &str) -> Kafka {
        Kafka {
            address: self.address(),
            topic: topic.to_owned(),
            auto_create_topic_default_partitions: 4,
            ..Kafka::default()
        }
    }

    /// Gives a topic more partitions.
    pub fn grow(&self, topic: &str, partitions: usize) -> io::Result<()> {
        let admin = self.admin()?;
        let (more, options) = (NewPartitions::new(topic, partitions), AdminOptions::new());
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        let grown = runtime.block_on(admin.create_partitions([&more], &options));
        for topic in grown.map_err(io::Error::other)? {
            topic.map_err(|(name, code)| io::Error::other(format!("{name}: {code}")))?;
        }
        Ok(())
    }

    /// Deletes a topic, with the offsets that groups have committed for it.
    pub fn delete_topic(&self, topic: &str) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        let deleted = runtime.block_on(self.admin()?.delete_topics(&[topic], &AdminOptions::new()));
        for topic in deleted.map_err(io::Error::other)? {
            topic.map_err(|(name, code)| io::Error::other(format!("{name}: {code}")))?;
        }
        Ok(())
    }

    fn admin(&self) -> io::Result<AdminClient<DefaultClientContext>> {
        let mut config = rdkafka::ClientConfig::new();
        config.set("bootstrap.servers", self.address());
        config.create().map_err(io::Error::other)
    }

    /// Ends a node as a crash would.
    pub fn kill(&mut self, node: usize) {
        self.nodes[node].process.kill();
    }

    /// Starts a node that was killed, with its data.
    pub fn start_again(&mut self, node: usize) -> io::Result<()> {
        let node = &mut self.nodes[node];
        node.process = run(&self.program, node.folder.path())?;
        node.wait_until_listening()
    }

    /// Deletes the data of a node that was killed.
    pub fn wipe(&self, node: usize) -> io::Result<()> {
        let data = self.nodes[node].folder.path().join("data");
        let identity = fs::read(data.join("meta.properties"))?;
        fs::remove_dir_all(&data)?;
        fs::create_dir(&data)?;
        fs::write(data.join("meta.properties"), identity)
    }

    /// Holds a node: it keeps its connections and says nothing. Or lets it go on.
    pub fn hold(&self, node: usize, held: bool) -> io::Result<()> {
        let signal = if held { "STOP" } else { "CONT" };
        self.nodes[node].process.signal(signal)
    }

    /// What a node has told, for a test that fails.
    pub fn log(&self, node: usize) -> String {
        fs::read_to_string(self.nodes[node].folder.path().join("log")).unwrap_or_default()
    }
}

impl Node {
    fn wait_until_listening(&mut self) -> io::Result<()> {
        let address = ([127, 0, 0, 1], self.ports[0].1).into();
        self.process.wait_until_listening(address)
    }
}

fn properties(
    setup: &Setup,
    data: &Path,
    id: usize,
    controller: u16,
    voters: &str,
    ports: &[(&str, u16)],
) -> String {
    let mut listeners = format!("CONTROLLER://127.0.0.1:{controller}");
    let mut protocols = "CONTROLLER:PLAINTEXT".to_owned();
    let mut advertised = Vec::new();
    for (name, port) in ports {
        let _ = write!(listeners, ",{name}://127.0.0.1:{port}");
        let _ = write!(protocols, ",{name}:{name}");
        advertised.push(format!("{name}://127.0.0.1:{port}"));
    }
    let (replicas, data) = (setup.nodes, data.display());
    let advertised = advertised.join(",");
    let in_sync = replicas / 2 + 1;
    format!(
        "process.roles=broker,controller
node.id={id}
controller.quorum.voters={voters}
controller.listener.names=CONTROLLER
listeners={listeners}
advertised.listeners={advertised}
listener.security.protocol.map={protocols}
inter.broker.listener.name={PLAIN}
log.dirs={data}
default.replication.factor={replicas}
min.insync.replicas={in_sync}
offsets.topic.replication.factor={replicas}
offsets.topic.num.partitions=1
transaction.state.log.replication.factor={replicas}
transaction.state.log.min.isr={in_sync}
transaction.state.log.num.partitions=1
# A node that was killed comes back at once.
broker.heartbeat.interval.ms=200
broker.session.timeout.ms=1000
log.retention.check.interval.ms=200
log.cleaner.dedupe.buffer.size=2000000
log.cleaner.threads=1
num.network.threads=2
num.io.threads=2
{}
",
        setup.properties
    )
}

/// Makes the folder of a node a part of the cluster.
fn format(program: &Path, setup: &Setup, folder: &Path, id: usize) -> io::Result<()> {
    // 16 bytes in base64.
    let cluster = "dml2YWNlLXRlc3RzLTAwMQ";
    if setup.scram.is_empty() {
        // What the tool below writes too, which takes seconds.
        let text = format!("version=1\ncluster.id={cluster}\nnode.id={id}\n");
        return fs::write(folder.join("data/meta.properties"), text);
    }
    let mut command = java(program, folder)?;
    command.args(["kafka.tools.StorageTool", "format", "-t", cluster, "-c"]);
    command.arg(folder.join("server.properties"));
    for user in &setup.scram {
        command.args(["--add-scram", user]);
    }
    match command.status()?.success() {
        true => Ok(()),
        false => {
            let log = fs::read_to_string(folder.join("log"))?;
            Err(io::Error::other(format!(
                "Kafka cannot use its folder: {log}"
            )))
        }
    }
}

fn run(program: &Path, folder: &Path) -> io::Result<Process> {
    let mut command = java(program, folder)?;
    command
        .arg("kafka.Kafka")
        .arg(folder.join("server.properties"));
    Process::spawn(&mut command)
}

/// Where the installation has an archive of classes, which halves the time of a start.
fn archive(program: &Path) -> String {
    let file = program.join("classes.jsa");
    format!("-XX:SharedArchiveFile={}", file.display())
}

/// Java with little memory that starts soon.
fn java(program: &Path, folder: &Path) -> io::Result<Command> {
    let log = File::options()
        .create(true)
        .append(true)
        .open(folder.join("log"))?;
    let mut command = Command::new("java");
    command
        .args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
        // A JVM that is killed does not remove its temporary files.
        .arg("-XX:-UsePerfData")
        .arg(format!("-Djava.io.tmpdir={}", folder.display()))
        // Java goes on without it if it is missing.
        .arg(archive(program))
        .arg("-cp")
        .arg(program.join("libs/*"))
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    Ok(command)
}
