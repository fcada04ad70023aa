//! Which queries are logged, and what their line says.

use std::time::Duration;

use vivace_protocol::tempopb::{SearchRequest, SearchResponse};

use crate::common::{Result, Server, with_params};
use crate::support::streams::stream;

/// Searches over HTTP and in a stream. Returns the lines that name a query.
fn lines_with(threshold: &str) -> Result<Vec<String>> {
    let mut server = Server::with_yaml(format!(
        "query_frontend:\n  log_queries_longer_than: {threshold}\n"
    ))?;
    let found = server.get(&with_params("/api/search", &[("q", "{} >> { .by_http }")]))?;
    assert_eq!(found.status, 200, "{}", found.text());
    let request = SearchRequest {
        query: "{} >> { .by_grpc }".into(),
        ..SearchRequest::default()
    };
    stream::<_, SearchResponse>(server.grpc, "Search", None, request)??;
    let refused = server.get("/api/v2/traces/last")?;
    assert_eq!(
        (refused.status, refused.header("x-vivace-error")),
        (400, "invalid")
    );
    server.stop(Duration::from_secs(60))?;
    let log = server.log();
    let lines = (log.lines()).filter(|line| line.contains(".by_") && line.contains(" tenant="));
    Ok(lines.map(str::to_owned).collect())
}

#[test]
fn a_slow_query_has_one_line_and_a_fast_one_has_none() -> Result {
    let slow = lines_with("1ns")?;
    assert_eq!(slow.len(), 2, "{slow:#?}");
    for name in [".by_http", ".by_grpc"] {
        let fields = [name, "strategy=", "live_data_seconds=", "joins_bytes="];
        let is_its = |line: &String| fields.iter().all(|field| line.contains(field));
        assert!(slow.iter().any(is_its), "{name}: {slow:#?}");
    }
    assert_eq!(lines_with("1h")?, [""; 0]);
    Ok(())
}
