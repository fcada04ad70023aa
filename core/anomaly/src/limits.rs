//! Every bound, for one tenant in one process.

/// Seconds between two evaluations.
pub const INTERVAL: u64 = 60;

pub const MAX_OPERATIONS: usize = 10_000;

/// A service with this many operations gets more only for names that repeat within an interval.
pub const SERVICE_OPERATIONS: u32 = 250;

/// Names that wait to be seen again, and how often they must be seen.
pub(crate) const DOORKEEPER_SLOTS: usize = 4096;
pub(crate) const DOORKEEPER_SIGHTINGS: u32 = 4;

/// Intervals without a call after which the counters of an operation are freed. Its baseline stays.
pub(crate) const IDLE_INTERVALS: u32 = 60;

/// Seconds for which an unused baseline, operation, edge or exception type is remembered.
pub const RETENTION: u64 = 8 * 24 * 3600;

/// Operations, edges and exception types that are known.
pub(crate) const MAX_KNOWN: usize = 100_000;

/// Unknown ones in an interval, and those that are watched for longer. More are taken as known.
pub(crate) const MAX_SIGHTINGS: usize = 1024;
pub(crate) const MAX_CANDIDATES: usize = 512;

/// Events of a span that are searched for an exception.
pub(crate) const MAX_EVENTS: usize = 8;

/// Calls of one operation in one trace that count: a batch job must not be the baseline.
pub(crate) const CALLS_PER_TRACE: u8 = 16;

/// Sets of 8 spans in an observer's table of parents and children.
pub(crate) const EDGE_SETS: std::ops::RangeInclusive<usize> = 32..=8192;

/// Also the limit of those that are suspected.
pub const MAX_OPEN_EPISODES: usize = 100;

/// Open episodes of one service for one kind of novelty: a new service is not 50 incidents.
pub(crate) const MAX_NOVELTIES_OF_SERVICE: usize = 3;

pub const MAX_ENDED_EPISODES: usize = 400;

/// Seconds for which an episode is listed after its end.
pub const EPISODE_RETENTION: u64 = 24 * 3600;

pub const MAX_EXAMPLES: usize = 20;

/// Selected traces that are remembered, and for how many seconds.
pub(crate) const MAX_SELECTED: usize = 16_384;
pub(crate) const SELECTED_RETENTION: u64 = 3600;

/// Incidents that are listed, and the episodes of one. Those that have ended make room.
pub const MAX_INCIDENTS: usize = 2 * MAX_OPEN_EPISODES;
pub(crate) const MAX_INCIDENT_EPISODES: usize = 2 * MAX_OPEN_EPISODES;

/// Seconds for which an episode waits for a cause before it opens an incident without one, and for which a cause is revised.
pub(crate) const CAUSE_PATIENCE: u64 = 2 * INTERVAL;
pub(crate) const CAUSE_REVISION: u64 = 5 * INTERVAL;

/// Seconds between the samples of traces for baselines, and the bytes of records in one. They set the cost while nothing is wrong.
pub(crate) const BASELINE_INTERVAL: u64 = 3 * INTERVAL;
pub(crate) const BASELINE_BYTES: u64 = 2 << 20;

/// The bytes of each interval's sample while a cause is sought.
pub(crate) const INCIDENT_BYTES: u64 = 8 << 20;

/// Seconds since the last span of a trace in a sample. SDKs export every 5 s.
pub(crate) const SETTLING: u64 = 15;

/// Seconds for which samples are kept, their bytes, and how many make a baseline.
pub(crate) const HISTORY: u64 = 45 * 60;
pub const MAX_HISTORY_BYTES: u64 = 16 << 20;
pub(crate) const BASELINE_SAMPLES: usize = 10;

/// Different comparisons in one update of the incidents.
pub(crate) const MAX_RANKINGS: usize = 8;

/// Ancestors of a span that are looked at, and pairs of an operation and something below it.
pub(crate) const MAX_PATH_DEPTH: usize = 128;
pub(crate) const MAX_PATH_PAIRS: usize = 16_384;
