//! The work for each span: counts it, and selects its trace if it is an outlier, new, or what an episode is about.

use std::sync::Arc;

use foldhash::HashMap;
use vivace_model::{TraceId, View};
use vivace_sampling::operations::{Call, mix, service_key, text_of};
use vivace_sort::ColdSort;

use crate::codec::{Parsed, Reader, Writer};
use crate::edges::Edges;
use crate::episode::{Kind, describe};
use crate::histogram::bucket;
use crate::limits::{CALLS_PER_TRACE, INTERVAL, MAX_EVENTS, MAX_KNOWN, MAX_SIGHTINGS, RETENTION};
use crate::memory::Lease;
use crate::model::Model;
use crate::operations::{InTrace, Table, Tracked};
use crate::report::{Report, Sighting};
use crate::sample::slot;
use crate::selection::Selection;

/// An entry of `known`, in a table that has just doubled.
const KNOWN_BYTES: usize = 40;

/// What a span may be the first of.
#[derive(Clone, Copy)]
enum Item<'a> {
    Operation,
    /// With the slot of the caller.
    Edge(u32),
    Exception(&'a str),
}

/// The operations, edges and exception types that are not new, with the minute of their last use.
#[derive(Clone, Default)]
pub(crate) struct Known(HashMap<u64, u32>);

impl Known {
    pub fn write(&self, out: &mut Writer) {
        let mut all: Vec<_> = self.0.iter().take(MAX_KNOWN).collect();
        all.sort_unstable();
        out.list(all.into_iter(), |out, (key, minute)| {
            out.key(*key);
            out.number(*minute);
        });
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        input
            .list(MAX_KNOWN, |input| Ok((input.key()?, input.number()?)))
            .map(Self)
    }
}

pub(crate) struct Recorder {
    table: Table,
    pub selection: Selection,
    pub known: Known,
    /// Of this interval, each with the last traces that had it.
    sightings: HashMap<u64, (Sighting, [u64; 4])>,
    /// The keys of edges and exception types that have an episode.
    watched: HashMap<u64, Kind>,
    /// False during warm-up: nothing is new.
    finds_novelty: bool,
    /// Unix seconds of the last batch.
    pub now: u64,
    memory: Lease,
}

impl Recorder {
    pub fn new(memory: Lease) -> Self {
        Self {
            table: Table::default(),
            selection: Selection::new(),
            known: Known::default(),
            sightings: HashMap::default(),
            watched: HashMap::default(),
            finds_novelty: false,
            now: 0,
            memory,
        }
    }

    pub fn overflowed(&self) -> u64 {
        self.table.overflowed
    }

    pub fn is_known(&self, key: u64) -> bool {
        self.known.0.contains_key(&key)
    }

    pub fn observe(&mut self, view: &View<'_>, calls: &[Call], edges: &mut Edges, now: u64) {
        self.now = self.now.max(now);
        self.selection
            .earn(calls.iter().filter(|call| call.is_root).count(), now);
        let (starts, events) = (view.start_unix_nanos(), view.event_starts());
        let (ids, parents) = (view.span_ids(), view.parent_span_ids());
        for (id, rows) in view.trace_runs() {
            let trace = fingerprint(id);
            for (row, call) in rows.clone().zip(calls.get(rows).unwrap_or_default()) {
                let Some(at) = self.table.slot(call, view, row, &mut self.memory) else {
                    continue;
                };
                let Some(tracked) = self.table.get(at) else {
                    continue;
                };
                let is_counted = count(tracked, call, trace, starts.get(row));
                if tracked.is_watched || call.duration_nanos >= tracked.thresholds.outlier_nanos {
                    select(tracked, call, id, &mut self.selection);
                }
                if tracked.is_overflow {
                    continue;
                }
                if !tracked.is_known {
                    self.sight(at, Item::Operation, id);
                }
                if events.get(row) != events.get(row + 1)
                    && let Some(name) = exception_type(view, row)
                {
                    self.sight(at, Item::Exception(name), id);
                }
                if is_counted {
                    let link = (ids.get(row), parents.get(row));
                    edges.add(trace, link, at, |caller, callee| {
                        self.sight(callee, Item::Edge(caller), id)
                    });
                }
            }
        }
    }

    #[inline]
    fn sight(&mut self, at: u32, item: Item<'_>, id: TraceId) {
        let Some(own) = self.table.get(at).map(|tracked| tracked.key) else {
            return;
        };
        let key = match item {
            Item::Operation => own,
            Item::Edge(caller) => match self.table.get(caller) {
                Some(caller) => mix(caller.key, own),
                None => return,
            },
            Item::Exception(name) => mix(own, service_key(name)),
        };
        if !self.watched.is_empty()
            && let Some(kind) = self.watched.get(&key)
        {
            self.selection.offer(kind.subject(key), id);
        }
        let minute = (self.now / INTERVAL) as u32;
        let Some(used) = self.known.0.get_mut(&key) else {
            return self.sight_unknown(key, at, item, id);
        };
        *used = minute;
        match item {
            Item::Operation => self
                .table
                .get(at)
                .into_iter()
                .for_each(|tracked| tracked.is_known = true),
            Item::Exception(name) => {
                _ = self
                    .known
                    .0
                    .entry(service_key(name))
                    .and_modify(|used| *used = minute)
            }
            Item::Edge(_) => {}
        }
    }

    #[cold]
    fn sight_unknown(&mut self, key: u64, at: u32, item: Item<'_>, id: TraceId) {
        let trace = fingerprint(id);
        if let Some((sighting, recent)) = self.sightings.get_mut(&key) {
            if !recent.contains(&trace) {
                recent[sighting.traces as usize % recent.len()] = trace;
                sighting.traces = sighting.traces.saturating_add(1);
            }
            return;
        }
        let mut new_type = 0;
        if let Item::Exception(name) = item
            && !self.is_known(service_key(name))
        {
            new_type = service_key(name);
            self.learn(new_type);
        }
        if !self.finds_novelty || self.sightings.len() >= MAX_SIGHTINGS {
            return self.learn(key);
        }
        let (kind, other, detail) = match item {
            Item::Operation => (Kind::NewOperation, 0, String::new()),
            Item::Edge(caller) => match self.table.get(caller) {
                Some(caller) => (Kind::NewEdge, caller.key, describe(&caller.operation)),
                None => return,
            },
            Item::Exception(name) => (Kind::NewException, new_type, name.to_owned()),
        };
        let Some(tracked) = self.table.get(at) else {
            return;
        };
        let (operation, parts) = (Arc::clone(&tracked.operation), [tracked.key, other]);
        self.selection.offer_single(Some(kind), &operation, id);
        let sighting = Sighting {
            kind,
            key,
            operation,
            detail,
            parts,
            traces: 1,
        };
        self.sightings.insert(key, (sighting, [trace, 0, 0, 0]));
    }

    pub fn learn(&mut self, key: u64) {
        if self.is_known(key) {
            return;
        }
        if self.known.0.len() < MAX_KNOWN && self.memory.try_grow(KNOWN_BYTES) {
            self.known.0.insert(key, (self.now / INTERVAL) as u32);
        }
    }

    /// Ends an interval.
    pub fn cut(&mut self, now: u64) -> Report {
        let is_excessive = self.memory.is_excessive();
        let mut sightings: Vec<Sighting> = std::mem::take(&mut self.sightings)
            .into_values()
            .map(|one| one.0)
            .collect();
        sightings.cold_sort_by_key(|sighting| sighting.key);
        let report = Report {
            samples: self.table.cut(is_excessive),
            sightings,
            selected: self.selection.cut(),
            episodes: Vec::new(),
        };

        let minute = (now / INTERVAL) as u32;
        for (key, ..) in &report.samples {
            self.known.0.entry(*key).and_modify(|used| *used = minute);
        }
        let mut since = minute.saturating_sub((RETENTION / INTERVAL) as u32);
        let is_full = self.known.0.len() > MAX_KNOWN / 8 * 7
            || is_excessive && self.known.0.len() * KNOWN_BYTES > self.table.bytes();
        if is_full {
            let mut minutes: Vec<u32> = self.known.0.values().copied().collect();
            let quarter = minutes.len() / 4;
            // What is forgotten seems new when it comes again, so nothing of the last hour is.
            since = since.max(
                minutes
                    .select_nth_unstable(quarter)
                    .1
                    .saturating_add(1)
                    .min(minute.saturating_sub(60)),
            );
        }
        if is_full || minute.is_multiple_of(60) {
            self.known.0.retain(|_, used| *used >= since);
            self.known.0.shrink_to_fit();
        }
        self.account();
        report
    }

    fn account(&mut self) {
        self.memory
            .set(self.table.bytes() + self.selection.bytes() + self.known.0.len() * KNOWN_BYTES);
    }

    /// Adds what an earlier process knew.
    pub fn restore(&mut self, mut known: Known) {
        let room = MAX_KNOWN - known.0.len();
        known.0.extend(self.known.0.drain().take(room));
        self.known = known;
        self.account();
    }

    /// Takes the thresholds and episodes of the model for the next interval.
    pub fn follow(&mut self, model: &Model) {
        // While there is no room for what is known, it would seem new again and again.
        self.finds_novelty = model.novelty.is_warm()
            && self.known.0.len() < MAX_KNOWN
            && self.memory.try_grow(KNOWN_BYTES);
        for (key, baseline) in &model.baselines {
            let tracked = match baseline.is_warm() && baseline.last_seen == model.evaluated {
                true => self
                    .table
                    .ensure(*key, &baseline.operation, &mut self.memory),
                false => self.table.find(*key),
            };
            tracked
                .into_iter()
                .for_each(|tracked| tracked.thresholds = baseline.thresholds);
        }
        self.selection.set_watches(
            model
                .episodes
                .watches(self.selection.share, model.evaluated),
        );
        for tracked in self.table.all() {
            (tracked.is_watched, tracked.watched_nanos) = (false, u64::MAX);
        }
        self.watched.clear();
        for watch in self.selection.watches() {
            if matches!(watch.kind, Kind::NewEdge | Kind::NewException) {
                self.watched.insert(watch.key, watch.kind);
            } else if let Some(tracked) =
                self.table
                    .ensure(watch.key, &watch.operation, &mut self.memory)
            {
                tracked.is_watched = true;
                if watch.kind == Kind::Latency {
                    tracked.watched_nanos = watch.min_duration_nanos;
                }
            }
        }
    }
}

#[inline]
fn fingerprint(id: TraceId) -> u64 {
    let id = u128::from_le_bytes(id.0);
    mix((id >> 64) as u64, id as u64)
}

/// False: its trace has too many calls of the operation.
#[inline]
fn count(tracked: &mut Tracked, call: &Call, trace: u64, start_unix_nanos: u64) -> bool {
    let Tracked {
        in_trace,
        tally,
        thresholds,
        durations,
        ..
    } = tracked;
    if in_trace.trace != trace {
        *in_trace = InTrace {
            trace,
            ..InTrace::default()
        };
    }
    if in_trace.calls >= CALLS_PER_TRACE {
        return false;
    }
    in_trace.calls += 1;
    let (bucket, slot) = (bucket(call.duration_nanos), slot(start_unix_nanos));
    durations[bucket] = durations[bucket].saturating_add(1);
    tally.calls.count(slot, 0);
    tally.high.slots[slot] =
        tally.high.slots[slot].saturating_add((bucket >= thresholds.high.into()).into());
    if bucket >= thresholds.slow.into() {
        tally.slow.count(slot, in_trace.slow);
        in_trace.slow += 1;
    }
    if call.is_error {
        tally.errors.count(slot, in_trace.errors);
        in_trace.errors += 1;
    }
    true
}

fn select(tracked: &mut Tracked, call: &Call, id: TraceId, selection: &mut Selection) {
    if tracked.is_watched {
        if call.duration_nanos >= tracked.watched_nanos {
            selection.offer(Kind::Latency.subject(tracked.key), id);
        }
        if call.is_error {
            selection.offer(Kind::ErrorRate.subject(tracked.key), id);
        }
        selection.offer(Kind::NewOperation.subject(tracked.key), id);
    }
    let outlier = &mut tracked.thresholds.outlier_nanos;
    if call.duration_nanos >= *outlier && selection.offer_single(None, &tracked.operation, id) {
        // The next one in this interval must be worse.
        *outlier = call.duration_nanos.saturating_mul(2);
    }
}

fn exception_type<'a>(view: &'a View<'a>, row: usize) -> Option<&'a str> {
    let mut events = view.span(row).events().take(MAX_EVENTS);
    let exception = events.find(|event| event.name() == "exception")?;
    text_of(exception.attributes(), "exception.type")
}
