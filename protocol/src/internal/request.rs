//! What another process is asked for a query.

use std::ops::Range;
use std::sync::Arc;

use vivace_causes::SummaryDialect;
use vivace_model::TraceId;

use super::caller::Caller;
use super::job::QueryJob;
use super::lookup::BlockLookup;
use super::question::Question;
use super::source::Source;

/// What this release can answer. A peer announces its level, and gets no request of a higher one. Releases 0.2 to 0.5 have levels 0 to 3.
pub const PROTOCOL_LEVEL: u32 = 4;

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
    /// List the traces of live data: their IDs ascending, and those that may be in several records twice.
    ListLive { caller: Caller, live: LiveData },
    /// Everything that live data has of some traces.
    GatherLive {
        caller: Caller,
        live: LiveData,
        traces: Vec<TraceId>,
    },
    /// Announce the [`PROTOCOL_LEVEL`]. Releases of level 0 refuse this.
    Level,
    /// Like `Level`, but it fails unless the peer is a healthy replica. Releases up to 0.5 refuse this.
    Health,
    /// Run a job on whole traces of live data.
    RunLiveTraces {
        job: Arc<QueryJob>,
        live: LiveData,
        traces: LiveTraces,
    },
    /// List the traces of live data from an ID on, ascending and each once. A page that is not full is the last.
    ListLivePage {
        caller: Caller,
        live: LiveData,
        from: TraceId,
    },
    /// Everything that live data has of the first of some traces, these ascending: of as many as fit into `max_bytes`. A page comes back,
    /// with the position of the first trace that it lacks.
    GatherLivePage {
        caller: Caller,
        live: LiveData,
        traces: Vec<TraceId>,
        max_bytes: u64,
    },
    /// A request with a job, which also leaves out the [`HiddenSet`](super::HiddenSet) that has this digest. A peer that lacks the set
    /// answers `NOT_FOUND`.
    WithHidden { digest: u128, request: Box<Request> },
    /// Keep these traces as a hidden set, for the jobs that follow.
    KeepHidden {
        tenant: Arc<str>,
        traces: Vec<TraceId>,
    },
}

impl Request {
    /// Returns the job that it asks to run, if any.
    pub fn job_mut(&mut self) -> Option<&mut Arc<QueryJob>> {
        match self {
            Self::Run { job, .. } | Self::RunLive { job, .. } | Self::RunLiveTraces { job, .. } => {
                Some(job)
            }
            _ => None,
        }
    }

    /// The [`PROTOCOL_LEVEL`] that a peer needs for it.
    pub fn level(&self) -> u32 {
        if let Self::Run { job, .. } | Self::RunLive { job, .. } | Self::RunLiveTraces { job, .. } =
            self
            && let Question::Causes(causes) = &job.question
        {
            match causes.dialect {
                SummaryDialect::Current => return 4,
                SummaryDialect::Release05 => return 3,
                SummaryDialect::Release04 => return 2,
                SummaryDialect::Release03 => {}
            }
        }
        match self {
            Self::Run {
                source: Source::SortKeys { .. },
                ..
            }
            | Self::RunLiveTraces { .. }
            | Self::ListLivePage { .. }
            | Self::GatherLivePage { .. } => 1,
            Self::WithHidden { request, .. } => request.level().max(2),
            Self::KeepHidden { .. } => 2,
            _ => 0,
        }
    }
}

/// The traces that a job on live data evaluates, each with all spans that the live data has of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LiveTraces {
    /// Those whose last record has one of these offsets.
    EndingIn(Range<u64>),
    /// These, ascending. Those that the live data has are also reported as parts, whether they match or not.
    Named(Arc<[TraceId]>),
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
