//! `vivace demo`.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;
use vivace_testkit::{PATIENCE, Process, eventually};

use super::{SECOND, run, vivace};
use crate::common::{Result, agent, list, send, with_params};
use crate::load::unix_nanos;
use crate::support::prometheus::Prometheus;

/// A demo whose working directory and TMPDIR are `home`.
struct Demo {
    process: Process,
    home: TempDir,
    output: TempDir,
}

impl Demo {
    fn start(command: &mut Command) -> Result<Self> {
        let (home, output) = (tempfile::tempdir()?, tempfile::tempdir()?);
        let file = File::create(output.path().join("text"))?;
        command.current_dir(&home).env("TMPDIR", home.path());
        let process = Process::spawn(command.stdout(file.try_clone()?).stderr(file))?;
        Ok(Self {
            process,
            home,
            output,
        })
    }

    fn text(&self) -> Result<String> {
        Ok(fs::read_to_string(self.output.path().join("text"))?)
    }

    /// The URL that it prints.
    fn wait_ready(&mut self) -> Result<String> {
        eventually(PATIENCE * 2, || {
            Ok(self.process.try_wait()?.is_some() || self.text()?.contains("Ctrl-C"))
        })?;
        let text = self.text()?;
        let mut lines = text.lines();
        let url = lines.find_map(|line| line.strip_prefix("The demo is ready. Open "));
        Ok(url.ok_or(text.as_str())?.to_owned())
    }

    fn stop(mut self, signal: &str) -> Result {
        self.process.signal(signal)?;
        eventually(PATIENCE, || Ok(self.process.try_wait()?.is_some()))?;
        let code = self.process.try_wait()?.and_then(|status| status.code());
        assert_eq!(code, Some(0), "{}", self.text()?);
        assert_eq!(entries(self.home.path())?, 0);
        Ok(())
    }
}

fn entries(folder: &Path) -> Result<usize> {
    Ok(fs::read_dir(folder)?.count())
}

/// What the descriptors of a process refer to.
fn open_files(pid: u32) -> Result<Vec<String>> {
    let links = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten();
    let targets = links.filter_map(|link| fs::read_link(link.path()).ok());
    Ok(targets.map(|path| path.display().to_string()).collect())
}

/// The local addresses of its TCP and UDP sockets, in the kernel's notation.
fn socket_addresses(pid: u32) -> Result<Vec<String>> {
    let (files, mut addresses) = (open_files(pid)?, Vec::new());
    for table in ["tcp", "tcp6", "udp", "udp6"] {
        let table = fs::read_to_string(format!("/proc/{pid}/net/{table}")).unwrap_or_default();
        for row in table.lines().skip(1) {
            let columns: Vec<_> = row.split_whitespace().collect();
            if files.contains(&format!("socket:[{}]", columns[9])) {
                addresses.push(columns[1].to_owned());
            }
        }
    }
    Ok(addresses)
}

#[test]
fn the_demo_has_an_incident_and_live_traffic_and_ignores_its_environment() -> Result {
    check_demo(None)
}

#[test]
fn the_demo_writes_its_metrics_to_prometheus() -> Result {
    Prometheus::start()?.map_or(Ok(()), |prometheus| check_demo(Some(prometheus)))
}

fn check_demo(prometheus: Option<Prometheus>) -> Result {
    let bystander = TcpListener::bind("127.0.0.1:0")?;
    let elsewhere = format!("http://{}", bystander.local_addr()?);
    let mut command = vivace(&["demo", "--free-ports", "--seed", "1"]);
    command
        .env("VIVACE_CONFIG_FILE", "missing.yaml")
        .env("OTEL_TRACES_EXPORTER", "otlp")
        .env("OTEL_EXPORTER_OTLP_ENDPOINT", &elsewhere)
        .env("HTTP_PROXY", &elsewhere)
        .env_remove("NO_PROXY")
        .env_remove("no_proxy");
    if let Some(prometheus) = &prometheus {
        command.args(["--remote-write", &prometheus.url("/api/v1/write")]);
    }
    let mut demo = Demo::start(&mut command)?;
    let url = demo.wait_ready()?;
    let ready = unix_nanos() / SECOND;
    let get = |path: &str, parameters: &[(&str, &str)]| -> Result<Value> {
        let url = format!("{url}{}", with_params(path, parameters));
        send("GET", &url, &[])?.json()
    };

    let causes = get("/api/causes", &[])?;
    let first = &causes["causes"][0];
    assert_eq!(first["service"], "acme-pay.example", "{causes}");
    assert!(causes["baselineTraces"].as_u64() > Some(7000), "{causes}");
    let query = first["findings"][0]["query"].as_str().ok_or("no query")?;
    assert!(!list(&get("/api/search", &[("q", query)])?["traces"]).is_empty());

    // Assistants and redaction use the same port.
    let post = agent().post(format!("{url}/api/mcp"));
    let post = post.header("Accept", "application/json, text/event-stream");
    let ping = r#"{"jsonrpc": "2.0", "id": 1, "method": "ping"}"#;
    let pong = post.content_type("application/json").send(ping)?;
    assert_eq!(pong.status(), 200);
    let server = url.trim_start_matches("http://");
    let mut redact = vivace(&["backend", "redact", "--server", server]);
    run(redact.args(["--query", "{ span.a = `b` }"]), b"")?.expect(0, &[]);

    // Live traffic goes on, through a sampler.
    let put = agent().put(format!("{url}/adaptive-traces/api/v1/policy-set"));
    let stored = put.header("If-Match", "*").content_type("application/json");
    assert_eq!(stored.send(r#"{"keep": "5%"}"#)?.status(), 200);
    let (start, end) = ((ready - 6).to_string(), (ready + 600).to_string());
    let q = "{ resource.service.name = `web` } with(unsampled=true)";
    eventually(PATIENCE, || {
        let found = get("/api/search", &[("q", q), ("start", &start), ("end", &end)])?;
        Ok(!list(&found["traces"]).is_empty())
    })?;
    if let Some(prometheus) = &prometheus {
        let edge = r#"traces_service_graph_request_total{client="web", server="catalog"}"#;
        eventually(PATIENCE, || Ok(!prometheus.query(edge)?.is_empty()))?;
    }

    let pid = demo.process.id();
    let addresses = socket_addresses(pid)?;
    let is_loopback = |address: &String| address.starts_with("0100007F:");
    assert!(
        !addresses.is_empty() && addresses.iter().all(is_loopback),
        "{addresses:?}"
    );
    assert_eq!(entries(demo.home.path())?, 1);
    let files = open_files(pid)?;
    assert!(!files.iter().any(|file| file.starts_with("/var/tempo")));
    demo.stop("TERM")?;
    bystander.set_nonblocking(true)?;
    let accepted = bystander.accept().map(drop).map_err(|error| error.kind());
    assert_eq!(accepted, Err(ErrorKind::WouldBlock));
    Ok(())
}

#[test]
fn a_demo_that_is_interrupted_while_it_starts_leaves_nothing() -> Result {
    let demo = Demo::start(&mut vivace(&["demo", "--free-ports"]))?;
    eventually(PATIENCE, || Ok(entries(demo.home.path())? == 1))?;
    demo.stop("INT")
}

#[test]
fn a_busy_port_gets_no_spans_and_the_error_names_a_way_out() -> Result {
    let (home, other) = (tempfile::tempdir()?, TcpListener::bind("127.0.0.1:0")?);
    let port = other.local_addr()?.port().to_string();
    for flag in ["--port", "--otlp-grpc-port", "--otlp-http-port"] {
        let mut command = vivace(&["demo", "--free-ports", flag, &port]);
        let (address, advice) = (format!("127.0.0.1:{port}"), format!("with {flag},"));
        run(command.env("TMPDIR", home.path()), b"")?.expect(1, &[&address, &advice]);
    }
    assert_eq!(entries(home.path())?, 0);
    other.set_nonblocking(true)?;
    let accepted = other.accept().map(drop).map_err(|error| error.kind());
    assert_eq!(accepted, Err(ErrorKind::WouldBlock));

    let mut command = vivace(&["demo", "--free-ports"]);
    run(command.env("TMPDIR", home.path().join("missing")), b"")?.expect(1, &["set TMPDIR"]);
    let mut command = vivace(&["demo", "--write", "shop.pb", "--free-ports"]);
    run(command.current_dir(&home), b"")?.expect(2, &["cannot be used with"]);
    run(&mut vivace(&["demo", "-config.file=real.yaml"]), b"")?.expect(2, &["Usage: vivace demo"]);
    Ok(())
}
