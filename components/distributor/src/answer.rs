//! A request that was taken in, wholly or in part: OTLP's `ExportTraceServiceResponse`.

use crate::limits::{MAX_MESSAGE_BYTES, MAX_NAMED_TRACES};
use prost::Message;
use vivace_model::TraceId;
use vivace_protocol::tempopb::{ExportTracePartialSuccess, ExportTraceServiceResponse};

/// Spans that were left out, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accepted {
    /// Spans of the request that were not stored.
    pub rejected_spans: u64,
    /// The reasons, for a person. Empty when nothing was rejected.
    pub message: String,
    /// The limit of live traces is among the reasons, so a retry can help.
    pub is_at_trace_limit: bool,
    /// The traces that a retry needs after the limit of live traces was reached. Only an upstream that is Vivace names them.
    pub rejected_traces: Vec<TraceId>,
}

impl Accepted {
    /// Counts spans as rejected and adds the reason to the message.
    pub fn reject(&mut self, spans: u64, reason: &str) {
        if spans == 0 {
            return;
        }
        self.rejected_spans += spans;
        if !self.message.is_empty() {
            self.message.push_str("; ");
        }
        let room = MAX_MESSAGE_BYTES.saturating_sub(self.message.len());
        let reason = &reason[..reason.floor_char_boundary(room)];
        self.message
            .push_str(&format!("{spans} spans rejected: {reason}"));
    }

    /// OTLP wants `partial_success` unset after a full success.
    fn is_full(&self) -> bool {
        self.rejected_spans == 0 && self.message.is_empty()
    }

    /// In protobuf.
    pub fn to_protobuf(&self) -> Vec<u8> {
        // A client would take a part of the list for the whole.
        let named = self.rejected_traces.iter();
        let named = named.filter(|_| self.rejected_traces.len() <= MAX_NAMED_TRACES);
        let partial_success = (!self.is_full()).then(|| ExportTracePartialSuccess {
            rejected_spans: i64::try_from(self.rejected_spans).unwrap_or(i64::MAX),
            error_message: self.message.clone(),
            rejected_trace_ids: named.map(|id| id.0.to_vec()).collect(),
        });
        ExportTraceServiceResponse { partial_success }.encode_to_vec()
    }

    /// In protobuf's JSON: 64-bit numbers are strings.
    pub fn to_json(&self) -> String {
        if self.is_full() {
            return "{}".to_owned();
        }
        let mut fields = Vec::new();
        if self.rejected_spans > 0 {
            fields.push(format!("\"rejectedSpans\":\"{}\"", self.rejected_spans));
        }
        if !self.message.is_empty() {
            fields.push(format!(
                "\"errorMessage\":{}",
                serde_json::Value::from(self.message.as_str())
            ));
        }
        format!("{{\"partialSuccess\":{{{}}}}}", fields.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_rejected_traces_are_named_or_none() {
        let named = |traces: usize| {
            let accepted = Accepted {
                rejected_spans: traces as u64,
                rejected_traces: vec![TraceId([7; 16]); traces],
                ..Accepted::default()
            };
            let response = ExportTraceServiceResponse::decode(&accepted.to_protobuf()[..]);
            response
                .unwrap()
                .partial_success
                .unwrap()
                .rejected_trace_ids
        };
        assert_eq!(named(MAX_NAMED_TRACES), vec![[7; 16]; MAX_NAMED_TRACES]);
        assert!(named(MAX_NAMED_TRACES + 1).is_empty());
    }

    #[test]
    fn full_and_partial() {
        let full = Accepted::default();
        assert_eq!((full.to_protobuf(), full.to_json()), (vec![], "{}".into()));
        let partial = Accepted {
            rejected_spans: 300,
            message: "x".into(),
            ..Accepted::default()
        };
        assert_eq!(
            partial.to_protobuf(),
            [0x0a, 6, 0x08, 0xac, 0x02, 0x12, 1, b'x']
        );
        assert_eq!(
            partial.to_json(),
            r#"{"partialSuccess":{"rejectedSpans":"300","errorMessage":"x"}}"#
        );
    }
}
