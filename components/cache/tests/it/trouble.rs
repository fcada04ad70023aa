//! Servers that die, hang or lie, and more values than can be written.

use std::time::{Duration, Instant};

use bytes::Bytes;
use vivace_cache::{Caches, limits};
use vivace_config::blocks::cache::Caches as Settings;
use vivace_config::types::{self, millis, secs};
use vivace_shards::metrics::render;
use vivace_testkit::asynchronous::{eventually, eventually_async};
use vivace_testkit::metric_value;

use super::servers::Server;
use super::support::{Kind, ROLE, Result, arrives, memcached, one, redis, returns, start};

/// Neither errors nor time, and everything as it was once the server is back.
async fn dies_and_returns(caches: &Caches, server: &mut Server) -> Result {
    returns(caches, "before").await?;
    for round in 0..2 {
        server.kill();
        for n in 0..50 {
            let key = n.to_string();
            assert_eq!(caches.get(ROLE, &key).await, None);
            caches.put(ROLE, &key, Bytes::from_static(b"lost"));
            caches.remove(ROLE, &key).await;
        }
        server.restart()?;
        returns(caches, &format!("after {round}")).await?;
    }
    Ok(())
}

#[tokio::test]
async fn memcached_is_killed_and_comes_back() -> Result {
    let Some(mut server) = Server::memcached(&[])? else {
        return Ok(());
    };
    let caches = start(&one(memcached(&server.address.to_string())))?;
    dies_and_returns(&caches, &mut server).await
}

#[tokio::test]
async fn redis_is_killed_and_comes_back() -> Result {
    let Some(mut server) = Server::redis(&[])? else {
        return Ok(());
    };
    let caches = start(&one(redis(&server.address.to_string())))?;
    dies_and_returns(&caches, &mut server).await
}

#[tokio::test]
async fn a_restart_between_two_requests_costs_nothing() -> Result {
    let Some(mut server) = Server::memcached(&[])? else {
        return Ok(());
    };
    let mut settings = memcached(&server.address.to_string());
    // One failure would end the test.
    settings.circuit_breaker_consecutive_failures = 1;
    settings.circuit_breaker_timeout = secs(3600);
    let caches = start(&one(settings))?;
    let value = Bytes::from_static(b"value");
    for n in 0..20 {
        caches.put(ROLE, &n.to_string(), value.clone());
    }
    // Writes run concurrently, and none may be in flight when the server dies.
    for n in 0..20 {
        arrives(&caches, &n.to_string(), &value).await?;
    }
    server.kill();
    server.restart()?;
    assert_eq!(caches.get(ROLE, "19").await, None);
    caches.put(ROLE, "19", value.clone());
    arrives(&caches, "19", &value).await
}

#[tokio::test]
async fn redis_starts_again_between_two_requests() -> Result {
    let Some(mut server) = Server::redis(&[])? else {
        return Ok(());
    };
    let caches = start(&one(redis(&server.address.to_string())))?;
    let value = Bytes::from_static(b"value");
    caches.put(ROLE, "key", value.clone());
    arrives(&caches, "key", &value).await?;
    server.kill();
    server.restart()?;
    caches.put(ROLE, "key", value.clone());
    // The first request goes through already.
    eventually_async("written", async || {
        server
            .say("EXISTS vivace1:key\r\n", "\r\n")
            .is_ok_and(|answer| answer == ":1\r\n")
    })
    .await?;
    assert_eq!(caches.get(ROLE, "key").await, Some(value));
    Ok(())
}

/// For a request to a server that falls silent.
const TIMEOUT: types::Duration = millis(200);

/// A silent server costs a request its time, ten in a row theirs, and those after them nothing.
async fn falls_silent(server: &Server, settings: impl Into<Kind>) -> Result {
    let (caches, timeout) = (start(&one(settings))?, TIMEOUT.as_std());
    let value = Bytes::from_static(b"value");
    caches.put(ROLE, "before", value.clone());
    arrives(&caches, "before", &value).await?;
    server.silence()?;
    let mut times = Vec::new();
    for _ in 0..30 {
        let began = Instant::now();
        assert_eq!(caches.get(ROLE, "before").await, None);
        times.push(began.elapsed());
    }
    let waited = times.iter().filter(|time| **time >= timeout).count();
    // One more if the machine is so busy that it is time to try again.
    assert!((10..=11).contains(&waited), "{times:?}");
    assert!(times.iter().all(|time| *time < 5 * timeout), "{times:?}");
    server.wake()?;
    returns(&caches, "after").await
}

#[tokio::test]
async fn memcached_falls_silent() -> Result {
    let Some(server) = Server::memcached(&[])? else {
        return Ok(());
    };
    let mut settings = memcached(&server.address.to_string());
    settings.timeout = TIMEOUT;
    settings.circuit_breaker_timeout = secs(3);
    falls_silent(&server, settings).await
}

#[tokio::test]
async fn redis_falls_silent() -> Result {
    let Some(server) = Server::redis(&[])? else {
        return Ok(());
    };
    let mut settings = redis(&server.address.to_string());
    settings.timeout = TIMEOUT;
    falls_silent(&server, settings).await
}

#[tokio::test]
async fn one_dead_server_leaves_the_keys_of_others() -> Result {
    let (Some(a), Some(mut b)) = (Server::memcached(&[])?, Server::memcached(&[])?) else {
        return Ok(());
    };
    let addresses = [a.address.to_string(), b.address.to_string()];
    let caches = start(&one(memcached(&addresses.join(","))))?;
    let value = Bytes::from_static(b"value");
    for n in 0..50 {
        caches.put(ROLE, &n.to_string(), value.clone());
        arrives(&caches, &n.to_string(), &value).await?;
    }
    let living = a.stat("curr_items")?;
    b.kill();
    let mut found = 0;
    for n in 0..50 {
        found += u64::from(caches.get(ROLE, &n.to_string()).await.is_some());
    }
    assert_eq!(found, living);
    Ok(())
}

#[tokio::test]
async fn damaged_values_are_not_there() -> Result {
    let Some(server) = Server::memcached(&[])? else {
        return Ok(());
    };
    let caches = start(&one(memcached(&server.address.to_string())))?;
    let value = Bytes::from_static(b"some value");
    caches.put(ROLE, "key", value.clone());
    arrives(&caches, "key", &value).await?;
    for change in [
        "append vivace1:key 0 0 1\r\nx\r\n",
        "set vivace1:key 0 0 3\r\nsom\r\n",
    ] {
        assert_eq!(server.say(change, "\r\n")?, "STORED\r\n");
        assert_eq!(caches.get(ROLE, "key").await, None);
    }
    caches.put(ROLE, "key", value.clone());
    arrives(&caches, "key", &value).await
}

#[tokio::test]
async fn what_does_not_fit_into_the_queue_is_dropped() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let Some(server) = Server::memcached(&[])? else {
        return Ok(());
    };
    let mut settings = memcached(&server.address.to_string());
    settings.timeout = secs(20);
    let mut settings = one(settings);
    settings.background.writeback_goroutines = 1;
    settings.background.writeback_buffer = 5;
    // Five wait, and one is being written if the writer was quick enough.
    let few = kept(&settings, &server, 100, Bytes::from_static(b"v")).await?;
    assert!((5..=6).contains(&few), "{few}");

    settings.background.writeback_buffer = 1000;
    let value = Bytes::from(vec![0; 1 << 19]);
    let most = limits::WAITING_BYTES / value.len();
    assert_eq!(
        kept(&settings, &server, 2 * most, value).await?,
        most as u64
    );
    Ok(())
}

/// How many values reach a server that was silent while they were put.
async fn kept(settings: &Settings, server: &Server, puts: usize, value: Bytes) -> Result<u64> {
    let caches = start(settings)?;
    let before = server.stat("cmd_set")?;
    server.silence()?;
    let dropped_before = dropped();
    let began = Instant::now();
    for n in 0..puts {
        caches.put(ROLE, &format!("{n}"), value.clone());
    }
    assert!(began.elapsed() < Duration::from_secs(1));
    server.wake()?;
    let queued = puts as u64 - (dropped() - dropped_before);
    eventually("all that were queued are written", || {
        server
            .stat("cmd_set")
            .is_ok_and(|sets| sets >= before + queued)
    })
    .await?;
    Ok(server.stat("cmd_set")? - before)
}

fn dropped() -> u64 {
    let series = format!("vivace_cache_writes_total{{outcome=\"dropped\",role=\"{ROLE}\"}}");
    metric_value(&render(), &series).unwrap_or_default() as u64
}
