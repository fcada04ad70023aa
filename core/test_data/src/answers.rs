//! Requests with Tempo's recorded answers, and the comparison of another server's response with them.

use std::fmt::Debug;
use std::io;

use serde::Deserialize;
use serde_json::Value;

use crate::response::QueryResponse;

/// A GET request, and what Tempo answered.
#[derive(Deserialize)]
pub struct RecordedAnswer {
    /// The kind of request and a number, such as `search-0036`.
    pub id: String,
    /// The path of the request.
    pub path: String,
    params: Vec<(String, Value)>,
    status: u16,
    /// None if only the status counts.
    body: Option<QueryResponse>,
}

/// Reads a file of [`conformance`](crate::conformance). Each correction replaces its first text with its second.
pub fn recorded_answers(
    file: &str,
    corrections: &[(&str, &str)],
) -> io::Result<Vec<RecordedAnswer>> {
    let mut text = std::fs::read_to_string(crate::conformance().join(file))?;
    for (recorded, corrected) in corrections {
        text = text.replace(recorded, corrected);
    }
    // The last member of an error is its message, which is not compared.
    let parse = |line: &str| match line.split_once(r#", "body": ""#) {
        Some((members, _message)) => serde_json::from_str(&format!("{members}}}")),
        None => serde_json::from_str(line),
    };
    text.lines().map(|line| Ok(parse(line)?)).collect()
}

impl RecordedAnswer {
    /// The names and values of the query parameters, without percent-encoding.
    pub fn params(&self) -> impl Iterator<Item = (&str, String)> {
        self.params.iter().map(|(name, value)| match value {
            Value::String(text) => (name.as_str(), text.clone()),
            number => (name.as_str(), number.to_string()),
        })
    }

    /// Describes the first difference of a response from the recorded one. Returns None if both mean the same.
    pub fn difference(&self, status: u16, body: &str) -> Option<String> {
        if status != self.status {
            return Some(format!(
                "expected status {}, got {status}: {body:.200}",
                self.status
            ));
        }
        let expected = self.body.as_ref()?;
        let got: QueryResponse = match serde_json::from_str(body) {
            Ok(response) => response,
            Err(error) => return Some(format!("malformed response: {error}")),
        };
        first_difference("traces", &expected.traces.0, &got.traces.0)
            .or_else(|| first_difference("samples", &expected.samples(), &got.samples()))
            .or_else(|| first_difference("tags", &expected.tag_names.0, &got.tag_names.0))
            .or_else(|| first_difference("scopes", &expected.tag_scopes(), &got.tag_scopes()))
            .or_else(|| first_difference("values", &expected.tag_values.0, &got.tag_values.0))
            .or_else(|| first_difference("spans", &expected.spans(), &got.spans()))
    }
}

fn first_difference<T: PartialEq + Debug>(what: &str, expected: &[T], got: &[T]) -> Option<String> {
    let index = (0..=expected.len()).find(|&index| expected.get(index) != got.get(index))?;
    let [first_expected, first_got] =
        [expected, got].map(|items| format!("{:?}", items.get(index)));
    Some(format!(
        "expected {} {what}, got {}; number {index} should be {first_expected:.1500}, but is {first_got:.1500}",
        expected.len(),
        got.len()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(body: &str) -> RecordedAnswer {
        let line =
            format!(r#"{{"id": "", "path": "", "params": [], "status": 200, "body": {body}}}"#);
        serde_json::from_str(&line).unwrap()
    }

    /// A misspelt member of `QueryResponse` would be empty on both sides, and never differ.
    #[test]
    fn a_change_of_any_compared_member_is_a_difference() {
        let spans = r#"[{"resource": {"attributes": @}, "scopeSpans": [{"scope": {"name": "1", "version": "1", "attributes": @},
            "spans": [{"traceId": "1", "spanId": "1", "parentSpanId": "1", "name": "1", "kind": "1", "startTimeUnixNano": "1",
            "endTimeUnixNano": "1", "attributes": @, "status": {"code": "1", "message": "1"}, "traceState": "1",
            "droppedAttributesCount": 1, "events": [{"timeUnixNano": "1", "name": "1", "attributes": @}],
            "links": [{"traceId": "1", "spanId": "1", "attributes": @}]}]}]}]"#;
        let attributes = r#"[{"key": "1", "value": {"arrayValue": {"values": [{"stringValue": "1"}, {"intValue": "1"},
            {"doubleValue": 1}, {"boolValue": true}, {"bytesValue": "1"}, {"kvlistValue": {"values": [{"key": "1"}]}}]}}}]"#;
        let body = r#"{"traces": [{"traceID": "1", "rootServiceName": "1", "rootTraceName": "1", "startTimeUnixNano": "1",
            "durationMs": 1, "serviceStats": {"1": {"spanCount": 1, "errorCount": 1}}, "spanSets": [{"attributes": @, "matched": 1,
            "spans": [{"spanID": "1", "name": "1", "startTimeUnixNano": "1", "durationNanos": "1", "attributes": @}]}]}],
            "series": [{"labels": @, "samples": [{"timestampMs": "1", "value": 5.00001}]}, {"value": 1}], "tagNames": ["1"],
            "scopes": [{"name": "1", "tags": ["1"]}], "tagValues": ["1", {"type": "1", "value": "1"}],
            "batches": %, "trace": {"resourceSpans": %}}"#;
        let body = body.replace('%', spans).replace('@', attributes);
        let recorded = answer(&body);
        assert_eq!(recorded.difference(200, &body), None);
        assert!(recorded.difference(500, &body).is_some());
        assert!(recorded.difference(200, &body[1..]).is_some());
        for (old, new) in [("1", "2"), ("true", "false")] {
            for (at, _) in body.match_indices(old) {
                let changed = format!("{}{new}{}", &body[..at], &body[at + old.len()..]);
                assert!(recorded.difference(200, &changed).is_some(), "{changed}");
            }
        }
    }

    #[test]
    fn order_zeros_and_rounding_are_no_difference_but_an_extra_item_is() {
        let recorded = answer(r#"{"tagNames": ["a", "b"], "series": [{"value": 3}]}"#);
        let same = r#"{"tagNames": ["b", "a"], "series": [{"value": 0}, {"value": 3.0000001}]}"#;
        assert_eq!(recorded.difference(200, same), None);
        let longer = same.replace(r#""a""#, r#""a", "c""#);
        assert!(recorded.difference(200, &longer).is_some());
    }
}
