//! What a failed span says about its error. The manual's `concepts/definitions.md` has the rules.

use crate::keys::{
    DATABASE_STATUS, ERROR_MESSAGE, ERROR_TYPE, EXCEPTION_EVENT, HTTP_STATUS,
    OPENTRACING_ERROR_EVENT, RPC_STATUS,
};

/// The value of `error.type` for an error that the instrumentation does not know.
const UNKNOWN_TYPE: &str = "_OTHER";

/// Each part is empty if the span lacks it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpanError {
    /// Such as `TimeoutError`.
    pub type_name: String,
    /// The status code of RPC, a database or HTTP.
    pub code: String,
    pub message: String,
}

impl SpanError {
    /// Reads the error of a failed span. `span`, and each of the `events` in their order, return an attribute as text.
    pub fn of<Event: Fn(&str) -> Option<String>>(
        status_message: &str,
        span: impl Fn(&str) -> Option<String>,
        events: &[Event],
    ) -> Self {
        let first = |keys: &[&str]| {
            let mut values = keys.iter().filter_map(|key| span(key));
            values.find(|value| !value.is_empty()).unwrap_or_default()
        };
        let mut code = first(&[&RPC_STATUS[..], &DATABASE_STATUS, &HTTP_STATUS].concat());
        let [type_name, mut message] = fatal_event(status_message, events).unwrap_or_else(|| {
            let mut type_name = first(&ERROR_TYPE);
            let is_number = type_name.bytes().all(|byte| byte.is_ascii_digit());
            if is_number && code.is_empty() {
                code.clone_from(&type_name);
            }
            if is_number || type_name == UNKNOWN_TYPE {
                type_name.clear();
            }
            [type_name, first(&ERROR_MESSAGE)]
        });
        if message.is_empty() {
            message = status_message.to_owned();
        }
        Self {
            type_name,
            code,
            message,
        }
    }
}

/// Returns the type and the message of the event that ended the span.
fn fatal_event(
    status_message: &str,
    events: &[impl Fn(&str) -> Option<String>],
) -> Option<[String; 2]> {
    let read = |keys: [&str; 2]| -> Vec<[String; 2]> {
        (events.iter())
            .map(|event| keys.map(|key| event(key).unwrap_or_default()))
            .collect()
    };
    let mut errors = read(EXCEPTION_EVENT);
    errors.retain(|[type_name, message]| !type_name.is_empty() || !message.is_empty());
    if errors.is_empty() {
        errors = read(OPENTRACING_ERROR_EVENT);
        errors.retain(|[type_name, _]| !type_name.is_empty());
    }
    let repeated = errors.iter().find(|[type_name, message]| {
        !message.is_empty() && status_message.contains(message)
            || !type_name.is_empty() && status_message == type_name
    });
    repeated.or(errors.last()).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cases::{ERRORS, Pairs, cases};

    #[test]
    fn each_case_of_the_table_has_its_error() {
        let attributes = |line| move |key: &str| Pairs(line).get(key).map(str::to_owned);
        for case in cases(ERRORS) {
            let events = Vec::from_iter(case.fields("event").map(attributes));
            let expected = SpanError {
                type_name: case.field("type").into(),
                code: case.field("code").into(),
                message: case.field("message").into(),
            };
            let span = attributes(case.field("span"));
            let error = SpanError::of(case.field("status"), span, &events);
            assert_eq!(error, expected, "{}", case.field("case"));
        }
    }
}
