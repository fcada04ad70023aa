//! Every limit of this crate.

use std::time::Duration;

/// Policies of a set.
pub const MAX_POLICIES: usize = 100;

/// Children of an `and`, `drop` or `composite`.
pub const MAX_CHILDREN: usize = 20;

/// Levels of children below a policy.
pub const MAX_NESTING: usize = 3;

/// Policies of a set with all their children.
pub const MAX_NODES: usize = 2000;

/// Characters of a policy's name or id, and of a salt.
pub const MAX_NAME_CHARS: usize = 128;

/// Entries of `values`, and OTTL conditions of one list.
pub const MAX_VALUES: usize = 200;

/// Bytes of a regular expression, a key or a value.
pub const MAX_TEXT_BYTES: usize = 1024;

/// Bytes of an OTTL condition or a TraceQL query.
pub const MAX_CONDITION_BYTES: usize = 8192;

/// Parentheses, calls and `not` within each other in an OTTL condition.
pub const MAX_OTTL_DEPTH: usize = 32;

/// Bytes of the labels of a policy, as JSON.
pub const MAX_LABEL_BYTES: usize = 4096;

/// Distinct conditions on spans of a set: a summary has a bit for each. One that can fail takes two.
pub const MAX_FILTERS: usize = 128;

/// Distinct queries of a set that are evaluated on joined traces. Each takes three bits of a summary.
pub const MAX_TRACE_QUERIES: usize = 16;

/// Spans are copied for a join in batches of about this size.
pub const JOIN_BATCH_BYTES: usize = 512 << 10;

/// Rate limits of a set, the budget aside: a charge has a bit for each.
pub const MAX_RATE_LIMITS: usize = 64;

/// Policies of a set with `diversity` or `volumetric`.
pub const MAX_LEARNED_POLICIES: usize = 16;

/// Ranges of the settings of `diversity`: `window`, `per_key`, `max_keys`, and entries of `attributes`.
pub const MIN_DIVERSITY_WINDOW: Duration = Duration::from_secs(1);
pub const MAX_DIVERSITY_WINDOW: Duration = Duration::from_secs(24 * 60 * 60);
pub const MAX_PER_KEY: u8 = 100;
pub const MAX_DIVERSITY_KEYS: usize = 200_000;
pub const MAX_DIVERSITY_ATTRIBUTES: usize = 16;

/// Traces that a `limit.percentage` can save for, and can owe, over all partitions.
pub const PERCENTAGE_BURST: f64 = 200.0;

/// Errors, and warnings, that are reported for one document.
pub const MAX_PROBLEMS: usize = 100;

/// Characters of the user's text that a message repeats.
pub const MAX_QUOTED_CHARS: usize = 60;

/// Range of `decision.wait`.
pub const MIN_WAIT: Duration = Duration::from_millis(1);
pub const MAX_WAIT: Duration = Duration::from_secs(30 * 60);

/// Longest `late.retention`.
pub const MAX_LATE_RETENTION: Duration = Duration::from_secs(24 * 60 * 60);

/// Evaluations of one filter on one batch that are spent on finding the traces on which it fails.
pub const MAX_FILTER_RETRIES: usize = 64;

/// Bytes and members of a `tracestate` that is written, as W3C recommends.
pub const MAX_TRACE_STATE_BYTES: usize = 512;
pub const MAX_TRACE_STATE_MEMBERS: usize = 32;

/// Bytes of the `ot` member's value that is written.
pub const MAX_OT_BYTES: usize = 256;

/// Bytes of a `tracestate` that are read.
pub const MAX_READ_TRACE_STATE_BYTES: usize = 4096;

/// Seconds of its rate that a limit can earn in one step, and can owe.
pub const MAX_CREDIT_SECONDS: f64 = 600.0;

/// Entries that scratch space keeps between calls.
pub const MAX_RETAINED_ENTRIES: usize = 16_384;
