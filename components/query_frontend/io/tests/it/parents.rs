//! Consumers in a query's range keep their parents, also if those are in blocks before it.

use std::sync::Arc;

use serde_json::Value;
use vivace_block::keys::{BlockObject, block_object};
use vivace_block::{BlockMeta, Format};
use vivace_config::types::{Duration, hours, mins};
use vivace_protocol::internal::Caller;
use vivace_redaction::{ByTenant, RunningRedaction};
use vivace_shards::time::unix_nanos;

use crate::non_interference::{content, pages};
use crate::server::{Answer, Server, SpanLocation, Store, restricted, simulate};
use crate::spans::{SECOND, Span, Val, trace_id};
use crate::strategies::LOW;
use crate::trace_index::{State, add_indexes};

const BLOCK: SpanLocation = SpanLocation::Block(Format::VParquet5, 1 << 30);

/// The length of the queries' range, in seconds.
const RANGE: u64 = 300;

const WAITED: &str = "/api/metrics/query?q={ span:queueTime > 1m } | count_over_time()";
const MISSING: &str = "some parent spans before the time range";

/// The start of the queries' range, in Unix seconds.
fn range_start() -> u64 {
    (unix_nanos() / SECOND - 3600) / 60 * 60
}

/// A producer of `shop`, and the consumer of a service that starts `wait` seconds later, at the Unix second `consumed`.
fn message(trace: u64, service: &'static str, consumed: u64, wait: u64) -> (Span, Span) {
    let span = |id, name, kind, service, second: u64| Span {
        trace,
        id,
        parent: id - 1,
        name,
        kind,
        start: second * SECOND + 1_000_000,
        duration: 5_000_000,
        resource: vec![("service.name", Val::Text(service))],
        ..Span::default()
    };
    (
        span(1, "publish", 4, "shop", consumed - wait),
        span(2, "process", 5, service, consumed),
    )
}

/// Producers and consumers of `count` messages of `mail`, which are consumed evenly over the range.
fn backlog(start: u64, count: u64, wait: impl Fn(u64) -> u64) -> (Vec<Span>, Vec<Span>) {
    let consumed = |number: u64| start + number * RANGE / count;
    (0..count)
        .map(|number| message(1000 + number, "mail", consumed(number), wait(number)))
        .unzip()
}

/// Adds a block with one whole trace that ended at a Unix second.
async fn add_unrelated_block(store: &mut Store, second: u64) -> Arc<BlockMeta> {
    let spans = <[Span; 2]>::from(message(second, "other", second, 0));
    store.add("all", BLOCK, &spans, None).await.unwrap()
}

async fn ask(server: &Server, caller: &Caller, start: u64, target: &str) -> Answer {
    let target = format!("{target}&start={start}&end={}", start + RANGE);
    let answer = server.ask(std::slice::from_ref(caller), &target).await;
    assert_eq!(answer.0, 200, "{target}: {}", answer.2);
    answer
}

/// Returns the number of messages that have waited, and what the response lacks.
async fn waited(server: &Server, caller: &Caller, start: u64) -> (u64, String) {
    let answer = ask(server, caller, start, WAITED).await;
    let json = answer.json();
    assert_eq!(json["status"] == "PARTIAL", !answer.partial().is_empty());
    let count = json["series"][0]["value"].as_f64().unwrap_or(0.0);
    (count as u64, answer.partial().to_owned())
}

fn complete(count: u64) -> (u64, String) {
    (count, String::new())
}

fn everyone() -> Caller {
    Caller::unrestricted("all")
}

fn shop_and_mail() -> Caller {
    restricted("all", &["{ resource.service.name =~ `shop|mail` }"])
}

#[test]
fn a_backlog_gets_the_answers_of_whole_traces() {
    simulate(1, || async {
        let start = range_start();
        let (producers, consumers) = backlog(start, 300, |_| 1200);
        let (mut whole, mut split) = (Store::default(), Store::default());
        let all = [producers.clone(), consumers.clone()].concat();
        whole.add("all", SpanLocation::Live, &all, None).await;
        split.has_own_blocks = true;
        // The blocks are cut by time and by ID, so that the sample has no trace of the second of each pair.
        for of_minute in producers.chunks(60) {
            let (sampled, others): (Vec<_>, Vec<_>) =
                (of_minute.iter().cloned()).partition(|span| (span.trace - 1000) % 6 < 2);
            split.add("all", BLOCK, &sampled, None).await;
            split.add("all", BLOCK, &others, None).await;
        }
        split.add("all", BLOCK, &consumers[..200], None).await;
        (split.add("all", SpanLocation::Live, &consumers[200..], None)).await;
        let between = add_unrelated_block(&mut split, start - 400).await;
        let whole = Server::start(whole, 0, None).await?;
        let split = Server::start(split, 64 << 20, None).await?;
        let range = format!("start={start}&end={}", start + RANGE);
        let targets = [
            WAITED,
            "/api/metrics/query?q={ kind = consumer } | max_over_time(span:queueTime)",
            "/api/metrics/query?q={ kind = consumer } | count_over_time() by (parent:name, rootName)",
            "/api/metrics/query?q={ kind = producer } !> { kind = consumer } | count_over_time()",
            "/api/metrics/query?q={} | count_over_time() by (name, span:queueTime)",
            "/api/metrics/query_range?step=60s&q={ kind = producer } &> { name = `process` } | rate() by (name)",
            "/api/search?limit=500&q={ span:queueTime > 10m } | select(parent:name)",
            "/api/search?limit=100&order=newest&q={ kind = producer } > { kind = consumer }",
            "/api/search?limit=500&order=slowest&q={ name = `process` && span:queueTime != nil }",
            "/api/search?limit=5&q={ kind = producer } !> { kind = consumer }",
        ];
        for (caller, limits) in [
            (everyone(), None),
            (everyone(), Some(LOW)),
            (shop_and_mail(), None),
        ] {
            split.queries.set_whole_trace_limits(limits);
            for target in targets.map(|target| format!("{target}&{range}")) {
                let expected = content(&pages(&whole, &caller, &target).await);
                assert_eq!(expected[0].0, 200, "{target}: {expected:?}");
                for cache in ["cold", "warm"] {
                    let found = content(&pages(&split, &caller, &target).await);
                    assert_eq!(found, expected, "{cache}: {target}");
                }
            }
            assert_eq!(waited(&split, &caller, start).await, complete(300));
        }
        let data = block_object("all", between.block_id, BlockObject::Data);
        assert!(!split.store.reads.borrow().contains(&data));

        // GONE. The redacted traces are those that the sample had.
        let is_redacted = |trace: &u64| (trace - 1000) % 6 < 2;
        let redaction = RunningRedaction {
            traces: (1000..1300).filter(is_redacted).map(trace_id).collect(),
            ..RunningRedaction::default()
        };
        (split.redactions).replace(ByTenant::from([("all".to_owned(), Arc::new(redaction))]));
        assert_eq!(waited(&split, &everyone(), start).await, complete(200));
        let search = "/api/search?limit=500&q={ span:queueTime > 10m }";
        let found = ask(&split, &everyone(), start, search).await.json();
        assert_eq!(found["traces"].as_array().map(Vec::len), Some(200));
        Ok(())
    });
}

/// Stores producers in one block, and consumers in another.
async fn two_blocks(
    (producers, consumers): &(Vec<Span>, Vec<Span>),
    lookback: Duration,
) -> (Store, Arc<BlockMeta>) {
    let mut store = Store::default();
    store.config.query_frontend.parent_lookback = lookback;
    let earlier = store.add("all", BLOCK, producers, None).await;
    store.add("all", BLOCK, consumers, None).await;
    (store, earlier.unwrap())
}

#[test]
fn other_queries_run_no_more_jobs_and_read_no_earlier_block() {
    simulate(1, || async {
        let start = range_start();
        let (spans, mut jobs) = (backlog(start, 10, |_| 1200), Vec::new());
        for lookback in [hours(24), hours(0)] {
            let (store, earlier) = two_blocks(&spans, lookback).await;
            let server = Server::start(store, 64 << 20, None).await?;
            for target in [
                "/api/metrics/query?q={ kind = consumer } | rate()",
                "/api/metrics/query?q={ kind = server || kind = consumer } | rate() by (parent:name)",
                "/api/search?q={ kind = consumer }&order=slowest",
                "/api/search?q={ name = `publish` } > {}",
            ] {
                ask(&server, &everyone(), start, target).await;
            }
            let (reads, block) = (server.store.reads.take(), earlier.block_id.to_string());
            assert!(!reads.iter().any(|key| key.contains(&block)), "{reads:?}");
            jobs.push((server.store.jobs.get(), reads.len()));
        }
        assert_eq!(jobs[0], jobs[1]);
        Ok(())
    });
}

#[test]
fn without_orphans_no_earlier_block_is_read() {
    simulate(1, || async {
        let (start, mut store) = (range_start(), Store::default());
        let (producers, mut consumers) = backlog(start, 10, |_| 90);
        // A consumer that begins its trace has no parent to look for.
        consumers[0].parent = 0;
        (store.add("all", BLOCK, &[producers, consumers].concat(), None)).await;
        let earlier = add_unrelated_block(&mut store, start - 1000).await;
        let server = Server::start(store, 64 << 20, None).await?;
        assert_eq!(waited(&server, &everyone(), start).await, complete(9));
        let (reads, block) = (server.store.reads.take(), earlier.block_id.to_string());
        assert!(!reads.iter().any(|key| key.contains(&block)), "{reads:?}");
        Ok(())
    });
}

#[test]
fn a_trace_with_a_root_in_the_range_gets_its_earlier_producer_too() {
    simulate(1, || async {
        let start = range_start();
        let (producers, mut in_range) = backlog(start, 5, |_| 1200);
        let second_roots = Vec::from_iter(in_range.iter().map(|consumer| Span {
            id: 3,
            parent: 0,
            kind: 2,
            ..consumer.clone()
        }));
        in_range.extend(second_roots);
        let (store, _) = two_blocks(&(producers, in_range), hours(24)).await;
        let server = Server::start(store, 64 << 20, None).await?;
        for limit in [1, 20] {
            let search =
                format!("/api/search?limit={limit}&q={{ kind = consumer && parent:kind = nil }}");
            let found = ask(&server, &everyone(), start, &search).await.json();
            assert_eq!(found["traces"].as_array().map_or(0, Vec::len), 0, "{found}");
        }
        Ok(())
    });
}

#[test]
fn parents_are_found_within_the_lookback_only() {
    simulate(1, || async {
        let start = range_start();
        let spans = backlog(start, 10, |_| 2 * 3600);
        for (lookback, expected) in [(hours(2), 10), (mins(110), 0), (hours(0), 0)] {
            let server = Server::start(two_blocks(&spans, lookback).await.0, 0, None).await?;
            let found = waited(&server, &everyone(), start).await;
            assert_eq!(found, complete(expected), "{lookback:?}");
        }
        Ok(())
    });
}

#[test]
fn orphans_whose_parents_never_arrive_hide_no_backlog_of_another_service() {
    simulate(1, || async {
        let start = range_start();
        let (producers, mut consumers) = backlog(start, 10, |_| 1200);
        // They have the smaller IDs, so they fill the first sample.
        let lost = (1..1000).map(|trace| message(trace, "a \"b\"", start + trace % RANGE, 0).1);
        consumers.extend(lost);
        let (store, _) = two_blocks(&(producers, consumers), hours(24)).await;
        let server = Server::start(store, 64 << 20, None).await?;
        assert_eq!(waited(&server, &everyone(), start).await, complete(10));
        Ok(())
    });
}

#[test]
fn a_backlog_with_lost_producers_is_exact_or_partial() {
    simulate(1, || async {
        let start = range_start();
        // The consumers whose producers are lost have the smaller IDs, and fill the samples of the range's second half.
        for (lost, expected) in [(75, complete(20)), (900, (10, MISSING.to_owned()))] {
            let (producers, mut consumers) = backlog(start, 20, |number| 600 + number / 10 * 3000);
            let second_half = |trace| start + RANGE / 2 + trace * (RANGE / 2) / (lost + 1);
            consumers.extend((1..=lost).map(|id| message(id, "mail", second_half(id), 0).1));
            let mut store = Store::default();
            for spans in [&producers[..10], &producers[10..], &consumers] {
                store.add("all", BLOCK, spans, None).await;
            }
            add_unrelated_block(&mut store, start - 9000).await;
            let server = Server::start(store, 64 << 20, None).await?;
            for caller in [everyone(), shop_and_mail()] {
                assert_eq!(waited(&server, &caller, start).await, expected, "{lost}");
            }
        }
        Ok(())
    });
}

#[test]
fn a_search_finds_consumers_that_started_before_its_range_and_run_into_it() {
    simulate(1, || async {
        let start = range_start();
        // Neither block of producers is near the other, and the first sample has only the traces of the first.
        let (producers, mut consumers): (Vec<_>, Vec<_>) = (0..150)
            .map(|number| message(1000 + number, "mail", start - 20, 600 + number / 120 * 3000))
            .unzip();
        // These have the smaller IDs, and are orphans only within their block.
        let (mut near_producers, split): (Vec<_>, Vec<_>) = (1..600)
            .map(|id| message(id, "mail", start - 20, 1))
            .unzip();
        near_producers.push(message(600, "mail", start + 5, 0).0);
        consumers.extend(split);
        (consumers.iter_mut()).for_each(|consumer| consumer.duration = 60 * SECOND);
        for location in [BLOCK, SpanLocation::Live] {
            let mut store = Store::default();
            store.add("all", BLOCK, &producers[..120], None).await;
            store.add("all", BLOCK, &producers[120..], None).await;
            store.add("all", BLOCK, &near_producers, None).await;
            store.add("all", location, &consumers, None).await;
            let server = Server::start(store, 64 << 20, None).await?;
            for caller in [everyone(), shop_and_mail()] {
                for order in ["", "&order=slowest"] {
                    let search =
                        format!("/api/search?limit=500&q={{ span:queueTime > 1m }}{order}");
                    let answer = ask(&server, &caller, start, &search).await;
                    assert_eq!(answer.json()["traces"].as_array().map(Vec::len), Some(150));
                    assert_eq!(answer.partial(), "");
                }
                assert_eq!(waited(&server, &caller, start).await, complete(0));
            }
        }
        Ok(())
    });
}

#[test]
fn parents_in_too_many_blocks_make_the_result_partial() {
    simulate(1, || async {
        let start = range_start();
        // Each producer has a block of its own. The sample has all consumers, or two at a time if they start together.
        for (count, is_burst, found) in
            [(64, false, 64), (70, false, 64), (6, true, 6), (7, true, 6)]
        {
            let (producers, mut consumers) = backlog(start, count, |number| 600 + 100 * number);
            if is_burst {
                (consumers.iter_mut()).for_each(|span| span.start = (start + 100) * SECOND);
            }
            let mut store = Store::default();
            for producer in producers {
                store.add("all", BLOCK, &[producer], None).await;
            }
            store.add("all", BLOCK, &consumers, None).await;
            let server = Server::start(store, 64 << 20, None).await?;
            let missing = if found < count { MISSING } else { "" };
            for caller in [everyone(), shop_and_mail()] {
                let result = waited(&server, &caller, start).await;
                assert_eq!(result, (found, missing.to_owned()), "{count} messages");
            }
            let search = "/api/search?limit=500&q={ span:queueTime > 1m }";
            let search = ask(&server, &everyone(), start, search).await;
            assert_eq!(search.partial(), missing);
            // HIDDEN: for a reader who cannot see the producers, they have never arrived.
            let only_mail = restricted("all", &["{ resource.service.name = `mail` }"]);
            assert_eq!(waited(&server, &only_mail, start).await, complete(0));
        }
        Ok(())
    });
}

#[test]
fn a_backlog_that_is_consumed_in_a_burst_is_complete() {
    simulate(1, || async {
        let (start, mut store) = (range_start(), Store::default());
        let (producers, mut consumers) = backlog(start, 30, |number| 600 + 100 * number);
        for (number, consumer) in (0..).zip(&mut consumers) {
            consumer.start = (start + 100) * SECOND + number * SECOND / 10;
        }
        for producer in producers {
            store.add("all", BLOCK, &[producer], None).await;
        }
        store.add("all", BLOCK, &consumers, None).await;
        let server = Server::start(store, 64 << 20, None).await?;
        assert_eq!(waited(&server, &everyone(), start).await, complete(30));
        Ok(())
    });
}

#[test]
fn blocks_without_an_index_count_against_a_limit_unless_they_may_be_hidden() {
    simulate(1, || async {
        let start = range_start();
        for is_indexed in [false, true] {
            let (mut store, _) = two_blocks(&backlog(start, 10, |_| 7200), hours(24)).await;
            for number in 1..=256 {
                add_unrelated_block(&mut store, start - 10 * number).await;
            }
            if is_indexed {
                add_indexes(&mut store, "all", || State::Intact).await;
            }
            let server = Server::start(store, 64 << 20, None).await?;
            let expected = match is_indexed {
                true => complete(10),
                false => (0, MISSING.to_owned()),
            };
            assert_eq!(waited(&server, &everyone(), start).await, expected);
            assert_eq!(waited(&server, &shop_and_mail(), start).await, complete(10));
        }
        Ok(())
    });
}

#[test]
fn a_damaged_block_with_parents_is_named_unless_hidden_spans_could_cause_that() {
    simulate(1, || async {
        let start = range_start();
        let (mut store, earlier) = two_blocks(&backlog(start, 10, |_| 1200), hours(24)).await;
        let data = block_object("all", earlier.block_id, BlockObject::Data);
        store.objects.remove(&data);
        let server = Server::start(store, 0, None).await?;
        let missing = format!("block {}", earlier.block_id);
        assert_eq!(waited(&server, &everyone(), start).await, (0, missing));
        let only_mail = restricted("all", &["{ resource.service.name = `mail` }"]);
        let answer = ask(&server, &only_mail, start, WAITED).await;
        assert_eq!(
            (answer.partial(), &answer.json()["message"]),
            ("", &Value::Null)
        );
        Ok(())
    });
}
