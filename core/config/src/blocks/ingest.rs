//! `ingest` (configuration.md §5.2): the topic of Kafka that is the ingest log of a cluster.

use super::tls::SwitchedTls;
use crate::block::{block, choice};
use crate::effect::{refused, unsupported, unused, why};
use crate::types::{Any, Duration, Secret, mins, secs};

choice! {
    /// How the client proves who it is.
    pub enum SaslMechanism {
        Plain = "PLAIN",
        ScramSha256 = "SCRAM-SHA-256",
        ScramSha512 = "SCRAM-SHA-512",
        OauthBearer = "OAUTHBEARER",
        AwsMskIam = "AWS_MSK_IAM",
        Unset = "",
    }
}

choice! {
    /// How records are compressed.
    pub enum ProducerCompression {
        Unset = "",
        None = "none",
        Gzip = "gzip",
        Snappy = "snappy",
        Lz4 = "lz4",
        Zstd = "zstd",
    }
}

block! {
    /// A Kafka cluster and how its topic is used.
    pub struct Kafka {
        /// Comma-separated bootstrap brokers, as host:port.
        address: String = "localhost:9092".into();
        /// Kafka topic for spans. Required by every target except `all`, `backend-scheduler`, `backend-worker`, `compactor` and `gateway`.
        topic: String;
        /// Kafka client ID.
        client_id: String;
        /// Rack of this client (`client.rack`), to fetch from the closest replica.
        client_rack: String;
        /// Timeout for connecting to a broker.
        dial_timeout: Duration = secs(2);
        /// How long a produce request may take to be acknowledged.
        write_timeout: Duration = secs(10);
        /// SASL mechanism. PLAIN and SCRAM are used only when `sasl_username` is set.
        sasl_mechanism: SaslMechanism;
        /// SASL username for PLAIN and SCRAM.
        sasl_username: String;
        /// SASL password for PLAIN and SCRAM.
        sasl_password: Secret;
        /// Static token for OAUTHBEARER.
        sasl_oauthbearer_token: Secret;
        /// Authorization ID for OAUTHBEARER. It is not sent: Kafka authorizes the principal of the token.
        sasl_oauthbearer_zid: String;
        /// SASL extensions for OAUTHBEARER, as a map or a JSON string.
        sasl_oauthbearer_extensions: Any;
        /// Path to a JSON file with the OAUTHBEARER token.
        sasl_oauthbearer_file_path: String;
        /// Path to a Unix socket that serves the OAUTHBEARER token over HTTP.
        sasl_oauthbearer_http_socket_path: String;
        /// Timeout for fetching the OAUTHBEARER token from the socket.
        sasl_oauthbearer_http_socket_timeout: Duration = secs(10);
        /// AWS access key ID for AWS_MSK_IAM.
        sasl_msk_iam_access_key: String;
        /// AWS secret access key for AWS_MSK_IAM.
        sasl_msk_iam_secret_key: Secret;
        /// AWS session token for AWS_MSK_IAM.
        sasl_msk_iam_session_token: Secret;
        /// User agent for AWS_MSK_IAM.
        sasl_msk_iam_user_agent: String;
        /// Path to a JSON file with the AWS_MSK_IAM credentials.
        sasl_msk_iam_file_path: String;
        /// Path to a Unix socket that serves the AWS_MSK_IAM credentials over HTTP.
        sasl_msk_iam_http_socket_path: String;
        /// Timeout for fetching the AWS_MSK_IAM credentials from the socket.
        sasl_msk_iam_http_socket_timeout: Duration = secs(10);
        #[effect(refused(why::CLIENT_LIBRARY).keys("tls_server_name tls_cipher_suites"))]
        [inline] tls: SwitchedTls;
        /// Consumer group; empty = that of the component.
        #[effect(unsupported("each component uses its own consumer group, named as in Tempo"))]
        consumer_group: String;
        /// Pause between two commits of offsets.
        #[effect(unused("offsets are committed once their records are durably processed"))]
        consumer_group_offset_commit_interval: Duration = secs(1);
        /// How long a failed request to Kafka, such as for the latest offset, is retried.
        last_produced_offset_retry_timeout: Duration = secs(10);
        /// Create the topic if it does not exist.
        auto_create_topic_enabled: bool = true;
        /// Number of partitions of an automatically created topic.
        auto_create_topic_default_partitions: u32 = 1000;
        /// Maximum record size, in bytes. Requests are split to fit this and the topic's `max.message.bytes`.
        producer_max_record_size_bytes: u64 = 15_983_616;
        /// Maximum bytes of unacknowledged records before writes are rejected. The default value is treated as 64 MiB.
        producer_max_buffered_bytes: u64 = 1_073_741_824;
        /// Compression codec of the producer. Empty means lz4.
        producer_compression: ProducerCompression;
        /// Lag that a consumer aims for at start.
        #[effect(unused("consumers always read their whole backlog"))]
        target_consumer_lag_at_startup: Duration = secs(2);
        /// Most lag with which a consumer starts.
        #[effect(unused("consumers always read their whole backlog"))]
        max_consumer_lag_at_startup: Duration = secs(15);
        /// Do not push client metrics to the brokers.
        disable_kafka_telemetry: bool;
        /// How often the consumer lag metrics are updated.
        consumer_group_lag_metric_update_interval: Duration = mins(1);
    }
}

block! {
    /// The ingest log as Tempo configures it.
    pub struct Ingest {
        kafka: Kafka;
    }
}
