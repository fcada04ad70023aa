//! A span as plain data.

use std::borrow::Cow;

/// Numbered as in OTLP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Server = 2,
    Client = 3,
    Producer = 4,
    Consumer = 5,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Text(Cow<'static, str>),
    Int(i64),
}

pub type Attribute = (&'static str, Value);

pub(crate) fn text(key: &'static str, value: impl Into<Cow<'static, str>>) -> Attribute {
    (key, Value::Text(value.into()))
}

/// The pod that emitted a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Resource {
    pub service: &'static str,
    pub version: &'static str,
    pub region: &'static str,
    pub replica: u8,
}

impl Resource {
    pub fn attributes(&self) -> Vec<Attribute> {
        let area = self.region.split('-').next().unwrap_or_default();
        let pod = format!("{}-{area}-{}", self.service, self.replica);
        vec![
            text("service.name", self.service),
            text("service.version", self.version),
            text("cloud.region", self.region),
            text("k8s.pod.name", pod),
        ]
    }
}

/// Times are in nanoseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    pub resource: Resource,
    pub trace_id: [u8; 16],
    pub id: [u8; 8],
    pub parent_id: Option<[u8; 8]>,
    pub name: &'static str,
    pub kind: Kind,
    pub start: u64,
    pub end: u64,
    pub attributes: Vec<Attribute>,
    /// The status message of a failed span.
    pub error: Option<String>,
    /// The attributes of an `exception` event at its end.
    pub exception: Option<Vec<Attribute>>,
}
