//! Scores the spans that a sampler has forwarded against the truth.

use foldhash::{HashMap, HashSet};
use vivace_model::{SpanBatch, SpanId, StringId};
use vivace_sampling::{Threshold, TraceState};

use crate::workload::{HOUR, Histograms, Label, MINUTE, OPERATIONS, Options, Trace, Truth};

const QUARTER: u32 = 15 * MINUTE;
/// Operations whose weighted p95 is scored.
const P95_CALLS_PER_HOUR: f32 = 1000.0;

/// So many out of so many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Share {
    pub hits: u64,
    pub all: u64,
}

impl Share {
    pub fn ratio(self) -> f64 {
        self.hits as f64 / self.all as f64
    }
}

impl FromIterator<bool> for Share {
    fn from_iter<I: IntoIterator<Item = bool>>(items: I) -> Self {
        items.into_iter().fold(Self::default(), |share, hit| Self {
            hits: share.hits + u64::from(hit),
            all: share.all + 1,
        })
    }
}

/// Weighted counts of traces by service and hour, against the true ones.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// The mean of the relative errors, and its standard error.
    pub bias: f64,
    pub standard_error: f64,
    /// The root of the mean square of the relative errors.
    pub spread: f64,
    /// Errors within four standard errors.
    pub plausible: Share,
}

/// Of the traces that started in the measured hours.
#[derive(Clone, Debug)]
pub struct Quality {
    pub traces: Share,
    /// Without the huge traces.
    pub spans: Share,
    pub huge: Share,
    /// The highest share of traces kept in one hour.
    pub worst_hour: f64,
    pub errors: Share,
    pub slow: Share,
    /// Shapes of an hour of which a trace of that hour is kept whole.
    pub shapes: Share,
    /// Shapes of a quarter of an hour of which a trace of that quarter or the one before is kept whole.
    pub quota: Share,
    pub counts: Counts,
    /// Operations and hours whose weighted p95 is within 10 %.
    pub p95: Share,
    pub complete: Share,
    /// Kept traces by the policy of their first keep.
    pub by_policy: Vec<(String, u64)>,
}

/// Trace, operation and weight of the span by which a trace enters a service.
pub type Entry = (u32, u16, f32);

#[derive(Default)]
pub struct Kept {
    /// Forwarded spans by trace number.
    spans: HashMap<u32, u32>,
    pub entries: Vec<Entry>,
    durations: Histograms,
    by_policy: HashMap<String, u64>,
}

impl Kept {
    /// Weights are read from `tracestate`, as metrics read them.
    pub fn add(&mut self, batch: &SpanBatch, truth: &Truth, options: &Options) {
        let view = batch.view();
        let mut weights = vec![None; view.string_count()];
        for (row, id) in view.span_ids().iter().enumerate() {
            let label = Label::of(SpanId(id));
            let second = truth.traces[label.trace as usize].second;
            if !options.measured().contains(&second) {
                continue;
            }
            let state = view.trace_states().get(row);
            let weight = *weights[state as usize].get_or_insert_with(|| {
                match TraceState::parse(view.string(StringId(state))) {
                    state if state.weightless => 0.0,
                    state => state.threshold.map_or(1.0, Threshold::weight) as f32,
                }
            });
            *self.spans.entry(label.trace).or_default() += 1;
            if label.is_entry {
                self.entries
                    .push((label.trace, label.operation as u16, weight));
            }
            let (hour, nanos) = ((second / HOUR) as usize, view.duration_nanos().get(row));
            self.durations.add(hour, label.operation, nanos, weight);
        }
    }

    pub fn has(&self, trace: u32) -> bool {
        self.spans.contains_key(&trace)
    }

    pub fn credit(&mut self, policy: &str) {
        match self.by_policy.get_mut(policy) {
            Some(count) => *count += 1,
            None => drop(self.by_policy.insert(policy.to_owned(), 1)),
        }
    }

    /// `service_of`: by operation.
    pub fn quality(
        &self,
        truth: &Truth,
        options: &Options,
        slow_millis: u32,
        service_of: &[usize],
    ) -> Quality {
        let measured = options.measured();
        let mut forwarded = vec![0; truth.traces.len()];
        for (&trace, &spans) in &self.spans {
            forwarded[trace as usize] = spans;
        }
        let first = truth
            .traces
            .partition_point(|trace| trace.second < measured.start);
        let all = || {
            truth
                .traces
                .iter()
                .zip(forwarded.iter().copied())
                .skip(first)
        };
        let recall = |is_wanted: &dyn Fn(&Trace) -> bool| -> Share {
            let wanted = all().filter(|(trace, _)| is_wanted(trace));
            wanted.map(|(_, spans)| spans > 0).collect()
        };
        let is_whole = |(trace, spans): &(&Trace, u32)| *spans == u32::from(trace.spans);
        let shapes_by = |period: u32, only_whole: bool| -> HashSet<(u32, u16)> {
            let traces = all().filter(|one| !only_whole || is_whole(one));
            traces
                .filter_map(|(trace, _)| Some((trace.second / period, trace.shape?)))
                .collect()
        };
        let (hourly, quarterly) = (shapes_by(HOUR, true), shapes_by(QUARTER, true));
        let has_quota = |&(quarter, shape): &(u32, u16)| {
            quarterly.contains(&(quarter, shape)) || quarterly.contains(&(quarter - 1, shape))
        };
        let (mut spans, mut by_hour) =
            (Share::default(), vec![Share::default(); truth.counts.len()]);
        for (trace, kept) in all().filter(|(trace, _)| trace.shape.is_some()) {
            spans.hits += u64::from(kept);
            spans.all += u64::from(trace.spans);
            let hour = &mut by_hour[(trace.second / HOUR) as usize];
            hour.hits += u64::from(kept > 0);
            hour.all += 1;
        }
        let mut by_policy: Vec<_> = self.by_policy.clone().into_iter().collect();
        by_policy.sort();
        let quarters = shapes_by(QUARTER, false);
        // What is kept before the first measured quarter is not recorded.
        let quarters = quarters
            .iter()
            .filter(|one| one.0 > measured.start / QUARTER);
        Quality {
            traces: recall(&|_| true),
            spans,
            huge: recall(&|trace| trace.shape.is_none()),
            worst_hour: by_hour.into_iter().map(Share::ratio).fold(0.0, f64::max),
            errors: recall(&|trace| trace.has_error),
            slow: recall(&|trace| trace.shape.is_some() && trace.millis > slow_millis),
            shapes: shapes_by(HOUR, false)
                .iter()
                .map(|one| hourly.contains(one))
                .collect(),
            quota: quarters.map(has_quota).collect(),
            counts: self.counts(truth, options, service_of),
            p95: self.p95(truth, options),
            complete: all()
                .filter(|one| one.1 > 0)
                .map(|one| is_whole(&one))
                .collect(),
            by_policy,
        }
    }

    /// Variances are Horvitz-Thompson estimates. The services of a trace share its randomness, so the mean's is summed by trace.
    fn counts(&self, truth: &Truth, options: &Options, service_of: &[usize]) -> Counts {
        let mut cells: HashMap<(usize, usize), (f64, f64)> = HashMap::default();
        let mut traces: HashMap<u32, (f64, f64)> = HashMap::default();
        for &(trace, operation, weight) in &self.entries {
            let hour = (truth.traces[trace as usize].second / HOUR) as usize;
            let (service, weight) = (service_of[usize::from(operation)], f64::from(weight));
            let (sum, variance) = cells.entry((hour, service)).or_default();
            *sum += weight;
            *variance += weight * (weight - 1.0);
            let (part, heaviest) = traces.entry(trace).or_insert((0.0, 1.0));
            *part += weight / f64::from(truth.counts[hour][service]);
            *heaviest = heaviest.max(weight);
        }
        let (mut errors, mut plausible) = (Vec::new(), Vec::new());
        for (hour, counts) in truth
            .counts
            .iter()
            .enumerate()
            .skip(options.warm_up as usize)
        {
            for (service, &count) in counts.iter().enumerate().filter(|one| *one.1 > 0) {
                let (sum, variance) = cells.get(&(hour, service)).copied().unwrap_or_default();
                let error = sum - f64::from(count);
                errors.push(error / f64::from(count));
                plausible.push(error.abs() <= 4.0 * variance.sqrt());
            }
        }
        let variances = traces
            .values()
            .map(|(part, weight)| part * part * (1.0 - 1.0 / weight));
        let count = errors.len() as f64;
        Counts {
            bias: errors.iter().sum::<f64>() / count,
            standard_error: variances.sum::<f64>().sqrt() / count,
            spread: (errors.iter().map(|error| error * error).sum::<f64>() / count).sqrt(),
            plausible: plausible.into_iter().collect(),
        }
    }

    fn p95(&self, truth: &Truth, options: &Options) -> Share {
        let hours = options.warm_up as usize..truth.counts.len();
        let cells = hours.flat_map(|hour| (0..OPERATIONS).map(move |operation| (hour, operation)));
        let busy =
            cells.filter(|&(hour, at)| truth.durations.count(hour, at) >= P95_CALLS_PER_HOUR);
        busy.map(|(hour, operation)| {
            let both = self
                .durations
                .p95(hour, operation)
                .zip(truth.durations.p95(hour, operation));
            both.is_some_and(|(estimate, real)| (estimate / real - 1.0).abs() <= 0.1)
        })
        .collect()
    }
}
