//! Attributes and their values, from the wire into the builder.

use vivace_model::limits::MAX_VALUE_DEPTH;
use vivace_model::{ListMark, Owner, SpanBatchBuilder, StringId, Value, ValueType};

use super::forced::WriteAttributes;
use super::key_limits::KeyLimits;
use super::repeats::{Probe, RepeatedAttributes};
use super::truncate::truncate;
use super::wire::{Reader, Result};

/// Keys and values cut to `max_attribute_bytes`, by the owner of the attribute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Truncated {
    pub resource: u64,
    pub scope: u64,
    pub span: u64,
    pub event: u64,
    pub link: u64,
}

impl Truncated {
    pub fn total(&self) -> u64 {
        self.by_scope().iter().map(|scope| scope.1).sum()
    }

    /// Counts by the label values of `tempo_distributor_attributes_truncated_total`.
    pub fn by_scope(&self) -> [(&'static str, u64); 5] {
        [
            ("resource", self.resource),
            ("scope", self.scope),
            ("span", self.span),
            ("event", self.event),
            ("link", self.link),
        ]
    }

    fn of(&mut self, owner: Owner) -> &mut u64 {
        match owner {
            Owner::Resource => &mut self.resource,
            Owner::Scope => &mut self.scope,
            Owner::Span => &mut self.span,
            Owner::Event => &mut self.event,
            Owner::Link => &mut self.link,
        }
    }
}

/// What was changed about attributes and texts.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) truncated: Truncated,
    pub(super) repaired_utf8: u64,
    pub(super) unreadable_values: u64,
}

/// Takes what is scanned.
pub(super) struct Sink {
    pub(super) builder: SpanBatchBuilder,
    /// The largest number: any size.
    pub(super) max_attribute_bytes: usize,
    pub(super) key_limits: KeyLimits,
    /// No limit cuts a value of this size, whatever its key.
    pub(super) uncut_value_bytes: usize,
    /// A buffer for the two ends of a truncated stack trace.
    pub(super) joined_ends: Vec<u8>,
    pub(super) truncated_keys: Vec<String>,
    pub(super) counts: Counts,
    /// A span had an id or its start behind an attribute, where `Layout` looks only when it is told to.
    pub(super) is_reordered: bool,
    /// What every resource gets.
    pub(super) forced: Option<WriteAttributes>,
    pub(super) repeated: RepeatedAttributes,
}

/// An AnyValue as far as it has been read. It is a oneof, so that the last field wins; equal lists are merged.
enum Any<'a> {
    Empty,
    /// Of a kind that this version of OTLP does not have, or nested too deeply: stored as an empty value, and counted.
    Unreadable,
    String(&'a [u8]),
    Bytes(&'a [u8]),
    Scalar(Value),
    List(ValueType, ListMark),
}

/// A KeyValue as every encoder writes it: key, then value, each once and shorter than 128 bytes, the value with one
/// field that is no list. None for any other: `key_value` takes those, and also these, with more work.
#[inline(always)]
fn plain(bytes: &[u8]) -> Option<(&[u8], Any<'_>)> {
    let [0x0a, key_len @ 0..0x80, rest @ ..] = bytes else {
        return None;
    };
    let (key, rest) = rest.split_at_checked(usize::from(*key_len))?;
    let [0x12, value_len @ 0..0x80, rest @ ..] = rest else {
        return None;
    };
    if rest.len() != usize::from(*value_len) {
        return None;
    }
    let value = match rest {
        [0x0a, len @ 0..0x80, text @ ..] if text.len() == usize::from(*len) => Any::String(text),
        [0x10, value @ 0..0x80] => Any::Scalar(Value::bool(*value != 0)),
        [0x18, value @ 0..0x80] => Any::Scalar(Value::int(i64::from(*value))),
        [0x18, low @ 0x80..=0xff, high @ 0..0x80] => {
            Any::Scalar(Value::int(i64::from(*low & 0x7f) | i64::from(*high) << 7))
        }
        [
            0x18,
            low @ 0x80..=0xff,
            middle @ 0x80..=0xff,
            high @ 0..0x80,
        ] => Any::Scalar(Value::int(
            i64::from(*low & 0x7f) | i64::from(*middle & 0x7f) << 7 | i64::from(*high) << 14,
        )),
        [0x21, value @ ..] => {
            Any::Scalar(Value::double(f64::from_le_bytes(value.try_into().ok()?)))
        }
        _ => return None,
    };
    Some((key, value))
}

impl Sink {
    /// A text that is not an attribute.
    #[inline]
    pub(super) fn string(&mut self, text: &[u8]) -> StringId {
        if text.is_empty() {
            return StringId(0);
        }
        let (id, repaired) = self.builder.intern_lossy(text);
        self.counts.repaired_utf8 += u64::from(repaired);
        id
    }

    /// The key of an attribute of this owner.
    #[inline]
    fn key(&mut self, text: &[u8], owner: Owner) -> StringId {
        if text.len() <= self.max_attribute_bytes
            && let Some(id) = self.builder.intern_key(text)
        {
            return id;
        }
        self.changed_text(None, text, owner)
    }

    /// The value of an attribute of this owner.
    #[inline]
    fn text(&mut self, key: &[u8], text: &[u8], owner: Owner) -> StringId {
        if text.len() <= self.uncut_value_bytes
            && let Some(id) = self.builder.intern_utf8(text)
        {
            return id;
        }
        self.changed_text(Some(key), text, owner)
    }

    /// `key`: whose value the text is, unless it is a key itself.
    #[cold]
    #[inline(never)]
    fn changed_text(&mut self, key: Option<&[u8]>, text: &[u8], owner: Owner) -> StringId {
        let max = key.and_then(|key| self.key_limits.of(key));
        let max = max.unwrap_or(self.max_attribute_bytes);
        let kept = truncate(key, text, max, &mut self.joined_ends);
        let mut is_cut = text.len() > max;
        let id = match self.builder.intern_utf8(kept) {
            Some(id) => id,
            None => {
                self.counts.repaired_utf8 += 1;
                // U+FFFD may be longer than what it stands for.
                let repaired = String::from_utf8_lossy(kept).into_owned();
                is_cut |= repaired.len() > max;
                let kept = truncate(key, repaired.as_bytes(), max, &mut self.joined_ends);
                self.builder.intern_lossy(kept).0
            }
        };
        if is_cut {
            *self.counts.truncated.of(owner) += 1;
            self.note_truncated_key(key.unwrap_or(text));
        }
        id
    }

    fn note_truncated_key(&mut self, key: &[u8]) {
        const MAX_KEYS: usize = 8;
        const MAX_KEY_BYTES: usize = 100;
        let key = String::from_utf8_lossy(&key[..key.len().min(MAX_KEY_BYTES)]);
        let keys = &mut self.truncated_keys;
        if keys.len() < MAX_KEYS && !keys.iter().any(|known| *known == key) {
            keys.push(key.into_owned());
        }
    }

    /// Like `attribute`, and faster if the batch has an equal one. `fields` are a part of `request`.
    #[inline(always)]
    pub(super) fn repeated_attribute(
        &mut self,
        request: &[u8],
        owner: Owner,
        fields: Reader<'_>,
    ) -> Result {
        match self
            .repeated
            .get(request, fields, self.builder.generation())
        {
            Ok((key, value)) => self.builder.attribute(owner, key, value),
            Err(probe) => {
                if self.add_plain(owner, fields.rest(), probe).is_none() {
                    self.attribute(owner, fields)?;
                }
            }
        }
        Ok(())
    }

    /// Adds a KeyValue to its owner and to the cache. None: it is not `plain`, or may have to be cut or repaired.
    #[inline(always)]
    fn add_plain(&mut self, owner: Owner, encoded: &[u8], probe: Probe) -> Option<()> {
        let (name, value) = plain(encoded).filter(|_| encoded.len() <= self.uncut_value_bytes)?;
        let key = self.builder.intern_key(name)?;
        let value = match value {
            Any::String(text) => Value::string(self.builder.intern_utf8(text)?),
            Any::Scalar(value) => value,
            _ => return None,
        };
        self.repeated.insert(probe, key, value);
        self.builder.attribute(owner, key, value);
        Some(())
    }

    /// Adds a KeyValue to its owner.
    pub(super) fn attribute(&mut self, owner: Owner, fields: Reader<'_>) -> Result {
        let (name, value) = match plain(fields.rest()) {
            Some(plain) => plain,
            None => self.key_value(fields, 0)?,
        };
        let key = self.key(name, owner);
        let value = match value {
            Any::String(text) => Value::string(self.text(name, text, owner)),
            Any::Scalar(value) => value,
            other => self.value(other),
        };
        self.builder.attribute(owner, key, value);
        Ok(())
    }

    /// Adds a KeyValue to the resource, unless its key is one of `forced`. Keys are compared as they would be stored: cut and repaired.
    #[cold]
    pub(super) fn attribute_unless(
        &mut self,
        forced: &WriteAttributes,
        fields: Reader<'_>,
    ) -> Result {
        let (name, mut value) = self.key_value(fields, 0)?;
        let key = self.key(name, Owner::Resource);
        if forced.iter().any(|one| self.builder.intern(one.0) == key) {
            self.replace(&mut value, Any::Empty);
            return Ok(());
        }
        let value = match value {
            Any::String(text) => Value::string(self.text(name, text, Owner::Resource)),
            other => self.value(other),
        };
        self.builder.attribute(Owner::Resource, key, value);
        Ok(())
    }

    /// `depth` is the number of lists around it.
    #[inline]
    fn key_value<'a>(
        &mut self,
        mut fields: Reader<'a>,
        depth: usize,
    ) -> Result<(&'a [u8], Any<'a>)> {
        let (mut name, mut value) = (&[][..], Any::Empty);
        while let Some(key) = fields.key()? {
            match key {
                0x0a => name = fields.payload()?,
                0x12 => {
                    let message = fields.message()?;
                    self.any_value(message, &mut value, depth)?;
                }
                0x18 => {
                    // `key_strindex`: a reference to a dictionary that only profiles have.
                    self.counts.unreadable_values += u64::from(fields.varint()? as i32 != 0);
                }
                _ => fields.skip(key, 3)?,
            }
        }
        Ok((name, value))
    }

    #[inline]
    fn any_value<'a>(
        &mut self,
        mut fields: Reader<'a>,
        value: &mut Any<'a>,
        depth: usize,
    ) -> Result {
        while let Some(key) = fields.key()? {
            match key {
                0x0a => self.replace(value, Any::String(fields.payload()?)),
                0x10 => self.replace(value, Any::Scalar(Value::bool(fields.varint()? != 0))),
                0x18 => {
                    let number = fields.varint()?.cast_signed();
                    self.replace(value, Any::Scalar(Value::int(number)));
                }
                0x21 => {
                    let number = f64::from_bits(fields.fixed64()?);
                    self.replace(value, Any::Scalar(Value::double(number)));
                }
                0x2a => self.list(fields.message()?, ValueType::Array, value, depth)?,
                0x32 => self.list(fields.message()?, ValueType::KvList, value, depth)?,
                0x3a => self.replace(value, Any::Bytes(fields.payload()?)),
                0x40 => {
                    // `string_value_strindex`, into the same dictionary.
                    fields.varint()?;
                    self.replace(value, Any::Unreadable);
                }
                _ => {
                    fields.skip(key, 8)?;
                    if matches!(value, Any::Empty) {
                        *value = Any::Unreadable;
                    }
                }
            }
        }
        Ok(())
    }

    #[inline]
    fn replace<'a>(&mut self, value: &mut Any<'a>, new: Any<'a>) {
        if let Any::List(_, mark) = *value {
            self.builder.drop_elements(mark);
        }
        *value = new;
    }

    /// ArrayValue or KeyValueList: field 1 of both are the elements.
    fn list<'a>(
        &mut self,
        mut fields: Reader<'a>,
        kind: ValueType,
        value: &mut Any<'a>,
        depth: usize,
    ) -> Result {
        if depth >= MAX_VALUE_DEPTH {
            // What is further in is not looked at.
            self.replace(value, Any::Unreadable);
            return Ok(());
        }
        if !matches!(value, Any::List(old, _) if *old == kind) {
            let mark = match *value {
                Any::List(_, mark) => {
                    self.builder.drop_elements(mark);
                    mark
                }
                _ => self.builder.begin_list(),
            };
            *value = Any::List(kind, mark);
        }
        while let Some(key) = fields.key()? {
            if key != 0x0a {
                fields.skip(key, 1)?;
                continue;
            }
            let message = fields.message()?;
            let (name, element) = if kind == ValueType::KvList {
                self.key_value(message, depth + 1)?
            } else {
                let mut element = Any::Empty;
                self.any_value(message, &mut element, depth + 1)?;
                (&[][..], element)
            };
            let element = self.value(element);
            let name = self.string(name);
            self.builder.element(name, element);
        }
        Ok(())
    }

    /// Stores a value, texts as they are.
    fn value(&mut self, value: Any<'_>) -> Value {
        let ended = match value {
            Any::Empty => return Value::EMPTY,
            Any::Unreadable => None,
            Any::Scalar(value) => return value,
            Any::String(text) => return Value::string(self.string(text)),
            Any::Bytes(bytes) => return self.builder.bytes(bytes),
            Any::List(ValueType::KvList, mark) => self.builder.end_kvlist(mark).ok(),
            Any::List(_, mark) => self.builder.end_array(mark).ok(),
        };
        ended.unwrap_or_else(|| {
            self.counts.unreadable_values += 1;
            Value::EMPTY
        })
    }
}
