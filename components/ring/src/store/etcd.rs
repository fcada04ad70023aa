//! Values in etcd, by the JSON form of its API, which every server from 3.4 on has unless it is turned off.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use async_trait::async_trait;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use reqwest::header::AUTHORIZATION;
use reqwest::{Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use vivace_config::blocks::ring::Etcd as Settings;
use vivace_config::types::mask_url;

use super::{Store, Versioned, http};
use crate::error::Error;
use crate::limits::{ANSWER, RETRY_PAUSE, WATCH};

/// A key of etcd.
pub struct Etcd {
    client: http::Client,
    /// With their schemes.
    endpoints: Vec<String>,
    /// The one in use.
    /// Relaxed: `endpoints` never changes, and a stale position costs one more attempt.
    endpoint: AtomicUsize,
    settings: Settings,
    /// The key, as etcd's JSON has it.
    key: String,
    /// Shows who asks, where a user is configured.
    token: Mutex<Option<String>>,
}

#[derive(Deserialize)]
struct Range {
    header: Header,
    #[serde(default)]
    kvs: Vec<KeyValue>,
}

/// Numbers are texts in etcd's JSON.
#[derive(Deserialize)]
struct Header {
    revision: String,
}

#[derive(Deserialize)]
struct KeyValue {
    #[serde(alias = "modRevision")]
    mod_revision: String,
    #[serde(default)]
    value: String,
}

#[derive(Deserialize)]
struct Txn {
    #[serde(default)]
    succeeded: bool,
}

#[derive(Deserialize)]
struct Authenticated {
    token: String,
}

impl Etcd {
    /// `key` is that of the settings, for errors.
    pub fn new(key: &str, settings: &Settings, name: &str) -> Result<Self, Error> {
        let scheme = if settings.tls.tls_enabled {
            "https"
        } else {
            "http"
        };
        let endpoints = settings.endpoints.iter().map(|endpoint| {
            let has_scheme = endpoint.contains("://");
            let endpoint = endpoint.trim_end_matches('/');
            if has_scheme {
                endpoint.to_owned()
            } else {
                format!("{scheme}://{endpoint}")
            }
        });
        let endpoints: Vec<_> = endpoints.collect();
        if endpoints.is_empty() {
            let why = "is empty: at least one etcd endpoint is required";
            return Err(Error::setting(format!("{key}.endpoints"), why));
        }
        Ok(Self {
            client: http::client(key, &settings.tls, settings.dial_timeout.as_std())?,
            endpoints,
            endpoint: AtomicUsize::new(0),
            settings: settings.clone(),
            key: BASE64_STANDARD.encode(name),
            token: Mutex::new(None),
        })
    }

    /// Goes on to the endpoint after one that has failed. Calls that fail together move on by one, not by one each, which could lead back.
    fn after(&self, failed: usize) -> usize {
        let next = (failed + 1) % self.endpoints.len();
        let _moved_by_another = self
            .endpoint
            .compare_exchange(failed, next, Relaxed, Relaxed);
        next
    }

    /// The head of the answer to a call.
    async fn send(&self, at: usize, path: &str, body: &Value) -> Result<Response, String> {
        let token = self.authenticate(at).await?;
        let url = format!("{}/v3/{path}", self.endpoints[at]);
        let mut request = self.client.get().post(url).body(body.to_string());
        if let Some(token) = &token {
            request = request.header(AUTHORIZATION, token);
        }
        let response = timeout(ANSWER, http::send(request)).await;
        let response = response.map_err(|_| format!("timed out after {ANSWER:?}"))??;
        let status = response.status();
        if status == StatusCode::OK {
            return Ok(response);
        }
        let body = http::body(response).await?;
        if token.is_some() {
            // Perhaps it was too old.
            *self.token.lock().await = None;
        }
        Err(http::refusal(status, &body))
    }

    async fn authenticate(&self, at: usize) -> Result<Option<String>, String> {
        let (name, password) = (&self.settings.username, self.settings.password.reveal());
        if name.is_empty() {
            return Ok(None);
        }
        let mut token = self.token.lock().await;
        if token.is_none() {
            let url = format!("{}/v3/auth/authenticate", self.endpoints[at]);
            let body = json!({ "name": name, "password": password }).to_string();
            let request = self.client.get().post(url).body(body).timeout(ANSWER);
            let response = http::send(request).await?;
            let status = response.status();
            let body = http::body(response).await?;
            if status != StatusCode::OK {
                return Err(http::refusal(status, &body));
            }
            *token = Some(parsed::<Authenticated>(&body)?.token);
        }
        Ok(token.clone())
    }

    /// Calls until there is an answer, each time at the next endpoint.
    async fn call<T: for<'de> Deserialize<'de>>(
        &self,
        operation: &'static str,
        path: &str,
        body: &Value,
    ) -> Result<T, Error> {
        let (mut at, mut tries) = (self.endpoint.load(Relaxed), 0);
        loop {
            let call =
                async {
                    let body = timeout(ANSWER, http::body(self.send(at, path, body).await?)).await;
                    parsed(&body.map_err(|_| {
                        format!("timed out reading the response after {ANSWER:?}")
                    })??)
                };
            let why = match call.await {
                Ok(answer) => return Ok(answer),
                Err(why) => why,
            };
            tries += 1;
            let next = self.after(at);
            if tries >= self.settings.max_retries.max(1) {
                return Err(self.failed(at, operation, why));
            }
            at = next;
            sleep(RETRY_PAUSE).await;
        }
    }

    fn failed(&self, at: usize, operation: &'static str, why: String) -> Error {
        Error::Store {
            store: "etcd",
            address: mask_url(&self.endpoints[at]),
            operation,
            why,
        }
    }

    /// The value, and the revision of the whole store.
    async fn read(&self) -> Result<(Versioned, u64), Error> {
        let range: Range = self
            .call("read", "kv/range", &json!({ "key": self.key }))
            .await?;
        let read = || {
            let Some(found) = range.kvs.first() else {
                return Ok(Versioned::default());
            };
            let value = BASE64_STANDARD.decode(&found.value);
            Ok(Versioned {
                version: number(&found.mod_revision)?,
                value: value
                    .map_err(|error| format!("the value is not base64: {error}"))?
                    .into(),
            })
        };
        let both = read().and_then(|value| Ok((value, number(&range.header.revision)?)));
        both.map_err(|why| self.failed(self.endpoint.load(Relaxed), "read", why))
    }

    /// Waits until the key is changed after this revision, or for some time.
    async fn watch(&self, at: usize, revision: u64) -> Result<(), String> {
        let body = json!({
            "create_request": { "key": self.key, "start_revision": (revision + 1).to_string() }
        });
        let mut response = self.send(at, "watch", &body).await?;
        let changed = async {
            // The first line says that the watch has begun, the second comes with a change.
            let mut lines = 0;
            while lines < 2 {
                let chunk = response.chunk().await.map_err(|error| error.to_string())?;
                let chunk = chunk.ok_or("the watch has ended")?;
                lines += chunk.iter().filter(|byte| **byte == b'\n').count();
            }
            Ok(())
        };
        timeout(WATCH, changed).await.unwrap_or(Ok(()))
    }
}

fn parsed<T: for<'de> Deserialize<'de>>(body: &[u8]) -> Result<T, String> {
    serde_json::from_slice(body).map_err(|error| format!("unexpected response: {error}"))
}

fn number(text: &str) -> Result<u64, String> {
    text.parse()
        .map_err(|_| format!("{text:?} is not a number"))
}

#[async_trait]
impl Store for Etcd {
    async fn get(&self) -> Result<Versioned, Error> {
        Ok(self.read().await?.0)
    }

    async fn put(&self, version: u64, value: Bytes) -> Result<bool, Error> {
        let body = json!({
            "compare": [{
                "key": self.key, "target": "MOD", "result": "EQUAL", "mod_revision": version.to_string(),
            }],
            "success": [{
                "request_put": { "key": self.key, "value": BASE64_STANDARD.encode(&value) },
            }],
        });
        let txn: Txn = self.call("write", "kv/txn", &body).await?;
        Ok(txn.succeeded)
    }

    async fn next(&self, version: u64) -> Result<Versioned, Error> {
        let (value, revision) = self.read().await?;
        if value.version != version {
            return Ok(value);
        }
        let at = self.endpoint.load(Relaxed);
        let watched = self.watch(at, revision).await;
        watched.map_err(|why| {
            self.after(at);
            self.failed(at, "watch", why)
        })?;
        self.get().await
    }
}
