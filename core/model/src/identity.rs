//! Which spans of a trace are duplicates.

use std::cmp::Reverse;
use std::hash::{BuildHasher as _, Hash, Hasher};

use foldhash::quality::FixedState;

use crate::{AttributesView, SpanView, ValueView, View};

/// Spans of one trace are duplicates if their identities are equal: span ID, kind, start and end. Spans without a start must also have
/// equal contents. The resource is left out, because a retry through another collector may get other resource attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    /// Big-endian, so that the order is that of bytes.
    pub id: u64,
    pub kind: i32,
    /// 0: the span has no times.
    pub start: u64,
    pub duration: u64,
    contents: u64,
}

/// Sorts spans by start and ID. Of those that share both, the longest comes first.
pub type SpanOrder = (u64, u64, Reverse<u64>, i32);

impl Identity {
    /// `contents` is called only for a span without times. Identities are comparable if one function hashed their contents.
    #[inline]
    pub fn new(
        id: u64,
        kind: i32,
        (start, duration): (u64, u64),
        contents: impl FnOnce() -> u64,
    ) -> Self {
        Self {
            id,
            kind,
            start,
            duration,
            contents: if start == 0 { contents() } else { 0 },
        }
    }

    /// The order in which the tree of a trace is numbered.
    #[inline]
    pub fn order(&self) -> SpanOrder {
        (self.start, self.id, Reverse(self.duration), self.kind)
    }

    /// The first root in this order names the trace. Spans without times come last.
    #[inline]
    pub fn root_order(&self) -> SpanOrder {
        let (start, id, duration, kind) = self.order();
        (start.wrapping_sub(1), id, duration, kind)
    }
}

impl Hash for Identity {
    /// Two words, which a hasher takes in one step.
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
        let mix = |all: u64, next: u64| all.wrapping_mul(ODD).wrapping_add(next);
        let times = mix(self.start | self.contents, self.duration);
        state.write_u64(self.id);
        state.write_u64(mix(times, self.kind.cast_unsigned().into()));
    }
}

impl View<'_> {
    #[inline(always)]
    pub fn identity(&self, row: usize) -> Identity {
        let id = u64::from_be_bytes(self.span_id.get(row));
        let duration = self.duration_nanos().get(row);
        let times = (self.start_unix_nano.get(row), duration);
        Identity::new(id, self.kind.get(row), times, || contents(self.span(row)))
    }
}

fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

/// The same for any order.
fn sum(hashes: impl Iterator<Item = u64>) -> u64 {
    hashes.fold(0, u64::wrapping_add)
}

/// Covers what neither sampling nor a block changes: not the trace state, the flags or the order of attributes.
#[cold]
#[inline(never)]
fn contents(span: SpanView<'_>) -> u64 {
    let events = span.events().map(|event| {
        let attributes = of_attributes(event.attributes());
        hash((event.time_unix_nano(), event.name(), attributes))
    });
    let links = span.links().map(|link| {
        let attributes = of_attributes(link.attributes());
        hash((link.trace_id(), link.span_id(), attributes))
    });
    hash((
        span.parent_span_id().map(|id| id.0),
        span.name(),
        span.status_code(),
        span.status_message(),
        of_attributes(span.attributes()),
        sum(events),
        sum(links),
    ))
}

fn of_attributes(attributes: AttributesView<'_>) -> u64 {
    sum(attributes.map(|(key, value)| hash((key, of_value(value)))))
}

fn of_value(value: ValueView<'_>) -> u64 {
    let kind = std::mem::discriminant(&value);
    let bits = match value {
        ValueView::Empty => 0,
        ValueView::String(text) => hash(text),
        ValueView::Bool(flag) => flag.into(),
        ValueView::Int(number) => number.cast_unsigned(),
        ValueView::Double(number) => number.to_bits(),
        ValueView::Bytes(bytes) => hash(bytes),
        // A dedicated column stores it as its element.
        ValueView::Array(list) if list.len() == 1 => return sum(list.map(of_value)),
        ValueView::Array(list) => list.fold(0, |all, one| hash((all, of_value(one)))),
        ValueView::KvList(attributes) => of_attributes(attributes),
    };
    hash((kind, bits))
}
