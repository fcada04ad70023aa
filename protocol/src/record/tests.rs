use bytes::Bytes;
use proptest::prelude::*;
use prost::Message as _;
use vivace_model::Partitions;

use super::*;
use crate::batches::batch;
use crate::expect;
use crate::otlp::{ScanOptions, Scanner};
use crate::tempopb::{PushBytesRequest, ResourceSpans, ScopeSpans, Span, Trace};
use crate::trace::{CombineOptions, Fragment, combine};

fn sample_batch() -> SpanBatch {
    let span = Span {
        trace_id: vec![1; 16],
        span_id: vec![2; 8],
        name: "a".into(),
        ..Default::default()
    };
    let scope_spans = vec![ScopeSpans {
        spans: vec![span],
        ..Default::default()
    }];
    let resource_spans = vec![ResourceSpans {
        scope_spans,
        ..Default::default()
    }];
    batch(&Trace { resource_spans }).unwrap()
}

fn header(tenant: &str) -> Header {
    Header {
        tenant: tenant.to_owned(),
        received_unix_nano: 0x0102_0304_0506_0708,
        skip_metrics_generation: true,
        is_sampled: false,
    }
}

fn encoded(tenant: &str) -> Vec<u8> {
    encode(&header(tenant), &sample_batch()).concat()
}

#[test]
fn the_header_is_as_documented() {
    let parts = encode(&header("team-a"), &sample_batch());
    let mut want = b"VIVR\x01\0\x01\0\x08\x07\x06\x05\x04\x03\x02\x01\x06\0\0\0".to_vec();
    want.extend((parts[1].len() as u32).to_le_bytes());
    want.extend(b"team-a\0\0");
    assert_eq!(parts[0], want);
    // The batch is handed on, not copied.
    assert_eq!(parts.len(), 2);
}

#[test]
fn sampled_spans_have_the_second_flag() {
    let sampled = Header {
        is_sampled: true,
        ..header("team-a")
    };
    let record = encode(&sampled, &sample_batch()).concat();
    assert_eq!(record[4..8], [1, 0, 3, 0]);
    assert_eq!(decode(record.into()).unwrap().0, sampled);
}

#[test]
fn records_of_every_version_are_read() {
    const NEWEST: u8 = VERSION as u8;
    let stored =
        |version, name, present: Vec<u8>| expect::stored(version, NEWEST, name, || present.into());
    for version in 1..=NEWEST {
        let record = stored(version, "record", encoded("team-a"));
        let (read, batch) = decode(record).unwrap();
        assert_eq!(read, header("team-a"), "version {version}");
        assert_eq!(batch.as_bytes(), sample_batch().as_bytes());
    }
    // It has no version: Tempo reads it.
    let present = encode_foreign(&sample_batch(), true, 1000);
    let record = stored(1, "record-of-tempo", present.concat());
    assert_eq!(present, [record]);
}

#[test]
fn records_of_newer_releases_are_told_apart() {
    let with = |at: usize, byte: u8| {
        let mut bytes = encoded("t");
        bytes[at] = byte;
        decode(bytes.into()).unwrap_err()
    };
    assert!(with(4, 2).is_newer() && with(6, 4).is_newer());
    assert!(!with(0, b'X').is_newer() && !with(32, 0xff).is_newer());
}

#[test]
fn a_record_reads_back_and_its_batch_is_aligned() {
    for tenant in ["", "a", "1234567", "12345678", "ténant", &"x".repeat(150)] {
        let parts = encode(&header(tenant), &sample_batch());
        assert_eq!(parts[0].len() % 8, 0);
        let (got, read) = decode(parts.concat().into()).unwrap();
        assert_eq!(got, header(tenant));
        let (got, apart) = decode_parts(&parts).unwrap();
        assert_eq!(got, header(tenant));
        assert_eq!(apart.as_bytes().as_ptr(), parts[1].as_ptr());
        let whole = Bytes::from(parts.concat());
        let other_pieces = [whole.slice(..5), whole.slice(5..30), whole.slice(30..)];
        assert_eq!(decode_parts(&other_pieces).unwrap().1.as_bytes(), &parts[1]);
        assert_eq!(read.as_bytes(), &parts[1]);
    }
}

#[test]
fn errors_say_what_is_wrong() {
    let good = encoded("t");
    let with = |at: usize, byte: u8| {
        let mut bytes = good.clone();
        bytes[at] = byte;
        decode(bytes.into()).unwrap_err().to_string()
    };
    let longer = [&good[..], &[0]].concat();
    let text = [
        decode(Bytes::new()).unwrap_err().to_string(),
        decode(Bytes::copy_from_slice(&good[..10]))
            .unwrap_err()
            .to_string(),
        decode(Bytes::copy_from_slice(&good[..40]))
            .unwrap_err()
            .to_string(),
        decode(longer.into()).unwrap_err().to_string(),
        with(0, b'X'),
        with(4, 2),
        with(6, 4),
        with(16, 0xff),
        with(24, 0xff),
        with(32, 0xff),
        decode(Bytes::from_static(b"\x1a\x00"))
            .unwrap_err()
            .to_string(),
        decode(Bytes::from_static(b"\x12\x00\x1a\x00"))
            .unwrap_err()
            .to_string(),
    ]
    .join("\n");
    crate::expect::check("record-errors.txt", &(text + "\n"));
}

#[test]
fn upstream_records_are_recognised() {
    // The vector of write-path.md §5.
    let bytes = b"\x12\x02\x0a\x00\x1a\x10\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f\x28\x01";
    let Record::Foreign(record) = decode_any(Bytes::from_static(bytes)).unwrap() else {
        panic!("not foreign");
    };
    assert!(record.skip_metrics_generation);
    assert_eq!(
        record.traces,
        [ForeignTrace {
            id: (0..16u8).collect::<Vec<_>>().into(),
            otlp: Bytes::from_static(b"\x0a\x00"),
        }]
    );
    assert!(matches!(
        decode(Bytes::from_static(bytes)),
        Err(RecordError::Foreign)
    ));
}

#[test]
fn upstream_records_are_written_as_upstream_does() {
    // The vector of write-path.md §5, read and written again.
    let bytes = b"\x12\x02\x0a\x00\x1a\x10\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f\x28\x01";
    let request = PushBytesRequest::decode(&bytes[..]).unwrap();
    assert_eq!(request.encode_to_vec(), bytes);

    let span = b"\x0a\x10\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x12\x08\x02\x02\x02\x02\x02\x02\x02\x02\x2a\x01a\x7a\x00";
    let field = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
    let scope_spans = [field(0x0a, b""), field(0x12, span)].concat();
    let resource_spans = [field(0x0a, b""), field(0x12, &scope_spans)].concat();
    let trace = field(0x0a, &resource_spans);
    let plain = [field(0x12, &trace), field(0x1a, &[1; 16])].concat();
    let skipped = [&plain[..], b"\x28\x01"].concat();
    assert_eq!(encode_foreign(&sample_batch(), true, 1000), [skipped]);
    assert_eq!(encode_foreign(&sample_batch(), false, 1000), [plain]);
}

/// Every recorded request, in records of any size.
#[test]
fn upstream_records_hold_the_same_traces() {
    let options = ScanOptions {
        max_attribute_bytes: 0,
        partitions: Partitions::new(1),
    };
    let scan = |request: &[u8]| {
        let scanned = Scanner::new().scan("t", request, &options).unwrap();
        let [(_, batch)] = &scanned.batches[..] else {
            panic!("{} batches", scanned.batches.len());
        };
        batch.clone()
    };
    let traces = |batch: &SpanBatch| -> Vec<Trace> {
        let view = batch.view();
        let fragments = view.trace_runs().map(|(_, rows)| Fragment {
            batch: batch.clone(),
            rows,
        });
        let options = CombineOptions::default();
        let combined = fragments.map(|fragment| combine(&[fragment], options).trace);
        combined.collect()
    };
    let folder = vivace_test_data::conformance().join("otlp");
    for number in 0..28 {
        let request = std::fs::read(folder.join(format!("{number:04}.pb"))).unwrap();
        let batch = scan(&request);
        for most_bytes in [usize::MAX, 50_000, 2000] {
            let records = encode_foreign(&batch, true, most_bytes);
            assert_eq!(records.len() == 1, most_bytes == usize::MAX);
            let mut otlp = Vec::new();
            for record in records {
                let bytes = record.len();
                let Record::Foreign(record) = decode_any(record).unwrap() else {
                    panic!("not foreign");
                };
                assert!(record.skip_metrics_generation);
                // Only a span that is larger by itself makes a larger record.
                let spans = |trace: &ForeignTrace| scan(&trace.otlp).view().span_count();
                let spans: usize = record.traces.iter().map(spans).sum();
                for trace in &record.traces {
                    let read = Trace::decode(trace.otlp.clone()).unwrap();
                    assert_eq!(read.encode_to_vec(), trace.otlp);
                }
                assert!(bytes <= most_bytes || spans == 1, "{bytes} bytes");
                otlp.extend(record.traces.into_iter().flat_map(|trace| trace.otlp));
            }
            assert_eq!(traces(&scan(&otlp)), traces(&batch), "request {number}");
        }
    }
}

#[test]
fn a_record_cut_off_anywhere_is_refused() {
    let good = encoded("tenant");
    for end in 0..good.len() {
        assert!(
            decode_any(Bytes::copy_from_slice(&good[..end])).is_err(),
            "{end}"
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn broken_records_never_panic(
        edits in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        let mut bytes = encoded("tenant");
        for (at, byte) in edits {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if let Ok((_, batch)) = decode(bytes.into()) {
            prop_assert!(batch.view().span_count() > 0);
        }
    }

    #[test]
    fn random_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
        let _ = decode_any(bytes.into());
    }
}
