//! `/status/overrides…` and `/status/runtime_config`: who has which limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::StatusCode;
use vivace_config::{Field, LimitSource, Secrets, yaml};
use vivace_overrides::{Overrides, OverridesDocument};
use vivace_shards::http::{RequestContext, Response, response};

use super::html::{page, text, wants_json};
use super::rings::rfc3339;
use crate::process::Process;

fn documents(process: &Process) -> BTreeMap<String, Arc<OverridesDocument>> {
    let overrides = process.overrides.as_ref();
    overrides.map(Overrides::documents).unwrap_or_default()
}

/// The tenants that have limits of their own.
pub fn tenants(process: &Process, request: &RequestContext) -> Response {
    let limits = process.limits.current();
    let mut names: Vec<&str> = limits.tenants().map(|(name, _)| name).collect();
    let documents = documents(process);
    names.extend(documents.keys().map(String::as_str));
    names.sort_unstable();
    names.dedup();
    if wants_json(request) {
        let tenants: Vec<String> = names
            .iter()
            .map(|name| {
                format!(
                    "{{\"name\":{},\"has_runtime_overrides\":{},\"has_user_configurable_overrides\":{}}}",
                    json_text(name),
                    limits.runtime_limits(name).source == LimitSource::Tenant,
                    documents.contains_key(*name),
                )
            })
            .collect();
        let body = format!(
            "{{\"now\":{},\"tenants\":[{}]}}\n",
            json_text(&now()),
            tenants.join(",")
        );
        return response::with_type(StatusCode::OK, "application/json", body);
    }
    let rows: String = names
        .iter()
        .map(|name| {
            let name = text(name);
            format!("<tr><td><a href=\"/status/overrides/{name}\">{name}</a></td></tr>\n")
        })
        .collect();
    let rows = if rows.is_empty() {
        "<tr><td>none: all tenants use the defaults</td></tr>\n".to_owned()
    } else {
        rows
    };
    page(
        "Tenants with overrides",
        &format!("<table>\n{rows}</table>"),
    )
}

/// The limits of one tenant.
pub fn tenant(process: &Process, request: &RequestContext) -> Response {
    let name = request.params.get("tenant").unwrap_or_default();
    let resolver = process.limits.current();
    let limits = resolver.runtime_limits(name);
    let document = documents(process).remove(name);
    let yaml = yaml::print(&limits.limits.write(Secrets::Masked));
    let inherited = limits.source != LimitSource::Tenant;
    if wants_json(request) {
        let body = format!(
            "{{\"now\":{},\"tenant\":{},\"user_configurable_overrides\":{},\"runtime_overrides\":{},\"using_default_or_wildcard_runtime_overrides\":{inherited}}}\n",
            json_text(&now()),
            json_text(name),
            document.map_or("null".to_owned(), |document| document.to_string()),
            json_text(&yaml),
        );
        return response::with_type(StatusCode::OK, "application/json", body);
    }
    let source = match limits.source {
        LimitSource::Tenant => "the overrides for this tenant",
        LimitSource::Wildcard => "the wildcard (*) overrides",
        LimitSource::Defaults => "the defaults",
    };
    let mut body = format!("<p>From {source}.</p>\n<pre>{}</pre>", text(&yaml));
    if let Some(document) = document {
        let own = text(&yaml::print(&document.to_yaml()));
        body = format!(
            "<p>User-configurable overrides, which take precedence:</p>\n<pre>{own}</pre>\n{body}"
        );
    }
    page(&format!("Limits of {name}"), &body)
}

/// The page `/status/runtime_config`.
pub fn runtime_config(process: &Process) -> String {
    let resolver = process.limits.current();
    let mut tenants: Vec<_> = resolver.tenants().collect();
    tenants.sort_by_key(|(name, _)| *name);
    let overrides = tenants
        .into_iter()
        .map(|(name, limits)| (name.to_owned(), limits.limits.write(Secrets::Masked)));
    let document = yaml::Node::map([
        (
            "defaults".to_owned(),
            resolver.defaults().limits.write(Secrets::Masked),
        ),
        ("overrides".to_owned(), yaml::Node::map(overrides)),
    ]);
    let users = documents(process).into_iter();
    let users = yaml::Node::map(users.map(|(name, document)| (name, document.to_yaml())));
    let users = yaml::Node::map([("user_configurable_overrides".to_owned(), users)]);
    format!(
        "---\n{}---\n{}",
        yaml::print(&document),
        yaml::print(&users)
    )
}

fn now() -> String {
    rfc3339(vivace_shards::time::unix_nanos())
}

fn json_text(text: &str) -> String {
    crate::logging::json_string(text)
}
