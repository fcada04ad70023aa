//! Spans as plain values, and as the records of an adaptive log.

use foldhash::HashMap;
use vivace_model::{
    Owner, Partitions, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value,
};
use vivace_sampler::AdaptiveRecord;
use vivace_testkit::span_row;

use super::{MILLI, START};

/// The name of tenant 0.
pub const TENANT: &str = "t0";

#[derive(Clone, Copy, Debug)]
pub enum Attribute {
    Text(&'static str),
    Number(i64),
    True,
}

#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub trace: TraceId,
    pub tenant: u32,
    /// When it ends and arrives, and how long it took, in milliseconds.
    pub at: u64,
    pub millis: u64,
    /// By how much it has ended before `at`.
    pub delay: u64,
    /// 0: none.
    pub name: u32,
    pub parent: Option<SpanId>,
    pub has_failed: bool,
    pub flags: u32,
    pub state: &'static str,
    pub attribute: Option<(&'static str, Attribute)>,
}

/// A healthy root of tenant 0.
pub fn span(trace: TraceId, at: u64) -> Span {
    Span {
        trace,
        tenant: 0,
        at,
        millis: 0,
        delay: 0,
        name: 0,
        parent: None,
        has_failed: false,
        flags: 0,
        state: "",
        attribute: None,
    }
}

impl Span {
    pub fn failed(self) -> Self {
        self.failed_if(true)
    }

    pub fn failed_if(self, has_failed: bool) -> Self {
        Self { has_failed, ..self }
    }

    pub fn child(self) -> Self {
        Self {
            parent: Some(SpanId([9; 8])),
            ..self
        }
    }

    /// Of the span at a position among those of the log.
    pub fn child_of(self, position: usize) -> Self {
        Self {
            parent: Some(SpanId((position as u64 + 1).to_be_bytes())),
            ..self
        }
    }

    pub fn millis(self, millis: u64) -> Self {
        Self { millis, ..self }
    }

    /// It arrives so many milliseconds later.
    pub fn delayed(self, millis: u64) -> Self {
        Self {
            at: self.at + millis,
            delay: self.delay + millis,
            ..self
        }
    }

    pub fn named(self, name: u32) -> Self {
        Self { name, ..self }
    }

    pub fn of(self, tenant: u32) -> Self {
        Self { tenant, ..self }
    }

    pub fn with(self, key: &'static str, value: Attribute) -> Self {
        Self {
            attribute: Some((key, value)),
            ..self
        }
    }
}

/// A name in which nothing looks like an ID.
fn letters(number: u32) -> String {
    let parts = std::iter::successors(Some(number), |rest| Some(rest / 20));
    let letter = |rest: u32| char::from(b'g' + (rest % 20) as u8);
    parts.take_while(|rest| *rest > 0).map(letter).collect()
}

pub fn tenant_name(tenant: u32) -> String {
    format!("t{tenant}")
}

/// One partition, with all that it will ever get: a driver sees the records up to its wall clock.
#[derive(Default)]
pub struct Log {
    pub records: Vec<AdaptiveRecord>,
    /// Of each record, in Unix nanoseconds.
    pub times: Vec<u64>,
    /// The recent store's index: the last record of each trace, as a position in `links`.
    last: HashMap<TraceId, usize>,
    /// The offset of a record, and the position of the trace's record before it.
    links: Vec<(u64, Option<usize>)>,
}

impl Log {
    /// A span's id is its position in `spans`, plus one. Those of one tenant and one millisecond share records.
    pub fn of(spans: &[Span]) -> Self {
        Self::partitions(spans, 1).remove(0)
    }

    pub fn partitions(spans: &[Span], count: u32) -> Vec<Self> {
        let partitions = Partitions::new(count);
        let key = |(number, span): (usize, &Span)| {
            let partition = if count > 1 {
                partitions.of_trace(TENANT, span.trace)
            } else {
                0
            };
            ((span.at, span.tenant, partition), number)
        };
        let mut order: Vec<_> = spans.iter().enumerate().map(key).collect();
        order.sort();
        let mut logs: Vec<Self> = (0..count).map(|_| Self::default()).collect();
        let builder = &mut SpanBatchBuilder::new();
        for record in order
            .chunk_by(|a, b| a.0 == b.0)
            .flat_map(|all| all.chunks(1000))
        {
            let (at, tenant, partition) = record[0].0;
            let numbered = record.iter().map(|&(_, number)| (number, &spans[number]));
            logs[partition as usize].push(at, tenant, numbered, builder);
        }
        logs
    }

    fn push<'s>(
        &mut self,
        at: u64,
        tenant: u32,
        spans: impl Iterator<Item = (usize, &'s Span)>,
        builder: &mut SpanBatchBuilder,
    ) {
        let (offset, time) = (self.records.len() as u64, START + at * MILLI);
        builder.clear();
        let resource = builder.resource(0, StringId(0), &[]).unwrap();
        let scope = builder
            .scope(StringId(0), StringId(0), 0, StringId(0))
            .unwrap();
        for (number, span) in spans {
            if let Some((key, value)) = span.attribute {
                let value = match value {
                    Attribute::Text(text) => Value::string(builder.intern(text)),
                    Attribute::Number(number) => Value::int(number),
                    Attribute::True => Value::bool(true),
                };
                let key = builder.intern(key);
                builder.attribute(Owner::Span, key, value);
            }
            let id = SpanId((number as u64 + 1).to_be_bytes());
            let row = SpanRow {
                parent_span_id: span.parent,
                status_code: if span.has_failed { 2 } else { 0 },
                start_unix_nano: time - (span.delay + span.millis) * MILLI,
                end_unix_nano: time - span.delay * MILLI,
                name: builder.intern(&letters(span.name)),
                trace_state: builder.intern(span.state),
                flags: span.flags,
                ..span_row(span.trace, id, resource, scope)
            };
            builder.end_span(row).unwrap();
        }
        let batch = builder.finish().unwrap();
        for (id, _) in batch.view().trace_runs() {
            let before = self.last.insert(id, self.links.len());
            self.links.push((offset, before));
        }
        self.times.push(time);
        self.records.push(AdaptiveRecord {
            offset,
            tenant: tenant_name(tenant),
            batch,
        });
    }

    /// Of all tenants, descending.
    pub fn offsets_of(&self, id: TraceId) -> impl Iterator<Item = u64> {
        let positions = std::iter::successors(self.last.get(&id).copied(), |at| self.links[*at].1);
        positions.map(|at| self.links[at].0)
    }

    /// The traces and the positions of the spans of a record.
    pub fn spans_at(&self, offset: u64) -> Vec<(TraceId, usize)> {
        let view = self.records[offset as usize].batch.view();
        view.spans()
            .map(|span| (span.trace_id(), position(span.span_id())))
            .collect()
    }
}

pub fn position(id: SpanId) -> usize {
    u64::from_be_bytes(id.0) as usize - 1
}
