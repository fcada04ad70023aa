//! The server's part of the authorization code flow with PKCE, for a page that may only call its own server.

use serde_json::{Value, json};
use vivace_access::Problem;
use vivace_limits::RateLimit;
use vivace_shards::time::Instant;

use super::Provider;
use super::keys::endpoint;
use crate::limits::{LOGINS_PER_SECOND, MASKED_BYTES, PROVIDER_ERROR_CHARS};

impl Provider {
    /// What a page needs to start a login. None: logins are not configured, or the provider has not been reached.
    pub fn login_settings(&self) -> Option<Value> {
        let settings = &self.settings;
        let published = self
            .published()
            .filter(|_| !settings.client_id.is_empty())?;
        Some(json!({
            "authorization_endpoint": endpoint(&published.discovery, "authorization_endpoint").ok()?,
            "client_id": settings.client_id,
            "redirect_uri": settings.redirect_url,
            "scope": settings.scopes.join(" "),
        }))
    }

    /// Exchanges a code for an ID token. The caller chooses nothing else, and gets no access or refresh token.
    pub async fn exchange(&self, code: &str, verifier: &str) -> Result<String, Problem> {
        let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        if code.is_empty()
            || !(43..=128).contains(&verifier.len())
            || !verifier.bytes().all(is_unreserved)
        {
            return Err(Problem::new(
                400,
                "invalid_request",
                "expected code, and a code_verifier of 43 to 128 characters",
            ));
        }
        let rate = RateLimit {
            bytes_per_second: LOGINS_PER_SECOND,
            burst_bytes: LOGINS_PER_SECOND,
        };
        if self
            .logins
            .take(Instant::now().as_nanos(), 1, rate)
            .is_err()
        {
            return Err(Problem::new(
                429,
                "rate_limited",
                format!("more than {LOGINS_PER_SECOND} logins per second"),
            ));
        }
        let failed = |error: String| {
            tracing::warn!(error, "failed to exchange an authorization code");
            Problem::unavailable(
                "the login failed at the OIDC provider; the server's log has the cause",
            )
        };
        let (status, body) = async { self.call(self.token_request(code, verifier)?).await }
            .await
            .map_err(failed)?;
        if let (200, Some(token)) = (status, body["id_token"].as_str()) {
            return Ok(token.to_owned());
        }
        let secrets = [code, verifier, self.settings.client_secret.reveal()];
        let problem = failed(format!(
            "HTTP {status} without an ID token: {}",
            cause(&body, secrets)
        ));
        Err(match body["error"] == "invalid_grant" {
            true => Problem::new(
                400,
                "invalid_grant",
                "the provider rejected the code or its verifier; log in again",
            ),
            false => problem,
        })
    }

    fn token_request(&self, code: &str, verifier: &str) -> Result<reqwest::RequestBuilder, String> {
        let settings = &self.settings;
        let published = self
            .published()
            .ok_or("the discovery document has not been fetched")?;
        let mut request = self
            .client
            .get()
            .post(endpoint(&published.discovery, "token_endpoint")?);
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.extend_pairs([
            ("grant_type", "authorization_code"),
            ("code", code),
            ("code_verifier", verifier),
            ("redirect_uri", &settings.redirect_url),
        ]);
        let secret = settings.client_secret.reveal();
        let methods = published.discovery["token_endpoint_auth_methods_supported"].as_array();
        let takes_basic = methods
            .is_none_or(|methods| methods.iter().any(|method| method == "client_secret_basic"));
        // The client is named in one place only (RFC 6749, sections 2.3 and 4.1.3): Okta refuses two.
        if takes_basic && !secret.is_empty() {
            let encoded =
                |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            request = request.basic_auth(encoded(&settings.client_id), Some(encoded(secret)));
        } else {
            form.append_pair("client_id", &settings.client_id);
            form.extend_pairs((!secret.is_empty()).then_some(("client_secret", secret)));
        }
        Ok(request
            .header("content-type", "application/x-www-form-urlencoded")
            .body(form.finish()))
    }
}

/// The error of a token endpoint with its description, in which some providers quote the request.
fn cause(body: &Value, secrets: [&str; 3]) -> String {
    let parts = ["error", "error_description"].map(|name| body[name].as_str());
    let mut text = parts.into_iter().flatten().collect::<Vec<_>>().join(": ");
    for secret in secrets {
        if secret.len() >= MASKED_BYTES {
            text = text.replace(secret, "<secret>");
        }
    }
    text.chars().take(PROVIDER_ERROR_CHARS).collect()
}
