//! TLS: ALPN for both HTTP versions, and every kind of client authentication.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use vivace_shards::http::client::{Client, ClientOptions, Error, Version};
use vivace_shards::http::response::text;
use vivace_shards::http::{
    Asking, Check, Gate, Methods, Rejection, RequestContext, Router, ServerOptions,
};
use vivace_shards::tls::{ClientAuth, ClientTls, MinVersion, Pem, Protocol, ServerTls};

use crate::support::{TestServer, on_a_shard};

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        Self(CertifiedIssuer::self_signed(params, key).unwrap())
    }

    fn pem(&self) -> Pem {
        Pem::Inline(self.0.pem())
    }

    fn issue(&self, name: &str) -> (Pem, Pem) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        let cert = params.signed_by(&key, &self.0).unwrap();
        (Pem::Inline(cert.pem()), Pem::Inline(key.serialize_pem()))
    }
}

fn routes() -> Router {
    Router::open().route(
        Methods::Any,
        "/version",
        "version",
        async |context: RequestContext| text(StatusCode::OK, format!("{:?}", context.version)),
    )
}

fn server(authority: &Authority, client_auth: ClientAuth, protocol: Protocol) -> TestServer {
    let (cert, key) = authority.issue("localhost");
    start(&ServerTls {
        cert,
        key,
        client_ca: Some(authority.pem()),
        client_auth,
        protocol,
    })
}

fn start(tls: &ServerTls) -> TestServer {
    let options = ServerOptions {
        tls: Some(tls.build().unwrap()),
        header_timeout: Duration::from_secs(2),
        ..ServerOptions::default()
    };
    TestServer::start(options, routes)
}

/// Asks for the version over a connection with these settings.
fn ask(server: &TestServer, version: Version, tls: &ClientTls) -> Result<String, String> {
    ask_with(server, version, tls.build().unwrap())
}

fn ask_with(
    server: &TestServer,
    version: Version,
    config: Arc<ClientConfig>,
) -> Result<String, String> {
    let address = server.address;
    let (tell, told) = std::sync::mpsc::channel();
    on_a_shard(move || {
        let config = config.clone();
        let tell = tell.clone();
        async move {
            let mut options = ClientOptions::new(version);
            let name = ServerName::try_from("localhost").unwrap();
            options.tls = Some((config, name));
            let result: Result<Bytes, Error> = async {
                let client = Client::connect_with(address, options).await?;
                let mut request = Request::new(Bytes::new());
                *request.uri_mut() = "/version".parse().unwrap();
                Ok(client.send(request).await?.into_body())
            }
            .await;
            let result = result.map_err(|error| error.to_string());
            tell.send(result.map(|body| String::from_utf8_lossy(&body).into_owned()))
                .unwrap();
        }
    });
    told.recv().unwrap()
}

#[test]
fn both_versions_by_alpn() {
    let authority = Authority::new();
    let server = server(&authority, ClientAuth::None, Protocol::default());
    let trusting = ClientTls {
        ca: Some(authority.pem()),
        ..ClientTls::default()
    };
    assert_eq!(ask(&server, Version::Http2, &trusting).unwrap(), "HTTP/2.0");
    assert_eq!(ask(&server, Version::Http1, &trusting).unwrap(), "HTTP/1.1");
    let stranger = ClientTls {
        ca: Some(Authority::new().pem()),
        ..ClientTls::default()
    };
    assert!(ask(&server, Version::Http2, &stranger).is_err());
    let careless = ClientTls {
        insecure_skip_verify: true,
        ..ClientTls::default()
    };
    assert_eq!(ask(&server, Version::Http2, &careless).unwrap(), "HTTP/2.0");
    // Clear text to a TLS port ends the connection, and only that.
    assert!(
        !server
            .exchange(b"GET /version HTTP/1.1\r\n\r\n")
            .contains("HTTP/1.1")
    );
    assert!(ask(&server, Version::Http1, &trusting).is_ok());
}

#[test]
fn client_certificates() {
    let authority = Authority::new();
    let client = |pair: Option<(Pem, Pem)>| {
        let (cert, key) = pair.unzip();
        ClientTls {
            ca: Some(authority.pem()),
            cert,
            key,
            ..ClientTls::default()
        }
    };
    let none = client(None);
    let good = client(Some(authority.issue("client")));
    let foreign = client(Some(Authority::new().issue("client")));
    for (auth, expected) in [
        (ClientAuth::None, [true, true, true]),
        (ClientAuth::Request, [true, true, true]),
        (ClientAuth::RequireAny, [false, true, true]),
        (ClientAuth::VerifyIfGiven, [true, true, false]),
        (ClientAuth::RequireAndVerify, [false, true, false]),
    ] {
        let server = server(&authority, auth, Protocol::default());
        for (tls, expected) in [&none, &good, &foreign].into_iter().zip(expected) {
            let result = ask(&server, Version::Http2, tls);
            assert_eq!(result.is_ok(), expected, "{auth:?}: {result:?}");
        }
    }
}

#[test]
fn versions_and_suites() {
    let authority = Authority::new();
    let client = |protocol| ClientTls {
        ca: Some(authority.pem()),
        protocol,
        ..ClientTls::default()
    };
    let only_12 = Protocol {
        min_version: MinVersion::Tls12,
        cipher_suites: vec!["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256".to_owned()],
    };
    let only_13 = Protocol {
        min_version: MinVersion::Tls13,
        ..Protocol::default()
    };
    let both = server(&authority, ClientAuth::None, only_12);
    assert!(ask(&both, Version::Http2, &client(Protocol::default())).is_ok());
    let new = server(&authority, ClientAuth::None, only_13.clone());
    assert!(ask(&new, Version::Http2, &client(only_13)).is_ok());
}

/// Certificates of one authority, whose own key is on P-521, and their keys, all made with openssl: RSA as PKCS#1, `p521.key` and
/// `p256.key` as SEC1, the former with a block of parameters in front, `bare` without the public half.
macro_rules! file {
    ($name:literal) => {
        include_str!(concat!("../keys/", $name))
    };
}

fn inline(text: &str) -> Pem {
    Pem::Inline(text.to_owned())
}

/// A server with this certificate and key, and a client that trusts the authority and has the same certificate if it is asked for one.
fn shake_hands(name: &str, cert: &Pem, key: &Pem, client_auth: ClientAuth) {
    let ca = || Some(inline(file!("ca.pem")));
    let server = start(&ServerTls {
        cert: cert.clone(),
        key: key.clone(),
        client_ca: ca(),
        client_auth,
        protocol: Protocol::default(),
    });
    let client = ClientTls {
        ca: ca(),
        cert: Some(cert.clone()),
        key: Some(key.clone()),
        ..ClientTls::default()
    };
    let answer = ask(&server, Version::Http2, &client);
    assert_eq!(answer.as_deref(), Ok("HTTP/2.0"), "{name}");
    if client_auth == ClientAuth::None {
        let mut roots = RootCertStore::empty();
        let authority = CertificateDer::from_pem_slice(file!("ca.pem").as_bytes());
        roots.add(authority.unwrap()).unwrap();
        let older = ClientConfig::builder_with_provider(vivace_shards::tls::provider().into())
            .with_protocol_versions(&[&rustls::version::TLS12])
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let answer = ask_with(&server, Version::Http2, Arc::new(older));
        assert_eq!(answer.as_deref(), Ok("HTTP/2.0"), "{name}, TLS 1.2");
    }
}

#[test]
fn keys_in_every_form_that_go_takes() {
    let relabelled = |key: &str| {
        key.replace("EC PRIVATE", "PRIVATE")
            .replace("RSA PRIVATE", "PRIVATE")
    };
    let (p521, p256, rsa) = (file!("p521.pem"), file!("p256.pem"), file!("rsa.pem"));
    for (name, cert, key) in [
        ("p521", p521, file!("p521.key").to_owned()),
        ("p521, PKCS#8", p521, file!("p521-pkcs8.key").to_owned()),
        ("p521, other label", p521, relabelled(file!("p521.key"))),
        ("p256, other label", p256, relabelled(file!("p256.key"))),
        (
            "p256, no public half",
            p256,
            file!("p256-bare.key").to_owned(),
        ),
        ("rsa", rsa, file!("rsa.key").to_owned()),
        ("rsa, other label", rsa, relabelled(file!("rsa.key"))),
        (
            "ed25519",
            file!("ed25519.pem"),
            file!("ed25519.key").to_owned(),
        ),
    ] {
        for client_auth in [ClientAuth::None, ClientAuth::RequireAndVerify] {
            shake_hands(name, &inline(cert), &inline(&key), client_auth);
        }
    }
}

#[test]
fn files_as_they_come() {
    let folder = tempfile::tempdir().unwrap();
    let both = format!("{}{}", file!("p521.key"), file!("p521.pem"));
    let windows = both.replace('\n', "\r\n");
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    };
    let marked = format!("\u{feff}{windows}");
    let notes = format!("Bag Attributes\n    friendlyName: x\n{both}\n\n");
    let label = both.replace("EC PRIVATE KEY", "ECDSA PRIVATE KEY");
    let begin = "-----BEGIN EC PRIVATE KEY-----\n";
    let headers = both.replace(begin, &format!("{begin}Comment: made by hand\n\n"));
    for (name, bytes) in [
        ("both in one", both.into_bytes()),
        ("CRLF", windows.clone().into_bytes()),
        ("UTF-16", utf16(&marked, u16::to_le_bytes)),
        (
            "UTF-16, the other way round",
            utf16(&marked, u16::to_be_bytes),
        ),
        ("UTF-16 without a mark", utf16(&windows, u16::to_le_bytes)),
        ("with a mark", marked.into_bytes()),
        ("with notes", notes.into_bytes()),
        ("another label", label.into_bytes()),
        ("headers", headers.into_bytes()),
    ] {
        let path = folder.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        let file = Pem::File(path);
        shake_hands(name, &file, &file, ClientAuth::None);
    }
}

fn build(cert: &str, key: &str) -> Result<(), String> {
    let tls = ServerTls {
        cert: inline(cert),
        key: inline(key),
        client_ca: None,
        client_auth: ClientAuth::None,
        protocol: Protocol::default(),
    };
    tls.build().map(drop).map_err(|error| error.to_string())
}

/// Clients of rustls would not take it; curl and Go do.
#[test]
fn certificates_of_version_1_can_be_served() {
    assert_eq!(build(file!("rsa-v1.pem"), file!("rsa.key")), Ok(()));
    assert!(build(file!("rsa-v1.pem"), file!("p521.key")).is_err());
}

#[test]
fn keys_that_cannot_be_used_say_why() {
    let refused = |cert: &str, key: &str| build(cert, key).unwrap_err();
    let encrypted =
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMIGj\n-----END ENCRYPTED PRIVATE KEY-----\n";
    let old = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nMIGj\n-----END RSA PRIVATE KEY-----\n";
    for key in [encrypted, old] {
        let error = refused(file!("rsa.pem"), key);
        assert!(error.contains("encrypted private keys"), "{error}");
    }
    let nonsense = "-----BEGIN PRIVATE KEY-----\nMIGj\n-----END PRIVATE KEY-----\n";
    let error = refused(file!("rsa.pem"), nonsense);
    assert!(error.contains("unsupported private key type"), "{error}");
    let error = refused(file!("p521.pem"), file!("rsa.key"));
    assert!(error.contains("invalid TLS configuration"), "{error}");
}

/// Refuses everybody, with the names that it sees.
struct TellsNames;

impl Gate for TellsNames {
    fn endpoint(&self, _: &str) -> Option<usize> {
        Some(0)
    }

    fn check<'a>(&'a self, _: usize, request: &'a Asking<'a>) -> Check<'a> {
        let names = request.certificate_names.join(" ");
        Check::Now(Err(Rejection::forbidden("names", names)))
    }
}

#[test]
fn the_gate_sees_the_names_of_verified_certificates_only() {
    let authority = Authority::new();
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec!["cart.example".to_owned()]).unwrap();
    let spiffe = rcgen::SanType::URI("spiffe://shop/cart".try_into().unwrap());
    params.subject_alt_names.push(spiffe);
    let client = ClientTls {
        ca: Some(authority.pem()),
        cert: Some(Pem::Inline(
            params.signed_by(&key, &authority.0).unwrap().pem(),
        )),
        key: Some(Pem::Inline(key.serialize_pem())),
        ..ClientTls::default()
    };
    for (client_auth, want) in [
        (
            ClientAuth::VerifyIfGiven,
            "cart.example spiffe://shop/cart\n",
        ),
        (ClientAuth::RequireAny, "\n"),
    ] {
        let (cert, key) = authority.issue("localhost");
        let tls = ServerTls {
            cert,
            key,
            client_ca: Some(authority.pem()),
            client_auth,
            protocol: Protocol::default(),
        };
        let options = ServerOptions {
            tls: Some(tls.build().unwrap()),
            verifies_clients: client_auth == ClientAuth::VerifyIfGiven,
            ..ServerOptions::default()
        };
        let server = TestServer::start(options, || {
            let never = async |_| text(StatusCode::OK, "passed");
            Router::new(std::rc::Rc::new(TellsNames)).route(Methods::Any, "/version", "v", never)
        });
        assert_eq!(ask(&server, Version::Http2, &client).unwrap(), want);
    }
}

#[test]
fn certificates_and_authorities_are_reloaded_on_both_sides() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| Pem::File(folder.path().join(name));
    let write = |authority: &Authority| {
        let (cert, key) = authority.issue("localhost");
        for (name, pem) in [("ca", authority.pem()), ("cert", cert), ("key", key)] {
            let Pem::Inline(text) = pem else {
                unreachable!()
            };
            std::fs::write(folder.path().join(name), text).unwrap();
        }
    };
    let (old, new) = (Authority::new(), Authority::new());
    write(&old);
    let following = start(&ServerTls {
        cert: file("cert"),
        key: file("key"),
        client_ca: Some(file("ca")),
        client_auth: ClientAuth::RequireAndVerify,
        protocol: Protocol::default(),
    });
    let follower = ClientTls {
        ca: Some(file("ca")),
        cert: Some(file("cert")),
        key: Some(file("key")),
        ..ClientTls::default()
    };
    let follower = follower.build().unwrap();
    let fixed = server(&new, ClientAuth::RequireAndVerify, Protocol::default());
    let client_of = |authority: &Authority| {
        let (cert, key) = authority.issue("client");
        let client = ClientTls {
            ca: Some(authority.pem()),
            cert: Some(cert),
            key: Some(key),
            ..ClientTls::default()
        };
        client.build().unwrap()
    };
    let connects = |client| ask_with(&following, Version::Http2, client).is_ok();
    let works = |authority: &Authority| connects(client_of(authority));
    let resuming = client_of(&old);
    assert!(connects(Arc::clone(&resuming)));
    let follows = || ask_with(&fixed, Version::Http2, Arc::clone(&follower)).is_ok();
    assert!(works(&old) && !works(&new) && !follows());
    write(&new);
    vivace_testkit::eventually(Duration::from_secs(60), || Ok(works(&new) && follows())).unwrap();
    assert!(!works(&old) && !connects(resuming));
}
