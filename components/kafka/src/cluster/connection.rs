//! What a consumer of other topics shares with the ingest log's clients: TLS, SASL passwords, error logs, commits with a timeout.

use std::time::Duration;

use rdkafka::client::ClientContext as _;
use rdkafka::config::FromClientConfigAndContext as _;
use rdkafka::consumer::{BaseConsumer, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::BorrowedMessage;
use rdkafka::{ClientConfig, TopicPartitionList};
use vivace_config::blocks::ingest::Kafka;

use super::certificates::Certificates;
use super::context::Context;
use super::native::{fetched, offsets};
use super::settings::{common, refused};
use crate::error::Error;

/// How to reach a Kafka cluster.
pub struct KafkaConnection {
    config: ClientConfig,
    certificates: Option<Certificates>,
}

impl KafkaConnection {
    /// Uses the addresses, names, TLS and SASL settings of `kafka`. It does not supply OAUTHBEARER tokens.
    pub fn new(kafka: &Kafka) -> Result<Self, Error> {
        let (config, None) = common(kafka)? else {
            return Err(refused("sasl_mechanism", "must be PLAIN or SCRAM"));
        };
        let certificates = (kafka.tls.tls_enabled).then(|| Certificates::new(&kafka.tls.client));
        Ok(Self {
            config,
            certificates,
        })
    }

    /// The settings of the consumers, to add to.
    pub fn config(&mut self) -> &mut ClientConfig {
        &mut self.config
    }

    /// A consumer whose connections follow the certificate files. Blocks, and its threads inherit the caller's CPUs.
    pub fn consumer<C: ConsumerContext>(&self, context: C) -> KafkaResult<BaseConsumer<C>> {
        let make = || BaseConsumer::from_config_and_context(&self.config, context);
        match &self.certificates {
            Some(certificates) => certificates.attach(make),
            None => make(),
        }
    }

    /// Blocks for at most `timeout`, after which the commit may still happen.
    pub fn commit<C: ConsumerContext>(
        client: &BaseConsumer<C>,
        offsets: &TopicPartitionList,
        timeout: Duration,
    ) -> Result<(), String> {
        offsets::commit_list(client, offsets, timeout).map_err(|failure| failure.to_string())
    }

    /// Calls `visit` with the name and the value of each header, whatever their bytes.
    pub fn headers(message: &BorrowedMessage<'_>, visit: impl FnMut(&[u8], &[u8])) {
        fetched::headers(message, visit);
    }

    /// The first offset of a partition, as the latest fetch has reported it.
    pub fn log_start<C: ConsumerContext>(
        client: &BaseConsumer<C>,
        topic: &str,
        partition: i32,
    ) -> Option<i64> {
        fetched::log_start(client, topic, partition)
    }
}

/// Counts a client's errors in `vivace_kafka_errors_total`, and logs each cause once.
pub struct ErrorLog(Context);

impl ErrorLog {
    /// `client` is the label of the metric.
    pub fn new(client: &'static str) -> Self {
        Self(Context::new(client, None))
    }

    pub fn report(&self, error: KafkaError, reason: &str) {
        self.0.error(error, reason);
    }
}
