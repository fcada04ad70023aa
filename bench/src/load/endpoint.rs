//! A server as the command line names it, and the way to a connection with it.

use std::fmt;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::str::FromStr;

use vivace_shards::dns::split_host_port;
use vivace_shards::http::client::{Client, ClientOptions};
use vivace_shards::{BoxError, side, tls};

use super::options::UsageError;

/// `host:port`, or an `http://` or `https://` URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    host: String,
    port: u16,
    /// Whether it is `https`.
    pub is_tls: bool,
    /// Without a slash at its end.
    pub path: String,
}

impl FromStr for Endpoint {
    type Err = UsageError;

    fn from_str(text: &str) -> Result<Self, UsageError> {
        let (is_tls, usual_port, rest) = match text.split_once("://") {
            None => (false, None, text),
            Some(("http", rest)) => (false, Some(80), rest),
            Some(("https", rest)) => (true, Some(443), rest),
            Some(_) => {
                let why = "only http:// and https:// are supported; for gRPC add --protocol grpc";
                return Err(UsageError(why.into()));
            }
        };
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let parts = split_host_port(authority);
        let parts = parts.and_then(|(host, port)| Some((host, port.or(usual_port)?)));
        let path = path.trim_end_matches('/');
        let is_path = !path.contains(['?', '#']) && format!("{path}/").parse::<http::Uri>().is_ok();
        match parts.filter(|_| is_path) {
            Some((host, port)) => Ok(Self {
                host: host.to_owned(),
                port,
                is_tls,
                path: path.to_owned(),
            }),
            None => Err(UsageError(
                "expected host:port, or a URL without user name and query, such as https://host/path".into(),
            )),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.origin(), self.path)
    }
}

impl Endpoint {
    /// A port of this machine.
    pub fn local(port: u16) -> Self {
        Self {
            host: "127.0.0.1".to_owned(),
            port,
            is_tls: false,
            path: String::new(),
        }
    }

    /// What proxies route by.
    pub fn authority(&self) -> String {
        let host = match self.host.contains(':') {
            true => format!("[{}]", self.host),
            false => self.host.clone(),
        };
        match (self.is_tls, self.port) {
            (false, 80) | (true, 443) => host,
            (_, port) => format!("{host}:{port}"),
        }
    }

    /// The URL without its path.
    pub fn origin(&self) -> String {
        let scheme = if self.is_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.authority())
    }

    /// Looks the name up each time: a server that restarts may get another address. `tls` is needed for `https`.
    pub async fn connect(
        &self,
        tls: Option<&tls::Client>,
        mut options: ClientOptions,
    ) -> Result<Client, BoxError> {
        if let Some(tls) = tls {
            options.tls = Some((tls.config.clone(), tls.name_of(&self.host)?));
        }
        let mut first = None;
        for address in self.addresses().await? {
            match Client::connect_with(address, options.clone()).await {
                Ok(client) => return Ok(client),
                Err(error) => first = first.or(Some(error)),
            }
        }
        Err(first.map_or_else(
            || format!("{} has no address", self.host).into(),
            Into::into,
        ))
    }

    /// IPv4 first, as servers on localhost often listen there only.
    async fn addresses(&self) -> Result<Vec<SocketAddr>, BoxError> {
        if let Ok(ip) = self.host.parse::<IpAddr>() {
            return Ok(vec![(ip, self.port).into()]);
        }
        let name = (self.host.clone(), self.port);
        let found = side::blocking(move || name.to_socket_addrs()).await?;
        let found = found.map_err(|error| format!("failed to resolve {}: {error}", self.host))?;
        let mut addresses: Vec<_> = found.collect();
        addresses.sort_by_key(SocketAddr::is_ipv6);
        Ok(addresses)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_urls() {
        for (text, url) in [
            ("tempo:3200", Some("http://tempo:3200")),
            (
                "http://127.0.0.1:3200/tempo/",
                Some("http://127.0.0.1:3200/tempo"),
            ),
            (
                "https://traces.example.com/otlp",
                Some("https://traces.example.com/otlp"),
            ),
            ("https://[::1]:4317", Some("https://[::1]:4317")),
            ("tempo", None),
            ("", None),
            ("grpc://tempo:4317", None),
            ("https://user:secret@tempo", None),
            ("http://tempo/a b", None),
            ("http://tempo/?a=b", None),
        ] {
            let parsed = text.parse::<Endpoint>().ok();
            assert_eq!(parsed.map(|one| one.to_string()).as_deref(), url, "{text}");
        }
    }
}
