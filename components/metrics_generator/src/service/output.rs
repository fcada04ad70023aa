//! The series of one tenant, and where their samples go.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use vivace_config::blocks::tenant_limits::GeneratorLimits;

use super::ask::CountedTenant;
use super::checkpoint::{Checkpoint, Position};
use super::log::{SampleSink, SampleSinks};
use super::metrics::CollectorMetrics;
use super::outputs::DueTenant;
use crate::limits::MAX_KEPT_SAMPLES;
use crate::settings::GeneratorSettings;
use crate::totals::{DemandEstimates, Sample, SeriesStats, Totals};

/// One tenant.
pub struct Output<S> {
    /// None: it could not be opened.
    pub sink: Option<S>,
    /// The newest durable one.
    pub checkpoint: Option<Checkpoint>,
    /// By partition: where the shards were when samples were stored last. A checkpoint from the disk may be beyond that, also
    /// from before a truncation.
    pub durable: BTreeMap<u32, u64>,
    /// The watermark of those samples.
    pub watermark_ms: i64,
    /// None: the tenant has no series.
    pub totals: Option<Totals>,
    told: SeriesStats,
    estimates: DemandEstimates,
    /// Time of the last samples.
    pub sampled_ms: i64,
    /// Time of the samples when spans came last.
    pub came_ms: i64,
    /// Samples of series that began anew since. They are not durable.
    kept: Vec<Sample>,
}

impl<S: SampleSink> Output<S> {
    /// `began_ms`: when this process began. Samples that nobody knows of were made before it.
    pub fn new(began_ms: i64) -> Self {
        Self {
            sink: None,
            checkpoint: None,
            durable: BTreeMap::new(),
            watermark_ms: 0,
            totals: None,
            told: SeriesStats::default(),
            estimates: DemandEstimates::default(),
            sampled_ms: began_ms,
            came_ms: 0,
            kept: Vec::new(),
        }
    }

    pub fn open(
        &mut self,
        sinks: &impl SampleSinks<Sink = S>,
        tenant: &str,
        limits: &GeneratorLimits,
    ) {
        let (sink, checkpoint) = match sinks.open(tenant, limits) {
            Ok(opened) => opened,
            Err(error) => {
                tracing::error!(msg = "failed to open the tenant's remote write queue; retrying at the next collection", tenant, %error);
                return;
            }
        };
        self.sink = Some(sink);
        let Some(checkpoint) = checkpoint else {
            return;
        };
        match Checkpoint::decode(&checkpoint) {
            Ok(own) => {
                self.sampled_ms = self.sampled_ms.max(own.sampled_ms);
                self.checkpoint = Some(own);
            }
            Err(error) => {
                tracing::error!(
                    msg = "the metrics generator failed to decode the tenant's checkpoint; some spans may be missed or counted twice",
                    tenant,
                    %error
                );
            }
        }
    }

    /// Makes the samples of a collection.
    pub fn collect(
        &mut self,
        due: DueTenant,
        mut checkpoint: Checkpoint,
        metrics: &CollectorMetrics,
    ) {
        let positions = checkpoint.partitions.iter();
        let offsets = positions
            .map(|(partition, own)| (*partition, own.offset))
            .collect();
        let watermarks = checkpoint.partitions.values().map(Position::watermark_ms);
        let watermark_ms = watermarks.min().unwrap_or(0);
        if let Some(earlier) = &self.checkpoint {
            checkpoint.go_on_from(earlier);
        }
        let last_ms = self.sampled_ms;
        self.sampled_ms = checkpoint.sampled_ms;
        if self.totals.is_none() || !due.counted.iter().all(CountedTenant::is_idle) {
            self.came_ms = self.sampled_ms;
        }
        let mut totals = self.totals.take().unwrap_or_else(|| {
            let mut totals = Totals::new(due.settings.totals.clone());
            totals.go_on_after(last_ms);
            totals
        });
        // A shard that meets the tenant for the first time may have newer settings than the others.
        let (old, new): (Vec<_>, Vec<_>) = due
            .counted
            .into_iter()
            .partition(|counted| *counted.settings == *due.settings);
        let mut settings = due.settings;
        for counted in old.into_iter().chain(new) {
            self.change(&due.name, &mut totals, &mut settings, &counted.settings);
            metrics.counted(&due.name, &counted.taken.counts);
            totals.add(counted.taken.delta, self.sampled_ms);
        }
        {
            let mut push = push_to(&mut self.sink, &settings);
            self.kept.iter().for_each(&mut push);
            totals.collect(self.sampled_ms, |sample| push(&sample));
        }
        let is_durable = self.store(&due.name, &mut checkpoint);
        if is_durable {
            (self.durable, self.watermark_ms) = (offsets, watermark_ms);
        }
        totals.settle(is_durable);
        metrics.collected(&due.name, is_durable);

        // If something is not in samples yet, the next collection ends the tenant.
        let ends = due.next.is_none() && is_durable;
        let mut estimates = DemandEstimates::default();
        if ends {
            self.sampled_ms += 2;
            {
                let mut push = push_to(&mut self.sink, &settings);
                totals.end(self.sampled_ms, |sample| push(&sample));
            }
            // Without its marker a series ends some minutes later.
            self.store(&due.name, &mut checkpoint);
        } else {
            estimates = totals.estimate(self.sampled_ms);
        }
        metrics
            .estimates
            .tell(&due.name, &self.estimates, &estimates);
        self.estimates = estimates;
        metrics.registry(&due.name, &settings, &self.told, totals.stats());
        self.told = totals.stats().clone();
        if ends {
            self.told = SeriesStats::default();
            return;
        }
        if let Some(next) = due.next.as_ref().filter(|next| **next != settings) {
            if is_durable {
                totals.configure(next.totals.clone());
            } else {
                self.change(&due.name, &mut totals, &mut settings, next);
            }
        }
        self.totals = Some(totals);
    }

    /// Goes on with other settings. Some metrics may begin anew then, so their last samples are kept until they are durable.
    fn change(
        &mut self,
        tenant: &str,
        totals: &mut Totals,
        old: &mut Arc<GeneratorSettings>,
        new: &Arc<GeneratorSettings>,
    ) {
        if **old == **new {
            return;
        }
        if !old.counts_like(new) {
            let mut lost = 0;
            totals.collect(self.sampled_ms + 2, |sample| {
                match self.kept.len() < MAX_KEPT_SAMPLES {
                    true => self.kept.push(sample),
                    false => lost += 1,
                }
            });
            if lost > 0 {
                tracing::error!(
                    msg = "the metrics generator is dropping samples that it could not write to the remote write queue while the tenant's settings changed; check the disk of metrics_generator.storage.path",
                    tenant,
                    lost
                );
            }
            totals.settle(true);
            self.sampled_ms += 4;
        }
        totals.configure(new.totals.clone());
        *old = Arc::clone(new);
    }

    /// Makes the samples durable, with the place in the log that they reach.
    fn store(&mut self, tenant: &str, checkpoint: &mut Checkpoint) -> bool {
        checkpoint.sampled_ms = self.sampled_ms;
        let Some(sink) = &mut self.sink else {
            return false;
        };
        if let Err(error) = sink.finish(&checkpoint.encode()) {
            tracing::error!(
                msg = "the metrics generator failed to write samples to the remote write queue; retrying at the next collection; check the disk of metrics_generator.storage.path",
                tenant,
                %error
            );
            return false;
        }
        self.checkpoint = Some(checkpoint.clone());
        self.kept.clear();
        true
    }

    /// Goes back to where the log went back to.
    pub fn rewind(&mut self, offsets: &BTreeMap<u32, u64>) {
        for (partition, &offset) in offsets {
            let checkpoint = self.checkpoint.as_mut();
            let position = checkpoint.and_then(|own| own.partitions.get_mut(partition));
            let position = position.map(|own| &mut own.offset);
            for own in position.into_iter().chain(self.durable.get_mut(partition)) {
                *own = offset.min(*own);
            }
        }
    }

    /// It has series, or samples to send.
    pub fn is_needed(&mut self) -> bool {
        if self.totals.is_some() {
            return true;
        }
        match self.sink.take() {
            Some(mut sink) if sink.is_sent() => {
                sink.delete_sent();
                sink.close(Duration::ZERO);
            }
            sink => self.sink = sink,
        }
        self.sink.is_some()
    }
}

/// Gives samples to a queue, unless the settings are against it.
fn push_to<S: SampleSink>(
    sink: &mut Option<S>,
    settings: &GeneratorSettings,
) -> impl FnMut(&Sample) {
    let mut sink = sink.as_mut().filter(|_| !settings.disable_collection);
    let label = &*settings.trace_id_label;
    move |sample| {
        if let Some(sink) = &mut sink {
            sink.push(sample, label);
        }
    }
}
