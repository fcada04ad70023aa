//! What a policy costs, against the same query with the selector written into it.

use std::time::{Duration, Instant};

use vivace_block::Format;
use vivace_protocol::internal::Caller;
use vivace_shards::time::unix_nanos;

use crate::draw::{self, PERIOD};
use crate::server::{Place, Server, Store, restricted, simulate};
use crate::spans::{SECOND, Val};

const SELECTOR: &str = "resource.k8s.namespace.name = `prod`";

/// `$` stands for the selector, or for `true`.
const TARGETS: [&str; 8] = [
    "/api/search?q={ $ && span.n = 0 && duration > 29s && status = error }&limit=5000",
    "/api/search?q={ $ }&limit=20",
    "/api/search?q={ $ && status = error }&order=newest&limit=20",
    "/api/metrics/query_range?q={ $ } | rate() by(name)&step=60s",
    "/api/metrics/query_range?q={ $ && kind = server } | quantile_over_time(duration, 0.9)&step=60s",
    "/api/v2/search/tag/span.s/values?q={ $ }",
    "/api/v2/search/tags?q={ $ }",
    "/api/search?q={ $ && kind = server } >> { $ && span.n = 0 && duration > 29s }&limit=5000",
];

#[test]
#[ignore = "a measurement that needs a release build: ./test.sh soak"]
fn restricted_against_the_selector_in_the_query() {
    simulate(1, || async {
        let first = (unix_nanos() / SECOND - 3600) / 60 * 60;
        let (mut spans, mut store) = (draw::spans(50_000, first), Store::default());
        for span in &mut spans {
            let namespace = Val::Text(draw::pick(&["prod", "test", "dev"]));
            span.resource.retain(|one| one.0 != "k8s.namespace.name");
            span.resource.push(("k8s.namespace.name", namespace));
        }
        let block = Place::Block(Format::VParquet5, 1 << 30);
        store.add("all", block, &spans, None).await;
        let server = Server::start(store, 1 << 30, None).await?;
        let readers = [
            (Caller::unrestricted("all"), SELECTOR),
            (restricted("all", &[&format!("{{ {SELECTOR} }}")]), "true"),
        ];
        println!(
            "{} spans in one block, a third visible, warm; the fastest of 9 runs",
            spans.len()
        );
        for target in TARGETS {
            let mut fastest = [Duration::MAX; 2];
            for run in 0..18 {
                let (caller, term) = &readers[run % 2];
                let target = format!(
                    "{}&start={first}&end={}",
                    target.replace('$', term),
                    first + PERIOD
                );
                let began = Instant::now();
                let answer = server.ask(std::slice::from_ref(caller), &target).await;
                fastest[run % 2] = began.elapsed().min(fastest[run % 2]);
                assert!(answer.0 == 200 && !answer.2.contains(":[]"), "{answer:?}");
            }
            let [plain, masked] = fastest;
            println!(
                "{:5.2}x {plain:9.2?} {masked:9.2?} {target}",
                masked.div_duration_f64(plain)
            );
        }
        Ok(())
    });
}
