//! What the tests share.

use std::time::Duration;

use vivace_bench::data::{Generator, Shape};

use crate::common::{Result, Server, series_sum};
use crate::load::unix_nanos;

const MIB: u64 = 1 << 20;
pub const SECOND: u64 = 1_000_000_000;

/// How long any of these queries may take, on a machine that does other things too.
pub const QUICK: Duration = Duration::from_secs(10);

const LIMITED: &str = "memory:\n  limit: 256MiB\noverrides:\n  defaults:\n    ingestion:\n      rate_limit_bytes: 10000000000\n      burst_size_bytes: 10000000000\n      max_traces_per_user: 0\n";

/// Metrics of the last seconds too.
const NO_CUTOFF: &str = "query_frontend:\n  query_end_cutoff: 0s\n";

pub const SEARCH: &str = "/api/search";
pub const RANGE: &str = "/api/metrics/query_range";
pub const INSTANT: &str = "/api/metrics/query";
pub const NAMES: &str = "/api/v2/search/tags";

pub fn start(extra: &str) -> Result<Server> {
    Server::with_yaml(format!("{LIMITED}{NO_CUTOFF}{extra}"))
}

/// Posts whole traces; gives the number of spans.
pub fn post_spans(server: &Server, seed: u64, requests: usize) -> Result<u64> {
    let mut generator = Generator::new(seed, Shape::default());
    let mut spans = 0;
    for _ in 0..requests {
        let request = generator.next_request(unix_nanos());
        let answer = server.post_otlp(&request.body)?;
        assert_eq!(
            (answer.status, &answer.body[..]),
            (200, &b""[..]),
            "{}",
            answer.text()
        );
        spans += request.spans as u64;
    }
    Ok(spans)
}

/// Everything that was counted since `from` (unix seconds), by the whole range as one value.
pub fn count(server: &Server, filter: &str, from: u64) -> Result<u64> {
    let query = format!("{filter} | count_over_time()");
    let (from, to) = ((from * SECOND).to_string(), unix_nanos().to_string());
    let params = [("q", query.as_str()), ("start", &from), ("end", &to)];
    let json = server.query("/api/metrics/query", &params)?;
    Ok(series_sum(&json) as u64)
}

pub fn still_fine(server: &Server, spans: u64, from: u64, after: &str) -> Result {
    assert_eq!(server.get("/ready")?.status, 200, "after {after}");
    assert_eq!(count(server, "{}", from)?, spans, "after {after}");
    let peak = server.peak_rss()?;
    assert!(
        peak < 256 * MIB,
        "after {after}: peak RSS {} MiB",
        peak / MIB
    );
    Ok(())
}
