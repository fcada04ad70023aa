//! `adaptive_traces.forward`, checked, with its certificates read.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use http::header::{HOST, USER_AGENT};
use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue, Uri};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use vivace_config::blocks::adaptive_traces::{Forward, ForwardCompression};
use vivace_config::blocks::tls::ClientTls;
use vivace_shards::client_keys;
use vivace_shards::dns::{Address, Resolver};
use vivace_shards::http::compression::Encoding;
use vivace_shards::tls;

use crate::limits::MESSAGE_BYTES;

pub(crate) const TENANT: HeaderName = HeaderName::from_static("x-scope-orgid");
pub(crate) const NO_METRICS: HeaderName = HeaderName::from_static("no-generate-metrics");
pub(crate) const SAMPLED: HeaderName = HeaderName::from_static("x-vivace-sampled");

const GRPC_EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// Headers that the exporter or the protocol sets.
const RESERVED: [&str; 10] = [
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "grpc-encoding",
    "grpc-timeout",
    "te",
    "transfer-encoding",
    "upgrade",
    "x-vivace-sampled",
];

/// Shorter header values are not masked in messages: they would match ordinary words.
const SHORTEST_SECRET: usize = 6;

/// A key of `adaptive_traces.forward` that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("adaptive_traces.forward.{key}: {why}")]
pub struct ExporterSettingsError {
    /// The key, below `adaptive_traces.forward`.
    pub key: String,
    pub why: String,
    /// The key names a file that does not exist.
    pub is_missing_file: bool,
}

fn invalid(key: impl Into<String>, why: impl fmt::Display) -> ExporterSettingsError {
    ExporterSettingsError {
        key: key.into(),
        why: why.to_string(),
        is_missing_file: false,
    }
}

/// Where and how spans are forwarded. Made once for all shards.
#[derive(Clone)]
pub struct ExporterSettings {
    pub(crate) address: Address,
    pub(crate) resolver: Resolver,
    pub(crate) tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    pub(crate) target: Target,
    pub(crate) headers: HeaderMap,
    pub(crate) encoding: Encoding,
    pub(crate) timeout: Duration,
    pub(crate) is_vivace: bool,
    /// Values of headers and of the URL's query, longest first.
    secrets: Vec<String>,
}

#[derive(Clone)]
pub(crate) enum Target {
    /// The method as an absolute URL, which carries the `:authority`.
    Grpc(String),
    /// Path and query.
    Http(Uri),
}

impl ExporterSettings {
    /// `None` without an endpoint. Reads the files of certificates, and blocks for that.
    pub fn new(forward: &Forward) -> Result<Option<Self>, ExporterSettingsError> {
        if forward.endpoint.is_empty() {
            return Ok(None);
        }
        let (url, authority, is_tls) = parse_url(&forward.endpoint)?;
        let default_port = if is_tls { 443 } else { 80 };
        let address = Address::parse(authority.as_str(), Some(default_port))
            .map_err(|_| invalid("endpoint", "has an invalid host or port"))?;
        let mut headers = headers(forward)?;
        let secrets = secrets(&headers, &url);
        let host = match headers.remove(HOST) {
            None => authority,
            Some(host) => Authority::try_from(host.as_bytes())
                .map_err(|_| invalid("headers.Host", "must be a host with an optional port"))?,
        };
        let target = if forward.is_http() {
            let value = HeaderValue::try_from(host.as_str());
            headers.insert(HOST, value.map_err(|error| invalid("endpoint", error))?);
            Target::Http(http_target(&url)?)
        } else {
            let scheme = if is_tls { "https" } else { "http" };
            Target::Grpc(format!("{scheme}://{host}{GRPC_EXPORT}"))
        };
        let agent = HeaderValue::from_static(concat!("vivace/", env!("CARGO_PKG_VERSION")));
        headers.entry(USER_AGENT).or_insert(agent);
        let tls = match is_tls {
            true => Some(client_tls(&forward.tls, &address.host)?),
            false if forward.tls == ClientTls::default() => None,
            // Credentials would travel in clear text while the operator believes otherwise.
            false => {
                return Err(invalid(
                    "tls",
                    "needs an endpoint that starts with https://",
                ));
            }
        };
        Ok(Some(Self {
            address,
            resolver: Resolver::default(),
            tls,
            target,
            headers,
            encoding: match forward.compression {
                ForwardCompression::None => Encoding::Identity,
                ForwardCompression::Gzip => Encoding::Gzip,
                ForwardCompression::Zstd => Encoding::Zstd,
            },
            timeout: forward.timeout.as_std(),
            is_vivace: forward.vivace,
            secrets,
        }))
    }

    /// Resolves the endpoint's name with this resolver instead of the system's.
    pub fn with_resolver(self, resolver: Resolver) -> Self {
        Self { resolver, ..self }
    }

    /// A text of the endpoint, fit for logs and clients: one bounded line without the credentials that it may quote.
    pub(crate) fn sanitize(&self, text: &str) -> String {
        let mut text = text.trim().to_owned();
        for secret in &self.secrets {
            text = text.replace(secret, "<secret>");
        }
        if text.len() > MESSAGE_BYTES {
            text.truncate(text.floor_char_boundary(MESSAGE_BYTES));
            text.push('…');
        }
        text.replace(char::is_control, " ")
    }
}

/// Leaves out headers, path and query, which may hold credentials.
impl fmt::Debug for ExporterSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = f.debug_struct("Settings");
        out.field("address", &self.address).finish_non_exhaustive()
    }
}

/// The URL, its authority, and whether it asks for TLS. Errors do not quote it.
fn parse_url(text: &str) -> Result<(Uri, Authority, bool), ExporterSettingsError> {
    let malformed = || {
        let why =
            "must be a URL that starts with http:// or https://, such as http://distributor:4317";
        invalid("endpoint", why)
    };
    let url: Uri = text.parse().map_err(|_| malformed())?;
    let is_tls = match url.scheme_str() {
        Some("http") => false,
        Some("https") => true,
        _ => return Err(malformed()),
    };
    let authority = url.authority().ok_or_else(malformed)?.clone();
    Ok((url, authority, is_tls))
}

/// A path that ends with a slash is a base, to which OTLP's own path is added.
fn http_target(url: &Uri) -> Result<Uri, ExporterSettingsError> {
    let mut target = url.path().to_owned();
    if target.ends_with('/') {
        target.push_str("v1/traces");
    }
    if let Some(query) = url.query() {
        target = format!("{target}?{query}");
    }
    target.parse().map_err(|error| invalid("endpoint", error))
}

fn headers(forward: &Forward) -> Result<HeaderMap, ExporterSettingsError> {
    let mut headers = HeaderMap::new();
    for (name, value) in &forward.headers {
        let refuse = |why| invalid(format!("headers.{name}"), why);
        let name = HeaderName::try_from(name).map_err(|_| refuse("is not a valid header name"))?;
        if RESERVED.contains(&name.as_str()) {
            return Err(refuse("is set by the exporter and cannot be configured"));
        }
        let mut value = HeaderValue::try_from(value.reveal().trim())
            .map_err(|_| refuse("the value must not contain control characters"))?;
        value.set_sensitive(true);
        match headers.try_insert(name, value) {
            Ok(None) => {}
            Ok(Some(_)) => return Err(refuse("is set twice; header names ignore case")),
            Err(_) => return Err(refuse("too many headers")),
        }
    }
    Ok(headers)
}

fn secrets(headers: &HeaderMap, url: &Uri) -> Vec<String> {
    let values = headers
        .iter()
        .filter(|(name, _)| ![TENANT, HOST, USER_AGENT].contains(name))
        .filter_map(|(_, value)| str::from_utf8(value.as_bytes()).ok());
    // A token may be quoted without its scheme.
    let values = values.flat_map(|value| [value, value.rsplit(' ').next().unwrap_or(value)]);
    let parameters = url.query().unwrap_or_default().split('&');
    let parameters = parameters.map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
    let secrets = values.chain(parameters);
    let secrets = secrets.filter(|secret| secret.len() >= SHORTEST_SECRET);
    let mut secrets: Vec<String> = secrets.map(str::to_owned).collect();
    secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    secrets
}

fn client_tls(
    keys: &ClientTls,
    host: &str,
) -> Result<(Arc<ClientConfig>, ServerName<'static>), ExporterSettingsError> {
    let client = tls::Client::new(&client_keys!(keys));
    let client = client.map_err(|error| ExporterSettingsError {
        is_missing_file: error.source.is_missing_file(),
        ..invalid(format!("tls.{}", error.key), &error.source)
    })?;
    let name = client.name_of(host);
    let name = name.map_err(|error| invalid("endpoint", error))?;
    Ok((client.config, name))
}
