//! What an operator sees.

use std::collections::BTreeMap;

use bytes::Bytes;
use vivace_cache::Role;
use vivace_config::types::secs;
use vivace_shards::metrics::render;
use vivace_testkit::asynchronous::eventually_async;

use super::servers::Server;
use super::support::{Result, memcached, one, start};

/// No other test has answers for it.
const ROLE: Role = Role::FrontendSearch;

/// The series of the role that are not zero, by metric and outcome.
fn counts(metric: &str) -> BTreeMap<String, u64> {
    let text = render();
    let lines = text.lines().filter_map(|line| {
        let (labels, value) = line
            .strip_prefix(metric)?
            .strip_prefix('{')?
            .split_once("} ")?;
        let is_ours = labels.contains(&format!("role=\"{ROLE}\""));
        let outcome = labels.split('"').nth(1)?.to_owned();
        let value = value.parse().ok().filter(|value| *value > 0);
        Some((outcome, value.filter(|_| is_ours)?))
    });
    lines.collect()
}

#[tokio::test]
async fn each_outcome_is_counted() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let Some(mut server) = Server::memcached(&[])? else {
        return Ok(());
    };
    let mut settings = memcached(&server.address.to_string());
    settings.max_item_size = 3 << 20;
    settings.circuit_breaker_consecutive_failures = 2;
    settings.circuit_breaker_timeout = secs(3600);
    let caches = start(&one(settings))?;
    caches.get(ROLE, "key").await;
    caches.put(ROLE, "key", Bytes::from_static(b"value"));
    // Above memcached's own limit of 1 MiB, and above the configured one.
    caches.put(ROLE, "large", Bytes::from(vec![0; 2 << 20]));
    caches.put(ROLE, "larger", Bytes::from(vec![0; 4 << 20]));
    eventually_async("written", async || {
        counts("vivace_cache_writes_total").values().sum::<u64>() == 3
    })
    .await?;
    for _ in 0..3 {
        caches.get(ROLE, "key").await;
    }
    server.say("append vivace1:key 0 0 1\r\nx\r\n", "\r\n")?;
    caches.get(ROLE, "key").await;
    server.kill();
    for _ in 0..6 {
        caches.get(ROLE, "key").await;
    }
    let asked = [
        ("damaged", 1),
        ("error", 2),
        ("hit", 3),
        ("miss", 1),
        ("skipped", 4),
    ];
    let written = [("stored", 1), ("too_large", 2)];
    let named = |counts: &[(&str, u64)]| {
        let counts = counts
            .iter()
            .map(|(name, count)| ((*name).to_owned(), *count));
        counts.collect::<BTreeMap<_, _>>()
    };
    assert_eq!(counts("tempodb_cache_requests_total"), named(&asked));
    assert_eq!(counts("vivace_cache_writes_total"), named(&written));
    Ok(())
}
