//! The tools. Their names and parameters are Tempo's, except those of `find-causes`.

use serde_json::{Map, Value, json};

use crate::arguments::{ApiCall, Arguments};
use crate::manual;

pub const COMPOSED_DIFF: &str = "trace-summary-v0-composed";

pub struct Tool {
    pub name: &'static str,
    description: &'static str,
    pub parameters: &'static [Parameter],
    /// `type` and `version` in the `_meta` of a result.
    result: (&'static str, &'static str),
    pub source: Source,
}

/// Where the text of a result comes from.
pub enum Source {
    Api(fn(&Arguments<'_>) -> Result<ApiCall, String>),
    Manual(fn(&Arguments<'_>) -> Result<String, String>),
}

/// All parameters are strings.
pub struct Parameter {
    pub name: &'static str,
    pub is_required: bool,
    description: &'static str,
    /// Empty: any text.
    choices: &'static [&'static str],
}

const fn optional(name: &'static str, description: &'static str) -> Parameter {
    Parameter {
        name,
        is_required: false,
        description,
        choices: &[],
    }
}

const fn required(name: &'static str, description: &'static str) -> Parameter {
    Parameter {
        is_required: true,
        ..optional(name, description)
    }
}

impl Parameter {
    const fn one_of(self, choices: &'static [&'static str]) -> Self {
        Self { choices, ..self }
    }
}

const START: Parameter = optional(
    "start",
    "Start of the time range in RFC 3339, such as 2026-01-31T15:00:00Z. Default: one hour before the end.",
);
const END: Parameter = optional("end", "End of the time range in RFC 3339. Default: now.");
const METRICS_QUERY: Parameter = required(
    "query",
    "A TraceQL metrics query, such as { status = error } | rate() by (resource.service.name).",
);
const EARLIEST: &str = "An RFC 3339 time before that trace. With its end, it speeds up the lookup.";
const LATEST: &str = "An RFC 3339 time after that trace.";

#[rustfmt::skip]
pub static TOOLS: [Tool; 10] = [
    Tool {
        name: "traceql-search",
        description: "Find traces with a TraceQL query. Returns some of the matching traces, each with its ID, root span, duration and \
            a few matching spans. It does not return all matches: to count, use traceql-metrics-instant.",
        parameters: &[
            required("query", r#"A TraceQL query, such as { resource.service.name = "cart" && duration > 1s }."#),
            START,
            END,
        ],
        result: ("search-results", "1"),
        source: Source::Api(|arguments| arguments.search()),
    },
    Tool {
        name: "traceql-metrics-instant",
        description: "Compute one value per series over the whole time range with a TraceQL metrics query: counts, error rates, latency \
            quantiles. Prefer it to traceql-metrics-range unless the change over time matters.",
        parameters: &[METRICS_QUERY, START, END],
        result: ("metrics-instant", "1"),
        source: Source::Api(|arguments| arguments.metrics("/api/metrics/query")),
    },
    Tool {
        name: "traceql-metrics-range",
        description: "Compute time series with a TraceQL metrics query, to see when something changed. Each series has about 240 \
            samples, so keep the number of series small, for example with topk. A sample without a value is 0.",
        parameters: &[METRICS_QUERY, START, END],
        result: ("metrics-range", "1"),
        source: Source::Api(|arguments| arguments.metrics("/api/metrics/query_range")),
    },
    Tool {
        name: "get-trace",
        description: "Get all spans of one trace, with their attributes, events and links. The trace is empty if the ID is not found.",
        parameters: &[required("trace_id", "The trace ID in hexadecimal.")],
        result: ("trace", "2"),
        source: Source::Api(|arguments| arguments.trace()),
    },
    Tool {
        name: "trace-diff",
        description: "Compare two traces, such as a fast and a slow one of the same operation. Returns the differences in latency, \
            errors and structure.",
        parameters: &[
            required("base_trace_id", "The ID of the baseline trace in hexadecimal."),
            required("compare_trace_id", "The ID of the trace to compare with the baseline."),
            optional("base_start", EARLIEST),
            optional("base_end", LATEST),
            optional("compare_start", EARLIEST),
            optional("compare_end", LATEST),
            optional("format", "The default is a summary that includes the patch if that is small. The patch lists each changed span.")
                .one_of(&[COMPOSED_DIFF, "trace-summary-v0-native", "trace-patch-v0"]),
        ],
        result: ("trace-diff", "1"),
        source: Source::Api(|arguments| arguments.diff()),
    },
    Tool {
        name: "get-attribute-names",
        description: "List the attribute names that spans of the last hour have, by scope. In a query, write the scope before the name, \
            as in span.http.route.",
        parameters: &[
            optional("scope", "List only this scope. Default: all.")
                .one_of(&["span", "resource", "event", "link", "instrumentation", "intrinsic"]),
        ],
        result: ("attribute-names", "2"),
        source: Source::Api(|arguments| arguments.attribute_names()),
    },
    Tool {
        name: "get-attribute-values",
        description: "List the values that an attribute had in the last hour. For example, resource.service.name lists the services.",
        parameters: &[
            required("name", "The attribute with its scope, such as resource.service.name, or an intrinsic such as span:name."),
            optional("filter-query", r#"Only look at spans that match this filter, such as { resource.service.name = "cart" }."#),
        ],
        result: ("attribute-values", "2"),
        source: Source::Api(|arguments| arguments.attribute_values()),
    },
    Tool {
        name: "docs-traceql",
        description: "Read the TraceQL reference, with examples. Start with basic.",
        parameters: &[
            required("name", "basic: filters, fields and operators. aggregates: pipelines, count, by and select. structural: parents, \
                children and siblings. metrics: rates, quantiles and other time series.")
                .one_of(&["basic", "aggregates", "structural", "metrics"]),
        ],
        result: ("documentation", "1"),
        source: Source::Manual(|arguments| manual::traceql(arguments.get("name"))),
    },
    Tool {
        name: "docs-config",
        description: "Read the manual of this server's configuration. It does not show the values that are in use.",
        parameters: &[
            required("name", "config-overview: how to write and validate a configuration. config-reference: the keys and flags.")
                .one_of(&["config-overview", "config-reference"]),
            optional("section", "A section of config-reference, such as storage. Without it, the list of sections is returned."),
        ],
        result: ("documentation", "1"),
        source: Source::Manual(|arguments| manual::config(arguments.get("name"), arguments.get("section"))),
    },
    Tool {
        name: "find-causes",
        description: "Find out why requests have become slow or fail. Compares the traces of a time range with a baseline, and ranks the \
            services that explain the difference. Each finding has a sentence, a TraceQL query and example trace IDs. The list is empty \
            if nothing has changed. Times in the result are in seconds. Use it before reading traces one by one.",
        parameters: &[
            optional("query", r#"A TraceQL query that selects the traces, such as { rootName = "POST /pay" }. Default: all."#),
            optional("start", "Start of the time range with the problem, in RFC 3339. Default: 15 minutes before the end."),
            END,
            optional("baseline_query", "The query that selects the baseline. Default: the same. With {} and the same time range, the \
                selected traces are compared with the others."),
            optional("baseline_start", "Start of the baseline in RFC 3339. Default: one hour before its end."),
            optional("baseline_end", "End of the baseline in RFC 3339. Default: the start of the time range."),
        ],
        result: ("causes", "1"),
        source: Source::Api(|arguments| arguments.causes()),
    },
];

impl Tool {
    /// Its entry in `tools/list`.
    pub fn describe(&self) -> Value {
        let mut properties = Map::new();
        for parameter in self.parameters {
            let mut schema = json!({"type": "string", "description": parameter.description});
            if !parameter.choices.is_empty() {
                schema["enum"] = parameter.choices.into();
            }
            properties.insert(parameter.name.to_owned(), schema);
        }
        let required = self.parameters.iter().filter(|one| one.is_required);
        let required: Vec<_> = required.map(|one| one.name).collect();
        json!({
            "name": self.name,
            "description": self.description,
            "inputSchema": {"type": "object", "properties": properties, "required": required},
            "annotations": {"readOnlyHint": true, "destructiveHint": false, "idempotentHint": true, "openWorldHint": false},
        })
    }

    /// The `_meta` of its results.
    pub fn meta(&self) -> Value {
        let encoding = match self.source {
            Source::Api(_) => "json",
            Source::Manual(_) => "markdown",
        };
        json!({"type": self.result.0, "encoding": encoding, "version": self.result.1})
    }
}
