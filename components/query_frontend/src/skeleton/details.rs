//! The attributes, events and links of a span, in the shapes of OTLP/JSON, within a number of bytes.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use vivace_model::{AttributesView, EventView, LinkView, SpanView, ValueView};
use vivace_skeleton::limits::TEXT_BYTES;
use vivace_skeleton::{Row, prefix};

use super::json::Json;
use crate::params::skeleton::Details;

/// Values are cut down to so many bytes before anything is omitted.
pub(super) const SHORTEST_VALUE_BYTES: usize = 64;

/// For what follows the last attribute, event or link of a span that has had to omit some.
const CLOSING_BYTES: usize = 256;

/// Writes the members of a span, with values of at most `value_bytes`. False: something is omitted, so that the JSON ends by `end`.
pub(super) fn write(
    json: &mut Json,
    row: &Row<'_>,
    span: SpanView<'_>,
    details: &Details,
    value_bytes: usize,
    end: usize,
) -> bool {
    let mut writer = Writer {
        json,
        details,
        value_bytes,
        text_bytes: value_bytes.min(end).max(TEXT_BYTES),
        end: end.saturating_sub(CLOSING_BYTES),
        is_full: false,
    };
    writer.span(row, span);
    !writer.is_full && writer.json.len() < end
}

/// The text that cuts and byte ranges of a value refer to, and whether it is JSON.
pub(super) fn text_of(value: ValueView<'_>) -> (Cow<'_, str>, bool) {
    if let ValueView::String(text) = value {
        return (text.into(), false);
    }
    let mut json = Json::default();
    write_value(&mut json, None, value);
    (json.as_str().to_owned().into(), true)
}

/// Recurses as deep as the value, which its batch bounds.
fn write_value(json: &mut Json, name: Option<&str>, value: ValueView<'_>) {
    json.begin_object(name);
    match value {
        ValueView::Empty => {}
        ValueView::String(text) => json.text("stringValue", text),
        ValueView::Bool(value) => json.number("boolValue", value),
        ValueView::Int(value) => json.plain("intValue", value),
        ValueView::Double(value) => match serde_json::Number::from_f64(value) {
            Some(number) => json.number("doubleValue", number),
            None if value.is_nan() => json.plain("doubleValue", "NaN"),
            None if value > 0.0 => json.plain("doubleValue", "Infinity"),
            None => json.plain("doubleValue", "-Infinity"),
        },
        ValueView::Bytes(bytes) => json.plain("bytesValue", STANDARD.encode(bytes)),
        ValueView::Array(list) => {
            json.begin_object(Some("arrayValue"));
            json.begin_list("values");
            list.for_each(|element| write_value(json, None, element));
            json.end_list();
            json.end_object();
        }
        ValueView::KvList(list) => {
            json.begin_object(Some("kvlistValue"));
            json.begin_list("values");
            for (key, element) in list {
                json.begin_object(None);
                json.text("key", key);
                write_value(json, Some("value"), element);
                json.end_object();
            }
            json.end_list();
            json.end_object();
        }
    }
    json.end_object();
}

/// `*` stands for any characters.
fn matches(pattern: &str, key: &str) -> bool {
    let Some((first, others)) = pattern.split_once('*') else {
        return pattern == key;
    };
    let (middle, last) = others.rsplit_once('*').unwrap_or(("", others));
    let rest = key
        .strip_prefix(first)
        .and_then(|rest| rest.strip_suffix(last));
    let Some(mut rest) = rest else { return false };
    for part in middle.split('*') {
        match rest.split_once(part) {
            Some((_, after)) => rest = after,
            None => return false,
        }
    }
    true
}

struct Writer<'w> {
    json: &'w mut Json,
    details: &'w Details,
    value_bytes: usize,
    /// Of names and other texts that are no attributes.
    text_bytes: usize,
    end: usize,
    /// Something has been omitted, and so is all that follows.
    is_full: bool,
}

impl Writer<'_> {
    fn span(&mut self, row: &Row<'_>, span: SpanView<'_>) {
        let name = prefix(span.name(), self.text_bytes);
        self.json.row(&Row {
            name,
            ..row.clone()
        });
        if name.len() < span.name().len() {
            self.json.number("nameSize", span.name().len());
        }
        self.text("statusMessage", span.status_message());
        self.text("traceState", span.trace_state());
        self.json
            .count("droppedAttributesCount", span.dropped_attributes_count());
        self.json
            .count("droppedEventsCount", span.dropped_events_count());
        self.json
            .count("droppedLinksCount", span.dropped_links_count());
        self.json.begin_object(Some("scope"));
        self.text("name", span.scope().name());
        self.text("version", span.scope().version());
        let mut attributes = self.attributes(span.scope().attributes());
        self.json.end_object();
        self.json.begin_object(Some("resource"));
        attributes += self.attributes(span.resource().attributes());
        self.json.end_object();
        attributes += self.attributes(span.attributes());
        let events = self.list("events", span.events(), Self::event);
        let links = self.list("links", span.links(), Self::link);
        if self.is_full {
            self.json.begin_object(Some("omitted"));
            self.json.number("attributes", attributes);
            self.json.number("events", events);
            self.json.number("links", links);
            self.json.end_object();
        }
    }

    /// Left out if it is empty. If it is cut, a second member has its size.
    fn text(&mut self, name: &str, text: &str) {
        let cut = prefix(text, self.text_bytes);
        if !text.is_empty() {
            self.json.text(name, cut);
        }
        if cut.len() < text.len() {
            self.json.number(&format!("{name}Size"), text.len());
        }
    }

    /// Writes objects while they fit. Returns how many are omitted.
    fn list<T>(
        &mut self,
        name: &str,
        all: impl Iterator<Item = T>,
        members: impl Fn(&mut Self, T),
    ) -> usize {
        let mut omitted = 0;
        self.json.begin_list(name);
        for one in all {
            if !self.is_full {
                let before = self.json.len();
                self.json.begin_object(None);
                members(self, one);
                self.json.end_object();
                self.is_full |= self.json.len() > self.end;
                if self.is_full {
                    self.json.truncate(before);
                }
            }
            omitted += usize::from(self.is_full);
        }
        self.json.end_list();
        omitted
    }

    fn attributes(&mut self, all: AttributesView<'_>) -> usize {
        let details = self.details;
        let wanted = all.filter(|(key, _)| {
            details.keys.is_empty() || details.keys.iter().any(|pattern| matches(pattern, key))
        });
        self.list("attributes", wanted, |this, (key, value)| {
            this.attribute(key, value)
        })
    }

    fn attribute(&mut self, key: &str, value: ValueView<'_>) {
        self.json.text("key", key);
        if let ValueView::Empty | ValueView::Bool(_) | ValueView::Int(_) | ValueView::Double(_) =
            value
        {
            return write_value(self.json, Some("value"), value);
        }
        let (text, is_json) = text_of(value);
        let cut = prefix(&text, self.value_bytes);
        if self.json.len() + cut.len() > self.end {
            self.is_full = true;
        } else if cut.len() < text.len() {
            write_value(self.json, Some("value"), ValueView::String(cut));
            self.json.number("size", text.len());
            if is_json {
                self.json.plain("encoding", "json");
            }
        } else if is_json {
            self.json.raw(Some("value"), &text);
        } else {
            write_value(self.json, Some("value"), ValueView::String(&text));
        }
    }

    fn event(&mut self, event: EventView<'_>) {
        self.json.plain("timeUnixNano", event.time_unix_nano());
        self.text("name", event.name());
        self.json
            .count("droppedAttributesCount", event.dropped_attributes_count());
        self.attributes(event.attributes());
    }

    fn link(&mut self, link: LinkView<'_>) {
        for (name, id) in [("traceId", link.trace_id()), ("spanId", link.span_id())] {
            let digits = id.iter().flat_map(|byte| [byte >> 4, byte & 15]);
            let digits = digits.filter_map(|digit| char::from_digit(digit.into(), 16));
            self.json.plain(name, digits.collect::<String>());
        }
        self.text("traceState", link.trace_state());
        self.json
            .count("droppedAttributesCount", link.dropped_attributes_count());
        self.attributes(link.attributes());
    }
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn a_star_stands_for_any_characters() {
        for pattern in ["a.b.c", "*", "a.*", "*.c", "a*c", "a*b*c", "**", "a.b.c*"] {
            assert!(matches(pattern, "a.b.c"), "{pattern}");
        }
        for pattern in ["a.b", "b*", "*b", "a.b*b.c", "a*c*b*", "a*x*c"] {
            assert!(!matches(pattern, "a.b.c"), "{pattern}");
        }
    }
}
