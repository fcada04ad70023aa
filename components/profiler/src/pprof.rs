//! Encodes a profile as pprof's `profile.proto`, compressed with gzip. Its sample types are those of Go's CPU profiles, by which
//! Pyroscope recognizes it.

use std::collections::HashMap;
use std::io::Write as _;
use std::time::UNIX_EPOCH;

use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message;

use crate::recording;
use crate::sampling::PERIOD;

const MAPPING_ID: u64 = 1;

/// Fields of the type `i64` that name something are positions in `string_table`.
#[derive(Clone, PartialEq, Message)]
struct Profile {
    #[prost(message, repeated, tag = "1")]
    sample_type: Vec<ValueType>,
    #[prost(message, repeated, tag = "2")]
    sample: Vec<Sample>,
    #[prost(message, repeated, tag = "3")]
    mapping: Vec<Mapping>,
    #[prost(message, repeated, tag = "4")]
    location: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    function: Vec<Function>,
    #[prost(string, repeated, tag = "6")]
    string_table: Vec<String>,
    #[prost(int64, tag = "9")]
    time_nanos: i64,
    #[prost(int64, tag = "10")]
    duration_nanos: i64,
    #[prost(message, optional, tag = "11")]
    period_type: Option<ValueType>,
    #[prost(int64, tag = "12")]
    period: i64,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct ValueType {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(int64, tag = "2")]
    unit: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Sample {
    #[prost(uint64, repeated, tag = "1")]
    location_id: Vec<u64>,
    #[prost(int64, repeated, tag = "2")]
    value: Vec<i64>,
    #[prost(message, repeated, tag = "3")]
    label: Vec<Label>,
}

#[derive(Clone, PartialEq, Message)]
struct Label {
    #[prost(int64, tag = "1")]
    key: i64,
    #[prost(int64, tag = "2")]
    text: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Mapping {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(int64, tag = "5")]
    filename: i64,
    #[prost(bool, tag = "7")]
    has_functions: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Location {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    mapping_id: u64,
    #[prost(message, repeated, tag = "4")]
    line: Vec<Line>,
}

#[derive(Clone, PartialEq, Message)]
struct Line {
    #[prost(uint64, tag = "1")]
    function_id: u64,
}

#[derive(Clone, PartialEq, Message)]
struct Function {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(int64, tag = "2")]
    name: i64,
}

#[derive(Default)]
struct Encoder {
    profile: Profile,
    strings: HashMap<String, i64>,
    /// By the position of the function's name.
    locations: HashMap<i64, u64>,
}

impl Encoder {
    fn string(&mut self, text: &str) -> i64 {
        if let Some(position) = self.strings.get(text) {
            return *position;
        }
        let position = self.strings.len() as i64;
        self.strings.insert(text.to_owned(), position);
        self.profile.string_table.push(text.to_owned());
        position
    }

    fn value_type(&mut self, kind: &str, unit: &str) -> ValueType {
        let (kind, unit) = (self.string(kind), self.string(unit));
        ValueType { kind, unit }
    }

    /// A function has one location, without an address: addresses would show where the process is in memory.
    fn location(&mut self, function: &str) -> u64 {
        let (name, id) = (self.string(function), self.locations.len() as u64 + 1);
        *self.locations.entry(name).or_insert_with(|| {
            self.profile.function.push(Function { id, name });
            self.profile.location.push(Location {
                id,
                mapping_id: MAPPING_ID,
                line: vec![Line { function_id: id }],
            });
            id
        })
    }
}

pub fn encode(recorded: recording::Profile) -> Vec<u8> {
    let (mut encoder, period) = (Encoder::default(), PERIOD.as_nanos() as i64);
    // The format wants it first.
    encoder.string("");
    let mut samples = Vec::new();
    for (stack, periods) in &recorded.stacks {
        let mut location_id = Vec::new();
        for address in &stack.addresses {
            location_id.push(encoder.location(&recorded.names[address]));
        }
        if location_id.is_empty() {
            location_id.push(encoder.location(&format!("[no sample: {}]", stack.thread)));
        }
        let (key, text) = (encoder.string("thread"), encoder.string(&stack.thread));
        samples.push(Sample {
            location_id,
            value: vec![periods.cast_signed(), periods.cast_signed() * period],
            label: vec![Label { key, text }],
        });
    }
    let cpu = encoder.value_type("cpu", "nanoseconds");
    let start = recorded.start.duration_since(UNIX_EPOCH);
    let profile = Profile {
        sample_type: vec![encoder.value_type("samples", "count"), cpu],
        sample: samples,
        mapping: vec![Mapping {
            id: MAPPING_ID,
            filename: encoder.string("vivace"),
            has_functions: true,
        }],
        time_nanos: start.unwrap_or_default().as_nanos() as i64,
        duration_nanos: recorded.duration.as_nanos() as i64,
        period_type: Some(cpu),
        period,
        ..encoder.profile
    };
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    let written = gzip.write_all(&profile.encode_to_vec());
    (written.and_then(|()| gzip.finish())).expect("writing to a vector cannot fail")
}
