//! The pieces of a trace, handed over as they are found: a trace may be larger than memory.

use std::pin::Pin;

use vivace_protocol::internal::LiveData;
use vivace_protocol::trace::Fragment;
use vivace_shards::memory::OverBudget;

use crate::{TraceSourceError, no_memory};

/// Where spans were found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// In live data or in a block.
    Stored,
    /// In a sampler, as they came. A stored copy of a span goes before these.
    Unsampled,
}

/// Takes the pieces of one trace. A span may come more than once.
pub trait FragmentSink {
    /// The next piece comes when this has resolved. An error ends the lookup.
    fn take(
        &mut self,
        origin: Origin,
        fragments: Vec<Fragment>,
    ) -> Pin<Box<dyn Future<Output = Result<(), TraceSourceError>> + '_>>;

    /// From which offset on it wants a live store's records of a partition, whose commit is at `commit`. None: all of them.
    fn first_offset(&mut self, _live: &LiveData, _commit: u64) -> Option<u64> {
        None
    }

    /// A page of these records, which begins at the offset `from`.
    fn take_records(
        &mut self,
        _live: &LiveData,
        _from: u64,
        fragments: Vec<Fragment>,
    ) -> Pin<Box<dyn Future<Output = Result<(), TraceSourceError>> + '_>> {
        self.take(Origin::Stored, fragments)
    }
}

/// The share of a batch that a fragment is, in bytes: by rows.
pub fn fragment_bytes(fragment: &Fragment) -> u64 {
    let spans = fragment.batch.view().span_count().max(1) as u64;
    fragment.batch.as_bytes().len() as u64 * fragment.rows.len() as u64 / spans
}

/// What a lookup fails with when it cannot keep what it needs.
pub fn no_memory_for_trace(over: OverBudget) -> TraceSourceError {
    no_memory("this trace", over)
}
