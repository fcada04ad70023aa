//! A client of the admin API.

use std::time::Duration;

use reqwest::{Method, RequestBuilder, Url};
use serde_json::Value;
use vivace_access::limits::DOCUMENT_BYTES;
use vivace_api_client as client;
use vivace_shards::{BoxError, side};

use super::arguments::Connection;

const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Server {
    client: reqwest::Client,
    url: Url,
    token: Option<String>,
    dry_run: bool,
}

impl Server {
    pub fn new(connection: &Connection) -> Result<Self, BoxError> {
        let url = Url::parse(&connection.server)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("--server must be a URL such as http://localhost:3200")?;
        let credentials = &connection.credentials;
        Ok(Self {
            client: credentials.client(&url, &|builder| builder.timeout(TIMEOUT))?,
            url,
            token: client::read_token(credentials.token_file.as_deref())?,
            dry_run: connection.dry_run,
        })
    }

    pub fn whoami(&self) -> Result<Value, BoxError> {
        self.send(self.client.get(self.url(&["whoami"])))
    }

    pub fn get(&self, resource: &str, name: &str) -> Result<Value, BoxError> {
        self.send(self.admin(Method::GET, &[resource, name], &[]))
    }

    /// All pages.
    pub fn list(&self, resource: &str, all: bool) -> Result<Value, BoxError> {
        let (mut items, mut after) = (Vec::new(), String::new());
        loop {
            let query = [("include-non-active", &*all.to_string()), ("after", &after)];
            let page = self.send(self.admin(Method::GET, &[resource], &query))?;
            items.extend(page["items"].as_array().into_iter().flatten().cloned());
            match page["next"].as_str() {
                Some(next) if *next > *after => after = next.to_owned(),
                _ => return Ok(items.into()),
            }
        }
    }

    pub fn post(&self, path: &[&str], body: &Value) -> Result<Value, BoxError> {
        self.send(self.admin(Method::POST, path, &[]).body(body.to_string()))
    }

    /// Fails if somebody else changes the entry meanwhile.
    pub fn update(
        &self,
        resource: &str,
        name: &str,
        edit: impl FnOnce(Value) -> Result<Value, BoxError>,
    ) -> Result<Value, BoxError> {
        let old = self.get(resource, name)?;
        let request = self
            .admin(Method::PUT, &[resource, name], &[])
            .header("if-match", format!("\"{}\"", old["version"]));
        self.send(request.body(edit(old)?.to_string()))
    }

    pub fn delete(&self, resource: &str, name: &str, cascade: bool) -> Result<Value, BoxError> {
        let query = cascade.then_some(("cascade", "revoke"));
        self.send(
            self.admin(Method::DELETE, &[resource, name], query.as_slice())
                .header("if-match", "*"),
        )
    }

    fn url(&self, path: &[&str]) -> Url {
        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        url
    }

    fn admin(&self, method: Method, path: &[&str], query: &[(&str, &str)]) -> RequestBuilder {
        let mut url = self.url(&[&["admin", "api", "v3"], path].concat());
        url.query_pairs_mut()
            .extend_pairs(query)
            .extend_pairs(self.dry_run.then_some(("dry_run", "true")));
        self.client
            .request(method, url)
            .header("content-type", "application/json")
    }

    fn send(&self, mut request: RequestBuilder) -> Result<Value, BoxError> {
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        let sent = side::handle()?.block_on(async {
            let response = request.send().await.map_err(client::describe)?;
            let warning = response.headers().get("warning");
            if let Some(text) = warning.and_then(|value| value.to_str().ok()?.split('"').nth(1)) {
                eprintln!("warning: {text}");
            }
            client::read(response, DOCUMENT_BYTES).await
        });
        let hint = match self.url.scheme() {
            "http" => "if the server uses TLS, use --server https://HOST:PORT",
            _ => {
                "check --ca-file, and --cert-file and --key-file if the server requires a client certificate"
            }
        };
        let (status, body) = sent.map_err(|error| {
            format!(
                "{}: {error}; {hint}",
                self.url.origin().ascii_serialization()
            )
        })?;
        let value: Value = serde_json::from_slice(&body).unwrap_or_default();
        let why = match (status.as_u16(), value["message"].as_str()) {
            (204, _) => return Ok(Value::Null),
            (200, _) if value.is_object() => return Ok(value),
            (401, _) if self.token.is_none() => "use --token-file or set VIVACE_TOKEN",
            (_, Some(message)) => message,
            _ => "this is not the admin API; check --server and gateway.enabled",
        };
        Err(format!("{status}: {why}").into())
    }
}
