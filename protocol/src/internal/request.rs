//! What another process is asked for a query.

use std::sync::Arc;

use vivace_model::TraceId;

use super::caller::Caller;
use super::job::QueryJob;
use super::lookup::BlockLookup;
use super::source::Source;

/// A question to a querier, or to a live store that has the live data which it names.
#[derive(Clone, Debug)]
pub enum Request {
    /// Run a job. A partial result comes back.
    Run { job: Arc<QueryJob>, source: Source },
    /// Run a job on live data.
    RunLive { job: Arc<QueryJob>, live: LiveData },
    /// Find a trace in blocks. Its spans come back.
    Find { caller: Caller, lookup: BlockLookup },
    /// Find a trace in everything that a live store has, as soon as it has these records. Its spans come back; some may be in blocks as well.
    FindLive {
        caller: Caller,
        live: LiveData,
        trace: TraceId,
    },
    /// The same for a trace that is too large for one message: a page of it, from this offset of the live data's partition on.
    FindLivePage {
        caller: Caller,
        live: LiveData,
        trace: TraceId,
        from: u64,
    },
    /// List the traces of live data: their ids ascending, those of several records as often as that.
    ListLive { caller: Caller, live: LiveData },
    /// Everything that live data has of some traces.
    GatherLive {
        caller: Caller,
        live: LiveData,
        traces: Vec<TraceId>,
    },
}

/// Records of the ingest log. Whichever live store has all of them gives the same answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveData {
    /// Which log the offsets are of.
    pub log: u64,
    pub ranges: Vec<LiveRange>,
}

/// Records of one partition, from an offset to the one behind the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LiveRange {
    pub partition: u32,
    pub from: u64,
    pub to: u64,
}
