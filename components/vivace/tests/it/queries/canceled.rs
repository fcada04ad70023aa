//! Clients that go away before they have their answer.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::time::Duration;

use vivace_testkit::eventually;

use super::support::{QUICK, RANGE, SEARCH, SECOND, post_spans, start, still_fine};
use crate::common::{Result, Server, with_params};
use crate::load::unix_nanos;

/// Processor time of the process so far, user and system.
fn processor_ticks(server: &Server) -> Result<u64> {
    let stat = fs::read_to_string(format!("/proc/{}/stat", server.pid()))?;
    let after_name = stat.rsplit_once(')').ok_or("no name in stat")?.1;
    let fields: Vec<&str> = after_name.split_whitespace().collect();
    Ok(fields[11].parse::<u64>()? + fields[12].parse::<u64>()?)
}

#[test]
fn clients_that_go_away_leave_no_work_behind() -> Result {
    /// 100 ticks are a second of a processor.
    const IDLE_TICKS: u64 = 25;
    let from = unix_nanos() / SECOND - 60;
    let server = start("")?;
    let spans = post_spans(&server, 3, 100)?;
    let heavy = "{ name =~ \".*(a|e).*(i|o).*z\" || .x =~ \".*y.*\" } >> { .x != \"\" } | rate() by (span:id, name, duration)";
    let searching =
        "({ true } >> { name =~ \".*(a|e).*(i|o).*\" }) && ({} << {}) && { .x =~ \".*q\" }";
    let urls = [
        with_params(RANGE, &[("q", heavy), ("since", "10m"), ("step", "1s")]),
        with_params(SEARCH, &[("q", searching), ("since", "10m")]),
    ];
    let canceled = |op: &str| {
        let labels = format!("{{op=\"{op}\",result=\"canceled\",tenant=\"single-tenant\"}}");
        server.metric(&format!("tempo_query_frontend_queries_total{labels}"))
    };
    for round in 0..5 {
        let mut clients = Vec::new();
        for index in 0..40 {
            let mut client = TcpStream::connect(("127.0.0.1", server.http))?;
            let url = &urls[index % urls.len()];
            client.write_all(format!("GET {url} HTTP/1.1\r\nhost: x\r\n\r\n").as_bytes())?;
            clients.push(client);
        }
        std::thread::sleep(Duration::from_millis(20 * round));
        drop(clients);
    }
    let queued = "tempo_query_frontend_queue_length{user=\"single-tenant\"}";
    eventually(QUICK, || Ok(server.metric(queued)? == Some(0.0)))?;
    eventually(QUICK, || {
        let before = processor_ticks(&server)?;
        std::thread::sleep(Duration::from_secs(1));
        Ok(processor_ticks(&server)? - before < IDLE_TICKS)
    })?;
    assert_eq!(server.metric(queued)?, Some(0.0));
    let gone = canceled("metrics")?.unwrap_or_default() + canceled("search")?.unwrap_or_default();
    assert!(
        gone > 0.0,
        "every query was answered before its client went"
    );
    still_fine(&server, spans, from, "clients that went away")
}

#[test]
fn an_operator_cancels_queries_and_abandoned_ones_are_logged() -> Result {
    let server = Server::with_yaml("query_frontend: {log_queries_longer_than: 1ns}\n")?;
    post_spans(&server, 3, 100)?;
    let query = "{} >> {} | rate() by (span:id) | topk(1)";
    let url = with_params(RANGE, &[("q", query), ("since", "10m"), ("step", "1s")]);
    let is_logged = |error: &str| {
        let fields = [query, "status_code=499", "cpu_seconds=", error];
        server
            .log()
            .lines()
            .any(|line| fields.iter().all(|field| line.contains(field)))
    };
    // A query may end before it is canceled or abandoned.
    eventually(Duration::from_secs(120), || {
        let mut clients = Vec::new();
        for _ in 0..4 {
            let mut client = TcpStream::connect(("127.0.0.1", server.http))?;
            client.write_all(format!("GET {url} HTTP/1.1\r\nhost: x\r\n\r\n").as_bytes())?;
            clients.push(client);
        }
        let page = server.get_with("/status/queries", &[("accept", "application/json")])?;
        let page: serde_json::Value = serde_json::from_str(&page.text())?;
        if let Some(last) = page["queries"].as_array().ok_or("no list")?.last() {
            assert_eq!(
                (&last["query"], &last["tenant"]),
                (&query.into(), &"single-tenant".into())
            );
            let id = last["id"].as_str().ok_or("no ID")?;
            server.request("DELETE", &format!("/status/queries/{id}"), &[])?;
        }
        Ok(is_logged("canceled by an operator") && is_logged("context canceled"))
    })?;
    assert_eq!(
        server.request("DELETE", "/status/queries/1", &[])?.status,
        404
    );
    assert!(server.metric("vivace_query_cpu_seconds_total{tenant=\"single-tenant\"}")? > Some(0.0));
    Ok(())
}
