//! How spans are named, in a way that survives compaction and the arrival of other spans.

use std::fmt;
use std::hash::BuildHasher as _;

use foldhash::quality::FixedState;
use vivace_columns::known_kind;
use vivace_model::View;

/// The identity of a span in its trace. Pages are in its order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpanKey {
    pub(crate) start: u64,
    /// Big-endian.
    pub(crate) id: u64,
    pub(crate) kind: u8,
    /// The duration; for a span without a start, a hash of its contents.
    pub(crate) rest: u64,
}

impl SpanKey {
    /// Of a span with a start. Of one without, the lowest key that it may have.
    pub fn new(id: u64, kind: i32, start: u64, duration: u64) -> Self {
        let is_timed = start != 0 && duration.cast_signed() > 0;
        Self {
            start,
            id,
            kind: known_kind(kind) as u8,
            rest: if is_timed { duration } else { 0 },
        }
    }

    pub fn of_row(view: &View<'_>, row: usize) -> Self {
        let span = view.identity(row);
        let key = Self::new(span.id, span.kind, span.start, span.duration);
        match span.start {
            0 => Self {
                rest: FixedState::default().hash_one(span),
                ..key
            },
            _ => key,
        }
    }

    /// Whether a span whose key was made by [`SpanKey::new`] may be among some sorted keys.
    pub fn may_be_among(self, sorted: &[Self]) -> bool {
        let next = sorted.get(sorted.partition_point(|key| *key < self));
        next.is_some_and(|next| next.without_contents() == self)
    }

    /// The key that [`SpanKey::new`] makes. Outlines of hidden spans have this one.
    pub fn without_contents(self) -> Self {
        let rest = self.duration();
        Self { rest, ..self }
    }

    pub(crate) fn duration(&self) -> u64 {
        if self.start == 0 { 0 } else { self.rest }
    }
}

/// What a client names: one span, or whatever has an ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpanRef {
    Key(SpanKey),
    Id(u64),
}

impl SpanRef {
    /// Reads what `Display` writes. An ID may lack its leading zeros.
    pub fn parse(text: &str) -> Option<Self> {
        let number = |part: &str| {
            let is_hex = part.len() <= 16 && part.bytes().all(|byte| byte.is_ascii_hexdigit());
            u64::from_str_radix(part, 16).ok().filter(|_| is_hex)
        };
        let parts: Vec<u64> = text.splitn(5, '-').map(number).collect::<Option<_>>()?;
        match parts[..] {
            [id] => Some(Self::Id(id)),
            [id, kind, start, rest] => Some(Self::Key(SpanKey {
                start,
                id,
                kind: u8::try_from(kind).ok()?,
                rest,
            })),
            _ => None,
        }
    }
}

impl fmt::Display for SpanRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(f, "{id:016x}"),
            Self::Key(SpanKey {
                start,
                id,
                kind,
                rest,
            }) => write!(f, "{id:016x}-{kind:x}-{start:x}-{rest:x}"),
        }
    }
}
