//! JSON text that is charged to the memory budget while it grows.

use std::fmt::Display;
use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use vivace_shards::http::Response;
use vivace_shards::memory::{Charge, Kind, charge};

use crate::answer;
use crate::error::QueryError;
use crate::run::no_memory;

/// Writes the commas itself. Writing to a `Vec` cannot fail, so results are dropped.
pub struct Json {
    text: Vec<u8>,
    charge: Charge,
}

impl Json {
    pub fn new() -> Self {
        Self {
            text: Vec::new(),
            charge: charge(0, Kind::Lookup),
        }
    }

    fn next(&mut self) -> &mut Vec<u8> {
        if !matches!(self.text.last(), None | Some(b'{' | b'[' | b':')) {
            self.text.push(b',');
        }
        &mut self.text
    }

    pub fn object(&mut self) -> &mut Self {
        self.next().push(b'{');
        self
    }

    pub fn end_object(&mut self) -> &mut Self {
        self.text.push(b'}');
        self
    }

    pub fn array(&mut self) -> &mut Self {
        self.next().push(b'[');
        self
    }

    pub fn end_array(&mut self) -> &mut Self {
        self.text.push(b']');
        self
    }

    pub fn list<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T),
    ) -> &mut Self {
        self.array();
        items.into_iter().for_each(|item| write(self, item));
        self.end_array()
    }

    pub fn key(&mut self, name: &str) -> &mut Self {
        self.string(name).text.push(b':');
        self
    }

    pub fn string(&mut self, text: &str) -> &mut Self {
        let _ = serde_json::to_writer(self.next(), text);
        self
    }

    pub fn strings(&mut self, texts: impl IntoIterator<Item = impl AsRef<str>>) -> &mut Self {
        self.list(texts, |json, text| {
            json.string(text.as_ref());
        })
    }

    /// An integer, a boolean or `null`.
    pub fn plain(&mut self, value: impl Display) -> &mut Self {
        let _ = write!(self.next(), "{value}");
        self
    }

    /// A value that needs no escaping, as a string.
    pub fn quoted(&mut self, value: impl Display) -> &mut Self {
        let _ = write!(self.next(), "\"{value}\"");
        self
    }

    /// A number, or the string that protobuf's JSON has for it.
    pub fn double(&mut self, value: f64) -> &mut Self {
        match value {
            f64::INFINITY => self.string("Infinity"),
            f64::NEG_INFINITY => self.string("-Infinity"),
            _ if value.is_nan() => self.string("NaN"),
            _ => {
                let _ = serde_json::to_writer(self.next(), &value);
                self
            }
        }
    }

    pub fn hex(&mut self, bytes: &[u8]) -> &mut Self {
        let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
        let digits = bytes
            .iter()
            .flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]);
        let text = self.next();
        text.push(b'"');
        text.extend(digits);
        text.push(b'"');
        self
    }

    pub fn base64(&mut self, bytes: &[u8]) -> &mut Self {
        self.quoted(STANDARD.encode(bytes))
    }

    /// Charges what has been written, and lets the shard serve others.
    pub async fn settle(&mut self) -> Result<(), QueryError> {
        let bytes = self.text.capacity() as u64;
        if bytes > self.charge.bytes() {
            self.charge.try_resize(bytes).map_err(no_memory)?;
        }
        vivace_shards::breathe().await;
        Ok(())
    }

    pub fn into_text(self) -> String {
        String::from_utf8_lossy(&self.text).into_owned()
    }

    pub fn into_response(self) -> Response {
        answer::json_bytes(self.text, self.charge)
    }
}
