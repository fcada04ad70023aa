//! One tenant on one partition: its rules, the summaries of its recent traces, and its records that wait.

use std::collections::VecDeque;
use std::time::Duration;

use vivace_model::SpanBatch;
use vivace_sampling::rates::Outline;
use vivace_sampling::{Annotate, Limiter, PolicySet, Randomness, Rules, Summary};

use crate::keeps::Keeps;
use crate::learning::{Learned, Learning, Scratch};
use crate::limits::{INDEX_RECORD_BYTES, INDEX_TRACE_BYTES, OVERSTAY_PARTS};
use crate::sampler::SamplerSettings;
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
    pub learned: Learned,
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

#[derive(Clone)]
pub(crate) struct Trace {
    pub summary: Summary,
    /// Only with `diversity` or `volumetric` policies.
    pub outline: Option<Box<Outline>>,
    /// Of its last record.
    pub offset: u64,
    /// The low bits of the offset by which it has its place in the queue.
    queued: u32,
    /// Unix seconds of the last vote, and the probability that it gave. 0: that was before this process started.
    pub voted: u32,
    pub probability: f32,
    pub phase: Phase,
    /// A vote has given it a probability above 0, or may have before this process started.
    pub has_had_chance: bool,
}

impl Trace {
    fn outline_bytes(&self) -> u64 {
        self.outline.as_deref().map_or(0, Outline::bytes)
    }
}

/// When a record is observed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pass {
    First,
    /// After a change of policies.
    Again,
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
    /// They expire like keeps. See `pins.rs`.
    pub pins: Keeps,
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
            pins: Keeps::new(seed),
            waiting: VecDeque::new(),
            waiting_traces: 0,
            border: 0,
        }
    }

    /// False: these are the policies that it has.
    pub fn set_policies(
        &mut self,
        name: &str,
        active: Option<ActiveSet<'_>>,
        settings: &SamplerSettings,
        learning: &Learning,
    ) -> bool {
        let fingerprint = active.map(|active| active.fingerprint);
        self.is_known = true;
        if std::mem::replace(&mut self.fingerprint, fingerprint) == fingerprint {
            if let Some((compiled, active)) = self.compiled.as_mut().zip(active) {
                compiled.version = active.version;
            }
            return false;
        }
        self.keeps.forget_charges();
        // The old policies hold on to the learned state until the new ones have taken it over.
        self.compiled = active.and_then(
            |ActiveSet {
                 set, version, now, ..
             }| {
                self.late_retention = set.late_retention;
                let rules = Rules::compile(set, now).inspect_err(|problems| {
                    tracing::error!(
                        tenant = name,
                        error = ?problems,
                        "failed to compile the sampling policies; keeping all spans of the tenant"
                    );
                });
                let (rules, recent) = (rules.ok()?, settings.recent.saturating_sub(set.wait));
                Some(Compiled {
                    limiter: Limiter::new(&rules, settings.share),
                    learned: Learned::new(learning, name, &rules, recent),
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
            (trace.phase, trace.outline) = (Phase::Outdated, None);
        }
        self.undecided = 0;
        true
    }

    /// When its oldest waiting record is due, or a trace that waits for late spans.
    pub fn next_due(&self) -> Option<u64> {
        let record = self.waiting.front().map(|record| self.due_at(record));
        record.into_iter().chain(self.settling_due()).min()
    }

    fn settling_due(&self) -> Option<u64> {
        let compiled = self.compiled.as_ref()?;
        u64::try_from((compiled.learned.overdue_at()? + compiled.wait).as_nanos()).ok()
    }

    /// If it needs a step only for traces that have waited: the time of a record that would just be due.
    pub fn settles_alone(&self, clock: u64) -> Option<u64> {
        let wait = self.compiled.as_ref()?.wait.as_nanos() as u64;
        let has_records = (self.waiting.front()).is_some_and(|record| self.due_at(record) <= clock);
        (self.settling_due()? <= clock && !has_records).then(|| clock - wait)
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
        (pass, is_done): (Pass, bool),
        floor: u64,
        now: u32,
        scratch: &mut Scratch,
    ) {
        let Some(Compiled { rules, learned, .. }) = &mut self.compiled else {
            return;
        };
        rules.observe(batch, &mut scratch.summaries);
        let learn_at = (pass == Pass::First && !is_done).then_some(now);
        learned.read(rules, batch, learn_at, scratch);
        let view = batch.view();
        let mut outline = |trace: &mut Trace, rows| {
            if learned.voter.is_some() {
                let before = trace.outline_bytes();
                let new = || {
                    Box::new(if is_done {
                        Outline::decided()
                    } else {
                        Outline::default()
                    })
                };
                let own = trace.outline.get_or_insert_with(new);
                scratch.reader.add(&view, rows, own);
                learned.outline_bytes = learned.outline_bytes + own.bytes() - before;
            }
        };
        let mut freed = 0;
        // Its keep may have been lost with the tail of the decision log. A new vote with the same coin finds it again.
        let phase = if is_done {
            Phase::Changed
        } else {
            Phase::Undecided
        };
        for ((id, rows), summary) in view.trace_runs().zip(&scratch.summaries) {
            let mut new = Trace {
                summary: *summary,
                outline: None,
                offset,
                queued: offset as u32,
                voted: 0,
                probability: 0.0,
                phase,
                has_had_chance: is_done,
            };
            match self.traces.get_mut(id) {
                None => {
                    outline(&mut new, rows);
                    self.traces.push(id, new);
                }
                Some(trace) if trace.offset < floor || trace.phase == Phase::Outdated => {
                    // Only if its records could not be read.
                    self.undecided -= u64::from(trace.phase == Phase::Undecided);
                    outline(&mut new, rows);
                    let old = std::mem::replace(trace, new);
                    freed += old.outline_bytes();
                    trace.queued = old.queued;
                    if is_done {
                        (trace.voted, trace.probability) = (old.voted, old.probability);
                        trace.has_had_chance = old.has_had_chance || old.voted == 0;
                    }
                }
                Some(trace) => {
                    trace.offset = trace.offset.max(offset);
                    outline(trace, rows);
                    if !self.pins.is_empty() {
                        self.pins.touch(id, now);
                    }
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
        learned.outline_bytes -= freed;
    }

    /// Forgets the traces whose records are all below `floor`. `lead`: the offset after the last record.
    pub fn expire_traces(&mut self, floor: u64, lead: u64, budget: &mut usize) {
        let soon = floor + lead.saturating_sub(floor) / u64::from(OVERSTAY_PARTS);
        self.traces.expire(budget, |trace| {
            if trace.offset < floor {
                // Only if its records could not be read.
                self.undecided -= u64::from(trace.phase == Phase::Undecided);
                if let Some((compiled, outline)) = self.compiled.as_mut().zip(trace.outline.take())
                {
                    compiled.learned.outline_bytes -= outline.bytes();
                }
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

    /// Memory of its summaries, of the queue, and its part of the learned state.
    pub fn bytes(&self) -> u64 {
        let learned = self.compiled.as_ref().map_or(0, |own| own.learned.bytes());
        learned
            + self.traces.bytes()
            + self.pins.bytes()
            + (self.waiting.len() * size_of::<Waiting>()) as u64
    }

    /// Memory that can't be given up before records are due, the recent store's index included.
    pub fn undecided_bytes(&self) -> u64 {
        let records =
            self.waiting.len() as u64 * (size_of::<Waiting>() as u64 + INDEX_RECORD_BYTES);
        let outlines = self.compiled.as_ref().map(|own| own.learned.outline_bytes);
        let mean_outline = outlines.unwrap_or(0) / self.traces.len().max(1) as u64;
        self.undecided * (Table::<Trace>::ENTRY_BYTES + mean_outline)
            + self.waiting_traces * INDEX_TRACE_BYTES
            + records
    }

    pub fn is_unused(&self, done: u64) -> bool {
        self.waiting.is_empty()
            && self.traces.is_empty()
            && self.keeps.is_empty()
            && self.pins.is_empty()
            && self.border <= done
    }
}
