//! OTLP/HTTP: `POST /v1/traces` (http-api.md §14.1).

use crate::answer::Accepted;
use crate::limits::JSON_ON_SHARD;
use crate::other_signals;
use crate::receiver::HttpReceiver;
use crate::refusal::Refusal;
use crate::service::{Arrival, DistributorService};
use crate::source::ReceiverLabels;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use std::rc::Rc;
use vivace_protocol::access::{Grant, table};
use vivace_protocol::otlp::json_to_protobuf;
use vivace_shards::grpc::Code;
use vivace_shards::http::{
    Gate, Methods, RequestContext, Response, Route, Router, TemplateError, response,
};
use vivace_shards::memory::{Kind, try_charge};
use vivace_shards::side;
use vivace_shards::time::Instant;

/// Keeps spans away from the metrics generator, whatever its value.
const NO_METRICS: &str = "no-generate-metrics";
/// Says that a sampler has kept the spans, whatever its value.
const SAMPLED: &str = "x-vivace-sampled";

/// The two forms of OTLP/HTTP bodies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Protobuf,
    Json,
}

impl Form {
    /// Of a content type without its parameters.
    fn of(headers: &HeaderMap) -> Option<Self> {
        let value = headers.get(header::CONTENT_TYPE)?.to_str().ok()?;
        let media = value.split(';').next().unwrap_or_default().trim();
        if media.eq_ignore_ascii_case("application/x-protobuf") {
            Some(Self::Protobuf)
        } else if media.eq_ignore_ascii_case("application/json") {
            Some(Self::Json)
        } else {
            None
        }
    }

    fn content_type(self) -> &'static str {
        match self {
            Self::Protobuf => "application/x-protobuf",
            Self::Json => "application/json",
        }
    }
}

pub(crate) fn skips_metrics(headers: &HeaderMap) -> bool {
    headers.contains_key(NO_METRICS)
}

pub(crate) fn is_sampled(service: &DistributorService, headers: &HeaderMap) -> bool {
    service.inner.config.trust_sampler_header && headers.contains_key(SAMPLED)
}

/// Only a gateway's word counts for where spans came from.
pub(crate) fn source_of(grant: &Grant, headers: &HeaderMap, own: ReceiverLabels) -> ReceiverLabels {
    let named = headers
        .get(ReceiverLabels::HEADER)
        .filter(|_| grant.principal.mode == "assertion");
    named
        .and_then(|value| ReceiverLabels::from_header(value.to_str().ok()?))
        .unwrap_or(own)
}

/// The routes of the OTLP/HTTP listener.
pub fn router(service: &DistributorService, gate: Rc<dyn Gate>) -> Result<Router, TemplateError> {
    let own = service.clone();
    let export = async move |context| handle(&own, context).await;
    service.inner.config.http.router(gate, export)
}

impl HttpReceiver {
    /// A listener with this receiver alone. `export`: see [`Self::route`].
    pub fn router(
        &self,
        gate: Rc<dyn Gate>,
        export: impl AsyncFn(RequestContext) -> Response + 'static,
    ) -> Result<Router, TemplateError> {
        let router = Router::new(gate).add_route(self.route(&self.traces_path, export)?);
        Ok(self.refuse_other_signals(router, true))
    }

    /// Answers exports of metrics and logs that no route matches. `is_own`: the listener is this receiver's, so any 404 has its headers.
    pub fn refuse_other_signals(&self, router: Router, is_own: bool) -> Router {
        other_signals::announce();
        let receiver = self.clone();
        router.fallback(async move |context: RequestContext| {
            let signal = other_signals::of_path(context.path());
            let mut response = match signal {
                Some(signal) if context.method == Method::POST => {
                    let form = Form::of(&context.headers).unwrap_or(Form::Protobuf);
                    let response = refused(form, &other_signals::refuse(signal));
                    response::with_reason(response, other_signals::REASON)
                }
                // Browsers retry after a failed preflight.
                Some(_) => receiver
                    .preflight(&context)
                    .unwrap_or_else(response::not_found),
                None => response::not_found(),
            };
            if is_own || signal.is_some() {
                receiver.dress(context.headers.get(header::ORIGIN), &mut response);
            }
            response
        })
    }

    /// A listener with one route.
    pub(crate) fn only(&self, gate: Rc<dyn Gate>, route: Route) -> Router {
        let (receiver, router) = (self.clone(), Router::new(gate).add_route(route));
        router.fallback(async move |context: RequestContext| {
            let mut response = response::not_found();
            receiver.dress(context.headers.get(header::ORIGIN), &mut response);
            response
        })
    }

    /// Answers preflights and refusals in this receiver's form. `export` gets POST requests of protobuf or JSON that have passed the gate.
    pub fn route(
        &self,
        path: &str,
        export: impl AsyncFn(RequestContext) -> Response + 'static,
    ) -> Result<Route, TemplateError> {
        let (serving, refusing) = (self.clone(), self.clone());
        let route = Route::new(Methods::Any, path, async move |context: RequestContext| {
            let origin = context.headers.get(header::ORIGIN).cloned();
            let mut response = match serving.preflight(&context).or_else(|| not_otlp(&context)) {
                Some(answer) => answer,
                None => export(context).await,
            };
            serving.dress(origin.as_ref(), &mut response);
            response
        })?;
        let route = route.endpoint(table::OTLP_HTTP).label("v1_traces");
        Ok(route.refuse(move |refusal, context| {
            let refused = || refusal_response(refusal, context);
            let mut response = not_otlp(context).unwrap_or_else(refused);
            refusing.dress(context.headers.get(header::ORIGIN), &mut response);
            response
        }))
    }
}

/// The answer to a request with another method or content type.
fn not_otlp(context: &RequestContext) -> Option<Response> {
    if context.method != Method::POST {
        return Some(plain(
            StatusCode::METHOD_NOT_ALLOWED,
            "405 method not allowed, supported: [POST]",
        ));
    }
    Form::of(&context.headers).is_none().then(|| {
        plain(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "415 unsupported media type, supported: [application/json, application/x-protobuf]",
        )
    })
}

/// A refusal of a gate as an OTLP status, in the encoding of the request.
pub fn refusal_response(
    refusal: &vivace_shards::http::Rejection,
    context: &RequestContext,
) -> Response {
    let form = Form::of(&context.headers).unwrap_or(Form::Protobuf);
    refusal.with_headers(refused(form, &refusal.into()))
}

async fn handle(service: &DistributorService, mut context: RequestContext) -> Response {
    let at = Instant::now();
    let form = Form::of(&context.headers).unwrap_or(Form::Protobuf);
    match export(service, &mut context, form, at).await {
        Ok(accepted) => answer(
            StatusCode::OK,
            form,
            || accepted.to_protobuf(),
            || accepted.to_json(),
        ),
        Err(refusal) => refused(form, &refusal),
    }
}

async fn export(
    service: &DistributorService,
    context: &mut RequestContext,
    form: Form,
    at: Instant,
) -> Result<Accepted, Refusal> {
    let receiver = &service.inner.config.http;
    let encoding = receiver.encoding_of(&context.headers)?;
    let grant = context.grant::<Grant>();
    let grant = grant.map_err(|refusal| Refusal::from(&refusal))?;
    let tenant = grant.tenant();
    service.has_room(tenant)?;
    let limit = service.inner.config.http_max_body_bytes;
    let body = receiver
        .read(&mut context.body, (encoding, limit), || {
            service.out_of_memory(tenant)
        })
        .await?;
    let (request, _charge) = match form {
        Form::Protobuf => (body, None),
        Form::Json => {
            let charge = try_charge(body.len() as u64, Kind::Ingest)
                .map_err(|_| service.out_of_memory(tenant))?;
            (from_json(body).await?, Some(charge))
        }
    };
    let arrival = Arrival {
        source: source_of(&grant, &context.headers, ReceiverLabels::OtlpHttp),
        at,
        pause: context.pause,
        skip_metrics_generation: skips_metrics(&context.headers),
        is_sampled: is_sampled(service, &context.headers),
        write_attributes: grant.write_attributes.as_ref(),
    };
    service.export(tenant, request, arrival).await
}

async fn from_json(body: Bytes) -> Result<Bytes, Refusal> {
    let translated = if body.len() <= JSON_ON_SHARD {
        json_to_protobuf(&body)
    } else {
        let off_shard = side::blocking(move || json_to_protobuf(&body)).await;
        off_shard.map_err(|error| Refusal::new(Code::Unavailable, error.to_string()))?
    };
    translated
        .map(Bytes::from)
        .map_err(|error| Refusal::invalid(error.to_string()))
}

fn answer(
    status: StatusCode,
    form: Form,
    protobuf: impl FnOnce() -> Vec<u8>,
    json: impl FnOnce() -> String,
) -> Response {
    let body = match form {
        Form::Protobuf => Bytes::from(protobuf()),
        Form::Json => Bytes::from(json()),
    };
    response::with_type(status, form.content_type(), body)
}

fn refused(form: Form, refusal: &Refusal) -> Response {
    // Invariant: the statuses are constants between 400 and 503.
    let status =
        StatusCode::from_u16(refusal.http_status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = answer(status, form, || refusal.to_protobuf(), || refusal.to_json());
    if let Some(seconds) = refusal.retry_after_seconds() {
        response
            .headers_mut()
            .insert(header::RETRY_AFTER, HeaderValue::from(seconds));
    }
    response
}

/// What the receiver answers before it knows in which form the client speaks.
fn plain(status: StatusCode, text: &'static str) -> Response {
    response::text(status, text)
}
