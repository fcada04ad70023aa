//! Several processes that gossip, each with its port on the loopback.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use vivace_config::blocks::ring::KvStoreKind::Memberlist;
use vivace_config::types::Duration as Pause;
use vivace_ring::{InstanceState, PartitionState, RingSettings, Rings, Survey};
use vivace_shards::dns::TestServer;
use vivace_testkit::asynchronous::eventually;
use vivace_testkit::{free_address, has_ipv6};

use crate::support::{Logs, Result, address, ids, live_store, settings};

#[tokio::test]
async fn a_survey_reads_the_ring_of_each_seed_without_joining() -> Result {
    use std::io::ErrorKind;
    let rings = Rings::start(settings(Memberlist, &[]))?;
    rings.joined().await?;
    rings.register(live_store("live-store-0", 9000)).await?;
    let mut own = settings(Memberlist, &["127.0.0.1:1", &address(&rings)]);
    let survey = Survey::take(&own, Duration::from_secs(60)).await?;
    let [(_, Err(refused)), (_, Ok(live_stores))] = &survey.seeds[..] else {
        panic!("{survey:?}");
    };
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
    assert_eq!(live_stores[0].address, "127.0.0.1:9000");
    assert_eq!(rings.members().map(|members| members.len()), Some(1));

    own.memberlist.cluster_label = "other".into();
    let survey = Survey::take(&own, Duration::from_secs(60)).await?;
    let rejected = survey.seeds[1].1.as_ref().map_err(std::io::Error::kind);
    assert_eq!(rejected.err(), Some(ErrorKind::UnexpectedEof));
    Ok(())
}

#[tokio::test]
async fn all_see_what_one_changes() -> Result {
    let first = Rings::start(settings(Memberlist, &[]))?;
    first.joined().await?;
    let seed = address(&first);
    let seeds = [seed.as_str()];
    let second = Rings::start(settings(Memberlist, &seeds))?;
    let with_dns = format!("dns+{seed}");
    let third = Rings::start(settings(Memberlist, &["127.0.0.1:1", &with_dns]))?;
    let all = [&first, &second, &third];
    for rings in all {
        rings.joined().await?;
    }
    for (number, rings) in (0..).zip(all) {
        let id = format!("live-store-zone-a-{number}");
        let me = live_store(&id, 9000 + number);
        let partition = me.partition().ok_or("no partition")?;
        rings.register(me).await?;
        rings.own(partition, true).await?;
    }
    for rings in all {
        eventually("three live stores", || ids(rings).len() == 3).await?;
        eventually("three members", || {
            rings.members().is_some_and(|members| members.len() == 3)
        })
        .await?;
        eventually("three active partitions", || {
            rings.partitions().active() == 3
        })
        .await?;
        assert!(rings.partitions().owners(2).eq(["live-store-zone-a-2"]));
    }
    third.change_state(0, PartitionState::Inactive).await?;
    eventually("an inactive partition", || first.partitions().active() == 2).await?;

    second.leave().await;
    eventually("one has left", || {
        ids(&first).len() == 2 && ids(&third).len() == 2
    })
    .await?;
    eventually("its partition is left", || {
        first.partitions().owners(1).next().is_none()
    })
    .await?;
    eventually("two members", || {
        first.members().is_some_and(|members| members.len() == 2)
    })
    .await
}

/// Without the regular exchange of all values: who joins has them at once, and later changes come by themselves.
#[tokio::test]
async fn changes_are_passed_on() -> Result {
    let start = |join: &[&str]| {
        let mut settings = settings(Memberlist, join);
        settings.memberlist.pull_push_interval = Pause::ZERO;
        settings.memberlist.retransmit_factor = 20;
        Rings::start(settings)
    };
    let first = start(&[])?;
    first.register(live_store("early-0", 1)).await?;
    let seed = address(&first);
    let others = [start(&[&seed])?, start(&[&seed])?];
    for rings in &others {
        rings.joined().await?;
        assert_eq!(ids(rings), ["early-0"]);
    }
    first.own(0, true).await?;
    others[0].register(live_store("late-1", 2)).await?;
    for rings in others.iter().chain([&first]) {
        eventually("both live stores", || ids(rings) == ["early-0", "late-1"]).await?;
        eventually("the partition", || rings.partitions().state(0).is_some()).await?;
    }
    Ok(())
}

#[tokio::test]
async fn strangers_get_no_answer() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let logs = Logs::all();
    let mut ours = settings(Memberlist, &[]);
    ours.memberlist.cluster_label = "tempo".into();
    let ours = Rings::start(ours)?;
    let seed = address(&ours);
    let mut other = settings(Memberlist, &[&seed]);
    other.memberlist.cluster_label = "loki".into();
    other.memberlist.max_join_retries = 2;
    let other = Rings::start(other)?;
    other.joined().await?;
    other.register(live_store("stranger", 1)).await?;
    assert_eq!(ours.members().map(|members| members.len()), Some(1));
    eventually("a log", || {
        logs.have(&["rejected a gossip message", "cluster label \"loki\""])
    })
    .await?;

    let label = b"VIVG\x01\x05tempo";
    // The last one has the label, and is told so; its message is longer than anybody has memory for.
    let long = [&label[..], b"\x01\xff\xff\xff\xff"].concat();
    for (bytes, answer) in [
        (&[0; 300][..], &b""[..]),
        (b"VIVG\x01\x00", b""),
        (b"GET / HTTP/1.1\r\n\r\n", b""),
        (&long, label),
    ] {
        let mut stream = TcpStream::connect(&seed).await?;
        stream.write_all(bytes).await?;
        let mut answered = Vec::new();
        // What is not read may reset the connection.
        let _ = stream.read_to_end(&mut answered).await;
        assert_eq!(answered, answer);
    }
    assert_eq!(ids(&ours), [""; 0]);
    Ok(())
}

/// An address that is no member learns the label at most, and nothing of the rings.
#[tokio::test]
async fn strangers_learn_nothing() -> Result {
    let stranger = TcpListener::bind("127.0.0.1:0").await?;
    let rings = Rings::start(settings(Memberlist, &[&stranger.local_addr()?.to_string()]))?;
    rings.register(live_store("secret-0", 1)).await?;
    for answer in [&b""[..], b"HTTP/1.1 400 Bad Request\r\n\r\n"] {
        let (mut stream, _) = stranger.accept().await?;
        stream.write_all(answer).await?;
        let mut heard = Vec::new();
        let _ = stream.read_to_end(&mut heard).await;
        assert_eq!(heard, b"VIVG\x01\x00");
    }
    Ok(())
}

#[tokio::test]
async fn nobody_to_join() -> Result {
    let mut alone = settings(Memberlist, &["127.0.0.1:1"]);
    alone.memberlist.max_join_retries = 2;
    Rings::start(alone.clone())?.joined().await?;
    alone.memberlist.abort_if_cluster_join_fails = true;
    let refused = Rings::start(alone.clone())?
        .joined()
        .await
        .map_err(|error| error.to_string());
    let text = "found 0 of 1 cluster members after 2 attempts to join 127.0.0.1:1";
    assert_eq!(refused, Err(text.to_owned()));
    alone.memberlist.abort_if_cluster_fast_join_fails = true;
    alone.memberlist.abort_if_cluster_fast_join_fails_min_nodes = 2;
    let refused = Rings::start(alone)?
        .joined()
        .await
        .map_err(|error| error.to_string());
    assert_eq!(
        refused,
        Err(text
            .replace("of 1", "of 2")
            .replace("2 attempts", "1 attempts"))
    );
    Ok(())
}

fn member_count(rings: &Rings) -> usize {
    rings.members().map_or(0, |members| members.len())
}

fn port(rings: &Rings) -> Result<u16> {
    Ok(address(rings).parse::<std::net::SocketAddr>()?.port())
}

/// The first member is ready though its seeds do not resolve, and the halves of a cluster find each other once they do.
#[tokio::test]
async fn seeds_that_resolve_later_are_joined_in_the_background() -> Result {
    let dns = TestServer::start()?;
    let start = |join: &[&str]| {
        let mut settings = settings(Memberlist, join);
        settings.resolver = dns.resolver();
        settings.memberlist.max_join_retries = u32::MAX;
        Rings::start(settings)
    };
    let first = start(&["dnssrv+_gossip._tcp.test."])?;
    tokio::time::timeout(Duration::from_secs(30), first.joined()).await??;
    first.register(live_store("first-0", 1)).await?;
    let second = start(&[&address(&first)])?;
    eventually("one half", || member_count(&first) == 2).await?;
    let third = start(&[])?;
    dns.set_host("third.test.", &[[127, 0, 0, 1].into()]);
    dns.set_service("_gossip._tcp.test.", &[("third.test.", port(&third)?)]);
    for rings in [&first, &second, &third] {
        eventually("one cluster", || {
            member_count(rings) == 3 && ids(rings) == ["first-0"]
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_wildcard_address_takes_both_ip_families() -> Result {
    if !has_ipv6() {
        return Ok(());
    }
    let mut wildcard = settings(Memberlist, &[]);
    wildcard.memberlist.bind_addr.0 = vec!["0.0.0.0".into()];
    wildcard.memberlist.advertise_addr = "::1".into();
    let first = Rings::start(wildcard)?;
    first.register(live_store("dual-0", 1)).await?;
    let port = port(&first)?;
    for host in ["127.0.0.1", "[::1]"] {
        let seed = format!("{host}:{port}");
        let other = Rings::start(settings(Memberlist, &[&seed]))?;
        other.joined().await?;
        assert_eq!(ids(&other), ["dual-0"], "{host}");
    }
    Ok(())
}

#[tokio::test]
async fn an_observer_starts_without_its_port_or_certificate() -> Result {
    let first = Rings::start(settings(Memberlist, &[]))?;
    first.register(live_store("seen-0", 1)).await?;
    let mut same_port = settings(Memberlist, &["127.0.0.1"]);
    same_port.memberlist.bind_port = port(&first)?;
    assert!(Rings::start(same_port.clone()).is_err());
    same_port.is_observer = true;
    let observer = Rings::start(same_port.clone())?;
    eventually("the ring", || ids(&observer) == ["seen-0"]).await?;
    same_port.memberlist.tls.tls_enabled = true;
    let blind = Rings::start(same_port)?;
    blind.joined().await?;
    assert!(blind.members().is_none());
    Ok(())
}

#[tokio::test]
async fn lost_and_back_at_a_new_address() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let logs = Logs::all();
    let first = Rings::start(settings(Memberlist, &[]))?;
    let seed = address(&first);
    first.register(live_store("moving-0", 1)).await?;
    let second = Rings::start(settings(Memberlist, &[&seed]))?;
    second.joined().await?;
    second.register(live_store("moving-1", 2)).await?;
    eventually("both are there", || ids(&first).len() == 2).await?;
    // As if it was killed.
    drop(second);
    let now = || {
        std::time::UNIX_EPOCH
            .elapsed()
            .map_or(0, |since| since.as_secs() as i64)
    };
    let is_healthy = || {
        let live_stores = first.instances();
        live_stores
            .get("moving-1")
            .is_some_and(|one| live_stores.is_healthy(one, now()))
    };
    eventually("it is not heard of", || !is_healthy()).await?;
    eventually("it is forgotten", || ids(&first) == ["moving-0"]).await?;
    eventually("a log", || logs.have(&["moving-1", "auto-forgetting"])).await?;

    let second = Rings::start(settings(Memberlist, &[&seed]))?;
    second.joined().await?;
    second.register(live_store("moving-1", 3)).await?;
    eventually("it is back", is_healthy).await?;
    drop(second);
    // Before anybody has missed it.
    let second = Rings::start(settings(Memberlist, &[&seed]))?;
    second.joined().await?;
    eventually("it knows the others", || ids(&second).len() == 2).await?;
    second.register(live_store("moving-1", 4)).await?;
    let has_moved = || {
        first
            .instances()
            .get("moving-1")
            .is_some_and(|one| one.address.ends_with(":4"))
    };
    eventually("it has moved", has_moved).await?;
    eventually("a log", || {
        logs.have(&["moving-1", "previous address was 127.0.0.1:3"])
    })
    .await?;
    Ok(())
}

/// Others look for a member that they have lost, though it does not look for them.
#[tokio::test]
async fn back_at_the_same_address() -> Result {
    let first = Rings::start(settings(Memberlist, &[]))?;
    let seed = address(&first);
    let second = Rings::start(settings(Memberlist, &[&seed]))?;
    second.joined().await?;
    second.register(live_store("loyal-1", 1)).await?;
    drop(first);
    let mut same = settings(Memberlist, &[]);
    same.memberlist.bind_port = seed.rsplit_once(':').ok_or("no port")?.1.parse()?;
    let mut first = None;
    let starts = || {
        // The port is free a moment later.
        first = Rings::start(same.clone()).ok();
        first.is_some()
    };
    eventually("it is back", starts).await?;
    let first = first.ok_or("not started")?;
    eventually("it is found", || ids(&first) == ["loyal-1"]).await
}

#[tokio::test]
async fn two_processes_with_one_name() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let logs = Logs::all();
    let first = Rings::start(settings(Memberlist, &[]))?;
    first.register(live_store("twin-0", 1)).await?;
    let second = Rings::start(settings(Memberlist, &[&address(&first)]))?;
    second.joined().await?;
    eventually("it knows the others", || ids(&second).len() == 1).await?;
    second.register(live_store("twin-0", 2)).await?;
    let taken = [
        "twin-0",
        "another live store with the same id",
        "127.0.0.1:2",
    ];
    eventually("the first one says so", || logs.have(&taken)).await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    for rings in [&first, &second] {
        let address = rings
            .instances()
            .get("twin-0")
            .map(|one| one.address.clone());
        assert_eq!(address.as_deref(), Some("127.0.0.1:2"));
    }
    Ok(())
}

/// A connection to a member that can be cut.
struct Cable(Arc<AtomicBool>);

impl Cable {
    /// Sets the address of a member that is not started yet.
    async fn new(settings: &mut RingSettings) -> Result<Self> {
        let free = free_address()?;
        settings.memberlist.bind_port = free.port();
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        settings.memberlist.advertise_addr = "127.0.0.1".into();
        settings.memberlist.advertise_port = listener.local_addr()?.port();
        let is_cut = Arc::new(AtomicBool::new(false));
        let cut = Arc::clone(&is_cut);
        tokio::spawn(async move {
            while let Ok((mut from, _)) = listener.accept().await {
                if !cut.load(Relaxed) {
                    tokio::spawn(async move {
                        let mut to = TcpStream::connect(free).await?;
                        copy_bidirectional(&mut from, &mut to).await
                    });
                }
            }
        });
        Ok(Self(is_cut))
    }
}

#[tokio::test]
async fn a_split_heals() -> Result {
    let mut one = settings(Memberlist, &[]);
    let mut two = settings(Memberlist, &[]);
    let cables = [Cable::new(&mut one).await?, Cable::new(&mut two).await?];
    let one = Rings::start(one)?;
    two.memberlist.join_members.0.push(address(&one));
    let two = Rings::start(two)?;
    two.joined().await?;
    one.register(live_store("split-0", 1)).await?;
    two.register(live_store("split-1", 2)).await?;
    one.own(0, true).await?;
    eventually("both are there", || {
        ids(&one).len() == 2 && ids(&two).len() == 2
    })
    .await?;
    eventually("the partition is there", || two.partitions().active() == 1).await?;
    let set = |is_cut| {
        cables
            .iter()
            .for_each(|cable| cable.0.store(is_cut, Relaxed))
    };
    set(true);
    let are_alone = || {
        [&one, &two]
            .iter()
            .all(|rings| rings.members().is_some_and(|all| all.len() == 1))
    };
    eventually("each is alone", are_alone).await?;
    two.change_state(0, PartitionState::Inactive).await?;
    let mut joining = live_store("split-0", 1);
    joining.state = InstanceState::Leaving;
    one.register(joining).await?;
    set(false);
    eventually("both know of the partition", || {
        one.partitions().active() == 0
    })
    .await?;
    let is_leaving = || {
        two.instances()
            .get("split-0")
            .is_some_and(|one| one.state == InstanceState::Leaving)
    };
    eventually("both know of the live store", is_leaving).await?;
    eventually("both live", || ids(&one).len() == 2 && ids(&two).len() == 2).await
}

#[tokio::test]
async fn tls_between_members() -> Result {
    let folder = tempfile::tempdir()?;
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned(), "tempo".to_owned()])?;
    let path = |name: &str| folder.path().join(name).display().to_string();
    std::fs::write(path("cert.pem"), made.cert.pem())?;
    std::fs::write(path("key.pem"), made.signing_key.serialize_pem())?;
    let secret = |join: &[&str]| {
        let mut settings = settings(Memberlist, join);
        let tls = &mut settings.memberlist.tls;
        tls.tls_enabled = true;
        tls.client.tls_cert_path = path("cert.pem");
        tls.client.tls_key_path = path("key.pem");
        tls.client.tls_ca_path = path("cert.pem");
        settings
    };
    let first = Rings::start(secret(&[]))?;
    let seed = address(&first);
    let mut named = secret(&[&seed]);
    named.memberlist.tls.client.tls_server_name = "tempo".into();
    let second = Rings::start(named)?;
    second.register(live_store("secret-0", 1)).await?;
    eventually("they talk", || ids(&first) == ["secret-0"]).await?;

    let mut wrong = secret(&[&seed]);
    wrong.memberlist.tls.client.tls_server_name = "loki".into();
    let mut open = settings(Memberlist, &[&seed]);
    let other = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    std::fs::write(path("other-cert.pem"), other.cert.pem())?;
    std::fs::write(path("other-key.pem"), other.signing_key.serialize_pem())?;
    let mut stranger = secret(&[&seed]);
    stranger.memberlist.tls.client.tls_cert_path = path("other-cert.pem");
    stranger.memberlist.tls.client.tls_key_path = path("other-key.pem");
    for settings in [&mut wrong, &mut open, &mut stranger] {
        settings.memberlist.abort_if_cluster_join_fails = true;
        settings.memberlist.max_join_retries = 1;
        let rings = Rings::start(settings.clone())?;
        assert!(rings.joined().await.is_err());
        assert!(ids(&rings).is_empty());
    }

    type Change = fn(&mut RingSettings);
    let refused: [(&str, Change); 3] = [
        ("memberlist.tls_cert_path: ", |settings| {
            settings.memberlist.tls.client.tls_cert_path.clear()
        }),
        ("memberlist.tls_ca_path: ", |settings| {
            settings.memberlist.tls.client.tls_ca_path.clear()
        }),
        ("memberlist.tls_cipher_suites: ", |settings| {
            settings.memberlist.tls.client.tls_cipher_suites = "NONE".into();
        }),
    ];
    for (key, change) in refused {
        let mut settings = secret(&[]);
        change(&mut settings);
        let error = Rings::start(settings)
            .err()
            .ok_or("not refused")?
            .to_string();
        assert!(error.starts_with(key), "{error}");
    }
    Ok(())
}

/// How long changes take with the default settings, and what members without work cost.
#[tokio::test]
#[ignore = "it measures, and takes half a minute"]
async fn ten_members() -> Result {
    let logs = Logs::all();
    let start = |join: &[&str]| {
        let mut settings = settings(Memberlist, join);
        let defaults = vivace_config::Config::default();
        settings.memberlist.gossip_interval = defaults.memberlist.gossip_interval;
        settings.memberlist.pull_push_interval = defaults.memberlist.pull_push_interval;
        let ring = defaults.live_store.ring;
        settings.ring.heartbeat_period = ring.heartbeat_period;
        settings.ring.heartbeat_timeout = ring.heartbeat_timeout;
        Rings::start(settings)
    };
    let mut all = vec![start(&[])?];
    let seed = address(&all[0]);
    for _ in 1..10 {
        all.push(start(&[&seed])?);
    }
    for (number, rings) in (0..).zip(&all) {
        rings.joined().await?;
        rings
            .register(live_store(&format!("ten-{number}"), number))
            .await?;
    }
    for partition in 0..3 {
        let began = Instant::now();
        all[3].own(partition, true).await?;
        for rings in &all {
            eventually("a partition", || {
                rings.partitions().state(partition).is_some()
            })
            .await?;
        }
        println!("all know of a partition after {:?}", began.elapsed());
    }
    let ticks = || -> Result<u64> {
        let stat = std::fs::read_to_string("/proc/self/stat")?;
        let times = stat.split(' ').skip(13).take(2).map(str::parse::<u64>);
        Ok(times.sum::<std::result::Result<u64, _>>()?)
    };
    let before = ticks()?;
    tokio::time::sleep(Duration::from_secs(20)).await;
    println!(
        "CPU of ten members in 20 s: {} ms",
        (ticks()? - before) * 10
    );
    assert!(!logs.have(&["left the gossip cluster or is unreachable"]));
    Ok(())
}
