//! The parts of sampler messages that previews use. No policy is in them: samplers only draw traces.

use bytes::Bytes;

use crate::unsampled::message::Range;

#[derive(Clone, PartialEq, prost::Message)]
pub struct Draw {
    /// Unix seconds: only traces with a record that was received from then on.
    #[prost(uint64, tag = 1)]
    pub since: u64,
    /// None asks for the ranges.
    #[prost(message, optional, tag = 2)]
    pub range: Option<Range>,
    /// See `vivace_sampler::PreviewSample`.
    #[prost(fixed64, tag = 3)]
    pub seed: u64,
    #[prost(fixed64, tag = 4)]
    pub highest: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Drawn {
    #[prost(message, repeated, tag = 1)]
    pub ranges: Vec<Range>,
    /// Unix seconds: records that were received earlier have expired.
    #[prost(uint64, tag = 2)]
    pub complete_since: u64,
    /// All recent spans of the drawn traces, and no others.
    #[prost(bytes = "bytes", repeated, tag = 3)]
    pub batches: Vec<Bytes>,
    #[prost(message, repeated, tag = 4)]
    pub traces: Vec<Trace>,
    /// Of all traces of the range, drawn or not: the sum of their spans, and of the squares.
    #[prost(double, tag = 5)]
    pub spans: f64,
    #[prost(double, tag = 6)]
    pub squares: f64,
    /// Unix seconds: when the first of them was received.
    #[prost(uint64, optional, tag = 7)]
    pub first: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Trace {
    /// The halves of its ID, big-endian.
    #[prost(fixed64, tag = 1)]
    pub high: u64,
    #[prost(fixed64, tag = 2)]
    pub low: u64,
    /// Unix seconds: when its last record was received.
    #[prost(uint64, tag = 3)]
    pub second: u64,
    /// Anomaly detection has selected it.
    #[prost(bool, tag = 4)]
    pub is_anomalous: bool,
    /// As OTLP, summed over its records. Earlier releases do not send it.
    #[prost(uint32, optional, tag = 5)]
    pub bytes: Option<u32>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{Question, Request, Response, decode, encode};

    #[test]
    fn messages_of_version_1_stay_readable() {
        let draw = Draw {
            since: 1,
            range: None,
            seed: 2,
            highest: 3,
        };
        let request = |question| Request {
            question: Some(question),
            ..Request::default()
        };
        let stored = b"\x81\xa2\x01\x14\x08\x01\x19\x02\0\0\0\0\0\0\0\x21\x03\0\0\0\0\0\0\0";
        assert_eq!(encode(&request(Question::Draw(draw))), &stored[..]);
        assert_eq!(
            encode(&request(Question::Stats(7))),
            &b"\x81\xa8\x01\x07"[..]
        );
        let stored = b"\x81\xa2\x01\x0d\x10\x05\x1a\x01b\x22\x04\x18\x06\x20\x01\x38\x04";
        let response: Response = decode(Bytes::from_static(stored)).unwrap();
        let drawn = response.drawn.unwrap();
        assert_eq!((drawn.complete_since, drawn.first), (5, Some(4)));
        assert_eq!((&*drawn.batches[0], drawn.traces[0].second), (&b"b"[..], 6));
        assert!(drawn.traces[0].is_anomalous);
    }
}
