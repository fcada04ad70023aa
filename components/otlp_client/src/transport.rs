//! One try of one request: an address, a connection, and the call over gRPC or HTTP.

use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, Request, Uri};
use vivace_protocol::otlp::RefusalKind;
use vivace_shards::grpc::client::{self as grpc, CallOptions};
use vivace_shards::grpc::{Code, Status};
use vivace_shards::http::Body;
use vivace_shards::http::client::{Client, Error};
use vivace_shards::http::compression::{Encoding, compress};
use vivace_shards::time::{Instant, timeout};

use crate::limits::{RESPONSE_BYTES, SMALL_REQUEST_BYTES};
use crate::outcome::{self, Failure, Outcome};
use crate::pool::{Backend, Pool};
use crate::settings::{ExporterSettings, Target};

/// How a call on one connection ended.
enum Reply {
    /// With a response. The connection can be used again if all of it was read.
    Response { outcome: Outcome, is_read: bool },
    /// The connection was closed before it took the request.
    Unsent,
    /// The request may have arrived.
    Lost(String),
}

pub(crate) struct Transport {
    pub settings: ExporterSettings,
    pool: Pool,
}

impl Transport {
    pub fn new(settings: ExporterSettings) -> Self {
        let pool = Pool::new(&settings);
        Self { settings, pool }
    }

    /// The request reaches at most one address. Others are tried only while nothing was sent.
    pub async fn send(
        &self,
        mut headers: HeaderMap,
        mut body: Bytes,
        deadline: Instant,
    ) -> Outcome {
        let unavailable = |why: String| Failure::new(RefusalKind::Unavailable, why);
        if let Target::Http(_) = self.settings.target {
            let encoding = self.settings.encoding;
            let protobuf = HeaderValue::from_static("application/x-protobuf");
            headers.insert(CONTENT_TYPE, protobuf);
            if encoding != Encoding::Identity {
                headers.insert(CONTENT_ENCODING, HeaderValue::from_static(encoding.name()));
            }
            let compressed = compress(encoding, body).await;
            body =
                compressed.map_err(|error| unavailable(format!("failed to compress: {error}")))?;
        }
        let backends = match timeout(left(deadline), self.pool.candidates()).await {
            Ok(found) => found.map_err(|error| unavailable(error.to_string()))?,
            Err(_) => return Err(unavailable("the DNS lookup timed out".to_owned())),
        };
        let mut first_error = None;
        for (index, backend) in backends.iter().enumerate() {
            if left(deadline).is_zero() {
                break;
            }
            // An address that drops packets must leave time for the next one.
            let share = if index + 1 < backends.len() { 3 } else { 1 };
            match self
                .send_to(backend, share, &headers, &body, deadline)
                .await
            {
                Ok(outcome) => return outcome,
                Err(why) => first_error.get_or_insert(why),
            };
        }
        let why = first_error.unwrap_or_else(|| "timed out before the request was sent".to_owned());
        Err(unavailable(why))
    }

    /// An error means that nothing was sent. Connecting may take one `share` of the time that is left.
    async fn send_to(
        &self,
        backend: &Backend,
        share: u32,
        headers: &HeaderMap,
        body: &Bytes,
        deadline: Instant,
    ) -> Result<Outcome, String> {
        // The second round has a new connection in place of one that the server has closed.
        for _ in 0..2 {
            let connection = self.pool.connect(backend, left(deadline) / share).await?;
            let (client, headers, body) = (&connection.client, headers.clone(), body.clone());
            let reply = match &self.settings.target {
                Target::Grpc(method) => {
                    let options = CallOptions {
                        metadata: headers,
                        timeout: Some(left(deadline)),
                        encoding: self.settings.encoding,
                        ..CallOptions::default()
                    };
                    call(client, method, body, &options).await
                }
                Target::Http(path) => timeout(left(deadline), post(client, path, headers, body))
                    .await
                    .unwrap_or_else(|_| Reply::Lost(TIMED_OUT.to_owned())),
            };
            match reply {
                Reply::Response { outcome, is_read } => {
                    if is_read {
                        self.pool.release(backend, connection);
                    }
                    return Ok(outcome);
                }
                Reply::Unsent => backend.disconnect(),
                Reply::Lost(why) => {
                    backend.failed(&why);
                    return Ok(Err(Failure::unanswered(why)));
                }
            }
        }
        let why = format!("{}; check the scheme and the protocol", Error::Unsent);
        backend.failed(&why);
        Err(why)
    }
}

pub(crate) const TIMED_OUT: &str = "no response within adaptive_traces.forward.timeout";

fn left(deadline: Instant) -> Duration {
    deadline - Instant::now()
}

async fn call(client: &Client, method: &str, message: Bytes, options: &CallOptions) -> Reply {
    let grpc = grpc::Client::new(client.clone());
    let outcome = match grpc.unary(method, message, options).await {
        Ok((response, _)) => Ok(outcome::accepted(&response)),
        Err(status) if status.code == Code::DeadlineExceeded => {
            return Reply::Lost(TIMED_OUT.to_owned());
        }
        Err(status) if is_unsent(&status) => return Reply::Unsent,
        Err(status) if status.code == Code::Unavailable && !client.is_open() => {
            return Reply::Lost(status.message);
        }
        Err(status) => Err(outcome::of_grpc(&status)),
    };
    Reply::Response {
        outcome,
        is_read: true,
    }
}

fn is_unsent(status: &Status) -> bool {
    status.code == Code::Unavailable && status.message == Error::Unsent.to_string()
}

async fn post(client: &Client, path: &Uri, headers: HeaderMap, body: Bytes) -> Reply {
    let is_small = body.len() as u64 <= SMALL_REQUEST_BYTES;
    let mut request = Request::new(body);
    *request.method_mut() = Method::POST;
    *request.uri_mut() = path.clone();
    *request.headers_mut() = headers;
    match client.send_streaming(request).await {
        Ok(response) => {
            let (head, body) = response.into_parts();
            let (body, is_whole) = read_start(body).await;
            Reply::Response {
                outcome: outcome::of_http(head.status, &head.headers, &body),
                // After an early error the connection may still be busy with the request's body.
                is_read: is_whole && (is_small || head.status.is_success()),
            }
        }
        Err(Error::Unsent) => Reply::Unsent,
        Err(error) => Reply::Lost(error.to_string()),
    }
}

/// The first [`RESPONSE_BYTES`] of a body, and whether that is all of it.
async fn read_start(mut body: Body) -> (Vec<u8>, bool) {
    let mut bytes = Vec::new();
    while bytes.len() < RESPONSE_BYTES {
        match body.chunk().await {
            Ok(Some(chunk)) => bytes.extend(chunk.iter().take(RESPONSE_BYTES - bytes.len())),
            Ok(None) => return (bytes, true),
            Err(_) => break,
        }
    }
    (bytes, false)
}
