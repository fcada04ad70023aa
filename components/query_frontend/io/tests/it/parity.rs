//! SAME on the path that a cluster takes: traces arrive in parts, results come from rollups, projections, scans and live data, and
//! each passes through its wire form and the result cache. The reference has all spans in one live batch.

use std::cell::Cell;
use std::rc::Rc;

use vivace_block::Format;
use vivace_block::keys::DATA;
use vivace_protocol::internal::{Caller, Cost};
use vivace_shards::BoxError;
use vivace_shards::rand::below;
use vivace_shards::time::unix_nanos;
use vivace_testkit::{for_each_seed, has_other_seeds, seeds};

use crate::draw::{self, chance};
use crate::non_interference::{content, pages, reader};
use crate::server::{Server, SpanLocation, Store, simulate};
use crate::spans::{SECOND, Span, Val};
use crate::strategies::low_limits;

const TRACES: u64 = 60;

/// Adds what its jobs have read to `total`.
async fn world(total: Rc<Cell<Cost>>) -> Result<(), BoxError> {
    let first = (unix_nanos() / SECOND - 7200) / 60 * 60;
    let (rounds, stored_rounds) = (draw::rounds(TRACES, first), 3 + below(3));
    let (mut whole, mut split) = (Store::default(), Store::default());
    whole
        .add("all", SpanLocation::Live, &rounds.concat(), None)
        .await;
    split.has_own_blocks = true;
    for (number, spans) in (0..).zip(&rounds) {
        let place = if number < stored_rounds {
            SpanLocation::Block(Format::VParquet5, 1 << 30)
        } else {
            SpanLocation::Live
        };
        split.add("all", place, spans, None).await;
    }
    let (whole, split) = (
        Server::start(whole, 0, None).await?,
        Server::start(split, 64 << 20, None).await?,
    );
    let callers = [Caller::unrestricted("all"), reader("all", &draw::policy())];
    let mut differences = Vec::new();
    for _ in 0..30 {
        let (target, caller) = (
            draw::parity_request(TRACES, first),
            &callers[usize::from(chance(4))],
        );
        split
            .queries
            .set_whole_trace_limits(chance(3).then(|| low_limits(TRACES)));
        let wanted = content(&pages(&whole, caller, &target).await);
        for cache in ["cold", "warm"] {
            let found = content(&pages(&split, caller, &target).await);
            if found != wanted {
                println!(
                    "{target}\n  split: {}\n  whole: {}",
                    serde_json::json!(found),
                    serde_json::json!(wanted)
                );
                differences.push(format!("{cache}: {target}"));
            }
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
    total.update(|mut sum| {
        sum.add(split.store.costs.borrow()[0]);
        sum
    });
    Ok(())
}

#[test]
fn split_traces_get_the_answers_of_whole_ones() -> vivace_testkit::Result {
    let total = Rc::<Cell<Cost>>::default();
    for_each_seed(seeds(12), |seed| {
        let total = Rc::clone(&total);
        simulate(seed, move || world(Rc::clone(&total)));
        Ok(())
    })?;
    let cost = total.get();
    assert!(
        has_other_seeds()
            || [
                cost.sources.rollup_spans,
                cost.sources.projection_spans,
                cost.scanned_spans()
            ]
            .iter()
            .all(|spans| *spans > 0),
        "{cost:?}"
    );
    Ok(())
}

/// 40 calls from `web`: those of the first 4 traces to `cart`, the others to `pay`. The calls are in one block and their server
/// spans in another, beside a few whole traces whose spans let terms on `parent` rule out pages.
async fn calls_in_two_blocks(first: u64, has_sidecars: bool) -> Result<Server, BoxError> {
    let span = |trace: u64, id: u64, service: &'static str| Span {
        trace,
        id,
        parent: id - 1,
        name: service,
        kind: [3, 2][id as usize - 1],
        start: (first + trace + id) * SECOND,
        duration: SECOND,
        resource: vec![("service.name", Val::Text(service))],
        ..Span::default()
    };
    let callee = |trace| if trace <= 4 { "cart" } else { "pay" };
    let calls = Vec::from_iter((1..=40).map(|trace| span(trace, 1, "web")));
    let mut servers = Vec::from_iter((1..=40).map(|trace| span(trace, 2, callee(trace))));
    servers.extend((41..=44).flat_map(|trace| [span(trace, 1, "job"), span(trace, 2, "db")]));
    let mut store = Store::default();
    for spans in [calls, servers] {
        let block = SpanLocation::Block(Format::VParquet5, 1 << 30);
        store.add("all", block, &spans, None).await;
    }
    if !has_sidecars {
        let is_sidecar = |key: &str| !key.ends_with(DATA) && !key.contains("bloom");
        store.objects.retain(|key, _| !is_sidecar(key));
    }
    Server::start(store, 64 << 20, None).await
}

#[test]
fn only_traces_that_pass_the_own_terms_are_joined_though_their_parents_are_elsewhere() {
    const FROM_WEB: &str = "parent.resource.service.name = `web`";
    const CART: &str = "resource.service.name = `cart`";
    simulate(1, || async {
        let first = (unix_nanos() / SECOND - 7200) / 60 * 60;
        let range = format!("start={first}&end={}", first + 120);
        for has_sidecars in [true, false] {
            let server = calls_in_two_blocks(first, has_sidecars).await?;
            // Returns the response, and the number of traces that were joined for it.
            let ask = async |target: String| {
                let caller = [Caller::unrestricted("all")];
                let response = server.ask(&caller, &format!("{target}&{range}")).await;
                let [of_blocks, _] = server.store.costs.take();
                let has_projected = of_blocks.sources.projection_spans > 0;
                assert!(has_sidecars || !has_projected, "{target}");
                let scanned = of_blocks.scanned_spans();
                assert!(!has_sidecars || scanned == 0, "{target}: {of_blocks:?}");
                (response.json(), server.store.joined_traces.take())
            };
            let count = |filter: &str| format!("{{ {filter} }} | count_over_time()");
            for (query, expected, joined_traces) in [
                (count(&format!("{CART} && {FROM_WEB}")), 4.0, 4),
                (count(&format!("{FROM_WEB} }} | {{ {CART}")), 4.0, 4),
                (count(&format!("{CART} && traceDuration > 1s")), 4.0, 4),
                (count(&format!("name = `db` && {FROM_WEB}")), 0.0, 0),
                (count(&format!("{CART} || {FROM_WEB}")), 40.0, 40),
                (
                    format!(
                        "({}) + ({})",
                        count(&format!("{CART} && {FROM_WEB}")),
                        count(&format!("name = `pay` && {FROM_WEB}"))
                    ),
                    40.0,
                    40,
                ),
            ] {
                let (response, joined) = ask(format!("/api/metrics/query?q={query}")).await;
                let value = response["series"][0]["value"].as_f64().unwrap_or(0.0);
                assert_eq!(value, expected, "{query}: {response}");
                assert_eq!(joined, joined_traces, "{query}");
            }
            let search = format!("/api/search?q={{ {CART} && {FROM_WEB} }}&order=slowest");
            let (response, joined) = ask(search).await;
            assert_eq!(response["traces"].as_array().map(Vec::len), Some(4));
            assert_eq!(joined, 4);
        }
        Ok(())
    });
}

#[test]
fn a_comparison_joins_split_traces_without_reading_their_attributes() {
    simulate(1, || async {
        let first = (unix_nanos() / SECOND - 7200) / 60 * 60;
        let server = calls_in_two_blocks(first, true).await?;
        let target = format!(
            "/api/metrics/query?q={{}} | compare({{ name = `cart` }})&start={first}&end={}",
            first + 120
        );
        let response = server
            .ask(&[Caller::unrestricted("all")], &target)
            .await
            .json();
        let count = |side: &str, attribute: &str, value: &str| {
            let has = |series: &serde_json::Value, key: &str, value: &str| {
                let mut labels = series["labels"].as_array().unwrap().iter();
                labels.any(|label| label["key"] == key && label["value"]["stringValue"] == value)
            };
            let mut all = response["series"].as_array().unwrap().iter();
            let series =
                all.find(|one| has(one, "__meta_type", side) && has(one, attribute, value));
            series.and_then(|series| series["value"].as_f64())
        };
        assert_eq!(count("selection", "rootServiceName", "web"), Some(4.0));
        assert_eq!(count("baseline", "rootServiceName", "web"), Some(76.0));
        assert_eq!(
            count("baseline", "resource.service.name", "pay"),
            Some(36.0)
        );
        assert_eq!(server.store.joined_traces.take(), 40);
        let reads = server.store.reads.take();
        let data_bytes = server.store.data_bytes.take();
        let [of_blocks, _] = server.store.costs.take();
        assert_eq!(of_blocks.scanned_spans(), 0, "{reads:?}");
        // The joins of a comparison read what those of a query by the root's name do.
        let server = calls_in_two_blocks(first, true).await?;
        let by_root = target.replace("compare({ name = `cart` })", "rate() by (rootName)");
        server.ask(&[Caller::unrestricted("all")], &by_root).await;
        assert_eq!(server.store.data_bytes.take(), data_bytes);
        Ok(())
    });
}

#[test]
fn a_comparison_counts_no_span_that_its_whole_trace_would_not() {
    simulate(1, || async {
        let first = (unix_nanos() / SECOND - 7200) / 60 * 60;
        let span = |id, parent, name, kind| Span {
            trace: 1,
            id,
            parent,
            name,
            kind,
            start: (first + id) * SECOND,
            duration: SECOND,
            ..Span::default()
        };
        let stored = [span(1, 0, "root", 2), span(2, 1, "call", 3)];
        let block = SpanLocation::Block(Format::VParquet5, 1 << 30);
        // The server half of the call, which has no parent ID; the root, sent again.
        for later in [span(2, 0, "serve", 2), stored[0].clone()] {
            for place in [block, SpanLocation::Live] {
                let (mut whole, mut split) = (Store::default(), Store::default());
                let mut all = stored.to_vec();
                all.extend((later.name != "root").then(|| later.clone()));
                whole.add("all", block, &all, None).await;
                whole.add("other", block, &stored[..1], None).await;
                split.add("all", block, &stored, None).await;
                split
                    .add("all", place, std::slice::from_ref(&later), None)
                    .await;
                split.add("other", block, &stored[..1], None).await;
                let whole = Server::start(whole, 0, None).await?;
                let split = Server::start(split, 64 << 20, None).await?;
                let callers = ["other", "all"].map(Caller::unrestricted);
                for query in [
                    "{ nestedSetParent < 0 } | compare({ status = error })",
                    "{} | compare({ nestedSetParent < 0 })",
                ] {
                    let end = first + 120;
                    let target = format!("/api/metrics/query?q={query}&start={first}&end={end}");
                    let wanted = whole.ask(&callers, &target).await.json()["series"].take();
                    let found = split.ask(&callers, &target).await.json()["series"].take();
                    assert!(wanted.to_string().contains("rootName"), "{wanted}");
                    assert_eq!(found, wanted, "{}: {query}", later.name);
                }
            }
        }
        Ok(())
    });
}
