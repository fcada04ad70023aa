//! One HTTP request to a store: attempts with back-off and jitter until one succeeds, time runs out, or the store says no.
//!
//! Answers are read whole before they are handed on, so that a connection that is cut in the middle is one more reason for another
//! attempt. `object_store` above does no retries of its own.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use http::header::CONTENT_LENGTH;
use http::response::Parts;
use http::{HeaderMap, Method, Response, StatusCode, Uri};
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpService,
};
use reqwest::Url;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use vivace_limits::{Backoff, jitter};
use vivace_shards::rand;

use super::failure::{Failure, chain};
use super::verdict::{self, Trouble, excerpt};
use crate::limits::{
    CREDENTIAL_ATTEMPTS, METADATA_TOKEN_TIMEOUT, RANGE_BYTES, SLOWEST_BYTES_PER_SECOND,
};
use crate::metrics::Requests;

/// How patient a client is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patience {
    /// Attempts of one request, the first included.
    pub attempts: u32,
    /// Longest pause before the second attempt; the next ones are twice as long each.
    pub first_pause: Duration,
    /// Longest pause at all. Each is a random time up to its limit, at least half of it.
    pub longest_pause: Duration,
    /// For one attempt; long bodies get more time.
    pub attempt: Duration,
    /// For a connection.
    pub connect: Duration,
    /// For the next piece of an answer.
    pub stall: Duration,
    /// From the first attempt on; none begins later.
    pub total: Duration,
}

impl Patience {
    /// The pause after so many attempts: random, but never so short that a store in trouble hears from all at once.
    pub(super) fn pause(&self, attempts: u32) -> Duration {
        let backoff = Backoff::new(self.first_pause, self.longest_pause);
        jitter(backoff.delay_after(attempts), rand::below)
    }
}

/// A client of a store, and of the services that give credentials for it.
#[derive(Clone)]
pub(super) struct Service {
    pub client: HttpClient,
    pub patience: Patience,
    pub requests: Requests,
    pub at_once: Arc<Semaphore>,
    /// Scheme and host of the store.
    pub store: Uri,
}

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").finish_non_exhaustive()
    }
}

impl Service {
    /// Whether a request is about the bucket. Others ask for credentials; some stores give them too, under their own address.
    fn is_for_store(&self, request: &HttpRequest) -> bool {
        let place = |uri: &Uri| {
            let usual = if uri.scheme_str() == Some("http") {
                80
            } else {
                443
            };
            let host = uri.host().unwrap_or_default().to_ascii_lowercase();
            (host, uri.port_u16().unwrap_or(usual))
        };
        let uri = request.uri();
        let query = uri.query().unwrap_or_default();
        place(uri) == place(&self.store) && !query.starts_with("Action=")
    }

    /// Sends a request until there is an answer that counts.
    pub(super) async fn ask(&self, request: HttpRequest) -> Result<(Parts, Bytes), Failure> {
        let for_store = self.is_for_store(&request);
        if !for_store && request.uri().path().ends_with("/latest/api/token") {
            return Ok(self.metadata_token(request).await);
        }
        let most_attempts = match for_store {
            true => self.patience.attempts,
            false => self.patience.attempts.min(CREDENTIAL_ATTEMPTS),
        };
        let started = Instant::now();
        let mut attempts = 0;
        loop {
            attempts += 1;
            let answer = self.attempt(request.clone(), for_store).await;
            let response = answer
                .as_ref()
                .ok()
                .map(|(parts, body)| (parts.status, body.clone()));
            let judged = answer.and_then(|(parts, bytes)| {
                match for_store {
                    true => verdict::of_store(&request, &parts, &bytes)?,
                    false => verdict::of_credentials(&parts, &bytes)?,
                }
                Ok((parts, bytes))
            });
            let last = match judged {
                Ok(answer) => return Ok(answer),
                Err(Trouble::Final(failure)) => return Err(failure),
                Err(Trouble::Passing(text)) => text,
            };
            super::last_retry::record(response.as_ref().map(|(status, body)| (*status, &body[..])));
            let pause = self.patience.pause(attempts);
            let within = started.elapsed();
            if attempts >= most_attempts || within + pause > self.patience.total {
                return Err(Failure::Exhausted {
                    attempts,
                    within,
                    last,
                });
            }
            // Neither key nor query: both may hold secrets.
            tracing::debug!(method = %request.method(), attempts, error = %last, "object store request failed; retrying");
            sleep(pause).await;
        }
    }

    /// Sends a request of our own. Whatever is not done, or to be continued, is an error.
    pub(super) async fn send(
        &self,
        method: Method,
        url: &Url,
        headers: HeaderMap,
        body: HttpRequestBody,
    ) -> Result<(Parts, Bytes), Failure> {
        let length = body.content_length();
        let mut request = HttpRequest::new(body);
        *request.method_mut() = method;
        let uri = url.as_str().parse();
        *request.uri_mut() = uri.map_err(|error| Failure::Unexpected(format!("{url}: {error}")))?;
        *request.headers_mut() = headers;
        request.headers_mut().insert(CONTENT_LENGTH, length.into());
        let (answer, body) = self.ask(request).await?;
        let status = answer.status;
        if status.is_success() || status == StatusCode::PERMANENT_REDIRECT {
            return Ok((answer, body));
        }
        let text = excerpt(&body);
        Err(match status.as_u16() {
            400 | 401 | 403 => Failure::Denied { status, text },
            _ => Failure::Unexpected(format!("HTTP {status}: {text}")),
        })
    }

    /// Asks Amazon's machines for the token of their newer metadata service. Where it does not come (its packets do not reach
    /// containers, or only the older service is there), the answer is the one after which the older service is asked.
    async fn metadata_token(&self, request: HttpRequest) -> (Parts, Bytes) {
        match timeout(METADATA_TOKEN_TIMEOUT, self.attempt(request, false)).await {
            Ok(Ok(answer)) if answer.0.status.is_success() => answer,
            _ => {
                let (mut parts, ()) = Response::new(()).into_parts();
                parts.status = StatusCode::FORBIDDEN;
                (parts, Bytes::new())
            }
        }
    }

    /// One attempt.
    async fn attempt(&self, request: HttpRequest, for_store: bool) -> Answered {
        let _turn = self.at_once.acquire().await;
        let method = request.method().clone();
        let sent = request.body().content_length() as u64;
        let started = Instant::now();
        let limit =
            self.patience.attempt + Duration::from_secs(sent.div_ceil(SLOWEST_BYTES_PER_SECOND));
        let outcome = match timeout(limit, self.exchange(request)).await {
            Ok(outcome) => outcome,
            Err(_) => Err(Trouble::Passing(format!("timed out after {limit:?}"))),
        };
        if for_store {
            let status = outcome.as_ref().ok().map(|(parts, _)| parts.status);
            self.requests.observe(&method, status, started.elapsed());
        }
        outcome
    }

    async fn exchange(&self, request: HttpRequest) -> Answered {
        let uri = request.uri().clone();
        let broken = |error: HttpError| {
            let port = uri.port().map(|port| format!(":{port}"));
            let (host, port) = (uri.host().unwrap_or_default(), port.unwrap_or_default());
            Trouble::Passing(format!("{host}{port}: {}", chain(&error)))
        };
        let is_head = request.method() == Method::HEAD;
        let answer = self.client.execute(request).await.map_err(broken)?;
        let (parts, body) = answer.into_parts();
        if is_head {
            return Ok((parts, Bytes::new()));
        }
        let fits = |bytes| match bytes <= RANGE_BYTES {
            true => Ok(()),
            false => Err(Trouble::Final(Failure::TooLong {
                bytes,
                limit: RANGE_BYTES,
            })),
        };
        let announced = announced(&parts.headers);
        fits(announced)?;
        let mut pieces = body.bytes_stream();
        let mut first = Bytes::new();
        let mut all = BytesMut::new();
        while let Some(piece) = pieces.next().await {
            let piece = piece.map_err(broken)?;
            if first.is_empty() {
                // An answer in one piece is not copied.
                first = piece;
                continue;
            }
            if all.is_empty() {
                let len = announced.max(first.len() as u64);
                all.reserve(usize::try_from(len).unwrap_or(0));
                all.extend_from_slice(&first);
            }
            all.extend_from_slice(&piece);
            fits(all.len() as u64)?;
        }
        let bytes = if all.is_empty() { first } else { all.freeze() };
        Ok((parts, bytes))
    }
}

/// A whole answer, or what was wrong.
type Answered = Result<(Parts, Bytes), Trouble>;

/// The length of an answer by its head; 0 if it does not say.
fn announced(headers: &HeaderMap) -> u64 {
    let told = headers.get(CONTENT_LENGTH);
    let told = told.and_then(|length| length.to_str().ok()?.parse().ok());
    told.unwrap_or(0)
}

#[async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        match self.ask(request).await {
            Ok((parts, bytes)) => Ok(HttpResponse::from_parts(parts, bytes.into())),
            Err(failure) => Err(HttpError::new(HttpErrorKind::Unknown, failure)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patience() -> Patience {
        Patience {
            attempts: 10,
            first_pause: Duration::from_millis(200),
            longest_pause: Duration::from_secs(1),
            attempt: Duration::from_secs(1),
            connect: Duration::from_secs(1),
            stall: Duration::from_secs(1),
            total: Duration::from_secs(10),
        }
    }

    #[test]
    fn pauses_double_up_to_their_limit_and_are_random() {
        let patience = patience();
        for (attempts, most) in [(1, 200), (2, 400), (3, 800), (4, 1000), (40, 1000)] {
            let pauses: Vec<Duration> = (0..50).map(|_| patience.pause(attempts)).collect();
            let (least, most) = (Duration::from_millis(most / 2), Duration::from_millis(most));
            assert!(pauses.iter().all(|pause| (least..=most).contains(pause)));
            assert!(pauses.iter().any(|pause| pause != &pauses[0]));
        }
    }
}
