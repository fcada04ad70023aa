//! `vivace compare`, between two servers, and with Tempo's recorded answers as the reference.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, thread};

use serde_json::{Value, json};
use vivace_test_data::conformance;

use super::{Ran, SECOND, local, request, run, span, vivace};
use crate::common::{Options, Result, Server, copy_tree, list, send};
use crate::load::unix_nanos;

fn compare(reference: &str, candidate: &Server, arguments: &[&str], stdin: &str) -> Result<Ran> {
    let mut command = vivace(&["compare", reference, &candidate.url(""), "--pause=0s"]);
    run(command.args(arguments), stdin.as_bytes())
}

/// Starts a server that computes a status and a body from the path and query of each request. Returns its URL.
fn serve(answer: impl Fn(&str) -> (u16, String) + Send + 'static) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = local(listener.local_addr()?.port());
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(|line| line.ok());
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let (status, body) = answer(head[0].split(' ').nth(1).unwrap());
            let length = body.len();
            let response = format!(
                "HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
            );
            stream.write_all(response.as_bytes()).unwrap();
        }
    });
    Ok(url)
}

fn forward(url: &str) -> (u16, String) {
    let answer = send("GET", url, &[]).unwrap();
    (answer.status, answer.text())
}

/// Traces of three spans each, the first of them 40 minutes ago.
fn post_traces(server: &Server, now: u64, traces: impl Iterator<Item = u64>) -> Result {
    let spans = traces.flat_map(|trace| {
        let start = now - (2_400 - trace) * SECOND;
        [
            (0xa1 << 56, 0, 2),
            (0xa2 << 56, 0xa1 << 56, 3),
            (0xa3 << 56, 0xa1 << 56, 3),
        ]
        .map(|(id, parent, kind)| {
            let mut span = span(trace, id, parent, "GET /cart", start);
            span["kind"] = json!(kind);
            span["attributes"] =
                json!([{"key": "user", "value": {"stringValue": format!("u{trace}")}}]);
            span
        })
    });
    server.post_json(&request("shop", spans))
}

#[test]
fn limits_order_and_recent_spans_are_no_differences_but_one_planted_span_is() -> Result {
    let (servers, now) = ([Server::start()?, Server::start()?], unix_nanos());
    let [reference, candidate] = &servers;
    reference.post_json(&request(
        "recent",
        [span(7, 0xb1 << 56, 0, "late", now - SECOND)],
    ))?;
    // Its tags are listed, but the range has no span.
    for server in &servers {
        server.post_json(&request(
            "old",
            [span(99, 1, 0, "old", now - 9 * 86_400 * SECOND)],
        ))?;
        server.post_json(&request("new", [span(98, 1, 0, "new", now - SECOND)]))?;
    }
    compare(&reference.url(""), candidate, &[], "")?
        .expect(3, &["nothing was compared", "--recent"]);

    post_traces(reference, now, 1..=60)?;
    post_traces(candidate, now, (1..=60).rev())?;
    compare(&reference.url(""), candidate, &[], "")?
        .expect(0, &[" 0 documented, 0 unexplained, 0 skipped"]);
    // This reference lists other traces at the limit than the candidate does.
    let url = reference.url("");
    let newest = serve(move |target| forward(&format!("{url}{target}&order=newest")))?;
    let limited = "/api/search?q={}&limit=5&spss=1\n/api/v2/search/tag/span.user/values?limit=5\n7";
    compare(&newest, candidate, &["-"], limited)?.expect(0, &["3 with data: 3 equal"]);

    let planted = span(
        30,
        0xc1 << 56,
        0xa1 << 56,
        "planted\x1b[2J",
        now - 2_370 * SECOND,
    );
    reference.post_json(&request("shop", [planted]))?;
    let subject = format!("trace {:032x}, span c100000000000000", 30);
    let ran = compare(&reference.url(""), candidate, &[], "")?
        .expect(1, &[&subject, "reference: \"planted", "candidate: (none)"]);
    assert!(!ran.out.contains('\x1b'));
    // No rule about the query hides it, in either direction.
    for query in [
        "{ !(span.user = \"x\") && trace:id = \"1e\" }",
        "{ } | quantile_over_time(duration, .5) by (name)",
        "{ } | compare({ kind = server })",
    ] {
        compare(&reference.url(""), candidate, &["-"], query)?.expect(1, &[&subject]);
        let report = compare(&candidate.url(""), reference, &["-", "--json"], query)?
            .expect(1, &[])
            .json()?;
        assert_eq!(report["requests"][0]["difference"]["subject"], subject);
    }
    Ok(())
}

/// The reference searches and counts in one server, and looks traces up in another, as Tempo joins blocks only for a lookup.
#[test]
fn split_traces_and_duplicates_are_recognized_by_evidence() -> Result {
    let (whole, blocks, now) = (Server::start()?, Server::start()?, unix_nanos());
    post_traces(&whole, now, 1..=3)?;
    post_traces(&blocks, now, 1..=2)?;
    let root = span(3, 0xa1 << 56, 0, "GET /cart", now - 2_397 * SECOND);
    // With another start, a copy counts twice here as any copy does in Tempo.
    let mut copy = span(
        2,
        0xa2 << 56,
        0xa1 << 56,
        "GET /cart",
        now - 2_398 * SECOND + 1,
    );
    copy["kind"] = json!(3);
    blocks.post_json(&request("shop", [root, copy]))?;
    let urls = [blocks.url(""), whole.url("")];
    let tempo = serve(move |target| {
        forward(&format!(
            "{}{target}",
            urls[usize::from(target.contains("/traces/"))]
        ))
    })?;
    for (query, rule) in [
        (
            "{ kind = server && trace:id = \"3\" } > { }",
            "#traces-in-several-blocks",
        ),
        ("{ trace:id = \"2\" } | rate()", "#duplicate-spans"),
    ] {
        compare(&tempo, &whole, &["-"], query)?.expect(0, &[rule, "1 documented"]);
    }
    // Without equal lookups, the same answers are a difference.
    compare(
        &blocks.url(""),
        &whole,
        &["-"],
        "{ kind = server && trace:id = \"3\" } > { }",
    )?
    .expect(1, &["1 unexplained"]);
    Ok(())
}

#[test]
fn a_silent_server_ends_the_run_after_three_timeouts() -> Result {
    let silent = TcpListener::bind("127.0.0.1:0")?;
    let url = local(silent.local_addr()?.port());
    run(&mut vivace(&["compare", &url, &url, "--timeout=1s"]), b"")?.expect(
        1,
        &["the reference: 3 requests in a row timed out", "--timeout"],
    );
    Ok(())
}

#[test]
fn a_busy_reference_is_asked_again_and_a_failing_one_is_no_success() -> Result {
    let candidate = Server::start()?;
    post_traces(&candidate, unix_nanos(), 1..=1)?;
    let (url, requests) = (candidate.url(""), AtomicUsize::new(0));
    let busy_once = serve(
        move |target| match requests.fetch_add(1, Ordering::Relaxed) {
            0 => (429, "job queue full".to_owned()),
            _ => forward(&format!("{url}{target}")),
        },
    )?;
    compare(&busy_once, &candidate, &["-"], "1")?.expect(0, &["retrying: ", "1 equal"]);
    let failing = serve(|_| (500, "broken".to_owned()))?;
    compare(&failing, &candidate, &[], "")?.expect(3, &["broken", "did not answer most"]);
    compare(&candidate.url(""), &candidate, &["-"], "")?.expect(1, &["no request to send"]);
    Ok(())
}

/// Tempo's recorded answers, for which no follow-up request is recorded.
#[test]
fn recorded_answers_are_explained_and_planted_differences_are_found() -> Result {
    let limits = "query_frontend: {search: {max_spans_per_span_set: 0, max_result_limit: 0}}\n";
    let mut candidate = Server::prepare(Options::yaml(limits))?;
    copy_tree(
        &conformance().join("blocks/vParquet4"),
        &candidate.data().join("blocks"),
    )?;
    candidate.launch()?;
    candidate.wait_ready()?;
    let text = fs::read_to_string(conformance().join("answers.jsonl"))?;
    let mut cases = Vec::from_iter(text.lines().flat_map(serde_json::from_str::<Value>));
    cases.retain(|case| case["kind"] != "bad");
    let replay = |cases: &[Value]| -> Result<Value> {
        let requests = cases.iter().map(|case| {
            format!(
                "{}\n",
                json!({"path": case["path"], "params": case["params"]})
            )
        });
        let answers = BTreeMap::from_iter(cases.iter().map(|case| {
            let pairs = list(&case["params"]).iter().map(|pair| {
                (
                    pair[0].as_str().unwrap(),
                    pair[1].as_str().map_or(pair[1].to_string(), str::to_owned),
                )
            });
            let query = form_urlencoded::Serializer::new(String::new())
                .extend_pairs(pairs)
                .finish();
            (
                format!("{}?{query}", case["path"].as_str().unwrap()),
                (
                    case["status"].as_u64().unwrap() as u16,
                    case["body"].to_string(),
                ),
            )
        }));
        let tempo = serve(move |target| {
            answers
                .get(target)
                .cloned()
                .unwrap_or((501, "not recorded".to_owned()))
        })?;
        compare(
            &tempo,
            &candidate,
            &["-", "--json"],
            &String::from_iter(requests),
        )?
        .json()
    };
    let report = replay(&cases)?;
    let problems = list(&report["requests"])
        .iter()
        .filter(|request| !["equal", "documented"].contains(&request["verdict"].as_str().unwrap()));
    assert_eq!(Vec::from_iter(problems), [] as [&Value; 0]);
    assert_eq!(
        (list(&report["requests"]).len(), &report["exitCode"]),
        (cases.len(), &json!(0))
    );

    // Null removes the last element. Most of these answers have documented differences too.
    let spans = "/batches/0/scopeSpans/0/spans";
    let plants = [
        ("trace-0256", spans.to_owned(), Value::Null),
        (
            "trace-0256",
            format!("{spans}/0/spanId"),
            json!("q6urq6urq6s="),
        ),
        (
            "trace-0256",
            "/batches/0/resource/attributes/0/value".to_owned(),
            json!({"stringValue": "planted"}),
        ),
        ("search-0000", "/traces".to_owned(), Value::Null),
        (
            "search-0135",
            "/traces/0/spanSets/0/spans".to_owned(),
            Value::Null,
        ),
        (
            "metrics-0194",
            "/series/0/samples/5/value".to_owned(),
            json!(0.123),
        ),
        (
            "metrics-0202",
            "/series/0/samples/0".to_owned(),
            json!({"timestampMs": "1795335540000", "value": 7}),
        ),
        (
            "search-0125",
            "/traces/0/traceID".to_owned(),
            json!("ab".repeat(16)),
        ),
        (
            "search-0157",
            "/traces/0/spanSets/0/spans/0/durationNanos".to_owned(),
            json!("1"),
        ),
        (
            "instant-0215",
            "/series/4/labels/0/value".to_owned(),
            json!({"stringValue": "planted"}),
        ),
        ("tags-0253", "/scopes/1/tags".to_owned(), Value::Null),
        ("tags-0220", "/scopes/0/tags".to_owned(), Value::Null),
        ("tags-0231", "/tagValues".to_owned(), Value::Null),
    ];
    for (id, pointer, value) in plants {
        let mut case = cases
            .iter()
            .find(|case| case["id"] == id)
            .ok_or(id)?
            .clone();
        match (case["body"].pointer_mut(&pointer).ok_or(id)?, value) {
            (Value::Array(all), Value::Null) => drop(all.pop()),
            (old, new) => *old = new,
        }
        let report = replay(&[case])?;
        assert_eq!(
            report["summary"]["unexplained"], 1,
            "{id} {pointer}: {report}"
        );
    }
    Ok(())
}
