//! Fetches the provider's discovery document and keys.

use std::sync::Arc;
use std::sync::atomic::Ordering::Release;

use serde_json::Value;
use vivace_access::jwt::KeySet;
use vivace_api_client as client;
use vivace_config::is_secure_url;
use vivace_config::types::mask_url;
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{Class, side, spawn};

use super::Provider;
use crate::gateway::lock;
use crate::limits::{KEYS_PAUSE, KEYS_REFRESH, KEYS_RETRY, KEYS_STALE, PROVIDER_RESPONSE_BYTES};

pub struct Published {
    pub keys: KeySet,
    /// Null if nothing needs it.
    pub discovery: Value,
    /// When the fetch began.
    pub fetched_at: Instant,
}

/// A URL of the discovery document.
pub fn endpoint<'a>(discovery: &'a Value, name: &str) -> Result<&'a str, String> {
    let url = discovery[name].as_str().filter(|url| is_secure_url(url));
    url.ok_or_else(|| format!("the discovery document has no https:// URL in {name}"))
}

impl Provider {
    pub(super) fn published(&self) -> Option<Arc<Published>> {
        lock(&self.published).clone()
    }

    fn has_keys_from(&self, since: Instant) -> bool {
        self.published()
            .is_some_and(|known| known.fetched_at >= since)
    }

    /// Runs until it is dropped.
    pub async fn run(&self) {
        loop {
            {
                let _turn = self.fetching.lock().await;
                if self
                    .published()
                    .is_none_or(|known| known.fetched_at.elapsed() >= KEYS_REFRESH)
                {
                    self.fetch().await;
                }
            }
            sleep(KEYS_RETRY).await;
        }
    }

    /// Waits for a fetch that began at `since` or later, unless requests have caused one too recently.
    pub(super) async fn refetch(self: &Arc<Self>, since: Instant) {
        // Before the wait: the first fetch may be in flight.
        let had_keys = self.published().is_some();
        let mut turn = Arc::clone(&self.fetching).lock_owned().await;
        if self.has_keys_from(since) || turn.is_some_and(|last| last.elapsed() < KEYS_PAUSE) {
            return;
        }
        *turn = Some(Instant::now());
        let provider = Arc::clone(self);
        // It goes on if the client leaves, since no other may start for a while.
        let fetch = async move {
            provider.fetch().await;
            // The first keys don't delay the fetch for a new one.
            turn.take_if(|_| !had_keys && provider.has_keys_from(since));
            drop(turn);
        };
        spawn(Class::Query, fetch).detach();
        drop(self.fetching.lock().await);
    }

    async fn fetch(&self) {
        let fetched = self.download().await;
        let result = if fetched.is_ok() {
            "success"
        } else {
            "failure"
        };
        self.metrics.key_fetches.with_label_values(&[result]).inc();
        let mut published = lock(&self.published);
        let has_changed = match fetched {
            Ok(new) => {
                let has_changed = published.as_ref().is_none_or(|old| old.keys != new.keys);
                *published = Some(Arc::new(new));
                has_changed
            }
            Err(error) => {
                tracing::warn!(
                    error,
                    "failed to fetch the keys of the OIDC provider; retrying; check gateway.oidc.issuer and gateway.oidc.jwks_url"
                );
                published
                    .take_if(|old| old.fetched_at.elapsed() >= KEYS_STALE)
                    .is_some()
            }
        };
        if has_changed {
            self.generation.fetch_add(1, Release);
        }
    }

    async fn download(&self) -> Result<Published, String> {
        let (settings, fetched_at) = (&self.settings, Instant::now());
        let mut discovery = Value::Null;
        if settings.jwks_url.is_empty() || !settings.client_id.is_empty() {
            let issuer = settings.issuer.trim_end_matches('/');
            discovery = self
                .get(&format!("{issuer}/.well-known/openid-configuration"))
                .await?;
            if discovery["issuer"] != settings.issuer {
                return Err(format!(
                    "gateway.oidc.issuer must be exactly the provider's issuer, {}",
                    discovery["issuer"]
                ));
            }
        }
        let url = match &*settings.jwks_url {
            "" => endpoint(&discovery, "jwks_uri")?,
            url => url,
        };
        Ok(Published {
            keys: KeySet::parse(&self.get(url).await?)?,
            discovery,
            fetched_at,
        })
    }

    async fn get(&self, url: &str) -> Result<Value, String> {
        let mut request = self.client.get().get(url);
        if let Some(token) = &self.bearer_token {
            request = request.bearer_auth(token.get());
        }
        let got = match self.call(request).await {
            Ok((200, Value::Null)) => Err("the response is not JSON".to_owned()),
            Ok((200, body)) => Ok(body),
            Ok((status @ (401 | 403), _)) => Err(format!(
                "HTTP {status}; check gateway.oidc.bearer_token_file"
            )),
            Ok((status, _)) => Err(format!("HTTP {status}")),
            Err(error) => Err(error),
        };
        got.map_err(|error| format!("{}: {error}", mask_url(url)))
    }

    /// The body is null if it is not JSON.
    pub(super) async fn call(
        &self,
        request: reqwest::RequestBuilder,
    ) -> Result<(u16, Value), String> {
        let call = async move {
            // The Kubernetes API server serves its keys only as the second type.
            let request = request.header("accept", "application/json, application/jwk-set+json");
            let (status, body) = client::send(request, PROVIDER_RESPONSE_BYTES).await?;
            Ok((
                status.as_u16(),
                serde_json::from_slice(&body).unwrap_or_default(),
            ))
        };
        side::spawn(call).await.map_err(|error| error.to_string())?
    }
}
