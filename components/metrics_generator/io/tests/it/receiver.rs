//! Endpoints of our own: they remember what they were asked, and answer what a test wants.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::header::HeaderName;
use http::{HeaderMap, Method, Request, Response, Uri};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use vivace_metrics_generator_io::wire::v1::WriteRequest;
use vivace_testkit::asynchronous::eventually_some;

use super::support::Result;

/// A request as it came.
#[derive(Clone, Debug)]
pub struct Seen {
    pub uri: Uri,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Seen {
    pub fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name);
        value.map_or("", |value| value.to_str().unwrap_or("not text"))
    }

    pub fn decompressed(&self) -> Result<Vec<u8>> {
        Ok(snap::raw::Decoder::new().decompress_vec(&self.body)?)
    }

    /// What version 1 says.
    pub fn message(&self) -> Result<WriteRequest> {
        Ok(WriteRequest::decode(self.decompressed()?.as_slice())?)
    }

    /// The value of each sample with its label `a`.
    pub fn values(&self) -> Result<Vec<(String, f64)>> {
        let message = self.message()?;
        let of = |series: &vivace_metrics_generator_io::wire::v1::TimeSeries| {
            let label = series.labels.iter().find(|label| label.name == "a");
            let label = label.map_or(String::new(), |label| label.value.clone());
            (
                label,
                series.samples.first().map_or(f64::NAN, |one| one.value),
            )
        };
        Ok(message.timeseries.iter().map(of).collect())
    }
}

/// What becomes of a request.
#[derive(Clone, Debug, Default)]
pub struct Reply {
    /// 0: the connection is cut.
    pub status: u16,
    pub headers: Vec<(HeaderName, String)>,
    pub body: String,
    pub after: Duration,
}

pub fn status(status: u16) -> Reply {
    Reply {
        status,
        ..Reply::default()
    }
}

type Script = dyn Fn(usize, &Seen) -> Reply + Send + Sync;

#[derive(Clone)]
pub struct Receiver {
    pub address: SocketAddr,
    seen: Arc<Mutex<Vec<Seen>>>,
    script: Arc<Script>,
}

impl Receiver {
    /// `script` is told the number of a request, from 0 on.
    pub async fn start(
        script: impl Fn(usize, &Seen) -> Reply + Send + Sync + 'static,
    ) -> Result<Self> {
        Self::listen(None, script).await
    }

    pub async fn over_tls(
        tls: TlsAcceptor,
        script: impl Fn(usize, &Seen) -> Reply + Send + Sync + 'static,
    ) -> Result<Self> {
        Self::listen(Some(tls), script).await
    }

    async fn listen(
        tls: Option<TlsAcceptor>,
        script: impl Fn(usize, &Seen) -> Reply + Send + Sync + 'static,
    ) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let receiver = Self {
            address: listener.local_addr()?,
            seen: Arc::default(),
            script: Arc::new(script),
        };
        let served = receiver.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (receiver, tls) = (served.clone(), tls.clone());
                tokio::spawn(async move {
                    match tls {
                        None => receiver.serve(stream).await,
                        // A client that does not trust us hears of it.
                        Some(tls) => {
                            if let Ok(stream) = tls.accept(stream).await {
                                receiver.serve(stream).await;
                            }
                        }
                    }
                });
            }
        });
        Ok(receiver)
    }

    async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let service = service_fn(move |request| {
            let receiver = self.clone();
            async move { receiver.answer(request).await }
        });
        // A cut connection is an error here, and meant.
        let _ = Builder::new(TokioExecutor::new())
            .serve_connection_with_upgrades(TokioIo::new(stream), service)
            .await;
    }

    async fn answer(self, mut request: Request<Incoming>) -> io::Result<Response<Full<Bytes>>> {
        let tunnel =
            (request.method() == Method::CONNECT).then(|| hyper::upgrade::on(&mut request));
        let (head, body) = request.into_parts();
        let body = match tunnel {
            Some(_) => Bytes::new(),
            None => body.collect().await.map_err(io::Error::other)?.to_bytes(),
        };
        let seen = Seen {
            uri: head.uri,
            headers: head.headers,
            body,
        };
        let number = {
            let mut all = self.seen.lock().unwrap();
            all.push(seen.clone());
            all.len() - 1
        };
        let reply = (self.script)(number, &seen);
        tokio::time::sleep(reply.after).await;
        if reply.status == 0 {
            return Err(io::Error::other("cut"));
        }
        if let (Some(tunnel), Some(target)) = (tunnel, seen.uri.authority().cloned()) {
            tokio::spawn(async move {
                let mut far = TcpStream::connect(target.as_str()).await?;
                let mut near = TokioIo::new(tunnel.await.map_err(io::Error::other)?);
                tokio::io::copy_bidirectional(&mut near, &mut far).await
            });
        }
        let mut response = Response::builder().status(reply.status);
        for (name, value) in reply.headers {
            response = response.header(name, value);
        }
        response
            .body(Full::new(reply.body.into()))
            .map_err(io::Error::other)
    }

    pub fn url(&self) -> String {
        format!("http://{}/write", self.address)
    }

    pub fn seen(&self) -> Vec<Seen> {
        self.seen.lock().unwrap().clone()
    }

    /// Waits for so many requests.
    pub async fn requests(&self, count: usize) -> Result<Vec<Seen>> {
        eventually_some("requests", || async {
            Ok(Some(self.seen()).filter(|seen| seen.len() >= count))
        })
        .await
    }
}
