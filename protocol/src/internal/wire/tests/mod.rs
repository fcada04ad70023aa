mod examples;
mod random;
mod requests;
mod restricted;

use std::collections::BTreeSet;

use bytes::Bytes;
use vivace_query_metrics::{MetricsPlan, Outcome};

use self::examples::{batch, jobs, partials, plan_of};
use super::*;
use crate::internal::{JobOutput, Question};

/// A job that was taken apart and put together again.
fn sent((job, source): &(QueryJob, Source)) -> (QueryJob, Source) {
    decode_job(&encode_job(job, source).unwrap()).unwrap()
}

fn stored(version: u8, name: &str, present: impl FnOnce() -> Bytes) -> Bytes {
    crate::expect::stored(version, VERSION, name, present)
}

/// Releases may choose other spans as exemplars, and round the last digit of a sum differently.
fn assert_same_series(read: &Outcome, now: &Outcome, name: &str) {
    assert!(!read.series.is_empty(), "{name}");
    assert_eq!(read.partial, now.partial, "{name}");
    assert_eq!(read.series.len(), now.series.len(), "{name}");
    for (read, now) in read.series.iter().zip(&now.series) {
        assert_eq!(read.labels, now.labels, "{name}");
        assert_eq!(read.samples.len(), now.samples.len(), "{name}");
        for (read, now) in read.samples.iter().zip(&now.samples) {
            assert_eq!(read.unix_milli, now.unix_milli, "{name}");
            assert!(
                (read.value - now.value).abs() <= now.value.abs() * 1e-15,
                "{name}"
            );
        }
    }
    let exemplar_labels = |outcome: &Outcome| -> BTreeSet<String> {
        let all = outcome.series.iter().flat_map(|series| &series.exemplars);
        let labels = all.flat_map(|exemplar| &exemplar.labels);
        labels.map(|(name, _)| name.to_string()).collect()
    };
    assert!(exemplar_labels(read).contains("trace:id"), "{name}");
    assert_eq!(exemplar_labels(read), exemplar_labels(now), "{name}");
}

#[test]
fn messages_of_every_version_are_read() {
    for version in 1..=VERSION {
        let batch = stored(version, "batch", || batch().as_bytes().clone());
        let batch = vivace_model::SpanBatch::verify(batch).unwrap();
        for (name, (job, source)) in jobs(&batch) {
            let message = stored(version, name, || encode_job(&job, &source).unwrap());
            let read = decode_job(&message).unwrap();
            assert_eq!(read.0, job, "{name} of version {version}");
            // Sources can't be compared, but what is written of them.
            assert_eq!(encode_job(&read.0, &read.1), encode_job(&job, &source));
        }
        for (name, query, partial) in partials(&batch) {
            let message = stored(version, name, || encode_partial(&partial).unwrap());
            let plan = query.map(plan_of);
            let read = decode_partial(&message, plan.as_ref()).unwrap();
            match (&read.found, &partial.found, plan) {
                (JobOutput::Metrics(read), JobOutput::Metrics(partials), Some(plan)) => {
                    assert_same_series(&plan.finish(read), &plan.finish(partials), name);
                }
                _ => assert_eq!(encode_partial(&read), encode_partial(&partial), "{name}"),
            }
        }
    }
}

#[test]
fn jobs_carry_lists_as_comparisons() {
    for (name, (job, source)) in jobs(&batch()) {
        let with_query = |text: &str| {
            let mut job = job.clone();
            match &mut job.question {
                Question::Search(search) => search.query = text.into(),
                Question::Metrics(metrics) => metrics.query = text.into(),
                Question::Tags(tags) => tags.filter = Some(text.into()),
                Question::Causes(causes) => causes.traces.query = text.into(),
            }
            encode_job(&job, &source).unwrap()
        };
        assert_eq!(
            with_query("{ .a in (1|2) }"),
            with_query("{ ((.a = 1) || (.a = 2)) }"),
            "{name}"
        );
    }
}

#[test]
fn refusals_say_why() {
    let (_, (job, source)) = jobs(&batch()).remove(0);
    let message = encode_job(&job, &source).unwrap();
    let with_first = |byte| Bytes::from([&[byte], &message[1..]].concat());
    let why = |message: &Bytes| decode_job(message).unwrap_err().to_string();
    assert_eq!(
        why(&with_first(9)),
        "unsupported message version 9; this build supports version 1"
    );
    assert_eq!(why(&Bytes::new()), "malformed message: empty");
    // A newer version may have other questions.
    assert_eq!(
        decode_request(&Bytes::from_static(&[9, 200])).unwrap_err(),
        WireError::UnknownVersion { found: 9 }
    );
    assert_eq!(
        why(&message.slice(..message.len() - 1)),
        "malformed message: content does not match the schema of its version"
    );
    let large = Bytes::from(vec![VERSION; MESSAGE_BYTES + 1]);
    assert_eq!(
        why(&large),
        "message of 67108865 bytes exceeds the limit of 67108864 bytes"
    );
    let tags = partials(&batch()).pop().unwrap().2;
    let answer = encode_partial(&tags).unwrap();
    let plan: MetricsPlan = plan_of(examples::SERIES);
    assert_eq!(
        decode_partial(&answer, Some(&plan))
            .unwrap_err()
            .to_string(),
        "malformed message: response does not match the request type"
    );
}

/// Every byte of every kind of message, broken in several ways: some of it may still make sense, nothing panics.
#[test]
fn damage_is_refused_or_harmless() {
    let batch = batch();
    let broken = |message: &Bytes, check: &dyn Fn(&Bytes)| {
        for at in 1..message.len() {
            for bits in [0x01, 0x80, 0xff] {
                let mut bytes = message.to_vec();
                bytes[at] ^= bits;
                check(&bytes.into());
            }
            check(&message.slice(..at));
        }
    };
    for (_, (job, source)) in jobs(&batch) {
        broken(&encode_job(&job, &source).unwrap(), &|message| {
            if let Ok(read) = decode_job(message) {
                sent(&read);
            }
        });
    }
    for (_, query, partial) in partials(&batch) {
        let plan = query.map(plan_of);
        broken(&encode_partial(&partial).unwrap(), &|message| {
            let Ok(read) = decode_partial(message, plan.as_ref()) else {
                return;
            };
            if let (JobOutput::Metrics(partials), Some(plan)) = (&read.found, &plan) {
                let mut merged = plan.no_partials();
                merged.merge(partials.clone());
                plan.finish(&merged);
            }
            encode_partial(&read).unwrap();
        });
    }
}

#[test]
fn a_result_may_be_larger_than_other_messages() {
    let mut tags = vivace_engine::FoundTags::default();
    tags.values
        .insert(("string", "x".repeat(MESSAGE_BYTES).into()));
    let partial = Partial {
        found: crate::internal::JobOutput::Tags(tags),
        split_parts: Vec::new(),
        cost: Default::default(),
    };
    let received = decode_partial(&encode_partial(&partial).unwrap(), None).unwrap();
    assert!(received.memory_bytes() > MESSAGE_BYTES);
}
