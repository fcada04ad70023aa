//! The HTTP client of etcd and Consul.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reqwest::{RequestBuilder, Response, StatusCode};
use vivace_api_client::{describe, read_body, with_tls};
use vivace_config::blocks::tls::SwitchedTls;
use vivace_shards::client_keys;
use vivace_shards::watch::Watched;

use crate::error::Error;
use crate::limits::{ANSWER_BYTES, ANSWER_TEXT_BYTES};

/// Made again when the files of its certificates change.
pub type Client = Arc<Watched<reqwest::Client>>;

/// A client that speaks TLS as configured. `key` is that of the TLS settings, for errors.
pub fn client(key: &str, tls: &SwitchedTls, connect: Duration) -> Result<Client, Error> {
    let files = match tls.tls_enabled {
        true => client_keys!(tls.client).files(),
        false => Vec::new(),
    };
    let (key, tls) = (key.to_owned(), tls.clone());
    Watched::new(files, move || build(&key, &tls, connect))
}

fn build(key: &str, tls: &SwitchedTls, connect: Duration) -> Result<reqwest::Client, Error> {
    let builder = vivace_api_client::builder()
        .connect_timeout(connect)
        .no_proxy();
    let builder = if tls.tls_enabled {
        let keys = client_keys!(tls.client);
        let refused = |name: &str, why: String| Error::setting(format!("{key}.{name}"), why);
        for (name, value) in [
            ("tls_server_name", keys.server_name),
            ("tls_cipher_suites", keys.cipher_suites),
        ] {
            if !value.is_empty() {
                return Err(refused(name, "is not supported here".to_owned()));
            }
        }
        with_tls(builder, &keys).map_err(|error| refused(error.key, error.why))?
    } else {
        // An image without authorities can ask where no TLS is spoken.
        builder.tls_certs_only([])
    };
    let client = builder.build();
    client.map_err(|error| Error::setting(key, describe(error)))
}

/// Sends a request and reads the head of its answer.
pub async fn send(request: RequestBuilder) -> Result<Response, String> {
    request.send().await.map_err(describe)
}

/// The body of an answer.
pub async fn body(response: Response) -> Result<Bytes, String> {
    Ok(read_body(response, ANSWER_BYTES).await?.into())
}

/// What an answer says that is an error.
pub fn refusal(status: StatusCode, body: &[u8]) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(ANSWER_TEXT_BYTES)]);
    format!("{status}: {}", text.trim())
}
