//! The server under test: a process of our own on free loopback ports, or one that runs already.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use super::Error;
use super::connection::Connection;
use super::options::Options;
use super::result_cache::disabling_flag;
use crate::load::Samples;

/// How long a server may take until it is ready; replays take their time.
const READY_MAX: Duration = Duration::from_secs(300);
/// How long the answer to a probe may take.
const PROBE_MAX: Duration = Duration::from_secs(2);
/// Between two probes: what start-up times are exact to.
const PROBE_EVERY: Duration = Duration::from_millis(1);

const EXIT_DELAY: Duration = Duration::from_millis(500);
const LOG_LINES_IN_ERRORS: usize = 40;

/// After data was removed and the file system has committed that: freed blocks are discarded in the background.
const SETTLE: Duration = Duration::from_secs(4);
/// Folders in the data folder.
const BLOCKS: &str = "blocks";
const LOG: &str = "wal";

/// The credentials for an [`S3`].
pub const S3_USER: &str = "bench";
pub const S3_SECRET: &str = "benchmark";

/// What is different from the plain server.
#[derive(Debug, Clone, Default)]
pub struct Setup {
    /// Appended to the configuration.
    pub yaml: String,
    /// Where blocks go; into the data folder if not given.
    pub store: Option<S3>,
    /// Other servers run at the same time: pinned shards would all be on the first CPUs.
    pub beside_others: bool,
    /// Blocks are not compacted: their number is part of what is measured.
    pub keeps_blocks: bool,
    /// More keys of `backend_scheduler`: entries of a YAML flow mapping, each followed by a comma.
    pub scheduler: &'static str,
    /// More keys of `overrides.defaults`, in the same form.
    pub overrides: &'static str,
    /// More keys of `server`, of `storage.trace` and of its `wal`, in the same form.
    pub server: &'static str,
    pub storage: &'static str,
    pub wal: &'static str,
    /// Another binary than that of `--binary`.
    pub program: Option<PathBuf>,
    /// A local bucket outside the data folder, which outlives the server.
    pub bucket: Option<PathBuf>,
    /// The data folder stays small, so its removal is not waited for.
    pub skips_settling: bool,
    /// `query_frontend.result_cache` stays on.
    pub caches_results: bool,
}

/// A bucket of an S3 server without TLS.
#[derive(Debug, Clone)]
pub struct S3 {
    /// The server.
    pub address: SocketAddr,
    /// Its bucket.
    pub bucket: String,
}

/// A server that somebody else has started.
#[derive(Debug, Clone)]
#[allow(missing_docs, reason = "names say it")]
pub struct External {
    pub otlp_http: SocketAddr,
    pub otlp_grpc: SocketAddr,
    pub query: String,
    pub pid: u32,
}

/// A server. One of our own is killed, and its data removed, when this is dropped.
#[derive(Debug)]
pub struct Server {
    at: External,
    own: Option<Own>,
}

/// A server's data. When it is removed, the file system frees gigabytes with its next commits, which whoever syncs meanwhile waits for:
/// the next server's figures are to be its own.
#[derive(Debug)]
struct Folder {
    temporary: Option<tempfile::TempDir>,
    skips_settling: bool,
}

impl Folder {
    fn path(&self) -> &Path {
        self.temporary
            .as_ref()
            .map_or(Path::new(""), |folder| folder.path())
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        drop(self.temporary.take());
        if !self.skips_settling {
            rustix::fs::sync();
            std::thread::sleep(SETTLE);
        }
    }
}

#[derive(Debug)]
struct Own {
    folder: Folder,
    program: PathBuf,
    bucket: PathBuf,
    http: SocketAddr,
    grpc: SocketAddr,
    caches_results: bool,
    child: Option<Child>,
}

impl Server {
    /// The other server, or a new one that is ready.
    pub fn start(options: &Options) -> Result<Self, Error> {
        Self::start_with(options, &Setup::default())
    }

    /// The other server, or a new one with this difference that is ready.
    pub fn start_with(options: &Options, setup: &Setup) -> Result<Self, Error> {
        if let Some(at) = options.external() {
            return Ok(Self { at, own: None });
        }
        let mut server = Self::prepare_with(options, setup)?;
        server.launch()?;
        Ok(server)
    }

    /// A configuration on free ports; nothing runs yet.
    pub fn prepare(options: &Options) -> Result<Self, Error> {
        Self::prepare_with(options, &Setup::default())
    }

    /// A configuration with this difference; nothing runs yet.
    pub fn prepare_with(options: &Options, setup: &Setup) -> Result<Self, Error> {
        let folder = match &options.data {
            Some(data) => tempfile::tempdir_in(data),
            None => tempfile::tempdir(),
        };
        let folder = folder.map_err(Error::io("data folder"))?;
        let [http, grpc, otlp_http, otlp_grpc] = free_ports()?;
        let at = External {
            otlp_http,
            otlp_grpc,
            query: format!("http://{http}"),
            pid: 0,
        };
        let mut server = Self {
            at,
            own: Some(Own {
                program: setup.program.clone().map_or_else(|| options.binary(), Ok)?,
                bucket: (setup.bucket.clone()).unwrap_or_else(|| folder.path().join(BLOCKS)),
                folder: Folder {
                    temporary: Some(folder),
                    skips_settling: setup.skips_settling,
                },
                http,
                grpc,
                caches_results: setup.caches_results,
                child: None,
            }),
        };
        server.configure(options, setup)?;
        Ok(server)
    }

    /// Takes effect at its next start.
    pub(super) fn configure(&mut self, options: &Options, setup: &Setup) -> Result<(), Error> {
        let Some(own) = &mut self.own else {
            return Err(Error::Failed(
                "only a server of our own can be configured".into(),
            ));
        };
        own.caches_results = setup.caches_results;
        let Own {
            folder, http, grpc, ..
        } = &*own;
        let (otlp_http, otlp_grpc) = (self.at.otlp_http, self.at.otlp_grpc);
        let data = escape_for_yaml(folder.path());
        // Tempo would refuse the key.
        let shards = match options.shards {
            0 => String::new(),
            count => format!("shards: {count}\n"),
        };
        let (server, storage, wal) = (setup.server, setup.storage, setup.wal);
        let store = setup.store.as_ref().map_or_else(
            || format!("backend: local, local: {{path: '{}'}}", escape_for_yaml(&own.bucket)),
            |s3| {
                format!(
                    "backend: s3, s3: {{bucket: {}, endpoint: '{}', region: us-east-1, access_key: {S3_USER}, secret_key: {S3_SECRET}, insecure: true, forcepathstyle: true}}",
                    s3.bucket, s3.address
                )
            },
        );
        let (extra, scheduler) = (&setup.yaml, setup.scheduler);
        let pin = if setup.beside_others {
            "runtime: {pin: never}\n"
        } else {
            ""
        };
        let keeps = setup.keeps_blocks || options.no_compaction;
        let (overrides, limits) = (setup.overrides, options.tenant_limits());
        let yaml = format!(
            "{shards}\
             {pin}\
             backend_scheduler: {{{scheduler}local_work_path: '{data}/scheduler'}}\n\
             server: {{{server}http_listen_address: 127.0.0.1, http_listen_port: {}, grpc_listen_address: 127.0.0.1, grpc_listen_port: {}}}\n\
             distributor: {{receivers: {{otlp: {{protocols: {{http: {{endpoint: '{otlp_http}'}}, grpc: {{endpoint: '{otlp_grpc}'}}}}}}}}}}\n\
             storage: {{trace: {{{storage}{store}, wal: {{{wal}path: '{data}/{LOG}'}}}}}}\n\
             overrides: {{defaults: {{{overrides}{limits}compaction: {{compaction_disabled: {keeps}}}}}}}\n{extra}",
            http.port(),
            grpc.port(),
        );
        let config = folder.path().join("vivace.yaml");
        fs::write(&config, yaml).map_err(Error::io("configuration"))
    }

    /// Starts the process; the time until it is ready.
    pub fn launch(&mut self) -> Result<Duration, Error> {
        let Some(own) = &mut self.own else {
            return Err(Error::Failed(
                "only a server of our own can be started".into(),
            ));
        };
        let program = own.program.clone();
        let log = File::options()
            .create(true)
            .append(true)
            .open(own.log())
            .map_err(Error::io("log"))?;
        let no_cache = match own.caches_results {
            true => None,
            false => disabling_flag(&program, own.folder.path())?,
        };
        let started = Instant::now();
        let child = Command::new(&program)
            .arg(format!(
                "-config.file={}",
                own.folder.path().join("vivace.yaml").display()
            ))
            .args(no_cache)
            .current_dir(own.folder.path())
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(Error::io("log"))?)
            .stderr(log)
            .spawn()
            .map_err(Error::io(program.display().to_string()))?;
        self.at.pid = child.id();
        let child = own.child.insert(child);
        loop {
            check_interrupted()?;
            if probe(own.http) {
                return Ok(started.elapsed());
            }
            let ended = child.try_wait().map_err(Error::io("server"))?;
            if ended.is_some() || started.elapsed() > READY_MAX {
                let log = fs::read_to_string(own.folder.path().join("log.txt")).unwrap_or_default();
                let what = match ended {
                    Some(status) => format!("exited before it was ready ({status})"),
                    None => format!("is not ready after {READY_MAX:?}"),
                };
                return Err(Error::Failed(format!(
                    "{} {what}. Its log:\n{log}",
                    program.display()
                )));
            }
            std::thread::sleep(PROBE_EVERY);
        }
    }

    /// Kills it and starts it again, with empty caches; the time until it is ready.
    pub fn restart(&mut self) -> Result<Duration, Error> {
        self.kill();
        self.launch()
    }

    /// A new connection to its query API.
    pub(super) fn connect(&self) -> Result<Connection, Error> {
        Connection::new(&self.at.query)
    }

    /// The folder that is its bucket, if it is one of our own with a local bucket.
    pub fn bucket(&self) -> Option<PathBuf> {
        let own = self.own.as_ref();
        let own = own.map(|own| own.bucket.clone());
        own.filter(|path| path.is_dir())
    }

    /// The data folder of one of our own.
    pub fn folder(&self) -> Option<&Path> {
        self.own.as_ref().map(|own| own.folder.path())
    }

    /// What its `/metrics` say now.
    pub fn samples(&self) -> Result<Samples, Error> {
        let answer = self.connect()?.fetch("/metrics")?;
        Ok(Samples::parse(&String::from_utf8_lossy(&answer)))
    }

    /// What one of our own has logged.
    pub fn log(&self) -> String {
        let log = self.own.as_ref().map(|own| fs::read_to_string(own.log()));
        log.and_then(Result::ok).unwrap_or_default()
    }

    /// Adds the server's exit status, if it has exited, and the end of its log to an error.
    pub(super) fn explain(&mut self, error: &Error) -> Error {
        if let Err(interrupted) = check_interrupted() {
            return interrupted;
        }
        // A process closes its sockets before it can be waited for.
        std::thread::sleep(EXIT_DELAY);
        let child = self.own.as_mut().and_then(|own| own.child.as_mut());
        let status = child.and_then(|child| child.try_wait().ok()?);
        let status = status.map_or(String::new(), |status| {
            format!("The server has exited ({status}). ")
        });
        let log = self.log();
        let start = log
            .rmatch_indices('\n')
            .nth(LOG_LINES_IN_ERRORS)
            .map_or(0, |(at, _)| at + 1);
        Error::Failed(format!(
            "{error}\n{status}The end of its log:\n{}",
            &log[start..]
        ))
    }

    /// SIGKILL, and waits for the end.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.own.as_mut().and_then(|own| own.child.take()) {
            let _already_gone = child.kill();
            let _reaped = child.wait();
        }
    }

    /// Where it is.
    pub fn at(&self) -> &External {
        &self.at
    }
}

impl Own {
    fn log(&self) -> PathBuf {
        self.folder.path().join("log.txt")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns a path as it is written between single quotes in YAML.
pub(super) fn escape_for_yaml(path: &Path) -> String {
    path.to_string_lossy().replace('\'', "''")
}

/// Fails after SIGINT, SIGTERM or SIGHUP, in a scenario that handles them, so that its servers and folders are removed.
pub(super) fn check_interrupted() -> Result<(), Error> {
    let reason = vivace_shards::shutdown::signal().reason();
    reason.map_or(Ok(()), |reason| {
        Err(Error::Failed(format!("interrupted by {reason}")))
    })
}

/// A program of this project, beside this one.
pub fn sibling(name: &str) -> Result<PathBuf, Error> {
    let me = std::env::current_exe().map_err(Error::io("own path"))?;
    let path = me.with_file_name(name);
    if path.is_file() {
        return Ok(path);
    }
    let path = path.display();
    Err(Error::Failed(format!(
        "{path} is not there: build it first, as run.sh does"
    )))
}

/// Whether `/ready` answers 200.
pub fn probe(address: SocketAddr) -> bool {
    let ask = || -> std::io::Result<bool> {
        let mut stream = TcpStream::connect_timeout(&address, PROBE_MAX)?;
        stream.set_read_timeout(Some(PROBE_MAX))?;
        stream.write_all(b"GET /ready HTTP/1.0\r\nHost: bench\r\n\r\n")?;
        let mut status = [0; 12];
        stream.read_exact(&mut status)?;
        Ok(status.ends_with(b" 200"))
    };
    ask().unwrap_or(false)
}

/// As many as one server needs.
pub fn free_ports() -> Result<[SocketAddr; 4], Error> {
    let free = some_free_ports(4)?;
    Ok(std::array::from_fn(|at| free[at]))
}

/// Ports that were free a moment ago, below the range that outgoing connections take theirs from.
pub fn some_free_ports(count: usize) -> Result<Vec<SocketAddr>, Error> {
    let mut free = Vec::new();
    // Runs that start together have adjacent process IDs, and must not take the ports of each other's restarting servers.
    let from = 12_000 + (std::process::id() % 281 * 64) as u16;
    for port in from..from + 2_000 {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        if TcpListener::bind(address).is_ok() {
            free.push(address);
        }
        if free.len() == count {
            return Ok(free);
        }
    }
    Err(Error::Failed("no free ports".into()))
}
