//! One metric with one set of labels, over all shards and since it began.

use std::sync::Arc;

use super::Times;
use super::sample::{NativeHistogram, Sample, SampleKind, SampleValue};
use crate::amount::Amount;
use crate::labels::Labels;
use crate::registry::{
    Cell, Exemplar, Histogram, Metric, MetricKind, Native, NativeShape, ZERO_THRESHOLD,
};

/// A metric's total for one set of labels.
#[derive(Debug, Default)]
pub(super) struct Total {
    pub cell: Cell,
    /// When something was added last.
    pub used_ms: i64,
    /// Number of the collection that made the zero before the first sample; 0: none did.
    first: u32,
    /// When the native histogram began to count.
    native_since_ms: i64,
    native_reset: bool,
    /// It came and had no room.
    pub refused: bool,
}

impl Total {
    pub fn exists(&self) -> bool {
        !matches!(self.cell, Cell::Unused)
    }

    pub fn add(&mut self, metric: &Metric, cell: Cell, now_ms: i64) {
        if !self.exists() {
            self.first = 0;
            self.native_since_ms = now_ms;
        }
        self.used_ms = now_ms;
        let shape = match &metric.kind {
            MetricKind::Histogram(shape) => shape.native(),
            _ => None,
        };
        if let (Some(shape), Cell::Histogram(own)) = (shape, &mut self.cell)
            && own.native.as_ref().is_some_and(|native| native.halved > 0)
            && now_ms - self.native_since_ms >= shape.min_reset_ms
        {
            own.native = Some(Box::default());
            self.native_since_ms = now_ms;
            self.native_reset = true;
        }
        self.cell.merge(cell);
        if let (Some(shape), Cell::Histogram(own)) = (shape, &mut self.cell)
            && let Some(native) = &mut own.native
        {
            native.shrink(shape);
        }
    }

    /// The samples of this moment.
    pub fn collect(&mut self, series: &Series<'_>, times: &Times, out: &mut impl FnMut(Sample)) {
        let now_ms = times.now_ms;
        let is_known = self.first != 0 && !times.lost.contains(&self.first);
        if !is_known {
            self.first = times.round;
        }
        let first = (!is_known).then_some(times.zero_ms);
        match &mut self.cell {
            Cell::Unused => {}
            Cell::Info => out(series.number(&series.metric.name, None, now_ms, 1.0)),
            Cell::Counter(count) => {
                series.counter(&series.metric.name, *count, first, now_ms, out);
            }
            Cell::Histogram(histogram) => {
                let MetricKind::Histogram(shape) = &series.metric.kind else {
                    return;
                };
                if let (Some(native), Some(shape)) = (&histogram.native, shape.native()) {
                    let reset = std::mem::take(&mut self.native_reset);
                    series.native(native, shape, histogram, (first, now_ms, reset), out);
                }
                if shape.is_classic() {
                    series.classic(histogram, shape.le(), first, now_ms, out);
                }
                for bucket in &mut histogram.buckets {
                    bucket.exemplar = Exemplar::default();
                }
            }
        }
    }

    /// Ends every series of this one.
    pub fn end(&self, series: &Series<'_>, now_ms: i64, out: &mut impl FnMut(Sample)) {
        let mut stale = |name: &Arc<str>, le: Option<&Arc<str>>| {
            out(Sample {
                value: SampleValue::Stale,
                ..series.number(name, le, now_ms, 0.0)
            });
        };
        let (MetricKind::Histogram(shape), Some([bucket, sum, count])) =
            (&series.metric.kind, &series.metric.parts)
        else {
            return stale(&series.metric.name, None);
        };
        if shape.native().is_some() {
            stale(&series.metric.name, None);
        }
        if shape.is_classic() {
            stale(count, None);
            stale(sum, None);
            shape.le().iter().for_each(|le| stale(bucket, Some(le)));
        }
    }
}

/// What the samples of one total have in common.
pub(super) struct Series<'a> {
    pub metric: &'a Metric,
    pub labels: &'a Arc<Labels>,
}

impl Series<'_> {
    fn number(&self, name: &Arc<str>, le: Option<&Arc<str>>, at_ms: i64, value: f64) -> Sample {
        Sample {
            name: Arc::clone(name),
            labels: Arc::clone(self.labels),
            le: le.cloned(),
            kind: match self.metric.kind {
                MetricKind::Counter => SampleKind::Counter,
                MetricKind::Info => SampleKind::Gauge,
                MetricKind::Histogram(_) => SampleKind::Histogram,
            },
            at_ms,
            value: SampleValue::Number(value),
            exemplar: None,
        }
    }

    fn counter(
        &self,
        name: &Arc<str>,
        count: Amount,
        first: Option<i64>,
        now_ms: i64,
        out: &mut impl FnMut(Sample),
    ) {
        if let Some(first) = first {
            out(self.number(name, None, first, 0.0));
        }
        out(self.number(name, None, now_ms, count.as_f64()));
    }

    fn classic(
        &self,
        histogram: &Histogram,
        le: &[Arc<str>],
        first: Option<i64>,
        now_ms: i64,
        out: &mut impl FnMut(Sample),
    ) {
        let Some([bucket_name, sum, count]) = &self.metric.parts else {
            return;
        };
        self.counter(count, histogram.count, first, now_ms, out);
        if let Some(first) = first {
            out(self.number(sum, None, first, 0.0));
        }
        out(self.number(sum, None, now_ms, histogram.sum.as_f64() / 1e9));
        let mut below = Amount::ZERO;
        for (bucket, le) in histogram.buckets.iter().zip(le) {
            below.add(bucket.count);
            if let Some(first) = first {
                out(self.number(bucket_name, Some(le), first, 0.0));
            }
            out(Sample {
                exemplar: Some(bucket.exemplar).filter(|exemplar| !exemplar.trace_id.is_zero()),
                ..self.number(bucket_name, Some(le), now_ms, below.as_f64())
            });
        }
    }

    fn native(
        &self,
        native: &Native,
        shape: &NativeShape,
        histogram: &Histogram,
        (first, now_ms, reset): (Option<i64>, i64, bool),
        out: &mut impl FnMut(Sample),
    ) {
        let mut count = native.zero;
        for bucket in &native.buckets {
            count.add(bucket.1);
        }
        let exemplars = histogram.buckets.iter().map(|bucket| bucket.exemplar);
        let full = NativeHistogram {
            schema: shape.schema() - native.halved as i8,
            zero_threshold: ZERO_THRESHOLD,
            zero_count: native.zero.as_f64(),
            count: count.as_f64(),
            sum: native.sum.as_f64() / 1e9,
            buckets: native
                .buckets
                .iter()
                .map(|&(at, n)| (at, n.as_f64()))
                .collect(),
            exemplars: exemplars.filter(|one| !one.trace_id.is_zero()).collect(),
            reset,
        };
        let mut sample = |at_ms, histogram| {
            out(Sample {
                value: SampleValue::Native(Box::new(histogram)),
                ..self.number(&self.metric.name, None, at_ms, 0.0)
            });
        };
        if let Some(first) = first {
            sample(
                first,
                NativeHistogram {
                    zero_count: 0.0,
                    count: 0.0,
                    sum: 0.0,
                    buckets: Vec::new(),
                    exemplars: Vec::new(),
                    reset: false,
                    ..full.clone()
                },
            );
        }
        sample(now_ms, full);
    }
}
