//! Native histograms, and how they are written.

use crate::wire::{BucketSpan, Count, Histogram, ResetHint, ZeroCount};

/// An exponential histogram. Counts are whole unless observations count as fractions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemoteHistogram {
    pub schema: i8,
    pub zero_threshold: f64,
    pub zero_count: f64,
    pub count: f64,
    pub sum: f64,
    /// Those above zero: index and count, not cumulative, ascending.
    pub buckets: Vec<(i32, f64)>,
    /// Counting began anew.
    pub reset: bool,
}

/// Whole numbers up to here are exact as floats.
const MOST_WHOLE: f64 = (1u64 << 53) as f64;

fn whole(count: f64) -> bool {
    (0.0..=MOST_WHOLE).contains(&count) && count.fract() == 0.0
}

impl RemoteHistogram {
    pub(crate) fn to_wire(&self, at_ms: i64) -> Histogram {
        let counts = || self.buckets.iter().map(|(_, count)| *count);
        let mut out = Histogram {
            sum: self.sum,
            schema: i32::from(self.schema),
            zero_threshold: self.zero_threshold,
            positive_spans: self.spans(),
            reset_hint: match self.reset {
                true => ResetHint::Yes,
                false => ResetHint::Unknown,
            } as i32,
            timestamp: at_ms,
            ..Histogram::default()
        };
        if whole(self.count) && whole(self.zero_count) && counts().all(whole) {
            out.count = Some(Count::Whole(self.count as u64));
            out.zero_count = Some(ZeroCount::Whole(self.zero_count as u64));
            let mut before = 0;
            out.positive_deltas = counts()
                .map(|count| {
                    let delta = count as i64 - before;
                    before = count as i64;
                    delta
                })
                .collect();
        } else {
            out.count = Some(Count::Float(self.count));
            out.zero_count = Some(ZeroCount::Float(self.zero_count));
            out.positive_counts = counts().collect();
        }
        out
    }

    fn spans(&self) -> Vec<BucketSpan> {
        let mut spans: Vec<BucketSpan> = Vec::new();
        let mut next = 0i32;
        for (index, _) in &self.buckets {
            let offset = index.wrapping_sub(next);
            match spans.last_mut() {
                Some(span) if offset == 0 => span.length += 1,
                _ => spans.push(BucketSpan { offset, length: 1 }),
            }
            next = index.wrapping_add(1);
        }
        spans
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn histogram(buckets: &[(i32, f64)]) -> RemoteHistogram {
        RemoteHistogram {
            count: buckets.iter().map(|(_, count)| count).sum(),
            buckets: buckets.to_vec(),
            ..RemoteHistogram::default()
        }
    }

    #[test]
    fn whole_counts_are_deltas_in_spans() {
        let wire = histogram(&[(-3, 2.0), (-2, 5.0), (4, 1.0)]).to_wire(7);
        let spans: Vec<_> = wire
            .positive_spans
            .iter()
            .map(|span| (span.offset, span.length))
            .collect();
        assert_eq!(spans, [(-3, 2), (5, 1)]);
        assert_eq!(wire.positive_deltas, [2, 3, -4]);
        assert_eq!(wire.count, Some(Count::Whole(8)));
        assert!(wire.positive_counts.is_empty());
    }

    #[test]
    fn fractions_are_floats() {
        let wire = histogram(&[(0, 2.5), (1, 0.5)]).to_wire(7);
        let spans: Vec<_> = wire
            .positive_spans
            .iter()
            .map(|span| (span.offset, span.length))
            .collect();
        assert_eq!(spans, [(0, 2)]);
        assert_eq!(wire.positive_counts, [2.5, 0.5]);
        assert_eq!(wire.count, Some(Count::Float(3.0)));
        assert_eq!(wire.zero_count, Some(ZeroCount::Float(0.0)));
    }
}
