//! What the policies `anomaly`, `diversity` and `volumetric` learn from traffic, and one tenant's use of it on one partition.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use vivace_anomaly::{Detectors, Observer};
use vivace_model::{SpanBatch, TraceId};
use vivace_sampling::rates::{Rates, Reader, Round, Voter};
use vivace_sampling::{Rules, Sensitivity, Summary};

use crate::limits::{DETECTOR_BYTES, MAX_SETTLE, SETTLE_GRACE};

/// The learned state of all tenants. The samplers of a process share one, so that quotas and baselines cover all its partitions.
#[derive(Clone)]
pub struct Learning {
    detectors: Arc<Detectors>,
    rates: Arc<Rates>,
}

impl Default for Learning {
    fn default() -> Self {
        Self::new(Arc::new(Detectors::new(DETECTOR_BYTES)))
    }
}

impl Learning {
    pub fn new(detectors: Arc<Detectors>) -> Self {
        Self {
            detectors,
            rates: Arc::default(),
        }
    }

    pub fn detectors(&self) -> &Arc<Detectors> {
        &self.detectors
    }
}

/// Scratch space for one record.
#[derive(Default)]
pub(crate) struct Scratch {
    pub summaries: Vec<Summary>,
    pub reader: Reader,
}

/// The learned policies of one set on one partition.
pub(crate) struct Learned {
    pub anomalies: Option<Observer>,
    pub voter: Option<Voter>,
    /// Memory of the outlines of the tenant's traces.
    pub outline_bytes: u64,
    /// Seconds that a trace may wait for late spans before `diversity` votes on it.
    settle: u64,
    /// Those traces, each with the end of its wait in Unix seconds on the clock of the due records.
    settling: VecDeque<(u64, TraceId)>,
}

impl Learned {
    /// `recent`: how long a trace can be brought back after its first decision.
    pub fn new(learning: &Learning, tenant: &str, rules: &Rules, recent: Duration) -> Self {
        let observer = |sensitivity| {
            let sensitivity = match sensitivity {
                Sensitivity::Low => vivace_anomaly::Sensitivity::Low,
                Sensitivity::Medium => vivace_anomaly::Sensitivity::Medium,
                Sensitivity::High => vivace_anomaly::Sensitivity::High,
            };
            learning.detectors.observer(tenant, sensitivity)
        };
        let rates = (!rules.learned().is_empty()).then(|| learning.rates.tenant(tenant));
        // A late span can begin the wait of a trace that is almost this old.
        let settle = recent.saturating_sub(2 * SETTLE_GRACE) / 2;
        Self {
            anomalies: rules.anomaly_sensitivity().map(observer),
            voter: rates.and_then(|rates| Voter::new(rules, rates)),
            outline_bytes: 0,
            settle: settle.min(MAX_SETTLE).as_secs(),
            settling: VecDeque::new(),
        }
    }

    /// After `Rules::observe` has filled the summaries. `learn_at`: Unix seconds, unless the record was observed before.
    pub fn read(
        &mut self,
        rules: &Rules,
        batch: &SpanBatch,
        learn_at: Option<u32>,
        Scratch { summaries, reader }: &mut Scratch,
    ) {
        let view = batch.view();
        let learner = self.anomalies.as_mut().zip(learn_at);
        if self.voter.is_some() || learner.is_some() {
            reader.read(&view, self.voter.as_ref());
        }
        if let Some((observer, now)) = learner {
            observer.observe(&view, reader.calls(), now.into());
        }
        if let Some(observer) = &self.anomalies {
            observer.selected(&view, |run| rules.mark_anomalous(&mut summaries[run]));
        }
    }

    /// `arrived`: Unix nanoseconds of the last due record.
    pub fn round(&self, arrived: u64) -> Round {
        Round {
            elapsed: Duration::ZERO,
            now: Duration::from_nanos(arrived).as_secs(),
            settle: self.settle,
        }
    }

    pub fn begin_wait(&mut self, round: Round, id: TraceId) {
        self.settling.push_back((round.now + self.settle, id));
    }

    /// The next trace whose wait is over.
    pub fn pop_settled(&mut self, round: Round) -> Option<TraceId> {
        let settled = self.settling.pop_front_if(|(end, _)| *end <= round.now);
        if self.settling.len() < self.settling.capacity() / 4 {
            self.settling.shrink_to(self.settling.len() * 2);
        }
        settled.map(|(_, id)| id)
    }

    /// When a trace has waited so long that it needs a step even without due records; as the time of a record.
    pub fn overdue_at(&self) -> Option<Duration> {
        let first = self.settling.front();
        first.map(|(end, _)| Duration::from_secs(*end) + SETTLE_GRACE)
    }

    pub fn bytes(&self) -> u64 {
        self.anomalies.as_ref().map_or(0, Observer::bytes)
            + self.voter.as_ref().map_or(0, Voter::bytes)
            + self.outline_bytes
            + (self.settling.len() * size_of::<(u64, TraceId)>()) as u64
    }
}
