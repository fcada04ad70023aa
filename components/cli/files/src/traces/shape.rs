//! Tells what a JSON object is by the names of its members.

use vivace_formats::Format;

/// The members that an object had, of those that tell.
#[derive(Default)]
pub struct Shape {
    /// Its spans were read already, or it is a response without any.
    pub is_wrapper: bool,
    has_scope_spans: bool,
    has_spans: bool,
    has_processes: bool,
    has_operation: bool,
    /// Jaeger's UI spells it `traceID`, its protobuf and Zipkin `traceId`.
    has_ui_trace_id: bool,
    has_trace_id: bool,
    has_id: bool,
    is_zipkin_v1: bool,
    is_zipkin_v2: bool,
    is_other_signal: bool,
}

pub enum Kind {
    Wrapper,
    ResourceSpans,
    /// With the text that goes before and after the object to make a document of that format.
    Other(Format, &'static str, &'static str),
    OtherSignal,
    Unknown,
}

impl Shape {
    /// `name` has its quotes.
    pub fn note(&mut self, name: &[u8], value: &[u8]) {
        let name = name.get(1..name.len() - 1).unwrap_or_default();
        *match name {
            b"scopeSpans"
            | b"scope_spans"
            | b"instrumentationLibrarySpans"
            | b"instrumentation_library_spans" => &mut self.has_scope_spans,
            b"spans" => &mut self.has_spans,
            b"processes" => &mut self.has_processes,
            b"operationName" | b"operation_name" => &mut self.has_operation,
            b"traceID" => &mut self.has_ui_trace_id,
            b"traceId" | b"trace_id" => &mut self.has_trace_id,
            b"id" => &mut self.has_id,
            b"binaryAnnotations" => &mut self.is_zipkin_v1,
            b"annotations" if value.windows(10).any(|text| text == br#""endpoint""#) => {
                &mut self.is_zipkin_v1
            }
            b"kind" | b"localEndpoint" | b"remoteEndpoint" | b"tags" => &mut self.is_zipkin_v2,
            b"resourceLogs" | b"resource_logs" | b"resourceMetrics" | b"resource_metrics"
            | b"resourceProfiles" => &mut self.is_other_signal,
            _ => return,
        } = true;
    }

    pub fn kind(&self) -> Kind {
        let is_zipkin = self.has_trace_id && self.has_id;
        match self {
            _ if self.is_wrapper => Kind::Wrapper,
            _ if self.has_scope_spans => Kind::ResourceSpans,
            _ if self.has_spans && (self.has_processes || self.has_ui_trace_id) => {
                Kind::Other(Format::JaegerUiJson, "", "")
            }
            _ if self.has_operation && self.has_ui_trace_id => {
                Kind::Other(Format::JaegerUiJson, r#"{"spans":["#, "]}")
            }
            _ if self.has_operation && self.has_trace_id => {
                Kind::Other(Format::JaegerJsonSpan, "", "")
            }
            _ if is_zipkin && self.is_zipkin_v1 && !self.is_zipkin_v2 => {
                Kind::Other(Format::ZipkinV1Json, "[", "]")
            }
            _ if is_zipkin => Kind::Other(Format::ZipkinV2Json, "[", "]"),
            _ if self.is_other_signal => Kind::OtherSignal,
            _ => Kind::Unknown,
        }
    }
}
