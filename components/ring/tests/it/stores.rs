//! The rings of two processes in each store.

use vivace_config::blocks::ring::{KvStore, KvStoreKind};
use vivace_config::types::{Csv, Secret, millis};
use vivace_ring::{PartitionChangeError, PartitionState, RingSettings, Rings};
use vivace_testkit::asynchronous::eventually;
use vivace_testkit::tls::{Authority, Mount};

use crate::support::etcd;
use crate::support::{self, consul};
use crate::support::{Result, ids, live_store, settings};

/// Two processes register, own, change and leave. Changes at the same time do not get lost.
async fn works(settings: RingSettings) -> Result {
    let [one, two] = [Rings::start(settings.clone())?, Rings::start(settings)?];
    for rings in [&one, &two] {
        rings.joined().await?;
        assert_eq!((ids(rings).len(), rings.partitions().active()), (0, 0));
    }
    let both = tokio::join!(
        one.register(live_store("a-0", 1)),
        two.register(live_store("a-1", 2))
    );
    both.0.and(both.1)?;
    let both = tokio::join!(one.own(0, true), two.own(1, true));
    both.0.and(both.1)?;
    // What a process has changed, it sees at once.
    assert!(one.partitions().owners(0).eq(["a-0"]));
    for rings in [&one, &two] {
        eventually("both live stores", || ids(rings) == ["a-0", "a-1"]).await?;
        eventually("both partitions", || rings.partitions().active() == 2).await?;
    }
    two.change_state(0, PartitionState::Inactive).await?;
    eventually("an inactive partition", || one.partitions().active() == 1).await?;
    two.lock(0, true).await?;
    let refused = one.change_state(0, PartitionState::Active).await;
    let locked = matches!(
        refused,
        Err(vivace_ring::Error::Refused {
            source: PartitionChangeError::Locked,
            ..
        })
    );
    assert!(locked, "{refused:?}");
    one.leave().await;
    eventually("one has left", || {
        ids(&two) == ["a-1"] && two.partitions().owners(0).count() == 0
    })
    .await
}

fn of(change: impl Fn(&mut KvStore), store: KvStoreKind) -> RingSettings {
    let mut settings = settings(store, &[]);
    change(&mut settings.ring.kvstore);
    change(&mut settings.partition_ring.kvstore);
    settings
}

#[tokio::test]
async fn inmemory() -> Result {
    works(settings(KvStoreKind::InMemory, &[])).await
}

fn at_consul(kv: &mut KvStore, address: &str) {
    kv.consul.host = address.to_owned();
    kv.consul.acl_token = Secret::new(consul::TOKEN);
    kv.consul.watch_rate_limit = 100.0;
    kv.consul.cas_retry_delay = millis(20);
}

#[tokio::test]
async fn consul() -> Result {
    let address = consul::Consul::start().await?.to_string();
    works(of(|kv| at_consul(kv, &address), KvStoreKind::Consul)).await?;
    let other = |kv: &mut KvStore| {
        at_consul(kv, &address);
        kv.consul.acl_token = Secret::new("other");
    };
    let refused = Rings::start(of(other, KvStoreKind::Consul))?
        .change_state(0, PartitionState::Active)
        .await;
    let text = refused.map_err(|error| error.to_string());
    assert!(
        text.as_ref()
            .is_err_and(|text| text.contains("Permission denied")),
        "{text:?}"
    );
    Ok(())
}

#[tokio::test]
async fn a_store_that_starts_late_is_waited_for() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let logs = support::Logs::all();
    let consul = consul::Consul::start().await?;
    // Bound, but not listening yet: connections are refused.
    let socket = tokio::net::TcpSocket::new_v4()?;
    socket.bind("127.0.0.1:0".parse()?)?;
    let address = format!("http://me:hidden@{}", socket.local_addr()?);
    let rings = Rings::start(of(|kv| at_consul(kv, &address), KvStoreKind::Consul))?;
    let registered = tokio::spawn({
        let rings = rings.clone();
        async move { rings.register(live_store("late-0", 1)).await }
    });
    let failure = [
        "failed to register in the ring",
        "Consul at http://********@",
    ];
    eventually("a log", || logs.have(&failure)).await?;
    let listener = socket.listen(16)?;
    tokio::spawn(async move {
        while let Ok((mut from, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut to = tokio::net::TcpStream::connect(consul).await?;
                tokio::io::copy_bidirectional(&mut from, &mut to).await
            });
        }
    });
    registered.await??;
    rings.joined().await?;
    assert_eq!(ids(&rings), ["late-0"]);
    assert!(!logs.have(&["hidden"]));
    Ok(())
}

#[tokio::test]
async fn etcd() -> Result {
    let Some(server) = etcd::Etcd::start(None)? else {
        return Ok(());
    };
    let at = |kv: &mut KvStore| kv.etcd.endpoints = Csv::of(&["127.0.0.1:1", &server.address]);
    works(of(at, KvStoreKind::Etcd)).await?;
    server.secure("pass")?;
    let with = |kv: &mut KvStore, password: &str| {
        at(kv);
        kv.prefix = "secured/".into();
        kv.etcd.username = "root".into();
        kv.etcd.password = Secret::new(password);
        kv.etcd.max_retries = 2;
    };
    let secured = Rings::start(of(|kv| with(kv, "pass"), KvStoreKind::Etcd))?;
    secured.register(live_store("b-0", 1)).await?;
    assert_eq!(ids(&secured), ["b-0"]);
    let refused = Rings::start(of(|kv| with(kv, "wrong"), KvStoreKind::Etcd))?;
    assert!(
        refused
            .change_state(0, PartitionState::Active)
            .await
            .is_err()
    );
    Ok(())
}

#[tokio::test]
async fn etcd_with_tls_and_rotated_certificates() -> Result {
    let (old, new) = (Authority::new("old")?, Authority::new("new")?);
    let (of_server, of_client) = (Mount::new(&old.issue()?)?, Mount::new(&old.issue()?)?);
    let Some(mut server) = etcd::Etcd::start(Some(of_server.paths()))? else {
        return Ok(());
    };
    let ([ca, cert, key], address) = (of_client.paths(), server.address.clone());
    let start = |cert: &str, key: &str| {
        let at = |kv: &mut KvStore| {
            kv.etcd.endpoints = Csv::of(&[&address]);
            kv.etcd.max_retries = 2;
            kv.etcd.tls.tls_enabled = true;
            kv.etcd.tls.client.tls_ca_path = ca.clone();
            kv.etcd.tls.client.tls_cert_path = cert.to_owned();
            kv.etcd.tls.client.tls_key_path = key.to_owned();
        };
        Rings::start(of(at, KvStoreKind::Etcd))
    };
    let rings = start(&cert, &key)?;
    rings.register(live_store("a-0", 1)).await?;
    assert_eq!(ids(&rings), ["a-0"]);
    let stranger = start("", "")?;
    let refused = stranger.forget("a-0".into()).await;
    assert!(
        matches!(refused, Err(vivace_ring::Error::Store { .. })),
        "{refused:?}"
    );

    of_server.replace(&new.issue()?)?;
    server.restart()?;
    assert!(rings.forget("b-0".into()).await.is_err());
    of_client.replace(&new.issue()?)?;
    // Its watch comes back, and so do its writes.
    let other = start(&cert, &key)?;
    other.register(live_store("b-0", 2)).await?;
    eventually("the watch", || ids(&rings).iter().any(|id| id == "b-0")).await?;
    rings.own(0, true).await?;
    eventually("a write", || other.partitions().owners(0).eq(["a-0"])).await
}

/// What is written to the first store is in the second one too, where others can go on with it.
#[tokio::test]
async fn multi() -> Result {
    let address = consul::Consul::start().await?.to_string();
    let change = |kv: &mut KvStore| {
        at_consul(kv, &address);
        kv.multi.primary = "inmemory".into();
        kv.multi.secondary = "consul".into();
        kv.multi.mirror_enabled = true;
    };
    works(of(change, KvStoreKind::Multi)).await?;
    let next = Rings::start(of(change, KvStoreKind::Consul))?;
    next.joined().await?;
    assert_eq!(ids(&next), ["a-1"]);
    assert_eq!(next.partitions().state(0), Some(PartitionState::Inactive));
    Ok(())
}

#[test]
fn settings_that_cannot_be_followed_are_named() {
    type Change = fn(&mut KvStore);
    let refused: [(KvStoreKind, &str, Change); 6] = [
        (KvStoreKind::Unset, "store: ", |_| {}),
        (KvStoreKind::Multi, "multi.primary: ", |_| {}),
        (KvStoreKind::Multi, "multi.secondary: ", |kv| {
            (kv.multi.primary, kv.multi.secondary) = ("etcd".into(), "etcd".into());
        }),
        (KvStoreKind::Etcd, "etcd.endpoints: ", |_| {}),
        (KvStoreKind::Etcd, "etcd.tls_server_name: ", |kv| {
            kv.etcd.endpoints = Csv::of(&["a:1"]);
            kv.etcd.tls.tls_enabled = true;
            kv.etcd.tls.client.tls_server_name = "b".into();
        }),
        (KvStoreKind::Consul, "consul.host: ", |kv| {
            kv.consul.host = "::".into()
        }),
    ];
    for (store, key, change) in refused {
        let error = Rings::start(of(change, store))
            .err()
            .map(|error| error.to_string());
        let key = format!("live_store.partition_ring.kvstore.{key}");
        assert!(
            error.as_ref().is_some_and(|error| error.starts_with(&key)),
            "{key} {error:?}"
        );
    }
}
