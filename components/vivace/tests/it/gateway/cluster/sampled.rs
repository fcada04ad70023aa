//! The whole architecture: gateway, sampler gateway, adaptive topic, samplers, perhaps a distributor, ingest topic, and the rest.

use std::collections::BTreeMap;

use vivace_testkit::{Tool, installed};

use super::*;
use crate::support::prometheus::{Prometheus, increase};

/// Traces with an error are kept, and those of the SDK.
const POLICIES: &str = "[{name: errors, type: status_code, body: {status_codes: [ERROR]}}, \
    {name: sdk, type: string_attribute, body: {key: service.name, values: [python-shop]}}]";

/// A cluster that samples, behind a gateway.
struct Sampled {
    cluster: Cluster,
    admin: Door,
    keys: Keys,
}

impl Sampled {
    /// `forwards`: with `forward.endpoint`. `more` is added to the configuration of all but the gateway.
    fn start(zones: usize, samplers: usize, forwards: bool, more: &str) -> Result<Option<Self>> {
        let keys = Keys::new()?;
        let yaml = |gateway: &str, id: &str, forward: &str| {
            let set =
                format!("decision: {{wait: 1s}}, policies: {POLICIES}, forward: {{{forward}}}");
            let sampling = format!(
                "adaptive_traces: {{partitions: {samplers}, replicas: {samplers}, instance_id: '{id}', {set}}}\n"
            );
            keys.block(gateway) + COMMON + &sampling + more
        };
        let size = Size {
            zones,
            ..Size::SMALL
        };
        let Some(mut cluster) = Cluster::start(size, &yaml("", "", ""))? else {
            return Ok(None);
        };
        let distributor = addresses(cluster.face.otlp_http, cluster.face.otlp_grpc);
        let upstreams = format!("upstreams: {{distributor: {distributor}}}");
        let forward = match forwards {
            true => format!(
                "endpoint: 'http://127.0.0.1:{}', vivace: true",
                cluster.face.otlp_grpc
            ),
            false => String::new(),
        };
        for name in (0..samplers).map(|number| format!("sampler-{number}")) {
            cluster.add(&name, "sampler", &yaml(&upstreams, &name, &forward))?;
        }
        let own = yaml(&upstreams, "", &forward);
        let [_, _, grpc, http] =
            cluster.add_receiver("sampler-gateway", "sampler-gateway", &own)?;
        let receiver = format!(
            "distributor: {distributor}, sampler_gateway: {}",
            addresses(http, grpc)
        );
        let admin = Door::open(&mut cluster, &keys, &receiver)?;
        Ok(Some(Self {
            cluster,
            admin,
            keys,
        }))
    }

    fn wait(&self, what: &str, holds: impl FnMut() -> Result<bool>) -> Result {
        let waited = eventually(PATIENCE, holds);
        Ok(waited.map_err(|error| format!("{what}: {error}\n{}", self.cluster.logs()))?)
    }

    /// The sum over the series of a member's metric.
    fn total(&self, name: &str, metric: &str) -> Result<f64> {
        let (_, page) = self.cluster.page(name, "/metrics")?;
        let samples = page.lines().filter(|line| line.starts_with(metric));
        let values = samples.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
        Ok(values.sum())
    }
}

/// The Python SDK, with the token in its environment as the manual has it. Returns the span IDs of each trace.
fn export(door: &Door, kind: &str, port: u16) -> Result<BTreeMap<String, Vec<String>>> {
    let clients = installed(Tool::Clients).ok_or("no SDKs")?;
    let output = Command::new(clients.join("python/bin/python"))
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/clients/export.py"
        ))
        .args([kind, &port.to_string(), "5", "10"])
        .env(
            "OTEL_EXPORTER_OTLP_HEADERS",
            format!("Authorization=Bearer%20{}", door.token),
        )
        .output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    Ok(serde_json::from_slice(&output.stdout)?)
}

fn samples(forwards: bool) -> Result {
    if installed(Tool::Clients).is_none() {
        return Ok(());
    }
    let Some(sampled) = Sampled::start(1, 1, forwards, "")? else {
        return Ok(());
    };
    let [all, cart] = sampled.admin.users()?;
    for number in 1..=10 {
        let write = || {
            Ok(all
                .post(all.otlp_http, "/v1/traces", &trace(number))?
                .status
                == 200)
        };
        sampled.wait("a write", write)?;
    }
    sampled.wait("kept traces", || Ok(cart.search("{}")? == 5))?;
    assert_eq!(cart.services(1)?, ["cart"]);
    assert_eq!(all.services(1)?, ["cart", "web"]);
    assert_eq!(all.search("{ status != error }")?, 0);
    for (query, of_all, of_cart) in [
        ("{}", 10, 10),
        (r#"{ name = "web" }"#, 10, 0),
        ("{} > {}", 10, 0),
        ("{} | count() = 1", 0, 10),
    ] {
        let query = format!("{query} with(unsampled=true)");
        let found = (all.search(&query)?, cart.search(&query)?);
        assert_eq!(found, (of_all, of_cart), "{query}");
    }
    let accepted = sampled.total("distributor-0", "tempo_distributor_spans_received_total")?;
    assert_eq!(accepted >= 10.0, forwards);

    let selector = json!([{"selector": r#"{ resource.service.name = "python-shop" }"#}]);
    let realm = json!({"tenant": "a", "label_policies": selector});
    let shop = sampled.admin.for_policy("shop", &["traces:read"], realm)?;
    let mut sent = export(&all, "grpc", all.otlp_grpc)?;
    sent.extend(export(&all, "http", all.otlp_http)?);
    // Searches see only what samplers have kept.
    let whole = "{} | count() = 10";
    sampled.wait("the SDK's traces", || Ok(shop.search(whole)? == 10))?;
    for (trace, spans) in sent {
        let path = format!("/api/v2/traces/{trace}");
        let count = |door: &Door| Result::Ok(door.get(&path)?.text().matches("\"spanId\"").count());
        assert_eq!((count(&shop)?, count(&cart)?), (spans.len(), 0), "{trace}");
    }
    assert_eq!((shop.search("{}")?, cart.search("{}")?), (10, 5));
    Ok(())
}

#[test]
fn a_restricted_reader_finds_its_sampled_spans() -> Result {
    samples(false)
}

#[test]
fn samplers_sign_what_they_forward_to_the_clusters_distributors() -> Result {
    samples(true)
}

/// Samplers count the spans of tenant `a`. Those of `b` are not sampled, and the metrics generator counts them.
const OVERRIDES: &str = "overrides:
  b:
    ingestion: {rate_limit_bytes: 30000000, burst_size_bytes: 30000000}
    metrics_generator: {processors: [span-metrics-count]}
    adaptive_traces: {enabled: false}
";

#[test]
#[ignore = "restarts 13 processes and waits for a compaction: ./test.sh soak"]
fn soak_a_rolling_restart_of_every_component_under_load_loses_nothing() -> Result {
    let Some(prometheus) = Prometheus::start()? else {
        return Ok(());
    };
    let overrides = tempfile::NamedTempFile::new()?;
    fs::write(&overrides, OVERRIDES)?;
    let more = prometheus.generator(&format!(
        "  metrics_ingestion_time_range_slack: 10m\n\
         overrides: {{per_tenant_override_config: {}, defaults: {{metrics_generator: {{processors: [span-metrics-count]}}}}}}\n",
        overrides.path().display()
    ));
    let Some(mut sampled) = Sampled::start(2, 2, false, &more)? else {
        return Ok(());
    };
    let (cluster, common) = (
        &mut sampled.cluster,
        sampled.keys.block("") + COMMON + &more,
    );
    let cycles = "{min_cycle_interval: 1s, measure_interval: 1s}";
    let own = format!(
        "backend_scheduler: {{local_work_path: ./scheduler, provider: {{compaction: {cycles}}}}}\n"
    );
    cluster.add("backend-scheduler", "backend-scheduler", &(own + &common))?;
    let [_, port] = cluster.ports("backend-scheduler")?;
    let own = format!("backend_worker: {{backend_scheduler_addr: '127.0.0.1:{port}'}}\n");
    cluster.add("backend-worker", "backend-worker", &(own + &common))?;
    cluster.add("metrics-generator", "metrics-generator", &common)?;

    let users = ["a", "b"].map(|tenant| {
        Door {
            tenant,
            ..sampled.admin.clone()
        }
        .users()
    });
    let users = users.into_iter().collect::<Result<Vec<_>>>()?;
    let doors = Vec::from_iter(users.iter().map(|[all, _]| Mutex::new(all.clone())));
    let stop = AtomicBool::new(false);
    let has_partition = "tempo_metrics_generator_assigned_partitions";
    sampled.wait("the generator", || {
        Ok(sampled.total("metrics-generator", has_partition)? > 0.0)
    })?;
    let acknowledged = std::thread::scope(|scope| -> Result<Vec<u64>> {
        let loads = Vec::from_iter(doors.iter().map(|door| scope.spawn(|| load(door, &stop))));
        let stopping = StopOnDrop(&stop);
        for name in sampled.cluster.names() {
            // Each restart meets traffic that the one before has let through.
            let found = users[0][0].search("{}")?;
            sampled.wait("more traces", || Ok(users[0][0].search("{}")? > found))?;
            let status = sampled.cluster.stop(&name)?;
            assert!(status.success(), "{}", sampled.cluster.log(&name));
            sampled.cluster.start_again(&name)?;
        }
        let compacted = || sampled.total("backend-worker", "tempodb_compaction_blocks_total");
        sampled.wait("a compaction", || Ok(compacted()? > 0.0))?;
        let queued = "vivace_compaction_queue_duration_seconds_count";
        assert!(sampled.total("backend-worker", queued)? > 0.0);
        drop(stopping);
        let ended = loads.into_iter().map(|load| load.join().expect("the load"));
        Ok(ended.collect::<std::result::Result<_, _>>()?)
    })?;

    for ([all, cart], acknowledged) in users.iter().zip(acknowledged) {
        let is_kept = |number: &u64| all.tenant == "b" || number % 2 == 1;
        let kept = Vec::from_iter((1..=acknowledged).filter(is_kept));
        sampled.wait("kept traces", || Ok(cart.search("{}")? >= kept.len()))?;
        for &number in &kept {
            let whole = || Ok(all.services(number)? == ["cart", "web"]);
            sampled.wait(&format!("trace {number} of {}", all.tenant), whole)?;
        }
        assert_eq!(cart.search(r#"{ resource.service.name = "web" }"#)?, 0);
        assert_eq!(all.search("{ status != error }")? > 0, all.tenant == "b");
        let counted = || {
            let selector = format!(
                "traces_spanmetrics_calls_total{{tenant=\"{}\"}}",
                all.tenant
            );
            let series = prometheus.samples(&selector)?;
            Result::Ok(
                series
                    .iter()
                    .map(|(_, samples)| increase(samples))
                    .sum::<f64>(),
            )
        };
        // A write whose response was lost is sent again, and counted again.
        sampled.wait("span metrics", || {
            Ok(counted()? >= 2.0 * acknowledged as f64)
        })?;
        let (tenant, kept, counted) = (all.tenant, kept.len(), counted()?);
        println!(
            "{tenant}: {acknowledged} traces acknowledged, {kept} kept, {counted} spans counted"
        );
    }
    for name in sampled
        .cluster
        .names()
        .iter()
        .filter(|name| *name != "gateway")
    {
        let invalid = sampled.total(name, "vivace_gateway_invalid_assertions_total")?;
        assert_eq!(invalid, 0.0, "{name}");
    }
    Ok(())
}
