//! Measures the bias of weighted counts without most of the sampling noise, with a control variate.
//!
//! A second set of samplers gets the same stream with the highest randomness on every trace, so it forwards every span with its
//! threshold. These thresholds cannot depend on the real randomness. Applying it to them gives counts whose expected value is
//! exactly the truth, and whose noise is nearly that of the real run.

use foldhash::HashMap;
use vivace_model::{SpanId, StringId};
use vivace_sampling::{TraceState, hashed_randomness};

use crate::Result;
use crate::cluster::Cluster;
use crate::kept::Entry;
use crate::workload::{HOUR, Label, Log, MINUTE, Span, Truth, Workload};

const HIGHEST_RANDOMNESS: &str = "ot=rv:ffffffffffffff";

/// The mean relative error of weighted counts by service and hour.
#[derive(Clone, Copy, Debug)]
pub struct Bias {
    pub mean: f64,
    pub standard_error: f64,
}

pub struct Control<'w> {
    workload: &'w Workload,
    log: Log<'w>,
    cluster: Cluster,
    /// Those whose real randomness passes their threshold.
    entries: Vec<Entry>,
    /// By hour and service: the entry spans that have a threshold.
    weighted: HashMap<(usize, usize), u32>,
}

impl<'w> Control<'w> {
    /// The cluster's set must have `randomness: hash`.
    pub fn new(workload: &'w Workload, cluster: Cluster) -> Self {
        Self {
            workload,
            log: Log::new(workload, HIGHEST_RANDOMNESS),
            cluster,
            entries: Vec::new(),
            weighted: HashMap::default(),
        }
    }

    /// Takes the spans that arrive at a second since the start.
    pub fn append(&mut self, second: u32, spans: &[Span], truth: &Truth) -> Result<()> {
        self.log.append(second, spans)?;
        if !second.is_multiple_of(MINUTE) {
            return Ok(());
        }
        for second in second - MINUTE + 1..=second {
            self.cluster.turn(second, &self.log.partitions)?;
        }
        self.cluster.steps.clear();
        let measured = self.workload.options.measured();
        for batch in std::mem::take(&mut self.cluster.forwarded) {
            let view = batch.view();
            for (row, id) in view.span_ids().iter().enumerate() {
                let label = Label::of(SpanId(id));
                let started = truth.traces[label.trace as usize].second;
                if !label.is_entry || !measured.contains(&started) {
                    continue;
                }
                let state = TraceState::parse(view.string(StringId(view.trace_states().get(row))));
                let Some(threshold) = state.threshold else {
                    continue;
                };
                let weight = threshold.weight() as f32;
                let entry = (label.trace, label.operation as u16, weight);
                let cell = self.cell(entry, truth);
                *self.weighted.entry(cell).or_default() += 1;
                if threshold.keeps(hashed_randomness(view.trace_id(row))) {
                    self.entries.push(entry);
                }
            }
        }
        Ok(())
    }

    fn cell(&self, (trace, operation, _): Entry, truth: &Truth) -> (usize, usize) {
        (
            (truth.traces[trace as usize].second / HOUR) as usize,
            self.workload.topology.operations[usize::from(operation)].service,
        )
    }

    /// `kept`: the entry spans of the real run.
    pub fn bias(&self, kept: &[Entry], truth: &Truth) -> Bias {
        let mut differences: HashMap<u32, f64> = HashMap::default();
        for (entries, sign) in [(kept, 1.0), (&self.entries[..], -1.0)] {
            for &entry @ (trace, _, weight) in entries {
                let (hour, service) = self.cell(entry, truth);
                *differences.entry(trace).or_default() +=
                    sign * f64::from(weight) / f64::from(truth.counts[hour][service]);
            }
        }
        // A span that has no chance, or counts twice, does so in both runs: that is bias which the differences don't show.
        let (mut cells, mut shared) = (0.0, 0.0);
        let hours = truth.counts.iter().enumerate();
        for (hour, counts) in hours.skip(self.workload.options.warm_up as usize) {
            for (service, &count) in counts.iter().enumerate().filter(|one| *one.1 > 0) {
                let weighted = self.weighted.get(&(hour, service)).copied().unwrap_or(0);
                shared += f64::from(weighted) / f64::from(count) - 1.0;
                cells += 1.0;
            }
        }
        let variance: f64 = differences.values().map(|one| one * one).sum();
        Bias {
            mean: (differences.values().sum::<f64>() + shared) / cells,
            standard_error: variance.sqrt() / cells,
        }
    }
}
