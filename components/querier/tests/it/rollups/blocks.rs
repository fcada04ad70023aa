//! Random blocks with sidecars, in memory.

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use fastrand::Rng;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status};
use prost::Message as _;
use uuid::Uuid;
use vivace_block::keys::{self, BlockObject};
use vivace_block::{BlockMeta, Countable, Format};
use vivace_block_reader::Ranges;
use vivace_block_writer::{Options, Sink, write_block};
use vivace_columns::OwnLimit;
use vivace_model::Partitions;
use vivace_pause::never;
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_querier::{Blocks, Part, StoreError};
use vivace_sidecar::rollup::RollupBuilder;

use crate::support::{BoxError, TENANT};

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
            store.add(spans, format, row_group_bytes).await?;
        }
        Ok(store)
    }
}

struct Data(Vec<u8>);

#[async_trait(?Send)]
impl Sink for Data {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        self.0.extend_from_slice(&bytes);
        Ok(())
    }
}

#[async_trait(?Send)]
impl Ranges for Data {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        let range = range.start as usize..range.end as usize;
        Ok(Bytes::copy_from_slice(&self.0[range]))
    }
}

#[derive(Clone, Default)]
pub struct Store {
    pub objects: HashMap<String, Bytes>,
    pub metas: Vec<Arc<BlockMeta>>,
}

impl Store {
    async fn add(
        &mut self,
        resource_spans: Vec<ResourceSpans>,
        format: Format,
        row_group_bytes: u64,
    ) -> Result<(), BoxError> {
        let request = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
        let scan = ScanOptions {
            max_attribute_bytes: 2048,
            partitions: Partitions::new(1),
        };
        let batches = Scanner::new().scan(TENANT, &request, &scan)?.batches;
        let batches: Vec<_> = batches.into_iter().map(|(_, batch)| batch).collect();
        let id = Uuid::from_u128(self.metas.len() as u128 + 1);
        let options = Options {
            row_group_bytes,
            ..Options::new(format, TENANT, id)
        };
        let (mut data, pause) = (Data(Vec::new()), never);
        let built = write_block(&batches, &options, &mut data, never).await?;
        let (mut sidecar, room) = (Vec::<(u32, Bytes)>::new(), Rc::new(OwnLimit));
        let builder = RollupBuilder::default();
        vivace_sidecar::build_with(builder, &built.meta, &data, &mut sidecar, room, pause).await?;
        let mut put = |object, bytes| {
            let key = keys::block_object(TENANT, id, object);
            self.objects.insert(key, bytes);
        };
        put(BlockObject::Data, data.0.into());
        for (number, bytes) in sidecar {
            put(BlockObject::Sidecar(number), bytes);
        }
        for (number, bloom) in (0..).zip(&built.blooms) {
            put(BlockObject::Bloom(number), Bytes::copy_from_slice(bloom));
        }
        self.metas.push(Arc::new(built.meta));
        Ok(())
    }
}

impl Blocks for Store {
    fn of_tenant(&self, _: &str) -> Result<Arc<[Arc<BlockMeta>]>, String> {
        Ok(self.metas.clone().into())
    }

    fn countable(&self, _: &str) -> Result<Countable, String> {
        Err("not asked for".into())
    }

    fn is_gone<'a>(&'a self, _: &'a BlockMeta) -> LocalBoxFuture<'a, bool> {
        async { false }.boxed_local()
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        part: Part,
    ) -> LocalBoxFuture<'a, Result<Bytes, StoreError>> {
        let object = self.objects.get(key).ok_or(StoreError::NotFound);
        let read = object.map(|object| match part.range() {
            Some(range) => object.slice(range.start as usize..range.end as usize),
            None => object.clone(),
        });
        std::future::ready(read).boxed_local()
    }
}
