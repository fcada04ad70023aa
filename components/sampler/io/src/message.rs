//! What samplers are asked. Between processes a message is its version in one byte, then protobuf.

use std::time::Duration;

use bytes::Bytes;
use vivace_anomaly::SampleRequest;
use vivace_distributor::{PushError, Pushed};
use vivace_model::SpanBatch;
use vivace_protocol::record::Header;
use vivace_shards::mailbox::Reply;

use crate::unsampled;

/// Queriers and live stores use the same gRPC method with versions from 1 on, so a reused address is told by this one.
pub const VERSION: u8 = 0x81;

/// Work for the shard that samples a partition.
pub enum Message {
    /// Append to the embedded adaptive log.
    Push {
        partition: u32,
        header: Header,
        batch: SpanBatch,
        /// How long it may wait to share a sync with others.
        patience: Duration,
        reply: Reply<Result<Pushed, PushError>>,
    },
    Ask {
        request: Request,
        reply: Reply<Result<Response, String>>,
    },
    /// Summarize recent traces for the incidents of this process.
    Sample {
        partition: u32,
        tenant: String,
        request: SampleRequest,
        reply: Reply<Result<unsampled::sample::Sample, String>>,
    },
    /// See `Samplers::erase`.
    Erase { begin: bool, reply: Reply<bool> },
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Request {
    #[prost(uint32, tag = 1)]
    pub partition: u32,
    #[prost(string, tag = 2)]
    pub tenant: String,
    #[prost(
        oneof = "Question",
        tags = "3, 4, 5, 6, 7, 10, 11, 15, 20, 21, 25, 31, 32, 33"
    )]
    pub question: Option<Question>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Question {
    /// The spans of a trace.
    #[prost(bytes = "vec", tag = 3)]
    Find(Vec<u8>),
    /// A page of them, for a trace that is too large for one message.
    #[prost(message, tag = 7)]
    FindPage(Page),
    /// The decision on a trace.
    #[prost(bytes = "vec", tag = 4)]
    Explain(Vec<u8>),
    #[prost(message, tag = 5)]
    Matching(Search),
    /// The batch of a redaction.
    #[prost(string, tag = 6)]
    Forget(String),
    /// The episodes of a tenant, whatever the partition.
    #[prost(message, tag = 25)]
    Anomalies(crate::anomaly::Ask),
    /// Pins a trace, and explains it.
    #[prost(bytes = "vec", tag = 15)]
    Pin(Vec<u8>),
    /// The ranges of an unsampled query.
    #[prost(message, tag = 10)]
    Ranges(unsampled::message::Window),
    /// One of its jobs.
    #[prost(message, tag = 11)]
    Run(unsampled::message::RangeJob),
    /// The ranges of a preview, or a sample of the traces of one.
    #[prost(message, tag = 20)]
    Draw(crate::preview::message::Draw),
    /// From this minute since the Unix epoch on.
    #[prost(uint64, tag = 21)]
    Stats(u64),
    /// Fails if the sampler lags. The value: the tenant has or had policies. If not, it fails if any span of it waits.
    #[prost(bool, tag = 31)]
    Progress(bool),
    /// The stored policies of all tenants, whatever the partition. The value means nothing.
    #[prost(bool, tag = 32)]
    Policies(bool),
    /// The records of the partition that are not decided and forwarded yet, whatever the tenant. The value means nothing.
    #[prost(bool, tag = 33)]
    Waiting(bool),
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Page {
    #[prost(bytes = "vec", tag = 1)]
    pub trace: Vec<u8>,
    /// An offset of the adaptive log.
    #[prost(uint64, tag = 2)]
    pub from: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Search {
    #[prost(string, tag = 1)]
    pub query: String,
    /// Unix nanoseconds, both included.
    #[prost(uint64, tag = 2)]
    pub start: u64,
    #[prost(uint64, tag = 3)]
    pub end: u64,
}

/// Empty where there is no sampler.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Response {
    /// Of `Find` and `FindPage`: batches with that trace only.
    #[prost(bytes = "bytes", repeated, tag = 1)]
    pub batches: Vec<Bytes>,
    /// Of `Find` and `FindPage`: the trace has lost spans to `max_bytes_per_trace`.
    #[prost(bool, tag = 40)]
    pub is_truncated: bool,
    /// Why the sampler may lack recent spans. Lookups report it.
    #[prost(string, optional, tag = 41)]
    pub gap: Option<String>,
    /// Of `FindPage`: the offset of the next page.
    #[prost(uint64, optional, tag = 7)]
    pub next: Option<u64>,
    /// Of `Explain`: JSON.
    #[prost(string, optional, tag = 2)]
    pub decision: Option<String>,
    /// Of `Matching`: 16 bytes for each trace.
    #[prost(bytes = "vec", tag = 3)]
    pub traces: Vec<u8>,
    /// Of `Forget`: not yet.
    #[prost(bool, tag = 4)]
    pub is_pending: bool,
    /// Of `Anomalies`: JSON. None: the tenant has no such policy.
    #[prost(string, optional, tag = 25)]
    pub anomalies: Option<String>,
    /// Of `Pin`, which else has a decision if the trace is known.
    #[prost(bool, tag = 15)]
    pub has_too_many_pins: bool,
    /// Of `Ranges` and `Run`.
    #[prost(message, optional, tag = 10)]
    pub unsampled: Option<unsampled::message::Answer>,
    /// Of `Draw`.
    #[prost(message, optional, tag = 20)]
    pub drawn: Option<crate::preview::message::Drawn>,
    /// Of `Stats`.
    #[prost(message, optional, tag = 21)]
    pub stats: Option<crate::stats::Answer>,
    /// In a cluster: the numbers of partitions that traces under way were spread over.
    #[prost(uint32, repeated, tag = 30)]
    pub counts: Vec<u32>,
    /// Of `Policies`. None: the sampler has not read them.
    #[prost(bytes = "bytes", optional, tag = 32)]
    pub policies: Option<Bytes>,
    /// Of `Waiting`: the first offset, and the end of the partition.
    #[prost(uint64, tag = 33)]
    pub waiting_from: u64,
    #[prost(uint64, tag = 34)]
    pub waiting_until: u64,
}

pub fn encode(message: &impl prost::Message) -> Bytes {
    let mut out = vec![VERSION];
    out.extend(message.encode_to_vec());
    out.into()
}

pub fn decode<M: prost::Message + Default>(bytes: Bytes) -> Result<M, String> {
    match bytes.first() {
        Some(&VERSION) => M::decode(bytes.slice(1..))
            .map_err(|error| format!("malformed sampler message: {error}")),
        other => Err(format!(
            "unsupported sampler message version {other:?}; this build supports {VERSION}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_version_1_stay_readable() {
        let request = Request {
            partition: 3,
            tenant: "a".into(),
            question: Some(Question::Forget("b".into())),
        };
        let stored = Bytes::from_static(b"\x81\x08\x03\x12\x01a\x32\x01b");
        assert_eq!(encode(&request), stored);
        assert_eq!(decode(stored), Ok(request));
        let response: Response = decode(Bytes::from_static(
            b"\x81\x0a\x01x\x12\x02{}\x1a\x01y\x20\x01",
        ))
        .unwrap();
        assert_eq!(response.batches, ["x"]);
        assert_eq!(
            (response.decision.as_deref(), &*response.traces),
            (Some("{}"), &b"y"[..])
        );
        assert!(response.is_pending);
        assert!(
            decode::<Request>(Bytes::from_static(b"\x01"))
                .unwrap_err()
                .contains("version")
        );
    }
}
