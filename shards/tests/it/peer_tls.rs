//! Processes that know each other by certificates.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};
use vivace_shards::grpc::{Call, Server};
use vivace_shards::http::{Router, ServerOptions, serve};
use vivace_shards::net::{ListenOptions, TcpListener, all_interfaces};
use vivace_shards::peer::{self, Connection, ConnectionOptions, RemoteError};
use vivace_shards::shutdown::Signal;
use vivace_shards::testing::on_shard;
use vivace_shards::tls::{Client, ClientAuth, ClientKeys, Pem, Protocol, ServerTls};
use vivace_shards::{BoxError, Class, spawn};
use vivace_testkit::has_ipv6;

use crate::support::TestServer;

type Result<T = ()> = std::result::Result<T, BoxError>;

/// An authority with a folder of what it has signed.
struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    folder: tempfile::TempDir,
}

impl Authority {
    fn new(name: &str) -> Result<Self> {
        let mut params = CertificateParams::new(Vec::new())?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
        let folder = tempfile::tempdir()?;
        std::fs::write(folder.path().join("ca.pem"), issuer.pem())?;
        Ok(Self { issuer, folder })
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Writes `<name>.pem` and `<name>.key` for a host.
    fn issue(&self, name: &str, host: &str, is_expired: bool) -> Result {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new(vec![host.to_owned()])?;
        if is_expired {
            params.not_after = date_time_ymd(2020, 1, 1);
        }
        let cert = params.signed_by(&key, &self.issuer)?;
        std::fs::write(self.path(&format!("{name}.pem")), cert.pem())?;
        std::fs::write(self.path(&format!("{name}.key")), key.serialize_pem())?;
        Ok(())
    }

    /// A server that demands certificates of this authority.
    fn serve(&self, name: &str) -> Result<TestServer> {
        let file = |name: String| Pem::File(self.path(&name).into());
        let tls = ServerTls {
            cert: file(format!("{name}.pem")),
            key: file(format!("{name}.key")),
            client_ca: Some(file("ca.pem".to_owned())),
            client_auth: ClientAuth::RequireAndVerify,
            protocol: Protocol::default(),
        };
        let options = ServerOptions {
            tls: Some(tls.build()?),
            ..ServerOptions::default()
        };
        let answer = async |_| Ok(Bytes::from_static(b"data"));
        Ok(TestServer::start(options, move || {
            Router::open().mount_grpc(peer::server(1..=1, answer))
        }))
    }
}

/// Asks once.
fn ask(
    server: SocketAddr,
    tls: Option<&ClientKeys<'_>>,
) -> Result<std::result::Result<Bytes, RemoteError>> {
    let tls = tls.map(Client::new).transpose()?;
    let (tell, told) = std::sync::mpsc::channel();
    on_shard(move || {
        let (tls, tell) = (tls.clone(), tell.clone());
        async move {
            let options = ConnectionOptions {
                tls: tls.map(|tls| (tls.config.clone(), tls.name_at(server.ip()))),
                connect_wait: Duration::from_secs(1),
                ..ConnectionOptions::new(Class::Query)
            };
            let peer = Connection::new(server, options);
            Ok(tell.send(peer.ask(Bytes::from_static(b"\x01?")).await)?)
        }
    });
    Ok(told.recv()?)
}

#[test]
fn a_dual_stack_server_is_asked_by_any_form_of_its_address() -> Result {
    if !has_ipv6() {
        return Ok(());
    }
    let own = Authority::new("own")?;
    own.issue("server", "tempo", false)?;
    let tls = ServerTls {
        cert: Pem::File(own.path("server.pem").into()),
        key: Pem::File(own.path("server.key").into()),
        client_ca: None,
        client_auth: ClientAuth::None,
        protocol: Protocol::default(),
    };
    let options = ServerOptions {
        tls: Some(tls.build()?),
        ..ServerOptions::default()
    };
    let client = Client::new(&ClientKeys {
        insecure_skip_verify: true,
        ..ClientKeys::default()
    })?;
    on_shard(move || {
        let (options, client) = (options.clone(), client.clone());
        async move {
            let listener =
                TcpListener::bind((all_interfaces(), 0).into(), ListenOptions::default())?;
            let port = listener.local_addr()?.port();
            let caller = async |call: Call| Ok(Bytes::from(call.peer.ip().to_string()));
            let router = Router::open().mount_grpc(Server::new().unary(peer::METHOD, caller));
            let serving = serve(listener, Rc::new(router), options, Signal::new());
            let _serving = spawn(Class::Query, serving);
            for (ip, seen) in [
                ("127.0.0.1", "127.0.0.1"),
                ("::ffff:127.0.0.1", "127.0.0.1"),
                ("::1", "::1"),
            ] {
                let address = SocketAddr::new(ip.parse()?, port);
                let options = ConnectionOptions {
                    tls: Some((client.config.clone(), client.name_at(address.ip()))),
                    ..ConnectionOptions::new(Class::Query)
                };
                let answer = Connection::new(address, options).ask(Bytes::new()).await?;
                assert_eq!(answer, seen, "{ip}");
            }
            Ok(())
        }
    });
    Ok(())
}

#[test]
fn only_who_has_a_good_certificate_gets_data() -> Result {
    let (own, other) = (Authority::new("own")?, Authority::new("other")?);
    for (name, host, is_expired) in [
        ("server", "127.0.0.1", false),
        ("elsewhere", "tempo", false),
        ("old", "127.0.0.1", true),
    ] {
        own.issue(name, host, is_expired)?;
        other.issue(name, host, is_expired)?;
    }
    let server = own.serve("server")?;
    let ca = own.path("ca.pem");
    let certificate = |of: &Authority, name: &str| {
        (
            of.path(&format!("{name}.pem")),
            of.path(&format!("{name}.key")),
        )
    };

    let (cert, key) = certificate(&own, "server");
    let good = ClientKeys {
        cert_path: &cert,
        key_path: &key,
        ca_path: &ca,
        ..ClientKeys::default()
    };
    assert_eq!(
        ask(server.address, Some(&good))?,
        Ok(Bytes::from_static(b"data"))
    );

    let refused = |tls: Option<&ClientKeys<'_>>, server: SocketAddr, why: &str| -> Result {
        let error = ask(server, tls)?.err().ok_or("data for a stranger")?;
        assert!(error.to_string().contains(why), "{why}: {error}");
        Ok(())
    };
    // Why is told by the server, if the connection does not break first.
    refused(None, server.address, "")?;
    let without = ClientKeys {
        cert_path: "",
        key_path: "",
        ..good
    };
    refused(Some(&without), server.address, "")?;
    for (of, name) in [(&other, "server"), (&own, "old")] {
        let (cert, key) = certificate(of, name);
        let stranger = ClientKeys {
            cert_path: &cert,
            key_path: &key,
            ..good
        };
        refused(Some(&stranger), server.address, "")?;
    }

    // Nor does anybody ask a server that is not the right one.
    let wrong_ca = other.path("ca.pem");
    let trusts_others = ClientKeys {
        ca_path: &wrong_ca,
        ..good
    };
    refused(Some(&trusts_others), server.address, "UnknownIssuer")?;
    let (old, elsewhere) = (own.serve("old")?, own.serve("elsewhere")?);
    refused(Some(&good), old.address, "expired")?;
    refused(Some(&good), elsewhere.address, "not valid for name")?;
    let named = ClientKeys {
        server_name: "tempo",
        ..good
    };
    assert!(ask(elsewhere.address, Some(&named))?.is_ok());
    let careless = ClientKeys {
        insecure_skip_verify: true,
        ..good
    };
    assert!(ask(old.address, Some(&careless))?.is_ok());
    Ok(())
}

#[test]
fn keys_that_cannot_be_used_are_named() -> Result {
    let own = Authority::new("own")?;
    own.issue("client", "127.0.0.1", false)?;
    let [ca, cert, key, missing] =
        ["ca.pem", "client.pem", "client.key", "missing"].map(|name| own.path(name));
    let good = ClientKeys {
        cert_path: &cert,
        key_path: &key,
        ca_path: &ca,
        ..ClientKeys::default()
    };
    Client::new(&good)?;
    for (keys, start) in [
        (
            ClientKeys {
                ca_path: &missing,
                ..good
            },
            format!("tls_ca_path: cannot read the TLS CA {missing}: "),
        ),
        (
            ClientKeys {
                cert_path: &missing,
                ..good
            },
            format!("tls_cert_path: cannot read the TLS certificate {missing}: "),
        ),
        (
            ClientKeys {
                key_path: &cert,
                ..good
            },
            format!("tls_key_path: cannot read the TLS key {cert}: "),
        ),
        (
            ClientKeys {
                key_path: "",
                ..good
            },
            "tls_key_path: TLS needs both a certificate and a key".to_owned(),
        ),
        (
            ClientKeys {
                server_name: "a b",
                ..good
            },
            "tls_server_name: \"a b\" is not a valid host name".to_owned(),
        ),
        (
            ClientKeys {
                cipher_suites: "NONE",
                ..good
            },
            "tls_cipher_suites: ".to_owned(),
        ),
        (
            ClientKeys {
                min_version: "SSL3",
                ..good
            },
            "tls_min_version: ".to_owned(),
        ),
    ] {
        let error = Client::new(&keys).err().ok_or("it is taken")?.to_string();
        assert!(error.starts_with(&start), "{error}");
    }
    Ok(())
}
