//! Questions to other processes, and the spans and ids that come back.

use std::sync::Arc;

use vivace_model::TraceId;

use super::*;
use crate::internal::{BlockLookup, Caller, Gathered, LiveData, LiveRange, LiveTraces, Request};

fn requests() -> Vec<(&'static str, Request)> {
    let (_, (job, source)) = jobs(&batch()).remove(0);
    let (job, caller) = (Arc::new(job), Caller::unrestricted("team-a"));
    let ranges = [(0, 5, 7), (1000, 0, u64::MAX)].map(|(partition, from, to)| LiveRange {
        partition,
        from,
        to,
    });
    let live = LiveData {
        log: 77,
        ranges: ranges.into(),
    };
    let lookup = BlockLookup {
        blocks: 3..=u128::MAX - 1,
        start_seconds: -1,
        end_seconds: 2,
        ..BlockLookup::of(TraceId([7; 16]))
    };
    let of_traces = |traces| Request::RunLiveTraces {
        job: Arc::clone(&job),
        live: live.clone(),
        traces,
    };
    let meta = jobs(&batch())
        .into_iter()
        .find_map(|(_, (_, source))| match source {
            Source::Block { meta, .. } => Some(meta),
            _ => None,
        });
    let sort_keys = Source::SortKeys {
        meta: meta.unwrap(),
        part: 1,
        parts: 2,
    };
    vec![
        ("request-level", Request::Level),
        ("request-health", Request::Health),
        (
            "request-with-hidden",
            Request::WithHidden {
                digest: crate::internal::HiddenSet::from_iter([TraceId([1; 16]), TraceId([2; 16])])
                    .digest(),
                request: Box::new(of_traces(LiveTraces::EndingIn(5..9))),
            },
        ),
        (
            "request-keep-hidden",
            Request::KeepHidden {
                tenant: "t".into(),
                traces: vec![TraceId([2; 16]), TraceId([1; 16])],
            },
        ),
        (
            "request-sort-keys",
            Request::Run {
                job: Arc::clone(&job),
                source: sort_keys,
            },
        ),
        ("request-live-range", of_traces(LiveTraces::EndingIn(5..9))),
        (
            "request-live-named",
            of_traces(LiveTraces::Named([TraceId([1; 16])].into())),
        ),
        (
            "request-list-page",
            Request::ListLivePage {
                caller: caller.clone(),
                live: live.clone(),
                from: TraceId([3; 16]),
            },
        ),
        (
            "request-gather-page",
            Request::GatherLivePage {
                caller: caller.clone(),
                live: live.clone(),
                traces: vec![TraceId([1; 16])],
                max_bytes: 9,
            },
        ),
        (
            "request-run",
            Request::Run {
                job: Arc::clone(&job),
                source,
            },
        ),
        (
            "request-run-live",
            Request::RunLive {
                job,
                live: live.clone(),
            },
        ),
        (
            "request-find",
            Request::Find {
                caller: caller.clone(),
                lookup,
            },
        ),
        (
            "request-find-live",
            Request::FindLive {
                caller: caller.clone(),
                live: live.clone(),
                trace: TraceId([8; 16]),
            },
        ),
        (
            "request-list-live",
            Request::ListLive {
                caller: caller.clone(),
                live: live.clone(),
            },
        ),
        (
            "request-gather-live",
            Request::GatherLive {
                caller,
                live,
                traces: vec![TraceId([1; 16]), TraceId([2; 16])],
            },
        ),
    ]
}

#[test]
fn requests_of_every_version_are_read() {
    for version in 1..=VERSION {
        for (name, request) in requests() {
            let message = stored(version, name, || encode_request(&request).unwrap());
            let read = decode_request(&message).unwrap();
            assert_eq!(
                encode_request(&read),
                encode_request(&request),
                "{name} of version {version}"
            );
            assert_eq!(
                std::mem::discriminant(&read),
                std::mem::discriminant(&request)
            );
        }
        let gathered = Gathered {
            batches: vec![batch(), batch()],
            reads: 3,
            read_bytes: 4,
        };
        let message = stored(version, "gathered", || encode_gathered(&gathered).unwrap());
        let read = decode_gathered(&message).unwrap();
        assert_eq!((read.batches.len(), read.reads, read.read_bytes), (2, 3, 4));
        assert_eq!(read.batches[1].as_bytes(), batch().as_bytes());
        let ids = [TraceId([1; 16]), TraceId([1; 16]), TraceId([9; 16])];
        let message = stored(version, "ids", || encode_ids(&ids).unwrap());
        assert_eq!(decode_ids(&message).unwrap(), ids);
    }
}

#[test]
fn a_partial_answer_is_never_taken_for_a_complete_one() {
    use crate::internal::{Gap, Gaps};
    let answer = encode_ids(&[TraceId([1; 16])]).unwrap();
    let mut gaps = Gaps::default();
    assert_eq!(with_gaps(answer.clone(), &gaps).unwrap(), answer);
    assert_eq!(split_gaps(&answer).unwrap(), (answer.clone(), gaps.clone()));
    gaps.add(Gap::LiveData, "Kafka is unavailable");
    gaps.add(Gap::Partition(2), "no leader");
    gaps.add(Gap::Block(uuid::Uuid::from_u128(3)), "bloom-0 is missing");
    let message = stored(1, "gaps", || with_gaps(answer.clone(), &gaps).unwrap());
    assert_eq!(split_gaps(&message).unwrap(), (answer, gaps));
    // What a release without the envelope does with it.
    assert_eq!(
        check_version(&message),
        Err(WireError::UnknownVersion { found: 255 })
    );
    for at in 1..message.len() {
        let mut flipped = message.to_vec();
        flipped[at] ^= 0xff;
        for broken in [flipped.into(), message.slice(..at)] {
            assert!(!split_gaps(&broken).is_ok_and(|(_, gaps)| gaps.is_empty()));
        }
    }
}

#[test]
fn damaged_requests_are_refused_or_harmless() {
    for (_, request) in requests() {
        let message = encode_request(&request).unwrap();
        for at in 0..message.len() {
            for bits in [0x01, 0x80, 0xff] {
                let mut bytes = message.to_vec();
                bytes[at] ^= bits;
                if let Ok(read) = decode_request(&bytes.into()) {
                    encode_request(&read).unwrap();
                }
            }
            let _ = decode_request(&message.slice(..at));
        }
    }
    let unknown = Bytes::from_static(&[VERSION, 99]);
    assert_eq!(
        decode_request(&unknown).unwrap_err().to_string(),
        "malformed message: unknown request type"
    );
}
