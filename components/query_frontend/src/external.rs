//! Looks traces up in another backend as well (`querier.trace_by_id.external`).

use std::cell::Cell;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, HOST};
use http::{HeaderValue, Request, StatusCode, Uri};
use prometheus::HistogramVec;
use vivace_model::{Partitions, TraceId};
use vivace_protocol::internal::Caller;
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_protocol::trace::Fragment;
use vivace_shards::dns::{Address, Resolver};
use vivace_shards::http::client::{Client, ClientOptions, Error, Version};
use vivace_shards::http::{BodyError, percent_decode};
use vivace_shards::memory::{Charge, Kind, try_charge};
use vivace_shards::metrics::histogram_vec;
use vivace_shards::time::{Instant, timeout};
use vivace_shards::{Class, breathe, tls};

use crate::limits::{ANSWER_FACTOR, EXTERNAL_BYTES, EXTERNAL_REQUESTS};
use crate::params::TraceByIdParams;
use crate::partial;

/// How `X-Vivace-Partial` names the endpoint.
pub(crate) const NAME: &str = "external endpoint";

/// The endpoint, for one shard.
pub struct External {
    address: Address,
    host: HeaderValue,
    /// Without a trailing slash.
    path: String,
    /// The query string of the endpoint with a trailing `&`, or nothing.
    query: String,
    credentials: Option<HeaderValue>,
    options: ClientOptions,
    timeout: Duration,
    running: Cell<usize>,
    durations: HistogramVec,
}

/// The text does not repeat the URL, which may have a password.
#[derive(Debug, thiserror::Error)]
#[error("invalid querier.trace_by_id.external.endpoint: {0}")]
pub struct BadEndpoint(String);

/// What the endpoint has of a trace.
#[derive(Default)]
pub(crate) struct Fetched {
    pub fragments: Vec<Fragment>,
    pub charge: Option<Charge>,
    /// Why spans may be missing, for the reader.
    pub failure: Option<String>,
}

enum Failure {
    /// It says nothing about the trace.
    Unavailable(String),
    /// It tells that the trace exists.
    OfTrace(String),
}

/// Counts a request while it runs.
struct Running<'e>(&'e Cell<usize>);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

impl External {
    /// `timeout` bounds a whole request; zero is none.
    pub fn new(endpoint: &str, timeout: Duration) -> Result<Self, BadEndpoint> {
        let bad = |why: &dyn std::fmt::Display| BadEndpoint(why.to_string());
        let uri: Uri = endpoint.parse().map_err(|error| bad(&error))?;
        let (is_tls, authority) = match (uri.scheme_str(), uri.authority()) {
            (Some("http"), Some(authority)) => (false, authority.as_str()),
            (Some("https"), Some(authority)) => (true, authority.as_str()),
            _ => return Err(bad(&"expected an http or https URL")),
        };
        let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
        let port = if is_tls { 443 } else { 80 };
        let address = Address::parse(host, Some(port)).map_err(|error| bad(&error))?;
        let mut options = ClientOptions::new(Version::Http1);
        options.class = Class::Query;
        if is_tls {
            let client = tls::Client::new(&tls::ClientKeys::default());
            let client = client.map_err(|error| bad(&error.source))?;
            let name = client.name_of(&address.host).map_err(|error| bad(&error))?;
            options.tls = Some((client.config, name));
        }
        let header = |text: &str| HeaderValue::from_str(text).map_err(|error| bad(&error));
        let basic = |user: &str| {
            let colon = if user.contains(':') { "" } else { ":" };
            let pair = format!("{}{colon}", percent_decode(user));
            header(&format!("Basic {}", STANDARD.encode(pair)))
        };
        Ok(Self {
            address,
            host: header(host)?,
            path: uri.path().trim_end_matches('/').to_owned(),
            query: uri
                .query()
                .map_or_else(String::new, |query| format!("{query}&")),
            credentials: (!user.is_empty()).then(|| basic(user)).transpose()?,
            options,
            timeout,
            running: Cell::new(0),
            durations: histogram_vec(
                "tempo_querier_external_endpoint_request_duration_seconds",
                "Duration of trace lookups at the external endpoint.",
                &["status_code"],
                prometheus::DEFAULT_BUCKETS,
            ),
        })
    }

    /// The spans come unmasked. `max_bytes` is the tenant's largest trace; 0 is no limit.
    pub(crate) async fn find(
        &self,
        caller: &Caller,
        params: &TraceByIdParams,
        max_bytes: u64,
    ) -> Fetched {
        let mut fetched = Fetched::default();
        let tenant = &*caller.tenant;
        let Err(failure) = self.fetch(tenant, params, max_bytes, &mut fetched).await else {
            return fetched;
        };
        let (Failure::Unavailable(why) | Failure::OfTrace(why)) = &failure;
        tracing::warn!(msg = "external trace lookup failed", tenant, traceID = %params.trace_id, error = why);
        fetched.failure = match (caller.policy.is_restricted(), &failure) {
            (false, _) => Some(format!("Could not read the {NAME} ({why})")),
            (true, Failure::Unavailable(_)) => Some(format!("Could not read the {NAME}")),
            // A hidden trace must look like an absent one.
            (true, Failure::OfTrace(_)) => None,
        };
        fetched
    }

    async fn fetch(
        &self,
        tenant: &str,
        params: &TraceByIdParams,
        max_bytes: u64,
        fetched: &mut Fetched,
    ) -> Result<(), Failure> {
        if self.running.get() >= EXTERNAL_REQUESTS {
            let why = format!("{EXTERNAL_REQUESTS} requests of this shard are waiting for it");
            return Err(Failure::Unavailable(why));
        }
        self.running.set(self.running.get() + 1);
        let _running = Running(&self.running);
        let started = Instant::now();
        let answer = self.get(tenant, params, max_bytes);
        let answer = match self.timeout {
            Duration::ZERO => answer.await,
            bound => timeout(bound, answer).await.unwrap_or_else(|_| {
                Err(Failure::Unavailable(format!(
                    "no response within querier.trace_by_id.external.timeout, {bound:?}"
                )))
            }),
        };
        let status = answer.as_ref().map(|answer| answer.status());
        let label = status.as_ref().map_or("error", StatusCode::as_str);
        let durations = self.durations.with_label_values(&[label]);
        durations.observe(started.elapsed().as_secs_f64());
        let answer = answer?;
        match answer.status() {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND => return Ok(()),
            StatusCode::UNPROCESSABLE_ENTITY => {
                return Err(Failure::OfTrace(
                    "status 422: the trace is too large".into(),
                ));
            }
            status => return Err(Failure::Unavailable(format!("status {status}"))),
        }
        scan(tenant, params.trace_id, answer.body(), fetched).await?;
        match answer.headers().contains_key(partial::HEADER) {
            true => Err(Failure::OfTrace("its response is partial".into())),
            false => Ok(()),
        }
    }

    /// Nothing of the reader's request but the tenant is passed on, and redirects are not followed.
    async fn get(
        &self,
        tenant: &str,
        params: &TraceByIdParams,
        max_bytes: u64,
    ) -> Result<http::Response<Bytes>, Failure> {
        let unavailable = |why: &dyn std::fmt::Display| Failure::Unavailable(why.to_string());
        // `external=false` ends the loop of two installations that name each other.
        let (path, id, query) = (&self.path, params.trace_id, &self.query);
        let mut target = format!("{path}/api/traces/{id}?{query}external=false");
        for (name, seconds) in [("start", params.start_seconds), ("end", params.end_seconds)] {
            if seconds > 0 {
                target.push_str(&format!("&{name}={seconds}"));
            }
        }
        let mut request = Request::get(target)
            .header(HOST, &self.host)
            .header(ACCEPT, "application/protobuf")
            .header("x-scope-orgid", tenant);
        if let Some(credentials) = &self.credentials {
            request = request.header(AUTHORIZATION, credentials);
        }
        let request = request.body(Bytes::new());
        let request = request.map_err(|error| unavailable(&error))?;
        let mut options = self.options.clone();
        options.max_response_bytes = match usize::try_from(max_bytes) {
            Ok(bytes @ 1..) => bytes.min(EXTERNAL_BYTES),
            _ => EXTERNAL_BYTES,
        };
        let addresses = Resolver::default().resolve(&self.address).await;
        let mut failure = unavailable(&"its name has no address");
        for address in addresses.map_err(|error| unavailable(&error))? {
            match Client::connect_with(address, options.clone()).await {
                Err(error) => failure = unavailable(&error),
                Ok(client) => {
                    return client.send(request).await.map_err(|error| match error {
                        Error::Body(BodyError::TooLarge { limit }) => Failure::OfTrace(format!(
                            "its response exceeds the limit of {limit} bytes"
                        )),
                        error => unavailable(&error),
                    });
                }
            }
        }
        Err(failure)
    }
}

/// Takes the spans of the trace that was asked for, and no others.
async fn scan(tenant: &str, id: TraceId, body: &[u8], into: &mut Fetched) -> Result<(), Failure> {
    let charge = try_charge(body.len() as u64 * ANSWER_FACTOR, Kind::Lookup);
    into.charge = Some(charge.map_err(|over| Failure::Unavailable(over.to_string()))?);
    let options = ScanOptions {
        max_attribute_bytes: 0,
        partitions: Partitions::new(1),
    };
    let mut scanner = Scanner::default();
    let scanned = scanner.scan_pausing(tenant, body, &options, breathe).await;
    let scanned = scanned.map_err(|error| Failure::OfTrace(error.to_string()))?;
    for (_, batch) in scanned.batches {
        let rows = batch.view().find_trace(id);
        into.fragments
            .extend(rows.map(|rows| Fragment { batch, rows }));
    }
    match scanned.spans - scanned.accepted_spans {
        0 => Ok(()),
        invalid => Err(Failure::OfTrace(format!("{invalid} spans are invalid"))),
    }
}
