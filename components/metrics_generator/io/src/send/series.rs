//! Samples on their way from the queue to a request.

use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::BuildHasher;

use foldhash::fast::RandomState;

use crate::endpoint::relabel::{Labels, Step, relabel};
use crate::wire::v2::{self, Request};
use crate::wire::{Histogram, Sample};

/// A series as it is sent.
#[derive(Debug)]
pub struct Series<'a> {
    pub labels: Labels<'a>,
    pub samples: &'a [Sample],
    pub histograms: &'a [Histogram],
    pub exemplars: Vec<Exemplar<'a>>,
    pub kind: i32,
}

#[derive(Clone, Debug)]
pub struct Exemplar<'a> {
    pub labels: Vec<(&'a str, &'a str)>,
    pub value: f64,
    pub at_ms: i64,
}

/// What is sent of a chunk.
#[derive(Debug, Default)]
pub struct Selected<'a> {
    pub series: Vec<Series<'a>>,
    pub too_old: usize,
    /// By relabelling.
    pub dropped: usize,
    /// They have a label twice.
    pub invalid: usize,
}

/// How many of each a request has.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub samples: usize,
    pub histograms: usize,
    pub exemplars: usize,
    pub newest_ms: i64,
}

fn texts<'a>(request: &'a Request, refs: &'a [u32]) -> impl Iterator<Item = (&'a str, &'a str)> {
    let symbol = |index: u32| request.symbols.get(index as usize).map_or("", |text| text);
    let pairs = refs.as_chunks::<2>().0.iter();
    pairs.map(move |[name, value]| (symbol(*name), symbol(*value)))
}

fn newest(series: &v2::TimeSeries) -> i64 {
    let samples = series.samples.iter().map(|sample| sample.timestamp);
    let all = samples.chain(
        series
            .histograms
            .iter()
            .map(|histogram| histogram.timestamp),
    );
    all.max().unwrap_or(i64::MIN)
}

/// Leaves out what is too old, what relabelling drops, and native histograms if they are not wanted.
pub fn select<'a>(
    request: &'a Request,
    steps: &[Step],
    native_histograms: bool,
    oldest_ms: i64,
) -> Selected<'a> {
    let mut selected = Selected::default();
    for series in &request.timeseries {
        if !series.histograms.is_empty() && !native_histograms {
            continue;
        }
        if newest(series) < oldest_ms {
            selected.too_old += 1;
            continue;
        }
        let borrowed = |(name, value)| (Cow::Borrowed(name), Cow::Borrowed(value));
        let mut labels: Labels<'a> = texts(request, &series.labels_refs).map(borrowed).collect();
        // Some receivers answer these with 500, which would hold up the queue for good.
        if labels.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            selected.invalid += 1;
            continue;
        }
        if !relabel(steps, &mut labels) {
            selected.dropped += 1;
            continue;
        }
        let exemplars = series.exemplars.iter().map(|exemplar| Exemplar {
            labels: texts(request, &exemplar.labels_refs).collect(),
            value: exemplar.value,
            at_ms: exemplar.timestamp,
        });
        selected.series.push(Series {
            labels,
            samples: &series.samples,
            histograms: &series.histograms,
            exemplars: exemplars.collect(),
            kind: series.metadata.map_or(0, |metadata| metadata.kind),
        });
    }
    selected
}

/// Shares series out into parts in which none occurs twice: what is in one part may be sent in any order, one part after the other. There are
/// as many parts as the most frequent series has entries.
pub fn apart(series: Vec<Series<'_>>) -> Vec<Vec<Series<'_>>> {
    let state = RandomState::default();
    let mut seen: HashMap<u64, usize> = HashMap::with_capacity(series.len());
    let mut parts: Vec<Vec<Series<'_>>> = Vec::new();
    for one in series {
        let times = seen.entry(state.hash_one(&one.labels)).or_default();
        match parts.get_mut(*times) {
            Some(part) => part.push(one),
            None => parts.push(vec![one]),
        }
        *times += 1;
    }
    parts
}

impl Series<'_> {
    pub fn name(&self) -> &str {
        let name = self.labels.iter().find(|(name, _)| name == "__name__");
        name.map_or("", |(_, value)| value)
    }
}

impl std::fmt::Display for Series<'_> {
    /// As queries write it.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())?;
        let mut before = "{";
        for (name, value) in self.labels.iter().filter(|(name, _)| name != "__name__") {
            write!(f, "{before}{name}={value:?}")?;
            before = ", ";
        }
        f.write_str(if before == "{" { "" } else { "}" })
    }
}

impl Counts {
    pub fn of(series: &[Series<'_>]) -> Self {
        let mut counts = Self::default();
        for one in series {
            counts.samples += one.samples.len();
            counts.histograms += one.histograms.len();
            counts.exemplars += one.exemplars.len();
            let samples = one.samples.iter().map(|sample| sample.timestamp);
            let all = samples.chain(one.histograms.iter().map(|histogram| histogram.timestamp));
            counts.newest_ms = all.fold(counts.newest_ms, i64::max);
        }
        counts
    }

    /// Samples of either kind.
    pub fn all(&self) -> usize {
        self.samples + self.histograms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(name: &str, at_ms: i64) -> Series<'_> {
        Series {
            labels: [(Cow::Borrowed("__name__"), Cow::Borrowed(name))].into(),
            samples: &[],
            histograms: &[],
            exemplars: vec![Exemplar {
                labels: Vec::new(),
                value: 0.0,
                at_ms,
            }],
            kind: 0,
        }
    }

    #[test]
    fn a_queued_series_with_a_label_twice_is_not_sent() {
        let of = |labels_refs: &[u32]| v2::TimeSeries {
            labels_refs: labels_refs.into(),
            ..v2::TimeSeries::default()
        };
        let request = Request {
            symbols: ["", "__name__", "m", "up"].map(String::from).into(),
            timeseries: vec![of(&[1, 2, 1, 3]), of(&[1, 2])],
        };
        let selected = select(&request, &[], false, i64::MIN);
        assert_eq!((selected.invalid, selected.series.len()), (1, 1));
    }

    /// New series come with a zero and a value, one after the other.
    #[test]
    fn samples_of_a_series_stay_in_order_and_few_parts_are_enough() {
        let pairs = ["a", "b", "c"]
            .iter()
            .flat_map(|name| [series(name, 1), series(name, 2)]);
        let all: Vec<_> = pairs.chain([series("a", 3)]).collect();
        let parts = apart(all);
        let parts: Vec<Vec<_>> = parts
            .iter()
            .map(|part| {
                part.iter()
                    .map(|one| (one.name(), one.exemplars[0].at_ms))
                    .collect()
            })
            .collect();
        assert_eq!(
            parts,
            [
                vec![("a", 1), ("b", 1), ("c", 1)],
                vec![("a", 2), ("b", 2), ("c", 2)],
                vec![("a", 3)]
            ]
        );
        assert!(apart(Vec::new()).is_empty());
    }
}
