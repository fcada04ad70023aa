//! Where other members are looked for.

use std::net::SocketAddr;

use futures_util::future::join_all;
use vivace_shards::dns::{Address, Resolver};
use vivace_sort::ColdSort;

use crate::error::Error;

/// The entries of `join_members` or `rejoin_seed_nodes`. Their names are looked up for each attempt.
#[derive(Clone, Debug)]
pub struct Seeds {
    addresses: Vec<Address>,
    resolver: Resolver,
}

impl Seeds {
    /// `port` is that of entries without one.
    pub fn parse(
        key: &str,
        texts: &[String],
        port: u16,
        resolver: Resolver,
    ) -> Result<Self, Error> {
        let addresses = texts.iter().map(|text| Address::parse(text, Some(port)));
        let addresses = addresses.collect::<Result<_, _>>();
        Ok(Self {
            addresses: addresses.map_err(|error| Error::setting(key, error.to_string()))?,
            resolver,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.addresses.is_empty()
    }

    /// Their socket addresses, each once, and the errors of those that do not resolve.
    pub async fn resolve(&self) -> (Vec<SocketAddr>, Vec<String>) {
        let lookups = self
            .addresses
            .iter()
            .map(|seed| self.resolver.resolve(seed));
        let (mut found, mut failures) = (Vec::new(), Vec::new());
        for lookup in join_all(lookups).await {
            match lookup {
                Ok(addresses) => found.extend(addresses),
                Err(error) => failures.push(error.to_string()),
            }
        }
        found.cold_sort();
        found.dedup();
        (found, failures)
    }
}
