//! Servers that speak TLS.

use bytes::Bytes;
use vivace_config::blocks::tls::{ClientTls, SwitchedTls};
use vivace_shards::metrics::counter_vec;
use vivace_testkit::asynchronous::eventually;
use vivace_testkit::free_port;
use vivace_testkit::tls::{Authority, Issued, Mount};

use super::servers::Server;
use super::support::{ROLE, Result, memcached, one, redis, returns, start};

/// The files of a new authority and of a certificate by it.
fn certificates(name: &str) -> Result<Mount> {
    Mount::new(&Authority::new("authority")?.issue_for(&[name])?)
}

/// For a client that trusts the authority.
fn trusting(files: &Mount) -> SwitchedTls {
    let [tls_ca_path, ..] = files.paths();
    let client = ClientTls {
        tls_ca_path,
        ..ClientTls::default()
    };
    SwitchedTls {
        tls_enabled: true,
        client,
    }
}

#[tokio::test]
async fn memcached_is_trusted_by_its_certificate() -> Result {
    let files = certificates("cache.test")?;
    let [_, cert, key] = files.paths();
    let options = format!("ssl_chain_cert={cert},ssl_key={key}");
    let arguments = ["--enable-ssl", "--extended", &options];
    let Some(server) = Server::memcached(&arguments)? else {
        return Ok(());
    };
    let with = |change: fn(&mut ClientTls)| {
        let mut settings = memcached(&server.address.to_string());
        settings.tls = trusting(&files);
        change(&mut settings.tls.client);
        start(&one(settings))
    };
    let named = with(|tls| tls.tls_server_name = "cache.test".into())?;
    returns(&named, "key").await?;
    let any = with(|tls| {
        tls.tls_ca_path.clear();
        tls.tls_insecure_skip_verify = true;
    })?;
    assert_eq!(
        any.get(ROLE, "key").await,
        Some(Bytes::from_static(b"back"))
    );
    // It is not the certificate of 127.0.0.1.
    assert_eq!(with(|_| {})?.get(ROLE, "key").await, None);
    let missing = with(|tls| tls.tls_ca_path.push_str(".missing"));
    let refused = missing
        .err()
        .ok_or("a missing file is no matter")?
        .to_string();
    assert!(
        refused.starts_with("cache.caches[0].memcached.tls_"),
        "{refused}"
    );
    Ok(())
}

#[tokio::test]
async fn redis_is_trusted_by_its_certificate() -> Result {
    let (good, other) = (certificates("127.0.0.1")?, certificates("127.0.0.1")?);
    let [ca, cert, key] = good.paths();
    // The plain port is another one. Clients have to show a certificate.
    let files = [
        "--tls-ca-cert-file",
        &ca,
        "--tls-cert-file",
        &cert,
        "--tls-key-file",
        &key,
    ];
    let Some(server) = Server::redis_tls(&files)? else {
        return Ok(());
    };
    let with = |trusted: &Mount, change: fn(&mut ClientTls)| {
        let mut settings = redis(&server.address.to_string());
        settings.tls = trusting(trusted);
        settings.tls.client.tls_cert_path = cert.clone();
        settings.tls.client.tls_key_path = key.clone();
        change(&mut settings.tls.client);
        start(&one(settings))
    };
    returns(&with(&good, |_| {})?, "key").await?;
    let any = with(&other, |tls| tls.tls_insecure_skip_verify = true)?;
    assert_eq!(
        any.get(ROLE, "key").await,
        Some(Bytes::from_static(b"back"))
    );
    assert_eq!(with(&other, |_| {})?.get(ROLE, "key").await, None);
    let half = with(&good, |tls| tls.tls_key_path.clear());
    let refused = half.err().ok_or("half a pair is enough")?.to_string();
    assert!(
        refused.starts_with("cache.caches[0].redis.tls_cert_path: "),
        "{refused}"
    );
    Ok(())
}

/// The server comes back with a certificate of a new CA, and takes only clients of that one.
#[tokio::test]
async fn a_running_redis_client_follows_its_files() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    for is_cluster in [false, true] {
        let (old, new) = (Authority::new("old")?, Authority::new("new")?);
        let (of_server, of_client) = (Mount::new(&old.issue()?)?, Mount::new(&old.issue()?)?);
        let ([ca, cert, key], folder) = (of_server.paths(), tempfile::tempdir()?);
        let bus = free_port()?.to_string();
        let nodes = folder.path().join("nodes").display().to_string();
        let mut arguments = vec!["--tls-ca-cert-file", &ca];
        arguments.extend(["--tls-cert-file", &cert, "--tls-key-file", &key]);
        if is_cluster {
            // A cluster of one node, which has all slots.
            let id = "a".repeat(40);
            let own = format!("{id} 127.0.0.1:0@0 myself,master - 0 0 1 connected 0-16383\n");
            std::fs::write(&nodes, own)?;
            arguments.extend(["--cluster-enabled", "yes", "--tls-cluster", "yes"]);
            arguments.extend(["--cluster-config-file", &nodes, "--cluster-port", &bus]);
        }
        let Some(mut server) = Server::redis_tls(&arguments)? else {
            return Ok(());
        };
        // Several addresses mean a cluster.
        let addresses = vec![server.address.to_string(); 1 + usize::from(is_cluster)];
        let mut settings = redis(&addresses.join(","));
        let tls = &mut settings.tls.client;
        [tls.tls_ca_path, tls.tls_cert_path, tls.tls_key_path] = of_client.paths();
        (settings.tls.tls_enabled, settings.pool_size) = (true, 1);
        let caches = start(&one(settings))?;
        returns(&caches, "first").await?;

        let help = "Reloads of certificates and keys whose files have changed.";
        let reloads = counter_vec("vivace_file_reloads_total", help, &["result"]);
        let failures = reloads.with_label_values(&["failure"]);
        let before = failures.get();
        of_client.replace(&Issued {
            key: new.issue()?.key,
            ..new.issue()?
        })?;
        eventually("a failed reload", || failures.get() > before).await?;
        server.kill();
        server.restart()?;
        returns(&caches, "with the previous files").await?;

        of_server.replace(&new.issue()?)?;
        server.kill();
        server.restart()?;
        of_client.replace(&new.issue()?)?;
        returns(&caches, "with the new files").await?;
    }
    Ok(())
}
