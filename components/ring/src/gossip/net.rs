//! Connections between members: TCP, with TLS if configured, one for each message.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use vivace_config::blocks::memberlist::Memberlist;
use vivace_config::blocks::tls::{SwitchedTls, TlsVersion};
use vivace_shards::SharedThrottle;
use vivace_shards::client_keys;
use vivace_shards::net::{self, ListenOptions};
use vivace_shards::tls::{self, KeyError, MinVersion, Pem, Protocol};

use super::label::Label;
use super::message::{Exchange, Message, MessageError};
use crate::error::Error;
use crate::limits::{CONNECTIONS, LABEL_BYTES};

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// How members talk to each other.
pub struct Net {
    label: Label,
    tls: Option<Tls>,
    /// Limits the packets under way to each member. One limit for all would be used up by a member that hangs, and silence this one.
    writers: Mutex<HashMap<SocketAddr, Weak<Semaphore>>>,
    max_writers: usize,
    writer_timeout: Duration,
    packet_dial: Duration,
    packet_write: Duration,
    stream: Duration,
    strangers: SharedThrottle,
}

struct Tls {
    server: Arc<ServerConfig>,
    client: tls::Client,
}

impl Net {
    pub fn new(settings: &Memberlist) -> Result<Self, Error> {
        let label = settings.cluster_label.clone();
        if label.len() > LABEL_BYTES {
            let why = format!("has {} bytes; the limit is {LABEL_BYTES}", label.len());
            return Err(Error::setting("memberlist.cluster_label", why));
        }
        Ok(Self {
            label: Label {
                name: label,
                any: settings.cluster_label_verification_disabled,
            },
            tls: Tls::new(&settings.tls)?,
            writers: Mutex::default(),
            max_writers: settings.max_concurrent_writes.max(1) as usize,
            writer_timeout: settings.acquire_writer_timeout.as_std(),
            packet_dial: settings.packet_dial_timeout.as_std(),
            packet_write: settings.packet_write_timeout.as_std(),
            stream: settings.stream_timeout.as_std(),
            strangers: SharedThrottle::per_minute(1),
        })
    }

    /// Sends a packet. If it is lost, the protocol sends what matters again.
    pub async fn send(&self, to: SocketAddr, packet: Vec<u8>) -> Result<(), MessageError> {
        let writers = self.writers_to(to);
        let Ok(Ok(_turn)) = timeout(self.writer_timeout, writers.acquire()).await else {
            return Err(late("too many concurrent packets"));
        };
        let mut stream = self.connect(to, self.packet_dial).await?;
        let write = Message::Packet(packet).write(&mut *stream);
        let written = timeout(self.packet_write, write).await;
        written.map_err(|_| late("timed out sending a packet"))?
    }

    fn writers_to(&self, member: SocketAddr) -> Arc<Semaphore> {
        let mut all = self.writers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(writers) = all.get(&member).and_then(Weak::upgrade) {
            return writers;
        }
        all.retain(|_, writers| writers.strong_count() > 0);
        let writers = Arc::new(Semaphore::new(self.max_writers));
        all.insert(member, Arc::downgrade(&writers));
        writers
    }

    /// Sends all values, and gets those of the other side.
    pub async fn exchange(
        &self,
        with: SocketAddr,
        values: Exchange,
    ) -> Result<Exchange, MessageError> {
        let mut stream = self.connect(with, self.stream).await?;
        // The time is for each side of a long exchange.
        let write = Message::Exchange(values).write(&mut *stream);
        let written = timeout(self.stream, write).await;
        written.map_err(|_| late("timed out sending the state"))??;
        let answer = timeout(self.stream, Message::read(&mut *stream)).await;
        match answer.map_err(|_| late("timed out waiting for the response"))?? {
            Message::Exchange(values) => Ok(values),
            Message::Packet(_) => Err(MessageError::Stranger),
        }
    }

    /// Connects to a member of this cluster.
    async fn connect(
        &self,
        to: SocketAddr,
        time: Duration,
    ) -> Result<Box<dyn Stream>, MessageError> {
        let connect = async {
            let stream = TcpStream::connect(to).await?;
            stream.set_nodelay(true)?;
            let mut stream: Box<dyn Stream> = match &self.tls {
                None => Box::new(stream),
                Some(tls) => {
                    let name = tls.client.name_at(to.ip());
                    let connector = TlsConnector::from(Arc::clone(&tls.client.config));
                    Box::new(connector.connect(name, stream).await?)
                }
            };
            self.label.offer(&mut *stream).await?;
            Ok(stream)
        };
        let connected = timeout(time, connect).await;
        connected.map_err(|_| late("timed out connecting"))?
    }

    /// Takes connections. `packet` gets packets, `exchange` values, which it answers.
    pub async fn listen(
        self: Arc<Self>,
        listener: TcpListener,
        packet: impl Fn(Vec<u8>) + Clone + Send + 'static,
        exchange: impl Fn(Exchange) -> Option<Exchange> + Clone + Send + 'static,
    ) {
        let places = Arc::new(Semaphore::new(CONNECTIONS));
        loop {
            // Nobody closes the semaphore.
            let Ok(place) = Arc::clone(&places).acquire_owned().await else {
                return;
            };
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    // Too many open files, for example.
                    self.strangers.log(|suppressed| {
                        tracing::warn!(
                            %error,
                            suppressed,
                            "failed to accept a gossip connection; retrying"
                        );
                    });
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            let (net, packet, exchange) = (Arc::clone(&self), packet.clone(), exchange.clone());
            tokio::spawn(async move {
                let serve = net.serve(stream, packet, exchange);
                let time = net.packet_write.max(net.stream) * 2;
                let served = timeout(time, serve)
                    .await
                    .unwrap_or_else(|_| Err(late("timed out reading the message")));
                if let Err(refused) = served {
                    net.strangers.log(|suppressed| {
                        tracing::warn!(
                            error = %refused,
                            suppressed,
                            "rejected a gossip message from {from}"
                        );
                    });
                }
                drop(place);
            });
        }
    }

    async fn serve(
        &self,
        stream: TcpStream,
        packet: impl Fn(Vec<u8>),
        exchange: impl Fn(Exchange) -> Option<Exchange>,
    ) -> Result<(), MessageError> {
        // Whoever has nothing to say soon makes room for others.
        let begin = async {
            let mut stream: Box<dyn Stream> = match &self.tls {
                None => Box::new(stream),
                Some(tls) => {
                    let acceptor = TlsAcceptor::from(Arc::clone(&tls.server));
                    Box::new(acceptor.accept(stream).await?)
                }
            };
            self.label.answer(&mut *stream).await?;
            Ok::<_, MessageError>(stream)
        };
        let begun = timeout(self.stream, begin).await;
        let mut stream = begun.map_err(|_| late("handshake timed out"))??;
        match Message::read(&mut *stream).await? {
            Message::Packet(content) => packet(content),
            Message::Exchange(values) => {
                if let Some(answer) = exchange(values) {
                    Message::Exchange(answer).write(&mut *stream).await?;
                }
            }
        }
        Ok(())
    }
}

fn late(what: &str) -> MessageError {
    std::io::Error::new(std::io::ErrorKind::TimedOut, what).into()
}

impl Tls {
    fn new(settings: &SwitchedTls) -> Result<Option<Self>, Error> {
        if !settings.tls_enabled {
            return Ok(None);
        }
        let refused = |name: &str, why: &str| Error::setting(format!("memberlist.{name}"), why);
        let of = &settings.client;
        let file = |path: &str| (!path.is_empty()).then(|| Pem::File(path.into()));
        let missing = "is required: each member is also a TLS server";
        let cert = file(&of.tls_cert_path).ok_or_else(|| refused("tls_cert_path", missing))?;
        let key = file(&of.tls_key_path).ok_or_else(|| refused("tls_key_path", missing))?;
        if of.tls_ca_path.is_empty() && !of.tls_insecure_skip_verify {
            let why = "is required: members are not verified against the system's CAs";
            return Err(refused("tls_ca_path", why));
        }
        let unusable = |error: KeyError| refused(error.key, &error.source.to_string());
        let client = tls::Client::new(&client_keys!(of));
        let suites = of.tls_cipher_suites.split(',').map(str::trim);
        // Whoever connects gets all values, and can change them.
        let client_ca = file(&of.tls_ca_path).filter(|_| !of.tls_insecure_skip_verify);
        let server = tls::ServerTls {
            cert,
            key,
            client_auth: match client_ca {
                Some(_) => tls::ClientAuth::RequireAndVerify,
                None => tls::ClientAuth::None,
            },
            client_ca,
            protocol: Protocol {
                min_version: match of.tls_min_version {
                    TlsVersion::Tls13 => MinVersion::Tls13,
                    _ => MinVersion::Tls12,
                },
                cipher_suites: suites
                    .filter(|suite| !suite.is_empty())
                    .map(str::to_owned)
                    .collect(),
            },
        };
        let server = server.build();
        Ok(Some(Self {
            client: client.map_err(unusable)?,
            server: server.map_err(|error| refused("tls_enabled", &error.to_string()))?,
        }))
    }
}

/// Listens on all configured addresses, on one port.
pub fn bind(settings: &Memberlist) -> Result<Vec<TcpListener>, Error> {
    let key = "memberlist.bind_addr";
    let parsed = settings.bind_addr.iter().map(|address| {
        let address = address
            .trim_start_matches('[')
            .trim_end_matches(']')
            .parse::<IpAddr>();
        address.map_err(|error| Error::setting(key, error.to_string()))
    });
    let mut addresses = parsed.collect::<Result<Vec<_>, _>>()?;
    if addresses.is_empty() || addresses == [Ipv4Addr::UNSPECIFIED] {
        addresses = vec![net::all_interfaces()];
    }
    let mut port = settings.bind_port;
    let mut listeners = Vec::new();
    for address in addresses {
        let address = SocketAddr::new(address, port);
        let listen = || TcpListener::from_std(net::listen(address, ListenOptions::default())?);
        let failed = |source| Error::Listen { address, source };
        let listener = listen().map_err(failed)?;
        // If any free one will do, it is the same for all.
        port = listener.local_addr().map_err(failed)?.port();
        listeners.push(listener);
    }
    Ok(listeners)
}
