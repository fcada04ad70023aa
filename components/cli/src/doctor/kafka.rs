//! Kafka: brokers, topics and ACLs. Only metadata, offsets and a producer ID are requested.

use std::time::Duration;

use vivace_config::Config;
use vivace_kafka::limits::PRODUCER_ID_WAIT;
use vivace_kafka::{Error, Inspection, Kafka, ProduceError};
use vivace_shards::side;

use crate::doctor::finding::{Finding, Severity};
use crate::doctor::limits::{KAFKA_REPLICAS, KAFKA_RETENTION};
use crate::doctor::needs::Topic;

const CHECK: &str = "kafka";
const NETWORK: &str = "check ingest.kafka.address, its TLS and SASL settings, the brokers' advertised.listeners, and the firewall or network policy";

pub fn silence(config: &Config, topic: &Topic, timeout: Duration) -> Finding {
    let (name, address) = (&topic.name, &config.ingest.kafka.address);
    let message = format!("topic {name}: no answer from {address} within {timeout:?}");
    Finding::new(CHECK, Severity::Failure, message).fix(NETWORK)
}

/// Returns a client that creates no topic.
pub fn client(config: &Config, topic: &str, timeout: Duration) -> Result<Kafka, Error> {
    let mut settings = config.ingest.kafka.clone();
    topic.clone_into(&mut settings.topic);
    settings.auto_create_topic_enabled = false;
    // Short enough that the client's own error comes before the deadline.
    let patience = i64::try_from((timeout / 2).as_nanos()).unwrap_or(i64::MAX);
    settings.last_produced_offset_retry_timeout =
        vivace_config::types::Duration::from_nanos(patience);
    Kafka::new(&settings)
}

pub fn check(config: &Config, host: &str, topic: &Topic, timeout: Duration) -> Vec<Finding> {
    let (kafka, side) = match (client(config, &topic.name, timeout), side::handle()) {
        (Ok(kafka), Ok(side)) => (kafka, side),
        (Err(error), _) => return vec![failed(&error, "")],
        (_, Err(error)) => return vec![Finding::new(CHECK, Severity::Failure, error.to_string())],
    };
    let found = match side.block_on(kafka.inspect()) {
        Ok(Some(found)) => found,
        Ok(None) => return vec![missing(config, topic)],
        Err(error) => {
            return vec![failed(
                &error,
                &format!("Describe on the topic {}", topic.name),
            )];
        }
    };
    let mut findings = judge(config, host, topic, &found);
    // Brokers also deny a producer ID to a client that may write to no topic, which is reported above.
    let writes = topic.rights.write && found.rights.is_none_or(|rights| rights.write);
    let has_time = timeout > 2 * PRODUCER_ID_WAIT;
    if writes
        && has_time
        && let Err(error) = side.block_on(kafka.check_producer())
    {
        let finding = Finding::new(
            CHECK,
            Severity::Failure,
            format!("topic {}: {error}", topic.name),
        );
        findings.push(finding.fix(match error {
            ProduceError::IdempotenceDenied => "grant IdempotentWrite on the cluster",
            _ => NETWORK,
        }));
    }
    if let Some(group) = &topic.group {
        findings.push(match side.block_on(kafka.commits(group)) {
            Ok(_) => Finding::new(
                CHECK,
                Severity::Ok,
                format!("group {group}: offsets can be fetched"),
            ),
            Err(error) => failed(&error, &format!("Read on the group {group}")),
        });
    }
    findings
}

fn failed(error: &Error, right: &str) -> Finding {
    Finding::new(CHECK, Severity::Failure, error.to_string()).fix(match error {
        Error::Refused { .. } => {
            format!("check the credentials in ingest.kafka, and grant them {right}")
        }
        Error::Config { .. } => "correct that key".to_owned(),
        _ => NETWORK.to_owned(),
    })
}

/// The partitions that the topic would be created with, and the key that says so.
fn configured(config: &Config, topic: &Topic) -> (u32, &'static str) {
    match topic.is_ingest {
        true => (
            config.ingest.kafka.auto_create_topic_default_partitions,
            "ingest.kafka.auto_create_topic_default_partitions",
        ),
        false => (
            config.adaptive_traces.partitions,
            "adaptive_traces.partitions",
        ),
    }
}

fn missing(config: &Config, topic: &Topic) -> Finding {
    let (name, (partitions, key)) = (&topic.name, configured(config, topic));
    let (status, then) = match config.ingest.kafka.auto_create_topic_enabled {
        true => (
            Severity::Warning,
            format!(
                "if ACLs allow it, it will be created with {partitions} partitions ({key}) and the brokers' default replication"
            ),
        ),
        false => (
            Severity::Failure,
            "ingest.kafka.auto_create_topic_enabled is off".to_owned(),
        ),
    };
    Finding::new(CHECK, status, format!("topic {name} does not exist; {then}")).fix(format!(
        "create it with kafka-topics.sh --create --topic {name} --partitions N --replication-factor 3 --config min.insync.replicas=2"
    ))
}

/// The partition of a live store: the number at the end of its name.
fn own_partition(config: &Config, host: &str) -> Option<u32> {
    let name = match config.live_store.ring.instance_id.as_str() {
        "" => host,
        own => own,
    };
    let (_, number) = vivace_config::split_ordinal(name)?;
    (config.target == "live-store").then_some(number)
}

fn judge(config: &Config, host: &str, topic: &Topic, found: &Inspection) -> Vec<Finding> {
    let Inspection {
        partitions,
        leaderless,
        replicas,
        ..
    } = *found;
    let finding =
        |status, text: &str| Finding::new(CHECK, status, format!("topic {}: {text}", topic.name));
    let mut findings = vec![finding(
        Severity::Ok,
        &format!("{partitions} partitions, replication factor {replicas}"),
    )];
    let mut add_if = |is_so: bool, status, text: &str, fix: &str| {
        findings.extend(is_so.then(|| finding(status, text).fix(fix)));
    };
    let needed = topic.rights;
    let rights = found.rights.unwrap_or(needed);
    add_if(
        needed.read && !rights.read,
        Severity::Failure,
        "ACLs deny Read",
        "grant Read on the topic",
    );
    add_if(
        needed.write && !rights.write,
        Severity::Failure,
        "ACLs deny Write",
        "grant Write on the topic",
    );
    add_if(
        found.rights.is_none(),
        Severity::Note,
        "the brokers do not report this client's rights",
        "check its ACLs with kafka-acls.sh --list",
    );
    add_if(
        leaderless > 0,
        Severity::Failure,
        &format!("partitions without a leader: {leaderless}"),
        "start the brokers that have their replicas",
    );

    let (wanted, key) = configured(config, topic);
    let grow = "add partitions with kafka-topics.sh --alter";
    add_if(
        !topic.is_ingest && partitions < wanted,
        Severity::Failure,
        &format!("{key} is {wanted}"),
        grow,
    );
    if let Some(own) = own_partition(config, host) {
        add_if(
            own >= partitions,
            Severity::Failure,
            &format!("partition {own} of this live store does not exist"),
            grow,
        );
    }
    let uses_all = topic.is_ingest && !config.is_scalable_single_binary();
    add_if(
        topic.is_ingest && !uses_all && partitions > 1,
        Severity::Note,
        "this target uses only partition 0",
        "if microservices wrote to the others, keep their block builders until those spans are in blocks",
    );
    add_if(
        uses_all && config.ingest.kafka.auto_create_topic_enabled && wanted < partitions,
        Severity::Warning,
        &format!("if it is lost, it is created again with only {wanted} partitions"),
        &format!("set {key} to {partitions}"),
    );

    let number = |key: &str| found.config.get(key)?.parse::<u64>().ok();
    let in_sync = number("min.insync.replicas");
    add_if(
        replicas < KAFKA_REPLICAS || in_sync.is_some_and(|least| least < 2),
        Severity::Warning,
        "the loss of a broker can lose acknowledged spans, or stop writes",
        "use a replication factor of 3 with min.insync.replicas=2",
    );
    add_if(
        in_sync.is_some_and(|least| least > replicas.into()),
        Severity::Warning,
        "min.insync.replicas is above the replication factor, so brokers can reject all writes",
        "lower min.insync.replicas, or add replicas",
    );
    let is_compacted =
        (found.config.get("cleanup.policy")).is_some_and(|policy| policy.contains("compact"));
    add_if(
        is_compacted,
        Severity::Failure,
        "it is compacted, which would drop spans",
        "set cleanup.policy=delete",
    );
    // -1, no limit, is no number here.
    if let Some(kept) = number("retention.ms").map(Duration::from_millis) {
        add_if(
            topic.is_ingest && kept < KAFKA_RETENTION,
            Severity::Warning,
            &format!(
                "a block builder outage of more than {} loses spans",
                humantime::format_duration(kept)
            ),
            "set retention.ms to a day or more",
        );
    }
    add_if(
        found.config.is_empty(),
        Severity::Note,
        "its configuration is hidden, and was not checked",
        "grant DescribeConfigs on the topic",
    );
    findings
}

#[cfg(test)]
mod tests {
    use vivace_kafka::TopicRights;

    use super::*;
    use crate::doctor::needs::topics;

    /// What is not in order for a target, on a good topic after this change.
    fn problems(target: &str, change: impl Fn(&mut Inspection)) -> String {
        let mut config = Config {
            target: target.to_owned(),
            ..Config::default()
        };
        config.ingest.kafka.topic = "t".to_owned();
        config.ingest.kafka.auto_create_topic_default_partitions = 12;
        let settings = [
            ("min.insync.replicas", "2"),
            ("retention.ms", "-1"),
            ("cleanup.policy", "delete"),
        ];
        let mut found = Inspection {
            partitions: 12,
            leaderless: 0,
            replicas: 3,
            rights: Some(TopicRights {
                read: true,
                write: true,
            }),
            config: settings
                .map(|(key, value)| (key.into(), value.into()))
                .into(),
        };
        change(&mut found);
        let findings = judge(&config, "live-store-zone-a-11", &topics(&config)[0], &found);
        let bad = findings.iter().filter(|one| one.status > Severity::Ok);
        bad.map(ToString::to_string).collect()
    }

    #[test]
    fn each_defect_of_a_topic_is_named() {
        assert_eq!(problems("live-store", |_| {}), "");
        let set = |key: &'static str, value: &'static str| {
            move |found: &mut Inspection| drop(found.config.insert(key.into(), value.into()))
        };
        let no_rights = |found: &mut Inspection| found.rights = Some(TopicRights::default());
        assert_eq!(problems("querier", no_rights), "");
        let one = |found: &mut Inspection| found.partitions = 1;
        assert_eq!(problems("scalable-single-binary", one), "");
        for (text, words) in [
            (problems("distributor", no_rights), "deny Write"),
            (problems("block-builder", no_rights), "deny Read"),
            (
                problems("live-store", |found| found.partitions = 11),
                "partition 11 of this live store",
            ),
            (
                problems("sampler", |found| found.partitions = 11),
                "adaptive_traces.partitions is 12",
            ),
            (
                problems("querier", |found| found.partitions = 13),
                "only 12 partitions",
            ),
            (
                problems("scalable-single-binary", |found| found.partitions = 13),
                "only partition 0",
            ),
            (
                problems("querier", |found| found.leaderless = 1),
                "without a leader",
            ),
            (
                problems("querier", |found| found.replicas = 2),
                "loss of a broker",
            ),
            (
                problems("querier", set("min.insync.replicas", "1")),
                "loss of a broker",
            ),
            (
                problems("querier", set("cleanup.policy", "compact,delete")),
                "compacted",
            ),
            (
                problems("querier", set("retention.ms", "3600000")),
                "more than 1h",
            ),
            (
                problems("querier", |found| found.config.clear()),
                "DescribeConfigs",
            ),
        ] {
            assert!(
                text.contains(words) && text.lines().count() == 2,
                "{words}: {text}"
            );
        }
    }
}
