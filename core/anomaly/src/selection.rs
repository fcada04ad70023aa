//! Which traces anomaly detection keeps. A trace is selected by what it contains and by what came before it, never by its
//! randomness, so its probability is 1 and weights stay unbiased.

use std::collections::VecDeque;
use std::sync::Arc;

use foldhash::HashMap;
use vivace_model::TraceId;
use vivace_sampling::operations::Operation;

use crate::episode::{Episode, Kind, describe};
use crate::limits::{MAX_SELECTED, SELECTED_RETENTION};
use crate::report::Selected;
use crate::tuning::{EPISODE_BUDGET, OUTLIER_BUDGET};

/// Traces that a budget saves up, and that it may owe.
const BURST: f64 = 200.0;

/// The temporary policy of an open or suspected episode, for one interval.
pub(crate) struct Watch {
    pub kind: Kind,
    pub key: u64,
    pub min_duration_nanos: u64,
    /// 0: it is only suspected.
    episode: u64,
    pub operation: Arc<Operation>,
    allowance: u32,
    /// It may overdraw the budget.
    is_guaranteed: bool,
    /// A trace with more matching spans is not counted again.
    earlier: Vec<TraceId>,
}

impl Watch {
    pub fn new(episode: &Episode, allowance: u32, is_guaranteed: bool) -> Self {
        Self {
            kind: episode.kind,
            key: episode.key,
            min_duration_nanos: episode.min_duration_nanos,
            episode: episode.id,
            operation: Arc::clone(&episode.operation),
            allowance,
            is_guaranteed,
            earlier: episode.examples.clone(),
        }
    }
}

struct Reason {
    /// None: an outlier.
    kind: Option<Kind>,
    episode: u64,
    operation: Arc<Operation>,
}

struct Budget {
    tokens: f64,
    per_trace: f64,
    per_second: f64,
}

impl Budget {
    fn new((per_trace, per_hour): (f64, f64)) -> Self {
        Self {
            tokens: per_hour,
            per_trace,
            per_second: per_hour / 3600.0,
        }
    }

    fn earn(&mut self, traces: f64, seconds: f64) {
        self.tokens =
            (self.tokens + traces * self.per_trace + seconds * self.per_second).min(BURST);
    }

    fn take(&mut self, may_overdraw: bool) -> bool {
        let is_granted = may_overdraw || self.tokens >= 1.0;
        self.tokens = (self.tokens - f64::from(is_granted)).max(-BURST);
        is_granted
    }
}

pub(crate) struct Selection {
    /// By subject.
    watches: HashMap<u64, Watch>,
    /// By subject, since the last report.
    taken: HashMap<u64, Vec<TraceId>>,
    selected: HashMap<TraceId, Reason>,
    /// With Unix seconds, oldest first.
    order: VecDeque<(u64, TraceId)>,
    episodes: Budget,
    outliers: Budget,
    now: u64,
    /// This process's part of the tenant's traffic.
    pub share: f64,
    /// Traces that were selected for episodes and as outliers.
    pub counts: [u64; 2],
}

impl Selection {
    pub fn new() -> Self {
        Self {
            watches: HashMap::default(),
            taken: HashMap::default(),
            selected: HashMap::default(),
            order: VecDeque::new(),
            episodes: Budget::new(EPISODE_BUDGET),
            outliers: Budget::new(OUTLIER_BUDGET),
            now: 0,
            share: 1.0,
            counts: [0; 2],
        }
    }

    pub fn bytes(&self) -> usize {
        self.selected.capacity() * 48 + self.order.capacity() * 24 + self.watches.len() * 1000
    }

    pub fn earn(&mut self, traces: usize, now: u64) {
        let seconds = if self.now == 0 {
            0
        } else {
            now.saturating_sub(self.now)
        };
        self.now = self.now.max(now);
        for budget in [&mut self.episodes, &mut self.outliers] {
            budget.earn(traces as f64, seconds as f64 * self.share);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.selected.is_empty()
    }

    pub fn contains(&self, id: TraceId) -> bool {
        self.selected.contains_key(&id)
    }

    pub fn watches(&self) -> impl Iterator<Item = &Watch> {
        self.watches.values()
    }

    pub fn set_watches(&mut self, watches: impl Iterator<Item = Watch>) {
        self.watches = watches
            .map(|watch| (watch.kind.subject(watch.key), watch))
            .collect();
    }

    pub fn stop(&mut self, subject: u64) {
        self.watches.remove(&subject);
    }

    /// A span of this trace is what an episode is about.
    pub fn offer(&mut self, subject: u64, id: TraceId) {
        let Some(watch) = self
            .watches
            .get_mut(&subject)
            .filter(|watch| watch.allowance > 0)
        else {
            return;
        };
        let is_selected = self.selected.contains_key(&id);
        if watch.earlier.contains(&id) || !is_selected && !self.episodes.take(watch.is_guaranteed) {
            return;
        }
        watch.allowance -= 1;
        watch.earlier.push(id);
        self.taken.entry(subject).or_default().push(id);
        if !is_selected {
            let reason = Reason {
                kind: Some(watch.kind),
                episode: watch.episode,
                operation: Arc::clone(&watch.operation),
            };
            self.counts[0] += 1;
            self.insert(id, reason);
        }
    }

    /// An outlier (None), or the first sight of something. False: the budget is spent.
    pub fn offer_single(
        &mut self,
        kind: Option<Kind>,
        operation: &Arc<Operation>,
        id: TraceId,
    ) -> bool {
        // A flood of new names must leave something for outliers.
        let is_affordable = kind.is_none() || self.outliers.tokens >= 10.0;
        if is_affordable && !self.contains(id) && self.outliers.take(false) {
            self.counts[1] += 1;
            self.insert(
                id,
                Reason {
                    kind,
                    episode: 0,
                    operation: Arc::clone(operation),
                },
            );
        }
        self.contains(id)
    }

    fn insert(&mut self, id: TraceId, reason: Reason) {
        if self.order.len() >= MAX_SELECTED
            && let Some((_, oldest)) = self.order.pop_front()
        {
            self.selected.remove(&oldest);
        }
        self.selected.insert(id, reason);
        self.order.push_back((self.now, id));
    }

    /// Ends an interval.
    pub fn cut(&mut self) -> Vec<Selected> {
        while let Some((_, id)) = self
            .order
            .pop_front_if(|(time, _)| *time + SELECTED_RETENTION < self.now)
        {
            self.selected.remove(&id);
        }
        self.selected.shrink_to(2 * self.order.len());
        self.order.shrink_to(2 * self.selected.len());
        let taken = std::mem::take(&mut self.taken).into_iter();
        taken
            .map(|(subject, traces)| Selected { subject, traces })
            .collect()
    }

    pub fn reason(&self, id: TraceId) -> Option<String> {
        let Reason {
            kind,
            episode,
            operation,
        } = self.selected.get(&id)?;
        let operation = describe(operation);
        Some(match (kind, episode) {
            (None, _) => format!("latency outlier of {operation}"),
            (Some(kind), 0) => format!("suspected {} anomaly of {operation}", kind.name()),
            (Some(kind), _) => format!("{} episode {episode:016x} of {operation}", kind.name()),
        })
    }
}
