//! An OpenTelemetry Collector that samples on free loopback ports, and exports what it keeps.

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::scenario::Error;
use crate::scenario::options::Options;
use crate::scenario::server::{External, free_ports};

const READY_MAX: Duration = Duration::from_secs(60);
const PROBE_EVERY: Duration = Duration::from_millis(20);

/// The binary, if the options or the environment name one.
pub fn program(options: &Options) -> Result<Option<PathBuf>, Error> {
    if let Some(named) = &options.collector {
        let found = fs::canonicalize(named).map_err(Error::io(named.display().to_string()))?;
        return Ok(Some(found));
    }
    let folder = std::env::var_os("VIVACE_TEST_COLLECTOR").map(PathBuf::from);
    Ok(folder
        .map(|folder| folder.join("otelcol"))
        .filter(|path| path.is_file()))
}

/// Killed when this is dropped.
pub struct Collector {
    /// Its receivers and process; queries go to the backend.
    pub at: External,
    child: Child,
    folder: TempDir,
}

impl Collector {
    pub fn start(program: &Path, tail_sampling: &str, backend: &External) -> Result<Self, Error> {
        let folder = tempfile::tempdir().map_err(Error::io("collector's folder"))?;
        let [otlp_http, otlp_grpc, ..] = free_ports()?;
        let yaml = format!(
            "receivers: {{otlp: {{protocols: {{http: {{endpoint: '{otlp_http}'}}, grpc: {{endpoint: '{otlp_grpc}'}}}}}}}}\n\
             processors: {{tail_sampling: {tail_sampling}}}\n\
             exporters: {{otlp_grpc: {{endpoint: '{}', tls: {{insecure: true}}, compression: none, sending_queue: {{queue_size: 100000}}}}}}\n\
             service: {{telemetry: {{metrics: {{level: none}}}}, pipelines: {{traces: {{receivers: [otlp], processors: [tail_sampling], exporters: [otlp_grpc]}}}}}}\n",
            backend.otlp_grpc
        );
        let config = folder.path().join("collector.yaml");
        fs::write(&config, yaml).map_err(Error::io("collector's configuration"))?;
        let log = File::create(folder.path().join("log.txt")).map_err(Error::io("log"))?;
        let child = Command::new(program)
            .arg("--config")
            .arg(config)
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(Error::io("log"))?)
            .stderr(log)
            .spawn()
            .map_err(Error::io(program.display().to_string()))?;
        let at = External {
            otlp_http,
            otlp_grpc,
            pid: child.id(),
            ..backend.clone()
        };
        let mut collector = Self { at, child, folder };
        collector.wait_until_ready()?;
        Ok(collector)
    }

    fn wait_until_ready(&mut self) -> Result<(), Error> {
        let began = Instant::now();
        let receivers = [self.at.otlp_http, self.at.otlp_grpc];
        while !receivers
            .iter()
            .all(|address| TcpStream::connect(address).is_ok())
        {
            let ended = self.child.try_wait().map_err(Error::io("collector"))?;
            if ended.is_some() || began.elapsed() > READY_MAX {
                let log =
                    fs::read_to_string(self.folder.path().join("log.txt")).unwrap_or_default();
                return Err(Error::Failed(format!(
                    "the collector is not ready: {ended:?}\n{log}"
                )));
            }
            std::thread::sleep(PROBE_EVERY);
        }
        Ok(())
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        let _already_gone = self.child.kill();
        let _reaped = self.child.wait();
    }
}
