//! The endpoints as they are configured: where samples go, and how.

mod auth;
mod aws;
mod client;
mod headers;
mod oauth2;
mod refused;
pub mod relabel;
mod secrets;
mod sigv4;
mod target;
#[cfg(test)]
mod tests;
mod unsupported;

use std::collections::BTreeMap;
use std::time::Duration;

use http::HeaderMap;
use md5::{Digest, Md5};
use reqwest::Url;
use vivace_config::Problem;
use vivace_config::blocks::remote_write::RemoteWrite;
use vivace_config::yaml::Mark;
use vivace_shards::SharedThrottle;

use crate::limits::{CHUNK_SAMPLES, REQUESTS_AT_ONCE};
pub use auth::Auth;
pub use client::Client;
use client::Connection;
pub use headers::{header, is_protocol};
use refused::{Refused, refused};
use relabel::Step;

/// The messages that an endpoint takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// `prometheus.WriteRequest`.
    V1,
    /// `io.prometheus.write.v2.Request`.
    V2,
}

/// How requests are cut and repeated.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    pub samples: usize,
    pub at_once: usize,
    pub timeout: Duration,
    pub first_pause: Duration,
    pub longest_pause: Duration,
    /// Older samples are dropped.
    pub sample_age: Option<Duration>,
    /// False: a request that gets 429 is dropped.
    pub retry_on_429: bool,
}

/// One receiver of metrics.
pub struct Endpoint {
    /// Stays the same as long as its name does, or its URL if it has no name. Files are called by it.
    pub id: String,
    /// As metrics and logs call it.
    pub name: String,
    /// Its URL without credentials.
    pub shown: String,
    pub url: Url,
    pub protocol: Protocol,
    pub headers: HeaderMap,
    pub steps: Vec<Step>,
    pub pace: Pace,
    /// How often the types of metrics are sent, in version 1.
    pub metadata: Option<Duration>,
    /// Most metrics of such a request.
    pub metadata_names: usize,
    pub auth: Auth,
    pub client: Client,
    /// Logs that may come for all tenants at once: it takes nothing; samples never came to it.
    pub trouble: SharedThrottle,
    pub losses: SharedThrottle,
}

/// All receivers of metrics, with what tenants share: connections and tokens.
#[derive(Debug)]
pub struct Endpoints {
    pub(crate) all: Vec<std::sync::Arc<Endpoint>>,
    pub(crate) max_age: Duration,
}

impl Endpoints {
    /// `max_age`: entries of a queue that are older are dropped (`storage.wal.max_wal_time`).
    pub fn new(configured: &[RemoteWrite], max_age: Duration) -> Result<Self, Problem> {
        let mut known = BTreeMap::new();
        let mut all = Vec::with_capacity(configured.len());
        for (index, write) in configured.iter().enumerate() {
            let endpoint = Endpoint::new(write, &mut known).map_err(|refused| Problem {
                mark: Mark::default(),
                path: format!(
                    "metrics_generator.storage.remote_write[{index}].{}",
                    refused.key
                ),
                message: refused.why,
            })?;
            all.push(std::sync::Arc::new(endpoint));
        }
        Ok(Self { all, max_age })
    }
}

impl std::fmt::Debug for Endpoint {
    /// Without what may be secret, which much of it is.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut shown = f.debug_struct("Endpoint");
        shown.field("name", &self.name).field("url", &self.shown);
        shown.finish_non_exhaustive()
    }
}

impl Endpoint {
    fn new(write: &RemoteWrite, known: &mut BTreeMap<String, usize>) -> Result<Self, Refused> {
        unsupported::check(write)?;
        let url = Url::parse(&write.url)
            .map_err(|error| refused("url", format!("is not a URL: {error}")))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(refused("url", "must begin with http:// or https://"));
        }
        let shown = shown(&url);
        let identity = match write.name.as_str() {
            "" => &shown,
            name => name,
        };
        let same = known.entry(identity.to_owned()).or_default();
        *same += 1;
        if *same > 1 && !write.name.is_empty() {
            return Err(refused("name", "is already used by another endpoint"));
        }
        let hash: [u8; 16] = Md5::digest(format!("{identity} {same}")).into();
        let id: String = hash[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        let connection = Connection {
            tls: write.tls_config.clone(),
            proxy_url: write.proxy_url.clone(),
            no_proxy: write.no_proxy.clone(),
            proxy_from_environment: write.proxy_from_environment,
            proxy_connect_header: write.proxy_connect_header.clone(),
            follow_redirects: write.follow_redirects,
            http2: write.enable_http2,
            addresses_in_turn: write.round_robin_dns,
        };
        let secrets = write.headers.iter();
        let mut headers =
            headers::plain(secrets.map(|(name, value)| (name.as_str(), value.reveal())))?;
        headers.extend(headers::of_client(&write.http_headers)?);
        let steps = write.write_relabel_configs.iter().enumerate();
        Ok(Self {
            name: match write.name.as_str() {
                "" => id[..6].to_owned(),
                name => name.to_owned(),
            },
            id,
            shown,
            protocol: match write.protobuf_message.as_str() {
                "" | "prometheus.WriteRequest" => Protocol::V1,
                "io.prometheus.write.v2.Request" => Protocol::V2,
                _ => {
                    let why = "must be prometheus.WriteRequest or io.prometheus.write.v2.Request";
                    return Err(refused("protobuf_message", why));
                }
            },
            headers,
            steps: steps
                .map(|(index, step)| Step::new(index, step))
                .collect::<Result<_, _>>()?,
            pace: pace(write)?,
            metadata: write
                .metadata_config
                .send
                .then_some(write.metadata_config.send_interval.as_std()),
            metadata_names: (write.metadata_config.max_samples_per_send as usize).max(1),
            auth: Auth::new(write, &connection)?,
            client: Client::new(&url, connection)?,
            url,
            trouble: SharedThrottle::per_minute(1),
            losses: SharedThrottle::per_minute(1),
        })
    }
}

fn pace(write: &RemoteWrite) -> Result<Pace, Refused> {
    let queue = &write.queue_config;
    let samples = queue.max_samples_per_send as usize;
    if samples == 0 {
        let why = "must be above 0";
        return Err(refused("queue_config.max_samples_per_send", why));
    }
    if queue.min_backoff.is_zero() || queue.min_backoff.as_std() > queue.max_backoff.as_std() {
        let why = "must be above 0, and not above max_backoff";
        return Err(refused("queue_config.min_backoff", why));
    }
    if write.remote_timeout.is_zero() {
        return Err(refused("remote_timeout", "must be above 0"));
    }
    Ok(Pace {
        samples: samples.min(CHUNK_SAMPLES),
        at_once: (queue.max_shards as usize).clamp(1, REQUESTS_AT_ONCE),
        timeout: write.remote_timeout.as_std(),
        first_pause: queue.min_backoff.as_std(),
        longest_pause: queue.max_backoff.as_std(),
        sample_age: Some(queue.sample_age_limit.as_std()).filter(|age| !age.is_zero()),
        retry_on_429: queue.retry_on_http_429,
    })
}

/// Without user, password and query, any of which may be secret.
fn shown(url: &Url) -> String {
    let mut url = url.clone();
    // These fail for URLs without a host only, which http has none of.
    let _ = url.set_username("");
    let _ = url.set_password(None);
    url.set_query(None);
    url.set_fragment(None);
    url.to_string()
}
