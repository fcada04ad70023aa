//! Scans of a row group that is large enough for its cached columns to be packed.

use super::*;

#[test]
fn packed_columns_give_the_same_series_and_exemplars_as_decoded_pages() {
    simulate(|| async {
        let traffic = Traffic {
            traces: 30_000,
            ..DENSE
        };
        let mut random = Rng::with_seed(7);
        let mut store = traffic.store_with(&mut random, [1 << 30; 2]).await?;
        store.metas.truncate(1);
        store.objects.retain(|key, _| !key.contains("sidecar"));
        let pair = Pair {
            without: Querier::new(Rc::new(store.clone()), QuerierCaches::new(0)),
            ..Pair::new(store)
        };
        let queries = [
            "{ status = error } | count_over_time() by (name)",
            "{ status = error } | quantile_over_time(duration, .9) by (kind) with (extrapolate=true)",
            "{ name = \"once\" } | sum_over_time(span.size) by (span.http.route)",
            "{ span.size = -3 && duration > 1ms } | max_over_time(duration) by (status, .size)",
            "{ span.size != 0 || resource.service.name = \"rare\" } | rate() by (span.http.route)",
            "{ span.http.route = \"/\" && !(kind = client) } | avg_over_time(span.size)",
            "({ status = error } | rate() by (name)) / ({ duration < 9ms } | rate() by (name))",
        ];
        // The second round finds every column cached, and its range leaves spans out.
        for (from, to) in [(0, 615), (150, 450)] {
            for query in queries {
                let request = MetricsRequest {
                    exemplars: 100,
                    max_series: 1000,
                    ..range(from, to, 15)
                };
                let (outcome, read) = pair.compare(&job(query, request)).await?;
                assert!(
                    read[0] > 65_536 && !outcome.series.is_empty(),
                    "{query}: {read:?}"
                );
            }
        }
        Ok(())
    });
}
