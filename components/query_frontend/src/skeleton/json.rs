//! JSON that is written in order and can be taken back, so that an answer ends where its bytes do.

use std::fmt::Display;
use std::io::Write as _;

use vivace_shards::http::Response;
use vivace_shards::memory::{Charge, Kind, OverBudget, charge};
use vivace_skeleton::{Row, SpanRef};

use crate::answer;

const KINDS: [&str; 6] = [
    "unspecified",
    "internal",
    "server",
    "client",
    "producer",
    "consumer",
];
const STATUSES: [&str; 3] = ["unset", "ok", "error"];

/// Names of members need no escaping. Writing to a `Vec` cannot fail.
pub(super) struct Json {
    bytes: Vec<u8>,
    memory: Charge,
}

impl Default for Json {
    fn default() -> Self {
        Self {
            bytes: Vec::new(),
            memory: charge(0, Kind::Lookup),
        }
    }
}

impl Json {
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Takes back what was written since it had this length.
    pub fn truncate(&mut self, len: usize) {
        self.bytes.truncate(len);
    }

    pub fn as_str(&self) -> &str {
        str::from_utf8(&self.bytes).unwrap_or_default()
    }

    /// Charges what was written so far.
    pub fn charge(&mut self) -> Result<(), OverBudget> {
        self.memory.try_resize(self.bytes.capacity() as u64)
    }

    pub fn into_response(mut self) -> Result<Response, OverBudget> {
        self.charge()?;
        Ok(answer::json_bytes(self.bytes, self.memory))
    }

    /// Begins a member, or without a name an element.
    fn begin(&mut self, name: Option<&str>) {
        if !matches!(self.bytes.last(), None | Some(b'{' | b'[')) {
            self.bytes.push(b',');
        }
        if let Some(name) = name {
            let _ = write!(self.bytes, "\"{name}\":");
        }
    }

    pub fn begin_object(&mut self, name: Option<&str>) {
        self.begin(name);
        self.bytes.push(b'{');
    }

    pub fn end_object(&mut self) {
        self.bytes.push(b'}');
    }

    pub fn begin_list(&mut self, name: &str) {
        self.begin(Some(name));
        self.bytes.push(b'[');
    }

    pub fn end_list(&mut self) {
        self.bytes.push(b']');
    }

    /// A value that is JSON already.
    pub fn raw(&mut self, name: Option<&str>, json: &str) {
        self.begin(name);
        self.bytes.extend_from_slice(json.as_bytes());
    }

    /// Or a boolean.
    pub fn number(&mut self, name: &str, value: impl Display) {
        self.begin(Some(name));
        let _ = write!(self.bytes, "{value}");
    }

    /// A count that is left out if it is 0.
    pub fn count(&mut self, name: &str, value: u32) {
        if value != 0 {
            self.number(name, value);
        }
    }

    /// A string that needs no escaping.
    pub fn plain(&mut self, name: &str, value: impl Display) {
        self.number(name, format_args!("\"{value}\""));
    }

    pub fn hex(&mut self, name: &str, value: u64) {
        self.plain(name, format_args!("{value:016x}"));
    }

    pub fn text(&mut self, name: &str, value: &str) {
        self.begin(Some(name));
        let _ = serde_json::to_writer(&mut self.bytes, value);
    }

    /// The members of a row.
    pub fn row(&mut self, row: &Row<'_>) {
        self.plain("ref", row.key.map_or(SpanRef::Id(row.id), SpanRef::Key));
        self.hex("spanId", row.id);
        if row.parent_id != 0 {
            self.hex("parentSpanId", row.parent_id);
        }
        self.text("service", row.service);
        self.text("name", row.name);
        self.plain(
            "kind",
            KINDS.get(usize::from(row.kind)).unwrap_or(&KINDS[0]),
        );
        self.plain("startTimeUnixNano", row.start);
        self.plain("durationNanos", row.duration);
        self.plain("selfNanos", row.self_time);
        self.plain(
            "status",
            STATUSES
                .get(usize::from(row.status))
                .unwrap_or(&STATUSES[0]),
        );
        self.number("childCount", row.children);
        self.number("descendantCount", row.descendants);
        self.number("descendantErrorCount", row.failed_descendants);
        if row.key.is_none() {
            self.number("missing", true);
        }
        if row.is_cycle {
            self.number("cycle", true);
        }
        if let Some(usage) = row.usage {
            self.begin_object(Some("llm"));
            self.text("model", usage.model);
            self.number("inputTokens", usage.input_tokens);
            self.number("outputTokens", usage.output_tokens);
            self.end_object();
        }
    }

    /// A row as an element.
    pub fn row_object(&mut self, row: &Row<'_>) {
        self.begin_object(None);
        self.row(row);
        self.end_object();
    }
}
