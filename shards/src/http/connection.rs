//! One connection: the PROXY protocol, TLS, then hyper, under the watch of [`super::guard`].

use std::cell::Cell;
use std::convert::Infallible;
use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::{self, Either};
use http_body::Body as _;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use tokio::io::{AsyncRead, AsyncWrite};

use super::body::Body;
use super::guard::{Activity, Guarded, Verdict};
use super::head::LongQuery;
use super::idle::ShardConnections;
use super::metrics;
use super::options::ServerOptions;
use super::proxy_protocol::{self, ProxyProtocol};
use super::router::{self, Router};
use super::rt::{ShardExecutor, ShardTimer};
use crate::context::driver_name;
use crate::net::TcpStream;
use crate::time::{self, Instant};
use crate::{rand, shutdown};

/// During the shutdown delay, a younger HTTP/2 connection gets no GOAWAY: its client may have no other address to go to.
const MIN_DRAINED_AGE: Duration = Duration::from_secs(5);

/// What the connections of one listener share.
pub(super) struct Listening {
    pub router: Rc<Router>,
    pub options: ServerOptions,
    /// The listener stops.
    pub signal: shutdown::Signal,
    /// The process is going to stop. Requests are still served, and their clients are told to reconnect.
    pub draining: shutdown::Signal,
}

/// Serves one connection to its end.
pub(super) async fn serve(stream: TcpStream, peer: SocketAddr, server: Rc<Listening>) {
    let (activity, options) = (Activity::new(server.options.tls.is_some()), &server.options);
    let served = pin!(open(stream, peer, &server, &activity));
    if !ShardConnections::of(options).run(&activity, served).await {
        cut(options, "idle_evicted");
    }
}

async fn open(mut stream: TcpStream, peer: SocketAddr, server: &Listening, watch: &Rc<Activity>) {
    let (options, signal) = (&server.options, &server.signal);
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, %peer, "failed to set TCP_NODELAY");
    }
    let remote = match &options.proxy_protocol {
        Some(protocol) => proxied(&mut stream, peer, protocol, options, signal).await,
        None => Some(Remote { peer, proxy: None }),
    };
    let Some(remote) = remote else {
        return;
    };
    let Some(tls) = options.tls.clone() else {
        return drive(stream, remote, Rc::default(), server, watch).await;
    };
    let handshake = tokio_rustls::TlsAcceptor::from(tls).accept(stream);
    // A stopping server waits for requests, and here there is none yet.
    let unless_stopping = future::select(handshake, signal.wait());
    let handshake = match time::timeout(options.header_timeout, unless_stopping).await {
        Ok(Either::Left((result, _))) => Ok(result),
        Ok(Either::Right(_)) => return,
        Err(elapsed) => Err(elapsed),
    };
    match handshake {
        Ok(Ok(stream)) => {
            let chain = stream.get_ref().1.peer_certificates();
            let verified = chain.filter(|_| options.verifies_clients);
            let names = verified.and_then(<[_]>::first).map(crate::tls::names);
            let names = names.unwrap_or_default().into();
            drive(stream, remote, names, server, watch).await;
        }
        Ok(Err(error)) => {
            tracing::debug!(%error, %peer, server = options.name, "TLS handshake failed");
            cut(options, "tls_handshake");
        }
        Err(time::Elapsed) => cut(options, "tls_timeout"),
    }
}

/// The client of a connection, and the proxy that has named it.
#[derive(Clone, Copy)]
struct Remote {
    peer: SocketAddr,
    proxy: Option<IpAddr>,
}

/// Reads the PROXY protocol header, if there is one. None: the connection is to be closed.
async fn proxied(
    stream: &mut TcpStream,
    socket: SocketAddr,
    protocol: &ProxyProtocol,
    options: &ServerOptions,
    signal: &shutdown::Signal,
) -> Option<Remote> {
    let header = pin!(proxy_protocol::read(stream, socket.ip(), protocol));
    let unless_stopping = future::select(header, signal.wait());
    match time::timeout(options.header_timeout, unless_stopping).await {
        Ok(Either::Left((Ok(client), _))) => {
            return Some(Remote {
                peer: client.unwrap_or(socket),
                proxy: client.map(|_| socket.ip()),
            });
        }
        Ok(Either::Left((Err(proxy_protocol::Error::Closed), _)) | Either::Right(_)) => {}
        Ok(Either::Left((Err(error), _))) => {
            tracing::debug!(%error, peer = %socket, server = options.name, "rejected PROXY protocol header");
            match error {
                proxy_protocol::Error::Untrusted => cut(options, "proxy_untrusted"),
                _ => cut(options, "proxy_malformed"),
            }
        }
        Err(time::Elapsed) => cut(options, "proxy_timeout"),
    }
    None
}

fn cut(options: &ServerOptions, reason: &str) {
    metrics::connections_cut()
        .with_label_values(&[options.name, reason])
        .inc();
}

fn builder(options: &ServerOptions) -> auto::Builder<ShardExecutor> {
    let mut builder = auto::Builder::new(ShardExecutor {
        class: options.class,
        write_timeout: options.write_timeout,
    });
    // Timeouts of HTTP/1 heads and idle connections are ours: hyper's cannot tell one from the other.
    builder
        .http1()
        .header_read_timeout(None)
        .max_buf_size(options.header_bytes())
        .http2()
        // The real time would change the length of compressed headers, and so how a simulated world goes on.
        .auto_date_header(driver_name() != "sim")
        .timer(ShardTimer)
        .max_concurrent_streams(options.h2.max_concurrent_streams)
        // A client may give up everything at once without losing its connection.
        .max_pending_accept_reset_streams(options.h2.max_concurrent_streams as usize)
        .initial_stream_window_size(options.h2.stream_window)
        .initial_connection_window_size(options.h2.connection_window)
        .max_frame_size(options.h2.max_frame)
        .max_send_buf_size(options.h2.send_buffer)
        .max_header_list_size(u32::try_from(options.header_bytes()).unwrap_or(u32::MAX))
        .keep_alive_interval(options.h2.keep_alive_interval)
        .keep_alive_timeout(options.h2.keep_alive_timeout);
    match (options.http1, options.http2) {
        (true, false) => builder.http1_only(),
        (false, true) => builder.http2_only(),
        (true, true) | (false, false) => builder,
    }
}

async fn drive<S>(
    stream: S,
    Remote { peer, proxy }: Remote,
    certificate_names: Rc<[String]>,
    server: &Listening,
    activity: &Rc<Activity>,
) where
    S: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let options = &server.options;
    let is_drained = &Cell::new(false);
    let service = service_fn({
        let (activity, of_shard) = (Rc::clone(activity), ShardConnections::of(options));
        move |request: http::Request<Incoming>| {
            // An idle HTTP/1 connection stays open, since closing it would race with the client's next request.
            let (is_draining, is_h2) = (
                server.draining.is_set(),
                request.version() == http::Version::HTTP_2,
            );
            is_drained.set(is_draining && is_h2 && activity.opened_at.elapsed() >= MIN_DRAINED_AGE);
            let is_last = of_shard.evicts_as_surplus(&activity) || is_draining;

            let progress = options.body_progress;
            let has_body = !request.body().is_end_stream();
            let aside = activity.take_aside();
            let incoming = router::Incoming {
                long_query: aside
                    .map(|rest| LongQuery::new(request.uri(), &rest?))
                    .transpose(),
                request: request.map(|body| Body::of_request(body, progress)),
                peer,
                proxy,
                certificate_names: Rc::clone(&certificate_names),
                open: activity.request(has_body),
                class: options.class,
            };
            let router = Rc::clone(&server.router);
            async move {
                let mut response = router.dispatch(incoming).await;
                if is_last && !is_h2 {
                    response.headers_mut().insert(
                        http::header::CONNECTION,
                        http::HeaderValue::from_static("close"),
                    );
                }
                Ok::<_, Infallible>(response)
            }
        }
    });
    let builder = builder(options);
    let guarded = Guarded::new(stream, Rc::clone(activity), options.head_limits());
    let socket = TokioIo::new(guarded);
    let mut connection = pin!(builder.serve_connection(socket, service));
    let patience = options.patience();
    let mut stop = server.signal.wait();
    let mut stopping = false;
    // Since when the connection is asked to end.
    let mut farewell: Option<Instant> = None;
    let retire_at = options
        .max_age
        .map(|age| Instant::now() + age.mul_f64(0.9 + rand::below(201) as f64 / 1000.0));
    let mut cut_at: Option<Instant> = None;
    let mut alarm = time::sleep(patience.header);
    let stalled = poll_fn(|cx| {
        loop {
            if let Poll::Ready(result) = connection.as_mut().poll(cx) {
                if let Err(error) = result {
                    tracing::debug!(error = %Chain(&*error), %peer, server = options.name, "connection ended");
                }
                return Poll::Ready(false);
            }
            if !stopping && (is_drained.get() || Pin::new(&mut stop).poll(cx).is_ready()) {
                stopping = true;
                if farewell.replace(Instant::now()).is_none() {
                    connection.as_mut().graceful_shutdown();
                }
                continue;
            }
            let now = Instant::now();
            let retires = activity.evicted_at.get().is_some() || retire_at.is_some_and(|at| now >= at);
            if farewell.is_none() && retires {
                farewell = Some(now);
                cut_at = options.max_age_grace.map(|grace| now + grace);
                connection.as_mut().graceful_shutdown();
                continue;
            }
            if cut_at.is_some_and(|at| now >= at) {
                return Poll::Ready(true);
            }
            let mut next = match (activity.verdict(now, &patience), farewell) {
                (Verdict::Wait(next), _) => next,
                (Verdict::Stalled, _) => return Poll::Ready(true),
                (Verdict::Idle, None) => {
                    farewell = Some(now);
                    connection.as_mut().graceful_shutdown();
                    continue;
                }
                (Verdict::Idle, Some(since)) => {
                    let deadline = since + patience.header;
                    if now >= deadline {
                        return Poll::Ready(true);
                    }
                    deadline
                }
            };
            let age = if farewell.is_none() { retire_at } else { cut_at };
            if let Some(at) = age {
                next = next.min(at);
            }
            // The alarm is moved only when it is too late: most of the time it rings, finds that nothing is wrong and is set anew.
            if next < alarm.deadline() || alarm.deadline() <= now {
                alarm.reset(next);
            }
            if Pin::new(&mut alarm).poll(cx).is_pending() {
                return Poll::Pending;
            }
        }
    })
    .await;
    if stalled {
        tracing::debug!(%peer, server = options.name, "closing connection: client is too slow");
        cut(options, "stalled");
    }
}

/// An error with its causes, in one line.
pub(crate) struct Chain<'e>(pub(crate) &'e (dyn std::error::Error + 'static));

impl std::fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)?;
        let mut cause = self.0.source();
        while let Some(error) = cause {
            write!(f, ": {error}")?;
            cause = error.source();
        }
        Ok(())
    }
}
