//! The status of a Jaeger span, from its tags.

use crate::otlp::{Kind, Status, StatusCode};
use crate::tags::{Tags, Value};
use crate::text::Texts;

/// Removes the tags that have no other purpose.
pub(super) fn take<'a>(texts: &'a Texts, tags: &mut Tags, kind: Kind) -> Status<'a> {
    let description = |tags: &mut Tags| tags.take_text(texts, "otel.status_description");
    let http_message = |tags: &Tags| tags.get(texts, "http.status_message")?.text();
    let otel_code = tags.take(texts, "otel.status_code");
    let (code, message) = if let Some(Value::Bool(true)) = tags.get(texts, "error") {
        tags.take(texts, "error");
        let message = description(tags).or_else(|| http_message(tags));
        (StatusCode::Error, message)
    } else if let Some(code) = otel_code {
        let code = match texts.get(code.text().unwrap_or_default()) {
            code if code.eq_ignore_ascii_case(b"ok") => StatusCode::Ok,
            code if code.eq_ignore_ascii_case(b"error") => StatusCode::Error,
            _ => StatusCode::Unset,
        };
        (code, description(tags))
    } else {
        match (tags.http_status(texts), kind) {
            // As in Tempo, 399 is an error.
            (None | Some(100..=398), _) | (Some(400..=499), Kind::Server) => {
                (StatusCode::Unset, None)
            }
            _ => (StatusCode::Error, http_message(tags)),
        }
    };
    let message = texts.get(message.unwrap_or_default());
    Status { code, message }
}
