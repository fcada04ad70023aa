//! A web shop of twelve services, for benchmarks over millions of spans. Spans are encoded as they are generated, without messages in between.
//!
//! A trace is a page request of 4 to 25 spans, or a health check of one: HTTP, gRPC, SQL, a model and a Kafka topic. Attribute cardinality
//! ranges from two values to one for each order. About 3 % of spans fail. The same seed, chunk and window give the same bytes.

pub(super) mod otlp;
mod services;
#[cfg(test)]
pub(super) mod tests;
mod traces;

pub use services::{Scope, Service};

use super::Random;
pub use super::varied::Window;

/// Spans of one chunk, which holds whole traces.
pub const CHUNK_SPANS: u64 = 1_000;
/// No span ends later than this after its trace starts.
pub const TRACE_NANOS_MOST: u64 = 20_000_000_000;

/// The value of an attribute.
#[derive(Debug, Clone, Copy)]
#[allow(missing_docs, reason = "names say it")]
pub enum Value<'a> {
    Text(&'a str),
    Int(u64),
    Double(f64),
    Bool(bool),
    Array(&'a [Value<'a>]),
}

/// Keys and values.
pub type Attributes<'a> = &'a [(&'a str, Value<'a>)];

/// A span, while it is being generated.
#[derive(Debug, Clone, Copy)]
#[allow(missing_docs, reason = "names say it")]
pub struct Span<'a> {
    pub trace_id: [u8; 16],
    pub id: u64,
    /// 0 for a root.
    pub parent: u64,
    pub service: Service,
    pub pod: usize,
    pub scope: Scope,
    pub name: &'a str,
    /// OTLP's `SpanKind`.
    pub kind: u8,
    /// Unix nanoseconds.
    pub start: u64,
    pub nanos: u64,
    /// OTLP's `StatusCode`.
    pub status: u8,
    pub status_message: &'a str,
    pub attributes: Attributes<'a>,
    /// Name and attributes.
    pub event: Option<(&'a str, Attributes<'a>)>,
    /// A span of the same trace that this one follows from.
    pub link: Option<u64>,
}

/// An order. Its values occur in one trace only.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Order {
    /// `order.id`
    pub id: String,
    /// `order.number`
    pub number: u64,
    /// The trace that placed it.
    pub trace_id: [u8; 16],
}

impl Order {
    /// The order of a trace of a chunk. Trace 0 of each chunk places its order; no chunk has a trace [`CHUNK_SPANS`].
    pub fn of(seed: u64, chunk: u64, trace: u64) -> Self {
        let mut random = Random::new(Random::new(seed).next_u64() ^ (chunk << 16 | trace));
        Self {
            id: format!("ord-{:016x}", random.next_u64()),
            number: random.next_u64() >> 12,
            trace_id: (u128::from(random.next_u64()) << 64 | u128::from(random.next_u64()))
                .to_be_bytes(),
        }
    }
}

/// Calls `each` with the spans of a chunk, whose traces start in the window.
pub fn spans(seed: u64, number: u64, window: Window, each: &mut dyn FnMut(&Span<'_>)) {
    traces::generate(seed, number, window, each);
}

/// A chunk as two encoded `ExportTraceServiceRequest`s, from two collectors that each serve half of the services.
pub fn chunk(seed: u64, number: u64, window: Window) -> [Vec<u8>; 2] {
    otlp::Encoder::new().chunk(seed, number, window)
}
