//! Nothing is allocated for each span or trace.

use serde_json::json;
use vivace_allocations::{batch, measure};
use vivace_model::SpanBatchBuilder;
use vivace_sampling::{Kept, Stamp, Stamper, Threshold};

use crate::support::{
    SECOND, Sampler, and, equals, errors, floor, named, ottl, ottl_on_events, policy, rate,
    slower_than,
};

#[test]
fn a_hundred_times_the_traces_need_few_more_allocations() {
    let mut sampler = Sampler::of(&[
        errors(),
        slower_than(5),
        floor(5.0),
        and(&[equals("url.path", "url.path 7"), rate(10)]),
        ottl(r#"IsMatch(attributes["rows"], "^21") and attributes["ratio"] != 3"#),
        named("events", ottl_on_events(r#"name == "event""#)),
        policy("bytes_limiting", json!({"bytes_per_second": 1000})),
    ]);
    let (mut stamper, mut builder) = (Stamper::new(), SpanBatchBuilder::new());
    let (mut summaries, mut verdicts) = (Vec::new(), Vec::new());
    let mut allocations = |traces| {
        let batch = batch(traces, 2);
        let candidates = sampler.candidates(&batch);
        let Sampler {
            set,
            rules,
            limiter,
        } = &mut sampler;
        let stamp = Stamp::Threshold(Threshold::ALWAYS);
        let work = || {
            rules.observe(&batch, &mut summaries);
            rules.decide(limiter, SECOND, &candidates, &mut verdicts);
            let view = batch.view();
            let kept = view.trace_runs().map(|(_, rows)| Kept {
                rows,
                stamp,
                policy: Some("errors"),
            });
            builder.clear();
            stamper.copy(set, None, &batch, kept, &mut builder).unwrap();
        };
        measure(work).1.allocations
    };
    allocations(5000);
    let (large, small) = (allocations(5000), allocations(50));
    // Columns grow by doubling.
    assert!(large < small + 200, "{small}, {large}");
}
