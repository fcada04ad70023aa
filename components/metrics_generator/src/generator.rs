//! One tenant on one shard: spans in, counts out.

use std::sync::Arc;

use vivace_model::SpanBatch;

use crate::counts::SpanCounts;
use crate::host_info::HostInfo;
use crate::registry::{Delta, Registry, Sweep, Take};
use crate::service_graphs::{CountedUntil, MessageCache, ServiceGraphs, Watermark};
use crate::settings::GeneratorSettings;
use crate::span_metrics::SpanMetrics;
use crate::spans::{Batch, Keys, Selection, Texts};

/// What a shard counted since the last time.
#[derive(Debug)]
pub struct ShardCounts {
    /// For `Totals::add`.
    pub delta: Delta,
    pub counts: SpanCounts,
}

/// Counts the spans of one tenant that come to one shard. All spans of a trace have to come to the same one.
pub struct Generator {
    keys: Keys,
    texts: Texts,
    selection: Selection,
    registry: Registry,
    span_metrics: Option<SpanMetrics>,
    service_graphs: Option<ServiceGraphs>,
    host_info: Option<HostInfo>,
    counts: SpanCounts,
    /// It goes on with the next step.
    sweep: Option<Sweep>,
    /// Of spans that are not in samples, while others are read again.
    counts_before: Option<SpanCounts>,
    messages: Arc<MessageCache>,
    watermark: Watermark,
}

impl Generator {
    /// The only generator of its tenant.
    pub fn new(settings: &GeneratorSettings) -> Self {
        Self::sharing(settings, Arc::default())
    }

    /// One of several, which match consumers with each other's producers. They need `set_watermark`.
    pub fn sharing(settings: &GeneratorSettings, messages: Arc<MessageCache>) -> Self {
        let mut keys = Keys::default();
        let mut registry = Registry::new(settings.registry.clone());
        let span_metrics = settings.span_metrics.as_ref();
        let service_graphs = settings.service_graphs.as_ref();
        let host_info = settings.host_info.as_ref();
        Self {
            span_metrics: span_metrics.map(|own| SpanMetrics::new(own, &mut keys, &mut registry)),
            service_graphs: service_graphs.map(|own| {
                ServiceGraphs::new(own, Arc::clone(&messages), &mut keys, &mut registry)
            }),
            host_info: host_info.map(|own| HostInfo::new(own, &mut keys, &mut registry)),
            keys,
            texts: Texts::default(),
            selection: Selection::new(settings.slack_ms),
            registry,
            counts: SpanCounts::default(),
            sweep: None,
            counts_before: None,
            messages,
            watermark: Watermark::ALONE,
        }
    }

    /// Says how far all generators of the tenant are.
    pub fn set_watermark(&mut self, watermark: Watermark) {
        self.watermark = watermark;
    }

    /// Some generator of the tenant has seen a producer or a link lately.
    pub fn has_messages(&self) -> bool {
        self.service_graphs.is_some() && !self.messages.is_empty()
    }

    /// Some span waits for the watermark.
    pub fn has_pending(&self) -> bool {
        let service_graphs = self.service_graphs.as_ref();
        service_graphs.is_some_and(ServiceGraphs::has_pending)
    }

    /// Takes new settings, after everything was taken. Waiting calls are kept if only the limit of series is another one, and
    /// spans that came before if the slack is the same. Gives the generator that was replaced, if any: it may be large.
    pub fn configure(&mut self, old: &GeneratorSettings, new: &GeneratorSettings) -> Option<Self> {
        if old.counts_like(new) {
            self.registry.set_max_entries(new.registry.max_entries);
            return None;
        }
        if new.service_graphs.is_none() {
            // Nothing evicts from it without the processor.
            self.messages.clear();
        }
        let messages = Arc::clone(&self.messages);
        let mut gone = std::mem::replace(self, Self::sharing(new, messages));
        self.watermark = gone.watermark;
        if old.slack_ms == new.slack_ms {
            std::mem::swap(&mut self.selection, &mut gone.selection);
        }
        Some(gone)
    }

    /// Counts the spans of a batch that arrived (was acknowledged) at this time, whenever it is read. Batches come about
    /// in the order of their arrival: one that is later than the others by the wait of `service-graphs` ends the wait of
    /// calls before it.
    pub fn push(&mut self, batch: &SpanBatch, arrived_ms: i64) {
        while self.sweep() {}
        self.begin(batch, arrived_ms);
        while self.step(batch, arrived_ms) {}
    }

    /// The first part of `push`, a little at a time: forgets texts that nothing names. False: that was all.
    pub fn sweep(&mut self) -> bool {
        let held = self.service_graphs.iter().flat_map(ServiceGraphs::symbols);
        let sweep = self.sweep.take();
        let Some(mut sweep) = sweep.or_else(|| self.registry.begin_sweep(held)) else {
            return false;
        };
        let goes_on = self.registry.sweep_some(&mut sweep);
        self.sweep = goes_on.then_some(sweep);
        goes_on
    }

    /// The second part of `push`.
    pub fn begin(&mut self, batch: &SpanBatch, arrived_ms: i64) {
        let view = batch.view();
        self.counts.received += view.span_count() as u64;
        if self.is_idle() {
            return;
        }
        self.expire(arrived_ms);
        self.selection.begin(arrived_ms);
        self.texts.begin(&view);
        self.keys.find_in(&view);
        let batch = Batch {
            view: &view,
            keys: &self.keys,
            texts: &mut self.texts,
            at_ms: arrived_ms,
        };
        if let Some(span_metrics) = &mut self.span_metrics {
            span_metrics.begin(&batch, &mut self.registry);
        }
        if let Some(service_graphs) = &mut self.service_graphs {
            service_graphs.begin(&batch);
        }
        if let Some(host_info) = &mut self.host_info {
            host_info.begin(&batch);
        }
    }

    /// The last part of `push`: counts some more spans of the batch that was begun; false: there are none left.
    pub fn step(&mut self, batch: &SpanBatch, arrived_ms: i64) -> bool {
        if self.is_idle() {
            return false;
        }
        let view = batch.view();
        let Some(rows) = self.selection.next(&view, arrived_ms, &mut self.counts) else {
            return false;
        };
        let mut batch = Batch {
            view: &view,
            keys: &self.keys,
            texts: &mut self.texts,
            at_ms: arrived_ms,
        };
        if let Some(span_metrics) = &mut self.span_metrics {
            let filtered = span_metrics.push(&mut batch, rows, &mut self.registry);
            self.counts.span_metrics_filtered += filtered;
        }
        if let Some(service_graphs) = &mut self.service_graphs {
            service_graphs.push(&mut batch, rows, &mut self.registry);
        }
        if let Some(host_info) = &mut self.host_info {
            host_info.push(&mut batch, rows, &mut self.registry);
        }
        true
    }

    /// Begins a batch that counts nowhere, and neither do later copies of its spans.
    pub(crate) fn begin_remembering(&mut self, arrived_ms: i64) {
        self.selection.begin(arrived_ms);
    }

    /// Some more spans of that batch; false: there are none left.
    pub(crate) fn remember_some(&mut self, batch: &SpanBatch, arrived_ms: i64) -> bool {
        let (view, mut uncounted) = (batch.view(), SpanCounts::default());
        (self.selection.next(&view, arrived_ms, &mut uncounted)).is_some()
    }

    /// Says that the next batches are in samples already, with all that happened until then: they only have to be known, for
    /// copies of their spans and other sides of their calls. None: they are not.
    pub fn set_counted(&mut self, until: Option<CountedUntil>) {
        self.registry.pause(until.is_some());
        if let Some(service_graphs) = &mut self.service_graphs {
            service_graphs.set_counted(until);
        }
        match until {
            Some(_) => self.counts_before = Some(self.take_counts()),
            None => {
                if let Some(counts) = self.counts_before.take() {
                    self.put_back(counts);
                }
            }
        }
    }

    /// What became of the spans.
    fn take_counts(&mut self) -> SpanCounts {
        let mut counts = std::mem::take(&mut self.counts);
        if let Some(span_metrics) = &mut self.span_metrics {
            counts.renamed = std::mem::take(span_metrics.renamed());
        }
        if let Some(service_graphs) = &mut self.service_graphs {
            counts.service_graphs = std::mem::take(&mut service_graphs.counts);
        }
        counts
    }

    fn put_back(&mut self, counts: SpanCounts) {
        if let Some(span_metrics) = &mut self.span_metrics {
            *span_metrics.renamed() = counts.renamed;
        }
        if let Some(service_graphs) = &mut self.service_graphs {
            service_graphs.counts = counts.service_graphs;
        }
        self.counts = counts;
    }

    /// Whether new labels go to the overflow, as if the tenant's limit were reached.
    pub fn set_full(&mut self, is_full: bool) {
        self.registry.set_full(is_full);
    }

    /// No processor is on.
    fn is_idle(&self) -> bool {
        self.span_metrics.is_none() && self.service_graphs.is_none() && self.host_info.is_none()
    }

    /// Ends the wait for the other side of calls. Every batch that arrived until this time has to be pushed already: a
    /// generator that lags behind must not take the time of the clock. `push` does it with the arrival of its batch.
    pub fn expire(&mut self, now_ms: i64) {
        while self.expire_some(now_ms) {}
    }

    /// `expire` a little at a time. False: that was all.
    pub fn expire_some(&mut self, now_ms: i64) -> bool {
        let service_graphs = self.service_graphs.as_mut();
        service_graphs
            .is_some_and(|own| own.expire_some(now_ms, self.watermark, &mut self.registry))
    }

    /// What was counted since the last time.
    pub fn take(&mut self, now_ms: i64) -> ShardCounts {
        let mut take = self.begin_take(now_ms);
        while self.take_some(&mut take) {}
        self.end_take(take)
    }

    /// `take` in steps: this one, then `take_some` until it says false, then `end_take`. Nothing may be counted in between.
    pub fn begin_take(&self, now_ms: i64) -> Take {
        self.registry.begin_take(now_ms)
    }

    pub fn take_some(&mut self, take: &mut Take) -> bool {
        self.registry.take_some(take)
    }

    pub fn end_take(&mut self, take: Take) -> ShardCounts {
        ShardCounts {
            delta: self.registry.end_take(take),
            counts: self.take_counts(),
        }
    }

    /// What the series of this shard take in memory.
    pub fn series_bytes(&self) -> usize {
        self.registry.heap_bytes()
    }

    /// What everything takes that grows with what comes in: series, patterns, spans that are remembered, calls that wait.
    pub fn heap_bytes(&self) -> usize {
        let (names, calls) = (self.span_metrics.as_ref(), self.service_graphs.as_ref());
        self.series_bytes()
            + self.selection.heap_bytes()
            + calls.map_or(0, ServiceGraphs::heap_bytes)
            + names.map_or(0, SpanMetrics::heap_bytes)
    }
}
