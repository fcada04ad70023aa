//! Samples as remote write takes them.

use std::sync::Arc;

use crate::labels::Labels;
use crate::registry::Exemplar;

/// One value of one series at one time.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub name: Arc<str>,
    /// Without the name and `le`.
    pub labels: Arc<Labels>,
    /// The upper border of a classic histogram's bucket.
    pub le: Option<Arc<str>>,
    pub kind: SampleKind,
    pub at_ms: i64,
    pub value: SampleValue,
    pub exemplar: Option<Exemplar>,
}

/// What Prometheus calls the type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleKind {
    Counter,
    Gauge,
    /// Classic or native.
    Histogram,
}

#[derive(Clone, Debug, PartialEq)]
pub enum SampleValue {
    Number(f64),
    Native(Box<NativeHistogram>),
    /// The series has ended: Prometheus' staleness marker.
    Stale,
}

/// An exponential histogram. Counts are whole unless spans count as fractions.
#[derive(Clone, Debug, PartialEq)]
pub struct NativeHistogram {
    pub schema: i8,
    pub zero_threshold: f64,
    pub zero_count: f64,
    pub count: f64,
    /// In seconds.
    pub sum: f64,
    /// Those above zero that hold something: index and count, not cumulative, ascending.
    pub buckets: Vec<(i32, f64)>,
    pub exemplars: Vec<Exemplar>,
    /// Counting began anew.
    pub reset: bool,
}

impl Sample {
    /// All labels, sorted by name, with `__name__` and `le`.
    pub fn all_labels(&self) -> Vec<(&str, &str)> {
        let mut all: Vec<(&str, &str)> = self.labels.iter().collect();
        all.push(("__name__", &self.name));
        all.extend(self.le.as_deref().map(|le| ("le", le)));
        all.sort_unstable();
        all
    }
}

impl Exemplar {
    pub fn seconds(&self) -> f64 {
        self.nanos as f64 / 1e9
    }
}
