//! Every limit of this crate that is not configured.

use std::time::Duration;

/// An answer is built from at most this many times the bytes of its spans (structs, then text).
pub const ANSWER_FACTOR: u64 = 3;

/// A lookup keeps a trace of up to this size in memory while it chooses the spans of its answer. It reads a larger one twice.
pub const HELD_TRACE_BYTES: u64 = 32 << 20;

/// What a lookup's filter and span pruning need for each span while they run.
pub const FILTER_BYTES_PER_SPAN: u64 = 32;
pub const PRUNING_BYTES_PER_SPAN: u64 = 160;

/// Bytes that a sample of a metrics answer takes while the answer is made: value, message, text, and what a stream has sent of it.
pub const ANSWER_BYTES_PER_SAMPLE: u64 = 64;
/// The same for a sample that `topk` or `bottomk` drops: only its value, of which arithmetic makes a copy.
pub const RANKED_BYTES_PER_SAMPLE: u64 = 16;

/// Jobs that a search begins with, and those that it runs if these take longer than `FIRST_JOBS_WAIT`. Live data goes first, alone.
pub const FIRST_SEARCH_JOBS: usize = 2;
pub const SLOW_SEARCH_JOBS: usize = 4;
pub const FIRST_JOBS_WAIT: Duration = Duration::from_millis(3);
/// Jobs that a search runs in addition after each one that ends, and after each one whose block was pruned.
pub const MORE_JOBS: usize = 2;
pub const MORE_JOBS_IF_PRUNED: usize = 16;

/// A stream whose client has not taken a message for so long gets memory after all other queries, and no equal or limited query waits for it.
pub const STALLED_CLIENT: Duration = Duration::from_secs(5);

/// How long a request waits for an equal one that has begun, so that further ones can join its own run.
pub const EQUAL_QUERY_WAIT: Duration = Duration::from_millis(250);

/// A job that fails as unavailable after this time has held its slot in vain, as one that has timed out.
pub const STUCK_JOB: Duration = Duration::from_secs(10);

/// How often a query that waits at `max_concurrent_queries` looks whether that has changed.
pub const LIMIT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Wait before a job is tried again, doubled each time up to the second one.
pub const RETRY_AFTER: Duration = Duration::from_millis(50);
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(1);

/// Between two messages of a stream, at least.
pub const STREAM_PERIOD: Duration = Duration::from_millis(500);

/// Size of a streamed message where it is not configured.
pub const STREAM_PACKET_BYTES: usize = 1 << 20;

/// How far back a range without times reaches, in nanoseconds, where `query_backend_after` leaves nothing of it: 15 minutes.
pub const USUAL_RANGE: u64 = 15 * 60 * 1_000_000_000;

/// A range that reaches up to now may be longer than the longest by that many nanoseconds.
pub const RANGE_SLACK: u64 = 30 * 1_000_000_000;

/// Most bytes of a posted form: a query as long as they may be by default, with every byte encoded.
pub const FORM_BYTES: usize = 512 * 1024;

/// OR groups of a tag filter where the tenant's limits say nothing.
pub const TAG_CONDITION_GROUPS: u32 = 100;

/// Tags of a legacy search, or of one of Jaeger.
pub const LEGACY_TAGS: usize = 64;

/// Traces that a search keeps beside those it was asked for, as a multiple of them: they take the place of traces that turn out not
/// to match as a whole.
pub const SPARE_TRACES: usize = 2;
/// And that many more before any are dropped, so that dropping is rare.
pub const SPARE_TRACES_MORE: usize = 1024;

/// Most bytes of a request to compare two traces.
pub const DIFF_REQUEST_BYTES: usize = 16 * 1024;
/// Changes that are listed between two traces, and steps of the paths to them; all are counted.
pub const CHANGES_LISTED: usize = 50_000;
pub const PATH_STEPS_LISTED: usize = 500_000;
/// Largest patch that comes with a summary.
pub const PATCH_BYTES: usize = 64 * 1024;
/// Spans of traces that are compared or pruned between two pauses.
pub const SPANS_PER_BREATH: usize = 512;

/// Parts of traces that a job gives for a page in order, beside twice its traces: whole traces may stand later than the parts that they are
/// found by. Each further round asks for that many times more, up to the last one.
pub const PARTS_MORE: usize = 32;
pub const PARTS_GROW: usize = 4;
pub const PARTS_MOST: usize = 4096;

/// Traces completed in one go.
pub const COMPLETE_AT_ONCE: usize = 1024;

/// How often a query begins at most, while blocks that it reads are replaced by others.
pub const MAX_ATTEMPTS: u32 = 4;

/// Patterns in `span_pruning_group_by`, and bytes of each.
pub const PRUNING_PATTERNS: usize = 32;
pub const PRUNING_PATTERN_BYTES: usize = 256;

/// Most bytes of a response of the external endpoint, whatever the tenant's limits allow.
pub const EXTERNAL_BYTES: usize = 64 << 20;
/// Requests to the external endpoint that a shard has under way. Further lookups do without it, and are partial.
pub const EXTERNAL_REQUESTS: usize = 64;

/// Traces of a Jaeger search without a limit, and the most that one may ask for: as many as Jaeger's UI allows.
pub const JAEGER_DEFAULT_TRACES: u32 = 100;
pub const JAEGER_TRACES: u32 = 1500;
/// Traces that one Jaeger request looks up at once.
pub const JAEGER_LOOKUPS: usize = 8;
/// Most bytes of a file that Jaeger's UI sends to be converted.
pub const JAEGER_TRANSFORM_BYTES: usize = 4 << 20;

/// Once a query has completed this many jobs, further ones share a span in Vivace's own traces: else they would flood the export queue.
pub const TRACED_JOBS: u32 = 256;
