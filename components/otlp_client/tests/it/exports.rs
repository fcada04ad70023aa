//! `export`: every kept span arrives once, unless the endpoint can never take it.

use std::cell::Cell;
use std::time::Duration;

use prost::Message;
use vivace_limits::{Bucket, RateLimit};
use vivace_protocol::tempopb::ExportTraceServiceRequest;
use vivace_shards::grpc::Code;
use vivace_shards::time::{Instant, sleep};

use crate::support::{Answer, Backend, batch, exporter, metric, request, simulate, spans_of};

fn dropped(reason: &str) -> u64 {
    metric(&format!(
        "at_forward_dropped_spans_total{{reason=\"{reason}\"}}"
    ))
}

/// A backend with the distributor's rate limit.
fn rate_limited(bytes_per_second: u64, burst_bytes: u64) -> Backend {
    let bucket = Bucket::default();
    let limit = RateLimit {
        bytes_per_second,
        burst_bytes,
    };
    Backend::start(move |request| {
        match bucket.take(Instant::now().as_nanos(), request.body.len() as u64, limit) {
            Ok(()) => Answer::Accept,
            Err(refused) => {
                Answer::Refuse(429, Code::ResourceExhausted, refused.message("t"), Some(1))
            }
        }
    })
}

#[test]
fn a_batch_is_grouped_by_resource_and_scope() {
    simulate(async |protocol| {
        let backend = Backend::start(|_| Answer::Accept);
        let mut forward = backend.forward(protocol);
        for is_vivace in [false, true] {
            forward.vivace = is_vivace;
            let before = metric("at_forward_spans_total");
            exporter(&forward)
                .export("team", &batch(&[5; 20]))
                .await
                .unwrap();
            let got = backend.accepted().remove(0);
            let decode = |bytes| ExportTraceServiceRequest::decode(bytes).unwrap();
            assert_eq!(decode(got.body), decode(request(&[5; 20])));
            assert_eq!(got.headers["x-scope-orgid"], "team");
            assert_eq!(got.headers.contains_key("x-vivace-sampled"), is_vivace);
            assert_eq!(got.headers.contains_key("no-generate-metrics"), is_vivace);
            assert_eq!(metric("at_forward_spans_total") - before, 20);
        }
    });
}

#[test]
fn requests_stay_below_a_mebibyte() {
    simulate(async |protocol| {
        let backend = Backend::start(|_| Answer::Accept);
        // The first trace alone is larger.
        let lengths = [&[600_000; 3][..], &[10_000; 200]].concat();
        exporter(&backend.forward(protocol))
            .export("t", &batch(&lengths))
            .await
            .unwrap();
        let got = backend.accepted();
        assert_eq!(spans_of(&got), Vec::from_iter(0..203));
        assert!(got.len() <= 5 && got.iter().all(|request| request.body.len() <= 1 << 20));
    });
}

#[test]
fn a_request_that_is_too_large_is_split_down_to_one_span() {
    simulate(async |protocol| {
        for (http, code, text) in [
            (
                413,
                Code::ResourceExhausted,
                "grpc: received message larger than max (2 vs. 1)",
            ),
            (400, Code::InvalidArgument, "http: request body too large"),
        ] {
            let backend = Backend::start(move |request| match request.body.len() {
                ..5000 => Answer::Accept,
                _ => Answer::Refuse(http, code, text.into(), None),
            });
            let mut lengths = [300; 50];
            lengths[49] = 6000;
            let before = dropped("too_large");
            exporter(&backend.forward(protocol))
                .export("t", &batch(&lengths))
                .await
                .unwrap();
            assert_eq!(spans_of(&backend.accepted()), Vec::from_iter(0..49));
            assert_eq!(dropped("too_large") - before, 1);
        }
    });
}

#[test]
fn a_batch_above_the_burst_size_arrives_once_over_several_retries() {
    simulate(async |protocol| {
        let backend = rate_limited(10_000, 10_000);
        let (exporter, batch) = (exporter(&backend.forward(protocol)), batch(&[500; 200]));
        let mut retries = 0;
        while let Err(error) = exporter.export("t", &batch).await {
            retries += 1;
            assert!(retries < 30, "{error}");
            sleep(error.retry_after.unwrap()).await;
        }
        assert!(retries > 5);
        assert_eq!(spans_of(&backend.accepted()), Vec::from_iter(0..200));
    });
}

#[test]
fn a_burst_size_of_zero_drops_nothing() {
    simulate(async |protocol| {
        let backend = rate_limited(0, 0);
        let exported = exporter(&backend.forward(protocol))
            .export("t", &batch(&[5; 4]))
            .await;
        assert_eq!(exported.unwrap_err().code, Code::ResourceExhausted);
    });
}

#[test]
fn progress_belongs_to_one_tenant_and_batch() {
    simulate(async |protocol| {
        let seen = Cell::new(0);
        let backend = Backend::start(move |_| match seen.replace(seen.get() + 1) {
            1 => Answer::Refuse(401, Code::Unauthenticated, "expired".into(), None),
            _ => Answer::Accept,
        });
        let (exporter, batch) = (exporter(&backend.forward(protocol)), batch(&[300_000; 6]));
        assert_eq!(
            exporter.export("a", &batch).await.unwrap_err().code,
            Code::Unavailable
        );
        assert_eq!(spans_of(&backend.accepted()), [0, 1, 2]);
        for (tenant, expected) in [("b", 0..6), ("a", 3..6), ("a", 0..6)] {
            exporter.export(tenant, &batch).await.unwrap();
            assert_eq!(spans_of(&backend.accepted()), Vec::from_iter(expected));
        }
    });
}

#[test]
fn a_request_that_always_times_out_gets_smaller() {
    simulate(async |protocol| {
        let backend = Backend::start(|request| match request.body.len() {
            ..300_000 => Answer::Accept,
            _ => Answer::Slow(Duration::from_secs(3600)),
        });
        let (exporter, batch) = (exporter(&backend.forward(protocol)), batch(&[10_000; 90]));
        let mut retries = 0;
        while let Err(error) = exporter.export("t", &batch).await {
            retries += 1;
            assert!(retries <= 3, "{error}");
        }
        assert_eq!(spans_of(&backend.accepted()), Vec::from_iter(0..90));
    });
}

#[test]
fn bad_data_and_rejected_spans_are_counted_and_not_retried() {
    simulate(async |protocol| {
        let invalid = Answer::Refuse(400, Code::InvalidArgument, "bad".into(), None);
        for (answer, reason, spans) in [
            (invalid, "invalid", 7),
            (Answer::Partial(2, "old"), "rejected", 2),
        ] {
            let backend = Backend::start(move |_| answer.clone());
            let before = (dropped(reason), metric("at_forward_spans_total"));
            exporter(&backend.forward(protocol))
                .export("t", &batch(&[5; 7]))
                .await
                .unwrap();
            assert_eq!(dropped(reason) - before.0, spans);
            assert_eq!(metric("at_forward_spans_total") - before.1, 7 - spans);
        }
    });
}
