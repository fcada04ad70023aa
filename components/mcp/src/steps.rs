//! The results of the tools that read a trace in steps. Their `notes` say what is left out, and which call returns it.
//!
//! A note has numbers and fixed words only, never text of a span.

use bytes::Bytes;
use serde_json::Value;

use crate::limits::{NOTES_BYTES, SMALLEST_PAGE_BYTES, STEP_BYTES};

/// The lists of a summary, each with the member that counts all its candidates.
const SUMMARY_LISTS: [(&str, &str); 5] = [
    ("criticalPath", "criticalPathCount"),
    ("services", "serviceCount"),
    ("slowestSpans", "spanCount"),
    ("errorSpans", "errorCount"),
    ("models", "modelCount"),
];

#[derive(Clone, Copy)]
pub enum Step {
    Summary,
    Children,
    Details,
    Attribute,
}

/// The bytes of an answer of the API that leave room for the notes.
pub fn page_bytes(max_result_bytes: usize) -> usize {
    let limit = match max_result_bytes {
        0 => STEP_BYTES,
        limit => limit.min(STEP_BYTES),
    };
    limit.saturating_sub(NOTES_BYTES).max(SMALLEST_PAGE_BYTES)
}

impl Step {
    /// The API's answer, which is a JSON object with members, and the notes.
    pub fn result(self, body: &[u8], page_bytes: usize) -> Bytes {
        let mut answer: Value = serde_json::from_slice(body).unwrap_or_default();
        let mut text = match self {
            Self::Summary if body.len() > page_bytes => shrink(&mut answer, page_bytes),
            _ => body.trim_ascii_end().to_vec(),
        };
        let notes = self.notes(&answer);
        if !notes.is_empty() {
            text.pop();
            text.extend(format!(r#","notes":{}}}"#, Value::from(notes)).into_bytes());
        }
        text.into()
    }

    fn notes(self, answer: &Value) -> Vec<String> {
        let mut notes = Vec::new();
        let mut note = |applies: bool, text: &str| notes.extend(applies.then(|| text.to_owned()));
        let spans = list(&answer["spans"]);
        match self {
            Self::Summary => {
                for (name, total) in SUMMARY_LISTS {
                    let (shown, total) = (list(&answer[name]).len(), count(&answer[total]));
                    note(shown < total, &format!("{name} has {shown} of {total}."));
                }
                note(
                    count(&answer["errorCount"]) > list(&answer["errorSpans"]).len(),
                    r#"get-span-details with filter "error" lists all errors."#,
                );
                note(
                    count(&answer["llmSpanCount"]) > 0,
                    r#"get-span-details with filter "llm" lists the calls of models."#,
                );
                note(
                    answer.is_object(),
                    "Attributes and events are left out: pass refs to get-span-details. get-span-children walks the tree.",
                );
            }
            Self::Children => {
                note(
                    !list(&answer["groups"]).is_empty(),
                    "The spans of groups are not listed. For those of one, repeat the call with its group.",
                );
                note(
                    spans.iter().any(|span| count(&span["childCount"]) > 0),
                    "Deeper spans are left out: pass a span's ref as parent.",
                );
                note(
                    spans.iter().any(|span| span["missing"] == true),
                    "An entry with missing: true stands for a parent that is not in the trace.",
                );
                note(
                    !spans.is_empty(),
                    "Attributes and events are left out: pass refs to get-span-details.",
                );
            }
            Self::Details => {
                note(
                    spans.iter().any(has_cut_value),
                    "An attribute with a size has that many bytes, and only its start is shown. get-span-attribute returns the rest.",
                );
                note(
                    (spans.iter()).any(|span| {
                        count(&span["nameSize"]) + count(&span["statusMessageSize"]) > 0
                    }),
                    "A name or status message with a size is cut. get-span-attribute returns the keys span:name and span:statusMessage.",
                );
                note(
                    spans.iter().any(|span| span["omitted"].is_object()),
                    "omitted counts what did not fit. Select attributes with keys, or read one with get-span-attribute.",
                );
            }
            Self::Attribute => {
                let (next, size) = (count(&answer["nextOffset"]), count(&answer["size"]));
                let text = format!(
                    "This part ends at byte {next} of {size}. For the next, repeat the call with offset {next}."
                );
                note(next > 0, &text);
            }
        }
        note(
            answer["nextCursor"].is_string(),
            "More spans follow: repeat the call with nextCursor as cursor.",
        );
        note(
            answer["changed"] == true,
            "The trace has changed since the first page. Start again to see all new spans.",
        );
        notes
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn count(value: &Value) -> usize {
    value.as_u64().unwrap_or(0) as usize
}

fn has_cut_value(span: &Value) -> bool {
    let owners = [span, &span["resource"], &span["scope"]].into_iter();
    let owners = owners.chain(list(&span["events"]));
    (owners.chain(list(&span["links"])))
        .flat_map(|owner| list(&owner["attributes"]))
        .any(|attribute| attribute["size"].is_number())
}

/// Takes entries off the summary's largest list until it fits.
fn shrink(summary: &mut Value, max_bytes: usize) -> Vec<u8> {
    let bytes = |value: &Value| value.to_string().len();
    let mut sizes = SUMMARY_LISTS.map(|(name, _)| (bytes(&summary[name]), name));
    let mut total = bytes(summary);
    while total > max_bytes {
        sizes.sort_unstable();
        let [.., (size, name)] = &mut sizes;
        let entries = summary.get_mut(*name).and_then(Value::as_array_mut);
        let Some(entry) = entries.and_then(Vec::pop) else {
            break;
        };
        let freed = bytes(&entry);
        *size -= freed;
        total -= freed;
    }
    summary.to_string().into_bytes()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_summary_with_long_names_is_cut_and_says_so() {
        let rows = vec![json!({"name": "\u{1}".repeat(256), "service": "\"".repeat(256)}); 10];
        let mut summary = json!({});
        for (name, total) in SUMMARY_LISTS {
            summary[name] = rows.clone().into();
            summary[total] = 10.into();
        }
        let text = Step::Summary.result(summary.to_string().as_bytes(), page_bytes(0));
        assert!(text.len() <= STEP_BYTES);
        let result: Value = serde_json::from_slice(&text).unwrap();
        for (name, _) in SUMMARY_LISTS {
            let shown = list(&result[name]).len();
            let note = json!(format!("{name} has {shown} of 10."));
            assert!(shown >= 2 && list(&result["notes"]).contains(&note));
        }
    }
}
