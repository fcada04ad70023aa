//! Series as the body of a request.

use std::collections::HashMap;

use bytes::Bytes;
use foldhash::fast::RandomState;
use prost::Message;

use super::series::Series;
use crate::endpoint::Protocol;
use crate::wire::{v1, v2};

/// The compressed body.
pub fn encode(protocol: Protocol, series: &[Series<'_>]) -> Result<Bytes, String> {
    match protocol {
        Protocol::V1 => compress(&version_1(series)),
        Protocol::V2 => compress(&version_2(series).encode_to_vec()),
    }
}

pub fn compress(message: &[u8]) -> Result<Bytes, String> {
    let compressed = snap::raw::Encoder::new().compress_vec(message);
    compressed
        .map(Bytes::from)
        .map_err(|error| error.to_string())
}

/// A field that has a length: bytes, text or a message. No number of a field here is above 15.
const fn key(field: u8) -> u8 {
    field << 3 | 2
}

/// Writes a field whose bytes come in parts.
fn field(out: &mut Vec<u8>, number: u8, parts: &[&[u8]]) {
    out.push(key(number));
    // Never fails: a Vec grows.
    let length = parts.iter().map(|part| part.len()).sum();
    let _ = prost::encode_length_delimiter(length, out);
    parts.iter().for_each(|part| out.extend(*part));
}

fn message(out: &mut Vec<u8>, number: u8, message: &impl Message) {
    out.push(key(number));
    let _ = message.encode_length_delimited(out);
}

/// A `WriteRequest`. Written without one in memory, where each text of each series would be copied for itself.
fn version_1(series: &[Series<'_>]) -> Vec<u8> {
    let (mut out, mut one, mut inner) = (Vec::new(), Vec::new(), Vec::new());
    let mut label = |out: &mut Vec<u8>, name: &str, value: &str| {
        inner.clear();
        field(&mut inner, 1, &[name.as_bytes()]);
        field(&mut inner, 2, &[value.as_bytes()]);
        field(out, 1, &[&inner]);
    };
    let mut exemplar_bytes = Vec::new();
    for series in series {
        one.clear();
        for (name, value) in &series.labels {
            label(&mut one, name, value);
        }
        for sample in series.samples {
            message(&mut one, 2, sample);
        }
        for exemplar in &series.exemplars {
            exemplar_bytes.clear();
            for (name, value) in &exemplar.labels {
                label(&mut exemplar_bytes, name, value);
            }
            let rest = v1::Exemplar {
                labels: Vec::new(),
                value: exemplar.value,
                timestamp: exemplar.at_ms,
            };
            field(&mut one, 3, &[&exemplar_bytes, &rest.encode_to_vec()]);
        }
        for histogram in series.histograms {
            message(&mut one, 4, histogram);
        }
        field(&mut out, 1, &[&one]);
    }
    out
}

/// The texts of a request, each once.
#[derive(Default)]
struct Symbols<'a> {
    known: HashMap<&'a str, u32, RandomState>,
    all: Vec<String>,
}

impl<'a> Symbols<'a> {
    fn index(&mut self, text: &'a str) -> u32 {
        let all = &mut self.all;
        *self.known.entry(text).or_insert_with(|| {
            all.push(text.to_owned());
            // A request has some ten thousand texts.
            (all.len() - 1) as u32
        })
    }

    fn refs(&mut self, labels: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<u32> {
        labels
            .flat_map(|(name, value)| [self.index(name), self.index(value)])
            .collect()
    }
}

fn version_2(series: &[Series<'_>]) -> v2::Request {
    let mut symbols = Symbols::default();
    symbols.index("");
    let series = series.iter().map(|one| {
        let labels = one.labels.iter();
        let labels = labels.map(|(name, value)| (name.as_ref(), value.as_ref()));
        let labels_refs = symbols.refs(labels);
        let exemplars = one.exemplars.iter().map(|exemplar| v2::Exemplar {
            labels_refs: symbols.refs(exemplar.labels.iter().copied()),
            value: exemplar.value,
            timestamp: exemplar.at_ms,
        });
        v2::TimeSeries {
            labels_refs,
            exemplars: exemplars.collect(),
            samples: one.samples.to_vec(),
            histograms: one.histograms.to_vec(),
            metadata: Some(v2::Metadata { kind: one.kind }),
        }
    });
    let timeseries = series.collect();
    v2::Request {
        symbols: symbols.all,
        timeseries,
    }
}
