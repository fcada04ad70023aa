//! Connections, addresses and TLS.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use vivace_config::blocks::adaptive_traces::ForwardProtocol;
use vivace_otlp_client::{Exporter, ExporterSettings};
use vivace_shards::dns::TestServer;
use vivace_shards::grpc::Code;
use vivace_shards::http::ServerOptions;
use vivace_shards::testing::on_shard;
use vivace_shards::time::{Instant, sleep};
use vivace_shards::tls::{ClientAuth, Pem, Protocol, ServerTls};

use crate::support::{Answer, Backend, PROTOCOLS, alone, exporter, forward, request, simulate};

async fn send(exporter: &Exporter) -> Result<(), String> {
    let sent = exporter.send("t", request(&[1]), false).await;
    sent.map(drop).map_err(|error| {
        assert_eq!(error.code, Code::Unavailable, "{error}");
        error.message
    })
}

fn accepting(address: SocketAddr) -> Backend {
    Backend::start_at(address, ServerOptions::default(), |_| Answer::Accept)
}

#[test]
fn concurrent_requests_share_a_bounded_pool() {
    simulate(async |protocol| {
        let backend = Backend::start(|_| Answer::Slow(Duration::from_millis(100)));
        let exporter = exporter(&backend.forward(protocol));
        let began = Instant::now();
        let sent = join_all((0..600).map(|_| send(&exporter))).await;
        assert_eq!(sent, vec![Ok(()); 600]);
        // Simulated time: three rounds at least, and not one request after the other.
        assert!((300..2000).contains(&began.elapsed().as_millis()));
        let connections = BTreeSet::from_iter(backend.accepted().iter().map(|got| got.peer));
        let expected = if protocol == ForwardProtocol::Http {
            256
        } else {
            1
        };
        assert_eq!(connections.len(), expected);
    });
}

#[test]
fn a_silent_endpoint_holds_no_request_beyond_the_timeout() {
    simulate(async |protocol| {
        let backend = Backend::start(|_| Answer::Slow(Duration::from_secs(3600)));
        let exporter = exporter(&backend.forward(protocol));
        let began = Instant::now();
        let sent = join_all((0..300).map(|_| send(&exporter))).await;
        assert_eq!(began.elapsed().as_secs(), 10);
        let errors: Vec<String> = sent.into_iter().map(Result::unwrap_err).collect();
        let count = |text| errors.iter().filter(|error| error.contains(text)).count();
        assert_eq!((count("no response within"), count("in flight")), (256, 44));
    });
}

#[test]
fn an_endpoint_that_restarts_is_used_again() {
    simulate(async |protocol| {
        let backend = Backend::start(|_| Answer::Accept);
        let (exporter, address) = (exporter(&backend.forward(protocol)), backend.address);
        send(&exporter).await.unwrap();
        drop(backend);
        sleep(Duration::from_millis(10)).await;
        let error = send(&exporter).await.unwrap_err();
        assert!(error.contains("failed to connect"), "{error}");
        let backend = accepting(address);
        send(&exporter).await.unwrap();
        assert_eq!(backend.accepted().len(), 1);
    });
}

#[test]
fn all_addresses_of_a_name_take_turns_and_new_ones_are_found() {
    let _alone = alone();
    on_shard(async || {
        for protocol in PROTOCOLS {
            let ips = [1, 2, 3].map(|last| IpAddr::from([127, 0, 0, last]));
            let first = accepting((ips[0], 0).into());
            let port = first.address.port();
            let second = accepting((ips[1], port).into());
            let dns = TestServer::start()?;
            dns.set_host("distributor.test.", &ips[..2]);
            let forward = forward(&format!("http://distributor.test:{port}"), protocol);
            let settings = ExporterSettings::new(&forward)?
                .unwrap()
                .with_resolver(dns.resolver());
            let exporter = Exporter::new(settings, true);
            for _ in 0..10 {
                send(&exporter).await?;
            }
            let got = first.accepted();
            assert_eq!((got.len(), second.accepted().len()), (5, 5));
            if protocol == ForwardProtocol::Http {
                assert_eq!(got[0].headers["host"], format!("distributor.test:{port}"));
            }

            drop(second);
            sleep(Duration::from_millis(200)).await;
            for _ in 0..10 {
                send(&exporter).await?;
            }
            assert_eq!(first.accepted().len(), 10);

            let third = accepting((ips[2], port).into());
            dns.set_host("distributor.test.", &ips[2..]);
            let began = Instant::now();
            while third.accepted().is_empty() {
                assert!(began.elapsed() < Duration::from_secs(60));
                send(&exporter).await?;
                sleep(Duration::from_millis(50)).await;
            }
        }
        Ok(())
    });
}

#[test]
fn tls_verifies_the_name_and_presents_a_client_certificate() {
    let _alone = alone();
    on_shard(async || {
        let folder = tempfile::tempdir()?;
        let made = rcgen::generate_simple_self_signed(["backend.test".to_owned()])?;
        let (cert, key) = (folder.path().join("cert"), folder.path().join("key"));
        std::fs::write(&cert, made.cert.pem())?;
        std::fs::write(&key, made.signing_key.serialize_pem())?;
        let tls = ServerTls {
            cert: Pem::File(cert.clone()),
            key: Pem::File(key.clone()),
            client_ca: Some(Pem::File(cert.clone())),
            client_auth: ClientAuth::parse("RequireAndVerifyClientCert")?,
            protocol: Protocol::default(),
        };
        let options = ServerOptions {
            tls: Some(tls.build()?),
            ..ServerOptions::default()
        };
        let backend = Backend::start_at(([127, 0, 0, 1], 0).into(), options, |_| Answer::Accept);
        for protocol in PROTOCOLS {
            send(&exporter(&backend.forward(protocol)))
                .await
                .unwrap_err();
            let mut forward = forward(&format!("https://{}", backend.address), protocol);
            forward.tls.tls_ca_path = cert.display().to_string();
            let error = send(&exporter(&forward)).await.unwrap_err();
            assert!(error.contains("certificate"), "{error}");
            forward.tls.tls_server_name = "backend.test".into();
            send(&exporter(&forward)).await.unwrap_err();
            forward.tls.tls_cert_path = cert.display().to_string();
            forward.tls.tls_key_path = key.display().to_string();
            send(&exporter(&forward)).await?;
            assert_eq!(backend.accepted().len(), 1);
        }
        Ok(())
    });
}
