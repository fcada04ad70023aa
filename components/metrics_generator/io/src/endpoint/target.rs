//! Where requests go: `tls_config.server_name` and `round_robin_dns`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use http::HeaderValue;
use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use super::client::Connection;
use super::refused::{Refused, refused};

/// Where requests go.
pub struct Target {
    pub url: Url,
    /// Said in place of the URL's host.
    pub host: Option<HeaderValue>,
    pub names: Option<Names>,
}

impl Target {
    /// TLS asks for the name in the URL. So `server_name` goes there, and leads to the real host.
    pub fn new(url: &Url, connection: &Connection) -> Result<Self, Refused> {
        let turn = connection.addresses_in_turn.then(Arc::default);
        let mut target = Self {
            url: url.clone(),
            host: None,
            names: turn.map(|turn| Names {
                turn: Some(turn),
                alias: None,
            }),
        };
        let name = connection.tls.server_name.as_str();
        let host = url.host_str().unwrap_or_default();
        if name.is_empty() || name.eq_ignore_ascii_case(host) || url.scheme() != "https" {
            return Ok(target);
        }
        let bad = |why: &str| refused("tls_config.server_name", why);
        if !connection.proxy_url.is_empty() || connection.proxy_from_environment {
            return Err(bad("cannot be used with a proxy"));
        }
        let is_name = matches!(Url::parse(&format!("https://{name}/")),
            Ok(url) if url.domain().is_some_and(|domain| domain.eq_ignore_ascii_case(name)));
        if !is_name || target.url.set_host(Some(name)).is_err() {
            return Err(bad("must be a host name"));
        }
        target.host = HeaderValue::try_from(match url.port() {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        })
        .ok();
        let real = host.trim_start_matches('[').trim_end_matches(']');
        target.names.get_or_insert_default().alias = Some((name.to_owned(), real.to_owned()));
        Ok(target)
    }
}

/// Asks the system, for another name or for the addresses in turn.
#[derive(Clone, Debug, Default)]
pub struct Names {
    /// Instead of the first name the second is looked up.
    pub alias: Option<(String, String)>,
    /// Begin with another address each time.
    pub turn: Option<Arc<AtomicUsize>>,
}

impl Resolve for Names {
    fn resolve(&self, name: Name) -> Resolving {
        let name = name.as_str();
        let host = match &self.alias {
            Some((alias, host)) if alias.eq_ignore_ascii_case(name) => host,
            _ => name,
        };
        let host = host.to_owned();
        let turn = self.turn.as_ref().map(|turn| turn.fetch_add(1, Relaxed));
        Box::pin(async move {
            let mut found: Vec<SocketAddr> = tokio::net::lookup_host((host, 0)).await?.collect();
            if let Some(turn) = turn.filter(|_| !found.is_empty()) {
                let first = turn % found.len();
                found.rotate_left(first);
            }
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn addresses_take_turns() {
        let names = Names {
            alias: Some(("other.localhost".into(), "localhost".into())),
            turn: Some(Arc::default()),
        };
        let mut all: Vec<Vec<SocketAddr>> = Vec::new();
        for _ in 0..4 {
            let name = "other.localhost".parse().unwrap();
            all.push(names.resolve(name).await.unwrap().collect());
        }
        for (turn, found) in all.iter().enumerate() {
            let mut expected = all[0].clone();
            expected.rotate_left(turn % all[0].len());
            assert_eq!(*found, expected);
        }
    }
}
