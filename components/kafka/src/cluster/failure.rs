//! Why a request gave nothing, before it is told to callers.

use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};

use crate::error::Error;

#[derive(Clone, Debug)]
pub struct Failure {
    pub code: Option<Code>,
    pub text: String,
    /// One of several partitions is not there, and others may be.
    pub is_no_partition: bool,
}

impl Failure {
    pub fn new(code: Option<Code>, text: impl Into<String>) -> Self {
        Self {
            code,
            text: text.into(),
            is_no_partition: false,
        }
    }

    pub fn other(text: impl Into<String>) -> Self {
        Self::new(None, text)
    }

    /// Of an error event. librdkafka reports a connection that breaks during the TLS or SASL handshake as it does a rejection.
    pub fn reported(code: Option<Code>, reason: &str) -> Self {
        const BROKEN: [&str; 7] = [
            "transport failure",
            "timed out",
            "disconnected",
            "connection reset",
            "broken pipe",
            "unexpected eof",
            "broker handle destroyed",
        ];
        let lower = reason.to_lowercase();
        let is_handshake = matches!(code, Some(Code::Authentication | Code::SSL));
        match is_handshake && BROKEN.iter().any(|text| lower.contains(text)) {
            true => Self::new(Some(Code::BrokerTransportFailure), reason),
            false => Self::new(code, reason),
        }
    }

    pub fn timed_out() -> Self {
        Self::new(Some(Code::OperationTimedOut), "the request timed out")
    }

    pub fn no_topic() -> Self {
        Self::new(Some(Code::UnknownTopic), "the topic does not exist")
    }

    /// With what the client knows of the reason.
    pub fn because(self, trouble: &Self) -> Self {
        let text = format!("{self}; {trouble}");
        Self { text, ..self }
    }

    pub fn is_no_topic(&self) -> bool {
        matches!(
            self.code,
            Some(Code::UnknownTopicOrPartition | Code::UnknownTopic)
        )
    }

    /// Whether another attempt would fail too.
    pub fn is_hopeless(&self) -> bool {
        self.is_final() || self.is_no_partition
    }

    /// Whether no broker has responded.
    pub fn is_unanswered(&self) -> bool {
        use Code::*;
        matches!(
            self.code,
            Some(
                OperationTimedOut | TimedOutQueue | BrokerTransportFailure | WaitingForCoordinator
            )
        )
    }

    /// Whether only somebody who changes something can help.
    pub fn is_final(&self) -> bool {
        use Code::*;
        matches!(
            self.code,
            Some(
                Authentication
                    | SaslAuthenticationFailed
                    | SSL
                    | TopicAuthorizationFailed
                    | GroupAuthorizationFailed
                    | ClusterAuthorizationFailed
                    | PolicyViolation
                    | InvalidTopic
                    | InvalidPartitions
                    | InvalidConfig
                    | InvalidGroupId
                    | UnsupportedVersion
            )
        )
    }

    pub fn into_error(self, operation: &'static str, topic: &str) -> Error {
        let topic = topic.to_owned();
        let cause = self.to_string();
        if self.is_final() {
            use Code::*;
            Error::Refused {
                operation,
                topic,
                cause,
                lacks_acl: matches!(
                    self.code,
                    Some(
                        TopicAuthorizationFailed
                            | GroupAuthorizationFailed
                            | ClusterAuthorizationFailed
                    )
                ),
            }
        } else {
            Error::Unavailable {
                operation,
                topic,
                cause,
            }
        }
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.code {
            Some(code) if self.text.is_empty() => code.fmt(out),
            _ => out.write_str(&self.text),
        }
    }
}

impl From<KafkaError> for Failure {
    fn from(error: KafkaError) -> Self {
        Self::new(error.rdkafka_error_code(), error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::bindings::rd_kafka_resp_err_t as Raw;

    use super::*;

    fn is_retryable(failure: Failure) -> bool {
        failure.into_error("use", "traces").is_retryable()
    }

    #[test]
    fn what_kafka_calls_retriable_is_retryable() {
        // The error table of Kafka's protocol guide.
        let retriable = [
            2, 3, 5, 6, 7, 9, 13, 14, 15, 16, 19, 20, 41, 51, 56, 70, 71, 72, 74, 75, 78, 80, 83,
            84, 88, 89, 100,
        ];
        // Too few brokers for the replication factor: the others may be starting.
        for number in retriable.into_iter().chain([38]) {
            let code = Raw::try_from(number).unwrap().into();
            assert!(is_retryable(Failure::new(Some(code), "")), "{code}");
        }
        assert!(!is_retryable(Failure::new(
            Some(Code::TopicAuthorizationFailed),
            ""
        )));
    }

    #[test]
    fn a_broken_handshake_is_no_rejection() {
        let reported = |reason| Failure::reported(Some(Code::Authentication), reason);
        assert!(is_retryable(reported(
            "SASL authentication error: SaslAuthenticateRequest failed: Local: Broker transport failure"
        )));
        assert!(!is_retryable(reported(
            "SASL authentication error: Authentication failed: Invalid username or password"
        )));
    }
}
