//! `-target=gateway` in front of a cluster of real processes around Kafka.

mod jobs;
mod sampled;
mod shutdown_delay;

use std::fs;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use serde_json::{Value, json};
use vivace_protocol::tempopb::{SearchRequest, SearchResponse};
use vivace_testkit::eventually;

use crate::common::{self, Answer, Result, StopOnDrop, list, with_params};
use crate::load::unix_nanos;
use crate::support::cluster::{Cluster, Size};
use crate::support::mcp;
use crate::support::streams::stream_with;

const PATIENCE: Duration = Duration::from_secs(120);
const COMMON: &str = "multitenancy_enabled: true\nquery_frontend: {query_end_cutoff: 0s, mcp_server: {enabled: true}}\n";
const OLD_KEY: &str = "the first key of this cluster, long enough\n";
const NEW_KEY: &str = "the second key of this cluster, long enough\n";

/// The file of cluster keys.
struct Keys(tempfile::NamedTempFile);

impl Keys {
    fn new() -> Result<Self> {
        let keys = Self(tempfile::NamedTempFile::new()?);
        fs::write(&keys.0, OLD_KEY)?;
        Ok(keys)
    }

    /// The block `gateway` with more keys.
    fn block(&self, more: &str) -> String {
        let file = self.0.path().display();
        format!("gateway: {{enabled: true, cluster_key_file: {file}, {more}}}\n")
    }
}

/// Where a client sends its requests, for which tenant, and with which token.
#[derive(Clone)]
struct Door {
    http: u16,
    otlp_grpc: u16,
    otlp_http: u16,
    tenant: &'static str,
    token: String,
}

impl Door {
    /// Starts a gateway, and returns its door for the admin token. `receiver`: the key and addresses of the component that gets writes.
    fn open(cluster: &mut Cluster, keys: &Keys, receiver: &str) -> Result<Self> {
        let frontend = addresses(cluster.face.http, cluster.face.grpc);
        let block = keys.block(&format!(
            "upstreams: {{{receiver}, query_frontend: {frontend}}}"
        ));
        let [http, _, otlp_grpc, otlp_http] =
            cluster.add_receiver("gateway", "gateway", &(block + COMMON))?;
        let token = command(cluster, "init")?;
        Ok(Self {
            http,
            otlp_grpc,
            otlp_http,
            tenant: "a",
            token,
        })
    }

    /// The door for a new token of a new policy.
    fn for_policy(&self, name: &str, scopes: &[&str], realm: Value) -> Result<Self> {
        let create = |resource: &str, body: Value| {
            let answer = self.post(self.http, &format!("/admin/api/v3/{resource}"), &body)?;
            assert!(answer.status < 300, "{}", answer.text());
            answer.json()
        };
        create(
            "accesspolicies",
            json!({"name": name, "scopes": scopes, "realms": [realm]}),
        )?;
        let made = create("tokens", json!({"name": name, "access_policy": name}))?;
        Ok(Self {
            token: made["token"].as_str().ok_or("no token")?.to_owned(),
            ..self.clone()
        })
    }

    /// A reader and writer of everything, and a reader of the service `cart`.
    fn users(&self) -> Result<[Self; 2]> {
        let selector = json!([{"selector": r#"{ resource.service.name = "cart" }"#}]);
        Ok([
            self.for_policy(
                &format!("all-{}", self.tenant),
                &["traces:read", "traces:write"],
                json!({"tenant": self.tenant}),
            )?,
            self.for_policy(
                &format!("cart-{}", self.tenant),
                &["traces:read"],
                json!({"tenant": self.tenant, "label_policies": selector}),
            )?,
        ])
    }

    fn post(&self, port: u16, path: &str, body: &Value) -> Result<Answer> {
        let request = common::agent()
            .post(format!("http://127.0.0.1:{port}{path}"))
            .header("content-type", "application/json")
            .header("x-scope-orgid", self.tenant)
            .header("authorization", format!("Bearer {}", self.token));
        common::answer(request.send(body.to_string())?)
    }

    fn get(&self, path: &str) -> Result<Answer> {
        let bearer = format!("Bearer {}", self.token);
        let headers = [("x-scope-orgid", self.tenant), ("authorization", &bearer)];
        common::send(
            "GET",
            &format!("http://127.0.0.1:{}{path}", self.http),
            &headers,
        )
    }

    /// The services of the spans that a lookup finds.
    fn services(&self, number: u64) -> Result<Vec<String>> {
        let answer = self.get(&format!("/api/v2/traces/{number:032x}"))?;
        let found = answer.json().unwrap_or_default();
        let name =
            |one: &Value| one["resource"]["attributes"][0]["value"]["stringValue"].to_string();
        let mut names: Vec<_> = list(&found["trace"]["resourceSpans"])
            .iter()
            .map(name)
            .collect();
        names.sort();
        Ok(names.iter().map(|name| name.replace('"', "")).collect())
    }

    /// The traces of a search.
    fn search(&self, query: &str) -> Result<usize> {
        let answer = self.get(&with_params(
            "/api/search",
            &[("q", query), ("limit", "100000")],
        ))?;
        Ok(list(&answer.json().unwrap_or_default()["traces"]).len())
    }
}

fn addresses(http: u16, grpc: u16) -> String {
    format!("{{http_address: '127.0.0.1:{http}', grpc_address: '127.0.0.1:{grpc}'}}")
}

/// What `vivace gateway <name>` prints with the gateway's configuration.
fn command(cluster: &Cluster, name: &str) -> Result<String> {
    let config = format!("-config.file={}", cluster.config_of("gateway")?.display());
    let done = Command::new(env!("CARGO_BIN_EXE_vivace"))
        .args(["gateway", name, &config])
        .output()?;
    assert!(
        done.status.success(),
        "{}",
        String::from_utf8_lossy(&done.stderr)
    );
    Ok(String::from_utf8(done.stdout)?.trim().to_owned())
}

/// `web` calls `cart`. Odd traces have an error.
fn trace(number: u64) -> Value {
    let end = unix_nanos() - 1_000_000_000;
    let of = |service: &str, id: &str, parent: &str| {
        json!({
            "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": service}}]},
            "scopeSpans": [{"spans": [{
                "traceId": format!("{number:032x}"), "spanId": id, "parentSpanId": parent, "name": service,
                "status": {"code": number % 2 * 2},
                "startTimeUnixNano": (end - 1_000_000).to_string(), "endTimeUnixNano": end.to_string(),
            }]}],
        })
    };
    let (root, child) = ("00000000000000ff", "0000000000000001");
    json!({"resourceSpans": [of("web", root, ""), of("cart", child, root)]})
}

/// Writes and reads until it is stopped, and retries as an SDK does. Returns how many traces were acknowledged.
fn load(door: &Mutex<Door>, stop: &AtomicBool) -> std::result::Result<u64, String> {
    let mut acknowledged = 0;
    let mut request = trace(1);
    while !stop.load(Relaxed) {
        let door = door.lock().unwrap().clone();
        let written = door.post(door.otlp_http, "/v1/traces", &request).ok();
        if written.as_ref().is_some_and(|answer| answer.status == 200) {
            acknowledged += 1;
            request = trace(acknowledged + 1);
        }
        let read = door
            .get(&format!("/api/v2/traces/{:032x}", acknowledged.max(1)))
            .ok();
        for answer in written.iter().chain(&read) {
            if ![200, 429, 503].contains(&answer.status) {
                return Err(format!("{}: {}", answer.status, answer.text()));
            }
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(acknowledged)
}

#[test]
fn turning_it_on_restarting_and_rotating_the_key_under_load_lose_nothing() -> Result {
    let Some(mut cluster) = Cluster::start(Size::SMALL, COMMON)? else {
        return Ok(());
    };
    let (keys, parts) = (Keys::new()?, cluster.names());
    let direct = Door {
        http: cluster.face.http,
        otlp_http: cluster.face.otlp_http,
        otlp_grpc: cluster.face.otlp_grpc,
        tenant: "a",
        token: String::new(),
    };
    let (door, stop) = (Mutex::new(direct.clone()), AtomicBool::new(false));
    let (acknowledged, [all, cart]) = std::thread::scope(|scope| -> Result<_> {
        let loading = scope.spawn(|| load(&door, &stop));
        let stopping = StopOnDrop(&stop);
        for name in &parts {
            cluster.configure(name, &keys.block("enforce: false"))?;
        }
        let unsigned = "vivace_gateway_unsigned_requests_total{need=\"traces:write\"}";
        eventually(PATIENCE, || {
            Ok(cluster.metric("distributor-0", unsigned)?.is_some())
        })?;

        let distributor = addresses(cluster.face.otlp_http, cluster.face.otlp_grpc);
        let users =
            Door::open(&mut cluster, &keys, &format!("distributor: {distributor}"))?.users()?;
        *door.lock().unwrap() = users[0].clone();
        for name in &parts {
            assert!(cluster.stop(name)?.success());
            cluster.change_config(name, "enforce: false", "enforce: true")?;
            cluster.start_again(name)?;
        }
        cluster.configure("gateway", "")?;

        let steps = [[OLD_KEY, NEW_KEY], [NEW_KEY, OLD_KEY], [NEW_KEY, ""]];
        for (reloads, lines) in (1..).zip(steps) {
            let next = keys.0.path().with_extension("next");
            fs::write(&next, lines.concat())?;
            fs::rename(next, &keys.0)?;
            let sample = "vivace_file_reloads_total{result=\"success\"}";
            for name in &parts {
                eventually(PATIENCE, || {
                    Ok(cluster.metric(name, sample)? == Some(f64::from(reloads)))
                })?;
            }
            let line = "reloaded certificates or keys";
            eventually(PATIENCE, || {
                Ok(cluster.log("gateway").matches(line).count() == reloads as usize)
            })?;
        }
        drop(stopping);
        Ok((loading.join().expect("the load")?, users))
    })?;

    assert!(acknowledged > 10);
    for door in [&all, &cart] {
        let found = eventually(PATIENCE, || Ok(door.search("{}")? as u64 >= acknowledged));
        found.map_err(|error| format!("{error}\n{}", cluster.logs()))?;
    }
    for number in 1..=acknowledged {
        assert_eq!(all.services(number)?, ["cart", "web"], "trace {number}");
    }
    for name in &parts {
        let (_, metrics) = cluster.page(name, "/metrics")?;
        assert!(
            !metrics.contains("vivace_gateway_invalid_assertions_total{"),
            "{name}"
        );
    }
    assert_eq!(cart.services(1)?, ["cart"]);
    let web = r#"{ resource.service.name = "web" }"#;
    assert!(cart.search(web)? == 0 && all.search(web)? > 0);

    // MCP: the grant and the headers of the protocol reach the query frontend.
    let url = format!("http://127.0.0.1:{}/api/mcp", cart.http);
    let bearer = format!("Bearer {}", cart.token);
    let token = ("authorization", &*bearer);
    let found = mcp::call(&url, &[token], "get-trace", &json!({"trace_id": "1"}))?;
    assert!(found.contains("cart") && !found.contains("web"), "{found}");
    let ping = mcp::message("ping", json!({}));
    for (header, status) in [
        (("origin", "https://other.example"), 403),
        (("mcp-protocol-version", "2099-01-01"), 400),
    ] {
        assert_eq!(mcp::post(&url, &[token, header], &ping)?.status, status);
    }

    // Case 1: streaming on the gateway's HTTP port.
    let streamed = |door: &Door, query: &str| {
        let request = SearchRequest {
            query: query.to_owned(),
            limit: 5,
            ..SearchRequest::default()
        };
        let bearer = format!("Bearer {}", door.token);
        let answers = stream_with::<_, SearchResponse>(
            door.http,
            "Search",
            &[("authorization", &bearer)],
            request,
        );
        answers
            .map(|answers| answers.map(|all| all.iter().any(|one| !one.message.traces.is_empty())))
    };
    assert!(streamed(&cart, "{}")?? && !streamed(&cart, web)??);
    let nobody = Door {
        token: String::new(),
        ..all.clone()
    };
    assert_eq!(
        streamed(&nobody, "{}")?.unwrap_err().code(),
        tonic::Code::Unauthenticated
    );

    // Case 18, and case 10: a token is of no use behind the gateway.
    for path in ["/v1/traces", "/otlp/v1/traces"] {
        assert_eq!(all.post(all.http, path, &trace(1))?.status, 200);
    }
    for port in [all.http, all.otlp_http] {
        let refused = all.post(port, "/otlp/v1/logs", &trace(1))?;
        assert!(refused.status == 404 && refused.text().contains("only traces"));
    }
    assert_eq!(all.get("/partition-ring")?.status, 404);
    let behind = Door {
        token: all.token.clone(),
        ..direct
    };
    assert_eq!(
        behind
            .post(behind.otlp_http, "/v1/traces", &trace(1))?
            .status,
        401
    );
    for path in [
        "/api/search",
        "/status/config",
        "/metrics",
        "/partition-ring",
    ] {
        assert_eq!(behind.get(path)?.status, 401, "{path}");
    }
    let header = command(&cluster, "operator-header")?;
    let header = header.split_once(": ").ok_or("no header")?;
    for (path, want) in [("/partition-ring", 200), ("/api/search", 401)] {
        assert_eq!(
            cluster.face.get_with(path, &[header])?.status,
            want,
            "{path}"
        );
    }
    assert!(!cluster.logs().contains(header.1));
    Ok(())
}
