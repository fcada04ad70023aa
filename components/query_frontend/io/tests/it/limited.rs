//! A restricted search joins only the traces that its limit needs, and returns what it would after joining all.

use vivace_block::Format;
use vivace_protocol::internal::Caller;
use vivace_shards::BoxError;
use vivace_shards::rand::below;
use vivace_shards::time::unix_nanos;
use vivace_testkit::{for_each_seed, seeds};

use crate::draw::{self, PERIOD, chance, pick};
use crate::server::{Server, SpanLocation, Store, restricted, simulate};
use crate::spans::{SECOND, Val};

/// One chunk, so that the order of jobs does not choose the results.
async fn world() -> Result<(), BoxError> {
    let first = (unix_nanos() / SECOND - 3600) / 60 * 60;
    let mut spans = draw::spans(pick(&[40, 900]), first);
    // Copies with other times and another status: joining drops one, which may be the one that has passed the filter.
    for mut copy in spans.clone().into_iter().filter(|_| chance(10)) {
        copy.start = (first + below(PERIOD - 100)) * SECOND + below(SECOND);
        copy.status = pick(&[0, 2]);
        spans.push(copy);
    }
    for span in &mut spans {
        let namespace = Val::Text(pick(&["prod", "test"]));
        span.resource.retain(|one| one.0 != "k8s.namespace.name");
        span.resource.push(("k8s.namespace.name", namespace));
    }
    let place = pick(&[
        SpanLocation::Live,
        SpanLocation::Block(Format::VParquet5, 1 << 30),
    ]);
    let mut store = Store::default();
    store.add("all", place, &spans, None).await;
    let server = Server::start(store, pick(&[0, 64 << 20]), None).await?;
    let reader: [Caller; 1] = [restricted(
        "all",
        &["{ resource.k8s.namespace.name = `prod` }"],
    )];
    let mut found = 0;
    for _ in 0..12 {
        let filter = pick(&["true", "status = error", "span.n = 1 && duration > 20s"]);
        let start = first + below(PERIOD / 2);
        let (end, limit) = (start + pick(&[20, PERIOD]), pick(&[1, 5, 20, 300]));
        let order = pick(&["", "&order=newest"]);
        let ask = async |filter: &str, limit: usize| {
            let target = format!(
                "/api/search?q={{ {filter} }}&start={start}&end={end}&limit={limit}{order}"
            );
            let answer = server.ask(&reader, &target).await;
            assert_eq!(answer.0, 200, "{target}: {}", answer.2);
            let traces = answer.json()["traces"].as_array().cloned();
            let traces = traces.unwrap_or_default().into_iter();
            let keys = ["traceID", "startTimeUnixNano", "serviceStats"];
            Vec::from_iter(traces.map(|trace| keys.map(|key| trace[key].to_string())))
        };
        // Comparing two fields could fail, so this query takes no shortcut.
        let mut joined = ask(&format!("{filter} && duration = duration"), 5000).await;
        let mut limited = ask(filter, limit).await;
        if order.is_empty() {
            // The first ones of the chunk, which is sorted by trace ID.
            for traces in [&mut joined, &mut limited] {
                traces.sort_by_key(|[id, ..]| (id.len(), id.clone()));
            }
        }
        joined.truncate(limit);
        let about = format!("{filter}, {start} to {end}, limit {limit}{order}");
        assert_eq!(limited, joined, "{about}");
        found += joined.len();
    }
    assert!(found > 0);
    Ok(())
}

#[test]
fn a_limit_changes_nothing_but_the_work() -> vivace_testkit::Result {
    for_each_seed(seeds(10), |seed| {
        simulate(seed, world);
        Ok(())
    })
}
