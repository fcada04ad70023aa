//! `vivace query`.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use serde_json::json;
use vivace_testkit::free_port;

use super::{SECOND, local, query, request, run, span, vivace};
use crate::common::{Result, Server, list};
use crate::load::unix_nanos;

const HOSTILE: &str = "a\x1b]0;title\x07\r\n\u{9b}2J\u{202e}";

fn shop() -> Result<Server> {
    let (server, at) = (Server::start()?, unix_nanos() - 60 * SECOND);
    let mut failed = span(
        1,
        2,
        1,
        "SELECT 日本語のテーブル 日本語のテーブル 日本語のテーブル",
        at + SECOND / 10,
    );
    failed["status"] = json!({"code": 2, "message": "deadlock"});
    failed["attributes"] = json!([{"key": "db.rows", "value": {"intValue": "7"}}]);
    let mut hostile = span(3, 1, 0, HOSTILE, at - SECOND);
    hostile["attributes"] = json!([{"key": HOSTILE, "value": {"stringValue": HOSTILE}}]);
    hostile["events"] = json!([{"name": HOSTILE}]);
    server.post_json(&request(
        "shop",
        [
            span(1, 1, 0, "GET /cart", at),
            span(2, 1, 0, "GET /old", at - 7_200 * SECOND),
        ],
    ))?;
    server.post_json(&request("db", [failed]))?;
    server.post_json(&request(HOSTILE, [hostile]))?;
    Ok(server)
}

fn words(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn each_query_is_shown_as_text_and_as_json() -> Result {
    let server = shop()?;
    let text = |arguments: &[&str]| {
        Result::Ok(
            query(&server, arguments)?
                .expect(0, &[])
                .out
                .lines()
                .map(words)
                .collect::<Vec<_>>(),
        )
    };
    let found = text(&["search", "{ status = error }"])?;
    assert!(
        found.len() == 2
            && found[1].starts_with(&format!("{:032x}", 1))
            && found[1].ends_with("shop GET /cart 200ms 2 1"),
        "{found:?}"
    );
    assert!(text(&["search", "{ span.db.rows > 1 }", "--spans"])?[1].ends_with("100ms db.rows=7"));
    for (range, traces) in [
        (&[][..], 2),
        (&["--since", "3h"], 3),
        (&["--start", "-3h", "--end", "1h ago"], 1),
    ] {
        let response = query(&server, &[&["search", "--json"], range].concat())?.json()?;
        assert_eq!(list(&response["traces"]).len(), traces, "{range:?}");
    }

    assert!(
        text(&["search", "{ status = error }", "--width", "60"])?[1].ends_with("GET /cart 200ms")
    );

    let trace = text(&["trace", "1"])?;
    let half = "█".repeat(25);
    assert_eq!(
        (&*trace[2], &trace[5]),
        (
            "2 spans, 2 services, 1 error (!)",
            &format!("shop: GET /cart 100ms {half}")
        )
    );
    assert!(
        trace[6].starts_with("└ db: SELECT") && trace[6].ends_with(&format!("! 100ms {half}")),
        "{trace:?}"
    );
    query(&server, &["trace", "1", "--details"])?
        .expect(0, &["status: deadlock", "span.db.rows = 7"]);
    query(&server, &["trace", "1", "--depth", "0"])?.expect(0, &["(1 span below --depth)"]);
    assert_eq!(
        list(&query(&server, &["trace", "1", "--json"])?.json()?["trace"]["resourceSpans"]).len(),
        2
    );

    assert!(text(&["tags"])?.contains(&"span span.db.rows".to_owned()));
    assert_eq!(text(&["tags", "db.rows"])?, ["TYPE VALUE", "int 7"]);
    assert_eq!(
        text(&[
            "tags",
            "resource.service.name",
            "--query",
            "{ status = error }"
        ])?[1..],
        ["string db"]
    );

    let count = "{ } | count_over_time()";
    assert!(text(&["metrics", count, "--instant"])?[1].starts_with("count_over_time 3 █"));
    query(
        &server,
        &["metrics", "{ status = error } | count_over_time()"],
    )?
    .expect(0, &["max 1 ", "1 ┤", "█", "UTC"]);
    query(&server, &["metrics", count, "--view", "sparklines"])?.expect(0, &["▁█"]);
    let samples = text(&["metrics", count, "--view", "samples", "--step", "10m"])?;
    assert_eq!(
        samples
            .iter()
            .filter_map(|line| line.rsplit(' ').next()?.parse::<u32>().ok())
            .sum::<u32>(),
        3,
        "{samples:?}"
    );
    Ok(())
}

#[test]
fn output_fits_the_width_and_has_no_control_characters() -> Result {
    let server = shop()?;
    let by_name = "{ } | rate() by (name)";
    let commands: [&[&str]; 10] = [
        &["search"],
        &[
            "search",
            "{ } | select(name, resource.service.name)",
            "--spans",
        ],
        &["trace", "1"],
        &["trace", "3"],
        &["tags"],
        &["tags", "name"],
        &["metrics", by_name, "--view", "charts"],
        &["metrics", by_name, "--view", "sparklines"],
        &["metrics", by_name, "--view", "samples"],
        &["metrics", by_name, "--instant"],
    ];
    let is_clean = |text: &str| {
        !text.contains(|letter: char| letter != '\n' && letter.is_control() || letter == '\u{202e}')
    };
    let columns = |line: &str| {
        line.chars()
            .map(|letter| 1 + usize::from(letter >= '\u{3000}'))
            .sum::<usize>()
    };
    for command in commands {
        for width in [40, 80] {
            let out = query(
                &server,
                &[command, &["--width", &width.to_string()]].concat(),
            )?
            .expect(0, &[])
            .out;
            assert!(
                is_clean(&out)
                    && out.lines().count() > 2
                    && out.lines().all(|line| columns(line) <= width),
                "{out}"
            );
        }
        let json = query(&server, &[command, &["--json"]].concat())?.expect(0, &[]);
        assert!(is_clean(&json.out) && json.json()?.is_object(), "{json:?}");
    }
    assert!(is_clean(
        &query(&server, &["trace", "3", "--details"])?
            .expect(0, &[r"a\u{1b}]0;title\u{7}\r\n"])
            .out
    ));
    assert!(is_clean(
        &query(
            &server,
            &["search", &format!("{{ name =~ `[{HOSTILE}(` {HOSTILE} }}")]
        )?
        .expect(1, &["400"])
        .err
    ));
    query(&server, &["trace", "1", "--color", "always"])?.expect(0, &["\x1b[31m"]);
    Ok(())
}

#[test]
fn errors_say_what_to_do() -> Result {
    let server = Server::with_yaml("multitenancy_enabled: true\n")?;
    query(&server, &["search"])?.expect(1, &["401", "--tenant"]);
    let of_tenant = |arguments: &[&str]| query(&server, &[arguments, &["--tenant", "a"]].concat());
    of_tenant(&["search", "{ foo }"])?.expect(
        1,
        &["400 Bad Request: invalid TraceQL query: parse error at line 1"],
    );
    of_tenant(&["search", "--since", "30d"])?.expect(1, &["exceeds 168h"]);
    assert_eq!(
        of_tenant(&["search", "--since", "7d"])?
            .expect(0, &["no traces were found between"])
            .out,
        ""
    );
    of_tenant(&["metrics", "{ } | rate()", "--since", "24h"])?.expect(0, &[]);
    of_tenant(&["metrics", "{ }"])?.expect(1, &["not a metrics query"]);
    of_tenant(&["search", "{ } | rate()"])?.expect(2, &["vivace query metrics"]);
    of_tenant(&["tags", "name", "--query", "status = error"])?.expect(1, &["invalid TraceQL"]);
    of_tenant(&["trace", "abc"])?.expect(1, &["00abc was not found"]);
    of_tenant(&["trace", "abc", "--json"])?.expect(1, &["00abc was not found"]);
    of_tenant(&["trace", "xyz"])?.expect(2, &["hex digits"]);
    of_tenant(&["search", "--start", "01/02/2025"])?.expect(2, &["invalid --start"]);
    of_tenant(&["search", "--start", "1h", "--end", "2h"])?.expect(2, &["must be before"]);
    for (port, hint) in [
        (server.otlp_http, "check the port"),
        (free_port()?, "that the server is running"),
    ] {
        run(
            &mut vivace(&["query", "search", "--server", &local(port)]),
            b"",
        )?
        .expect(1, &[hint]);
    }
    Ok(())
}

#[test]
fn a_partial_result_is_shown_and_said_to_be_partial() -> Result {
    let server = Server::with_yaml("query_frontend: {metrics: {max_response_series: 1}}\n")?;
    let at = unix_nanos() - 60 * SECOND;
    server.post_json(&request(
        "shop",
        [span(1, 1, 0, "a", at), span(1, 2, 1, "b", at)],
    ))?;
    for format in ["--color=never", "--json"] {
        let ran =
            query(&server, &["metrics", "{ } | rate() by (name)", format])?.expect(3, &["name"]);
        assert!(
            ran.err
                .starts_with("warning: the result is PARTIAL: Response exceeds"),
            "{ran:?}"
        );
    }
    Ok(())
}

#[test]
fn a_trace_is_whole_although_the_server_prunes_by_default() -> Result {
    let server = Server::with_yaml(
        "query_frontend: {trace_by_id: {span_pruning_enabled: true, span_pruning_enabled_by_default: true}}\n",
    )?;
    let at = unix_nanos() - 60 * SECOND;
    server.post_json(&request("shop", (2..12).map(|id| span(1, id, 1, "a", at))))?;
    query(&server, &["trace", "1"])?.expect(0, &["10 spans"]);
    Ok(())
}

#[test]
fn a_deep_trace_is_shown_and_its_reader_may_stop_early() -> Result {
    let (server, at) = (Server::start()?, unix_nanos() - 60 * SECOND);
    server.post_json(&request(
        "shop",
        (1..=20_000).map(|id| span(1, id, id - 1, "call", at + id)),
    ))?;
    let whole = query(&server, &["trace", "1", "--width", "80"])?
        .expect(0, &["20000 spans", "[19999] shop: call"]);
    assert_eq!(whole.out.lines().count(), 20_005);

    let mut command = vivace(&["query", "trace", "1", "--server", &server.url("")]);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    BufReader::new(child.stdout.take().ok_or("no pipe")?).read_line(&mut String::new())?;
    let output = child.wait_with_output()?;
    assert_eq!(
        (output.status.code(), &output.stderr[..]),
        (Some(0), &b""[..])
    );
    Ok(())
}
