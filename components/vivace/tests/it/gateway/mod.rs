//! `gateway.enabled`: authentication and authorization in real processes.

mod backup;
mod causes;
mod cluster;
mod manual;
mod matrix;
mod mcp;
mod oidc;
mod proxy_protocol;
mod receivers;
mod single;

use std::process::{Command, Output};

use serde_json::json;

use crate::common::{Answer, Options, Result, Server};
use crate::load::unix_nanos;

const CART: &str = r#"{ resource.service.name = "cart" }"#;

/// One multi-tenant process, after `vivace gateway init`.
struct Guarded {
    server: Server,
    admin: String,
}

/// With these keys in `gateway`. Every request is logged with its headers.
fn prepare(keys: &str) -> Result<Server> {
    let extra_yaml = format!(
        "multitenancy_enabled: true\nstream_over_http_enabled: true\nquery_frontend: {{mcp_server: {{enabled: true}}, query_end_cutoff: 0s}}\ngateway: {{enabled: true, {keys}}}\n"
    );
    let server = Server::prepare(Options::yaml(extra_yaml))?;
    server.insert_config(
        "server:\n",
        "  log_request_at_info_level_enabled: true\n  log_request_headers: true\n",
    )?;
    Ok(server)
}

fn vivace(arguments: &[&str], token: &str) -> Result<Output> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_vivace"));
    Ok(command
        .args(arguments)
        .env("VIVACE_TOKEN", token)
        .output()?)
}

/// What a command prints; its complaint as the error.
fn printed(output: Output) -> Result<String> {
    match output.status.success() {
        true => Ok(String::from_utf8(output.stdout)?.trim_end().to_owned()),
        false => Err(String::from_utf8(output.stderr)?.into()),
    }
}

fn init(server: &Server, more: &[&str]) -> Result<String> {
    let file = format!("-config.file={}", server.config_path().display());
    printed(vivace(&[&["gateway", "init", &file], more].concat(), "")?)
}

fn bearer(token: &str) -> String {
    format!("Bearer {token}")
}

impl Guarded {
    fn start(mut server: Server) -> Result<Self> {
        let admin = init(&server, &[])?;
        server.launch()?;
        server.wait_ready()?;
        Ok(Self { server, admin })
    }

    /// `vivace gateway …` as the administrator.
    fn run(&self, arguments: &[&str]) -> Result<String> {
        let server = self.server.url("");
        printed(vivace(
            &[&["gateway", "--server", &server], arguments].concat(),
            &self.admin,
        )?)
    }

    /// A policy for tenant `a`, and a token, of this name.
    fn token(&self, name: &str, scopes: &str, more: &[&str]) -> Result<String> {
        self.run(
            &[
                &["policy", "create", name, "--tenant", "a", "--scope", scopes],
                more,
            ]
            .concat(),
        )?;
        self.run(&["token", "create", name, "--policy", name])
    }

    fn get(&self, path: &str, token: &str) -> Result<Answer> {
        self.server
            .get_with(path, &[("authorization", &bearer(token))])
    }

    /// Writes a trace in which each service calls the next.
    fn write(&self, trace: u8, services: &[&str], headers: &[(&str, &str)]) -> Result<Answer> {
        let end = unix_nanos() - 5_000_000_000;
        let resource = |(service, id): (&&str, u8)| {
            let span = json!({
                "traceId": trace_id(trace), "spanId": format!("{id:016x}"), "name": format!("in {service}"),
                "parentSpanId": if id == 1 { String::new() } else { format!("{:016x}", id - 1) },
                "startTimeUnixNano": (end - 1000).to_string(), "endTimeUnixNano": end.to_string(),
            });
            let attributes = json!([{"key": "service.name", "value": {"stringValue": service}}]);
            json!({"resource": {"attributes": attributes}, "scopeSpans": [{"spans": [span]}]})
        };
        let body =
            json!({"resourceSpans": services.iter().zip(1..).map(resource).collect::<Vec<_>>()});
        let headers = [headers, &[("content-type", "application/json")]].concat();
        self.server
            .post("/v1/traces", body.to_string().as_bytes(), &headers)
    }

    /// Process log and audit log have no part of these that is secret.
    fn assert_not_logged(&self, secrets: &[&str]) {
        let log = self.server.log();
        for secret in secrets {
            assert!(!log.contains(&secret[secret.len() - 30..]), "{log}");
        }
    }
}

fn trace_id(trace: u8) -> String {
    format!("{trace:02x}").repeat(16)
}
