//! The worked examples of the specification (traceql.md, appendix C, §5.6, and the accidents of appendix A that the engine decides).
//! Each query is run over live data and over blocks of both formats, and given to the evaluator too.

use std::collections::HashSet;

use vivace_block::Format;
use vivace_columns::{BatchChunk, Chunk, FieldReader, Level};
use vivace_engine::{AnswerOptions, EngineError, Plan, QueryError, TraceResult, answer, find};
use vivace_pause::{block_on, never};
use vivace_traceql::{Field, Query, Static, parse, validate};

use crate::chunks::Block;
use crate::data::{Attributes, Data, Event, Hidden, Link, Scope, Span, Trace, Value};
use crate::properties::{Asked, Places, check, dedicated};

pub fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

pub fn texts<const N: usize>(all: [&str; N]) -> Value {
    Value::Array(all.map(text).into())
}

pub fn attributes<const N: usize>(all: [(&str, Value); N]) -> Attributes {
    all.map(|(key, value)| (key.to_owned(), value)).into()
}

/// A span of kind server with nothing in it.
pub fn span(name: &str, id: u64, parent: Option<u64>) -> Span {
    Span {
        id,
        parent,
        name: name.to_owned(),
        kind: 2,
        status: 0,
        message: String::new(),
        start: 1_000_000_000 + id,
        duration: 1_000_000,
        attributes: Vec::new(),
        events: Vec::new(),
        links: Vec::new(),
        resource: 0,
        scope: 0,
    }
}

pub fn event<const N: usize>(name: &str, of: [(&str, Value); N]) -> Event {
    Event {
        offset: 2_000_000,
        name: name.to_owned(),
        attributes: attributes(of),
    }
}

pub fn data<const N: usize>(resources: [Attributes; N], spans: Vec<Span>) -> Data {
    Data {
        resources: resources.into(),
        scopes: vec![Scope {
            name: "lib".to_owned(),
            version: "1".to_owned(),
            attributes: Vec::new(),
        }],
        traces: vec![Trace { id: [7; 16], spans }],
    }
}

/// One service, one span with some attributes.
pub fn one<const N: usize>(of: [(&str, Value); N]) -> Data {
    let mut one = span("one", 1, None);
    one.attributes = attributes(of);
    data([attributes([("service.name", text("s"))])], vec![one])
}

fn parsed(query: &str) -> Query {
    let query = parse(query).unwrap_or_else(|error| panic!("{query}: {error}"));
    validate(&query).unwrap();
    query
}

fn run(plan: &Plan, mut chunk: impl Chunk) -> Result<Vec<TraceResult>, QueryError> {
    let matches = match block_on(find(plan, &mut chunk, &Default::default(), never)) {
        Ok(matches) => matches,
        Err(EngineError::Query(error)) => return Err(error),
        Err(other) => panic!("{other}"),
    };
    let options = AnswerOptions {
        spans_per_set: 0,
        ..AnswerOptions::default()
    };
    Ok(block_on(answer(plan, &mut chunk, matches, options, None, never)).unwrap())
}

/// Answers of all places.
fn everywhere(
    data: &Data,
    query: &str,
    of: &HashSet<(Level, String)>,
) -> [Result<Vec<TraceResult>, QueryError>; 3] {
    let query = parsed(query);
    let pipeline = query.search_pipeline().unwrap();
    let mut plan = Plan::new(pipeline, &[], &dedicated(of)).unwrap();
    if query.typed_hints(false).first_event() {
        plan.read_only_first_event(&[]);
    }
    let batch = data.batch();
    let block = |format| run(&plan, Block::write(&batch, format).chunk());
    [
        run(&plan, BatchChunk::new(&batch, never)),
        block(Format::VParquet5),
        block(Format::VParquet4),
    ]
}

/// By spanset: names of its spans, which start with distinct letters, in order.
fn sets(data: &Data, traces: &[TraceResult]) -> Vec<String> {
    let name = |id: vivace_model::SpanId| {
        let id = u64::from_be_bytes(id.0);
        let spans = &data.traces[0].spans;
        spans
            .iter()
            .find(|span| span.id == id)
            .unwrap()
            .name
            .clone()
    };
    let mut all = Vec::new();
    for set in traces.iter().flat_map(|trace| &trace.span_sets) {
        assert_eq!(set.matched as usize, set.spans.len());
        let mut names: Vec<String> = set.spans.iter().map(|span| name(span.span_id)).collect();
        names.sort();
        all.push(names.join(" "));
    }
    all.sort();
    all
}

/// Spansets of a query, the same everywhere.
fn found(data: &Data, query: &str) -> Vec<String> {
    let none = HashSet::new();
    let [live, v5, v4] = everywhere(data, query, &none);
    let found = sets(data, &live.unwrap());
    assert_eq!(sets(data, &v5.unwrap()), found, "{query}");
    assert_eq!(sets(data, &v4.unwrap()), found, "{query}");
    check(
        &Places::new(data),
        parsed(query).search_pipeline().unwrap(),
        &none,
        &Asked::default(),
    )
    .unwrap();
    found
}

#[track_caller]
pub fn matches(data: &Data, query: &str, expected: &str) {
    let expected: Vec<&str> = match expected {
        "" => Vec::new(),
        one => vec![one],
    };
    assert_eq!(found(data, query), expected, "{query}");
}

fn appendix_c() -> Data {
    let service = |name: &str| attributes([("service.name", text(name))]);
    let mut spans = vec![
        span("A", 1, None),
        span("B", 2, Some(1)),
        span("C", 3, Some(2)),
        span("D", 4, Some(3)),
    ];
    for (span, (kind, millis, resource)) in
        (spans.iter_mut()).zip([(2, 100, 0), (3, 80, 0), (2, 70, 1), (1, 10, 1)])
    {
        span.kind = kind;
        span.duration = millis * 1_000_000;
        span.resource = resource;
    }
    spans[0].status = 2;
    spans[0].attributes = attributes([("http.status", Value::Int(500))]);
    let tags = ("tags", texts(["x", "y"]));
    spans[2].attributes = attributes([("http.status", Value::Int(200)), tags]);
    spans[3].events = vec![event("retry", [])];
    data([service("fe"), service("be")], spans)
}

#[test]
fn lists_and_traces_that_lack_a_span() {
    let data = appendix_c();
    for (query, expected) in [
        ("{ name in (A|C|E) }", "A C"),
        ("{ name not in (A|C|E) }", "B D"),
        ("{ !(name not in (A|C|E)) }", "A C"),
        ("{ name not in (A|B) && name != `D` && name != `A` }", "C"),
        ("{ kind not in (server, client) }", "D"),
        ("{ .http.status in (200.0, 404) }", "C"),
        ("{ .http.status not in (200, 404) }", "A"),
        ("{ .http.status not in (200, `200`) }", "A"),
        ("{ .http.status not in (`200`, `404`) }", ""),
        ("{ .http.status not in () }", "A C"),
        ("{ .tags in (y, z) }", "C"),
        ("{ .tags not in (y, z) }", ""),
        ("{ .tags not in (v, z) }", "C"),
        ("{ name = `E` } !<< { nestedSetParent < 0 }", "A"),
        ("{ name = `D` } !<< { nestedSetParent < 0 }", ""),
        ("{ name = `A` } !<< { nestedSetParent < 0 }", "A"),
    ] {
        matches(&data, query, expected);
    }
}

#[test]
fn appendix_c_of_the_specification() {
    let data = appendix_c();
    for (query, expected) in [
        ("{ resource.service.name = \"be\" }", "C D"),
        ("{ .http.status >= 500 }", "A"),
        ("{ .http.status != 500 }", "C"),
        ("{ span.http.status = nil }", "B D"),
        ("{ duration > 50ms && kind = server }", "A C"),
        ("{ status = error } >> { kind = server }", "C"),
        ("{ kind = server } < { kind = client }", "B"),
        ("{ kind = client } > { kind = server }", "C"),
        (
            "{ event:name = \"retry\" && event:timeSinceStart < 5ms }",
            "D",
        ),
        (
            "{} | by(resource.service.name) | max(duration) > 90ms",
            "A B",
        ),
        ("{ .tags = \"y\" }", "C"),
        // Not every element differs.
        ("{ .tags != \"y\" }", ""),
        ("{} | avg(duration) = 65ms", "A B C D"),
        ("{ nestedSetParent < 0 }", "A"),
        ("{} !< {}", "D"),
        (
            "{ kind = server } | select(name, resource.service.name)",
            "A C",
        ),
    ] {
        matches(&data, query, expected);
    }
    let groups = found(&data, "{} | by(resource.service.name) | count() > 1");
    assert_eq!(groups, ["A B", "C D"]);
}

/// Answers that all places give.
pub fn same_answer(data: &Data, query: &str, of: &HashSet<(Level, String)>) -> Vec<TraceResult> {
    let [live, v5, v4] = everywhere(data, query, of).map(Result::unwrap);
    assert_eq!(live, v5, "{query}");
    assert_eq!(live, v4, "{query}");
    live
}

#[test]
fn what_answers_of_appendix_c_list() {
    let (data, none) = (appendix_c(), HashSet::new());
    let average = same_answer(&data, "{} | avg(duration) = 65ms", &none);
    let attributes = &average[0].span_sets[0].attributes;
    assert_eq!(&*attributes[0].0, "avg(duration)");
    assert_eq!(attributes[0].1.text(), "65ms");

    let query = "{ kind = server } | select(name, resource.service.name)";
    let selected = same_answer(&data, query, &none);
    let trace = &selected[0];
    assert_eq!((&*trace.root_name, &*trace.root_service), ("A", "fe"));
    assert_eq!(trace.duration_nano, 100_000_000);
    let services: Vec<_> = (trace.services.iter())
        .map(|service| (&*service.service, service.spans, service.errors))
        .collect();
    assert_eq!(services, [("be", 2, 0), ("fe", 2, 1)]);
    let set = &trace.span_sets[0];
    assert_eq!(set.spans[0].name.as_deref(), Some("A"));
    assert_eq!(set.spans[1].name.as_deref(), Some("C"));
    let service: Vec<_> = (set.spans[0].attributes.iter())
        .filter(|(name, _)| &**name == "service.name")
        .collect();
    assert_eq!(service[0].1, Static::String("fe".into()));

    // Grouping says what its groups are.
    let grouped = same_answer(&data, "{} | by(span.http.status)", &none);
    let mut values: Vec<String> = (grouped[0].span_sets.iter())
        .map(|set| {
            assert_eq!(&*set.attributes[0].0, "by(span.http.status)");
            set.attributes[0].1.text()
        })
        .collect();
    values.sort();
    assert_eq!(values, ["200", "500", "nil"]);
}

/// The tree of §5.6: 02 and 03 are children of 01, 04 of 02, 05 of 04; the parent of 06 is not there.
pub fn worked_tree() -> Data {
    let spans = vec![
        span("01", 1, None),
        span("02", 2, Some(1)),
        span("03", 3, Some(1)),
        span("04", 4, Some(2)),
        span("05", 5, Some(4)),
        span("06", 6, Some(99)),
    ];
    data([attributes([("service.name", text("s"))])], spans)
}

#[test]
fn relations_hold_below_a_missing_parent() {
    // 01 and 04 lack the same parent, 05 another one. 06 and 07 are each other's parent.
    let parents = [98, 1, 2, 98, 99, 7, 6];
    let spans = (1..)
        .zip(parents)
        .map(|(id, parent)| span(&format!("{id:02}"), id, Some(parent)));
    let data = data([Vec::new()], spans.collect());
    for (query, expected) in [
        ("{} > {}", "02 03"),
        ("{ name = \"01\" } >> {}", "02 03"),
        ("{ name = \"03\" } << {}", "01 02"),
        ("{} ~ {}", "01 04"),
        ("{} !< {}", "03 04 05"),
        ("{ name = \"06\" } !> {}", "01 02 03 04 05 06"),
        ("{ nestedSetParent < 0 } >> {}", ""),
        ("{ nestedSetLeft = 0 } > { nestedSetParent = 0 }", "02 03"),
    ] {
        matches(&data, query, expected);
    }
}

#[test]
fn the_worked_tree() {
    let data = worked_tree();
    for (query, expected) in [
        ("{ name = \"01\" } > {}", "02 03"),
        ("{ name = \"01\" } >> {}", "02 03 04 05"),
        ("{ name = \"01\" } !> {}", "01 04 05 06"),
        ("{ name = \"06\" } !> {}", "01 02 03 04 05 06"),
        ("{} < {}", "01 02 04"),
        ("{} << {}", "01 02 04"),
        ("{} ~ {}", "02 03"),
        ("{ name = \"01\" } &> {}", "01 02 03"),
        ("{} !> {}", "01 06"),
        ("{} !< {}", "03 05 06"),
        ("{} !~ {}", "01 04 05 06"),
        ("{} &>> {}", "01 02 03 04 05"),
        // Only the right side of plain forms is given.
        (
            "{ name = \"01\" } > { name = \"02\" } > { name = \"04\" }",
            "04",
        ),
        ("{ name = \"zz\" } > {}", ""),
        ("{ name = \"zz\" } !> { name = \"06\" }", "06"),
        ("{ name = \"01\" } >> { name = \"zz\" }", ""),
        ("{ name = \"01\" } && { name = \"zz\" }", ""),
        ("{ name = \"01\" } || { name = \"zz\" }", "01"),
        ("{ name = \"01\" } !> {} | { name != \"04\" }", "01 05 06"),
    ] {
        matches(&data, query, expected);
    }
}

#[test]
fn structural_operators_take_one_spanset() {
    let data = appendix_c();
    let query = "({} | by(resource.service.name)) >> ({ kind = server })";
    for answer in everywhere(&data, query, &HashSet::new()) {
        assert_eq!(answer.unwrap_err(), QueryError::SeveralSpansets);
    }
    let joined = "({} | by(resource.service.name) | coalesce()) >> ({ kind = server })";
    matches(&data, joined, "C");
    let either = "({} | by(resource.service.name)) && ({ kind = server })";
    matches(&data, either, "A B C D");
}

/// §5.3, what is stored and what matches.
#[test]
fn types_and_missing_values() {
    let ints = one([("i", Value::Int(5)), ("f", Value::Float(5.0))]);
    for (query, expected) in [
        // Numbers compare as numbers.
        ("{ span.i = 5.0 }", "one"),
        ("{ span.i > 4.5 }", "one"),
        ("{ 4.5 < span.i }", "one"),
        ("{ span.i != 5.0 }", ""),
        ("{ span.i != 5.5 }", "one"),
        ("{ span.i < 5.5 && span.i > 4 }", "one"),
        ("{ span.f = 5 }", "one"),
        ("{ .f >= 5 }", "one"),
        ("{ span.f < 5 }", ""),
        ("{ span.f = 3 || span.f = 5 }", "one"),
        ("{ span.i + 0 = 5.0 }", "one"),
        ("{ span.i = span.f }", "one"),
        ("{ span.i != nil && span.i = 5.0 }", "one"),
        ("{} | by(span.i) | { span.i = 5.0 }", "one"),
        ("{ duration > 1.5 }", "one"),
        // The same within other expressions.
        ("{ (span.i = 5.0) = true }", "one"),
        ("{ (span.i = 5) = true }", "one"),
        // `select` changes nothing.
        ("{ span.i = 5.0 } | select(span.i)", "one"),
        ("{ span.i = 6.0 } | select(span.i)", ""),
        ("{} | select(span.i) | { span.i = 5 }", "one"),
        ("{ span.missing != 1 }", ""),
        ("{ span.missing !~ \"x\" }", ""),
        ("{ span.missing = nil }", "one"),
        ("{ span.missing != nil }", ""),
        ("{ span.i = nil }", ""),
        ("{ (span.missing = nil) = true }", "one"),
    ] {
        matches(&ints, query, expected);
    }
}

#[test]
fn negation_finds_no_span_without_the_attribute() {
    let data = one([("a", Value::Int(3)), ("b", Value::Int(5))]);
    for (query, expected) in [
        ("{ !(span.a = 1) }", "one"),
        ("{ !(span.none = 1) }", ""),
        ("{ !(span.a = 1) || span.b = 2 }", "one"),
        ("{ !(span.a = 1 && span.none = 1) }", "one"),
        ("{ !(span.a = 3 && span.none = 1) }", ""),
        ("{ !(span.none + 1 = 2) }", ""),
        ("{ !(span.none =~ \"x\") }", ""),
        ("{ span.none || span.b = 5 }", "one"),
        ("{ true || span.none = 1 }", "one"),
        ("{ span.b = 5 || span.none }", "one"),
        // No boolean.
        ("{ span.a }", ""),
        ("{ !span.a }", ""),
        ("{ 2 < span.a }", "one"),
        ("{ 3 < span.a }", ""),
        ("{ 10 >= span.a }", "one"),
        // The base stands on the left.
        ("{ span.a ^ 2 = 9 }", "one"),
        ("{ -span.none = 1 }", ""),
    ] {
        matches(&data, query, expected);
    }
}

#[test]
fn unscoped_attributes() {
    let mut both = span("both", 1, None);
    both.attributes = attributes([("x", Value::Int(1)), ("d", text("1"))]);
    let mut below = span("below", 2, Some(1));
    below.attributes = attributes([("name", text("GET"))]);
    let resource = attributes([("x", Value::Int(2)), ("d", text("2"))]);
    let data = data([resource], vec![both, below]);
    for (query, expected) in [
        // The span's value hides the resource's, in columns of their own too.
        ("{ .x = 2 }", "below"),
        ("{ .x = 1 }", "both"),
        ("{ .d = \"2\" }", "below"),
        // Absent in span or in resource.
        ("{ .x = nil }", "below"),
        ("{ .service.name = nil }", "below both"),
        ("{ resource.service.name = \"\" }", "below both"),
        // An attribute, not the intrinsic.
        ("{ name = \"below\" && .name = \"below\" }", ""),
        ("{ name = \"below\" && .name = \"GET\" }", "below"),
    ] {
        matches(&data, query, expected);
    }
}

#[test]
fn arrays() {
    let data = one([
        ("arr", texts(["a", "b"])),
        ("single", texts(["a"])),
        ("none", texts([])),
        ("number", Value::Array(vec![Value::Int(2)])),
        ("mixed", Value::Hidden(Hidden::MixedArray)),
    ]);
    for (query, expected) in [
        ("{ span.arr = \"a\" }", "one"),
        // No element equals.
        ("{ span.arr != \"a\" }", ""),
        ("{ span.arr != \"c\" }", "one"),
        ("{ span.arr != nil && span.arr != \"a\" }", ""),
        ("{ span.arr = \"a\" || span.arr = \"b\" }", "one"),
        ("{ span.arr =~ \"b|c\" }", "one"),
        ("{ span.arr !~ \"b\" || span.single !~ \"b\" }", "one"),
        ("{ span.arr !~ \"b\" }", ""),
        ("{ span.arr > \"a\" }", "one"),
        ("{ span.arr = 1 }", ""),
        // One element is a plain value (R3).
        ("{ span.number + 1 = 3 }", "one"),
        // Of no elements no comparison holds, but the key is there.
        ("{ span.none != \"a\" }", ""),
        ("{ span.none != nil }", "one"),
        ("{ span.none = nil }", ""),
        // Mixed ones are neither there nor missing (R4).
        ("{ span.mixed != nil }", ""),
        ("{ span.mixed = nil }", ""),
        ("{ span.mixed = \"a\" }", ""),
    ] {
        matches(&data, query, expected);
    }
    for (query, error) in [
        ("{ span.arr + 1 = 2 }", QueryError::ArrayArithmetic),
        ("{ span.arr = span.arr }", QueryError::ArrayWithArray),
    ] {
        for answer in everywhere(&data, query, &HashSet::new()) {
            assert_eq!(answer.unwrap_err(), error, "{query}");
        }
    }
    // What conditions let through is listed (R3).
    let listed = same_answer(&data, "{ span.arr =~ \"b\" }", &HashSet::new());
    let attributes = &listed[0].span_sets[0].spans[0].attributes;
    assert_eq!(attributes[..], [("arr".into(), Static::String("b".into()))]);
}

#[test]
fn zero_divisors_fail() {
    let data = one([("a", Value::Int(1)), ("zero", Value::Int(0))]);
    for (query, error) in [
        ("{ span.a / span.zero = 1 }", QueryError::DivisionByZero),
        ("{ span.a % 0 = 1 }", QueryError::ModuloByZero),
        (
            "{} | max(span.a / span.zero) > 1",
            QueryError::DivisionByZero,
        ),
        ("{} | by(span.a % span.zero)", QueryError::ModuloByZero),
    ] {
        for answer in everywhere(&data, query, &HashSet::new()) {
            assert_eq!(answer.unwrap_err(), error, "{query}");
        }
    }
    // Sides that don't matter fail nothing. Doubles never fail.
    matches(&data, "{ span.a = 2 && span.a / span.zero = 1 }", "");
    matches(&data, "{ span.a / 0.0 > 1 }", "one");
}

#[test]
fn the_last_filter_can_test_only_the_first_event() {
    let with_events = |name: &str, id, values: &[i64]| {
        let mut span = span(name, id, (id > 1).then_some(1));
        span.events = vec![event("log", [])];
        let valued = |&k: &i64| event(&format!("e{k}"), [("k", Value::Int(k))]);
        span.events.extend(values.iter().map(valued));
        span
    };
    let spans = vec![
        span("root", 1, None),
        with_events("up", 2, &[1, 2]),
        with_events("down", 3, &[2, 1]),
        with_events("log", 4, &[]),
    ];
    let data = data([Vec::new()], spans);
    for (query, expected) in [
        ("{ event.k = 1 }", "up"),
        ("{ event.k + 1 = 3 }", "down"),
        ("{ event.k = nil }", "log"),
        ("{ event.k = nil || !(event.k = 1) }", "down log"),
        ("{ name = \"root\" }", "root"),
        // Earlier filters test all events. The event that they match is tested, if it has the field.
        ("{ event:name = \"e2\" } | { event.k = 2 }", "down up"),
        ("{ event:name = \"e2\" } | { event.k = 1 }", ""),
        ("{ event:name = \"log\" } | { event.k = 1 }", "up"),
        ("{ name = \"root\" } > {} | { event.k = 2 }", "down"),
        ("{} > { event.k = 1 } | { event.k = 1 }", "down up"),
        ("{ event.k = 1 } | count() = 2", "down up"),
    ] {
        let query = format!("{query} with(first_event=true)");
        for answer in everywhere(&data, &query, &HashSet::new()) {
            assert_eq!(sets(&data, &answer.unwrap()).concat(), expected, "{query}");
        }
    }
}

#[test]
fn labels_can_come_from_the_first_event_alone() {
    let mut only = span("only", 1, None);
    only.events = vec![
        event("log", []),
        event("first", [("a", Value::Int(1))]),
        event("second", [("a", Value::Int(2)), ("b", Value::Int(3))]),
    ];
    let batch = data([Vec::new()], vec![only]).batch();
    let labels = ["event.a", "event.b"].map(|name| Field::parse(name).unwrap());
    for (query, expected) in [
        ("{}", [Static::Int(1), Static::Nil]),
        ("{} | count() = 1", [Static::Int(1), Static::Nil]),
        ("{ event.b = 3 } | {}", [Static::Int(2), Static::Int(3)]),
    ] {
        let (query, none) = (parsed(query), dedicated(&HashSet::new()));
        let mut plan = Plan::new(query.search_pipeline().unwrap(), &labels, &none).unwrap();
        plan.read_only_first_event(&labels);
        let mut chunk = BatchChunk::new(&batch, never);
        let found = block_on(find(&plan, &mut chunk, &Default::default(), never)).unwrap();
        let read = |field| FieldReader::new(&chunk, field, chunk.events(), None);
        let values = [0, 1].map(|label| read(&labels[label]).value(0, &found.selection));
        assert!(found.selection.spans.contains(0));
        assert_eq!(values, expected, "{query}");
    }
}

#[test]
fn events_and_links() {
    let mut two = span("two", 1, None);
    two.events = vec![
        event("a", [("k", Value::Int(1))]),
        event("b", [("k", Value::Int(2)), ("only", Value::Int(7))]),
    ];
    two.links = vec![Link {
        trace_id: [0x0a; 16],
        span_id: 0x00cd,
        attributes: attributes([("l", Value::Bool(true))]),
    }];
    let none = span("none", 2, Some(1));
    let data = data([Vec::new()], vec![two, none]);
    for (query, expected) in [
        // R5: one and the same event.
        ("{ event:name = \"a\" && event.k = 1 }", "two"),
        ("{ event:name = \"a\" && event.k = 2 }", ""),
        // Filters look at events on their own.
        ("{ event:name = \"a\" } && { event:name = \"b\" }", "two"),
        ("{ event:name != \"a\" }", "two"),
        // Spans without events match no condition on them.
        ("{ event:name != nil }", "two"),
        ("{ event:name = \"\" }", ""),
        ("{ event:timeSinceStart >= 0s }", "two"),
        ("{ !(event:name = \"zz\") }", "two"),
        ("{ !(event.k = 1) }", "two"),
        // One event lacks the key.
        ("{ event.only = nil }", "two"),
        ("{ event.k = nil }", ""),
        ("{ event.zz = nil }", "two"),
        ("{ !(event.k = nil) }", "two"),
        ("{ link.l }", "two"),
        ("{ link:spanID = \"00000000000000cd\" }", "two"),
        ("{ link:traceID != \"\" }", "two"),
        ("{ link.l && event.k = 2 }", "two"),
        // Where it is only read, there is something.
        ("{} | by(event:name) | count() = 1", ""),
    ] {
        if query.starts_with("{} |") {
            assert_eq!(found(&data, query), ["none", "two"]);
            continue;
        }
        matches(&data, query, expected);
    }
    let value = |query: &str, name: &str, span: usize| {
        let answers = same_answer(&data, query, &HashSet::new());
        let spans = &answers[0].span_sets[0].spans;
        let mut all = spans[span].attributes.iter();
        all.find(|(key, _)| &**key == name).unwrap().1.clone()
    };
    let text = |text: &str| Static::String(text.into());
    // The last one that met the conditions.
    assert_eq!(
        value("{ event:name =~ \"a|b\" }", "event:name", 0),
        text("b")
    );
    assert_eq!(value("{ event:name = \"a\" }", "event:name", 0), text("a"));
    assert_eq!(value("{} | select(event:name)", "event:name", 1), text(""));
    let since = value(
        "{} | select(event:timeSinceStart)",
        "event:timeSinceStart",
        1,
    );
    assert_eq!(since, Static::Duration(0));
    let link = value("{} | select(link:spanID)", "link:spanID", 1);
    assert_eq!(link, text("0000000000000000"));
    let groups = same_answer(&data, "{} | by(event:name)", &HashSet::new());
    let mut values: Vec<_> = (groups[0].span_sets.iter())
        .map(|set| set.attributes[0].1.text())
        .collect();
    values.sort();
    assert_eq!(values, ["", "a"]);
}

#[test]
fn ids() {
    let mut data = one([]);
    data.traces[0].id = *b"\0\x0b\0\0\0\0\0\0\0\0\0\0\0\0\0\x01";
    data.traces[0].spans[0].id = 0x00cd;
    for (query, expected) in [
        ("{ trace:id = \"b0000000000000000000000000001\" }", "one"),
        ("{ trace:id = \"000b0000000000000000000000000001\" }", "one"),
        ("{ trace:id = \"000B0000000000000000000000000001\" }", "one"),
        ("{ trace:id != \"000B0000000000000000000000000001\" }", ""),
        ("{ trace:id =~ \"B0+1|AB\" }", "one"),
        (
            "{ (trace:id = \"000b0000000000000000000000000001\") = true }",
            "one",
        ),
        ("{ span:id = \"00000000000000cd\" }", "one"),
        ("{ span:id = \"CD\" }", "one"),
        ("{ span:id != \"cd\" }", ""),
        ("{ \"0\" = span:parentID }", "one"),
        ("{ span:id > \"00000000000000ab\" }", "one"),
        ("{ span:id =~ \".*cd\" }", "one"),
        ("{ span:id =~ \"cd\" }", "one"),
        ("{ span:parentID = \"0000000000000000\" }", "one"),
    ] {
        matches(&data, query, expected);
    }
}
