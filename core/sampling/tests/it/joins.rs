//! Structural and aggregate queries vote as a search over the whole trace selects.

use serde_json::Value;
use vivace_columns::BatchChunk;
use vivace_engine::{Dedicated, Plan, Scope, find};
use vivace_model::{
    EventRow, Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId,
};
use vivace_pause::{block_on, never};
use vivace_sampling::{Candidate, Code};
use vivace_testkit::{fuzz_iterations, seeds, span_row};

use crate::support::*;

#[derive(Clone, Copy, Debug)]
struct Node {
    trace: TraceId,
    id: u64,
    /// 0: it is a root.
    parent: u64,
    name: &'static str,
    service: &'static str,
    has_failed: bool,
    millis: u64,
    n: Option<i64>,
    event: Option<&'static str>,
}

fn node(trace: TraceId, id: u64, parent: u64, name: &'static str) -> Node {
    Node {
        trace,
        id,
        parent,
        name,
        service: "web",
        has_failed: false,
        millis: 1,
        n: None,
        event: None,
    }
}

fn batch_of(nodes: &[Node]) -> SpanBatch {
    let b = &mut SpanBatchBuilder::new();
    for node in nodes {
        let (key, service) = (b.intern("service.name"), b.intern(node.service));
        b.attribute(Owner::Resource, key, vivace_model::Value::string(service));
        let resource = b.resource(0, StringId(0), &[]).unwrap();
        let scope = b.scope(StringId(0), StringId(0), 0, StringId(0)).unwrap();
        if let Some(n) = node.n {
            let key = b.intern("n");
            b.attribute(Owner::Span, key, vivace_model::Value::int(n));
        }
        if let Some(name) = node.event {
            let name = b.intern(name);
            b.event(EventRow {
                name,
                ..EventRow::default()
            });
        }
        let start = START + node.id * MILLI;
        let row = SpanRow {
            parent_span_id: (node.parent > 0).then_some(SpanId(node.parent.to_be_bytes())),
            name: b.intern(node.name),
            status_code: if node.has_failed { 2 } else { 0 },
            start_unix_nano: start,
            end_unix_nano: start + node.millis * MILLI,
            ..span_row(node.trace, SpanId(node.id.to_be_bytes()), resource, scope)
        };
        b.end_span(row).unwrap();
    }
    b.finish().unwrap()
}

/// Summaries of traces over several batches, by id.
fn observed(sampler: &mut Sampler, batches: &[SpanBatch]) -> Vec<Candidate> {
    let mut all: Vec<Candidate> = Vec::new();
    for batch in batches {
        for part in sampler.candidates(batch) {
            match all.iter_mut().find(|one| one.id == part.id) {
                Some(one) => _ = sampler.rules.merge(&mut one.summary, &part.summary),
                None => all.push(part),
            }
        }
    }
    all.sort_by_key(|one| one.id);
    all
}

fn resolved(sampler: &mut Sampler, batches: &[SpanBatch]) -> Vec<Candidate> {
    let (mut all, pause) = (observed(sampler, batches), never);
    block_on(sampler.rules.resolve_all(&mut all, batches.iter(), pause));
    assert!(!(all.iter()).any(|one| sampler.rules.needs_spans(&one.summary)));
    all
}

fn are_kept(policies: &[Value], batches: &[SpanBatch]) -> Vec<bool> {
    let mut sampler = Sampler::of(policies);
    let candidates = resolved(&mut sampler, batches);
    let verdicts = sampler.decide(&candidates);
    verdicts.iter().map(|verdict| verdict.kept).collect()
}

/// The engine on a batch with the whole trace and nothing else. None: the search fails.
fn search(query: &str, trace: &[Node]) -> Option<bool> {
    let query = vivace_traceql::parse(query).unwrap();
    let plan = Plan::new(query.search_pipeline().unwrap(), &[], &Dedicated::default()).unwrap();
    let (pause, scope) = (never, Scope::default());
    let batch = batch_of(trace);
    let mut chunk = BatchChunk::new(&batch, never);
    let matches = block_on(find(&plan, &mut chunk, &scope, pause)).ok()?;
    Some(!matches.selection.spans.is_empty())
}

fn pick<T: Copy>(random: &mut fastrand::Rng, all: &[T]) -> T {
    all[random.usize(..all.len())]
}

/// Trees with orphans, and some without a root.
fn random_trace(random: &mut fastrand::Rng, trace: TraceId) -> Vec<Node> {
    let first = 1 + u64::from(random.f64() < 0.15);
    let nodes = (first..first + random.u64(1..9)).map(|id| Node {
        service: pick(random, &["web", "db"]),
        has_failed: random.f64() < 0.25,
        millis: random.u64(1..30),
        n: random.bool().then(|| random.i64(0..4)),
        event: (random.f64() < 0.3).then_some("exception"),
        ..node(
            trace,
            id,
            match id {
                1 => 0,
                _ if random.f64() < 0.1 => 99,
                _ => random.u64(1..id),
            },
            pick(random, &["a", "b", "c"]),
        )
    });
    nodes.collect()
}

fn random_filter(random: &mut fastrand::Rng) -> String {
    const TERMS: &[&str] = &[
        "name = `a`",
        "name != `b`",
        "status = error",
        "resource.service.name = `db`",
        "duration > 10ms",
        "span.n > 1",
        "span.n = nil",
        "!(span.n = 1)",
        "span.n + 1 = 2",
        "event:name = `exception`",
        "span:childCount > 1",
        "span:selfTime > 5ms",
        "span:criticalTime > 5ms",
        "parent:name = `a`",
        "parent.span.n > 1",
        "parent.resource.service.name = `db`",
        "nestedSetParent < 0",
        "trace:duration > 20ms",
        "trace:duration < 30ms",
        "trace:rootName = `a`",
        "duration > trace:duration / 2",
    ];
    let (one, other) = (pick(random, TERMS), pick(random, TERMS));
    match random.u32(..8) {
        0 => "{}".to_owned(),
        1 | 2 => format!("{{ {one} && {other} }}"),
        3 => format!("{{ {one} || {other} }}"),
        _ => format!("{{ {one} }}"),
    }
}

fn random_pipeline(random: &mut fastrand::Rng, depth: u32) -> String {
    const OPERATORS: &[&str] = &[
        ">", ">>", "<", "<<", "~", "!>", "!>>", "!<", "!<<", "!~", "&>", "&>>", "&<<", "&~", "&&",
        "||",
    ];
    const STAGES: &[&str] = &[
        "count() > 1",
        "count() = 2",
        "count() < 3",
        "avg(duration) > 12ms",
        "sum(span.n) >= 3",
        "by(name) | count() > 1",
        "by(status) | coalesce() | count() > 2",
        "select(span.n)",
    ];
    let mut text = match depth > 0 && random.f64() < 0.7 {
        true => format!(
            "({}) {} ({})",
            random_pipeline(random, depth - 1),
            pick(random, OPERATORS),
            random_pipeline(random, depth - 1)
        ),
        false => random_filter(random),
    };
    match random.u32(..8) {
        0 | 1 => text += &format!(" | {}", pick(random, STAGES)),
        2 => text += &format!(" | {}", random_filter(random)),
        _ => {}
    }
    text
}

#[test]
fn random_queries_vote_as_a_search_selects() {
    let (mut selected, mut compared) = (0, 0);
    for seed in seeds(fuzz_iterations(400)) {
        let random = &mut fastrand::Rng::with_seed(seed);
        let queries = [(); 2].map(|()| random_pipeline(random, 2));
        let is_valid = |text: &String| {
            vivace_traceql::parse(text).is_ok_and(|query| vivace_traceql::validate(&query).is_ok())
        };
        if !queries.iter().all(is_valid) {
            continue;
        }
        let [query, other] = &queries;
        let mut sampler = Sampler::of(&[traceql(query)]);
        if sampler.rules.trace_queries().is_none() {
            continue;
        }
        let traces: Vec<_> = (1..=12).map(|at| random_trace(random, id(at))).collect();
        // Some spans come twice.
        let mut nodes = traces.concat();
        nodes.extend_from_within(..random.usize(..10));
        random.shuffle(&mut nodes);
        let batches: Vec<_> = (nodes.chunks(random.usize(1..40))).map(batch_of).collect();

        let alone = resolved(&mut sampler, &batches);
        let alone = sampler.decide(&alone);
        let shadow = with(named("other", traceql(other)), "mode", "shadow");
        let nested = are_kept(&[shadow, and(&[errors(), traceql(query)])], &batches);
        let dropped = are_kept(&[always(), dropping(&[traceql(query)])], &batches);
        let negated = are_kept(&[not(traceql(query))], &batches);
        for (at, trace) in traces.iter().enumerate() {
            let Some(wanted) = search(query, trace) else {
                continue;
            };
            let has_error = trace.iter().any(|node| node.has_failed);
            assert_eq!(
                [alone[at].kept, nested[at], !dropped[at], !negated[at]],
                [wanted, wanted && has_error, wanted, wanted],
                "seed {seed}: {query} on {trace:#?}"
            );
            selected += usize::from(wanted);
            compared += 1;
        }
    }
    assert!(
        vivace_testkit::has_other_seeds() || selected > compared / 10,
        "{selected} of {compared}"
    );
}

#[test]
fn only_traces_whose_vote_depends_on_the_query_are_joined() {
    let query = traceql("{ name = `a` } >> { name = `b` } | count() > 1");
    let mut sampler = Sampler::of(&[and(&[errors(), query])]);
    let trace = |number, names: &[&'static str], has_failed| {
        let nodes = (1..).zip(names).map(|(at, name)| Node {
            has_failed,
            ..node(id(number), at, at - 1, name)
        });
        batch_of(&nodes.collect::<Vec<_>>())
    };
    let batches = [
        trace(1, &["a", "b", "b"], true),
        trace(2, &["a", "b", "b"], false),
        trace(3, &["a", "c", "c"], true),
        trace(4, &["b", "a"], true),
    ];
    let all = observed(&mut sampler, &batches);
    let needs = all.iter().map(|c| sampler.rules.needs_spans(&c.summary));
    assert!(needs.eq([true, false, false, true]));
    // Until then the policy abstains.
    let votes = sampler.rules.explain(all[0].id, &all[0].summary).votes;
    assert!(votes[0].error.is_some());
}

#[test]
fn a_query_that_fails_on_one_trace_abstains_for_that_one() {
    let batch = batch_of(&[1, 0, 2, 9].map(|n| Node {
        n: Some(n),
        ..node(id(n as u128 + 1), 1, 0, "a")
    }));
    let query = traceql("{ 4 % span.n = 0 } | count() = 1");
    let batches = std::slice::from_ref(&batch);
    let keeping = are_kept(std::slice::from_ref(&query), batches);
    assert_eq!(keeping, [false, true, true, false]);
    let dropping = are_kept(&[always(), dropping(&[query])], batches);
    assert_eq!(dropping, [true, false, false, true]);
}

#[test]
fn large_batches_and_single_spans_join_alike() {
    let chain = |trace, spans| (1..=spans).map(move |at| node(id(trace), at, at - 1, "a"));
    let nodes: Vec<Node> = chain(1, 30_000).chain(chain(2, 29_999)).collect();
    let (large, small) = nodes.split_at(29_000);
    let small = small.chunks(200).map(batch_of);
    let batches: Vec<_> = small.chain([batch_of(large)]).collect();
    let query = traceql("{ nestedSetParent < 0 } >> { name = `a` } | count() = 29999");
    assert_eq!(are_kept(&[query], &batches), [true, false]);
}

#[test]
fn a_set_has_sixteen_queries() {
    let set = |count| {
        let policy = |n| named(&format!("p{n}"), traceql(&format!("{{}} | count() > {n}")));
        set_of(&(0..count).map(policy).collect::<Vec<_>>())
    };
    Sampler::new(&set(16));
    assert_eq!(refusal(&set(17)).code, Code::TooMany);
}
