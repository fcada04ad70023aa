//! The fields that a tenant may set, and their types. They have the names and places of those in the overrides file.

use serde_json::{Map, Value};
use vivace_config::types::Duration;
use vivace_config::yaml::shorten;

#[derive(Clone, Copy)]
pub enum Shape {
    /// An object that is printed even if nothing in it is set.
    Section(Fields),
    Object(Fields),
    List(&'static Shape),
    Map(&'static Shape),
    /// A list of strings. Stored objects may have it as the keys of an object.
    Set,
    Choice(&'static [&'static str]),
    Text,
    Bool,
    Count,
    Number,
    Duration,
    /// A string, number or boolean.
    Scalar,
}

type Fields = &'static [(&'static str, Shape)];

const TEXTS: Shape = Shape::List(&Shape::Text);
const BUCKETS: Shape = Shape::List(&Shape::Number);

const ATTRIBUTE: Shape = Shape::Object(&[("key", Shape::Text), ("value", Shape::Scalar)]);
const MATCH: Shape = Shape::Object(&[
    ("match_type", Shape::Choice(&["strict", "regex"])),
    ("attributes", Shape::List(&ATTRIBUTE)),
]);
const FILTERS: Shape = Shape::List(&Shape::Object(&[
    ("include", MATCH),
    ("include_any", MATCH),
    ("exclude", MATCH),
]));
const MAPPING: Shape = Shape::Object(&[
    ("name", Shape::Text),
    ("source_labels", TEXTS),
    ("join", Shape::Text),
]);

const SERVICE_GRAPHS: Shape = Shape::Section(&[
    ("dimensions", TEXTS),
    ("enable_client_server_prefix", Shape::Bool),
    ("enable_messaging_system_latency_histogram", Shape::Bool),
    ("enable_virtual_node_label", Shape::Bool),
    ("peer_attributes", TEXTS),
    ("filter_policies", FILTERS),
    ("histogram_buckets", BUCKETS),
    ("span_multiplier_key", Shape::Text),
    ("enable_tracestate_span_multiplier", Shape::Bool),
]);

const SPAN_METRICS: Shape = Shape::Section(&[
    ("dimensions", TEXTS),
    ("intrinsic_dimensions", Shape::Map(&Shape::Bool)),
    ("dimension_mappings", Shape::List(&MAPPING)),
    ("enable_target_info", Shape::Bool),
    ("filter_policies", FILTERS),
    ("histogram_buckets", BUCKETS),
    ("target_info_excluded_dimensions", TEXTS),
    ("enable_instance_label", Shape::Bool),
    ("span_multiplier_key", Shape::Text),
    ("enable_tracestate_span_multiplier", Shape::Bool),
]);

const HOST_INFO: Shape =
    Shape::Section(&[("host_identifiers", TEXTS), ("metric_name", Shape::Text)]);

#[rustfmt::skip]
const GENERATOR: Shape = Shape::Section(&[
    ("processors", Shape::Set),
    ("disable_collection", Shape::Bool),
    ("collection_interval", Shape::Duration),
    ("trace_id_label_name", Shape::Text),
    ("ingestion_time_range_slack", Shape::Duration),
    ("generate_native_histograms", Shape::Choice(&["classic", "native", "both", ""])),
    ("native_histogram_max_bucket_number", Shape::Count),
    ("native_histogram_bucket_factor", Shape::Number),
    ("native_histogram_min_reset_duration", Shape::Duration),
    ("span_name_sanitization", Shape::Choice(&["", "dry_run", "enabled"])),
    ("processor", Shape::Section(&[
        ("service_graphs", SERVICE_GRAPHS),
        ("span_metrics", SPAN_METRICS),
        ("host_info", HOST_INFO),
    ])),
]);

const COST_ATTRIBUTION: Shape = Shape::Section(&[("dimensions", Shape::Map(&Shape::Text))]);

pub const ROOT: Shape = Shape::Section(&[
    ("forwarders", TEXTS),
    ("cost_attribution", COST_ATTRIBUTION),
    ("metrics_generator", GENERATOR),
]);

/// Where a value comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Request,
    /// Unknown fields are skipped: another release may have written them.
    Store,
}

impl Shape {
    /// The value without nulls, with all sections, and with durations as text. `path` names it in errors.
    pub fn read(self, value: &Value, path: &str, origin: Origin) -> Result<Value, String> {
        let below = |key: &str| match path {
            "" => shorten(key),
            _ => format!("{path}.{}", shorten(key)),
        };
        let read = match (self, value) {
            (Self::Section(_), Value::Null) => return self.read(&Map::new().into(), path, origin),
            (Self::Section(fields) | Self::Object(fields), Value::Object(given)) => {
                let is_unknown = |key: &&String| fields.iter().all(|(name, _)| name != *key);
                if let (Some(key), Origin::Request) = (given.keys().find(is_unknown), origin) {
                    let (key, place) = (shorten(key), name_of(path));
                    return Err(format!("json: unknown field {key:?} in {place}"));
                }
                let mut read = Map::new();
                for (name, shape) in fields {
                    let value = given.get(*name).unwrap_or(&Value::Null);
                    if !value.is_null() || matches!(shape, Self::Section(_)) {
                        read.insert((*name).to_owned(), shape.read(value, &below(name), origin)?);
                    }
                }
                Some(read.into())
            }
            (Self::List(shape), Value::Array(items)) => {
                let items = items.iter().enumerate();
                let read = |(index, item)| shape.read(item, &format!("{path}[{index}]"), origin);
                return items.map(read).collect();
            }
            (Self::Map(shape), Value::Object(entries)) => {
                let mut read = Map::new();
                for (key, value) in entries.iter().filter(|(_, value)| !value.is_null()) {
                    read.insert(key.clone(), shape.read(value, &below(key), origin)?);
                }
                Some(read.into())
            }
            (Self::Set, Value::Object(names)) if origin == Origin::Store => {
                Some(names.keys().cloned().collect())
            }
            (Self::Set, _) => return TEXTS.read(value, path, origin),
            (Self::Choice(choices), Value::String(text)) => {
                choices.contains(&text.as_str()).then(|| value.clone())
            }
            (Self::Count, _) => value
                .as_u64()
                .and_then(|count| u32::try_from(count).ok())
                .map(Value::from),
            (Self::Duration, Value::String(text)) => text.parse().ok().map(duration),
            (Self::Duration, _) => value.as_i64().map(Duration::from_nanos).map(duration),
            (Self::Text | Self::Scalar, Value::String(_))
            | (Self::Bool | Self::Scalar, Value::Bool(_))
            | (Self::Number | Self::Scalar, Value::Number(_)) => Some(value.clone()),
            _ => None,
        };
        read.ok_or_else(|| {
            let (place, found) = (name_of(path), shorten(&value.to_string()));
            let expected = self.expected();
            format!("{place}: {found} is not valid: expected {expected}")
        })
    }

    fn expected(self) -> String {
        match self {
            Self::Section(_) | Self::Object(_) | Self::Map(_) => "an object",
            Self::List(_) | Self::Set => "a list",
            Self::Choice(choices) => return format!("one of {choices:?}"),
            Self::Text => "a string",
            Self::Bool => "true or false",
            Self::Count => "an integer from 0 to 4294967295",
            Self::Number => "a number",
            Self::Duration => "a duration such as \"30s\", or nanoseconds",
            Self::Scalar => "a string, a number or a boolean",
        }
        .to_owned()
    }

    /// Appends a value that [`Shape::read`] gave as JSON, with the fields of sections in their declared order.
    pub fn write(self, value: &Value, out: &mut String) {
        let Self::Section(fields) = self else {
            return out.push_str(&value.to_string());
        };
        out.push('{');
        for (name, shape) in fields {
            if let Some(value) = value.get(name) {
                out.push_str(if out.ends_with('{') { "\"" } else { ",\"" });
                out.push_str(name);
                out.push_str("\":");
                shape.write(value, out);
            }
        }
        out.push('}');
    }
}

fn duration(duration: Duration) -> Value {
    duration.to_string().into()
}

fn name_of(path: &str) -> &str {
    if path.is_empty() {
        "the document"
    } else {
        path
    }
}
