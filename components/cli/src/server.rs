//! A server's address with tenant and token, and requests to its query API.

use std::time::Duration;

use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, StatusCode};
use prost::Message;
use reqwest::{Client, ClientBuilder, Url};
use serde::de::DeserializeOwned;
use vivace_api_client::{Credentials, describe, read, read_token};

use crate::limits::{CONNECT_TIMEOUT, MESSAGE_COLUMNS, REQUEST_TIMEOUT, RESPONSE_BYTES};
use crate::server_texts::lacks_tenant;
use crate::text::{clean, shorten};

pub const JSON: &str = "application/json";
pub const PROTOBUF: &str = "application/protobuf";

pub fn parse_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    url.ok_or_else(|| "expected a URL such as http://HOST:PORT".to_owned())
}

/// Who sends the requests.
pub struct Sender<'c> {
    pub credentials: &'c Credentials,
    pub token: Option<String>,
    pub tenant: Option<&'c str>,
}

impl<'c> Sender<'c> {
    pub fn new(credentials: &'c Credentials, tenant: Option<&'c str>) -> Result<Self, String> {
        Ok(Self {
            credentials,
            token: read_token(credentials.token_file.as_deref())?,
            tenant: tenant.filter(|tenant| !tenant.is_empty()),
        })
    }
}

pub struct Server {
    pub client: Client,
    url: Url,
    has_token: bool,
}

/// The body of a response with status 200.
pub struct Body(pub Vec<u8>);

impl Server {
    pub fn new(url: &Url, sender: &Sender<'_>, timeout: Duration) -> Result<Self, String> {
        Self::with(url, sender, timeout, |builder| builder)
    }

    pub fn with(
        url: &Url,
        sender: &Sender<'_>,
        timeout: Duration,
        configure: fn(ClientBuilder) -> ClientBuilder,
    ) -> Result<Self, String> {
        let mut headers = HeaderMap::new();
        if let Some(tenant) = sender.tenant {
            let value =
                HeaderValue::try_from(tenant).map_err(|_| format!("invalid tenant {tenant:?}"))?;
            headers.insert("x-scope-orgid", value);
        }
        if let Some(token) = &sender.token {
            let mut value = HeaderValue::try_from(format!("Bearer {token}"))
                .map_err(|_| "the token has invalid characters")?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        let client = sender.credentials.client(url, &|builder| {
            let builder = configure(builder).default_headers(headers.clone());
            builder.connect_timeout(CONNECT_TIMEOUT).timeout(timeout)
        })?;
        Ok(Self {
            client,
            url: url.clone(),
            has_token: sender.token.is_some(),
        })
    }

    /// Below the path that the server's URL has.
    pub fn url(&self, path: &[&str]) -> Url {
        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        url
    }

    pub async fn get(
        &self,
        path: &[&str],
        parameters: &[(&str, String)],
        accept: &str,
    ) -> Result<Body, String> {
        let mut url = self.url(path);
        if !parameters.is_empty() {
            url.query_pairs_mut().extend_pairs(parameters);
        }
        let sent = self.client.get(url).header(ACCEPT, accept).send().await;
        let response = sent.map_err(|error| self.unreachable(error))?;
        let is_html = is_html(response.headers());
        let (status, body) = read(response, RESPONSE_BYTES)
            .await
            .map_err(|error| format!("{}: {error}", self.origin()))?;
        match status {
            StatusCode::OK if !is_html => Ok(Body(body)),
            _ if is_html => Err(self.refused(status, "a web page")),
            _ => Err(self.refused(status, &message_of(&body))),
        }
    }

    pub fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// A request has had no response.
    pub fn unreachable(&self, error: reqwest::Error) -> String {
        let is_timeout = error.is_timeout();
        let why = describe(error);
        let hint = match self.url.scheme() {
            _ if why.contains("refused") || why.contains("dns error") => {
                "check the address, and that the server is running"
            }
            _ if is_timeout => "the server did not respond in time",
            "http" => "check the port; if the server uses TLS, use https://",
            _ => {
                "check --ca-file, and --cert-file and --key-file if the server requires a client certificate"
            }
        };
        format!("{}: {why}; {hint}", self.origin())
    }

    /// The server's message, and what the user can do about it.
    pub fn refused(&self, status: StatusCode, message: &str) -> String {
        let hint = match status.as_u16() {
            _ if lacks_tenant(message) => "; name a tenant with --tenant",
            401 if !self.has_token => "; use --token-file or set VIVACE_TOKEN",
            404 if names_what_is_missing(message) => "",
            200 | 300..=399 | 404 | 405 | 415 => {
                "; check the port and the path of the URL: by default queries go to 3200, OTLP/HTTP to 4318 and OTLP/gRPC to 4317"
            }
            _ => "",
        };
        let message = message.trim().replace('\n', "; ");
        let message = clean(&message);
        let colon = if message.is_empty() { "" } else { ": " };
        format!(
            "{} returned {status}{colon}{}{hint}",
            self.origin(),
            shorten(&message, MESSAGE_COLUMNS)
        )
    }
}

/// As opposed to the 404 of a wrong path.
fn names_what_is_missing(message: &str) -> bool {
    let subject = message.split_once(" not found").unwrap_or_default().0;
    matches!(subject, "trace" | "span" | "attribute")
}

pub fn is_html(headers: &HeaderMap) -> bool {
    headers
        .get(CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"))
}

/// Errors are plain text, or JSON with a `message`.
pub fn message_of(body: &[u8]) -> String {
    let json: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    let text = String::from_utf8_lossy(body);
    let text = json["message"].as_str().unwrap_or(&text);
    text.trim_start_matches("rpc error: code = Code(400) desc = ")
        .to_owned()
}

impl Body {
    pub fn protobuf<M: Message + Default>(&self) -> Result<M, String> {
        M::decode(&self.0[..]).map_err(unexpected)
    }

    pub fn json<T: DeserializeOwned>(&self) -> Result<T, String> {
        serde_json::from_slice(&self.0).map_err(unexpected)
    }
}

fn unexpected(error: impl std::fmt::Display) -> String {
    format!("the response is not one of the query API ({error}); check --server")
}

/// `/status/NAME` of a server, as text or as JSON.
pub fn status_page(
    server: &str,
    name: &str,
    credentials: &Credentials,
    json: bool,
) -> Result<String, String> {
    let url = parse_url(server).map_err(|error| format!("--server: {error}"))?;
    let server = Server::new(&url, &Sender::new(credentials, None)?, REQUEST_TIMEOUT)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| format!("failed to start: {error}"))?;
    let body = runtime.block_on(server.get(
        &["status", name],
        &[],
        if json { JSON } else { "text/plain" },
    ))?;
    Ok(String::from_utf8_lossy(&body.0).into_owned())
}
