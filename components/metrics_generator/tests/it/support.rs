//! Spans as tests write them, generators of several shards, and series as `name{label="value"}`.

use std::collections::BTreeMap;

use vivace_config::blocks::generator::MetricsGenerator;
use vivace_config::blocks::tenant_limits::GeneratorLimits;
use vivace_metrics_generator::{
    Generator, GeneratorSettings, SampleValue, SettingsProblem, SpanCounts, Totals, resolve,
};
use vivace_model::{
    LinkRow, Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId,
    Value as Stored,
};
use vivace_testkit::span_row;

/// When batches arrive, unless a test says otherwise.
pub const NOW_MS: i64 = 1_700_000_000_000;

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Text(String),
    Int(i64),
    Double(f64),
    Bool(bool),
    Array(Vec<Value>),
    Map(Attributes),
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

pub type Attributes = Vec<(&'static str, Value)>;

#[derive(Clone, Debug)]
pub struct Span {
    pub trace: u8,
    pub id: u8,
    /// 0: none.
    pub parent: u8,
    pub name: &'static str,
    pub kind: i32,
    /// Before or after `NOW_MS`.
    pub start_ms: i64,
    pub millis: u64,
    pub status: i32,
    pub message: &'static str,
    pub state: &'static str,
    pub resource: Attributes,
    pub attributes: Attributes,
    /// Trace and id of each.
    pub links: Vec<(u8, u8)>,
}

impl Default for Span {
    fn default() -> Self {
        Self {
            trace: 1,
            id: 1,
            parent: 0,
            name: "test",
            kind: 3,
            start_ms: 0,
            millis: 1000,
            status: 0,
            message: "",
            state: "",
            resource: vec![("service.name", "test-service".into())],
            attributes: Vec::new(),
            links: Vec::new(),
        }
    }
}

fn stored(builder: &mut SpanBatchBuilder, value: &Value) -> Stored {
    let mut list = |elements: Vec<(&str, &Value)>| {
        let mark = builder.begin_list();
        for (key, element) in elements {
            let (key, element) = (builder.intern(key), stored(builder, element));
            builder.element(key, element);
        }
        mark
    };
    match value {
        Value::Text(text) => Stored::string(builder.intern(text)),
        Value::Int(value) => Stored::int(*value),
        Value::Double(value) => Stored::double(*value),
        Value::Bool(value) => Stored::bool(*value),
        Value::Array(all) => {
            let mark = list(all.iter().map(|one| ("", one)).collect());
            builder.end_array(mark).unwrap()
        }
        Value::Map(all) => {
            let mark = list(all.iter().map(|(key, one)| (*key, one)).collect());
            builder.end_kvlist(mark).unwrap()
        }
    }
}

fn add(builder: &mut SpanBatchBuilder, owner: Owner, attributes: &Attributes) {
    for (key, value) in attributes {
        let (key, value) = (builder.intern(key), stored(builder, value));
        builder.attribute(owner, key, value);
    }
}

pub fn batch(spans: &[Span]) -> SpanBatch {
    let mut builder = SpanBatchBuilder::new();
    let b = &mut builder;
    let scope = b.scope(StringId(0), StringId(0), 0, StringId(0)).unwrap();
    for span in spans {
        add(b, Owner::Resource, &span.resource);
        let resource = b.resource(0, StringId(0), &[]).unwrap();
        add(b, Owner::Span, &span.attributes);
        for &(trace, id) in &span.links {
            b.link(LinkRow {
                trace_id: &[trace; 16],
                span_id: &[id; 8],
                ..LinkRow::default()
            });
        }
        let start_unix_nano = (NOW_MS + span.start_ms) as u64 * 1_000_000;
        let row = SpanRow {
            parent_span_id: (span.parent != 0).then_some(SpanId([span.parent; 8])),
            name: b.intern(span.name),
            kind: span.kind,
            start_unix_nano,
            end_unix_nano: start_unix_nano + span.millis * 1_000_000,
            status_code: span.status,
            status_message: b.intern(span.message),
            trace_state: b.intern(span.state),
            ..span_row(
                TraceId([span.trace; 16]),
                SpanId([span.id; 8]),
                resource,
                scope,
            )
        };
        b.end_span(row).unwrap();
    }
    builder.finish().unwrap()
}

/// A tenant with these processors; `edit` changes its configuration.
pub fn settings(
    processors: &[&str],
    edit: impl FnOnce(&mut MetricsGenerator, &mut GeneratorLimits),
) -> (GeneratorSettings, Vec<SettingsProblem>) {
    let (mut config, mut limits) = (MetricsGenerator::default(), GeneratorLimits::default());
    limits.processors = processors.iter().map(|name| (*name).to_owned()).collect();
    edit(&mut config, &mut limits);
    resolve(&config, &limits, "tenant", "host")
}

pub type Series = BTreeMap<String, f64>;

/// The series of a moment, without the label of the process.
pub fn series(totals: &mut Totals, now_ms: i64) -> Series {
    let mut found = Series::new();
    totals.collect(now_ms, |sample| {
        let SampleValue::Number(value) = sample.value else {
            return;
        };
        if sample.at_ms != now_ms {
            return;
        }
        let labels = sample.all_labels();
        let own = labels
            .iter()
            .filter(|(name, _)| !name.starts_with("__name") && !name.starts_with("__metrics"));
        let own: Vec<String> = own
            .map(|(name, value)| format!("{name}={value:?}"))
            .collect();
        let old = found.insert(format!("{}{{{}}}", sample.name, own.join(",")), value);
        assert_eq!(old, None, "twice in one collection");
    });
    found
}

/// What all spans of a tenant make, on one shard.
pub fn made(settings: &GeneratorSettings, spans: &[Span]) -> (Series, SpanCounts) {
    let mut generator = Generator::new(settings);
    generator.push(&batch(spans), NOW_MS);
    let taken = generator.take(NOW_MS);
    let mut totals = Totals::new(settings.totals.clone());
    totals.add(taken.delta, NOW_MS);
    (series(&mut totals, NOW_MS), taken.counts)
}

/// Series whose names begin so.
pub fn of<'a>(series: &'a Series, name: &str) -> Vec<(&'a str, f64)> {
    let own = series.iter().filter(|(own, _)| own.starts_with(name));
    own.map(|(name, value)| (name.as_str(), *value)).collect()
}

/// Generators of several shards, and their totals.
pub struct Shards {
    pub all: Vec<Generator>,
    pub totals: Totals,
}

impl Shards {
    pub fn new(settings: &GeneratorSettings, shards: usize) -> Self {
        Self {
            all: (0..shards).map(|_| Generator::new(settings)).collect(),
            totals: Totals::new(settings.totals.clone()),
        }
    }

    /// Counts a batch, each span on the shard of its trace.
    pub fn push(&mut self, spans: &[Span]) {
        let shards = self.all.len();
        for (at, shard) in self.all.iter_mut().enumerate() {
            let own = spans
                .iter()
                .filter(|span| span.trace as usize % shards == at);
            let own: Vec<Span> = own.cloned().collect();
            if !own.is_empty() {
                shard.push(&batch(&own), NOW_MS);
            }
        }
    }

    /// Counts spans in batches of these lengths. After each one some shard hands over what it has.
    pub fn push_all(&mut self, mut spans: &[Span], lengths: &[usize]) {
        for &length in lengths.iter().cycle() {
            let (now, later) = spans.split_at(spans.len().min(length));
            if now.is_empty() {
                return;
            }
            spans = later;
            self.push(now);
            let one = now.len() % self.all.len();
            let taken = self.all[one].take(NOW_MS);
            self.totals.add(taken.delta, NOW_MS);
        }
    }

    /// Takes what all shards have counted.
    pub fn take(&mut self, now_ms: i64) {
        for shard in self.all.iter_mut().rev() {
            self.totals.add(shard.take(now_ms).delta, now_ms);
        }
    }
}

/// The same series, and values that differ by no more than floats do.
pub fn expect(found: &Series, expected: &Series) {
    assert_eq!(
        found.keys().collect::<Vec<_>>(),
        expected.keys().collect::<Vec<_>>()
    );
    for (name, value) in expected {
        let found = found[name];
        assert!((found - value).abs() < 1e-6, "{name} {value} {found}");
    }
}
