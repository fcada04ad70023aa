//! What a client of librdkafka tells, errors and acknowledged records.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use rdkafka::client::ClientContext;
use rdkafka::consumer::ConsumerContext;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::message::Message;
use rdkafka::producer::{DeliveryResult, ProducerContext};
use vivace_shards::SharedThrottle;

use super::failure::Failure;
use super::oauth::Tokens;
use super::producer::Waiting;
use crate::causes::Causes;
use crate::limits::{LOG_PAUSE, LOGS, SOCKET_TIMEOUT};
use crate::metrics;

/// Of one client.
pub struct Context {
    /// What it is for.
    client: &'static str,
    tokens: Option<Arc<Tokens>>,
    throttle: SharedThrottle,
    logged: Causes,
    /// The newest trouble with the brokers. There is no news when it ends.
    trouble: Mutex<Option<(Instant, Failure)>>,
    /// How often a connection to a broker has failed.
    disconnects: AtomicU64,
    /// ACLs deny the client's consumer group. librdkafka reports it once.
    /// Relaxed: it is set once, and guards no other memory.
    is_group_denied: AtomicBool,
}

impl Context {
    pub fn new(client: &'static str, tokens: Option<Arc<Tokens>>) -> Self {
        Self {
            client,
            tokens,
            throttle: SharedThrottle::new(LOGS, LOG_PAUSE),
            logged: Causes::default(),
            trouble: Mutex::default(),
            disconnects: AtomicU64::new(0),
            is_group_denied: AtomicBool::new(false),
        }
    }

    pub fn disconnects(&self) -> u64 {
        self.disconnects.load(Relaxed)
    }

    pub fn is_group_denied(&self) -> bool {
        self.is_group_denied.load(Relaxed)
    }

    /// Why a request has had no answer, as far as the client knows.
    pub fn trouble(&self) -> Option<Failure> {
        if let Some(problem) = self.tokens.as_ref().and_then(|tokens| tokens.problem()) {
            return Some(Failure::other(format!("no SASL token: {problem}")));
        }
        let trouble = self.trouble.lock().unwrap_or_else(PoisonError::into_inner);
        let (at, trouble) = trouble.as_ref()?;
        (at.elapsed() < SOCKET_TIMEOUT).then(|| trouble.clone())
    }
}

impl ClientContext for Context {
    fn error(&self, error: KafkaError, reason: &str) {
        let trouble = Failure::reported(error.rdkafka_error_code(), reason);
        let code = trouble.code;
        match code {
            // An error only for those who use the group: consumers name one because librdkafka demands it.
            Some(Code::GroupAuthorizationFailed) => {
                return self.is_group_denied.store(true, Relaxed);
            }
            Some(Code::BrokerTransportFailure | Code::AllBrokersDown | Code::OperationTimedOut) => {
                self.disconnects.fetch_add(1, Relaxed);
            }
            Some(Code::Authentication | Code::SaslAuthenticationFailed) => {
                if let Some(tokens) = &self.tokens {
                    tokens.refused();
                }
            }
            _ => {}
        }
        metrics::trouble(self.client, code);
        // This one says nothing about the reason, and follows one that does.
        if code == Some(Code::AllBrokersDown) {
            return;
        }
        // The reason begins with the broker's name, and goes on with times that differ.
        let (broker, _) = reason.split_once(": ").unwrap_or_default();
        if self
            .logged
            .is_new(format!("{code:?} {broker}"), Instant::now())
        {
            self.throttle.log(|suppressed| {
                // Documented line: it keeps its older keys.
                tracing::warn!(
                    client = self.client,
                    error = reason,
                    reason,
                    suppressed,
                    "Kafka client error; retrying"
                );
            });
        }
        let mut newest = self.trouble.lock().unwrap_or_else(PoisonError::into_inner);
        *newest = Some((Instant::now(), trouble));
    }
}

impl ConsumerContext for Context {}

impl ProducerContext for Context {
    type DeliveryOpaque = Box<Waiting>;

    fn delivery(&self, result: &DeliveryResult<'_>, waiting: Self::DeliveryOpaque) {
        waiting.answer(match result {
            Ok(message) => Ok(message.offset()),
            Err((error, _)) => Err(error.clone()),
        });
    }
}
