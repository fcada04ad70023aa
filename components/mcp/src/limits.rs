//! Every limit of this crate that is not configured.

/// Bytes of a request: twice the default limit of a TraceQL query.
pub const REQUEST_BYTES: usize = 256 * 1024;

/// A parsed request is charged with this many times its bytes: `0,` becomes a value of 32.
pub const PARSED_FACTOR: u64 = 16;

/// Bytes of the query API's error message that a failed tool quotes.
pub const REASON_BYTES: usize = 4096;

/// Bytes of the result of a step through a trace. Escaping at most doubles them, so the response is within 64 KB.
pub const STEP_BYTES: usize = 30_000;
/// What the notes may take of them.
pub const NOTES_BYTES: usize = 1_000;
/// The smallest `maxBytes` that the query API takes.
pub const SMALLEST_PAGE_BYTES: usize = 4096;
/// Bytes of each value in `get-span-details`.
pub const VALUE_BYTES: usize = 1024;

/// Bytes of a result that are escaped between two chances for other tasks to run.
pub const BYTES_PER_BREATH: usize = 64 * 1024;
