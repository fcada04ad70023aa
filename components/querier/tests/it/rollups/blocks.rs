//! Random blocks with sidecars, in memory.

use fastrand::Rng;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status};
use uuid::Uuid;
use vivace_block::Format;
use vivace_block_writer::Options;

use crate::support::{BoxError, Sections, Store, TENANT};

pub const SECOND: u64 = 1_000_000_000;
/// A full hour.
pub const START: u64 = 1_790_002_800 * SECOND;

/// What is special about some traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Oddity {
    None,
    /// Times of 0 and of the far future, spans that end before they start, and unknown kinds.
    Clocks,
    UniqueNames,
    /// Several service names on a resource, and routes that are no strings.
    Values,
}

#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub traces: u32,
    pub seconds: u64,
    pub oddity: Oddity,
}

pub fn trace_id(number: u32) -> [u8; 16] {
    let spread = u128::from(number + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    spread.to_be_bytes()
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue {
        key: key.into(),
        value: Some(AnyValue { value: Some(value) }),
        ..KeyValue::default()
    }
}

fn text(key: &str, value: &str) -> KeyValue {
    attribute(key, Value::StringValue(value.into()))
}

impl Traffic {
    /// Span number `place` of a trace.
    fn span(&self, trace: u32, place: u64, begin: u64, random: &mut Rng) -> ResourceSpans {
        let is_odd = |oddity, random: &mut Rng| self.oddity == oddity && random.u8(..100) == 0;
        let operation = match random.u16(..400) {
            0 => 4,
            number => usize::from(number % 4),
        };
        let service = ["shop", "cart", "cart", "", "rare"][operation];
        let mut resource = Vec::new();
        resource.extend((!service.is_empty()).then(|| text("service.name", service)));
        resource.extend((operation == 1).then(|| text("service.version", "1.2")));
        if is_odd(Oddity::Values, random) {
            resource.push(text("service.name", "second"));
        }
        let mut attributes = vec![attribute("size", Value::IntValue(random.i64(..) % 9))];
        if is_odd(Oddity::Values, random) {
            attributes.push(attribute("http.route", Value::IntValue(7)));
        } else if operation < 2 {
            attributes.push(text("http.route", ["/", "nil"][operation]));
        }
        let start = match random.u8(..20) {
            _ if is_odd(Oddity::Clocks, random) => [0, 1, START * 2, u64::MAX][random.usize(..4)],
            0 => begin.next_multiple_of(10 * SECOND) + random.u64(..2),
            _ => begin + random.u64(..SECOND / 10),
        };
        let end = match random.u16(..500) {
            _ if is_odd(Oddity::Clocks, random) => [0, START * 2][random.usize(..2)],
            nanos @ 0..4 => start.saturating_add(nanos.into()),
            _ => start.saturating_add(random.u64(..1 << (20 + 3 * operation))),
        };
        let states = [
            "ot=th:8",
            "ot=th:8,vivace=w:0",
            "ot=th:55555555555555;rv:60000000000000",
        ];
        let span = Span {
            trace_id: trace_id(trace).into(),
            span_id: (place + 1).to_be_bytes().into(),
            parent_span_id: match place {
                0 => Vec::new(),
                _ => place.to_be_bytes().into(),
            },
            name: match self.oddity {
                Oddity::UniqueNames => format!("name-{trace}-{place}"),
                _ => ["GET /", "add", "list", "", "once"][operation].into(),
            },
            kind: match is_odd(Oddity::Clocks, random) {
                true => 77,
                false => [2, 3, 2, 0, 5][operation],
            },
            trace_state: states
                .get(trace as usize % 30)
                .map_or("", |state| state)
                .into(),
            start_time_unix_nano: start,
            end_time_unix_nano: end,
            status: Some(Status {
                code: if random.u8(..30) == 0 { 2 } else { 0 },
                ..Status::default()
            }),
            attributes,
            ..Span::default()
        };
        ResourceSpans {
            resource: Some(Resource {
                attributes: resource,
                ..Resource::default()
            }),
            scope_spans: vec![ScopeSpans {
                spans: vec![span],
                ..ScopeSpans::default()
            }],
            ..ResourceSpans::default()
        }
    }

    /// Two blocks. Trace `n` is in the first unless `n` is a multiple of 3; some spans of every fifth are in both.
    pub async fn store(&self, random: &mut Rng) -> Result<Store, BoxError> {
        self.store_with(random, [30_000, 1 << 30]).await
    }

    /// The row groups of each block have one of two sizes.
    pub async fn store_with(&self, random: &mut Rng, sizes: [u64; 2]) -> Result<Store, BoxError> {
        let mut blocks = [Vec::new(), Vec::new()];
        for trace in 0..self.traces {
            let begin = START + random.u64(..self.seconds * SECOND);
            let block = usize::from(trace % 3 == 0);
            for place in 0..random.u64(1..7) {
                let span = self.span(trace, place, begin, random);
                if trace % 5 == 0 && place > 2 {
                    blocks[1 - block].push(span.clone());
                }
                blocks[block].push(span);
            }
        }
        let mut store = Store::default();
        for (spans, format) in blocks
            .into_iter()
            .zip([Format::VParquet5, Format::VParquet4])
        {
            let row_group_bytes = sizes[random.usize(..2)];
            let id = Uuid::from_u128(store.metas.len() as u128 + 1);
            let options = Options {
                row_group_bytes,
                ..Options::new(format, TENANT, id)
            };
            store.add(spans, &options, Sections::Rollup).await?;
        }
        Ok(store)
    }
}
