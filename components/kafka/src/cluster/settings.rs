//! `ingest.kafka` as librdkafka's settings.

use std::sync::Arc;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::KafkaResult;
use vivace_config::blocks::ingest::{Kafka, ProducerCompression};

use super::access;
use super::certificates::Certificates;
use super::consumers::Sharing;
use super::native::token;
use super::oauth::{Source, Tokens};
use crate::error::Error;
use crate::limits::{
    BUFFERED_BYTES, CONSUMER_BYTES, DENSE_FETCH_BYTES, FETCH_BACKOFF, FIRST_CONSUMER_PARTITIONS,
    LINGER, OVERHEAD_BYTES, RECORD_BYTES, REQUEST_TIMEOUT, REVOKE_WAIT, SESSION, SHARED_FETCH_WAIT,
    SHORT_SESSION, SOCKET_TIMEOUT, SOLE_FETCH_WAIT, WRITE_GRACE,
};
use crate::member::Membership;

/// The same for fetches and for end offsets, so that a reader can reach the end. With `read_committed`, an open transaction of any other
/// producer would hide all records behind it.
const ISOLATION: &str = "read_uncommitted";

/// Of a [`Kafka`], checked.
pub struct Settings {
    /// What all clients share.
    common: ClientConfig,
    /// Set for OAUTHBEARER and `AWS_MSK_IAM`.
    pub tokens: Option<Arc<Tokens>>,
    /// Set for TLS.
    certificates: Option<Certificates>,
    pub topic: String,
    /// Partitions of the topic if it is to be made.
    pub create: Option<u32>,
    pub record_bytes: usize,
    pub buffered_bytes: u64,
    /// From the call to the last moment at which a record can be acknowledged.
    pub write_timeout: Duration,
    /// Requests are tried again for so long.
    pub patience: Duration,
    pub lag_interval: Duration,
    compression: ProducerCompression,
}

/// An error that names the key.
pub fn refused(key: &'static str, why: impl Into<String>) -> Error {
    Error::Config {
        key,
        why: why.into(),
    }
}

fn millis(duration: Duration) -> String {
    duration.as_millis().to_string()
}

impl Settings {
    pub fn new(kafka: &Kafka) -> Result<Self, Error> {
        if brokers(kafka).is_empty() {
            return Err(refused("address", "is empty"));
        }
        if kafka.topic.is_empty() {
            return Err(refused("topic", "is empty"));
        }
        let record_bytes = kafka.producer_max_record_size_bytes;
        if !RECORD_BYTES.contains(&record_bytes) {
            let (least, most) = (RECORD_BYTES.start(), RECORD_BYTES.end());
            let why = format!("must be between {least} and {most}");
            return Err(refused("producer_max_record_size_bytes", why));
        }
        if kafka.auto_create_topic_enabled && kafka.auto_create_topic_default_partitions == 0 {
            return Err(refused("auto_create_topic_default_partitions", "is 0"));
        }
        let (common, source) = common(kafka)?;
        let tokens = source
            .map(Tokens::start)
            .transpose()
            .map_err(|error| Error::Unavailable {
                operation: "start a thread for",
                topic: kafka.topic.clone(),
                cause: error.to_string(),
            })?;
        Ok(Self {
            common,
            tokens,
            certificates: (kafka.tls.tls_enabled).then(|| Certificates::new(&kafka.tls.client)),
            topic: kafka.topic.clone(),
            create: kafka
                .auto_create_topic_enabled
                .then_some(kafka.auto_create_topic_default_partitions),
            record_bytes: usize::try_from(record_bytes).unwrap_or(usize::MAX),
            buffered_bytes: buffered_bytes(kafka),
            write_timeout: kafka.write_timeout.as_std() + WRITE_GRACE,
            patience: kafka.last_produced_offset_retry_timeout.as_std(),
            lag_interval: kafka.consumer_group_lag_metric_update_interval.as_std(),
            compression: match kafka.producer_compression {
                // Brokers decompress each batch to validate it, and take less CPU time for this than for Tempo's snappy.
                ProducerCompression::Unset => ProducerCompression::Lz4,
                chosen => chosen,
            },
        })
    }

    /// Creates one client with `make`. Its connections get the certificates that are current when they begin.
    pub fn certified<T>(&self, make: impl FnOnce() -> KafkaResult<T>) -> KafkaResult<T> {
        match &self.certificates {
            Some(certificates) => certificates.attach(make),
            None => make(),
        }
    }

    /// Shares a new consumer, and keeps it supplied with tokens if it needs any.
    pub fn authenticate<C: ConsumerContext + 'static>(
        &self,
        client: BaseConsumer<C>,
    ) -> Arc<BaseConsumer<C>> {
        let client = Arc::new(client);
        if let Some(tokens) = &self.tokens {
            tokens.subscribe(&client, |client, new| token::set(client.client(), new));
        }
        client
    }

    /// Of the client that is asked for offsets and the like.
    pub fn asker(&self) -> ClientConfig {
        let mut config = self.common.clone();
        config.set("isolation.level", ISOLATION);
        config
    }

    /// Of the client that reads and commits the offsets of a group, without joining it.
    pub fn group(&self, group: &str) -> ClientConfig {
        let mut config = self.common.clone();
        config.set("group.id", group);
        config.set("enable.auto.commit", "false");
        // A commit that finds no coordinator is kept for this long: not longer than its caller waits.
        config.set("session.timeout.ms", millis(REQUEST_TIMEOUT));
        config
    }

    /// Of the consumer that looks up single records.
    pub fn lookup(&self) -> ClientConfig {
        let mut config = self.fetching();
        config.set("fetch.wait.max.ms", "10");
        config.set("queued.min.messages", "1");
        // A broker returns the first batch whatever its size.
        config.set("max.partition.fetch.bytes", "16384");
        config
    }

    /// Of a consumer that readers use.
    pub fn consumer(&self, sharing: Sharing) -> ClientConfig {
        let (bytes, wait) = match sharing {
            Sharing::Sole => (partition_bytes(0), SOLE_FETCH_WAIT),
            Sharing::Shared(n) => (partition_bytes(n), SHARED_FETCH_WAIT),
        };
        let mut config = self.fetching();
        config.set("fetch.wait.max.ms", millis(wait));
        config.set("queued.max.messages.kbytes", (bytes >> 10).to_string());
        let of_partition = match self.compression {
            ProducerCompression::None | ProducerCompression::Snappy => partition_bytes(0),
            _ => DENSE_FETCH_BYTES,
        };
        config.set(
            "max.partition.fetch.bytes",
            bytes.min(of_partition).to_string(),
        );
        config.set("fetch.max.bytes", (4 * of_partition).to_string());
        config
    }

    /// What all clients that fetch share.
    fn fetching(&self) -> ClientConfig {
        let mut config = self.common.clone();
        // Kafka's clients need a group to be given partitions. Nothing joins it or commits to it.
        config.set("group.id", "vivace");
        config.set("enable.auto.commit", "false");
        config.set("enable.auto.offset.store", "false");
        // Else a reader that was overtaken by retention goes on at the end, and says nothing.
        config.set("auto.offset.reset", "error");
        config.set("isolation.level", ISOLATION);
        config.set("check.crcs", "true");
        // Tells the position behind offsets that have no records.
        config.set("enable.partition.eof", "true");
        config.set("fetch.queue.backoff.ms", millis(FETCH_BACKOFF));
        config
    }

    /// Of a member of a group, which fetches nothing.
    pub fn member(&self, membership: &Membership) -> ClientConfig {
        let mut config = self.common.clone();
        config.set("group.id", &membership.group);
        // librdkafka has no way to leave for a member with a name.
        let session = match membership.leaves_at_once {
            true => SHORT_SESSION,
            false => {
                config.set("group.instance.id", &membership.name);
                SESSION
            }
        };
        config.set("partition.assignment.strategy", "cooperative-sticky");
        config.set("session.timeout.ms", millis(session));
        // Nobody hears of this process while it ends its work on a partition.
        config.set("max.poll.interval.ms", millis(SESSION + REVOKE_WAIT));
        config.set("enable.auto.commit", "false");
        config.set("enable.auto.offset.store", "false");
        config
    }

    pub fn producer(&self, batch_bytes: u64) -> ClientConfig {
        let mut config = self.common.clone();
        let timeout = millis(self.write_timeout);
        config.set("enable.idempotence", "true");
        config.set("linger.ms", millis(LINGER));
        config.set("delivery.timeout.ms", &timeout);
        config.set("request.timeout.ms", &timeout);
        config.set("compression.type", self.compression.as_str());
        if let ProducerCompression::Gzip | ProducerCompression::Zstd = self.compression {
            // librdkafka's own levels take twice as long.
            config.set("compression.level", "1");
        }
        config.set("batch.size", batch_bytes.to_string());
        config.set("message.max.bytes", self.request_bytes().to_string());
        let buffered = self.buffered_bytes >> 10;
        config.set("queue.buffering.max.kbytes", buffered.to_string());
        // Bytes are what counts.
        config.set("queue.buffering.max.messages", "0");
        config
    }

    /// The largest batch.
    pub fn request_bytes(&self) -> u64 {
        self.record_bytes as u64 + OVERHEAD_BYTES
    }
}

fn brokers(kafka: &Kafka) -> String {
    let all = kafka.address.split(',').map(str::trim);
    let all: Vec<&str> = all.filter(|one| !one.is_empty()).collect();
    all.join(",")
}

/// Partitions of the `n`-th shared consumer.
pub fn partitions(n: usize) -> usize {
    FIRST_CONSUMER_PARTITIONS << (2 * n)
}

/// Bytes that each of them may have waiting.
fn partition_bytes(n: usize) -> usize {
    CONSUMER_BYTES / partitions(n)
}

/// Tempo's default is more than a small machine has.
fn buffered_bytes(kafka: &Kafka) -> u64 {
    match kafka.producer_max_buffered_bytes {
        default if default == Kafka::default().producer_max_buffered_bytes => BUFFERED_BYTES,
        // It has to hold one record at least.
        chosen => chosen.max(kafka.producer_max_record_size_bytes + OVERHEAD_BYTES),
    }
}

/// What every client needs to reach the brokers.
pub fn common(kafka: &Kafka) -> Result<(ClientConfig, Option<Source>), Error> {
    // Before any other use of OpenSSL, this disables its exit handler, which would free state under librdkafka's running threads.
    openssl_sys::init();
    let mut config = ClientConfig::new();
    // Troubles come as errors too, which say more.
    config.set_log_level(RDKafkaLogLevel::Critical);
    config.set("bootstrap.servers", brokers(kafka));
    let name = match kafka.client_id.as_str() {
        "" => "vivace",
        name => name,
    };
    config.set("client.id", name);
    if !kafka.client_rack.is_empty() {
        config.set("client.rack", &kafka.client_rack);
    }
    let dial = kafka.dial_timeout.as_std().max(Duration::from_secs(1));
    config.set("socket.connection.setup.timeout.ms", millis(dial));
    config.set("socket.timeout.ms", millis(SOCKET_TIMEOUT));
    config.set("socket.keepalive.enable", "true");
    config.set("reconnect.backoff.max.ms", "1000");
    config.set("topic.metadata.refresh.interval.ms", "10000");
    config.set("allow.auto.create.topics", "false");
    if kafka.disable_kafka_telemetry {
        config.set("enable.metrics.push", "false");
    }
    let token = access::configure(kafka, &mut config)?;
    Ok((config, token))
}

#[cfg(test)]
mod tests {
    use vivace_config::types::{Secret, secs};

    use super::*;

    fn kafka() -> Kafka {
        Kafka {
            topic: "traces".into(),
            ..Kafka::default()
        }
    }

    fn refusal(change: impl FnOnce(&mut Kafka)) -> &'static str {
        let mut kafka = kafka();
        change(&mut kafka);
        match Settings::new(&kafka) {
            Err(Error::Config { key, .. }) => key,
            Err(other) => panic!("{other}"),
            Ok(_) => "",
        }
    }

    #[test]
    fn what_cannot_be_done_is_refused_by_name() {
        use vivace_config::blocks::ingest::SaslMechanism::{AwsMskIam, OauthBearer};
        assert_eq!(refusal(|_| ()), "");
        assert_eq!(refusal(|kafka| kafka.address = " ,".into()), "address");
        assert_eq!(refusal(|kafka| kafka.topic.clear()), "topic");
        let size = "producer_max_record_size_bytes";
        for bytes in [1000, 16_000_000] {
            let change = |kafka: &mut Kafka| kafka.producer_max_record_size_bytes = bytes;
            assert_eq!(refusal(change), size);
        }
        let msk = |kafka: &mut Kafka| kafka.sasl_mechanism = AwsMskIam;
        assert_eq!(refusal(msk), "sasl_msk_iam_access_key");
        let no_token = |kafka: &mut Kafka| kafka.sasl_mechanism = OauthBearer;
        assert_eq!(refusal(no_token), "sasl_oauthbearer_token");
        let named = |kafka: &mut Kafka| {
            kafka.tls.tls_enabled = true;
            kafka.tls.client.tls_server_name = "kafka".into();
        };
        assert_eq!(refusal(named), "tls_server_name");
        let without_tls = |kafka: &mut Kafka| kafka.tls.client.tls_server_name = "kafka".into();
        assert_eq!(refusal(without_tls), "");
    }

    #[test]
    fn settings_come_from_the_configuration() {
        let mut kafka = kafka();
        kafka.sasl_username = "me".into();
        kafka.sasl_password = Secret::new("secret");
        kafka.write_timeout = secs(3);
        kafka.producer_compression = ProducerCompression::Zstd;
        kafka.producer_max_buffered_bytes = 100 << 20;
        kafka.tls.tls_enabled = true;
        let settings = Settings::new(&kafka).unwrap();
        let producer = settings.producer(1_000_000);
        for (key, expected) in [
            ("security.protocol", "sasl_ssl"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.username", "me"),
            ("sasl.password", "secret"),
            ("ssl.ca.location", "probe"),
            ("delivery.timeout.ms", "5000"),
            ("compression.type", "zstd"),
            ("message.max.bytes", "16000000"),
            ("queue.buffering.max.kbytes", "102400"),
        ] {
            assert_eq!(producer.get(key), Some(expected), "{key}");
        }
        let kafka = self::kafka();
        let settings = Settings::new(&kafka).unwrap();
        assert_eq!(settings.buffered_bytes, BUFFERED_BYTES);
        assert_eq!(settings.compression, ProducerCompression::Lz4);
        let plain = settings.producer(1_000_000);
        assert_eq!(plain.get("security.protocol"), Some("plaintext"));
    }

    #[test]
    fn only_a_consumer_of_one_partition_waits_long() {
        let settings = Settings::new(&kafka()).unwrap();
        for (sharing, wait) in [(Sharing::Sole, "500"), (Sharing::Shared(0), "50")] {
            let consumer = settings.consumer(sharing);
            assert_eq!(consumer.get("fetch.wait.max.ms"), Some(wait));
        }
    }

    #[test]
    fn consumers_share_out_their_bytes() {
        let room: Vec<_> = (0..3)
            .map(|n| (partitions(n), partition_bytes(n)))
            .collect();
        assert_eq!(room, [(16, 4 << 20), (64, 1 << 20), (256, 256 << 10)]);
    }

    #[test]
    fn fetches_are_smaller_with_codecs_that_expand_more_than_snappy() {
        use ProducerCompression::{Snappy, Unset, Zstd};
        for (codec, expected) in [
            (Snappy, [4096, 16384]),
            (Unset, [512, 2048]),
            (Zstd, [512, 2048]),
        ] {
            let mut kafka = kafka();
            kafka.producer_compression = codec;
            let config = Settings::new(&kafka).unwrap().consumer(Sharing::Sole);
            let kib = |key| config.get(key).unwrap().parse::<usize>().unwrap() >> 10;
            assert_eq!(
                ["max.partition.fetch.bytes", "fetch.max.bytes"].map(kib),
                expected
            );
        }
    }
}
