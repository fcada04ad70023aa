//! Metrics queries of sampled tenants are weighted by default.

use vivace_protocol::tempopb::{QueryRangeRequest, QueryRangeResponse};
use vivace_shards::time::unix_nanos;

use crate::support::*;

#[test]
fn only_sampled_tenants_get_the_hint_and_the_query_can_opt_out() {
    simulate(async || {
        let world = World::start(config());
        world.script.0.sampled.borrow_mut().insert("a");
        let now = unix_nanos();
        for tenant in ["a", "b"] {
            let spans = vec![(now - 30 * SECOND, "shop")];
            world.script.set(
                tenant,
                vec![Step {
                    spans,
                    ..Step::default()
                }],
            );
        }
        // The hints of tenant a, then those of b.
        for (end, want) in [
            ("", [" with(extrapolate=true)", ""]),
            (" // comment", [" with(extrapolate=true)", ""]),
            (
                " with(a=\"x\")",
                [" with(a=`x`,extrapolate=true)", " with(a=`x`)"],
            ),
            (" with(extrapolate=false)", [" with(extrapolate=false)"; 2]),
        ] {
            let query = format!("{{}} | count_over_time(){end}");
            let want = want.map(|hints| format!("{{ true }} | count_over_time(){hints}"));
            let want = want.map(|text| vivace_traceql::parse(&text).unwrap().hints);
            let asked = || world.script.0.hints.take();
            let answer = world
                .post("a|b", "/api/metrics/query", &format!("q={query}"))
                .await;
            assert_eq!(
                answer.json()["series"][0]["value"],
                2.0,
                "{}",
                answer.text()
            );
            assert_eq!(asked(), want);
            let request = QueryRangeRequest {
                query,
                start: now - 100 * SECOND,
                end: now,
                ..QueryRangeRequest::default()
            };
            world
                .stream::<_, QueryRangeResponse>("a|b", "MetricsQueryRange", &request)
                .await
                .unwrap();
            assert_eq!(asked(), want);
        }
    });
}
