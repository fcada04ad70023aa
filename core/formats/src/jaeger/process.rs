//! A Jaeger process as an OTLP resource.

use super::Dialect;
use crate::otlp::{Output, RESOURCE_ATTRIBUTE, ResourceId};
use crate::tags::{Tags, Value};
use crate::text::{Text, Texts};

/// The service name that the OpenTelemetry Collector's exporters give to an empty resource.
const NO_SERVICE_NAME: &[u8] = b"OTLPResourceNoServiceName";

#[derive(Debug, Default)]
pub(super) struct Process {
    pub name: Text,
    pub tags: Tags,
}

impl Process {
    pub fn clear(&mut self) {
        self.name = Text::default();
        self.tags.clear();
    }

    pub fn finish(
        &mut self,
        dialect: Dialect,
        texts: &mut Texts,
        output: &mut Output,
    ) -> ResourceId {
        if dialect == Dialect::Protobuf && texts.get(self.name) == NO_SERVICE_NAME {
            self.clear();
        }
        let tags = &mut self.tags;
        let name = (!self.name.is_empty()).then_some(Value::String(self.name));
        let name = tags.take(texts, "service.name").or(name);
        let host = tags.take(texts, "host.name");
        let host = host.or_else(|| tags.take(texts, "hostname"));
        let exporter = tags.take(texts, "opencensus.exporterversion").or_else(|| {
            let version = tags.take_text(texts, "jaeger.version")?;
            Some(Value::String(texts.with_prefix(b"Jaeger-", version)))
        });
        output.resource(|to| {
            for (key, value) in [
                ("service.name", name),
                ("host.name", host),
                ("opencensus.exporterversion", exporter),
            ] {
                if let Some(value) = value {
                    to.attribute(RESOURCE_ATTRIBUTE, texts, key.as_bytes(), value);
                }
            }
            to.attributes(RESOURCE_ATTRIBUTE, texts, tags);
        })
    }
}
