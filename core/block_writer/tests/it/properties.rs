//! Blocks of random spans have the slots that the naive model says, leaf by leaf.

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use vivace_block::Format;
use vivace_block::dedicated::DedicatedColumn;
use vivace_block_writer::{Built, Options};
use vivace_model::SpanBatch;
use vivace_testkit::fuzz_iterations;

use crate::common::{batch, many_columns, options, write};
use crate::file::{File, Slot, Val};
use crate::naive::Rules;
use crate::pages;
use crate::shred::{Slots, shred};
use crate::support::{self, Any, Attributes, Span};

/// Names that have leaves of their own, for some of the names that random spans have.
fn rename(attributes: &mut Attributes, names: [&str; 2]) {
    for (key, _) in attributes {
        match key.as_str() {
            "a" => *key = names[0].to_owned(),
            "b" => *key = names[1].to_owned(),
            _ => {}
        }
    }
}

#[derive(Clone, Debug)]
struct Choices {
    /// By span: whose id is its parent's, and whether it gets the id of another.
    parents: Vec<(usize, bool)>,
    same_id: Vec<Option<usize>>,
    kinds: Vec<i32>,
    statuses: Vec<i32>,
    ends: Vec<u64>,
    batches: Vec<usize>,
    names: (usize, usize, usize),
    row_group_bytes: u64,
}

fn choices(most: usize) -> impl Strategy<Value = Choices> {
    use prop::collection::vec;
    let tree = (
        vec((0..most, any::<bool>()), most),
        vec(prop::option::weighted(0.2, 0..most), most),
    );
    let fields = (vec(0..6, most), vec(0..3, most), vec(0..9_u64, most));
    let spread = (vec(0..3_usize, most), (0..4_usize, 0..3_usize, 0..2_usize));
    (tree, fields, spread, 1..3000_u64).prop_map(|(tree, fields, spread, row_group_bytes)| {
        Choices {
            parents: tree.0,
            same_id: tree.1,
            kinds: fields.0,
            statuses: fields.1,
            ends: fields.2,
            batches: spread.0,
            names: spread.1,
            row_group_bytes,
        }
    })
}

const MOST: usize = 12;

fn arrange(mut spans: Vec<Span>, choices: &Choices) -> Vec<Vec<Span>> {
    let of_spans = [
        ["http.method", "http.status_code"],
        ["big.blob", "server.port"],
        ["url.path", "http.response.status_code"],
        ["http.url", "http.request.method"],
    ];
    let of_resources = [
        ["k8s.pod.name", "host.cpus"],
        ["cluster", "namespace"],
        ["k8s.cluster.name", "service.name"],
    ];
    let of_events = [
        ["exception.type", "exception.code"],
        ["a", "exception.type"],
    ];
    let ids: Vec<_> = spans.iter().map(|span| span.span_id).collect();
    for (at, span) in spans.iter_mut().enumerate() {
        if let Some(other) = choices.same_id[at] {
            span.span_id = ids[other % ids.len()];
        }
        let (parent, has) = choices.parents[at];
        if has {
            span.parent = Some(ids[parent % ids.len()]);
        }
        span.kind = choices.kinds[at];
        span.status.0 = choices.statuses[at];
        span.end = choices.ends[at];
        rename(&mut span.attributes, of_spans[choices.names.0]);
        rename(&mut span.resource.attributes, of_resources[choices.names.1]);
        for event in &mut span.events {
            rename(&mut event.attributes, of_events[choices.names.2]);
        }
    }
    let mut batches = vec![Vec::new(); 3];
    for (at, span) in spans.into_iter().enumerate() {
        batches[choices.batches[at]].push(span);
    }
    batches.retain(|batch| !batch.is_empty());
    batches
}

fn check(spans: Vec<Span>, choices: &Choices, format: Format, columns: Vec<DedicatedColumn>) {
    let batches: Vec<SpanBatch> = (arrange(spans, choices).iter())
        .map(|spans| batch(spans))
        .collect();
    let options = Options {
        dedicated: columns,
        row_group_bytes: choices.row_group_bytes,
        ..options(format)
    };
    let (built, bytes) = write(&batches, &options);
    // As the batches have them: sorted.
    let spans: Vec<Span> = batches
        .iter()
        .flat_map(|batch| support::take_all(&batch.view()))
        .collect();
    compare(&spans, &options, &built, File::open(bytes));
    let again = write(&batches, &options);
    assert_eq!(again.0.meta, built.meta);
}

/// Compares every slot of every leaf with the model.
pub fn compare(spans: &[Span], options: &Options, built: &Built, file: File) {
    let rows = Rules::new(options.format, &options.dedicated).rows(spans);
    assert_eq!(built.meta.total_objects, rows.len() as u64);
    let schema = file.metadata.file_metadata().schema_descr();
    let mut expected = Slots::new();
    for (_, row) in &rows {
        shred(schema.root_schema(), row, &mut expected);
    }
    assert_eq!(expected.len(), file.leaves());
    for leaf in 0..file.leaves() {
        let path = file.path(leaf);
        let groups = 0..file.metadata.num_row_groups();
        let mut slots: Vec<Slot> = groups.flat_map(|group| file.slots(group, leaf)).collect();
        if path.ends_with("ValueUnsupported") {
            slots.iter_mut().for_each(parse_json);
        }
        assert_eq!(slots, expected[&path], "{path}");
    }
    let ids: Vec<_> = rows.iter().map(|(id, _)| *id).collect();
    pages::check_layout(&file, built, &ids);
    pages::check_indexes(&file);
}

fn parse_json(slot: &mut Slot) {
    if let Some(Val::Bytes(text)) = &slot.value {
        let mut value: serde_json::Value = serde_json::from_slice(text).unwrap();
        round(&mut value);
        slot.value = Some(Val::Json(value.to_string()));
    }
}

/// Numbers, which are doubles, with fewer digits: the parser errs in the last one, and there are several ways to write
/// one. How they are written has a test of its own.
pub fn round(value: &mut serde_json::Value) {
    match value {
        serde_json::Value::Number(number) => {
            *value = format!("{:.13e}", number.as_f64().unwrap()).into();
        }
        serde_json::Value::Array(list) => list.iter_mut().for_each(round),
        serde_json::Value::Object(members) => members.values_mut().for_each(round),
        _ => {}
    }
}

fn cases() -> ProptestConfig {
    ProptestConfig::with_cases(fuzz_iterations(96))
}

proptest! {
    #![proptest_config(cases())]

    #[test]
    fn blocks_of_version_5(spans in support::spans(MOST), choices in choices(MOST)) {
        check(spans, &choices, Format::VParquet5, many_columns());
    }

    #[test]
    fn blocks_of_version_4(spans in support::spans(MOST), choices in choices(MOST)) {
        check(spans, &choices, Format::VParquet4, many_columns());
    }

    #[test]
    fn blocks_without_dedicated_columns(spans in support::spans(MOST), choices in choices(MOST)) {
        check(spans, &choices, Format::VParquet5, Vec::new());
    }

    /// With random spans most traces differ; whole duplicates of batches must change nothing.
    #[test]
    fn what_comes_twice_is_written_once(spans in support::spans(MOST), choices in choices(MOST)) {
        let batches: Vec<_> = arrange(spans, &choices).iter().map(|spans| batch(spans)).collect();
        let once = write(&batches, &options(Format::VParquet5));
        let twice: Vec<_> = batches.iter().chain(&batches).cloned().collect();
        let twice = write(&twice, &options(Format::VParquet5));
        prop_assert_eq!(once.0.spans, twice.0.spans);
        prop_assert_eq!(once.1, twice.1);
    }
}

#[test]
fn values_of_every_kind_as_arrays_and_not() {
    let values = [
        Any::Empty,
        Any::String("x".into()),
        Any::Bool(true),
        Any::Int(-1),
        Any::Double(f64::NAN.to_bits()),
        Any::Double(1.5_f64.to_bits()),
        Any::Bytes(vec![1, 2, 3]),
        Any::Array(Vec::new()),
        Any::KvList(Vec::new()),
    ];
    let mut attributes = Attributes::new();
    for (number, value) in values.iter().enumerate() {
        attributes.push((format!("one.{number}"), value.clone()));
        let array = Any::Array(vec![value.clone(); 3]);
        attributes.push((format!("three.{number}"), array));
        for other in &values {
            let array = Any::Array(vec![value.clone(), other.clone()]);
            attributes.push((format!("two.{number}"), array));
        }
        for name in ["server.port", "http.method"] {
            attributes.push((name.to_owned(), value.clone()));
            attributes.push((name.to_owned(), Any::Array(vec![value.clone(); 2])));
        }
    }
    let runner = &mut proptest::test_runner::TestRunner::deterministic();
    let mut span = support::span().new_tree(runner).unwrap().current();
    span.attributes = attributes.clone();
    span.resource.attributes = attributes;
    for format in [Format::VParquet4, Format::VParquet5] {
        let options = options(format);
        let batch = batch(&[span.clone()]);
        let (built, bytes) = write(std::slice::from_ref(&batch), &options);
        let spans = support::take_all(&batch.view());
        compare(&spans, &options, &built, File::open(bytes));
    }
}

#[test]
fn resources_that_recur_over_pages_and_batches_keep_their_attributes() {
    let text = |text: &str| Any::String(text.into());
    // Each differs from another only in its type or in one element.
    let values = [
        text("x"),
        Any::Int(1),
        Any::Bool(true),
        Any::Double(1),
        Any::Bytes(vec![1]),
        Any::Bytes(vec![2]),
        Any::Array(Vec::new()),
        Any::Array(vec![text("x"), text("y")]),
        Any::Array(vec![text("x"), text("z")]),
        Any::Array(vec![Any::Int(1); 3]),
    ];
    let mut resources = vec![Attributes::new()];
    for key in ["generic", "k8s.pod.name", "service.name"] {
        for (value, copies) in values.iter().flat_map(|value| [(value, 1), (value, 2)]) {
            let common = (0..50).map(|number| (format!("key.{number}"), Any::Int(number)));
            resources.push(
                common
                    .chain(vec![(key.to_owned(), value.clone()); copies])
                    .collect(),
            );
        }
    }
    let traces = vivace_block_writer::limits::PAGE_SLOTS as u64 / 40;
    let spans = Vec::from_iter((1..=traces).zip(resources.iter().cycle()).map(
        |(number, attributes)| {
            let mut span = pages::plain_span(number);
            span.resource.attributes = attributes.clone();
            span
        },
    ));
    let options = options(Format::VParquet5);
    let (built, bytes) = write(&Vec::from_iter(spans.chunks(500).map(batch)), &options);
    compare(&spans, &options, &built, File::open(bytes));
}
