//! `at_forward_*`.

use prometheus::{Histogram, IntCounter, IntCounterVec};
use vivace_protocol::otlp::RefusalKind;
use vivace_shards::metrics::{DURATION_BUCKETS, counter, counter_vec, histogram};

use crate::outcome::Outcome;

/// Why kept spans were not delivered.
#[derive(Clone, Copy)]
pub(crate) enum Dropped {
    Invalid,
    TooLarge,
    /// By a partial success.
    Rejected,
}

impl Dropped {
    pub fn label(self) -> &'static str {
        match self {
            Self::Invalid => "invalid",
            Self::TooLarge => "too_large",
            Self::Rejected => "rejected",
        }
    }
}

pub(crate) struct Metrics {
    requests: IntCounterVec,
    dropped: IntCounterVec,
    pub spans: IntCounter,
    pub duration: Histogram,
}

impl Metrics {
    pub fn new() -> Self {
        let metrics = Self {
            requests: counter_vec(
                "at_forward_requests_total",
                "Requests to the forward endpoint, proxied and exported, by result.",
                &["result"],
            ),
            dropped: counter_vec(
                "at_forward_dropped_spans_total",
                "Kept spans that the forward endpoint refused for good, by reason.",
                &["reason"],
            ),
            spans: counter(
                "at_forward_spans_total",
                "Kept spans that the forward endpoint accepted.",
            ),
            duration: histogram(
                "at_forward_request_duration_seconds",
                "Duration of requests to the forward endpoint, with queueing and connecting.",
                DURATION_BUCKETS,
            ),
        };
        // An alert on `increase` misses the first step of a series that did not exist.
        for reason in [Dropped::Invalid, Dropped::TooLarge, Dropped::Rejected] {
            metrics.dropped(reason, 0);
        }
        metrics
    }

    pub fn request(&self, outcome: &Outcome) {
        let result = match outcome {
            Ok(exported) if exported.rejected_spans == 0 => "success",
            Ok(_) => "partial_success",
            Err(failure) => match failure.kind {
                RefusalKind::Invalid => "invalid",
                RefusalKind::TooLarge
                | RefusalKind::ProbablyTooLarge
                | RefusalKind::LargerThanBurst => "too_large",
                RefusalKind::ZeroLimit | RefusalKind::Throttled => "throttled",
                RefusalKind::Misconfigured => "misconfigured",
                RefusalKind::Unavailable => "unavailable",
            },
        };
        self.requests.with_label_values(&[result]).inc();
    }

    pub fn dropped(&self, reason: Dropped, spans: u64) {
        let counter = self.dropped.with_label_values(&[reason.label()]);
        counter.inc_by(spans);
    }
}
