//! How requests find their way: TLS, proxies, redirects.

use std::path::Path;

use http::header::LOCATION;
use tokio_rustls::TlsAcceptor;
use vivace_config::blocks::remote_write::PrometheusTls;
use vivace_config::types::Any;
use vivace_config::yaml::Node;
use vivace_metrics_generator_io::TenantSettings;
use vivace_shards::tls::{ClientAuth, Pem, Protocol, ServerTls};
use vivace_testkit::child;
use vivace_testkit::tls::{self, Issued};

use super::access::send;
use super::receiver::{Receiver, Reply, status};
use super::support::{PATIENCE, Result, endpoint, endpoints, now_ms, numbers, open};

/// An authority, with certificates for names of its own and for a client.
struct Authority {
    folder: tempfile::TempDir,
    issuer: tls::Authority,
}

impl Authority {
    fn new() -> Result<Self> {
        let authority = Self {
            folder: tempfile::tempdir()?,
            issuer: tls::Authority::new("authority")?,
        };
        std::fs::write(authority.path("ca"), authority.issuer.issue()?.ca)?;
        Ok(authority)
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// A server of this name that wants to see a certificate of ours.
    async fn server(&self, name: &str) -> Result<Receiver> {
        let Issued { cert, key, .. } = self.issuer.issue_for(&[name])?;
        let tls = ServerTls {
            cert: Pem::Inline(cert),
            key: Pem::Inline(key),
            client_ca: Some(Pem::File(self.path("ca").into())),
            client_auth: ClientAuth::RequireAndVerify,
            protocol: Protocol::default(),
        };
        let acceptor = TlsAcceptor::from(tls.build()?);
        Receiver::over_tls(acceptor, |_, _| status(200)).await
    }

    /// Settings of a client with a certificate.
    fn client(&self) -> Result<PrometheusTls> {
        let Issued { cert, key, .. } = self.issuer.issue_for(&["client"])?;
        std::fs::write(self.path("key"), key)?;
        Ok(PrometheusTls {
            ca_file: self.path("ca"),
            cert,
            key_file: self.path("key"),
            ..PrometheusTls::default()
        })
    }
}

#[tokio::test]
async fn tls_with_certificates_on_both_sides() -> Result {
    let authority = Authority::new()?;
    let server = authority.server("127.0.0.1").await?;
    let named = authority.server("metrics.localhost").await?;
    let url = |server: &Receiver| format!("https://{}/write", server.address);
    for http2 in [true, false] {
        let mut write = endpoint(&url(&server));
        write.tls_config = authority.client()?;
        write.enable_http2 = http2;
        send(write).await?;
    }
    assert_eq!(server.seen().len(), 2);

    let mut write = endpoint(&url(&named));
    write.tls_config = authority.client()?;
    write.tls_config.server_name = "metrics.localhost".into();
    send(write.clone()).await?;
    let host = named.seen()[0].header("host").to_owned();
    assert_eq!(host, named.address.to_string());

    write.tls_config.server_name.clear();
    write.tls_config.insecure_skip_verify = true;
    send(write).await?;
    assert_eq!(named.seen().len(), 2);
    Ok(())
}

#[tokio::test]
async fn certificates_that_change_are_read_again() -> Result {
    let [old, new] = [Authority::new()?, Authority::new()?];
    let server = new.server("127.0.0.1").await?;
    let mut write = endpoint(&format!("https://{}/write", server.address));
    write.tls_config = PrometheusTls {
        ca_file: old.path("ca"),
        ..new.client()?
    };
    let endpoints = endpoints(&[write])?;
    let folder = tempfile::tempdir()?;
    let (mut writer, _) = open(folder.path(), &endpoints, TenantSettings::default())?;
    let labels = [("__name__", "m")];
    writer.append(b"", &numbers(now_ms(), &[(&labels, 1.0)]))?;
    tokio::task::yield_now().await;
    replace(&new.path("ca"), &old.path("ca"))?;
    writer.close(PATIENCE).await;
    assert_eq!(server.seen().len(), 1);
    Ok(())
}

/// As those who distribute secrets do it.
fn replace(from: &str, to: &str) -> Result {
    let next = format!("{to}.next");
    std::fs::copy(from, &next)?;
    std::fs::rename(next, Path::new(to))?;
    Ok(())
}

#[tokio::test]
async fn through_a_proxy() -> Result {
    let proxy = Receiver::start(|_, _| status(200)).await?;
    let authority = Authority::new()?;
    let server = authority.server("127.0.0.1").await?;
    let mut plain = endpoint("http://metrics.localhost/write");
    plain.proxy_url = format!("http://user:pass@{}", proxy.address);
    send(plain.clone()).await?;
    let mut secure = endpoint(&format!("https://{}/write", server.address));
    secure.tls_config = authority.client()?;
    secure.proxy_url.clone_from(&plain.proxy_url);
    let values = Node::list(vec![Node::text("a"), Node::text("b")]);
    secure.proxy_connect_header = Any(Node::map([("X-Way".to_owned(), values)]));
    send(secure.clone()).await?;
    // Not for this host.
    secure.no_proxy = "127.0.0.0/8".into();
    send(secure).await?;
    let seen = proxy.seen();
    let asked: Vec<_> = seen.iter().map(|one| one.uri.to_string()).collect();
    let address = server.address.to_string();
    assert_eq!(asked, ["http://metrics.localhost/write", address.as_str()]);
    for one in &seen {
        assert_eq!(one.header("proxy-authorization"), "Basic dXNlcjpwYXNz");
    }
    let way: Vec<_> = seen[1].headers.get_all("x-way").iter().collect();
    assert_eq!(way, ["a", "b"]);
    assert_eq!(server.seen().len(), 2);
    Ok(())
}

/// The child process.
async fn send_as_the_environment_says(url: &str) -> Result {
    let mut write = endpoint(url);
    write.proxy_from_environment = std::env::var_os("HTTP_PROXY").is_some();
    send(write).await
}

/// Sends in a process with these variables, and gives what came.
async fn in_environment(
    url: &str,
    receiver: &Receiver,
    variables: &[(&str, &str)],
) -> Result<String> {
    let mut command = child::command(url)?;
    command.envs(variables.iter().copied());
    tokio::task::spawn_blocking(move || child::run(&mut command)).await??;
    let seen = receiver.seen();
    Ok(seen.first().ok_or("nothing came")?.uri.to_string())
}

#[tokio::test]
async fn through_the_proxy_of_the_environment() -> Result {
    if let Some(url) = child::argument() {
        return send_as_the_environment_says(&url).await;
    }
    let proxy = Receiver::start(|_, _| status(200)).await?;
    let url = "http://metrics.localhost/write";
    let address = format!("http://{}", proxy.address);
    let variables = [("HTTP_PROXY", address.as_str()), ("NO_PROXY", "")];
    assert_eq!(in_environment(url, &proxy, &variables).await?, url);
    Ok(())
}

#[tokio::test]
async fn without_authorities_where_no_tls_is_spoken() -> Result {
    if let Some(url) = child::argument() {
        return send_as_the_environment_says(&url).await;
    }
    let receiver = Receiver::start(|_, _| status(200)).await?;
    let empty = tempfile::tempdir()?;
    let empty = empty.path().display().to_string();
    let variables = [("SSL_CERT_FILE", "/dev/null"), ("SSL_CERT_DIR", &empty)];
    let uri = in_environment(&receiver.url(), &receiver, &variables).await?;
    assert_eq!(uri, "/write");
    Ok(())
}

#[tokio::test]
async fn redirects_are_followed_if_they_keep_the_request() -> Result {
    let receiver = Receiver::start(|_, seen| match seen.uri.path() {
        "/write" => Reply {
            status: 307,
            headers: vec![(LOCATION, "/moved".into())],
            ..Reply::default()
        },
        _ => status(200),
    })
    .await?;
    send(endpoint(&receiver.url())).await?;
    let seen = receiver.seen();
    assert_eq!(seen.len(), 2);
    assert_eq!(seen[1].values()?, [("1".to_owned(), 1.0)]);
    Ok(())
}
