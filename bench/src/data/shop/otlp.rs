//! Spans to OTLP protobuf, field by field. Building prost's messages first would cost more than the server's ingest.

use prost::encoding::encode_varint;

use super::services::{PODS, Scope, Service};
use super::{Attributes, Span, Value, Window, spans};

const VARINT: u8 = 0;
const FIXED64: u8 = 1;
const DELIMITED: u8 = 2;

/// The encoded resources, and a buffer for the spans of each.
pub(super) struct Encoder {
    /// By service, then pod.
    pods: Vec<Pod>,
}

struct Pod {
    /// An encoded `Resource`.
    resource: Vec<u8>,
    /// The `spans` fields of each scope.
    spans: [Vec<u8>; Scope::NAMES.len()],
}

impl Encoder {
    pub(super) fn new() -> Self {
        let pods = (0..Service::ALL.len() * PODS).map(|at| Pod {
            resource: resource(Service::ALL[at / PODS], at % PODS),
            spans: Default::default(),
        });
        Self {
            pods: pods.collect(),
        }
    }

    pub(super) fn chunk(&mut self, seed: u64, number: u64, window: Window) -> [Vec<u8>; 2] {
        spans(seed, number, window, &mut |one| {
            let pod = &mut self.pods[one.service as usize * PODS + one.pod];
            message(&mut pod.spans[one.scope as usize], 2, |out| span(out, one));
        });
        let mut requests = [Vec::new(), Vec::new()];
        for (at, pod) in self.pods.iter_mut().enumerate() {
            if pod.spans.iter().any(|spans| !spans.is_empty()) {
                message(&mut requests[at / PODS % 2], 1, |out| pod.drain(out));
            }
        }
        requests
    }
}

impl Pod {
    /// Writes a `ResourceSpans`.
    fn drain(&mut self, out: &mut Vec<u8>) {
        bytes(out, 1, &self.resource);
        for (name, spans) in Scope::NAMES.iter().zip(&mut self.spans) {
            if spans.is_empty() {
                continue;
            }
            message(out, 2, |out| {
                message(out, 1, |out| {
                    bytes(out, 1, name.as_bytes());
                    bytes(out, 2, b"1.28.0");
                });
                out.append(spans);
            });
        }
    }
}

fn resource(service: Service, pod: usize) -> Vec<u8> {
    use Value::{Array, Int, Text};
    let of = service.deployment();
    let pod_name = format!("{}-{pod}", of.name);
    let version = format!("1.{}.{}", service as usize, pod / 2);
    let environment = if pod == 0 { "staging" } else { "production" };
    let runtime = [Text(of.language), Text(&version)];
    let list = [
        ("service.name", Text(of.name)),
        ("service.namespace", Text(of.namespace)),
        ("service.version", Text(&version)),
        ("deployment.environment", Text(environment)),
        ("cluster", Text(of.cluster)),
        ("k8s.cluster.name", Text(of.cluster)),
        ("k8s.namespace.name", Text(of.namespace)),
        ("k8s.pod.name", Text(&pod_name)),
        ("host.cpus", Int(2 << pod)),
        ("process.runtime", Array(&runtime)),
        ("telemetry.sdk.name", Text("opentelemetry")),
        ("telemetry.sdk.language", Text(of.language)),
    ];
    let mut out = Vec::new();
    attributes(&mut out, 1, &list);
    out
}

fn span(out: &mut Vec<u8>, span: &Span<'_>) {
    bytes(out, 1, &span.trace_id);
    bytes(out, 2, &span.id.to_be_bytes());
    if span.parent != 0 {
        bytes(out, 4, &span.parent.to_be_bytes());
    }
    bytes(out, 5, span.name.as_bytes());
    varint(out, 6, span.kind.into());
    fixed64(out, 7, span.start);
    fixed64(out, 8, span.start + span.nanos);
    attributes(out, 9, span.attributes);
    if let Some((name, list)) = span.event {
        message(out, 11, |out| {
            fixed64(out, 1, span.start + span.nanos / 2);
            bytes(out, 2, name.as_bytes());
            attributes(out, 3, list);
        });
    }
    if let Some(link) = span.link {
        message(out, 13, |out| {
            bytes(out, 1, &span.trace_id);
            bytes(out, 2, &link.to_be_bytes());
            attributes(out, 4, &[("link.kind", Value::Text("follows_from"))]);
        });
    }
    if span.status != 0 {
        message(out, 15, |out| {
            bytes(out, 2, span.status_message.as_bytes());
            varint(out, 3, span.status.into());
        });
    }
}

pub(crate) fn attributes(out: &mut Vec<u8>, field: u8, list: Attributes<'_>) {
    for (key, one) in list {
        message(out, field, |out| {
            bytes(out, 1, key.as_bytes());
            message(out, 2, |out| value(out, one));
        });
    }
}

fn value(out: &mut Vec<u8>, of: &Value<'_>) {
    match *of {
        Value::Text(text) => bytes(out, 1, text.as_bytes()),
        Value::Bool(flag) => varint(out, 2, flag.into()),
        Value::Int(number) => varint(out, 3, number),
        Value::Double(number) => fixed64(out, 4, number.to_bits()),
        Value::Array(items) => message(out, 5, |out| {
            for item in items {
                message(out, 1, |out| value(out, item));
            }
        }),
    }
}

/// All field numbers here are below 16, so a key is one byte.
pub(crate) fn varint(out: &mut Vec<u8>, field: u8, number: u64) {
    out.push(field << 3 | VARINT);
    encode_varint(number, out);
}

pub(crate) fn fixed64(out: &mut Vec<u8>, field: u8, number: u64) {
    out.push(field << 3 | FIXED64);
    out.extend_from_slice(&number.to_le_bytes());
}

pub(crate) fn bytes(out: &mut Vec<u8>, field: u8, bytes: &[u8]) {
    message(out, field, |out| out.extend_from_slice(bytes));
}

/// Leaves one byte for the length, and moves the content if the length needs more.
pub(crate) fn message(out: &mut Vec<u8>, field: u8, content: impl FnOnce(&mut Vec<u8>)) {
    out.extend_from_slice(&[field << 3 | DELIMITED, 0]);
    let from = out.len();
    content(out);
    let (mut at, mut length) = (from - 1, out.len() - from);
    while length >= 0x80 {
        out[at] = length as u8 | 0x80;
        (at, length) = (at + 1, length >> 7);
        out.insert(at, 0);
    }
    out[at] = length as u8;
}
