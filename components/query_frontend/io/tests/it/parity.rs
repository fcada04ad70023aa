//! SAME on the path that a cluster takes: traces arrive in parts, results come from rollups, projections, scans and live data, and
//! each passes through its wire form and the result cache. The reference has all spans in one live batch.

use std::cell::Cell;
use std::rc::Rc;

use vivace_block::Format;
use vivace_protocol::internal::{Caller, Cost};
use vivace_shards::BoxError;
use vivace_shards::rand::below;
use vivace_shards::time::unix_nanos;
use vivace_testkit::{for_each_seed, has_other_seeds, seeds};

use crate::draw::{self, chance};
use crate::non_interference::{content, pages, reader};
use crate::server::{Server, SpanLocation, Store, simulate};
use crate::spans::SECOND;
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
