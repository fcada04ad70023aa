//! Values in Consul, by its HTTP API. Blocking queries tell of changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use reqwest::{RequestBuilder, StatusCode, Url};
use serde::Deserialize;
use tokio::time::{Instant, sleep_until};
use vivace_config::blocks::ring::Consul as Settings;
use vivace_config::blocks::tls::SwitchedTls;
use vivace_config::types::mask_url;
use vivace_shards::watch::{Watched, read_token};

use super::{Store, Versioned, http};
use crate::error::Error;
use crate::limits::{CONNECT, WATCH};

/// A key of Consul.
pub struct Consul {
    client: http::Client,
    url: Url,
    settings: Settings,
    /// The ACL token; empty for none.
    token: Arc<Watched<String>>,
    /// Where the next blocking query begins.
    /// Relaxed: with a stale index, the query only returns at once.
    index: AtomicU64,
    /// When that may be.
    turn: tokio::sync::Mutex<Instant>,
}

#[derive(Deserialize)]
struct Pair {
    #[serde(rename = "ModifyIndex")]
    modify_index: u64,
    #[serde(rename = "Value")]
    value: Option<String>,
}

/// `acl_token`, else the token that the variables of Consul's own client name. Blocks while it reads a file.
fn token(
    settings: &Settings,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Arc<Watched<String>>, String> {
    let configured = settings.acl_token.reveal().to_owned();
    let file = environment("CONSUL_HTTP_TOKEN_FILE");
    let file = file.filter(|path| configured.is_empty() && !path.is_empty());
    let fixed = match configured.is_empty() {
        true => environment("CONSUL_HTTP_TOKEN").unwrap_or_default(),
        false => configured,
    };
    Watched::new(file.iter().map(Into::into).collect(), move || match &file {
        Some(path) => {
            read_token(path.as_ref()).map_err(|why| format!("CONSUL_HTTP_TOKEN_FILE: {why}"))
        }
        None => Ok(fixed.clone()),
    })
}

impl Consul {
    /// `key` is that of the settings, for errors.
    pub fn new(key: &str, settings: &Settings, name: &str) -> Result<Self, Error> {
        let host = &settings.host;
        let address = match host.contains("://") {
            true => host.clone(),
            false => format!("http://{host}"),
        };
        let refused = |why: String| {
            Error::setting(format!("{key}.host"), format!("{:?} {why}", mask_url(host)))
        };
        let mut url = Url::parse(&address)
            .map_err(|error| refused(format!("is not a valid address: {error}")))?;
        url.path_segments_mut()
            .map_err(|()| refused("is not a valid address".to_owned()))?
            .pop_if_empty()
            .extend(["v1", "kv"])
            .extend(name.split('/'));
        // The system's authorities, if any.
        let tls = SwitchedTls {
            tls_enabled: url.scheme() == "https",
            ..SwitchedTls::default()
        };
        Ok(Self {
            client: http::client(key, &tls, CONNECT)?,
            url,
            settings: settings.clone(),
            token: token(settings, &|name| std::env::var(name).ok())
                .map_err(|why| Error::setting(format!("{key}.acl_token"), why))?,
            index: AtomicU64::new(0),
            turn: tokio::sync::Mutex::new(Instant::now()),
        })
    }

    fn failed(&self, operation: &'static str, why: String) -> Error {
        Error::Store {
            store: "Consul",
            address: mask_url(&self.settings.host),
            operation,
            why,
        }
    }

    fn with_token(&self, request: RequestBuilder) -> RequestBuilder {
        let token = self.token.get();
        let timeout = self.settings.http_client_timeout.as_std();
        let request = request.timeout(timeout);
        match token.as_str() {
            "" => request,
            token => request.header("X-Consul-Token", token),
        }
    }

    /// The value, and the index to wait from.
    async fn read(&self, query: &[(&str, String)]) -> Result<(Versioned, u64), String> {
        let mut url = self.url.clone();
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        if self.settings.consistent_reads {
            url.query_pairs_mut().append_key_only("consistent");
        }
        let response = http::send(self.with_token(self.client.get().get(url))).await?;
        let index = response.headers().get("X-Consul-Index");
        let index = index.and_then(|index| index.to_str().ok()?.parse().ok());
        let status = response.status();
        let body = http::body(response).await?;
        let value = match status {
            StatusCode::OK => value(&body)?,
            StatusCode::NOT_FOUND => Versioned::default(),
            _ => return Err(http::refusal(status, &body)),
        };
        Ok((value, index.unwrap_or_default()))
    }

    /// Waits as `watch_rate_limit` asks for.
    async fn take_turn(&self) {
        let rate = self.settings.watch_rate_limit;
        if rate <= 0.0 {
            return;
        }
        let pause = Duration::try_from_secs_f64(1.0 / rate)
            .unwrap_or(WATCH)
            .min(WATCH);
        let saved = pause * self.settings.watch_burst_size.saturating_sub(1);
        let mut turn = self.turn.lock().await;
        sleep_until(*turn).await;
        let now = Instant::now();
        *turn = (*turn).max(now.checked_sub(saved).unwrap_or(now)) + pause;
    }
}

fn value(body: &[u8]) -> Result<Versioned, String> {
    let pairs: Vec<Pair> = serde_json::from_slice(body)
        .map_err(|error| format!("the response is not JSON: {error}"))?;
    let Some(pair) = pairs.into_iter().next() else {
        return Ok(Versioned::default());
    };
    let value = BASE64_STANDARD.decode(pair.value.unwrap_or_default());
    Ok(Versioned {
        version: pair.modify_index,
        value: value
            .map_err(|error| format!("the value is not base64: {error}"))?
            .into(),
    })
}

#[async_trait]
impl Store for Consul {
    async fn get(&self) -> Result<Versioned, Error> {
        let read = self.read(&[]).await;
        read.map(|(value, _)| value)
            .map_err(|why| self.failed("read", why))
    }

    async fn put(&self, version: u64, value: Bytes) -> Result<bool, Error> {
        let mut url = self.url.clone();
        url.query_pairs_mut()
            .append_pair("cas", &version.to_string());
        let put = async {
            let request = self.with_token(self.client.get().put(url)).body(value);
            let response = http::send(request).await?;
            let status = response.status();
            let body = http::body(response).await?;
            match status {
                StatusCode::OK => Ok(body.trim_ascii() == b"true"),
                _ => Err(http::refusal(status, &body)),
            }
        };
        let is_put = put.await.map_err(|why| self.failed("write", why))?;
        if !is_put {
            tokio::time::sleep(self.settings.cas_retry_delay.as_std()).await;
        }
        Ok(is_put)
    }

    async fn next(&self, _version: u64) -> Result<Versioned, Error> {
        self.take_turn().await;
        let index = self.index.load(Relaxed);
        let mut query = Vec::new();
        // Without an index the answer comes at once, and has one.
        if index > 0 {
            query.push(("index", index.to_string()));
            query.push(("wait", format!("{}s", WATCH.as_secs())));
        }
        let read = self.read(&query).await;
        let (value, next) = read.map_err(|why| self.failed("watch", why))?;
        // An index that went back is that of another history.
        self.index
            .store(if next < index { 0 } else { next }, Relaxed);
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_is_the_configured_one_else_the_files_else_the_variables() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "first\n").unwrap();
        let variable = |name: &str| (name == "CONSUL_HTTP_TOKEN").then(|| "variable".to_owned());
        let both = |name: &str| variable(name).or(Some(file.path().display().to_string()));
        let mut settings = Settings::default();
        assert_eq!(*token(&settings, &variable).unwrap().get(), "variable");
        let of_file = token(&settings, &both).unwrap();
        assert_eq!(*of_file.get(), "first");
        std::fs::write(file.path(), "second\n").unwrap();
        of_file.refresh();
        assert_eq!(*of_file.get(), "second");
        settings.acl_token = vivace_config::types::Secret::new("configured");
        assert_eq!(*token(&settings, &both).unwrap().get(), "configured");
    }
}
