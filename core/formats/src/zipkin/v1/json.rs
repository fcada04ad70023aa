//! Zipkin v1 in JSON.

use super::{Builder, Span};
use crate::error::{Fault, Result};
use crate::otlp::Output;
use crate::tags::Value;
use crate::text::{Text, Texts, hex_64, hex_128};
use crate::wire::json::Json;
use crate::zipkin::endpoint::Endpoint;

/// A list of spans.
pub fn list(
    texts: Texts,
    parse_string_tags: bool,
    builder: &mut Builder,
    output: &mut Output,
) -> Result {
    let mut json = Json::new(texts);
    json.array(|json| {
        let span = span(json, builder)?;
        builder.finish(&span, parse_string_tags, &json.texts, output)
    })?;
    json.end()
}

fn span(json: &mut Json, builder: &mut Builder) -> Result<Span> {
    let mut span = builder.begin(json.offset());
    json.object(|json, name| {
        match name {
            b"traceid" => span.trace_id = trace_id(json)?,
            b"id" => span.span_id = span_id(json)?,
            b"parentid" => span.parent_id = span_id(json)?,
            b"name" => span.name = json.string()?,
            b"timestamp" => span.timestamp = micros(json)?,
            b"duration" => span.duration = micros(json)?,
            b"annotations" => json.array(|json| annotation(json, &mut span, builder))?,
            b"binaryannotations" => {
                json.array(|json| binary_annotation(json, &mut span, builder))?;
            }
            _ => json.skip()?,
        }
        Ok(())
    })?;
    if span.trace_id == 0 || span.span_id == 0 {
        let message = "a span needs \"traceId\" and \"id\"";
        return Err(Fault::malformed(span.offset, message));
    }
    if span.timestamp <= 0 && span.annotated.is_none() {
        span.is_start_absent = true;
    }
    Ok(span)
}

fn trace_id(json: &mut Json) -> Result<u128> {
    json.string_of("16 or 32 hex digits, not all zero", |texts, text| {
        hex_128(texts.get(text)).filter(|&id| id != 0 && matches!(text.len(), 16 | 32))
    })
}

/// An empty string is an absent ID.
fn span_id(json: &mut Json) -> Result<u64> {
    json.string_of("16 hex digits, not all zero", |texts, text| {
        match text.len() {
            0 => Some(0),
            16 => hex_64(texts.get(text)).filter(|&id| id != 0),
            _ => None,
        }
    })
}

fn micros(json: &mut Json) -> Result<i64> {
    json.integer("a whole number of microseconds")
}

fn annotation(json: &mut Json, span: &mut Span, builder: &mut Builder) -> Result {
    let (mut time, mut value, mut host) = (0, Text::default(), Endpoint::default());
    json.object(|json, name| {
        match name {
            b"timestamp" => time = micros(json)?,
            b"value" => value = json.string()?,
            b"endpoint" => host = Endpoint::read_json(json)?,
            _ => json.skip()?,
        }
        Ok(())
    })?;
    builder.annotation(span, time, json.texts.get(value), host)
}

fn binary_annotation(json: &mut Json, span: &mut Span, builder: &mut Builder) -> Result {
    let (mut key, mut host) = (Text::default(), Endpoint::default());
    let mut value = Value::String(Text::default());
    json.object(|json, name| {
        match name {
            b"key" => key = json.string()?,
            b"value" => value = json.any()?,
            b"endpoint" => host = Endpoint::read_json(json)?,
            _ => json.skip()?,
        }
        Ok(())
    })?;
    builder.binary_annotation(span, &json.texts, key, value, host)
}
