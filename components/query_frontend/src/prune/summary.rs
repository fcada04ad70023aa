//! What a summary span says about the spans that it replaces.

use vivace_protocol::tempopb::{Span, Value};

use crate::by_id::Stub;
use crate::spans::{array, key_value};

const PREFIX: &str = "aggregation.";
pub const IS_SUMMARY: &str = "aggregation.is_summary";

/// Upper bounds of the histogram of durations.
const BOUNDS_MILLIS: [u64; 11] = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000];

#[derive(Clone, Default)]
pub struct Summary {
    /// 0: none.
    parent: u64,
    count: u64,
    end: u64,
    min: Option<u64>,
    max: u64,
    total: u128,
    /// Cumulative.
    buckets: [u64; BOUNDS_MILLIS.len()],
}

impl Summary {
    pub fn below(parent: u64) -> Self {
        Self {
            parent,
            ..Self::default()
        }
    }

    pub fn add(&mut self, stub: &Stub) {
        let duration = stub.span.duration;
        let end = stub.start.saturating_add(duration);
        self.count += 1;
        self.end = self.end.max(end);
        self.min = Some(self.min.map_or(duration, |min| min.min(duration)));
        self.max = self.max.max(duration);
        self.total += u128::from(duration);
        for (bucket, millis) in self.buckets.iter_mut().zip(BOUNDS_MILLIS) {
            *bucket += u64::from(duration <= millis * 1_000_000);
        }
    }

    /// Turns the member that starts first into the summary span.
    pub fn write_to(&self, span: &mut Span) {
        let int = |number: u128| Value::Int(i64::try_from(number).unwrap_or(i64::MAX));
        let bounds = BOUNDS_MILLIS.map(|millis| Value::Double(millis as f64 / 1000.0));
        let counts = self.buckets.iter().chain([&self.count]);
        let counts = counts.map(|count| int((*count).into()));
        let added = [
            ("is_summary", Value::Bool(true)),
            ("span_count", int(self.count.into())),
            ("duration_min_ns", int(self.min.unwrap_or(0).into())),
            ("duration_max_ns", int(self.max.into())),
            ("duration_total_ns", int(self.total)),
            ("duration_avg_ns", int(self.total / u128::from(self.count))),
            ("histogram_bucket_bounds_s", array(bounds)),
            ("histogram_bucket_counts", array(counts)),
        ];
        span.end_time_unix_nano = self.end;
        span.parent_span_id = match self.parent {
            0 => Vec::new(),
            parent => parent.to_be_bytes().into(),
        };
        for (name, value) in added {
            let key = format!("{PREFIX}{name}");
            span.attributes.retain(|pair| pair.key != key);
            span.attributes.push(key_value(key, value));
        }
    }
}
