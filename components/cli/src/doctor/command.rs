//! The command: its arguments, its deadline and its exit code.

use std::io::{self, Write};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use vivace_config::{Command, Config, Invocation, Loaded};
use vivace_shards::runtime::{Cpus, Plan};

use crate::doctor::finding::{Finding, Severity};
use crate::doctor::host::Host;
use crate::doctor::limits::{TIMEOUT, TIMEOUTS};
use crate::doctor::{bucket, disk, kafka, needs, peers, shared_bucket, tempo_wal};

const HELP: &str = "\
Usage: vivace doctor [--json] [--strict] [--timeout=DURATION] [flags of the server]

Checks the host or container, the data directories, the bucket, Kafka and the peers for the configured target, and says what to change.
Run it with the server's flags, user and limits. It is safe beside a running server.

  --json               print one JSON object
  --strict             exit with 1 after warnings too
  --timeout=DURATION   how long disks, bucket, Kafka and peers may take (default 20s)

The exit code is 0 if no check failed, 1 otherwise, and 2 for an invalid command line.
";

/// How the server would read its command line, and use its CPUs.
pub struct ServerSetup<'a> {
    pub load: &'a dyn Fn(Invocation) -> Result<Loaded, String>,
    pub shards: fn(&Config, Cpus) -> Plan,
}

struct Arguments {
    is_json: bool,
    is_strict: bool,
    timeout: Duration,
    invocation: Invocation,
}

/// Does what the arguments after `doctor` ask for, and gives the exit code.
pub fn run(
    arguments: &[String],
    server: &ServerSetup<'_>,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    // Whoever has closed a pipe has read enough, and still gets the exit code.
    let arguments = match parse(arguments) {
        Ok(Some(arguments)) => arguments,
        Ok(None) => {
            let _ = out.write_all(HELP.as_bytes());
            return 0;
        }
        Err(problem) => {
            let _ = writeln!(err, "{problem}\nvivace doctor --help shows the usage.");
            return 2;
        }
    };
    // Blocking is fine: the doctor runs on the main thread, not on a shard.
    let first_process = std::fs::read_to_string("/proc/1/cmdline").unwrap_or_default();
    let loaded = (server.load)(with_flags_of_server(arguments.invocation, &first_process));

    let mut findings = vec![configuration(&loaded)];
    let config = loaded.ok().map(|loaded| loaded.config);
    let host = Host::probe();
    findings.extend(host.judge(config.as_ref().unwrap_or(&Config::default()), server.shards));
    if let Some(config) = &config {
        findings.extend(beyond_the_host(config, &host.name(), arguments.timeout));
    }
    let worst = findings.iter().map(|finding| finding.status).max();
    let _ = match arguments.is_json {
        true => {
            let target = config.map(|config| config.target);
            let report =
                serde_json::json!({"status": worst, "target": target, "findings": findings});
            writeln!(out, "{report}")
        }
        false => print(&findings, out),
    };
    let bad = match arguments.is_strict {
        true => Severity::Warning,
        false => Severity::Failure,
    };
    u8::from(worst >= Some(bad))
}

/// If a container's first process is a server with the same configuration file, its flags come before the given ones.
fn with_flags_of_server(mut own: Invocation, command_line: &str) -> Invocation {
    let words = Vec::from_iter(command_line.split_terminator('\0'));
    if let Some(Ok(Command::Run(server))) = words.get(1..).map(Command::parse)
        && own.config_file.is_some()
        && own.config_file == server.config_file
    {
        own.expand_env |= server.expand_env;
        own.overlays = [server.overlays, own.overlays].concat();
        own.settings = [server.settings, own.settings].concat();
    }
    own
}

/// None: help is asked for.
fn parse(arguments: &[String]) -> Result<Option<Arguments>, String> {
    let (mut is_json, mut is_strict, mut timeout) = (false, false, TIMEOUT);
    let (mut rest, mut flags) = (arguments.iter(), Vec::new());
    while let Some(argument) = rest.next() {
        let (name, value) = match argument.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (argument.as_str(), None),
        };
        match (name, value) {
            ("-json" | "--json", None) => is_json = true,
            ("-strict" | "--strict", None) => is_strict = true,
            ("-timeout" | "--timeout", _) => {
                let value = value.or_else(|| rest.next().map(String::as_str));
                let value = value.and_then(|value| humantime::parse_duration(value).ok());
                let value = value.filter(|value| TIMEOUTS.contains(value));
                timeout = value.ok_or("--timeout needs a duration from 1s to 1h, such as 30s")?;
            }
            _ => flags.push(argument),
        }
    }
    match Command::parse(&flags).map_err(|error| error.to_string())? {
        Command::Run(invocation) => Ok(Some(Arguments {
            is_json,
            is_strict,
            timeout,
            invocation,
        })),
        Command::Help(_) => Ok(None),
        Command::Version | Command::Health { .. } => {
            Err("only configuration flags are allowed here".to_owned())
        }
    }
}

fn configuration(loaded: &Result<Loaded, String>) -> Finding {
    const CHECK: &str = "configuration";
    match loaded {
        Ok(loaded) if loaded.warnings.is_empty() => Finding::new(
            CHECK,
            Severity::Ok,
            format!("target {}", loaded.config.target),
        ),
        Ok(loaded) => {
            let (target, count) = (&loaded.config.target, loaded.warnings.len());
            Finding::new(
                CHECK,
                Severity::Note,
                format!("target {target}; warnings: {count}"),
            )
            .fix("run vivace with the same flags and -config.verify=true to see them")
        }
        Err(problem) => Finding::new(CHECK, Severity::Failure, problem)
            .fix("correct the configuration; until then disks, bucket and Kafka are not checked"),
    }
}

/// A check on a thread of its own, which is left behind if it hangs.
struct Running {
    findings: Receiver<Vec<Finding>>,
    /// What is said if it does not end in time.
    silence: Finding,
}

impl Running {
    fn start(silence: Finding, check: impl FnOnce() -> Vec<Finding> + Send + 'static) -> Self {
        let (sender, findings) = mpsc::channel();
        // Without a thread the sender is dropped, which `finish` reports.
        let _ = std::thread::Builder::new().spawn(move || sender.send(check()));
        Self { findings, silence }
    }

    fn finish(self, deadline: Instant) -> Vec<Finding> {
        let left = deadline.saturating_duration_since(Instant::now());
        self.findings
            .recv_timeout(left)
            .unwrap_or_else(|why| match why {
                RecvTimeoutError::Timeout => vec![self.silence],
                RecvTimeoutError::Disconnected => {
                    let message = "the check crashed, or no thread could be started for it";
                    vec![Finding::new(self.silence.check, Severity::Failure, message)]
                }
            })
    }
}

/// Disks, bucket, Kafka and peers, all at once.
fn beyond_the_host(config: &Config, host: &str, timeout: Duration) -> Vec<Finding> {
    let deadline = Instant::now() + timeout;
    let mut running = Vec::new();
    let least_free = config.ingest_log.embedded.min_free_bytes.0;
    let segment_bytes = config.ingest_log.embedded.segment_size.0;
    for folder in needs::folders(config) {
        let silence = disk::silence(&folder, timeout);
        running.push(Running::start(silence, move || {
            disk::check(&folder, least_free, segment_bytes)
        }));
    }
    let own = config.clone();
    running.push(Running::start(tempo_wal::silence(), move || {
        tempo_wal::check(&own)
    }));
    if let Some(access) = needs::bucket(config) {
        let (store, key) = (config.storage.trace.clone(), bucket::scratch_key());
        let silence = bucket::silence(&key, timeout);
        running.push(Running::start(silence, move || {
            bucket::check(&store, access, &key, timeout)
        }));
    }
    for topic in needs::topics(config) {
        let (config, host) = (config.clone(), host.to_owned());
        let silence = kafka::silence(&config, &topic, timeout);
        running.push(Running::start(silence, move || {
            kafka::check(&config, &host, &topic, timeout)
        }));
    }
    if needs::shared_bucket(config) {
        let config = config.clone();
        running.push(Running::start(shared_bucket::silence(), move || {
            shared_bucket::check(&config, timeout)
        }));
    }
    let (config, host) = (config.clone(), host.to_owned());
    running.push(Running::start(peers::silence(timeout), move || {
        peers::check(&config, &host, timeout)
    }));
    running
        .into_iter()
        .flat_map(|check| check.finish(deadline))
        .collect()
}

fn print(findings: &[Finding], out: &mut dyn Write) -> io::Result<()> {
    for finding in findings {
        write!(out, "{finding}")?;
    }
    let count = |status| findings.iter().filter(|one| one.status == status).count();
    let (failures, warnings) = (count(Severity::Failure), count(Severity::Warning));
    writeln!(out, "\nfailures: {failures}, warnings: {warnings}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_of_a_server_with_the_same_file_come_first() {
        let invocation = |line: &str| {
            parse(&Vec::from_iter(line.split(' ').map(String::from)))
                .unwrap()
                .unwrap()
                .invocation
        };
        let own = invocation("-config.file=a -target=querier");
        assert_eq!(
            with_flags_of_server(
                own.clone(),
                "/vivace\0-shards=1\0-config.file=a\0-config.expand-env\0"
            ),
            invocation("-config.file=a -config.expand-env -shards=1 -target=querier")
        );
        for other in [
            "",
            "/sbin/init\0splash\0",
            "/vivace\0-shards=1\0-config.file=b\0",
        ] {
            assert_eq!(with_flags_of_server(own.clone(), other), own);
        }
    }
}
