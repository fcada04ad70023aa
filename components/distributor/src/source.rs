//! Which receiver and transport a request came by.

/// The labels `receiver` and `transport` of the receiver metrics, with the collector's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReceiverLabels {
    OtlpGrpc,
    OtlpHttp,
    JaegerGrpc,
    JaegerHttp,
    JaegerCompact,
    JaegerBinary,
    ZipkinV1Json,
    ZipkinV1Thrift,
    ZipkinV2Json,
    ZipkinV2Proto,
    Kafka,
}

impl ReceiverLabels {
    /// A gateway names the source of the spans that it has translated in this header.
    pub const HEADER: &str = "x-vivace-source";

    pub const ALL: [Self; 11] = [
        Self::OtlpGrpc,
        Self::OtlpHttp,
        Self::JaegerGrpc,
        Self::JaegerHttp,
        Self::JaegerCompact,
        Self::JaegerBinary,
        Self::ZipkinV1Json,
        Self::ZipkinV1Thrift,
        Self::ZipkinV2Json,
        Self::ZipkinV2Proto,
        Self::Kafka,
    ];

    /// Receiver and transport.
    pub fn labels(self) -> [&'static str; 2] {
        const OTLP: &str = "otlp/otlp_receiver";
        const JAEGER: &str = "jaeger/jaeger_receiver";
        const ZIPKIN: &str = "zipkin/zipkin_receiver";
        match self {
            Self::OtlpGrpc => [OTLP, "grpc"],
            Self::OtlpHttp => [OTLP, "http"],
            Self::JaegerGrpc => [JAEGER, "grpc"],
            Self::JaegerHttp => [JAEGER, "collector_http"],
            Self::JaegerCompact => [JAEGER, "udp_thrift_compact"],
            Self::JaegerBinary => [JAEGER, "udp_thrift_binary"],
            Self::ZipkinV1Json => [ZIPKIN, "http_v1_json"],
            Self::ZipkinV1Thrift => [ZIPKIN, "http_v1_thrift"],
            Self::ZipkinV2Json => [ZIPKIN, "http_v2_json"],
            Self::ZipkinV2Proto => [ZIPKIN, "http_v2_proto"],
            Self::Kafka => ["kafka/kafka_receiver", "kafka"],
        }
    }

    /// The name of its listener in logs.
    pub fn listener(self) -> &'static str {
        match self {
            Self::OtlpGrpc => "otlp_grpc",
            Self::OtlpHttp => "otlp_http",
            Self::JaegerGrpc => "jaeger_grpc",
            Self::JaegerHttp => "jaeger_thrift_http",
            Self::JaegerCompact => "jaeger_thrift_compact",
            Self::JaegerBinary => "jaeger_thrift_binary",
            Self::ZipkinV1Json
            | Self::ZipkinV1Thrift
            | Self::ZipkinV2Json
            | Self::ZipkinV2Proto => "zipkin",
            Self::Kafka => "kafka",
        }
    }

    /// The value of [`Self::HEADER`].
    pub fn to_header(self) -> String {
        self.labels().join(" ")
    }

    pub(crate) fn from_header(value: &str) -> Option<Self> {
        let (receiver, transport) = value.split_once(' ')?;
        let mut all = Self::ALL.into_iter();
        all.find(|source| source.labels() == [receiver, transport])
    }
}
