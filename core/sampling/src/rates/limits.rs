//! Every limit and tuning constant of this crate. Times are in seconds.

/// Spans of a trace whose parents are linked. The shape of a larger trace is its set of labels, or this many of them.
pub const MAX_LINKED_SPANS: usize = 1000;
pub const MAX_UNLINKED_LABELS: usize = 256;

/// Spans that an outline makes room for at least, unless they are its first and have the root.
pub const FIRST_SPANS: usize = 8;

/// Entries that scratch space keeps between calls.
pub const MAX_RETAINED_ENTRIES: usize = 4096;

/// Operation names that a service, and a tenant, can have before a new one counts only when it is seen again. Twice as many can be known.
pub const SERVICE_NAMES: u32 = 4096;
pub const TENANT_NAMES: usize = 28_000;
/// Further services share one allowance.
pub const MAX_SERVICES: usize = 3500;
/// Refused names that are remembered.
pub const REFUSED_NAMES: usize = 4096;
/// An idle name is forgotten after this time, and a service that was refused a name stays suspect as long.
pub const NAME_RETENTION: u32 = 2 * 3600;
pub const NAME_SWEEP_INTERVAL: u32 = 600;

/// A trace that arrives this long after it ended, without or with a root, is taken for a fragment, unless more than this share is late.
pub const FRAGMENT_AGE: u32 = 60;
pub const ROOT_FRAGMENT_AGE: u32 = 240;
pub const FRAGMENT_SHARE: f32 = 0.1;
/// Traces without a root are one group of `volumetric`, unless more than this share has none.
pub const ROOTLESS_SHARE: f32 = 0.25;
/// These shares are of about so many traces.
pub const SHARE_TRACES: f32 = 4096.0;

/// Windows for which a fingerprint is remembered. Under `max_percentage`, one keep in this many windows has priority.
pub const WINDOWS: usize = 4;
/// Keeps above `max_percentage` that are allowed at first, and that can always be saved for.
pub const DIVERSITY_BURST: f64 = 1500.0;
/// The part of that burst, and of `max_keys`, which a source of many fingerprints must leave to others.
pub const RESERVED_SHARE: f64 = 0.25;
/// How often in a window a fingerprint gets its quota back because the kept trace changed.
pub const MAX_REFUNDS: u8 = 3;
/// Keeps of traces that turn out to have been incomplete: tolerated at once, for each trace, and remembered at most.
pub const PREMATURE_BURST: f64 = 50.0;
pub const PREMATURE_RATE: f64 = 0.001;
pub const PREMATURE_DEBT: f64 = 200.0;

/// Groups of a `volumetric` policy. Further ones count as one.
pub const MAX_GROUPS: usize = 3500;
/// Traces on which its probabilities are fitted, and after how many traces that is done again at the latest.
pub const SAMPLE_TRACES: usize = 2048;
pub const REFIT_TRACES: f64 = 1024.0;
/// Its counts are halved this often, if there are so many traces.
pub const HALF_LIFE: u64 = 600;
pub const MIN_HISTORY_TRACES: f64 = 1000.0;
/// The lowest probability, as a part of its percentage.
pub const MIN_PROBABILITY_SHARE: f64 = 0.2;
/// After this many keeps it checks whether it is off by this factor, and if so forgets most of its history.
pub const DRIFT_KEEPS: f64 = 200.0;
pub const DRIFT_FACTOR: f64 = 2.5;
