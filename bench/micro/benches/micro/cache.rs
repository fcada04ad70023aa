//! Reads from a real memcached and Redis, from a shard and back.

use std::cell::LazyCell;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use criterion::{Criterion, Throughput};
use futures_util::future::join_all;
use vivace_cache::{Caches, Role};
use vivace_config::blocks::cache::{Cache, Caches as Settings, Memcached, Redis};
use vivace_config::types::secs;
use vivace_shards::testing::on_shard;
use vivace_testkit::{PATIENCE, Process, Result, free_address, servers};

const ROLE: Role = Role::Bloom;

/// Starts `memcached` or `redis` from the folder, and a client for it.
fn start(folder: &std::path::Path, kind: &str) -> Result<(Process, Caches)> {
    let address = free_address()?;
    let mut cache = Cache {
        roles: vec![ROLE],
        memcached: None,
        redis: None,
    };
    let mut command = if kind == "memcached" {
        cache.memcached = Some(Memcached {
            addresses: address.to_string(),
            timeout: secs(5),
            ..Memcached::default()
        });
        servers::memcached(folder, address)
    } else {
        cache.redis = Some(Redis {
            endpoint: address.to_string(),
            timeout: secs(5),
            ..Redis::default()
        });
        let mut command = servers::cache(folder, "redis-server");
        command.args(["--bind", "127.0.0.1", "--save", "", "--port"]);
        command.arg(address.port().to_string());
        command
    };
    let server = Process::serve(&mut command, address)?;
    let settings = Settings {
        background: Default::default(),
        caches: vec![cache],
    };
    Ok((
        server,
        Caches::start(&settings)?.ok_or("no cache is configured")?,
    ))
}

/// Stores a value, and times `rounds` rounds of `concurrency` reads of it on a shard.
fn time_reads(caches: Caches, bytes: usize, concurrency: u64, rounds: u64) -> Duration {
    let (sender, elapsed) = mpsc::channel();
    on_shard(move || {
        let (caches, sender) = (caches.clone(), sender.clone());
        async move {
            let (key, stored_at) = (bytes.to_string(), Instant::now());
            caches.put(ROLE, &key, Bytes::from(vec![1; bytes]));
            while caches.get(ROLE, &key).await.is_none() {
                assert!(stored_at.elapsed() < PATIENCE, "the value was not stored");
            }
            let start = Instant::now();
            for _ in 0..rounds {
                let values = join_all((0..concurrency).map(|_| caches.get(ROLE, &key))).await;
                assert!(values.iter().all(Option::is_some), "a cache miss");
            }
            Ok(sender.send(start.elapsed())?)
        }
    });
    elapsed.recv().unwrap()
}

pub fn get(criterion: &mut Criterion) {
    let Some(folder) = std::env::var_os("VIVACE_TEST_CACHES") else {
        eprintln!("SKIPPED cache_get: VIVACE_TEST_CACHES is not set; see bench/micro/README.md");
        return;
    };
    let mut group = criterion.benchmark_group("cache_get");
    for kind in ["memcached", "redis"] {
        let started = LazyCell::new(|| start(folder.as_ref(), kind).unwrap());
        for (kilobytes, concurrency) in [(1, 1), (100, 1), (1000, 1), (100, 100)] {
            group.throughput(Throughput::Elements(concurrency));
            group.bench_function(
                format!("{kind}/{kilobytes}KB/concurrency={concurrency}"),
                |bencher| {
                    let (_server, caches) = &*started;
                    bencher.iter_custom(|rounds| {
                        time_reads(caches.clone(), kilobytes * 1000, concurrency, rounds)
                    });
                },
            );
        }
    }
}
