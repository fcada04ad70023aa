//! `/status` and `/status/{endpoint}`.

use std::sync::Arc;

use http::StatusCode;
use vivace_config::{Config, View};
use vivace_protocol::access::ENDPOINTS;
use vivace_shards::http::{RequestContext, Response, response};
use vivace_shards::side;

use super::{ascii_table, overrides};
use crate::process::Process;
use crate::version;

/// Sections of `/status`, in their order.
const SECTIONS: [&str; 5] = [
    "version",
    "services",
    "endpoints",
    "runtime_config",
    "config",
];

/// All sections, each below a line that names it.
pub fn all(process: &Process) -> Response {
    let mut text = String::new();
    for section in SECTIONS {
        text.push_str(&format!("GET /status/{section}\n"));
        match body(process, section, None) {
            Ok(Some(body)) => text.push_str(&body),
            Ok(None) => {}
            Err(error) => text.push_str(&error),
        }
        text.push('\n');
    }
    response::text(StatusCode::OK, text)
}

/// One section; an unknown one is 404.
pub async fn one(process: &Process, request: &RequestContext) -> Response {
    let name = request.params.get("endpoint").unwrap_or_default();
    if name == vivace_openapi::PAGE {
        return openapi(Arc::clone(&process.config)).await;
    }
    let mode = request
        .query()
        .split('&')
        .find_map(|pair| pair.strip_prefix("mode="));
    match body(process, name, mode) {
        Ok(Some(text)) => response::text(StatusCode::OK, text),
        Ok(None) => response::not_found(),
        Err(text) => response::error(StatusCode::INTERNAL_SERVER_ERROR, &text),
    }
}

/// Beside the shards, since it takes longer than a time slice.
async fn openapi(config: Arc<Config>) -> Response {
    let write =
        move || vivace_openapi::to_json(&config.server.http_path_prefix, &config.http_api_prefix);
    let written = side::blocking(write).await;
    match written.unwrap_or_else(|error| Err(error.to_string())) {
        Ok(json) => response::with_type(StatusCode::OK, "application/json", json),
        Err(text) => response::error(StatusCode::INTERNAL_SERVER_ERROR, &text),
    }
}

fn body(process: &Process, section: &str, mode: Option<&str>) -> Result<Option<String>, String> {
    Ok(Some(match section {
        "version" => version::text(),
        "services" => process.modules.table(),
        "endpoints" => endpoints(process),
        "config" => process.config.to_yaml(View::of_mode(mode)?),
        "runtime_config" => overrides::runtime_config(process),
        _ => return Ok(None),
    }))
}

/// The routes of the HTTP port, and what they need with `gateway.enabled`.
fn endpoints(process: &Process) -> String {
    let served = process.endpoints.get().map_or(&[][..], Vec::as_slice);
    let mut rows = Vec::new();
    for endpoint in ENDPOINTS {
        let path = endpoint.path_below(&process.config.http_api_prefix);
        if served.contains(&path) {
            let methods = match endpoint.methods {
                [] => &["any"],
                methods => methods,
            };
            let needs = methods.iter().map(|method| endpoint.need(method).name());
            let mut needs: Vec<_> = needs.collect();
            needs.dedup();
            rows.push([path.replace('*', ""), methods.join(", "), needs.join(", ")]);
        }
    }
    rows.sort();
    ascii_table(["PATH", "METHODS", "NEEDS"], rows)
}
