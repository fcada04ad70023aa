//! One Kafka broker on free loopback ports.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use super::processes::Processes;
use crate::load::Process;
use crate::scenario::cpu::cpu_time;
use crate::scenario::scale::entries;
use crate::scenario::server::free_ports;
use crate::scenario::{Error, Options};

const DATA: &str = "data";
/// What `kafka-storage format` writes. The ID is 16 bytes in base64.
const IDENTITY: &str = "version=1\ncluster.id=dml2YWNlLWJlbmNoLTAwMQ\nnode.id=1\n";

/// The Kafka that was named, or that of the tests.
fn kafka_home(options: &Options) -> Result<PathBuf, Error> {
    let named = options.kafka_home.clone();
    let home = named.or_else(|| std::env::var_os("VIVACE_TEST_KAFKA").map(PathBuf::from));
    let missing = "a cluster needs Apache Kafka: --kafka-home names its folder";
    home.ok_or_else(|| Error::Failed(missing.into()))
}

pub struct Broker {
    processes: Processes,
    pid: u32,
    pub address: SocketAddr,
}

impl Broker {
    pub fn start(options: &Options) -> Result<Self, Error> {
        let libraries = kafka_home(options)?.join("libs");
        let libraries = libraries.canonicalize().map_err(Error::at(&libraries))?;
        let mut processes = Processes::new(options)?;
        let [address, controller, ..] = free_ports()?;
        let data = processes.folder().join(DATA);
        fs::create_dir(&data).map_err(Error::at(&data))?;
        processes.write(&format!("{DATA}/meta.properties"), IDENTITY)?;
        let properties = format!(
            "process.roles=broker,controller\n\
             node.id=1\n\
             controller.quorum.voters=1@{controller}\n\
             controller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://{address},CONTROLLER://{controller}\n\
             log.dirs={}\n\
             offsets.topic.replication.factor=1\n",
            data.display()
        );
        let properties = processes.write("server.properties", &properties)?;
        let mut java = Command::new("java");
        // The time of a compiler thread that has ended could not be told from the broker's own.
        java.args(["-Xmx512m", "-XX:-UseDynamicNumberOfCompilerThreads"])
            .args(["-XX:-UsePerfData", "-Djava.io.tmpdir=.", "-cp"])
            .arg(libraries.join("*"))
            .arg("kafka.Kafka")
            .arg(properties);
        let pid = processes.spawn("kafka", &mut java)?;
        processes.wait_until(&|| TcpStream::connect(address).is_ok())?;
        Ok(Self {
            processes,
            pid,
            address,
        })
    }

    /// CPU time so far, without that of the JIT compilers: a broker that has run for hours hardly needs them.
    pub fn cpu(&self) -> Result<Duration, Error> {
        let threads = Process::threads(self.pid);
        let compilers = threads.iter().filter(|one| one.name.contains("Compiler"));
        let compiling: Duration = compilers.map(|one| one.cpu).sum();
        Ok(cpu_time(self.pid)?.saturating_sub(compiling))
    }

    /// Bytes of a topic's log segments.
    pub fn bytes(&self, topic: &str) -> Result<u64, Error> {
        let mut bytes = 0;
        for partition in entries(&self.processes.folder().join(DATA))? {
            let name = partition.file_name().unwrap_or_default().to_string_lossy();
            if name.rsplit_once('-').is_none_or(|(of, _)| of != topic) {
                continue;
            }
            for file in entries(&partition)? {
                if file.extension().is_some_and(|end| end == "log") {
                    bytes += file.metadata().map_err(Error::at(&file))?.len();
                }
            }
        }
        Ok(bytes)
    }
}
