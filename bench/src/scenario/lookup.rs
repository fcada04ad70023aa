//! Lookups of the traces that the load generator has sampled.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::Error;
use super::response::{list, statistic};
use super::server::Server;

/// One lookup.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Lookup {
    pub took: Duration,
    pub reads: f64,
    pub bytes: f64,
    spans: u64,
}

/// A trace of the load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    id: String,
    spans: u64,
}

/// Lines of the load generator's sample.
pub fn wanted(text: &str) -> Result<Vec<Wanted>, Error> {
    let lines = text.lines().map(|line| {
        let (id, spans) = line.split_once(' ')?;
        Some(Wanted {
            id: id.to_owned(),
            spans: spans.parse().ok()?,
        })
    });
    let wanted: Option<Vec<Wanted>> = lines.collect();
    let wanted = wanted.filter(|wanted| !wanted.is_empty());
    wanted.ok_or_else(|| Error::Failed("the load generator's sample cannot be read".into()))
}

/// Reads the trace and makes sure that it is whole.
pub fn look_up(server: &Server, wanted: &Wanted) -> Result<Lookup, Error> {
    let started = Instant::now();
    let path = format!("/api/v2/traces/{}?stats=all", wanted.id);
    let body = server.connect()?.fetch(&path)?;
    let took = started.elapsed();
    let lookup = read_answer(&body, took)
        .ok_or_else(|| Error::Failed(format!("{}: the answer cannot be read", wanted.id)))?;
    if lookup.spans == wanted.spans {
        return Ok(lookup);
    }
    Err(Error::Failed(format!(
        "trace {} has {} spans instead of {}",
        wanted.id, lookup.spans, wanted.spans
    )))
}

fn read_answer(body: &[u8], took: Duration) -> Option<Lookup> {
    let answer: Value = serde_json::from_slice(body).ok()?;
    let resources = list(&answer["trace"], "resourceSpans").iter();
    let scopes = resources.flat_map(|resource| list(resource, "scopeSpans"));
    let spans = scopes.map(|scope| list(scope, "spans").len() as u64).sum();
    Some(Lookup {
        took,
        reads: statistic(&answer, "backendReads")?,
        bytes: statistic(&answer, "backendBytes")?,
        spans,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_tell_reads_and_spans() {
        let body =
            br#"{"trace":{"resourceSpans":[{"scopeSpans":[{"spans":[{},{}]},{"spans":[{}]}]},{}]},
            "metrics":{"inspectedBytes":"9","backendReads":"4","backendBytes":"1024"}}"#;
        let lookup = read_answer(body, Duration::ZERO).expect("a lookup");
        assert_eq!((lookup.reads, lookup.bytes, lookup.spans), (4.0, 1024.0, 3));
        let empty = read_answer(b"{}", Duration::ZERO).expect("a lookup");
        assert_eq!((empty.reads, empty.spans), (0.0, 0));
        assert!(read_answer(b"<html>", Duration::ZERO).is_none());
        let odd = br#"{"metrics":{"backendReads":"many"}}"#;
        assert!(read_answer(odd, Duration::ZERO).is_none());
    }

    #[test]
    fn samples_are_read_or_refused() {
        let one = Wanted {
            id: "0a".into(),
            spans: 20,
        };
        assert_eq!(wanted("0a 20\n").ok(), Some(vec![one]));
        for text in ["", "0a\n", "0a x\n"] {
            assert!(wanted(text).is_err(), "{text:?}");
        }
    }
}
