//! From the names of peers to their addresses, with a cache that outlasts a DNS outage.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use vivace_boxed::boxed;
use vivace_shards::dns::{Address, Resolver};
use vivace_shards::time::{Instant, timeout};
use vivace_shards::{Class, spawn};

/// Names in the cache of a shard.
const NAMES_MOST: usize = 1024;
/// A name is not looked up more often.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// How long a caller waits for new addresses before it takes the last known ones.
const REFRESH_WAIT: Duration = Duration::from_millis(250);

struct Cached {
    addresses: Vec<SocketAddr>,
    /// When the last lookup began.
    checked: Instant,
    /// Its error has been logged.
    is_failing: bool,
}

thread_local! {
    static CACHE: RefCell<BTreeMap<String, Cached>> = const { RefCell::new(BTreeMap::new()) };
}

/// Every address of a name in any form of [`Address`]: at least one, IPv4 first. A name that stops resolving keeps its last addresses.
#[boxed]
pub async fn addresses_of(name: &str) -> Result<Vec<SocketAddr>, String> {
    if let Ok(literal) = name.trim().parse() {
        return Ok(vec![literal]);
    }
    let address = Address::parse(name, None).map_err(|error| error.to_string())?;
    let known = CACHE.with_borrow_mut(|cache| {
        let cached = cache.get_mut(name)?;
        let is_due = cached.checked.elapsed() >= REFRESH_INTERVAL;
        if is_due {
            cached.checked = Instant::now();
        }
        Some((cached.addresses.clone(), is_due))
    });
    if let Some((addresses, false)) = known {
        return Ok(addresses);
    }
    // The lookup goes on when its caller gives up, so that even a slow DNS server fills the cache.
    let (sender, outcome) = tokio::sync::oneshot::channel();
    let name = name.to_owned();
    let lookup = async move { drop(sender.send(refresh(name, &address).await)) };
    spawn(Class::Query, lookup).detach();
    match known {
        None => outcome.await.map_err(|error| error.to_string())?,
        Some((last, _)) => match timeout(REFRESH_WAIT, outcome).await {
            Ok(Ok(Ok(addresses))) => Ok(addresses),
            _ => Ok(last),
        },
    }
}

async fn refresh(name: String, address: &Address) -> Result<Vec<SocketAddr>, String> {
    let found = Resolver::default().resolve(address).await;
    CACHE.with_borrow_mut(|cache| match &found {
        Ok(addresses) => {
            if cache.len() >= NAMES_MOST && !cache.contains_key(&name) {
                cache.pop_first();
            }
            let cached = Cached {
                addresses: addresses.clone(),
                checked: Instant::now(),
                is_failing: false,
            };
            cache.insert(name, cached);
        }
        Err(error) => {
            if let Some(cached) = cache.get_mut(&name)
                && !std::mem::replace(&mut cached.is_failing, true)
            {
                tracing::warn!(
                    name,
                    %error,
                    "the querier failed to resolve a name; using its last known addresses"
                );
            }
        }
    });
    found.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use vivace_shards::dns::TestServer;
    use vivace_shards::testing::on_shard;
    use vivace_shards::time::sleep;

    use super::*;

    #[test]
    fn addresses_follow_the_name_and_outlast_its_absence() {
        on_shard(|| async {
            let dns = TestServer::start()?;
            let name = format!("dns://{}/peer.test.:9095", dns.address());
            let [old, new] = [1, 2].map(|last| SocketAddr::from(([127, 0, 0, last], 9095)));
            assert!(addresses_of(&name).await.is_err());
            dns.set_host("peer.test.", &[old.ip()]);
            assert_eq!(addresses_of(&name).await?, [old]);
            dns.set_host("peer.test.", &[]);
            sleep(REFRESH_INTERVAL).await;
            assert_eq!(addresses_of(&name).await?, [old]);
            dns.set_host("peer.test.", &[new.ip()]);
            let began = Instant::now();
            while addresses_of(&name).await? != [new] {
                assert!(began.elapsed() < Duration::from_secs(30));
                sleep(REFRESH_WAIT).await;
            }
            Ok(())
        });
    }
}
