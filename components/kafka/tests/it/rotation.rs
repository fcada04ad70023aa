//! Running clients follow their certificate and CA.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::try_join;
use vivace_config::blocks::ingest::Kafka as Config;
use vivace_config::types::secs;
use vivace_kafka::testing::{Cluster, Setup};
use vivace_kafka::{CommittedOffset, Kafka, Membership};
use vivace_shards::metrics::counter_vec;
use vivace_shards::side;
use vivace_shards::time::{sleep, timeout};
use vivace_testkit::tls::{Authority, Issued, Mount};

use crate::support::{Result, offsets, on_shard, take, texts, write};

const PATIENCE: Duration = Duration::from_secs(120);

/// Kafka wants key and certificate in one file.
fn for_broker(authority: &Authority) -> Result<Issued> {
    let mut issued = authority.issue()?;
    issued.key += &issued.cert;
    Ok(issued)
}

fn with_tls(mut config: Config, files: &Mount) -> Config {
    let tls = &mut config.tls.client;
    [tls.tls_ca_path, tls.tls_cert_path, tls.tls_key_path] = files.paths();
    config.tls.tls_enabled = true;
    config.last_produced_offset_retry_timeout = secs(4);
    config
}

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) -> Result {
    let waiting = async {
        while !holds().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    let waited = timeout(PATIENCE, waiting).await;
    waited.map_err(|_| format!("timed out: {what}").into())
}

/// Replaces the files, and waits until they have been read with this result.
async fn replace(files: &Mount, issued: &Issued, result: &str) -> Result {
    let help = "Reloads of certificates and keys whose files have changed.";
    let reloads = counter_vec("vivace_file_reloads_total", help, &["result"]);
    let reloads = reloads.with_label_values(&[result]);
    let before = reloads.get();
    files.replace(issued)?;
    until("a reload", async || reloads.get() > before).await
}

struct Rotation {
    cluster: Mutex<Cluster>,
    authority: Authority,
    broker: Mount,
    client: Mount,
}

#[test]
fn running_clients_go_on_after_expiry_and_a_new_ca() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    let authority = Authority::new("old")?;
    let broker = Mount::new(&for_broker(&authority)?)?;
    let [ca, _, both] = broker.paths();
    let setup = Setup {
        listeners: vec!["SSL"],
        properties: format!(
            "ssl.keystore.type=PEM\nssl.keystore.location={both}\n\
             ssl.truststore.type=PEM\nssl.truststore.location={ca}\n\
             ssl.client.auth=required\ngroup.initial.rebalance.delay.ms=0\n"
        ),
        ..Setup::default()
    };
    let Some(cluster) = Cluster::with(&setup)? else {
        return Ok(());
    };
    let rotation = Arc::new(Rotation {
        cluster: Mutex::new(cluster),
        client: Mount::new(&authority.issue()?)?,
        authority,
        broker,
    });
    on_shard(move || rotate(Arc::clone(&rotation)));
    Ok(())
}

async fn rotate(rotation: Arc<Rotation>) -> Result {
    let config = {
        let cluster = rotation.cluster.lock().expect("no panic");
        Config {
            address: cluster.address_of("SSL"),
            ..cluster.config("rotation")
        }
    };
    let kafka = Kafka::new(&with_tls(config, &rotation.client))?;
    kafka.open().await?;
    let first = write(&kafka, 0, "first").await?;
    let mut reader = kafka.read(0, first)?;
    take(&mut reader, 1).await?;

    // The clients that are made next still get the previous pair.
    let mismatched = Issued {
        key: rotation.authority.issue()?.key,
        ..rotation.authority.issue()?
    };
    replace(&rotation.client, &mismatched, "failure").await?;
    kafka.commit("group", &offsets([(0, 1)])).await?;
    assert!(kafka.record_at(0, first).await?.is_some());
    let membership = Membership {
        group: "members".to_owned(),
        name: "member".to_owned(),
        leaves_at_once: false,
    };
    let member = kafka.join(membership).await?;
    let has_all = async || member.partitions().await.is_ok_and(|own| own.len() == 4);
    until("an assignment", has_all).await?;

    let (acknowledged, is_over) = (RefCell::new(BTreeMap::new()), Cell::new(false));
    let writing = async {
        for number in (0_u64..).take_while(|_| !is_over.get()) {
            if let Ok(offset) = write(&kafka, 0, number).await {
                acknowledged.borrow_mut().insert(offset, number.to_string());
            }
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    };
    let rotating = async {
        let new = Authority::new("new")?;
        replace(&rotation.client, &new.issue_expired()?, "success").await?;
        rotation.broker.replace(&for_broker(&new)?)?;
        let own = Arc::clone(&rotation);
        let restart = move || {
            let mut cluster = own.cluster.lock().expect("no panic");
            cluster.kill(0);
            cluster.start_again(0)
        };
        side::blocking(restart).await??;
        let is_told = |error: vivace_kafka::Error| error.to_string().contains("alert");
        until("a rejection", async || {
            kafka.topic().await.is_err_and(is_told)
        })
        .await?;

        let before = acknowledged.borrow().len();
        replace(&rotation.client, &new.issue()?, "success").await?;
        until("writes", async || acknowledged.borrow().len() > before + 10).await?;
        is_over.set(true);
        Result::Ok(())
    };
    try_join(writing, rotating).await?;

    until("a commit", async || {
        kafka.commit("group", &offsets([(0, 2)])).await.is_ok()
    })
    .await?;
    let commits = BTreeMap::from([(0, CommittedOffset::default())]);
    let commits = async || has_all().await && member.commit(&commits).await.is_ok();
    until("a member's commit", commits).await?;
    let last = write(&kafka, 0, "last").await?;
    assert_eq!(kafka.ends(&[0]).await?, offsets([(0, last + 1)]));
    assert!(kafka.record_at(0, last).await?.is_some());
    let read = texts(&take(&mut reader, usize::try_from(last - first)?).await?);
    assert_eq!(read.iter().collect::<BTreeSet<_>>().len(), read.len());
    for (offset, text) in acknowledged.take() {
        assert_eq!(read[usize::try_from(offset - first - 1)?], text);
    }
    Ok(())
}

#[test]
fn an_unusable_file_is_named_when_the_first_client_is_made() {
    on_shard(|| async {
        let authority = Authority::new("tests")?;
        let files = Mount::new(&Issued {
            key: authority.issue()?.key,
            ..authority.issue()?
        })?;
        let config = Config {
            address: vivace_testkit::free_address()?.to_string(),
            topic: "traces".to_owned(),
            ..Config::default()
        };
        let kafka = Kafka::new(&with_tls(config, &files))?;
        let error = kafka.topic().await.unwrap_err().to_string();
        let expected = format!("ingest.kafka.tls_key_path: cannot use {}", files.paths()[2]);
        assert!(error.contains(&expected), "{error}");
        Result::Ok(())
    });
}
