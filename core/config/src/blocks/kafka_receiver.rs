//! `distributor.receivers.kafka`: the OpenTelemetry Collector's settings of a Kafka consumer.

use super::receivers::CollectorTlsVersion;
use crate::block::{block, choice};
use crate::effect::{own, unsupported, unused, why};
use crate::types::{Any, Csv, Duration, MIB, Secret, millis, secs};
use crate::yaml::Node;

const MECHANISMS: &[&str] = &["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];
const SASL_ONLY: &str =
    "the Kafka receiver is not started; use mTLS, or SASL PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
const NO_TLS_OPTION: &str =
    "the Kafka receiver is not started; its client library has no such option";
const NEGOTIATED: &str = "protocol versions are negotiated with each broker";
const ONLY_TRACES: &str = "only traces are received";

choice! {
    /// What the value of a record is.
    pub enum KafkaEncoding {
        OtlpProto = "otlp_proto",
        OtlpJson = "otlp_json",
        JaegerProto = "jaeger_proto",
        JaegerJson = "jaeger_json",
        ZipkinProto = "zipkin_proto",
        ZipkinJson = "zipkin_json",
        ZipkinThrift = "zipkin_thrift",
    }
}

choice! {
    /// Where a partition without a committed offset is read from.
    pub enum InitialOffset {
        Latest = "latest",
        Earliest = "earliest",
    }
}

choice! {
    /// How a consumer group assigns partitions.
    pub enum RebalanceStrategy {
        CooperativeSticky = "cooperative-sticky",
        Range = "range",
        RoundRobin = "roundrobin",
        Sticky = "sticky",
        Unset = "",
    }
}

block! {
    /// The topics with spans.
    pub struct KafkaTraces {
        /// Topics to consume. If one starts with `^`, all are regular expressions.
        topics: Csv = Csv::of(&["otlp_spans"]);
        /// Regular expressions of topics to leave out. Requires regular expressions in `topics`.
        exclude_topics: Csv;
        /// Encoding of the record values.
        encoding: KafkaEncoding;
        /// The older spelling of `topics`, for one topic.
        topic: String;
        /// The older spelling of `exclude_topics`, for one expression.
        exclude_topic: String;
    }
}

impl KafkaTraces {
    /// Whether `topics` are regular expressions.
    pub fn has_patterns(&self) -> bool {
        self.topics.iter().any(|topic| topic.starts_with('^'))
    }
}

block! {
    /// TLS to the brokers.
    pub struct KafkaReceiverTls {
        /// Connect without TLS, unless a CA is set.
        insecure: bool;
        /// Skip verification of the brokers' certificates.
        insecure_skip_verify: bool;
        /// Path to the CA certificates that verify the brokers. Empty means the system's.
        ca_file: String;
        /// CA certificates as inline PEM.
        ca_pem: String;
        /// Path to the client certificate for mTLS.
        cert_file: String;
        /// Client certificate as inline PEM.
        cert_pem: String;
        /// Path to the client private key for mTLS.
        key_file: String;
        /// Client private key as inline PEM.
        key_pem: Secret;
        /// Minimum TLS version. Versions below 1.2 are treated as 1.2, and with 1.3 the receiver is not started.
        min_version: CollectorTlsVersion;
        #[effect(unsupported("TLS 1.3 is always enabled"))]
        max_version: CollectorTlsVersion;
        #[effect(unsupported(NO_TLS_OPTION))]
        server_name_override: String;
        #[effect(unsupported(NO_TLS_OPTION))]
        cipher_suites: Csv;
        #[effect(unsupported(why::TLS_DEFAULTS))]
        curve_preferences: Csv;
        #[effect(unsupported("only the configured CAs are trusted"))]
        include_system_ca_certs_pool: bool;
        #[effect(unused("certificates are always reloaded when their files change"))]
        reload_interval: Duration;
    }
}

block! {
    /// SASL credentials.
    pub struct KafkaSasl {
        /// `PLAIN`, `SCRAM-SHA-256` or `SCRAM-SHA-512`.
        mechanism: String;
        /// SASL username.
        username: String;
        /// SASL password.
        password: Secret;
        #[effect(unused(NEGOTIATED))]
        version: u32;
        #[effect(unsupported(SASL_ONLY))]
        aws_msk: Any;
        #[effect(unsupported(SASL_ONLY))]
        oauthbearer_token_source: Any;
    }
}

block! {
    /// The older spelling of SASL PLAIN.
    pub struct KafkaPlainText {
        /// SASL PLAIN username. Prefer `auth.sasl`.
        username: String;
        /// SASL PLAIN password. Prefer `auth.sasl`.
        password: Secret;
    }
}

block! {
    /// How the consumer authenticates.
    pub struct KafkaAuth {
        /// Enables SASL.
        sasl: Option<KafkaSasl>;
        /// Enables SASL PLAIN, unless `sasl` is set.
        plain_text: Option<KafkaPlainText>;
        /// The older place of `tls`, which takes precedence.
        tls: Option<KafkaReceiverTls>;
        #[effect(unsupported(SASL_ONLY))]
        kerberos: Any;
    }
}

block! {
    /// The brokers' list of topics and partitions.
    pub struct KafkaMetadata {
        /// How often new topics and partitions are looked for.
        refresh_interval: Duration = secs(10);
        #[effect(unused("all topics are listed only for regular expressions"))]
        full: bool = true;
        #[effect(unused("metadata requests are retried until they succeed"))]
        retry: Any;
    }
}

block! {
    /// How often offsets are committed. Only those of durable records ever are.
    pub struct Autocommit {
        /// Commit every `interval`. If false, commit as records become durable.
        enable: bool = true;
        /// Time between two commits.
        interval: Duration = secs(1);
    }
}

block! {
    /// What happens to a record that can never be accepted.
    pub struct MessageMarking {
        /// Stop a partition at a record that cannot be accepted, instead of skipping it. Offsets are committed after the spans are
        /// durable with either value.
        after: bool;
        /// With `after`: skip records that are refused, such as those without a tenant.
        on_error: bool;
        /// With `after`: skip records that cannot be decoded. Defaults to `on_error`.
        on_permanent_error: Option<bool>;
    }
}

block! {
    /// Record headers that become resource attributes.
    pub struct HeaderExtraction {
        /// Copy `headers` to resource attributes named `kafka.header.<name>`.
        extract_headers: bool;
        /// Names of the record headers to copy.
        headers: Csv;
    }
}

block! {
    /// Retries of records.
    pub struct ErrorBackoff {
        /// Retry a refused record at which `message_marking` would stop the partition. Backpressure is always retried.
        enabled: bool;
        /// Wait before the first retry.
        initial_interval: Duration = millis(100);
        /// Longest wait between two retries.
        max_interval: Duration = secs(2);
        /// Factor by which the wait grows.
        multiplier: f64 = 1.5;
        /// Share by which each wait varies at random, from 0 to 1.
        randomization_factor: f64 = 0.5;
        #[effect(unused("a record is retried until it is accepted"))]
        max_elapsed_time: Duration;
    }
}

block! {
    /// Spans from Kafka topics.
    pub struct KafkaReceiver {
        /// Bootstrap brokers, as host:port.
        brokers: Csv = Csv::of(&["localhost:9092"]);
        traces: KafkaTraces;
        /// Access policy that the records are written under. Required when the gateway is enabled.
        #[effect(own())]
        access_policy: String;
        /// Consumer group.
        group_id: String = "otel-collector".into();
        /// Kafka client ID.
        client_id: String = "otel-collector".into();
        /// Where to read a partition that has no committed offset. `latest` means from the start of the process on.
        initial_offset: InitialOffset;
        /// A member that sends no heartbeat for this long loses its partitions.
        session_timeout: Duration = secs(10);
        /// Time between two heartbeats.
        heartbeat_interval: Duration = secs(3);
        /// Partition assignment strategy. `sticky` is treated as `cooperative-sticky`.
        group_rebalance_strategy: RebalanceStrategy;
        /// Enables static membership. It must differ between processes.
        group_instance_id: String;
        /// Minimum bytes of a fetch response.
        min_fetch_size: u64 = 1;
        /// Maximum bytes of a fetch response. A larger record is still fetched. 0 means the default.
        max_fetch_size: u64 = MIB;
        /// Maximum bytes of one partition in a fetch response. 0 means the default.
        max_partition_fetch_size: u64 = MIB;
        /// How long a broker waits for `min_fetch_size`.
        max_fetch_wait: Duration = millis(250);
        /// Rack of this client (`client.rack`), to fetch from the closest replica.
        rack_id: String;
        /// Resolve the bootstrap brokers to their canonical names.
        resolve_canonical_bootstrap_servers_only: bool;
        /// Close broker connections that are idle for this long. 0 means never.
        conn_idle_timeout: Duration;
        /// Enables TLS.
        tls: Option<KafkaReceiverTls>;
        auth: KafkaAuth;
        metadata: KafkaMetadata;
        autocommit: Autocommit;
        message_marking: MessageMarking;
        header_extraction: HeaderExtraction;
        error_backoff: ErrorBackoff;
        #[effect(unused(NEGOTIATED))]
        protocol_version: String;
        #[effect(unused("leader epochs are used if the brokers have them"))]
        use_leader_epoch: bool = true;
        #[effect(unused("max_fetch_size limits a fetch"))]
        default_fetch_size: u64 = MIB;
        #[effect(unused("all metrics of the receiver are always exported"))]
        telemetry: Any;
        #[effect(unused(ONLY_TRACES))]
        logs: Any;
        #[effect(unused(ONLY_TRACES))]
        metrics: Any;
        #[effect(unused(ONLY_TRACES))]
        profiles: Any;
        /// The older place of `traces.topics`, for one topic.
        topic: String;
        /// The older place of `traces.encoding`.
        encoding: Option<KafkaEncoding>;
    }
}

impl KafkaReceiver {
    /// Applies the older spellings of keys, unless `given`, the receiver's section, has the current ones too.
    pub(crate) fn adopt_older_keys(&mut self, given: &Node) {
        let has = |key| given.get("traces").and_then(|it| it.get(key)).is_some();
        let traces = &mut self.traces;
        let topic = [&traces.topic, &self.topic]
            .into_iter()
            .find(|it| !it.is_empty());
        if let Some(topic) = topic.filter(|_| !has("topics")) {
            traces.topics.0 = vec![topic.clone()];
        }
        if !traces.exclude_topic.is_empty() && !has("exclude_topics") {
            traces.exclude_topics.0 = vec![traces.exclude_topic.clone()];
        }
        if let Some(encoding) = self.encoding.filter(|_| !has("encoding")) {
            traces.encoding = encoding;
        }
    }

    /// The first setting that the Kafka client cannot honor. The process then runs without this receiver.
    pub fn unsupported_key(&self) -> Option<String> {
        let sasl = self.auth.sasl.as_ref();
        let in_sasl = |is_set: fn(&KafkaSasl) -> bool| sasl.is_some_and(is_set);
        let auth = [
            (!self.auth.kerberos.0.is_null(), "kerberos"),
            (
                in_sasl(|it| !MECHANISMS.contains(&&*it.mechanism)),
                "sasl.mechanism",
            ),
            (in_sasl(|it| !it.aws_msk.0.is_null()), "sasl.aws_msk"),
            (
                in_sasl(|it| !it.oauthbearer_token_source.0.is_null()),
                "sasl.oauthbearer_token_source",
            ),
        ];
        let first = |section: &str, keys: &[(bool, &str)]| {
            let (_, key) = keys.iter().find(|(is_set, _)| *is_set)?;
            Some(format!("{section}.{key}"))
        };
        first("auth", &auth).or_else(|| {
            let (section, tls) = self.effective_tls()?;
            let keys = [
                (!tls.server_name_override.is_empty(), "server_name_override"),
                (!tls.cipher_suites.is_empty(), "cipher_suites"),
                (tls.min_version == CollectorTlsVersion::Tls13, "min_version"),
            ];
            first(section, &keys)
        })
    }

    /// The TLS settings in force, with their key. None: plaintext.
    pub fn effective_tls(&self) -> Option<(&'static str, &KafkaReceiverTls)> {
        let older = self.auth.tls.as_ref().map(|tls| ("auth.tls", tls));
        let given = self.tls.as_ref().map(|tls| ("tls", tls)).or(older);
        given.filter(|(_, tls)| !tls.insecure || !tls.ca_file.is_empty() || !tls.ca_pem.is_empty())
    }
}
