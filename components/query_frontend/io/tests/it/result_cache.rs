//! A server that shares and caches results answers like one that does not: SAME, HIDDEN and GONE.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use serde_json::Value;
use vivace_block::Format;
use vivace_protocol::internal::Caller;
use vivace_protocol::tempopb::{QueryRangeRequest, QueryRangeResponse};
use vivace_redaction::{ByTenant, RunningRedaction};
use vivace_shards::BoxError;
use vivace_shards::rand::below;
use vivace_shards::time::{sleep, timeout, unix_nanos};
use vivace_testkit::{for_each_seed, seeds};

use crate::draw::{self, PERIOD, chance, pick};
use crate::non_interference::{content, pages, reader};
use crate::server::{Answer, Server, SpanLocation, Store, simulate};
use crate::spans::{SECOND, Span, trace_id};

const TRACES: u64 = 30;

fn first_second() -> u64 {
    (unix_nanos() / SECOND - 7200) / 60 * 60
}

/// A block for each 100 seconds, which splits some traces. With `has_live`, the spans of the fifth are live.
async fn start(
    spans: &[Span],
    first: u64,
    has_live: bool,
    result_cache: bool,
) -> Result<Server, BoxError> {
    let mut store = Store::default();
    (
        store.config.query_frontend.result_cache,
        store.has_own_blocks,
        store.latency,
    ) = (result_cache, true, Duration::from_millis(100));
    for number in 0..PERIOD / 100 {
        let own = Vec::from_iter(
            spans
                .iter()
                .filter(|span| (span.start / SECOND - first) / 100 == number)
                .cloned(),
        );
        let place = if has_live && number == 4 {
            SpanLocation::Live
        } else {
            SpanLocation::Block(Format::VParquet5, 1 << 30)
        };
        store.add("all", place, &own, None).await;
    }
    Server::start(store, 64 << 20, None).await
}

/// The time and the trace of each.
fn exemplars(answer: &Answer) -> Vec<String> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let all = list(&answer.json()["series"])
        .into_iter()
        .flat_map(|series| list(&series["exemplars"]));
    let mut all = Vec::from_iter(
        all.map(|one| format!("{} {:?}", one["timestampMs"], list(&one["labels"]).last())),
    );
    all.sort();
    all
}

async fn world() -> Result<(), BoxError> {
    let (first, has_live) = (first_second(), chance(2));
    let spans = draw::spans(TRACES, first);
    let (cached, plain) = (
        start(&spans, first, has_live, true).await?,
        start(&spans, first, has_live, false).await?,
    );
    let callers = [Caller::unrestricted("all"), reader("all", &draw::policy())];
    for _ in 0..6 {
        let (step, length) = (pick(&[5, 7, 15, 60]), pick(&[300, 420, 900]));
        let request = match below(6) {
            0 => format!("/api/metrics/query?q={}&start=", draw::metrics()),
            1 | 2 => draw::request(TRACES, first, false),
            _ => format!(
                "/api/metrics/query_range?q={}&step={step}s&exemplars={}&start=",
                draw::metrics(),
                pick(&[3, 20, 100])
            ),
        };
        for _ in 0..6 {
            if chance(6) {
                let traces = (1..=TRACES).filter(|_| chance(4)).map(trace_id).collect();
                let pending = (
                    "all".to_owned(),
                    Arc::new(RunningRedaction {
                        traces,
                        ..RunningRedaction::default()
                    }),
                );
                cached.redactions.replace(ByTenant::from([pending.clone()]));
                plain.redactions.replace(ByTenant::from([pending]));
            }
            let from = first - 120 + step * below(240 / step);
            let target = request
                .split_once("start=")
                .map_or(request.clone(), |(before, _)| {
                    format!("{before}start={from}&end={}", from + length)
                });
            let caller = &callers[usize::from(chance(3))];
            let (found, wanted) = (
                pages(&cached, caller, &target).await,
                pages(&plain, caller, &target).await,
            );
            assert_eq!(content(&found), content(&wanted), "{target}");
            assert_eq!(exemplars(&found[0]), exemplars(&wanted[0]), "{target}");
        }
    }
    assert!(cached.store.jobs.get() < plain.store.jobs.get());
    Ok(())
}

#[test]
fn cached_results_change_no_answer() -> vivace_testkit::Result {
    for_each_seed(seeds(8), |seed| {
        simulate(seed, world);
        Ok(())
    })
}

#[test]
fn jobs_run_once_for_ranges_that_move_and_outlive_their_first_client() {
    simulate(1, || async {
        let first = first_second();
        let server = start(&draw::spans(TRACES, first), first, false, true).await?;
        let ask = async |query: &str, steps: u64| {
            let start = (first - 600 + 15 * steps) * SECOND;
            let request = QueryRangeRequest {
                query: query.into(),
                start,
                end: start + 3600 * SECOND,
                step: 15 * SECOND,
                ..QueryRangeRequest::default()
            };
            let mut messages: Vec<QueryRangeResponse> = server
                .stream(&Caller::unrestricted("all"), "MetricsQueryRange", request)
                .await
                .unwrap();
            let last = messages.pop().unwrap();
            assert!(!last.series.is_empty());
            last.metrics.unwrap().total_jobs as usize
        };
        for query in ["{} | rate() by (span.n)", "{} >> {} | rate()"] {
            let leaves = timeout(Duration::from_millis(80), ask(query, 0));
            let others = async {
                sleep(Duration::from_millis(30)).await;
                join_all((1..10).map(|steps| ask(query, steps))).await
            };
            let (left, jobs) = join(leaves, others).await;
            assert!(left.is_err());
            assert_eq!(server.store.jobs.take(), jobs[0], "{query}");
            assert_eq!(
                (ask(query, 11).await, server.store.jobs.take()),
                (jobs[0], 0),
                "{query}"
            );
        }
        Ok(())
    });
}
