//! Every maximum of the commands.

use std::time::Duration;

/// The response to a query.
pub const RESPONSE_BYTES: usize = 1 << 30;
/// The response to an export.
pub const EXPORT_RESPONSE_BYTES: usize = 1 << 20;
/// What is shown of a server's error message.
pub const MESSAGE_COLUMNS: usize = 2_000;

pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Of an export, a status page, or a check of the vulture.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The output adapts to widths in this range.
pub const COLUMNS: std::ops::RangeInclusive<usize> = 40..=1_000;
/// Span names in a waterfall that goes into a pipe.
pub const PIPED_NAME_COLUMNS: usize = 200;

/// Of an import's requests: a quarter of the gRPC receiver's default limit, and a fifth of the default limit of live traces.
pub const BATCH_BYTES: usize = 1 << 20;
pub const BATCH_SPANS: usize = 2_000;
/// An import's `--rate` counts a trace once in about this time, the default of `max_trace_idle`. It remembers at most so many.
pub const PACED_SECONDS: usize = 5;
pub const PACED_TRACES: usize = 1_000_000;
/// Between two attempts of a request.
pub const FIRST_BACKOFF: Duration = Duration::from_millis(250);
pub const LONGEST_BACKOFF: Duration = Duration::from_secs(5);
pub const LONGEST_RETRY_AFTER: Duration = Duration::from_secs(60);
/// Problems that an import lists. The others are counted.
pub const LISTED_PROBLEMS: usize = 50;
/// Between progress lines, if standard error is no terminal.
pub const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Traces that the vulture remembers: 173 days at the default interval.
pub const REMEMBERED_TRACES: usize = 1_000_000;
/// Connections to the vulture's metrics, and how long each may last.
pub const SCRAPES: usize = 16;
pub const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);

/// The file of policies of `vivace sampling test`.
pub const POLICY_FILE_BYTES: usize = 64 << 20;
