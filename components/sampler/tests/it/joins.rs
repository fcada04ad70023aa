//! Structural and aggregate queries over the records of a partition.

use serde_json::{Value, json};
use vivace_model::TraceId;
use vivace_sampler::limits::{JOIN_GROUP_SPANS, JOIN_TRACE_SPANS};

use crate::support::Attribute::Text;
use crate::support::Stamp::{Missing, Weightless};
use crate::support::*;

const DB_BELOW_API: &str = "{ .tier = `api` } >> { .tier = `db` && status = error }";

fn traceql(query: &str) -> Value {
    policy("traceql_condition", json!({"query": query}))
}

/// `api` calls something that calls `db`, which fails. `first`: the position of the first span.
fn chain(id: TraceId, first: usize, [db, between, api]: [u64; 3]) -> [Span; 3] {
    [
        span(id, api).with("tier", Text("api")),
        span(id, between).child_of(first),
        (span(id, db).child_of(first + 1).failed()).with("tier", Text("db")),
    ]
}

#[test]
fn spans_that_are_not_due_yet_count() {
    let mut spans = chain(id(1), 0, [0, 4000, 9000]).to_vec();
    // Both sides, but no ancestor.
    spans.extend(chain(id(2), 99, [0, 4000, 9000]));
    let (log, kept) = (Log::of(&spans), Stamp::th("0"));
    let mut driver = Driver::new(&log, &set_of(&[traceql(DB_BELOW_API)]));
    let stamps = driver.finish().stamps(6);
    assert_eq!(stamps, [kept, kept, kept, Missing, Missing, Missing]);

    let drop = policy("drop", json!({"drop_sub_policy": [traceql(DB_BELOW_API)]}));
    let mut driver = Driver::new(&log, &set_of(&[errors(), drop]));
    let stamps = driver.finish().stamps(6);
    assert_eq!(stamps, [Missing, Missing, Missing, kept, kept, kept]);
}

/// It passes no filter, so no bit of the summary changes.
#[test]
fn a_late_span_that_completes_the_tree_brings_the_trace_back() {
    let log = Log::of(&chain(id(1), 0, [0, 60_000, 100]));
    for event in 0..3 {
        let mut driver = Driver::new(&log, &set_of(&[traceql(DB_BELOW_API)]));
        assert_eq!(driver.run_until(30_000).forwarded_spans(), 0);
        match event {
            1 => driver.restart(),
            2 => {
                let set = set_of(&[slower_than(999_000), traceql(DB_BELOW_API)]);
                driver.change_policies(TENANT, Some(&set));
            }
            _ => {}
        }
        let stamps = driver.finish().stamps(3);
        let kept = Stamp::th("0");
        let earlier = if event == 1 { Weightless } else { kept };
        assert_eq!(stamps, [earlier, kept, earlier]);
    }
}

#[test]
fn tenants_with_the_same_trace_id_are_joined_apart() {
    let spans = [0, 1, 1].map(|tenant| span(id(1), 0).of(tenant));
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &set_of(&[traceql("{} | count() = 2")]));
    let kept = Stamp::th("0");
    assert_eq!(driver.finish().stamps(3), [Missing, kept, kept]);
}

#[test]
fn a_trace_that_goes_on_is_not_read_again_in_each_step() {
    let spans: Vec<Span> = (0..1000).map(|at| span(id(1), at * 250)).collect();
    let log = Log::of(&spans);
    let query = "{} | avg(duration) < 1s | by(name) | coalesce() | count() >= 1000";
    let mut driver = Driver::new(&log, &set_of(&[traceql(query)]));
    let stamps = driver.finish().stamps(1000);
    assert!(stamps.iter().all(|stamp| stamp.is_stored()));
    // Each of the 250 steps would read 500 records on average.
    let read = driver.joined_records.get();
    assert!((1000..20_000).contains(&read), "{read}");
}

#[test]
fn a_trace_beyond_the_limit_abstains_and_others_are_joined_in_groups() {
    let sizes = [JOIN_TRACE_SPANS as usize + 1, JOIN_GROUP_SPANS as usize, 2];
    let traces = (1..).zip(sizes);
    let spans = traces.flat_map(|(trace, size)| vec![span(id(trace), 0); size]);
    let spans: Vec<Span> = spans.collect();
    let log = Log::of(&spans);
    let mut driver = Driver::new(&log, &set_of(&[traceql("{} | count() > 1")]));
    let stamps = driver.finish().stamps(spans.len());
    let (beyond, others) = stamps.split_at(sizes[0]);
    assert!(beyond.iter().all(|stamp| *stamp == Missing));
    assert!(others.iter().all(|stamp| *stamp == Stamp::th("0")));
    let votes = driver.sampler.explain(TENANT, id(1)).unwrap().votes;
    assert!(votes.unwrap().votes[0].error.is_some());
}
