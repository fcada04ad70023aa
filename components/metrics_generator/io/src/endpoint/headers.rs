//! Headers from the configuration and from tenants.

use http::{HeaderMap, HeaderName, HeaderValue};
use vivace_config::types::Any;
use vivace_config::yaml::{Entry, Node, Value};

use super::refused::{Refused, refused};

/// Headers that remote write sets itself.
const PROTOCOL: [&str; 11] = [
    "accept-encoding",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "host",
    "keep-alive",
    "transfer-encoding",
    "user-agent",
    "x-prometheus-remote-read-version",
    "x-prometheus-remote-write-version",
];
/// Headers that other keys are for.
const AUTHORIZATION: [&str; 2] = ["authorization", "proxy-authorization"];

/// Whether nobody but remote write may set this header.
pub fn is_protocol(name: &HeaderName) -> bool {
    PROTOCOL.contains(&name.as_str())
}

/// A header. The error names it, never its value.
pub fn header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), String> {
    let name =
        HeaderName::try_from(name).map_err(|_| format!("{name:?} is not a valid header name"))?;
    let value = secret(value).map_err(|why| format!("the value of {name} {why}"))?;
    Ok((name, value))
}

/// A value that is left out of `Debug`.
pub fn secret(value: &str) -> Result<HeaderValue, &'static str> {
    let mut value = HeaderValue::try_from(value)
        .map_err(|_| "contains characters that are invalid in a header")?;
    value.set_sensitive(true);
    Ok(value)
}

/// `headers`: each name with one value.
pub fn plain<'a>(written: impl Iterator<Item = (&'a str, &'a str)>) -> Result<HeaderMap, Refused> {
    let mut headers = HeaderMap::new();
    for (name, value) in written {
        let (name, value) = header(name, value).map_err(|why| refused("headers", why))?;
        allowed(&name).map_err(|why| refused("headers", why))?;
        headers.insert(name, value);
    }
    Ok(headers)
}

fn allowed(name: &HeaderName) -> Result<(), String> {
    if is_protocol(name) {
        return Err(format!("{name} is set by remote write itself"));
    }
    if AUTHORIZATION.contains(&name.as_str()) {
        return Err(format!(
            "{name} is set by basic_auth, authorization, oauth2, sigv4 or proxy_url"
        ));
    }
    Ok(())
}

/// `proxy_connect_header`: each name with its values.
pub fn of_proxy(written: &Any) -> Result<HeaderMap, Refused> {
    let key = "proxy_connect_header";
    let mut headers = HeaderMap::new();
    for entry in entries(&written.0, key)? {
        add(&mut headers, &entry.key, &entry.value).map_err(|why| refused(key, why))?;
    }
    Ok(headers)
}

/// `http_headers`: each name with `values` and `secrets`.
pub fn of_client(written: &Any) -> Result<HeaderMap, Refused> {
    let key = "http_headers";
    let mut headers = HeaderMap::new();
    for entry in entries(&written.0, key)? {
        for kind in entries(&entry.value, key)? {
            if !matches!(kind.key.as_str(), "values" | "secrets") {
                let why = "is not supported: use values or secrets";
                let key = format!("{key}.{}.{}", entry.key, kind.key);
                return Err(refused(key, why));
            }
            add(&mut headers, &entry.key, &kind.value).map_err(|why| refused(key, why))?;
        }
    }
    for name in headers.keys() {
        allowed(name).map_err(|why| refused(key, why))?;
    }
    Ok(headers)
}

fn entries<'a>(node: &'a Node, key: &str) -> Result<&'a [Entry], Refused> {
    match &node.value {
        Value::Null => Ok(&[]),
        Value::Map(entries) => Ok(entries),
        _ => Err(refused(key, "must be a map")),
    }
}

/// Adds a text or a list of them.
fn add(headers: &mut HeaderMap, name: &str, node: &Node) -> Result<(), String> {
    match &node.value {
        Value::Scalar(scalar) => {
            let (name, value) = header(name, &scalar.text)?;
            headers.append(name, value);
            Ok(())
        }
        Value::List(items) => items.iter().try_for_each(|item| add(headers, name, item)),
        _ => Err(format!("the values of {name} must be strings")),
    }
}
