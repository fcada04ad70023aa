//! Drives a sampler as `Session` and `KeptSpanSender` of `vivace-sampler-io` do, in memory and on a virtual clock.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;
use vivace_model::{Partitions, SpanBatch, StringId, TraceId};
use vivace_pause::block_on;
use vivace_sampler::limits::STEP_BYTES;
use vivace_sampler::{
    ActiveSet, AdaptiveRecord, Copier, DueRecords, Joiner, Learning, Pinning, RecentRecords,
    RowSelection, Rows, Sampled, Sampler, SamplerSettings, Step, TenantStep,
};
use vivace_sampling::{PolicySet, Threshold, TraceState};

use super::traffic::{Log, position};
use super::{MILLI, SECOND, START};

/// The pause of a sampler that has read all records.
const PAUSE: u64 = 100 * MILLI;
/// An idle sampler moves its clock this often.
const IDLE_CONFIRMATION: u64 = 5 * SECOND;
const INGEST_PARTITIONS: Partitions = Partitions::new(3);

/// The defaults of the configuration, with ample memory.
pub fn settings() -> SamplerSettings {
    SamplerSettings {
        recent: Duration::from_secs(300),
        recent_bytes: 0,
        memory_bytes: 1 << 30,
        share: 1.0,
        seed: 1,
    }
}

/// What the `tracestate` of a stored span says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stamp {
    Missing,
    /// Neither `th` nor weight 0.
    Plain,
    Weightless,
    Threshold(Threshold),
}

impl Stamp {
    pub fn th(text: &str) -> Self {
        Self::Threshold(Threshold::parse(text).unwrap())
    }

    pub fn is_stored(self) -> bool {
        self != Self::Missing
    }

    pub fn weight(self) -> f64 {
        match self {
            Self::Missing | Self::Weightless => 0.0,
            Self::Plain => 1.0,
            Self::Threshold(threshold) => threshold.weight(),
        }
    }

    fn parse(text: &str) -> Self {
        let state = TraceState::parse(text);
        match (state.threshold, state.weightless) {
            (None, false) => Self::Plain,
            (None, true) => Self::Weightless,
            (Some(threshold), false) => Self::Threshold(threshold),
            (Some(_), true) => panic!("{text} has two weights"),
        }
    }
}

/// Where the next step is cut short.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    BeforeLogging,
    /// After so many batches, or after all.
    Forwarding(usize),
}

/// A step that was written to the decision log.
pub struct Logged {
    pub step: Step,
    /// The sampler had observed the records below this offset.
    pub lead: u64,
    /// False: it was lost, and its records are decided again.
    pub counts: bool,
    /// False: its keeps were lost.
    pub is_indexed: bool,
}

pub struct Driver<'l> {
    log: &'l Log,
    settings: SamplerSettings,
    /// None: each start learns anew.
    learning: Option<Learning>,
    pub sampler: Sampler,
    /// Unix nanoseconds.
    wall: u64,
    /// By tenant, and for all others. Versions count up from 1 over all tenants.
    sets: BTreeMap<String, Option<PolicySet>>,
    default_set: PolicySet,
    version: u64,
    decisions: Vec<Bytes>,
    /// The latest time of a step up to each of `decisions`.
    marks: Vec<u64>,
    /// The copy of the last step in the bucket, after the decision log has lost it.
    backup: Option<Step>,
    pub history: Vec<Logged>,
    pub crash: Option<Crash>,
    copier: Copier,
    joiner: Joiner,
    /// Records that were read for joins.
    pub joined_records: Cell<usize>,
    /// The ingest log.
    pub forwarded: Vec<SpanBatch>,
    /// Bytes that are read between two calls of `expire`.
    pub read_bytes: u64,
    /// The highest `Sampler::bytes` so far.
    pub peak_bytes: u64,
}

/// With a count of the records that are read.
struct Recent<'r>(&'r Log, &'r Cell<usize>);

impl RecentRecords for Recent<'_> {
    fn offsets_of(&self, tenant: &str, id: TraceId) -> Vec<u64> {
        let is_own = |at: &u64| self.0.records[*at as usize].tenant == tenant;
        self.0.offsets_of(id).filter(is_own).collect()
    }

    async fn read(&self, offsets: &mut &[u64]) -> Vec<AdaptiveRecord> {
        let part = offsets.split_off(..offsets.len().min(50)).unwrap();
        self.1.update(|count| count + part.len());
        let read = |at: &u64| self.0.records[*at as usize].clone();
        part.iter().map(read).collect()
    }

    fn charge(&self, _: u64) {}

    fn pause(&self) -> vivace_pause::Pause {
        vivace_pause::never
    }
}

#[track_caller]
fn checked(document: &Value, version: u64) -> PolicySet {
    match PolicySet::from_value(document) {
        Ok(checked) => PolicySet {
            version,
            ..checked.set
        },
        Err(problems) => panic!("{document}: {problems:#?}"),
    }
}

impl<'l> Driver<'l> {
    #[track_caller]
    pub fn new(log: &'l Log, document: &Value) -> Self {
        Self::with(settings(), log, document)
    }

    #[track_caller]
    pub fn with(settings: SamplerSettings, log: &'l Log, document: &Value) -> Self {
        Self {
            log,
            settings,
            learning: None,
            sampler: Sampler::new(settings),
            wall: START,
            sets: BTreeMap::new(),
            default_set: checked(document, 1),
            version: 1,
            decisions: Vec::new(),
            marks: Vec::new(),
            backup: None,
            history: Vec::new(),
            crash: None,
            copier: Copier::default(),
            joiner: Joiner::default(),
            joined_records: Cell::new(0),
            forwarded: Vec::new(),
            read_bytes: STEP_BYTES / 8,
            peak_bytes: 0,
        }
    }

    /// Before it runs: makes it one of the samplers of a process.
    pub fn sharing(mut self, learning: &Learning) -> Self {
        self.sampler = Sampler::with_learning(self.settings, learning);
        self.learning = Some(learning.clone());
        self
    }

    /// Returns the version. None removes the tenant's policies.
    #[track_caller]
    pub fn change_policies(&mut self, tenant: &str, document: Option<&Value>) -> u64 {
        self.version += 1;
        let set = document.map(|document| checked(document, self.version));
        self.sets.insert(tenant.to_owned(), set);
        self.follow_policies();
        self.version
    }

    /// Follows the log as it grows, until a time in milliseconds.
    pub fn run_until(&mut self, millis: u64) -> &mut Self {
        let until = START + millis * MILLI;
        while self.wall < until {
            let next_record = self.log.times.get(self.sampler.lead() as usize).copied();
            let events = next_record
                .into_iter()
                .chain(self.sampler.next_step(self.wall));
            let next = events.min().unwrap_or(until);
            self.wall = next
                .clamp(self.wall + PAUSE, self.wall + IDLE_CONFIRMATION)
                .min(until);
            while self.turn() {}
        }
        self
    }

    /// Sleeps until a time in milliseconds, and then works off the backlog.
    pub fn wake_at(&mut self, millis: u64) -> &mut Self {
        self.wall = self.wall.max(START + millis * MILLI);
        while self.turn() {}
        self
    }

    /// Follows the log until all records are done.
    pub fn finish(&mut self) -> &mut Self {
        let last = self
            .log
            .times
            .last()
            .map_or(0, |time| (time - START) / MILLI);
        for seconds in 0..2000 {
            self.run_until(last + seconds * 1000);
            if self.sampler.done() == self.log.records.len() as u64 {
                return self;
            }
        }
        panic!("records from {} on are never decided", self.sampler.done());
    }

    /// By position among `spans` that were sent: the first copy that was forwarded.
    pub fn stamps(&self, spans: usize) -> Vec<Stamp> {
        let mut stamps = vec![Stamp::Missing; spans];
        self.add_stamps(&mut stamps);
        stamps
    }

    pub fn add_stamps(&self, stamps: &mut [Stamp]) {
        for batch in &self.forwarded {
            let view = batch.view();
            let mut parsed = vec![None; view.string_count()];
            for (row, id) in view.span_ids().iter().enumerate() {
                let stamp = &mut stamps[position(vivace_model::SpanId(id))];
                let state = view.trace_states().get(row);
                if *stamp == Stamp::Missing {
                    let parse = || Stamp::parse(view.string(StringId(state)));
                    *stamp = *parsed[state as usize].get_or_insert_with(parse);
                }
            }
        }
    }

    /// With all copies.
    pub fn forwarded_spans(&self) -> usize {
        self.forwarded
            .iter()
            .map(|batch| batch.view().span_count())
            .sum()
    }

    /// Starts a new process from the decision log.
    pub fn restart(&mut self) {
        let learning = self.learning.clone().unwrap_or_default();
        self.sampler = Sampler::with_learning(self.settings, &learning);
        let decode = |record: &Bytes| Step::decode(record).unwrap();
        let mut last = self.decisions.last().map(decode).unwrap_or_default();
        for record in &self.decisions[last.position.index_from as usize..] {
            self.sampler.restore(&decode(record));
        }
        if let Some(saved) = self
            .backup
            .clone()
            .filter(|saved| saved.number >= last.number)
        {
            last = saved;
        }
        self.sampler.resume(&last);
        let is_of_step = |record: &&AdaptiveRecord| {
            let has = |part: &TenantStep| {
                (part.from..part.to).contains(&record.offset) && part.tenant == record.tenant
            };
            last.parts.iter().any(has)
        };
        let records = &self.log.records[last.first_needed() as usize..last.end() as usize];
        self.forward(
            &last,
            &records
                .iter()
                .filter(is_of_step)
                .cloned()
                .collect::<Vec<_>>(),
        );
        self.follow_policies();
    }

    /// The decision log loses its last steps, and the process starts again. `has_backup`: the bucket has the very last one.
    pub fn lose_steps(&mut self, count: usize, has_backup: bool) {
        let left = self.decisions.len().saturating_sub(count);
        let lost = self.decisions.split_off(left);
        self.marks.truncate(left);
        let decode = |record: &Bytes| Step::decode(record).unwrap();
        if has_backup && let Some(last) = lost.last() {
            self.backup = Some(decode(last));
        }
        let logged = self
            .decisions
            .last()
            .map_or(0, |record| decode(record).number);
        let saved = self.backup.as_ref().map_or(0, |step| step.number);
        for one in self
            .history
            .iter_mut()
            .filter(|one| one.step.number > logged)
        {
            one.is_indexed = false;
            one.counts &= one.step.number <= saved;
        }
        self.restart();
    }

    /// One round of the session's loop. False: it would pause.
    fn turn(&mut self) -> bool {
        let has_more = self.observe();
        if !has_more {
            self.sampler.advance(self.wall);
        }
        self.peak_bytes = self.peak_bytes.max(self.sampler.bytes());
        assert!(
            (0..10_000).any(|_| !self.sampler.expire()),
            "expire does not end"
        );
        let is_due = self.is_due();
        if is_due {
            self.step(&self.sampler.due());
        }
        has_more || is_due
    }

    fn is_due(&self) -> bool {
        self.sampler
            .next_step(self.wall)
            .is_some_and(|at| at <= self.sampler.clock())
    }

    /// False: it has reached the end of the log.
    fn observe(&mut self) -> bool {
        let mut bytes = 0;
        while bytes < self.read_bytes {
            let lead = self.sampler.lead() as usize;
            let Some(&time) = self.log.times.get(lead).filter(|time| **time <= self.wall) else {
                return false;
            };
            self.sampler.advance(time);
            if self.is_due() {
                break;
            }
            let record = &self.log.records[lead];
            if !self.sampler.knows(&record.tenant) {
                self.set_policies(&record.tenant);
            }
            self.sampler.observe(record);
            bytes += record.batch.as_bytes().len() as u64;
        }
        true
    }

    fn follow_policies(&mut self) {
        for tenant in self.sampler.tenants() {
            self.set_policies(&tenant);
        }
    }

    fn set_policies(&mut self, tenant: &str) {
        let set = self
            .sets
            .get(tenant)
            .map_or(Some(&self.default_set), Option::as_ref);
        let active = set.map(|set| ActiveSet {
            set,
            version: set.version,
            fingerprint: set.version,
            now: self.wall / SECOND,
        });
        if self.sampler.set_policies(tenant, active) {
            let recent = self.sampler.floor() as usize..self.sampler.lead() as usize;
            for record in &self.log.records[recent] {
                if *record.tenant == *tenant {
                    self.sampler.observe_again(record);
                    self.peak_bytes = self.peak_bytes.max(self.sampler.bytes());
                    assert!(
                        (0..10_000).any(|_| !self.sampler.shed_memory()),
                        "shed_memory does not end"
                    );
                }
            }
        }
    }

    fn step(&mut self, due: &DueRecords) {
        let read = |offset: &u64| self.log.records[*offset as usize].clone();
        let records: Vec<AdaptiveRecord> = due.offsets.iter().map(read).collect();
        if let Some(mut unresolved) = self.sampler.unresolved(&records) {
            let recent = Recent(self.log, &self.joined_records);
            block_on(self.joiner.run(&mut unresolved, &records, &recent));
            self.sampler.resolve(unresolved);
        }
        let step = self.sampler.decide(due, &records);
        self.carry_out(step, &records);
    }

    /// After a crash in its step the result is that which the client would have got.
    pub fn pin(&mut self, tenant: &str, id: TraceId) -> Pinning {
        let (step, results) = self.sampler.pin(&[(tenant, id)]);
        if let Some(step) = step {
            self.carry_out(step, &[]);
        }
        results[0]
    }

    fn carry_out(&mut self, mut step: Step, records: &[AdaptiveRecord]) {
        if self
            .crash
            .take_if(|crash| *crash == Crash::BeforeLogging)
            .is_some()
        {
            return self.restart();
        }
        let since = self.sampler.index_since();
        step.position.index_from = self.marks.partition_point(|time| *time < since) as u64;
        self.marks
            .push(step.time.max(self.marks.last().copied().unwrap_or(0)));
        self.decisions.push(step.encode());
        let before = self.forwarded.len();
        self.forward(&step, records);
        self.history.push(Logged {
            step,
            lead: self.sampler.lead(),
            counts: true,
            is_indexed: true,
        });
        if let Some(Crash::Forwarding(batches)) = self.crash.take() {
            self.forwarded.truncate(before + batches);
            self.restart();
        }
    }

    fn forward(&mut self, step: &Step, records: &[AdaptiveRecord]) {
        let mut of_tenants: BTreeMap<&str, Vec<&SpanBatch>> = BTreeMap::new();
        for record in records {
            of_tenants
                .entry(&record.tenant)
                .or_default()
                .push(&record.batch);
        }
        for part in &step.parts {
            let batches = of_tenants.remove(part.tenant.as_str()).unwrap_or_default();
            self.copy(part, Rows::Due, batches);
        }
        let log = self.log;
        for part in &step.parts {
            let traces = part.sampled.iter().flat_map(Sampled::brought_back);
            let offsets = traces.flat_map(|id| log.offsets_of(id));
            let offsets: BTreeSet<u64> = offsets
                .filter(|at| (step.floor..part.from).contains(at))
                .collect();
            let records = offsets.into_iter().map(|at| &log.records[at as usize]);
            let own = records.filter(|record| record.tenant == part.tenant);
            self.copy(
                part,
                Rows::Earlier,
                own.map(|record| &record.batch).collect(),
            );
        }
    }

    fn copy(&mut self, part: &TenantStep, rows: Rows, batches: Vec<&SpanBatch>) {
        if batches.is_empty() {
            return;
        }
        let mut selection =
            RowSelection::new(part, rows, batches.into_iter(), &INGEST_PARTITIONS, |_| {
                false
            });
        while let Some(batch) = selection.next(&mut self.copier).unwrap() {
            let view = batch.view();
            let partition = |id| INGEST_PARTITIONS.of_trace(&part.tenant, id);
            let first = partition(view.trace_id(0));
            assert!(view.trace_runs().all(|(id, _)| partition(id) == first));
            self.forwarded.push(batch);
        }
    }
}
