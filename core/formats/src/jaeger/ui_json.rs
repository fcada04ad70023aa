//! The JSON that Jaeger's query API returns and its UI downloads, and the documents that it stores in Elasticsearch.

use super::proto_json::{boolean, double, reference_type};
use super::{Builder, Dialect, Reference};
use crate::error::{Fault, Quoted, Result};
use crate::otlp::{Output, ResourceId, nanos_of_micros};
use crate::tags::{Tags, Value};
use crate::text::{Text, Texts};
use crate::wire::json::Json;

/// `{"data": [trace, …]}`, or one trace.
pub fn document(texts: Texts, builder: &mut Builder, output: &mut Output) -> Result {
    let mut json = Json::new(texts);
    let (mut bare, mut has_data) = (Trace::default(), false);
    json.object(|json, name| match name {
        b"data" => {
            has_data = true;
            json.array(|json| {
                let mut trace = Trace::default();
                json.object(|json, name| trace.note(json, name))?;
                trace.read(json, builder, output)
            })
        }
        _ => bare.note(json, name),
    })?;
    json.end()?;
    if !has_data && bare.spans.is_none() {
        return Err(Fault::malformed(0, "expected \"data\" or \"spans\""));
    }
    bare.read(&mut json, builder, output)
}

/// Where the members of a trace begin. Processes follow the spans that name them, so both are read in a second pass.
#[derive(Default)]
struct Trace {
    spans: Option<usize>,
    processes: Option<usize>,
}

impl Trace {
    fn note(&mut self, json: &mut Json, name: &[u8]) -> Result {
        match name {
            b"spans" => self.spans = Some(json.offset()),
            b"processes" => self.processes = Some(json.offset()),
            _ => {}
        }
        json.skip()
    }

    fn read(&self, json: &mut Json, builder: &mut Builder, output: &mut Output) -> Result {
        builder.processes.clear();
        if let Some(offset) = self.processes {
            let read = json.revisit(offset, |json| processes(json, builder, output));
            read.map_err(|fault| fault.in_member(b"processes"))?;
        }
        let Some(offset) = self.spans else {
            return Ok(());
        };
        let spans = |json: &mut Json| json.array(|json| span(json, builder, output));
        (json.revisit(offset, spans)).map_err(|fault| fault.in_member(b"spans"))
    }
}

fn processes(json: &mut Json, builder: &mut Builder, output: &mut Output) -> Result {
    json.map(|json, id| {
        let resource = process(json, builder, output)?;
        builder.processes.push((id, resource));
        Ok(())
    })?;
    (builder.processes).sort_unstable_by_key(|&(id, _)| json.texts.get(id));
    Ok(())
}

fn process(json: &mut Json, builder: &mut Builder, output: &mut Output) -> Result<ResourceId> {
    let process = &mut builder.process;
    process.clear();
    json.object(|json, name| match name {
        b"servicename" => json.string().map(|name| process.name = name),
        b"tags" => tags(json, &mut process.tags),
        b"tag" => tag_fields(json, &mut process.tags),
        _ => json.skip(),
    })?;
    Ok(process.finish(Dialect::Protobuf, &mut json.texts, output))
}

fn span(json: &mut Json, builder: &mut Builder, output: &mut Output) -> Result {
    let mut span = builder.begin(json.offset());
    let (mut own_process, mut process_id) = (None, Text::default());
    json.object(|json, name| {
        match name {
            b"traceid" => span.trace_id = json.hex_trace_id()?,
            b"spanid" => span.span_id = json.hex_span_id()?,
            b"parentspanid" => span.parent_id = json.hex_span_id()?,
            b"operationname" => span.name = json.string()?,
            b"references" => json.array(|json| reference(json, builder))?,
            b"starttime" => span.start = nanos_of_micros(micros(json)?),
            b"duration" => span.duration = micros(json)?.saturating_mul(1000),
            b"tags" => tags(json, &mut builder.tags)?,
            b"tag" => tag_fields(json, &mut builder.tags)?,
            b"logs" => json.array(|json| log(json, builder))?,
            b"process" => own_process = Some(process(json, builder, output)?),
            b"processid" => process_id = json.string()?,
            _ => json.skip()?,
        }
        Ok(())
    })?;
    let (texts, processes) = (&json.texts, &builder.processes);
    let process_id = texts.get(process_id);
    let listed = processes.binary_search_by_key(&process_id, |&(id, _)| texts.get(id));
    let resource = match (own_process, listed) {
        (Some(resource), _) => resource,
        (None, Ok(at)) => processes[at].1,
        (None, Err(_)) if process_id.is_empty() => output.resource(|_| {}),
        (None, Err(_)) => {
            let id = Quoted(process_id);
            let message = format_args!("the trace has no process with the ID {id}");
            return Err(Fault::malformed(span.offset, message));
        }
    };
    builder.finish(&span, resource, Dialect::Protobuf, texts, output)
}

fn micros(json: &mut Json) -> Result<i64> {
    json.integer("a whole number of microseconds")
}

fn reference(json: &mut Json, builder: &mut Builder) -> Result {
    let (offset, mut reference) = (json.offset(), Reference::default());
    json.object(|json, name| {
        match name {
            b"traceid" => reference.trace_id = json.hex_trace_id()?,
            b"spanid" => reference.span_id = json.hex_span_id()?,
            b"reftype" => reference.kind = reference_type(json)?,
            _ => json.skip()?,
        }
        Ok(())
    })?;
    builder.reference(offset, reference)
}

fn log(json: &mut Json, builder: &mut Builder) -> Result {
    let (offset, mut time) = (json.offset(), 0);
    json.object(|json, name| match name {
        b"timestamp" => micros(json).map(|micros| time = nanos_of_micros(micros)),
        b"fields" => tags(json, &mut builder.fields),
        _ => json.skip(),
    })?;
    builder.log(offset, &json.texts, time)
}

fn tags(json: &mut Json, tags: &mut Tags) -> Result {
    json.array(|json| {
        let (mut key, mut kind) = (Text::default(), Text::default());
        let mut value = Value::String(Text::default());
        json.object(|json, name| {
            match name {
                b"key" => key = json.string()?,
                b"type" => kind = json.string()?,
                b"value" => value = json.any()?,
                _ => json.skip()?,
            }
            Ok(())
        })?;
        let value = convert(&mut json.texts, kind, value).unwrap_or(value);
        tags.put(&json.texts, key, value)
    })
}

/// Reads tags as Elasticsearch has them with "tags as fields": one object, with `@` for each dot of a key.
fn tag_fields(json: &mut Json, tags: &mut Tags) -> Result {
    json.map(|json, key| {
        let (key, value) = (json.texts.replace_byte(key, b'@', b'.'), json.any()?);
        tags.put(&json.texts, key, value)
    })
}

/// The value as its declared type, if it fits. Integers beyond 2^53 come as strings, and whole doubles without a fraction.
fn convert(texts: &mut Texts, kind: Text, value: Value) -> Option<Value> {
    match texts.get(kind) {
        b"bool" => boolean(value, texts).map(Value::Bool),
        b"int64" => value.integer(texts).map(Value::Int),
        b"float64" => double(value, texts).map(Value::Double),
        b"binary" => texts.decode_base64(value.text()?).map(Value::Bytes),
        _ => None,
    }
}
