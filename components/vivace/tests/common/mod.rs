//! A real server process on free loopback ports with a data folder of its own; both are gone when the test ends.

#![allow(dead_code, reason = "the executables `it` and `sim` each use a part")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message as _;
use serde_json::{Value, json};
pub use vivace_testkit::{Error, Result, hex};
use vivace_testkit::{PATIENCE, Process, eventually, free_ports, metric_value};

/// Timeout for what a server or a cluster does in several steps, such as its start.
pub const WAIT_MAX: Duration = PATIENCE.saturating_mul(2);

/// What a test wants to be different from the plain server.
#[derive(Default, Clone)]
pub struct Options {
    /// YAML that is appended to the generated configuration.
    pub extra_yaml: String,
    /// Flags after `-config.file`.
    pub flags: Vec<String>,
    /// Environment of the process.
    pub env: Vec<(String, String)>,
    /// Command that is put in front, such as a shell that lowers a limit.
    pub wrapper: Vec<String>,
    /// Put the data here instead of into the test's own folder.
    pub data: Option<PathBuf>,
    /// The binary of another release.
    pub program: Option<PathBuf>,
}

impl Options {
    /// Differs only in this [`extra_yaml`](Self::extra_yaml).
    pub fn yaml(extra_yaml: impl Into<String>) -> Self {
        Self {
            extra_yaml: extra_yaml.into(),
            ..Self::default()
        }
    }
}

/// A running server.
pub struct Server {
    child: Option<Process>,
    folder: tempfile::TempDir,
    pub options: Options,
    pub http: u16,
    pub grpc: u16,
    pub otlp_grpc: u16,
    pub otlp_http: u16,
}

/// A response, whatever its status.
#[derive(Debug, Clone)]
pub struct Answer {
    pub status: u16,
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

impl Answer {
    /// A header's value; empty when it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn json(&self) -> Result<Value> {
        Ok(serde_json::from_slice(&self.body)?)
    }
}

impl Server {
    pub fn start() -> Result<Self> {
        Self::start_with(Options::default())
    }

    /// Starts a server with more configuration.
    pub fn with_yaml(extra_yaml: impl Into<String>) -> Result<Self> {
        Self::start_with(Options::yaml(extra_yaml))
    }

    /// Starts a server and waits until it is ready.
    pub fn start_with(options: Options) -> Result<Self> {
        let mut server = Self::prepare(options)?;
        server.launch()?;
        server.wait_ready()?;
        Ok(server)
    }

    /// Chooses ports and writes the configuration; nothing runs yet.
    pub fn prepare(options: Options) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let ports = free_ports(4)?;
        let server = Self {
            child: None,
            folder,
            options,
            http: ports[0],
            grpc: ports[1],
            otlp_grpc: ports[2],
            otlp_http: ports[3],
        };
        fs::write(server.config_path(), server.config())?;
        Ok(server)
    }

    pub fn config_path(&self) -> PathBuf {
        self.folder.path().join("vivace.yaml")
    }

    /// Changes the configuration file, for the next start.
    pub fn edit_config(&self, edit: impl FnOnce(String) -> String) -> Result {
        let config = fs::read_to_string(self.config_path())?;
        Ok(fs::write(self.config_path(), edit(config))?)
    }

    /// Inserts lines into the configuration file, behind the first occurrence of `after`.
    pub fn insert_config(&self, after: &str, lines: &str) -> Result {
        self.edit_config(|config| {
            assert!(config.contains(after), "{config}");
            config.replacen(after, &format!("{after}{lines}"), 1)
        })
    }

    pub fn data(&self) -> PathBuf {
        self.options
            .data
            .clone()
            .unwrap_or_else(|| self.folder.path().join("data"))
    }

    pub fn log_path(&self) -> PathBuf {
        self.folder.path().join("log.txt")
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    fn config(&self) -> String {
        let data = self.data().display().to_string();
        let (http, grpc, otlp_grpc, otlp_http) =
            (self.http, self.grpc, self.otlp_grpc, self.otlp_http);
        // Its usual folder is one for the whole machine.
        let scheduler = match self.options.extra_yaml.contains("backend_scheduler:") {
            true => "",
            false => "backend_scheduler: {local_work_path: ./scheduler}\n",
        };
        format!(
            "{scheduler}server:\n  http_listen_address: 127.0.0.1\n  http_listen_port: {http}\n  grpc_listen_address: 127.0.0.1\n  grpc_listen_port: {grpc}\n\
             distributor:\n  receivers:\n    otlp:\n      protocols:\n        grpc:\n          endpoint: 127.0.0.1:{otlp_grpc}\n        http:\n          endpoint: 127.0.0.1:{otlp_http}\n\
             storage:\n  trace:\n    backend: local\n    wal:\n      path: {data}/wal\n    local:\n      path: {data}/blocks\n{}",
            self.options.extra_yaml
        )
    }

    /// Starts the process without waiting.
    pub fn launch(&mut self) -> Result {
        let log = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log_path())?;
        let mut arguments = self.options.wrapper.clone();
        arguments.push(match &self.options.program {
            Some(program) => program.display().to_string(),
            None => env!("CARGO_BIN_EXE_vivace").to_owned(),
        });
        arguments.push(format!("-config.file={}", self.config_path().display()));
        arguments.extend(self.options.flags.iter().cloned());
        let mut command = Command::new(&arguments[0]);
        command
            .args(&arguments[1..])
            .envs(self.options.env.iter().cloned())
            .current_dir(self.folder.path())
            .stdout(log.try_clone()?)
            .stderr(log);
        self.child = Some(Process::spawn(&mut command)?);
        Ok(())
    }

    /// Repeats `check` until it returns true. The error has `what` and the log.
    pub fn wait_until(&self, what: &str, check: impl FnMut() -> Result<bool>) -> Result {
        self.explain(what, eventually(WAIT_MAX, check))
    }

    fn explain(&self, what: &str, waited: Result) -> Result {
        waited.map_err(|error| format!("waiting for {what}: {error}\n{}", self.log()).into())
    }

    pub fn wait_ready(&mut self) -> Result {
        let waited = eventually(WAIT_MAX, || match self.try_wait()? {
            Some(status) => Err(format!("ended with {status} before it was ready").into()),
            None => Ok(self.get("/ready").is_ok_and(|answer| answer.status == 200)),
        });
        self.explain("/ready", waited)
    }

    pub fn pid(&self) -> u32 {
        self.child.as_ref().map_or(0, Process::id)
    }

    pub fn try_wait(&mut self) -> Result<Option<ExitStatus>> {
        match &mut self.child {
            Some(child) => Ok(child.try_wait()?),
            None => Err("the server was not started".into()),
        }
    }

    /// SIGKILL, and wait until the process is gone.
    pub fn kill(&mut self) -> Result {
        self.child = None;
        Ok(())
    }

    /// Sends a signal by name, for example `TERM`.
    pub fn signal(&self, name: &str) -> Result {
        let process = self.child.as_ref().ok_or("the server is not running")?;
        Ok(process.signal(name)?)
    }

    /// SIGTERM; the exit status, or an error when it takes longer than `limit`.
    pub fn stop(&mut self, limit: Duration) -> Result<ExitStatus> {
        self.signal("TERM")?;
        self.wait_exit(limit)
    }

    pub fn wait_exit(&mut self, limit: Duration) -> Result<ExitStatus> {
        let waited = eventually(limit, || Ok(self.try_wait()?.is_some()));
        self.explain("the exit", waited)?;
        let status = self.try_wait()?.ok_or("no exit status")?;
        self.child = None;
        Ok(status)
    }

    /// Starts the process again on the same data and ports, after SIGKILL if it still runs.
    pub fn restart(&mut self) -> Result {
        self.kill()?;
        self.launch()?;
        self.wait_ready()
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.http)
    }

    pub fn get(&self, path: &str) -> Result<Answer> {
        self.get_with(path, &[])
    }

    pub fn get_with(&self, path: &str, headers: &[(&str, &str)]) -> Result<Answer> {
        let mut request = agent().get(self.url(path));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        answer(request.call()?)
    }

    /// The JSON of a query, which has to succeed.
    pub fn query(&self, path: &str, params: &[(&str, &str)]) -> Result<Value> {
        let answer = self.get(&with_params(path, params))?;
        assert_eq!(answer.status, 200, "{path} {params:?}: {}", answer.text());
        answer.json()
    }

    /// Any method on the query API, without a body.
    pub fn request(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> Result<Answer> {
        send(method, &self.url(path), headers)
    }

    /// Posts an OTLP protobuf body to the HTTP receiver.
    pub fn post_otlp(&self, body: &[u8]) -> Result<Answer> {
        self.post(
            "/v1/traces",
            body,
            &[("content-type", "application/x-protobuf")],
        )
    }

    /// Posts an OTLP protobuf body, which has to be taken.
    pub fn ingest(&self, body: &[u8]) -> Result {
        let answer = self.post_otlp(body)?;
        assert_eq!(answer.status, 200, "{}", answer.text());
        Ok(())
    }

    /// Posts OTLP in JSON, which has to be taken.
    pub fn post_json(&self, request: &Value) -> Result {
        let json = [("content-type", "application/json")];
        let answer = self.post("/v1/traces", &serde_json::to_vec(request)?, &json)?;
        assert_eq!(answer.status, 200, "{}", answer.text());
        Ok(())
    }

    /// Posts to the OTLP HTTP receiver.
    pub fn post(&self, path: &str, body: &[u8], headers: &[(&str, &str)]) -> Result<Answer> {
        post_to(self.otlp_http, path, body, headers)
    }

    /// Span ids (hex) of a trace as the v2 endpoint gives them, in order of the answer; empty when unknown.
    pub fn span_ids(&self, trace_id: &str) -> Result<Vec<String>> {
        let answer = self.get(&format!("/api/v2/traces/{trace_id}"))?;
        if answer.status != 200 {
            return Err(format!("{trace_id}: {} {}", answer.status, answer.text()).into());
        }
        let json = answer.json()?;
        crate::load::span_ids_of(&json).map_err(|error| format!("{trace_id}: {error}").into())
    }

    /// The value of one sample of `/metrics`, written as in the text format.
    pub fn metric(&self, sample: &str) -> Result<Option<f64>> {
        Ok(metric_value(&self.get("/metrics")?.text(), sample))
    }

    /// Waits until everything acknowledged is in uploaded blocks. They are published a moment later.
    pub fn wait_for_blocks(&self) -> Result {
        self.wait_for_commit("live-store")
    }

    /// Waits until those blocks are published too, for tests that read the local bucket.
    pub fn wait_for_published_blocks(&self) -> Result {
        self.wait_for_blocks()?;
        let tenant = self.data().join("blocks/single-tenant");
        self.wait_until("published blocks", || Ok(!has_fresh(&tenant)?))
    }

    /// Waits until a consumer group has committed the end of every partition of the ingest log.
    pub fn wait_for_commit(&self, group: &str) -> Result {
        let label = format!("group=\"{group}\"");
        self.wait_until(&format!("the commits of {group}"), || {
            let text = self.get("/metrics")?.text();
            let samples = |name: &str| -> BTreeMap<String, f64> {
                let of_group = |line: &&str| !line.contains("group=") || line.contains(&label);
                text.lines()
                    .filter(|line| line.starts_with(name))
                    .filter(of_group)
                    .filter_map(|line| {
                        let partition = line.split("partition=\"").nth(1)?.split('"').next()?;
                        // Those of the sampler's logs have a prefix.
                        partition.parse::<u32>().ok()?;
                        Some((partition.to_owned(), line.rsplit(' ').next()?.parse().ok()?))
                    })
                    .collect()
            };
            let ends = samples("vivace_ingest_log_end_offset");
            let committed = samples("vivace_ingest_log_committed_offset");
            Ok(ends
                .iter()
                .all(|(partition, end)| *end == 0.0 || committed.get(partition) == Some(end)))
        })
    }

    /// Resident memory in bytes.
    pub fn rss(&self) -> Result<u64> {
        status_kib(self.pid(), "VmRSS").map(|kib| kib * 1024)
    }

    /// Largest resident memory so far in bytes.
    pub fn peak_rss(&self) -> Result<u64> {
        status_kib(self.pid(), "VmHWM").map(|kib| kib * 1024)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.log();
            let from = log.len().saturating_sub(8000);
            let from = (from..log.len())
                .find(|at| log.is_char_boundary(*at))
                .unwrap_or(log.len());
            eprintln!("server log (end):\n{}", &log[from..]);
        }
    }
}

/// Whether some block in a tenant's folder is not published yet.
pub fn has_fresh(tenant: &Path) -> Result<bool> {
    for block in fs::read_dir(tenant)? {
        if block?.path().join("meta.fresh.json").exists() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn status_kib(pid: u32, key: &str) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    status
        .lines()
        .find_map(|line| line.strip_prefix(key)?.strip_prefix(':'))
        .and_then(|rest| rest.trim().trim_end_matches(" kB").trim().parse().ok())
        .ok_or_else(|| format!("no {key} of process {pid}").into())
}

pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The IDs of the traces that a search has found, sorted.
pub fn trace_ids_of(found: &Value) -> Vec<String> {
    let id = |trace: &Value| trace["traceID"].as_str().unwrap_or_default().to_owned();
    let mut ids: Vec<String> = list(&found["traces"]).iter().map(id).collect();
    ids.sort();
    ids
}

/// The sum over the series of an instant query.
pub fn series_sum(answer: &Value) -> f64 {
    let series = list(&answer["series"]).iter();
    series.filter_map(|one| one["value"].as_f64()).sum()
}

/// An OTLP protobuf request with these spans, without a resource or a scope.
pub fn export_request(spans: Vec<Span>) -> Vec<u8> {
    let scope_spans = vec![ScopeSpans {
        spans,
        ..ScopeSpans::default()
    }];
    let resource_spans = vec![ResourceSpans {
        scope_spans,
        ..ResourceSpans::default()
    }];
    ExportTraceServiceRequest { resource_spans }.encode_to_vec()
}

/// The same in JSON, for one span.
pub fn json_request(span: &Value) -> Value {
    json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]})
}

pub fn copy_tree(from: &Path, to: &Path) -> Result {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_tree(&entry.path(), &target)?;
        } else {
            // Unlike fs::copy, this leaves the copy of a read-only file writable.
            fs::write(target, fs::read(entry.path())?)?;
        }
    }
    Ok(())
}

pub fn agent() -> ureq::Agent {
    ureq::Agent::config_builder()
        .http_status_as_error(false)
        .timeout_global(Some(Duration::from_secs(60)))
        .max_redirects(0)
        .max_redirects_will_error(false)
        .build()
        .into()
}

/// `path?name=value&…`, with everything in the values escaped that has to be.
pub fn with_params(path: &str, params: &[(&str, &str)]) -> String {
    let mut url = path.to_owned();
    for (index, (name, value)) in params.iter().enumerate() {
        url.push(if index == 0 { '?' } else { '&' });
        url.push_str(name);
        url.push('=');
        url.push_str(&escaped(value));
    }
    url
}

/// Percent-encoded, but for what may stand in a query as it is.
pub fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~()*".contains(&byte) {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
    out
}

/// Posts to a port of this machine.
pub fn post_to(port: u16, path: &str, body: &[u8], headers: &[(&str, &str)]) -> Result<Answer> {
    let mut request = agent().post(format!("http://127.0.0.1:{port}{path}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    answer(request.send(body)?)
}

/// Any method on any URL, without a body.
pub fn send(method: &str, url: &str, headers: &[(&str, &str)]) -> Result<Answer> {
    let mut request = ureq::http::Request::builder().method(method).uri(url);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    answer(agent().run(request.body(())?)?)
}

pub fn answer(response: ureq::http::Response<ureq::Body>) -> Result<Answer> {
    let (parts, mut body) = response.into_parts();
    let headers = parts
        .headers
        .iter()
        .map(|(name, value)| {
            (
                name.as_str().to_owned(),
                String::from_utf8_lossy(value.as_bytes()).into_owned(),
            )
        })
        .collect();
    let body = body.with_config().limit(1 << 30).read_to_vec()?;
    Ok(Answer {
        status: parts.status.as_u16(),
        headers,
        body,
    })
}

pub fn base64_to_hex(text: &str) -> String {
    let mut bits = 0u32;
    let mut held = 0;
    let mut hex = String::new();
    for byte in text.bytes().take_while(|byte| *byte != b'=') {
        let digit = match byte {
            b'A'..=b'Z' => byte - b'A',
            b'a'..=b'z' => byte - b'a' + 26,
            b'0'..=b'9' => byte - b'0' + 52,
            b'+' => 62,
            _ => 63,
        };
        bits = bits << 6 | u32::from(digit);
        held += 6;
        if held >= 8 {
            held -= 8;
            hex.push_str(&format!("{:02x}", bits >> held & 0xff));
        }
    }
    hex
}

/// Tells threads to end when it goes, also because an assertion failed: a scope waits for its threads for ever.
pub struct StopOnDrop<'s>(pub &'s AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
