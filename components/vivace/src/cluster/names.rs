//! From names to addresses.

use std::net::{SocketAddr, ToSocketAddrs};

use vivace_shards::side;

/// Addresses that one name may have.
const ADDRESSES_MOST: usize = 256;

/// Every address of `host:port`, with or without `dns+` before it. In their order, each once.
pub async fn addresses_of(name: &str) -> Result<Vec<SocketAddr>, String> {
    let name = name.trim();
    let name = name.strip_prefix("dns+").unwrap_or(name).to_owned();
    let asked = name.clone();
    let found = side::blocking(move || asked.to_socket_addrs().map(Iterator::collect)).await;
    let found: Result<Vec<SocketAddr>, _> = found.map_err(|error| error.to_string())?;
    let mut found = found.map_err(|error| format!("{name}: {error}"))?;
    found.sort_unstable();
    found.dedup();
    found.truncate(ADDRESSES_MOST);
    match found.is_empty() {
        true => Err(format!("{name} has no address")),
        false => Ok(found),
    }
}

/// The host of `host:port`, with or without `dns+` before it.
pub fn host_of(name: &str) -> &str {
    let name = name.trim();
    let name = name.strip_prefix("dns+").unwrap_or(name);
    name.rsplit_once(':').map_or(name, |(host, _)| host)
}
