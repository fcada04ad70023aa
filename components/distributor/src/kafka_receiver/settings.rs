//! A receiver's configuration, checked and translated for librdkafka.

use std::time::Duration;

use vivace_config::blocks::ingest::{Kafka, SaslMechanism};
use vivace_config::blocks::kafka_receiver::{KafkaReceiver, RebalanceStrategy};
use vivace_config::types::{MIB, secs};
use vivace_kafka::KafkaConnection;
use vivace_protocol::otlp::WriteAttributes;

use crate::kafka_receiver::limits::{MAX_FETCH_WAIT, PREFETCH_BYTES};
use crate::kafka_receiver::topics::Topics;

/// A receiver cannot start.
#[derive(Debug, thiserror::Error)]
#[error("distributor.receivers.{receiver}: {why}")]
pub struct Error {
    pub(crate) receiver: String,
    pub(crate) why: String,
}

/// Of one receiver.
pub struct Settings {
    /// Its key below `distributor.receivers`.
    pub name: String,
    pub config: KafkaReceiver,
    pub connection: KafkaConnection,
    pub topics: Topics,
    /// The headers to extract, each with the key of its attribute.
    pub headers: Vec<(String, String)>,
    /// When the receiver was started, in milliseconds since 1970.
    pub since: i64,
}

impl Settings {
    pub fn new(name: &str, config: &KafkaReceiver) -> Result<Self, Error> {
        let error = |why| Error {
            receiver: name.to_owned(),
            why,
        };
        let since = vivace_shards::time::unix_nanos() / 1_000_000;
        Ok(Self {
            name: name.to_owned(),
            config: config.clone(),
            connection: connection(config).map_err(|why| error(why.to_string()))?,
            topics: Topics::new(&config.traces).map_err(error)?,
            headers: headers(config).map_err(error)?,
            since: i64::try_from(since).unwrap_or(i64::MAX),
        })
    }

    /// An error of the client, which names TLS files by the keys of `ingest.kafka`.
    pub fn error(&self, error: impl std::fmt::Display) -> Error {
        let why = (error.to_string())
            .replace("ingest.kafka.tls_ca_path", "tls.ca_file")
            .replace("ingest.kafka.tls_cert_path", "tls.cert_file")
            .replace("ingest.kafka.tls_key_path", "tls.key_file");
        Error {
            receiver: self.name.clone(),
            why,
        }
    }
}

fn headers(config: &KafkaReceiver) -> Result<Vec<(String, String)>, String> {
    let extraction = &config.header_extraction;
    if !extraction.extract_headers || extraction.headers.is_empty() {
        return Ok(Vec::new());
    }
    let keyed = |name: &String| (name.clone(), format!("kafka.header.{name}"));
    let headers: Vec<_> = extraction.headers.iter().map(keyed).collect();
    let sample = headers.iter().map(|(_, key)| (key.clone(), "x".to_owned()));
    match WriteAttributes::new(sample.collect()) {
        Ok(_) => Ok(headers),
        Err(_) => Err("header_extraction.headers takes at most 16 names, each of at most 115 printable ASCII characters".to_owned()),
    }
}

/// Addresses, TLS files and credentials, as the ingest log's clients take them.
fn access(config: &KafkaReceiver) -> Kafka {
    let mut kafka = Kafka {
        address: config.brokers.join(","),
        client_id: config.client_id.clone(),
        client_rack: config.rack_id.clone(),
        dial_timeout: secs(10),
        ..Kafka::default()
    };
    if let Some(sasl) = &config.auth.sasl {
        let is_named = |mechanism: &&SaslMechanism| mechanism.as_str() == sasl.mechanism;
        let mechanism = SaslMechanism::ALL.iter().find(is_named);
        kafka.sasl_mechanism = mechanism.copied().unwrap_or_default();
        kafka.sasl_username = sasl.username.clone();
        kafka.sasl_password = sasl.password.clone();
    } else if let Some(plain) = &config.auth.plain_text {
        kafka.sasl_username = plain.username.clone();
        kafka.sasl_password = plain.password.clone();
    }
    if let Some((_, tls)) = config.effective_tls() {
        kafka.tls.tls_enabled = true;
        let client = &mut kafka.tls.client;
        client.tls_ca_path = tls.ca_file.clone();
        client.tls_cert_path = tls.cert_file.clone();
        client.tls_key_path = tls.key_file.clone();
        client.tls_insecure_skip_verify = tls.insecure_skip_verify;
    }
    kafka
}

fn connection(config: &KafkaReceiver) -> Result<KafkaConnection, vivace_kafka::Error> {
    let mut connection = KafkaConnection::new(&access(config))?;
    let client = connection.config();
    if let Some((_, tls)) = config.effective_tls() {
        if !tls.ca_pem.is_empty() {
            client.remove("ssl.ca.location");
            client.set("ssl.ca.pem", &tls.ca_pem);
        }
        if !tls.cert_pem.is_empty() {
            client.set("ssl.certificate.pem", &tls.cert_pem);
            client.set("ssl.key.pem", tls.key_pem.reveal());
        }
    }
    client.set("group.id", &config.group_id);
    if !config.group_instance_id.is_empty() {
        client.set("group.instance.id", &config.group_instance_id);
    }
    let strategy = match config.group_rebalance_strategy {
        eager @ (RebalanceStrategy::Range | RebalanceStrategy::RoundRobin) => eager,
        _ => RebalanceStrategy::CooperativeSticky,
    };
    client.set("partition.assignment.strategy", strategy.as_str());
    if config.resolve_canonical_bootstrap_servers_only {
        let canonical = "resolve_canonical_bootstrap_servers_only";
        client.set("client.dns.lookup", canonical);
    }
    client.set("enable.auto.commit", "false");
    client.set("enable.auto.offset.store", "false");
    // `initial_offset` is applied in `offsets.rs`. A consumer that retention has overtaken must not skip what is left.
    client.set("auto.offset.reset", "earliest");
    client.set("isolation.level", "read_uncommitted");
    client.set("check.crcs", "true");
    let session = config.session_timeout.as_std();
    let fetch_wait = config.max_fetch_wait.as_std().min(MAX_FETCH_WAIT);
    for (key, time) in [
        ("session.timeout.ms", session),
        ("heartbeat.interval.ms", config.heartbeat_interval.as_std()),
        (
            "max.poll.interval.ms",
            session.max(Duration::from_secs(300)),
        ),
        ("fetch.wait.max.ms", fetch_wait),
        ("fetch.queue.backoff.ms", Duration::from_millis(10)),
        ("connections.max.idle.ms", config.conn_idle_timeout.as_std()),
        ("topic.metadata.refresh.interval.ms", refresh(config)),
    ] {
        client.set(key, time.as_millis().to_string());
    }
    let or_default = |bytes| if bytes == 0 { MIB } else { bytes };
    let fetch_bytes = or_default(config.max_fetch_size).max(1000);
    let partition_bytes = or_default(config.max_partition_fetch_size);
    for (key, bytes) in [
        ("fetch.min.bytes", config.min_fetch_size.max(1)),
        ("fetch.max.bytes", fetch_bytes),
        // librdkafka wants it no larger than a fetch, and reads larger records all the same.
        ("message.max.bytes", fetch_bytes.min(1_000_000)),
        ("max.partition.fetch.bytes", partition_bytes),
        ("queued.max.messages.kbytes", PREFETCH_BYTES as u64 >> 10),
    ] {
        client.set(key, bytes.to_string());
    }
    Ok(connection)
}

/// `metadata.refresh_interval`, within what librdkafka takes.
pub fn refresh(config: &KafkaReceiver) -> Duration {
    let interval = config.metadata.refresh_interval.as_std();
    interval.clamp(Duration::from_millis(100), Duration::from_secs(3600))
}
