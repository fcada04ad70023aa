//! Kafka receivers that earlier releases accepted never keep a process from starting.

use vivace_config::blocks::kafka_receiver::{KafkaEncoding, KafkaReceiver};
use vivace_config::blocks::receivers::Receiver;
use vivace_config::{Invocation, Loaded, Source, load};

fn loaded(keys: &str) -> (Loaded, KafkaReceiver) {
    let text = format!(
        "storage: {{trace: {{backend: local, local: {{path: /x}}}}}}\n\
         distributor: {{receivers: {{kafka: {{brokers: ['k:9092'], {keys}}}}}}}\n"
    );
    let source = Source {
        name: "a.yaml",
        text: &text,
    };
    let loaded = load(&Invocation::default(), Some(source), &|_| None).unwrap();
    let Receiver::Kafka(kafka) = &loaded.config.distributor.receivers.0["kafka"] else {
        panic!("not a Kafka receiver");
    };
    let kafka = KafkaReceiver::clone(kafka);
    (loaded, kafka)
}

#[test]
fn older_keys_apply_unless_the_current_ones_are_set() {
    let older = "topic: old, encoding: jaeger_proto";
    let traces = loaded(older).1.traces;
    assert_eq!(traces.topics.0, ["old"]);
    assert_eq!(traces.encoding, KafkaEncoding::JaegerProto);

    let both = format!("{older}, traces: {{topics: [new], encoding: otlp_proto}}");
    let traces = loaded(&both).1.traces;
    assert_eq!(traces.topics.0, ["new"]);
    assert_eq!(traces.encoding, KafkaEncoding::OtlpProto);

    let traces = loaded("traces: {topic: '^a.*', exclude_topic: ab}")
        .1
        .traces;
    assert_eq!(traces.topics.0, ["^a.*"]);
    assert_eq!(traces.exclude_topics.0, ["ab"]);
}

#[test]
fn a_receiver_with_unsupported_authentication_is_left_out_with_a_warning() {
    for (keys, key) in [
        ("auth: {kerberos: {realm: x}}", "auth.kerberos"),
        (
            "auth: {sasl: {mechanism: OAUTHBEARER}}",
            "auth.sasl.mechanism",
        ),
        ("tls: {server_name_override: k}", "tls.server_name_override"),
    ] {
        let (loaded, _) = loaded(keys);
        let expected = format!("the receiver kafka is not started: its {key} is not supported");
        let mut warnings = loaded.warnings.iter().map(ToString::to_string);
        assert!(warnings.any(|text| text.starts_with(&expected)), "{keys}");
        let receivers = &loaded.config.distributor.receivers;
        assert!(receivers.without_credentials().is_empty(), "{keys}");
    }
}
