//! The recorded requests, and what Tempo has answered to queries over them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;

use vivace_test_data::{RecordedAnswer, conformance, recorded_answers};

use crate::common::{Result, Server, escaped};

pub fn post_everything(server: &Server) -> Result {
    post(server, |_| true)
}

pub fn requests_of_all() -> Result<Vec<PathBuf>> {
    let mut requests: Vec<_> = fs::read_dir(conformance().join("otlp"))?
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|extension| extension == "pb"))
        .collect();
    requests.sort();
    assert_eq!(requests.len(), 28);
    Ok(requests)
}

/// Posts the requests of these numbers.
pub fn post(server: &Server, is_wanted: impl Fn(usize) -> bool) -> Result {
    let requests = requests_of_all()?;
    let wanted = requests
        .iter()
        .enumerate()
        .filter(|(number, _)| is_wanted(*number));
    for (_, path) in wanted {
        let answer = server.post_otlp(&fs::read(path)?)?;
        assert_eq!(
            (answer.status, &answer.body[..]),
            (200, &b""[..]),
            "{path:?}: {}",
            answer.text()
        );
    }
    Ok(())
}

/// Recorded answers that ours differ from on purpose, and why; protocol/spec/differences.md has the same with examples.
pub const DIFFERENCES: [(&str, &str); 17] = [
    (
        "bad-0322",
        "a search without times has a range; with query_backend_after: 0s Tempo's begins behind its end",
    ),
    (
        "bad-0329",
        "step=0 is Grafana's way of leaving the step to the server; Tempo answers 400",
    ),
    (
        "metrics-0196",
        "quantiles of an attribute count values below 2, and interpolate within one bucket",
    ),
    ("metrics-0198", "the same: values below 2 have buckets"),
    ("metrics-0202", "1 and 1.0 are one series"),
    (
        "search-0036",
        "numbers compare by value: integers above 200.5; Tempo's literals meet their own type only",
    ),
    ("search-0065", "the same: 1.0 = 1"),
    ("search-0067", "the same: 1 = 1.0"),
    (
        "search-0135",
        "Tempo leaves out some ancestors of a &>> where a span is on both sides (3 of 856 traces)",
    ),
    ("search-0136", "the same, written &<<"),
    (
        "search-0168",
        "the parent scope is answered; Tempo refuses it",
    ),
    (
        "tags-0218",
        "Tempo forgets names of dedicated columns (http.route, url.path, ...)",
    ),
    ("tags-0219", "the same"),
    ("tags-0220", "the same"),
    ("tags-0233", "Tempo forgets values of dedicated columns"),
    ("tags-0251", "the same"),
    (
        "tags-0253",
        "Tempo forgets model.*, events and links although spans of the filter have them",
    ),
];

/// Besides, where data came in over OTLP.
pub const WRITTEN_HERE: [(&str, &str); 3] = [
    (
        "search-0115",
        "a span that has itself as its parent is a root; Tempo gives it no number",
    ),
    (
        "search-0117",
        "the same; and roots of one trace are numbered by start, in Tempo as they arrived",
    ),
    ("tags-0244", "the service of such a root"),
];

/// Root spans that Tempo does not know for what they are, as the recorded answers tell their traces, and as they are told here.
pub const ROOTS: [(&str, &str); 2] = [
    // It has itself as its parent.
    (
        r#""ac3fa328c3f9a527fe7f28acb00b0efa", "rootServiceName": "<root span not yet received>""#,
        r#""ac3fa328c3f9a527fe7f28acb00b0efa", "rootServiceName": "loop", "rootTraceName": "self""#,
    ),
    // Its resource has no name.
    (
        r#""542be4328c93612d129c942165affc04", "rootServiceName": "<root span not yet received>""#,
        r#""542be4328c93612d129c942165affc04", "rootServiceName": "unknown_service""#,
    ),
];

/// The recorded answers, with the names of these roots.
pub static ANSWERS: LazyLock<Vec<RecordedAnswer>> =
    LazyLock::new(|| recorded_answers("answers.jsonl", &ROOTS).unwrap());
/// Those that Tempo gives only over vParquet5.
pub static VPARQUET5_ANSWERS: LazyLock<Vec<RecordedAnswer>> =
    LazyLock::new(|| recorded_answers("answers-vparquet5.jsonl", &ROOTS).unwrap());

/// How the server was set up that gave the answers.
pub const LIKE_RECORDED: &str = "query_frontend:\n  query_end_cutoff: 0s\n  search:\n    query_backend_after: 0s\n    max_spans_per_span_set: 0\n    max_result_limit: 0\n  metrics:\n    query_backend_after: 0s\n    quantiles: tempo\n";

/// Sends the requests. Returns the difference of each response that has one, by the request's ID.
pub fn replay<'a>(
    server: &Server,
    answers: impl IntoIterator<Item = &'a RecordedAnswer>,
) -> Result<BTreeMap<&'a str, String>> {
    let mut answers = answers.into_iter().peekable();
    assert!(answers.peek().is_some(), "there is nothing to replay");
    let get = |path: &str| {
        let response = server.get_with(path, &[("accept", "application/json")]);
        response.map_err(|error| format!("{path}: {error}\n{}", server.log()))
    };
    let mut differences = BTreeMap::new();
    for answer in answers {
        let params = answer
            .params()
            .map(|(name, value)| format!("{name}={}", escaped(&value)));
        let path = format!("{}?{}", answer.path, Vec::from_iter(params).join("&"));
        let mut response = get(&path)?;
        // The client that recorded the answers followed redirects.
        if response.status == 301 {
            response = get(response.header("location"))?;
        }
        if let Some(difference) =
            answer.difference(response.status, str::from_utf8(&response.body)?)
        {
            differences.insert(answer.id.as_str(), format!("{path}: {difference}"));
        }
    }
    Ok(differences)
}

/// Exactly the `expected` responses differ from the recorded ones.
pub fn check(server: &Server, answers: &[RecordedAnswer], expected: &[(&str, &str)]) -> Result {
    let mut unexpected = replay(server, answers)?;
    let mut equal: BTreeSet<&str> = expected.iter().map(|(id, _)| *id).collect();
    equal.retain(|id| unexpected.remove(id).is_none());
    assert!(
        unexpected.is_empty() && equal.is_empty(),
        "differ: {unexpected:#?}\nno longer differ: {equal:?}\n{}",
        server.log()
    );
    Ok(())
}

/// Everything that was recorded: searches, metrics, tags, traces by id, bad requests.
pub fn check_answers(server: &Server, written_here: bool) -> Result {
    let mut expected = DIFFERENCES.to_vec();
    if written_here {
        expected.extend(WRITTEN_HERE);
    }
    check(server, &ANSWERS, &expected)
}
