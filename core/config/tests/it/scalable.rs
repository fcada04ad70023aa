//! `target: scalable-single-binary`.

use vivace_config::types::{mins, secs};
use vivace_config::{Command, Config, Source, load};

const KAFKA: &str = "ingest: {kafka: {topic: spans}}\n";

fn try_load(flags: &[&str], lines: &str) -> Result<Config, String> {
    let mut arguments = vec!["-target=scalable-single-binary".to_owned()];
    arguments.extend(flags.iter().map(|flag| (*flag).to_owned()));
    let Ok(Command::Run(invocation)) = Command::parse(&arguments) else {
        panic!("{arguments:?}");
    };
    let mut text = lines.to_owned();
    if !lines.contains("storage:") {
        text += "storage: {trace: {backend: s3, s3: {bucket: b}, wal: {path: /data/}}}\n";
    }
    let source = Source {
        name: "vivace.yaml",
        text: &text,
    };
    let loaded = load(&invocation, Some(source), &|_| None);
    Ok(loaded.map_err(|error| error.to_string())?.config)
}

#[test]
fn without_kafka_one_error_offers_both_modes() {
    let error = try_load(&[], "").unwrap_err();
    assert_eq!(error.matches("ingest.kafka.topic").count(), 1, "{error}");
    assert!(error.contains("use `all`"), "{error}");
}

#[test]
fn its_defaults_yield_to_the_file_and_to_flags() {
    let config = try_load(&[], KAFKA).unwrap();
    assert_eq!(config.adaptive_traces.replicas, 3);
    assert_eq!(config.ingest.kafka.auto_create_topic_default_partitions, 1);
    assert_eq!(config.live_store.wal.path, "/data/live-store");
    assert_eq!(config.live_store.complete_block_timeout, mins(5));

    let lines = format!(
        "{KAFKA}adaptive_traces: {{replicas: 1}}\nstorage: {{trace: {{backend: s3, s3: {{bucket: b}}, blocklist_poll: 10m}}}}\n"
    );
    let config = try_load(&["-live-store.readiness-target-lag=0s"], &lines).unwrap();
    assert_eq!(config.adaptive_traces.replicas, 1);
    assert_eq!(config.live_store.readiness_target_lag, secs(0));
    assert_eq!(config.live_store.complete_block_timeout, mins(20));

    let other = try_load(&["-target=querier"], KAFKA).unwrap();
    assert_eq!(other.live_store, Config::default().live_store);
}

#[test]
fn a_replica_has_one_name_and_a_zone_of_its_own() {
    let names = |lines: &str| {
        let config = try_load(&[], &format!("{KAFKA}{lines}")).unwrap();
        let own = config.of_replica("host-2");
        [
            own.adaptive_traces.instance_id,
            own.metrics_generator.instance_id,
            own.live_store.ring.instance_zone,
            own.querier.partition_ring.preferred_zone,
        ]
    };
    assert_eq!(names(""), ["host-2"; 4]);
    let named = "live_store: {ring: {instance_id: a-1, instance_zone: east}}\n";
    assert_eq!(names(named), ["a-1", "a-1", "east", "east"]);
}

#[test]
fn authentication_needs_the_cluster_key_and_the_settings_of_a_gateway() {
    let lines = format!("{KAFKA}gateway: {{enabled: true, auth: {{modes: [oidc]}}}}\n");
    let error = try_load(&[], &lines).unwrap_err();
    for key in ["gateway.cluster_key_file", "gateway.oidc.issuer"] {
        assert!(error.contains(key), "{error}");
    }
}
