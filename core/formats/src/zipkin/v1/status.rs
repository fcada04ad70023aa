//! The status of a Zipkin v1 span, from its binary annotations.

use crate::otlp::{Status, StatusCode};
use crate::tags::{Tags, Value};
use crate::text::Texts;

/// Removes all status tags but those of HTTP.
pub(super) fn take<'a>(texts: &'a Texts, tags: &mut Tags) -> Status<'a> {
    let number = |value: Option<Value>| value?.integer(texts);
    let census = number(tags.take(texts, "census.status_code"));
    let otel = number(tags.take(texts, "otel.status_code"));
    let error = tags.take(texts, "error");
    let http = tags.http_status(texts);
    let census_message = tags.take(texts, "census.status_description");
    let census_message = census_message.or(tags.take(texts, "opencensus.status_description"));
    let otel_message = tags.take(texts, "otel.status_description");
    let http_message = tags.get(texts, "http.status_message");
    let (code, message) = match (census, otel, error, http) {
        (Some(0), ..) => (StatusCode::Ok, census_message),
        (Some(_), ..) => (StatusCode::Error, census_message),
        (_, Some(0), ..) => (StatusCode::Unset, otel_message),
        (_, Some(1), ..) => (StatusCode::Ok, otel_message),
        (_, Some(2), ..) => (StatusCode::Error, otel_message),
        (.., Some(_), _) => (StatusCode::Error, census_message.or(otel_message)),
        (.., Some(100..=399)) => (StatusCode::Unset, http_message),
        (.., Some(_)) => (StatusCode::Error, http_message),
        _ => (StatusCode::Unset, None),
    };
    let message = texts.get(message.and_then(Value::text).unwrap_or_default());
    Status { code, message }
}
