//! What the HTTP receivers of Jaeger and Zipkin share: one batch a request, 202 when it is durable, errors in plain text.

use crate::http::skips_metrics;
use crate::intake::{Intake, RequestOrigin};
use crate::receiver::HttpReceiver;
use crate::refusal::Refusal;
use crate::source::ReceiverLabels;
use crate::translate::{Failure, submit};
use http::{HeaderValue, Method, StatusCode, header};
use std::rc::Rc;
use vivace_formats::Format;
use vivace_protocol::access::Grant;
use vivace_shards::http::{Methods, RequestContext, Response, Route, TemplateError, response};

/// The format of a request, or the answer to one that has none.
pub(crate) type Recognized = Result<(Format, ReceiverLabels), Box<Response>>;

/// What tells the two protocols apart.
pub(crate) struct Dialect {
    /// In the table of endpoints.
    pub endpoint: &'static str,
    /// In request metrics.
    pub label: &'static str,
    pub format: fn(&RequestContext) -> Recognized,
    /// The answer to a body that cannot be read.
    pub unreadable: fn(&Refusal) -> Response,
    /// The answer to a body that cannot be decoded.
    pub undecodable: fn(&Refusal) -> Response,
    /// The text for spans that were not taken.
    pub refused: fn(&Refusal) -> String,
}

pub(crate) struct Handler {
    pub dialect: &'static Dialect,
    pub receiver: HttpReceiver,
    pub max_body_bytes: usize,
    pub parse_string_tags: bool,
    pub intake: Rc<dyn Intake>,
}

impl Handler {
    pub fn route(self: &Rc<Self>, path: &str) -> Result<Route, TemplateError> {
        let (serving, refusing) = (Rc::clone(self), Rc::clone(self));
        let route = Route::new(
            Methods::Any,
            path,
            async move |mut context: RequestContext| {
                let mut response = match serving.receiver.preflight(&context) {
                    Some(answer) => answer,
                    None => serving.handle(&mut context).await,
                };
                serving
                    .receiver
                    .dress(context.headers.get(header::ORIGIN), &mut response);
                response
            },
        )?;
        let route = route
            .endpoint(self.dialect.endpoint)
            .label(self.dialect.label);
        Ok(route.refuse(move |refusal, context| {
            let text = (refusing.dialect.refused)(&refusal.into());
            let status = match refusal.reason {
                // A missing or invalid `X-Scope-OrgID` without the gateway, which Tempo answers as it does any refusal.
                "unauthorized" | "bad_request" => StatusCode::INTERNAL_SERVER_ERROR,
                _ => refusal.status,
            };
            let mut response = refusal.with_headers(response::error(status, &text));
            refusing
                .receiver
                .dress(context.headers.get(header::ORIGIN), &mut response);
            response
        }))
    }

    async fn handle(&self, context: &mut RequestContext) -> Response {
        // The gate lets OPTIONS pass without a grant.
        if context.method == Method::OPTIONS {
            return response::empty(StatusCode::METHOD_NOT_ALLOWED);
        }
        let (format, source) = match (self.dialect.format)(context) {
            Ok(found) => found,
            Err(answer) => return *answer,
        };
        let origin = RequestOrigin {
            skip_metrics_generation: skips_metrics(&context.headers),
            pause: context.pause,
            ..RequestOrigin::new(source)
        };
        let encoding = match self.receiver.encoding_of(&context.headers) {
            Ok(encoding) => encoding,
            Err(refusal) => return response::error(StatusCode::BAD_REQUEST, &refusal.message),
        };
        let grant = match context.grant::<Grant>() {
            Ok(grant) => grant,
            Err(refusal) => return refusal.to_response(),
        };
        if let Err(refusal) = self.intake.has_room(grant.tenant()) {
            return self.refused(&refusal);
        }
        let limits = (encoding, self.max_body_bytes);
        let body = self
            .receiver
            .read(&mut context.body, limits, Refusal::out_of_memory);
        let body = match body.await {
            Ok(body) => body,
            Err(refusal) if refusal.is_retryable() => return self.refused(&refusal),
            Err(refusal) => return (self.dialect.unreadable)(&refusal),
        };
        let format = (format, self.parse_string_tags);
        match submit(&*self.intake, &grant, format, body, origin).await {
            Ok(_) => response::empty(StatusCode::ACCEPTED),
            Err(Failure::Body(refusal)) => (self.dialect.undecodable)(&refusal),
            Err(Failure::Refused(refusal)) => self.refused(&refusal),
        }
    }

    /// Tempo answers every refusal with 500. Where a retry helps, 429 and 503 say so to clients and proxies.
    fn refused(&self, refusal: &Refusal) -> Response {
        let status = StatusCode::from_u16(refusal.http_status()).ok();
        let status = status.filter(|_| refusal.is_retryable());
        let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = response::error(status, &(self.dialect.refused)(refusal));
        let after = refusal.retry_after_seconds().map(HeaderValue::from);
        response
            .headers_mut()
            .extend(after.map(|after| (header::RETRY_AFTER, after)));
        response
    }
}
