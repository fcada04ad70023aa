//! The OpenAPI description of the HTTP API, as one server has it.

use vivace_config::yaml::{self, Entry, Node, Style, Value};
use vivace_protocol::access::ENDPOINTS;

/// Its name below `/status/`.
pub const PAGE: &str = "openapi.json";

const SOURCE: &str = include_str!("../openapi.yaml");

/// The description for a server with this `server.http_path_prefix` and `http_api_prefix`.
pub fn to_json(path_prefix: &str, api_prefix: &str) -> Result<String, String> {
    let invalid = |problem: vivace_config::Problem| {
        format!("openapi.yaml:{}: {}", problem.mark.line, problem.message)
    };
    let mut parsed = yaml::parse(SOURCE).map_err(invalid)?;
    if let Some(problem) = parsed.problems.pop() {
        return Err(invalid(problem));
    }
    for section in entries_mut(&mut parsed.root) {
        match section.key.as_str() {
            "info" => {
                for entry in entries_mut(&mut section.value) {
                    if entry.key == "version" {
                        entry.value = Node::text(env!("CARGO_PKG_VERSION"));
                    }
                }
            }
            "servers" => {
                let url = Node::text(format!("/{}", path_prefix.trim_matches('/')));
                section.value = Node::list(vec![Node::map([("url".to_owned(), url)])]);
            }
            "paths" => {
                for path in entries_mut(&mut section.value) {
                    path.key = below_prefix(&path.key, api_prefix);
                }
            }
            _ => {}
        }
    }
    let mut json = String::new();
    let sections = parsed.root.entries().iter();
    write_object(
        &mut sections.filter(|section| section.key != "x-shared"),
        &mut json,
    );
    Ok(json)
}

fn entries_mut(node: &mut Node) -> &mut [Entry] {
    match &mut node.value {
        Value::Map(entries) => entries,
        _ => &mut [],
    }
}

/// The prefix applies to some paths only, and generators ignore the servers of a path. So it becomes a part of these paths.
fn below_prefix(path: &str, api_prefix: &str) -> String {
    let mut endpoints = ENDPOINTS.iter();
    match endpoints.find(|endpoint| endpoint.path.replace('*', "") == path) {
        Some(endpoint) => endpoint.path_below(api_prefix).replace('*', ""),
        None => path.to_owned(),
    }
}

/// In the order of the source, which `serde_json::Value` would lose.
fn write_object(entries: &mut dyn Iterator<Item = &Entry>, json: &mut String) {
    json.push('{');
    for (at, entry) in entries.enumerate() {
        json.push_str(if at == 0 { "" } else { "," });
        write_string(&entry.key, json);
        json.push(':');
        write(&entry.value, json);
    }
    json.push('}');
}

fn write(node: &Node, json: &mut String) {
    let is_literal = |text: &str| matches!(text, "true" | "false") || text.parse::<i64>().is_ok();
    match &node.value {
        Value::Map(entries) => write_object(&mut entries.iter(), json),
        Value::List(items) => {
            json.push('[');
            for (at, item) in items.iter().enumerate() {
                json.push_str(if at == 0 { "" } else { "," });
                write(item, json);
            }
            json.push(']');
        }
        Value::Scalar(scalar) if scalar.style == Style::Plain && is_literal(&scalar.text) => {
            json.push_str(&scalar.text);
        }
        Value::Scalar(scalar) if !node.is_null() => write_string(&scalar.text, json),
        _ => json.push_str("null"),
    }
}

fn write_string(text: &str, json: &mut String) {
    json.push_str(&serde_json::Value::from(text).to_string());
}
