//! Anomaly detection for one tenant in one process.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use vivace_model::{TraceId, View};
use vivace_sampling::operations::Call;
use vivace_sort::ColdSort;

use crate::codec::{FormatError, Reader, Writer};
use crate::edges::Edges;
use crate::episode::{Episode, Kind};
use crate::memory::{Lease, Pool};
use crate::model::{Model, Sum};
use crate::recorder::{Known, Recorder};
use crate::report::Report;
use crate::tuning::Sensitivity;

const MAGIC: &[u8; 3] = b"VAB";

/// After a panic the statistics are still good enough.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What changes once an interval. Its lock is taken before the recorder's.
struct Learned {
    model: Model,
    /// This process's report, from `cut` to `evaluate`.
    own: Report,
    memory: Lease,
}

/// `selected` and observers take a lock that is never held for long. Everything else may wait for an evaluation, which takes
/// a few microseconds for each operation.
pub struct Detector {
    recorder: Mutex<Recorder>,
    sensitivity: Mutex<Sensitivity>,
    learned: Mutex<Learned>,
}

#[derive(Debug, Default)]
pub struct Evaluation {
    pub opened: Vec<Episode>,
    pub resolved: Vec<Episode>,
    /// Reports of other samplers that were left out.
    pub rejected: Vec<FormatError>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Status {
    pub operations: usize,
    /// Those whose warm-up is over.
    pub warm_operations: usize,
    /// Those that are abnormal now as they often are, and have no episode for that reason.
    pub chronic_operations: usize,
    /// In the order of [`Kind::ALL`].
    pub open_episodes: [usize; Kind::ALL.len()],
    /// Unix seconds. 0: never.
    pub evaluated: u64,
    /// The rest counts from the start of the process. Spans whose operation found no room.
    pub overflowed_spans: u64,
    pub episode_traces: u64,
    pub outlier_traces: u64,
}

impl Detector {
    pub(crate) fn new(pool: &Arc<Pool>) -> Self {
        Self {
            recorder: Mutex::new(Recorder::new(Lease::new(pool))),
            sensitivity: Mutex::default(),
            learned: Mutex::new(Learned {
                model: Model::default(),
                own: Report::default(),
                memory: Lease::new(pool),
            }),
        }
    }

    /// Unix seconds of the last batch. 0: there was none.
    pub fn last_observed(&self) -> u64 {
        lock(&self.recorder).now
    }

    /// Names the trace runs of a batch whose traces are selected.
    pub fn selected(&self, view: &View<'_>, mut each: impl FnMut(usize)) {
        let selection = &lock(&self.recorder).selection;
        if !selection.is_empty() {
            let ids = view.trace_ids().iter().enumerate();
            ids.filter(|(_, id)| selection.contains(TraceId(*id)))
                .for_each(|(run, _)| each(run));
        }
    }

    /// Ends an interval. The report is for the other samplers of the tenant.
    pub fn cut(&self, now: u64) -> Vec<u8> {
        let learned = &mut *lock(&self.learned);
        learned.own = lock(&self.recorder).cut(now);
        learned.own.episodes = learned.model.episodes.announced(now);
        learned.own.encode()
    }

    /// Tests the sum of the last cut and the reports of the other samplers. Each report must be given once.
    pub fn evaluate(&self, now: u64, others: &[&[u8]]) -> Evaluation {
        self.evaluate_from(&mut lock(&self.learned), now, others)
    }

    /// `cut` and `evaluate` for the only sampler of a tenant.
    pub fn evaluate_alone(&self, now: u64) -> Evaluation {
        let learned = &mut *lock(&self.learned);
        learned.own = lock(&self.recorder).cut(now);
        self.evaluate_from(learned, now, &[])
    }

    fn evaluate_from(
        &self,
        Learned { model, own, memory }: &mut Learned,
        now: u64,
        others: &[&[u8]],
    ) -> Evaluation {
        let (mut sum, mut rejected, own_calls) = (Sum::default(), Vec::new(), own.calls());
        let mut selected = sum.add(std::mem::take(own));
        for report in others {
            match Report::decode(report) {
                Ok(report) => {
                    model.merge(&report.episodes, now);
                    selected.extend(sum.add(report));
                }
                Err(error) => rejected.push(error),
            }
        }
        // All samplers list the same examples.
        selected.cold_sort_by_key(|one| one.traces.first().copied());
        selected
            .iter()
            .for_each(|one| model.episodes.count_traces(one));
        if !others.is_empty() {
            let recorder = lock(&self.recorder);
            sum.sightings
                .retain(|sighting| !recorder.is_known(sighting.key));
        }
        let share = ((own_calls + 1.0) / (sum.calls + 1.0)).max(0.01);
        let tuning = lock(&self.sensitivity).tuning();
        let outcome = model.evaluate(sum, &tuning, memory, now);

        let mut recorder = lock(&self.recorder);
        outcome
            .known
            .into_iter()
            .for_each(|key| recorder.learn(key));
        recorder.selection.share = share;
        recorder.follow(model);
        Evaluation {
            opened: outcome.opened,
            resolved: outcome.resolved,
            rejected,
        }
    }

    /// Open ones first, then those that have ended, each newest first.
    pub fn episodes(&self) -> Vec<Episode> {
        lock(&self.learned).model.episodes.list()
    }

    /// Ends an episode, and takes what it is about as normal. None: there is no such episode.
    pub fn close(&self, id: u64, now: u64) -> Option<Episode> {
        let model = &mut lock(&self.learned).model;
        let (episode, was_open) = model.episodes.close(id, now)?;
        if was_open {
            model.accept(&episode);
            lock(&self.recorder).selection.stop(episode.subject());
        }
        Some(episode)
    }

    /// Takes redacted traces out of the episodes. True: there were some.
    pub fn remove_examples(&self, is_removed: impl Fn(&TraceId) -> bool) -> bool {
        lock(&self.learned)
            .model
            .episodes
            .remove_examples(is_removed)
    }

    pub fn status(&self) -> Status {
        let model = &lock(&self.learned).model;
        let (overflowed_spans, [episode_traces, outlier_traces]) = {
            let recorder = lock(&self.recorder);
            (recorder.overflowed(), recorder.selection.counts)
        };
        let baselines = model.baselines.values();
        Status {
            operations: baselines.len(),
            warm_operations: baselines.clone().filter(|one| one.is_warm()).count(),
            chronic_operations: baselines.filter(|one| one.is_chronic()).count(),
            open_episodes: Kind::ALL
                .map(|kind| model.episodes.open().filter(|one| one.kind == kind).count()),
            evaluated: model.evaluated,
            overflowed_spans,
            episode_traces,
            outlier_traces,
        }
    }

    /// Baselines, what is known, and episodes. They are about the same on all samplers, so any of them can restore these bytes.
    pub fn save(&self) -> Vec<u8> {
        let mut out = Writer::new(MAGIC);
        lock(&self.learned).model.write(&mut out);
        let known = lock(&self.recorder).known.clone();
        known.write(&mut out);
        out.0
    }

    /// Replaces what was learned. After an error nothing has changed.
    pub fn restore(&self, bytes: &[u8]) -> Result<(), FormatError> {
        let input = &mut Reader::new(bytes, MAGIC)?;
        let (model, known) = (Model::read(input)?, Known::read(input)?);
        let learned = &mut *lock(&self.learned);
        learned.memory.set(model.bytes());
        learned.model = model;
        let mut recorder = lock(&self.recorder);
        recorder.restore(known);
        recorder.follow(&learned.model);
        Ok(())
    }
}

/// Feeds a tenant's detector with the batches of one partition.
pub struct Observer {
    detector: Arc<Detector>,
    edges: Edges,
}

impl Observer {
    pub(crate) fn new(detector: Arc<Detector>, sensitivity: Sensitivity) -> Self {
        *lock(&detector.sensitivity) = sensitivity;
        Self {
            detector,
            edges: Edges::default(),
        }
    }

    /// Takes in a batch that this process has not seen. `calls` has one for each row; `now` is Unix seconds.
    pub fn observe(&mut self, view: &View<'_>, calls: &[Call], now: u64) {
        self.edges.prepare(calls.len(), now);
        lock(&self.detector.recorder).observe(view, calls, &mut self.edges, now);
    }

    /// See [`Detector::selected`].
    pub fn selected(&self, view: &View<'_>, each: impl FnMut(usize)) {
        self.detector.selected(view, each);
    }

    /// Why a trace was selected.
    pub fn reason(&self, id: TraceId) -> Option<String> {
        lock(&self.detector.recorder).selection.reason(id)
    }

    /// Its own memory, without the detector's.
    pub fn bytes(&self) -> u64 {
        self.edges.bytes() as u64
    }
}
