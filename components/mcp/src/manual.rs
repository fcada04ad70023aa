//! The pages of the manual that the documentation tools and the resources serve. They are compiled in, so they describe this binary.

use serde_json::{Value, json};

const TRACEQL: &str = include_str!("../../../docs/reference/traceql.md");
const CONFIGURATION: &str = include_str!("../../../docs/operate/configuration.md");
const REFERENCE: &str = include_str!("../../../docs/reference/configuration-reference.md");

/// A URI, its title, its page, and the headings of its sections: none for the whole page.
type Resource = (
    &'static str,
    &'static str,
    &'static str,
    &'static [&'static str],
);

#[rustfmt::skip]
static RESOURCES: [Resource; 7] = [
    ("docs://traceql/query", "TraceQL search queries", TRACEQL, &["Filters", "Pipelines and aggregates", "Structural queries"]),
    ("docs://traceql/basic", "TraceQL filters, fields and operators", TRACEQL, &["Filters"]),
    ("docs://traceql/aggregates", "TraceQL pipelines and aggregates", TRACEQL, &["Pipelines and aggregates"]),
    ("docs://traceql/structural", "TraceQL structural queries", TRACEQL, &["Structural queries"]),
    ("docs://traceql/metrics", "TraceQL metrics queries", TRACEQL, &["Metrics"]),
    ("docs://config/overview", "Configuration", CONFIGURATION, &[]),
    ("docs://config/reference", "Configuration reference", REFERENCE, &[]),
];

/// The entries of `resources/list`.
pub fn resources() -> Vec<Value> {
    let entry =
        |(uri, name, ..): &Resource| json!({"uri": uri, "name": name, "mimeType": "text/markdown"});
    RESOURCES.iter().map(entry).collect()
}

pub fn resource(uri: &str) -> Option<String> {
    let (_, _, page, headings) = RESOURCES.iter().find(|one| one.0 == uri)?;
    match headings {
        [] => Some((*page).to_owned()),
        _ => headings
            .iter()
            .map(|heading| section(page, heading))
            .collect(),
    }
}

pub fn traceql(name: &str) -> Result<String, String> {
    resource(&format!("docs://traceql/{name}")).ok_or_else(|| {
        format!("unknown name {name:?}; use basic, aggregates, structural or metrics")
    })
}

/// The reference comes by section: as a whole it exceeds what clients accept from a tool.
pub fn config(name: &str, heading: &str) -> Result<String, String> {
    match (name, heading) {
        ("config-overview", _) => Ok(CONFIGURATION.to_owned()),
        ("config-reference", "") => {
            let end = REFERENCE.find("\n## Top-level keys");
            let start = &REFERENCE[..end.unwrap_or(REFERENCE.len())];
            Ok(format!(
                "{start}\nTo read a section, call this tool again with its name in the argument `section`.\n"
            ))
        }
        ("config-reference", _) => {
            // The path of a key finds its section.
            let heading = heading.split('.').next().unwrap_or(heading);
            section_with_blocks(heading).ok_or_else(|| {
                let known: Vec<_> = sections(REFERENCE).map(|(name, _)| name).collect();
                format!(
                    "unknown section {heading:?}; use one of: {}",
                    known.join(", ")
                )
            })
        }
        _ => Err(format!(
            "unknown name {name:?}; use config-overview or config-reference"
        )),
    }
}

/// A section of the reference, followed by the shared blocks that its keys refer to.
fn section_with_blocks(heading: &str) -> Option<String> {
    let mut text = section(REFERENCE, heading)?;
    // A block precedes those that it refers to, so one pass finds them all.
    for (name, block) in sections(REFERENCE) {
        if text.contains(&format!("*` | [{name}](#")) {
            text += &format!("## {name}\n{block}\n");
        }
    }
    Some(text)
}

/// The headings of level 2, each with its text.
fn sections(page: &str) -> impl Iterator<Item = (&str, &str)> {
    let parts = page.split("\n## ").skip(1);
    parts.filter_map(|part| part.split_once('\n'))
}

fn section(page: &str, heading: &str) -> Option<String> {
    let (name, text) = sections(page).find(|(name, _)| name.eq_ignore_ascii_case(heading))?;
    Some(format!("## {name}\n{text}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_resource_finds_its_sections() {
        for (uri, ..) in &RESOURCES {
            assert!(resource(uri).is_some_and(|text| text.len() > 500), "{uri}");
        }
    }

    #[test]
    fn the_reference_is_served_by_section() {
        let index = config("config-reference", "").unwrap();
        assert!(index.contains("[storage]") && index.len() < REFERENCE.len() / 10);
        let server = config("config-reference", "server.http_listen_port").unwrap();
        assert!(server.contains("`server.http_listen_port`") && !server.contains("## storage"));
        let storage = config("config-reference", "storage").unwrap();
        assert!(storage.contains("| `secret_key` |") && storage.contains("| `tls_ca_path` |"));
        assert!(!storage.contains("## kvstore_config"));
        let unknown = config("config-reference", "nope").unwrap_err();
        assert!(unknown.contains("query_frontend"), "{unknown}");
    }

    /// Each line of a `traceql` block is a query, or a comment.
    #[test]
    fn the_examples_of_the_traceql_page_are_valid() {
        let mut examples = 0;
        for (heading, text) in sections(TRACEQL) {
            let blocks = text.split("```traceql\n").skip(1);
            let lines = blocks.flat_map(|block| block.lines().take_while(|line| *line != "```"));
            for line in lines.filter(|line| !line.is_empty() && !line.starts_with("//")) {
                let query = vivace_traceql::parse(line);
                let query = query.unwrap_or_else(|error| panic!("{line}: {error}"));
                vivace_traceql::validate(&query).unwrap_or_else(|error| panic!("{line}: {error}"));
                assert_eq!(query.is_metrics(), heading == "Metrics", "{line}");
                examples += 1;
            }
        }
        assert!(examples >= 40, "{examples}");
    }
}
