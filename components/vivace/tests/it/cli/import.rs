//! `vivace import`. The formats have their tests in `vivace-trace-files`.

use std::fs;

use serde_json::{Value, json};
use vivace_testkit::free_port;

use super::{SECOND, import, local, query, request, run, span, vivace};
use crate::common::{Options, Result, Server, list};
use crate::load::unix_nanos;

fn stored(server: &Server) -> Result<f64> {
    let counted = query(
        server,
        &["metrics", "{ } | count_over_time()", "--instant", "--json"],
    )?;
    Ok(counted.expect(0, &[]).json()?["series"][0]["value"]
        .as_f64()
        .unwrap_or(0.0))
}

/// One span each.
fn traces(count: u64) -> String {
    let at = unix_nanos() - 60 * SECOND;
    request(
        "shop",
        (1..=count).map(|id| span(id, 1, 0, "GET /cart", at)),
    )
    .to_string()
}

#[test]
fn a_folder_of_mixed_files_is_imported_as_far_as_it_is_valid() -> Result {
    let (server, folder, at) = (
        Server::start()?,
        tempfile::tempdir()?,
        unix_nanos() - 60 * SECOND,
    );
    let path = |name: &str| folder.path().join(name);
    let zipkin = json!([[{"traceId": "0000000000000001", "id": "0000000000000002", "parentId": "0000000000000001", "name": "from zipkin", "timestamp": at / 1_000, "duration": 5, "localEndpoint": {"serviceName": "z"}}]]);
    let jaeger = json!({"data": [{"traceID": "1", "processes": {"p1": {"serviceName": "j"}}, "spans": [{
        "traceID": "1", "spanID": "3", "operationName": "from jaeger", "startTime": at / 1_000, "duration": 5, "processID": "p1",
        "references": [{"refType": "CHILD_OF", "traceID": "1", "spanID": "2"}],
    }]}]});
    fs::create_dir(path("more"))?;
    std::os::unix::fs::symlink(folder.path(), path("more/loop"))?;
    fs::write(path(".DS_Store"), b"\0\0\0\x01Bud1")?;
    fs::write(
        path("otlp"),
        zstd::encode_all(
            request("o", [span(1, 1, 0, "from otlp", at)])
                .to_string()
                .as_bytes(),
            1,
        )?,
    )?;
    fs::write(
        path("more/zipkin"),
        format!("\u{feff}{zipkin:#}")
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect::<Vec<_>>(),
    )?;
    fs::write(path("more/jaeger"), jaeger.to_string())?;
    let name = folder.path().to_string_lossy();
    import(&server, &[&name, "--dry-run"], "")?.expect(0, &["Read 3 spans from 3 files"]);
    assert_eq!(stored(&server)?, 0.0);
    assert_eq!(
        import(&server, &[&name], "")?
            .expect(0, &["Imported 3 spans from 3 files."])
            .err,
        ""
    );
    query(&server, &["trace", "1"])?.expect(
        0,
        &["o: from otlp", "└ z: from zipkin", "  └ j: from jaeger"],
    );

    let mixed = request(
        "o",
        [span(2, 1, 0, "valid", at), span(2, 0, 0, "no id", at)],
    );
    fs::write(path("a"), format!("{mixed}\n{{\"resourceSpans\":[{{\"sco"))?;
    fs::write(path("notes"), "hello")?;
    fs::write(path("package.json"), "{\"name\": \"x\"}")?;
    let phrases = [
        "Imported 4 of 5 spans",
        "1 spans rejected: span ids must be",
        "/a: line 2, column 19",
        "notes: line 1",
        "package.json: skipped 1 JSON object",
        "absent: No such file",
    ];
    import(&server, &[&name, "absent"], "")?.expect(1, &phrases);
    assert_eq!(stored(&server)?, 4.0);
    import(&server, &[], "[]")?.expect(1, &["no spans were found"]);
    Ok(())
}

#[test]
fn values_that_the_server_truncates_are_counted() -> Result {
    let (server, mut chat) = (Server::start()?, span(1, 1, 0, "chat", unix_nanos()));
    let value = |bytes: usize| json!({"key": format!("of.{bytes}"), "value": {"stringValue": "x".repeat(bytes)}});
    chat["attributes"] = json!([2048, 2049, 20_000].map(value));
    let warning = [
        "truncates 2 attribute values to 2048 bytes",
        "distributor.max_attribute_bytes",
    ];
    import(&server, &[], &request("shop", [chat]).to_string())?.expect(0, &warning);
    let stored = server.get("/api/v2/traces/1")?.text();
    assert_eq!(
        stored.matches(&format!("\"{}\"", "x".repeat(2048))).count(),
        3
    );
    Ok(())
}

#[test]
fn old_spans_can_be_found_or_moved_to_now() -> Result {
    let (server, at) = (Server::start()?, unix_nanos() - 30 * 86_400 * SECOND);
    let file = request(
        "shop",
        [
            span(1, 1, 0, "old", at),
            span(1, 2, 1, "older", at - SECOND),
        ],
    )
    .to_string();
    let told = import(&server, &[], &file)?.expect(
        0,
        &[
            "2 spans ended more than 14 days ago",
            "--shift-to-now --new-trace-ids",
        ],
    );
    let commands: Vec<_> = told
        .out
        .lines()
        .filter_map(|line| line.strip_prefix("  vivace query "))
        .collect();
    assert_eq!(commands.len(), 2);
    for command in commands {
        query(&server, &command.split(' ').collect::<Vec<_>>())?.expect(0, &["shop", "old"]);
    }
    assert_eq!(stored(&server)?, 0.0);

    let summary = import(
        &server,
        &["-", "--shift-to-now", "--new-trace-ids", "--json"],
        &file,
    )?
    .expect(0, &[])
    .json()?;
    assert_eq!(
        (&summary["spansImported"], &summary["warnings"]),
        (&json!(2), &json!([]))
    );
    let found = query(&server, &["search", "--since", "5m", "--json"])?.json()?;
    let [trace] = list(&found["traces"]) else {
        panic!("{found}")
    };
    assert_eq!(
        Value::from(format!(
            "{:0>32}",
            trace["traceID"].as_str().unwrap_or_default()
        )),
        summary["firstTraceId"]
    );
    assert_eq!(trace["durationMs"], 1_100);
    Ok(())
}

#[test]
fn requests_shrink_and_wait_until_every_span_is_stored() -> Result {
    let limits = [
        "overrides: {defaults: {ingestion: {rate_limit_bytes: 30000, burst_size_bytes: 20000}}}\n",
        "live_store: {max_trace_idle: 200ms}\noverrides: {defaults: {ingestion: {max_traces_per_user: 250}}}\n",
    ];
    for (protocol, yaml) in ["http", "grpc"]
        .into_iter()
        .flat_map(|protocol| limits.map(|limit| (protocol, limit)))
    {
        let mut server = Server::prepare(Options::yaml(yaml))?;
        let config = fs::read_to_string(server.config_path())?
            .replace(
                "distributor:\n",
                "distributor:\n  retry_after_on_resource_exhausted: 1s\n",
            )
            .replace(
                "        http:\n",
                "        http:\n          max_request_body_size: 30000\n",
            );
        fs::write(server.config_path(), config)?;
        server.restart()?;
        let receiver = local(if protocol == "http" {
            server.otlp_http
        } else {
            server.otlp_grpc
        });
        let mut command = vivace(&[
            "import",
            "--json",
            "--server",
            &receiver,
            "--protocol",
            protocol,
        ]);
        let summary = run(&mut command, traces(600).as_bytes())?
            .expect(0, &[])
            .json()?;
        assert_eq!(
            (&summary["spansImported"], stored(&server)?),
            (&json!(600), 600.0),
            "{protocol} {yaml}"
        );
        let is_warned = summary["warnings"].to_string().contains("other writers");
        assert_eq!(is_warned, yaml.contains("max_traces_per_user"));
    }
    Ok(())
}

#[test]
fn a_large_trace_stays_whole_at_the_limit_of_live_traces() -> Result {
    let at = unix_nanos() - 60 * SECOND;
    // Two copies of it would be too large. It comes first, and again after the traces that meet the limit.
    let large = |ids: std::ops::Range<u64>| ids.map(|id| span(1, id, 0, &"n".repeat(200), at));
    let small = (2..2_002).map(|id| span(id, 1, 0, "small", at));
    let mut invalid = span(5_000, 1, 0, "invalid", at);
    invalid["traceId"] = json!("0".repeat(32));
    let spans = large(1..101).chain([invalid]).chain(small);
    let file = request("shop", spans.chain(large(101..121))).to_string();
    for protocol in ["http", "grpc"] {
        let server = Server::with_yaml(
            "live_store: {max_trace_idle: 300ms}\noverrides: {defaults: {global: {max_bytes_per_trace: 45000}, ingestion: {max_traces_per_user: 1000}}}\n",
        )?;
        let receiver = local(match protocol {
            "http" => server.otlp_http,
            _ => server.otlp_grpc,
        });
        let mut command = vivace(&["import", "--json", "--rate", "0", "--server", &receiver]);
        command.args(["--protocol", protocol]);
        let summary = run(&mut command, file.as_bytes())?.expect(1, &[]).json()?;
        assert_eq!(
            (&summary["spansImported"], &summary["spansRejected"]),
            (&json!(2_120), &json!(1)),
            "{summary}"
        );
        assert_eq!(stored(&server)?, 2_120.0);
        assert!(summary["warnings"].to_string().contains("other writers"));
        assert!(!summary["errors"].to_string().contains("live_traces"));
    }
    Ok(())
}

#[test]
fn what_no_retry_can_help_is_reported() -> Result {
    let server = Server::with_yaml(
        "multitenancy_enabled: true\noverrides: {defaults: {global: {max_bytes_per_trace: 2000}, ingestion: {rate_limit_bytes: 1, burst_size_bytes: 10000}}}\n",
    )?;
    import(&server, &[], &traces(1))?.expect(1, &["Imported 0 spans before", "--tenant"]);
    let at = unix_nanos();
    let large = request(
        "shop",
        (1..=60)
            .map(|id| span(1, id, 99, "large", at))
            .chain([span(2, 1, 0, "small", at)]),
    );
    import(&server, &["--tenant", "a"], &large.to_string())?.expect(
        1,
        &[
            "Imported 1 of 61 spans",
            "vivace query --tenant a trace",
            "60 spans rejected: trace_too_large",
        ],
    );
    let huge = request(
        "shop",
        [
            span(3, 1, 0, &"n".repeat(20_000), at),
            span(4, 1, 0, "small", at),
        ],
    );
    import(&server, &["--tenant", "b"], &huge.to_string())?
        .expect(1, &["Imported 1 of 2 spans", "RATE_LIMITED: batch size"]);
    import(
        &server,
        &["--tenant", "c", "--retry-for", "100ms"],
        &traces(300),
    )?
    .expect(1, &["retrying: ", "gave up after 100ms", "429"]);
    for (port, hint) in [
        (server.http, "OTLP/HTTP to 4318"),
        (free_port()?, "that the server is running"),
    ] {
        run(
            &mut vivace(&["import", "--server", &local(port)]),
            traces(1).as_bytes(),
        )?
        .expect(1, &[hint]);
    }
    Ok(())
}
