//! One tenant on one partition: its rules, the summaries of its recent traces, and its records that wait.

use std::collections::VecDeque;
use std::time::Duration;

use vivace_model::SpanBatch;
use vivace_sampling::{Annotate, Limiter, PolicySet, Randomness, Rules, Summary};

use crate::keeps::Keeps;
use crate::limits::{INDEX_RECORD_BYTES, INDEX_TRACE_BYTES, OVERSTAY_PARTS};
use crate::table::{Fate, Table};

/// The policies of a tenant that are in force.
#[derive(Clone, Copy)]
pub struct ActiveSet<'s> {
    pub set: &'s PolicySet,
    pub version: u64,
    /// Changes whenever the set does, also when a policy expires.
    pub fingerprint: u64,
    /// Unix seconds, by which policies expire.
    pub now: u64,
}

pub(crate) struct Compiled {
    pub rules: Rules,
    pub limiter: Limiter,
    /// The limiter has earned its tokens up to this time.
    pub earned_until: Option<u64>,
    pub version: u64,
    pub annotate: Annotate,
    pub writes_randomness: bool,
    pub wait: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Undecided,
    /// Its summary is of policies that have been replaced.
    Outdated,
    Decided,
    /// Decided, and late spans have changed a vote since.
    Changed,
}

#[derive(Clone, Copy)]
pub(crate) struct Trace {
    pub summary: Summary,
    /// Of its last record.
    pub offset: u64,
    /// The low bits of the offset by which it has its place in the queue.
    queued: u32,
    /// Unix seconds of the last vote, and the probability that it gave. 0: that was before this process started.
    pub voted: u32,
    pub probability: f32,
    pub phase: Phase,
}

/// A record that is not due yet.
#[derive(Clone, Copy)]
pub(crate) struct Waiting {
    pub offset: u64,
    pub time: u64,
    pub bytes: u32,
    pub traces: u32,
}

pub(crate) struct Tenant {
    /// Its policies have been set.
    pub is_known: bool,
    /// Of its policies. None: it has none.
    fingerprint: Option<u64>,
    /// None: its records are forwarded whole.
    pub compiled: Option<Compiled>,
    pub late_retention: Duration,
    pub traces: Table<Trace>,
    pub undecided: u64,
    pub keeps: Keeps,
    pub waiting: VecDeque<Waiting>,
    /// The sum of `traces` in `waiting`.
    pub waiting_traces: u64,
    /// Its records below this offset are done.
    pub border: u64,
}

impl Tenant {
    pub fn new(seed: u64) -> Self {
        Self {
            is_known: false,
            fingerprint: None,
            compiled: None,
            late_retention: PolicySet::default().late_retention,
            traces: Table::new(seed),
            undecided: 0,
            keeps: Keeps::new(seed),
            waiting: VecDeque::new(),
            waiting_traces: 0,
            border: 0,
        }
    }

    /// False: these are the policies that it has. `share`: this partition's part of each rate.
    pub fn set_policies(&mut self, name: &str, active: Option<ActiveSet<'_>>, share: f64) -> bool {
        let fingerprint = active.map(|active| active.fingerprint);
        self.is_known = true;
        if std::mem::replace(&mut self.fingerprint, fingerprint) == fingerprint {
            if let Some((compiled, active)) = self.compiled.as_mut().zip(active) {
                compiled.version = active.version;
            }
            return false;
        }
        self.keeps.forget_charges();
        self.compiled = active.and_then(
            |ActiveSet {
                 set, version, now, ..
             }| {
                self.late_retention = set.late_retention;
                let rules = Rules::compile(set, now).inspect_err(|problems| {
                    tracing::error!(
                        tenant = name,
                        ?problems,
                        "failed to compile the sampling policies; keeping all spans of the tenant"
                    );
                });
                let rules = rules.ok()?;
                Some(Compiled {
                    limiter: Limiter::new(&rules, share),
                    rules,
                    earned_until: None,
                    version,
                    annotate: set.annotate,
                    writes_randomness: set.randomness == Randomness::Hash,
                    wait: set.wait,
                })
            },
        );
        for trace in self.traces.values_mut() {
            trace.phase = Phase::Outdated;
        }
        self.undecided = 0;
        true
    }

    /// When its oldest waiting record is due.
    pub fn next_due(&self) -> Option<u64> {
        self.waiting.front().map(|record| self.due_at(record))
    }

    pub fn due_at(&self, record: &Waiting) -> u64 {
        let wait = self.compiled.as_ref().map_or(0, |own| own.wait.as_nanos());
        record
            .time
            .saturating_add(u64::try_from(wait).unwrap_or(u64::MAX))
    }

    /// Adds the spans of a record to their traces' summaries. `is_done`: they were decided before a start or a change of policies. `floor`: traces
    /// whose last record is below it are forgotten. `now`: Unix seconds.
    pub fn observe(
        &mut self,
        offset: u64,
        batch: &SpanBatch,
        is_done: bool,
        floor: u64,
        now: u32,
        scratch: &mut Vec<Summary>,
    ) {
        let Some(Compiled { rules, .. }) = &mut self.compiled else {
            return;
        };
        scratch.clear();
        rules.observe(batch, scratch);
        // Its keep may have been lost with the tail of the decision log. A new vote with the same coin finds it again.
        let phase = if is_done {
            Phase::Changed
        } else {
            Phase::Undecided
        };
        for (id, summary) in batch.view().trace_runs().map(|(id, _)| id).zip(&*scratch) {
            let new = Trace {
                summary: *summary,
                offset,
                queued: offset as u32,
                voted: 0,
                probability: 0.0,
                phase,
            };
            match self.traces.get_mut(id) {
                None => self.traces.push(id, new),
                Some(trace) if trace.offset < floor || trace.phase == Phase::Outdated => {
                    // Only if its records could not be read.
                    self.undecided -= u64::from(trace.phase == Phase::Undecided);
                    let old = std::mem::replace(trace, new);
                    trace.queued = old.queued;
                    if is_done {
                        (trace.voted, trace.probability) = (old.voted, old.probability);
                    }
                }
                Some(trace) => {
                    trace.offset = trace.offset.max(offset);
                    if trace.phase != Phase::Undecided {
                        // A decided trace without a keep is dropped, so its keep must last until this record is due.
                        self.keeps.touch(id, now);
                    }
                    let has_changed = match trace.phase {
                        Phase::Undecided => rules.merge(&mut trace.summary, summary),
                        _ if is_done => rules.merge(&mut trace.summary, summary),
                        _ => rules.merge_late(&mut trace.summary, summary),
                    };
                    if has_changed && trace.phase == Phase::Decided {
                        trace.phase = Phase::Changed;
                    }
                    continue;
                }
            }
            self.undecided += u64::from(!is_done);
        }
    }

    /// Forgets the traces whose records are all below `floor`. `lead`: the offset after the last record.
    pub fn expire_traces(&mut self, floor: u64, lead: u64, budget: &mut usize) {
        let soon = floor + lead.saturating_sub(floor) / u64::from(OVERSTAY_PARTS);
        self.traces.expire(budget, |trace| {
            if trace.offset < floor {
                // Only if its records could not be read.
                self.undecided -= u64::from(trace.phase == Phase::Undecided);
                Fate::Remove
            } else if trace.queued.wrapping_sub(floor as u32).cast_signed() >= 0
                || trace.offset <= soon
            {
                Fate::Stay
            } else {
                trace.queued = trace.offset as u32;
                Fate::Requeue
            }
        });
        if self.waiting.len() < self.waiting.capacity() / 4 {
            self.waiting.shrink_to(self.waiting.len() * 2);
        }
    }

    /// Memory of its summaries and of the queue.
    pub fn bytes(&self) -> u64 {
        self.traces.bytes() + (self.waiting.len() * size_of::<Waiting>()) as u64
    }

    /// Memory that can't be given up before records are due, the recent store's index included.
    pub fn undecided_bytes(&self) -> u64 {
        let records =
            self.waiting.len() as u64 * (size_of::<Waiting>() as u64 + INDEX_RECORD_BYTES);
        self.undecided * Table::<Trace>::ENTRY_BYTES
            + self.waiting_traces * INDEX_TRACE_BYTES
            + records
    }

    pub fn is_unused(&self, done: u64) -> bool {
        self.waiting.is_empty()
            && self.traces.is_empty()
            && self.keeps.is_empty()
            && self.border <= done
    }
}
