//! The shutdown delay of the targets that the simulated clusters lack.

use vivace_testkit::eventually;

use super::{COMMON, Door, Keys, PATIENCE, addresses, trace};
use crate::common::Result;
use crate::support::cluster::{Cluster, Size};
use crate::support::prometheus::{Prometheus, increase};

#[test]
fn a_gateway_and_a_metrics_generator_serve_during_their_shutdown_delay() -> Result {
    let keys = Keys::new()?;
    let size = Size {
        partitions: 1,
        zones: 1,
        ..Size::SMALL
    };
    let (Some(prometheus), Some(mut cluster)) = (
        Prometheus::start()?,
        Cluster::start(size, &(keys.block("") + COMMON))?,
    ) else {
        return Ok(());
    };
    let processors =
        "overrides: {defaults: {metrics_generator: {processors: [span-metrics-count]}}}\n";
    cluster.add(
        "generator-0",
        "metrics-generator",
        &prometheus.generator(&format!("multitenancy_enabled: true\n{processors}")),
    )?;
    let distributor = addresses(cluster.face.otlp_http, cluster.face.otlp_grpc);
    let admin = Door::open(&mut cluster, &keys, &format!("distributor: {distributor}"))?;
    cluster.begin_shutdown_delay(&["gateway", "generator-0"])?;
    cluster.wait_for_metric(
        "generator-0",
        "tempo_metrics_generator_assigned_partitions",
        1.0,
    )?;

    let [all, cart] = admin.users()?;
    assert_eq!(
        all.post(all.otlp_http, "/v1/traces", &trace(1))?.status,
        200
    );
    eventually(PATIENCE, || Ok(cart.services(1)? == ["cart"]))?;
    eventually(PATIENCE, || {
        let series = prometheus.samples("traces_spanmetrics_calls_total")?;
        Ok(series
            .iter()
            .map(|(_, samples)| increase(samples))
            .sum::<f64>()
            == 2.0)
    })?;
    Ok(())
}
