//! A trace of any size, one bounded answer at a time: its summary, the children of a span, spans with their attributes.

use std::io::{self, Write};

use serde::Deserialize;
use serde_json::Value;
use vivace_sort::ColdSort;

use crate::table::{self, Column};
use crate::text::{Screen, clean, count};
use crate::time;

/// Nanoseconds, which the API writes as strings.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(try_from = "String")]
struct Nanos(u64);

impl TryFrom<String> for Nanos {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Self)
    }
}

impl Nanos {
    fn duration(self) -> String {
        time::duration(self.0)
    }

    fn date(self) -> String {
        time::format(self.0, "%F %T%.3f")
    }
}

/// The members of any of the answers.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Answer {
    pub status: String,
    pub message: String,
    pub next_cursor: Option<String>,
    pub changed: bool,
    pub not_found: Vec<String>,
    pub value: String,
    pub next_offset: Option<u64>,
    trace_id: String,
    root_service: String,
    root_span_name: String,
    start_time_unix_nano: Nanos,
    duration_nanos: Nanos,
    span_count: u64,
    error_count: u64,
    service_count: u64,
    model_count: u64,
    critical_path_count: u64,
    max_depth: u64,
    services: Vec<Totals>,
    models: Vec<Totals>,
    critical_path: Vec<Span>,
    slowest_spans: Vec<Span>,
    error_spans: Vec<Span>,
    spans: Vec<Span>,
    groups: Vec<Totals>,
}

/// Of a service, a model, a call of one, or a group of siblings.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Totals {
    group: String,
    service: String,
    name: String,
    model: String,
    span_count: u64,
    error_count: u64,
    duration_nanos: Nanos,
    max_duration_nanos: Nanos,
    self_nanos: Nanos,
    input_tokens: u64,
    output_tokens: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Span {
    span_id: String,
    parent_span_id: String,
    service: String,
    name: String,
    kind: String,
    status: String,
    status_message: String,
    name_size: Option<u64>,
    status_message_size: Option<u64>,
    start_time_unix_nano: Nanos,
    duration_nanos: Nanos,
    self_nanos: Nanos,
    descendant_count: u64,
    descendant_error_count: u64,
    missing: bool,
    llm: Totals,
    attributes: Vec<Attribute>,
    resource: Part,
    events: Vec<Part>,
    links: Vec<Part>,
    omitted: Option<Omitted>,
}

/// A resource, an event or a link.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Part {
    name: String,
    time_unix_nano: Nanos,
    trace_id: String,
    span_id: String,
    attributes: Vec<Attribute>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attribute {
    key: String,
    value: Value,
    /// Of a value that is cut.
    size: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Omitted {
    attributes: u64,
    events: u64,
    links: u64,
}

pub fn write_summary(answer: &Answer, screen: Screen, out: &mut dyn Write) -> io::Result<()> {
    let root = format!("{}: {}", answer.root_service, answer.root_span_name);
    writeln!(out, "Trace {}", clean(&answer.trace_id))?;
    writeln!(out, "{}", screen.line(&clean(&root)))?;
    let (start, duration) = (answer.start_time_unix_nano, answer.duration_nanos);
    writeln!(out, "{} UTC, {}", start.date(), duration.duration())?;
    writeln!(
        out,
        "{}, {}, {}, depth {}",
        count(answer.span_count, "span"),
        count(answer.service_count, "service"),
        count(answer.error_count, "error"),
        answer.max_depth
    )?;
    if write_title("Services", answer.services.len(), answer.service_count, out)? {
        let columns = [
            Column::Text("SERVICE"),
            Column::Number("SPANS"),
            Column::Number("ERRORS"),
            Column::Number("SELF"),
        ];
        let rows = answer.services.iter().map(|one| {
            vec![
                one.service.clone(),
                one.span_count.to_string(),
                one.error_count.to_string(),
                one.self_nanos.duration(),
            ]
        });
        table::write(&columns, rows, screen, out)?;
    }
    if write_title("Models", answer.models.len(), answer.model_count, out)? {
        let columns = [
            Column::Text("MODEL"),
            Column::Number("SPANS"),
            Column::Number("INPUT TOKENS"),
            Column::Number("OUTPUT TOKENS"),
        ];
        let rows = answer.models.iter().map(|one| {
            vec![
                one.model.clone(),
                one.span_count.to_string(),
                one.input_tokens.to_string(),
                one.output_tokens.to_string(),
            ]
        });
        table::write(&columns, rows, screen, out)?;
    }
    for (title, spans, total) in [
        ("Errors", &answer.error_spans, answer.error_count),
        (
            "Critical path",
            &answer.critical_path,
            answer.critical_path_count,
        ),
        ("Slowest spans", &answer.slowest_spans, answer.span_count),
    ] {
        if write_title(title, spans.len(), total, out)? {
            write_rows(spans, false, screen, out)?;
        }
    }
    Ok(())
}

/// False for an empty list, which has no title.
fn write_title(title: &str, shown: usize, total: u64, out: &mut dyn Write) -> io::Result<bool> {
    if shown > 0 {
        writeln!(out, "\n{title} ({shown} of {total})")?;
    }
    Ok(shown > 0)
}

fn write_rows(
    spans: &[Span],
    has_models: bool,
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    let columns = [
        Column::Whole("SPAN ID"),
        Column::Text("SPAN"),
        Column::Number("DURATION"),
        Column::Number("SELF"),
        Column::Number("BELOW"),
        Column::Number("FAILED"),
        Column::Text("MODEL"),
        Column::Number("INPUT"),
        Column::Number("OUTPUT"),
    ];
    let columns = &columns[..columns.len() - if has_models { 0 } else { 3 }];
    let rows = spans.iter().map(|span| {
        let mark = if span.status == "error" { "! " } else { "" };
        let mut row = vec![
            span.span_id.clone(),
            match span.missing {
                true => "? missing parent".to_owned(),
                false => format!("{mark}{}: {}", span.service, span.name),
            },
            span.duration_nanos.duration(),
            span.self_nanos.duration(),
            span.descendant_count.to_string(),
            span.descendant_error_count.to_string(),
            span.llm.model.clone(),
            span.llm.input_tokens.to_string(),
            span.llm.output_tokens.to_string(),
        ];
        row.truncate(columns.len());
        row
    });
    table::write(columns, rows, screen, out)
}

/// A line for each span, and one for each group of folded siblings.
pub fn write_list(
    answer: &Answer,
    has_models: bool,
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    if !answer.spans.is_empty() {
        write_rows(&answer.spans, has_models, screen, out)?;
    }
    if answer.groups.is_empty() {
        return Ok(());
    }
    if !answer.spans.is_empty() {
        writeln!(out)?;
    }
    let columns = [
        Column::Whole("GROUP"),
        Column::Text("SPAN"),
        Column::Number("SPANS"),
        Column::Number("ERRORS"),
        Column::Number("TOTAL"),
        Column::Number("MAX"),
    ];
    let rows = answer.groups.iter().map(|one| {
        vec![
            one.group.clone(),
            format!("{}: {}", one.service, one.name),
            one.span_count.to_string(),
            one.error_count.to_string(),
            one.duration_nanos.duration(),
            one.max_duration_nanos.duration(),
        ]
    });
    table::write(&columns, rows, screen, out)
}

/// Never cut to the screen. The further lines of a value are indented, so none passes for an attribute.
pub fn write_details(answer: &Answer, out: &mut dyn Write) -> io::Result<()> {
    for span in &answer.spans {
        let title = format!("{} {}: {}", span.span_id, span.service, span.name);
        writeln!(out, "{}", clean(&title))?;
        for detail in details(span) {
            for (number, line) in detail.lines().enumerate() {
                let indent = if number == 0 { "  " } else { "      " };
                writeln!(out, "{indent}{}", clean(&line.replace('\t', "    ")))?;
            }
        }
    }
    Ok(())
}

fn details(span: &Span) -> Vec<String> {
    let start = span.start_time_unix_nano;
    let duration = span.duration_nanos.duration();
    let mut lines = vec![format!("{}, {} UTC, {duration}", span.kind, start.date())];
    if !span.parent_span_id.is_empty() {
        lines.push(format!("parent {}", span.parent_span_id));
    }
    let status = format!("status: {} {}", span.status, span.status_message);
    lines.push(status.trim_end().to_owned());
    for (key, size) in [
        ("name", span.name_size),
        ("statusMessage", span.status_message_size),
    ] {
        lines
            .extend(size.map(|size| format!("({size} bytes; --attribute span:{key} prints them)")));
    }
    lines.extend(assignments("span.", &span.attributes));
    lines.extend(assignments("resource.", &span.resource.attributes));
    for (number, event) in span.events.iter().enumerate() {
        let after = time::duration(event.time_unix_nano.0.saturating_sub(start.0));
        lines.push(format!("event:{number} after {after}: {}", event.name));
        lines.extend(assignments("  ", &event.attributes));
    }
    for (number, link) in span.links.iter().enumerate() {
        let (trace, span) = (&link.trace_id, &link.span_id);
        lines.push(format!("link:{number} to trace {trace}, span {span}"));
        lines.extend(assignments("  ", &link.attributes));
    }
    lines.extend(span.omitted.as_ref().map(|omitted| {
        format!(
            "({}, {} and {} left out; --key selects attributes)",
            count(omitted.attributes, "attribute"),
            count(omitted.events, "event"),
            count(omitted.links, "link")
        )
    }));
    lines
}

fn assignments(prefix: &str, attributes: &[Attribute]) -> Vec<String> {
    let line = |one: &Attribute| {
        let rest = one
            .size
            .map(|size| format!("… ({size} bytes; --attribute prints them)"));
        let (value, rest) = (plain(&one.value), rest.unwrap_or_default());
        format!("{prefix}{} = {value}{rest}", one.key)
    };
    let mut lines: Vec<_> = attributes.iter().map(line).collect();
    lines.cold_sort();
    lines
}

/// An `AnyValue` of OTLP/JSON.
fn plain(any: &Value) -> String {
    let Some((kind, value)) = any.as_object().and_then(|members| members.iter().next()) else {
        return "nil".to_owned();
    };
    let items = value["values"].as_array().into_iter().flatten();
    match (kind.as_str(), value) {
        ("arrayValue", _) => format!("[{}]", Vec::from_iter(items.map(plain)).join(", ")),
        ("kvlistValue", _) => {
            let pairs = items.map(|pair| {
                let key = pair["key"].as_str().unwrap_or_default();
                format!("{key}={}", plain(&pair["value"]))
            });
            format!("{{{}}}", Vec::from_iter(pairs).join(" "))
        }
        (_, Value::String(text)) => text.clone(),
        (_, other) => other.to_string(),
    }
}

/// A part of one value. Of the control characters, line feeds and tabs stay.
pub fn write_value(answer: &Answer, out: &mut dyn Write) -> io::Result<()> {
    const KEPT: [char; 2] = ['\n', '\t'];
    for piece in answer.value.split_inclusive(KEPT) {
        let text = piece.trim_end_matches(KEPT);
        write!(out, "{}{}", clean(text), &piece[text.len()..])?;
    }
    match answer.next_offset {
        Some(_) => Ok(()),
        None => writeln!(out),
    }
}

impl Answer {
    pub fn has_groups(&self) -> bool {
        !self.groups.is_empty()
    }

    pub fn is_empty(&self) -> bool {
        self.spans.is_empty() && self.groups.is_empty()
    }
}
