//! The HTTP client of the command line and of OIDC. It runs on the side runtime. See README.md.

mod credentials;

use std::error::Error;
use std::time::Duration;

use reqwest::{Certificate, Client, ClientBuilder, Identity, RequestBuilder, Response, StatusCode};
use vivace_boxed::boxed;
use vivace_shards::tls;

pub use credentials::{Credentials, read_token};

/// Follows no redirects: requests carry secrets. An empty `ca_file` means the system's certificates.
pub fn new(url: &str, ca_file: &str, timeout: Duration) -> Result<Client, String> {
    build(url, ca_file, None, &|builder| builder.timeout(timeout))
}

fn build(
    url: &str,
    ca_file: &str,
    identity: Option<&Identity>,
    configure: &dyn Fn(ClientBuilder) -> ClientBuilder,
) -> Result<Client, String> {
    // Fails if the process has one already, which serves as well.
    let _ = tls::provider().install_default();
    let builder = || {
        let mut builder = configure(Client::builder()).redirect(reqwest::redirect::Policy::none());
        if let Some(identity) = identity {
            builder = builder.identity(identity.clone());
        }
        builder.user_agent(concat!("vivace/", env!("CARGO_PKG_VERSION")))
    };
    let built = match ca_file {
        // An image without CA certificates can still speak clear text.
        "" if url.starts_with("http://") => builder()
            .build()
            .or_else(|_| builder().tls_certs_only([]).build()),
        "" => builder().build(),
        path => {
            let pem =
                std::fs::read(path).map_err(|error| format!("failed to read {path}: {error}"))?;
            let certificates = Certificate::from_pem_bundle(&tls::plain(pem)).unwrap_or_default();
            if certificates.is_empty() {
                return Err(format!("{path} has no certificate in PEM format"));
            }
            builder().tls_certs_only(certificates).build()
        }
    };
    built.map_err(describe)
}

/// Sends a request, and reads a response of at most `limit` bytes.
#[boxed(Send)]
pub async fn send(request: RequestBuilder, limit: usize) -> Result<(StatusCode, Vec<u8>), String> {
    read(request.send().await.map_err(describe)?, limit).await
}

#[boxed(Send)]
pub async fn read(mut response: Response, limit: usize) -> Result<(StatusCode, Vec<u8>), String> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(describe)? {
        if body.len() + chunk.len() > limit {
            return Err(format!("the response is larger than {limit} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    Ok((response.status(), body))
}

/// With its causes, and without the URL, which may have credentials.
pub fn describe(error: reqwest::Error) -> String {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn Error), |&error| error.source());
    causes
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}
