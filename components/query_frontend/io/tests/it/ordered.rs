//! Ordered searches and searches over whole traces equal a naive evaluation, and cost what their answers need.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::Value;
use vivace_block::Format;
use vivace_protocol::internal::Caller;
use vivace_shards::BoxError;
use vivace_shards::rand::below;
use vivace_shards::time::unix_nanos;
use vivace_testkit::{for_each_seed, seeds};

use crate::draw::{chance, pick};
use crate::server::{Server, SpanLocation, Store, simulate};
use crate::spans::{SECOND, Span, Val};

const PERIOD: u64 = 40;
const TENTH: u64 = SECOND / 10;

/// A query, and how many spans of a trace it returns.
type Query = (&'static str, fn(&[Span]) -> usize);

fn count(spans: &[Span], passes: impl Fn(&Span) -> bool) -> usize {
    spans.iter().filter(|span| passes(span)).count()
}

const QUERIES: [Query; 8] = [
    ("{}", <[Span]>::len),
    ("{ status = error }", |all| count(all, |it| it.status == 2)),
    ("{ name = `a` && status = error }", |all| {
        count(all, |it| it.name == "a" && it.status == 2)
    }),
    ("{ name = `none` }", |_| 0),
    ("{ duration * 2 > 300ms }", |all| {
        count(all, |it| it.duration > TENTH * 3 / 2)
    }),
    ("{ name = `root` } > { status = error }", |all| {
        count(all, |it| it.parent == 1 && it.status == 2)
    }),
    ("{ name = `a` } && { name = `b` }", |all| {
        match ["a", "b"].map(|name| count(all, |it| it.name == name)) {
            [0, _] | [_, 0] => 0,
            [a, b] => a + b,
        }
    }),
    ("{ status != error } | by(name) | count() > 2", |all| {
        let groups = ["a", "b"].map(|name| count(all, |it| it.name == name && it.status != 2));
        groups.into_iter().filter(|spans| *spans > 2).sum()
    }),
];

/// All spans are within one second. Many traces have equal starts and durations.
fn trace(number: u64, second: u64, spans: u64) -> Vec<Span> {
    let span = |id: u64| Span {
        trace: number,
        id,
        parent: if id == 1 { 0 } else { 1 + below(id - 1) },
        name: if id == 1 { "root" } else { pick(&["a", "b"]) },
        status: if chance(6) { 2 } else { 0 },
        start: second * SECOND + (1 + below(5)) * TENTH,
        duration: (1 + below(3)) * TENTH,
        resource: vec![("service.name", Val::Text("shop"))],
        ..Span::default()
    };
    (1..=spans).map(span).collect()
}

/// Trace, start, spans in all, spans returned.
type Found = (u64, u64, usize, usize);

fn found(answer: &Value) -> Vec<Found> {
    let number = |value: &Value| value.as_u64().unwrap() as usize;
    let one = |trace: &Value| {
        let sets = trace["spanSets"].as_array().unwrap().iter();
        let start = trace["startTimeUnixNano"].as_str().unwrap();
        assert_eq!(trace["rootTraceName"], "root");
        assert_eq!(trace["serviceStats"].as_object().unwrap().len(), 1);
        (
            u64::from_str_radix(trace["traceID"].as_str().unwrap(), 16).unwrap(),
            start.parse().unwrap(),
            number(&trace["serviceStats"]["shop"]["spanCount"]),
            sets.map(|set| number(&set["matched"])).sum(),
        )
    };
    let traces = answer["traces"].as_array();
    traces.into_iter().flatten().map(one).collect()
}

fn naive(traces: &[Vec<Span>], query: Query, (start, end): (u64, u64), order: &str) -> Vec<Found> {
    let mut all = BTreeMap::new();
    for spans in traces {
        let first = spans.iter().map(|span| span.start).min().unwrap();
        let last = spans.iter().map(|it| it.start + it.duration).max().unwrap();
        let (trace, matched) = (spans[0].trace, query.1(spans));
        if matched > 0 && (start..=end).contains(&(first / SECOND)) {
            let key = if order == "slowest" {
                last - first
            } else {
                first
            };
            all.insert((Reverse(key), trace), (trace, first, spans.len(), matched));
        }
    }
    all.into_values().collect()
}

async fn search(server: &Server, target: &str) -> Value {
    let answer = server.ask(&[Caller::unrestricted("all")], target).await;
    assert_eq!(answer.0, 200, "{target}: {}", answer.2);
    answer.json()
}

async fn world() -> Result<(), BoxError> {
    let first = unix_nanos() / SECOND - 3600;
    let draw = |number| trace(number, first + below(PERIOD), 1 + below(8));
    let traces: Vec<_> = (1..=pick(&[30, 300])).map(draw).collect();
    let (count, cut) = (1 + below(5), pick(&[2, 20, 1 << 40]));
    let mut places = vec![Vec::new(); count as usize];
    for span in traces.iter().flatten() {
        let by_time = (span.start / SECOND - first) * count / PERIOD;
        let at = if chance(cut) { below(count) } else { by_time };
        places[at as usize].push(span.clone());
    }
    let mut store = Store::default();
    for spans in &places {
        let format = pick(&[Format::VParquet4, Format::VParquet5]);
        let block = SpanLocation::Block(format, pick(&[3000, 1 << 30]));
        let place = if chance(5) { SpanLocation::Live } else { block };
        store.add("all", place, spans, None).await;
    }
    store.config.query_frontend.search.target_bytes_per_job = pick(&[20_000, 1 << 30]);
    let server = Server::start(store, pick(&[0, 64 << 20]), None).await?;
    for _ in 0..30 {
        let (query, order) = (pick(&QUERIES), pick(&["newest", "slowest", "any"]));
        let start = first + pick(&[0, below(PERIOD / 2)]);
        let (end, limit) = (start + 1 + below(PERIOD), pick(&[1, 7, 40]));
        let expected = naive(&traces, query, (start, end), order);
        let target = format!(
            "/api/search?q={}&start={start}&end={end}&limit={limit}",
            query.0
        );
        if order == "any" {
            let some = found(&search(&server, &target).await);
            assert_eq!(some.len(), expected.len().min(limit), "{target}");
            assert!(some.iter().all(|one| expected.contains(one)), "{target}");
            continue;
        }
        let target = format!("{target}&order={order}");
        let mut next = target.clone();
        for page in 0..4 {
            let answer = search(&server, &next).await;
            let wanted = expected.chunks(limit).nth(page).unwrap_or_default();
            assert_eq!(found(&answer), wanted, "{target}, page {page}");
            match answer["nextCursor"].as_str().filter(|it| !it.is_empty()) {
                Some(cursor) => next = format!("{target}&cursor={cursor}"),
                None => {
                    assert!(expected.len() <= (page + 1) * limit, "{target}");
                    break;
                }
            }
        }
        // Without pages: whole traces that match, whichever part they were found by.
        let hinted = format!("{} with(most_recent=true)", query.0);
        let target = format!("/api/search?q={hinted}&start={start}&end={end}&limit={limit}");
        let some = found(&search(&server, &target).await);
        assert_eq!(some.is_empty(), expected.is_empty(), "{target}");
        assert!(some.iter().all(|one| expected.contains(one)), "{target}");
    }
    Ok(())
}

#[test]
fn answers_equal_a_naive_evaluation() -> vivace_testkit::Result {
    for_each_seed(seeds(12), |seed| {
        simulate(seed, world);
        Ok(())
    })
}

const TRACES: u64 = 12_000;

/// A block of 12 pages, and a small one with one span of each hundredth trace. Also returns the size of the former.
async fn large(first: u64) -> (Store, Vec<Vec<Span>>, u64) {
    let draw = |number| trace(number, first + below(3000), 4);
    let traces: Vec<_> = (1..=TRACES).map(draw).collect();
    let is_cut = |span: &Span| span.trace.is_multiple_of(100) && span.id == 4;
    let (cut, rest): (Vec<_>, Vec<_>) = traces.iter().flatten().cloned().partition(is_cut);
    let (mut store, block) = (
        Store::default(),
        SpanLocation::Block(Format::VParquet5, 1 << 30),
    );
    let meta = store.add("all", block, &rest, None).await.unwrap();
    store.add("all", block, &cut, None).await;
    (store, traces, meta.size)
}

#[test]
fn a_cut_trace_is_completed_from_its_own_pages() {
    simulate(1, || async {
        let first = unix_nanos() / SECOND - 3600;
        let (store, _, size) = large(first).await;
        let server = Server::start(store, 0, None).await?;
        let query = "{ trace:id = `1388` }";
        let target = format!("/api/search?q={query}&start={first}&end={}", first + 3000);
        let found = found(&search(&server, &target).await);
        assert!(matches!(found[..], [(5000, _, 4, 4)]), "{found:?}");
        let [_, whole] = server.store.costs.take();
        assert!((1..size).contains(&whole.read_bytes), "{whole:?} of {size}");
        assert!(whole.inspected_spans <= 4000 + 120, "{whole:?}");
        Ok(())
    });
}

#[test]
fn the_newest_traces_cost_their_own_pages() {
    simulate(1, || async {
        let first = unix_nanos() / SECOND - 3600;
        let (store, traces, _) = large(first).await;
        let server = Server::start(store, 64 << 20, None).await?;
        let ask = async |query: Query, end: u64, limit: usize| {
            let target = format!(
                "/api/search?q={}&start={first}&end={end}&limit={limit}&order=newest",
                query.0
            );
            let answer = search(&server, &target).await;
            let expected = naive(&traces, query, (first, end), "newest");
            assert_eq!(found(&answer), expected[..limit], "{target}");
            let [units, whole] = server.store.costs.take();
            units.inspected_spans + whole.inspected_spans
        };
        // A page has 1,000 traces; the small block is read whole.
        let pages = |count: u64| count * 4000 + 1000;
        for end in [3000, 1500, 700] {
            let spans = ask(QUERIES[0], first + end, 3).await;
            assert!(spans <= pages(3), "{spans} spans");
        }
        // A filter is evaluated once, for all time ranges.
        let evaluated = ask(QUERIES[2], first + 3000, 2).await;
        let spans = ask(QUERIES[2], first + 2000, 2).await;
        assert!(spans <= pages(2), "{spans} spans");
        assert!(spans < evaluated, "{spans} spans after {evaluated}");
        // Enough traces to need most pages, and some that are cut.
        ask(QUERIES[0], first + 3000, 400).await;
        Ok(())
    });
}
