//! Which spans answer a call. The manual's `concepts/definitions.md` has the rules.

use std::ops::Range;

use crate::kind::{CLIENT, CONSUMER, PRODUCER, SERVER};

/// A failed caller has timed out if it has lasted so many nanoseconds longer than its callee.
const LEAST_TIMEOUT: u64 = 100_000_000;

/// Returns whether a span is the callee for which its parent waits. Nobody waits for the consumer of a message.
#[inline]
pub fn is_callee(parent_kind: u8, kind: u8, is_other_service: bool) -> bool {
    (is_other_service || (parent_kind, kind) == (CLIENT, SERVER))
        && parent_kind != PRODUCER
        && kind != CONSUMER
}

/// Returns whether a callee starts after its failed caller has timed out, and so is no answer. Times are in nanoseconds.
#[inline]
pub fn is_too_late(failed_caller: Range<u64>, callee: Range<u64>) -> bool {
    let duration = |times: &Range<u64>| times.end.saturating_sub(times.start);
    callee.start >= failed_caller.end
        && duration(&failed_caller).saturating_sub(duration(&callee)) >= LEAST_TIMEOUT
}
