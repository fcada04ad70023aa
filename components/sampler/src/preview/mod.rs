//! What a policy set would keep of some traffic, from a random sample of its traces. It shares no state with a sampler.

mod estimate;
mod profile;
mod recommend;
mod replay;
mod report;
mod side;

use std::collections::BTreeMap;

use foldhash::HashMap;
use vivace_boxed::boxed;
use vivace_model::{Sizes, SpanBatch, TraceId};
use vivace_pause::Pause;
use vivace_sampling::operations::Operations;
use vivace_sampling::rates::Outline;
use vivace_sampling::{PolicySet, Problem};
use xxhash_rust::xxh64::xxh64;

use self::estimate::Size;
pub use self::estimate::{Estimate, PreviewEstimates};
use self::profile::Profile;
pub use self::recommend::{Recommendation, recommend};
pub use self::report::PreviewReport;
use self::side::{Seen, Side};
use crate::limits::PREVIEW_VOTES;

/// The traces whose rank is at most `highest`. Ranks are independent of the randomness that policies use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreviewSample {
    pub seed: u64,
    pub highest: u64,
}

impl PreviewSample {
    /// With one seed, previews of different sets look at the same traces.
    pub const SEED: u64 = 0x0070_7265_7669_6577;

    /// All traces from a rate of 1 on.
    pub fn with_rate(seed: u64, rate: f64) -> Self {
        let highest = (rate * u64::MAX as f64) as u64;
        Self { seed, highest }
    }

    pub fn rank(&self, id: TraceId) -> u64 {
        xxh64(&id.0, self.seed)
    }

    pub fn contains(&self, id: TraceId) -> bool {
        self.rank(id) <= self.highest
    }

    fn rate(&self) -> f64 {
        self.highest.max(1) as f64 / u64::MAX as f64
    }
}

/// What the spans of a trace don't tell.
#[derive(Clone, Copy, Debug)]
pub struct TraceArrival {
    pub id: TraceId,
    /// Unix seconds, for rate limits.
    pub second: u64,
    /// Of the adaptive log.
    pub partition: u32,
    /// Anomaly detection has selected it.
    pub is_anomalous: bool,
    /// Its size as OTLP, with a resource and a scope for each request that had them. None: its size in the batches.
    pub bytes: Option<u32>,
}

/// Each partition has its part of a rate limit, and each sampler process its own quotas.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    pub partitions: u32,
    pub samplers: u32,
}

struct Trace {
    arrival: TraceArrival,
    size: Size,
    /// Its position in the profile.
    root: Option<u16>,
    has_error: bool,
    /// By side.
    seen: [Seen; 2],
}

impl Trace {
    /// Batches that merge requests have each resource only once, so they are smaller than what a sampler counts and limits.
    fn use_received_size(&mut self) {
        let Some(bytes) = self.arrival.bytes else {
            return;
        };
        self.size[2] = f64::from(bytes);
        for summary in self
            .seen
            .iter_mut()
            .filter_map(|seen| seen.summary.as_mut())
        {
            summary.set_bytes(bytes);
        }
    }

    fn bytes(&self) -> u64 {
        let outlines = self.seen.iter().map(|seen| seen.outline.bytes());
        Preview::TRACE_BYTES + outlines.sum::<u64>() - 2 * size_of::<Outline>() as u64
    }
}

pub struct Preview {
    /// The draft, then the current set if it differs.
    sides: Vec<Side>,
    sample: PreviewSample,
    max_traces: usize,
    /// By second and partition, so that no step of the work has to look at all of them.
    traces: BTreeMap<(u64, u32), Vec<Trace>>,
    profile: Profile,
    operations: Operations,
    /// Of all traffic: the sum of the spans of its traces, and of their squares.
    traffic: (f64, f64),
    /// Of `traces`.
    count: usize,
    bytes: u64,
}

impl Preview {
    /// Memory for each trace of the sample, with the slack of its list, without the spans of its outlines.
    pub const TRACE_BYTES: u64 = 2 * size_of::<Trace>() as u64;

    /// `now`: Unix seconds, by which policies expire.
    pub fn new(
        draft: &PolicySet,
        current: &PolicySet,
        now: u64,
        max_traces: usize,
    ) -> Result<Self, Vec<Problem>> {
        let mut sides = vec![Side::new(draft, now)?];
        if draft != current {
            sides.push(Side::new(current, now)?);
        }
        // The set is evaluated without each of its policies.
        let votes = draft.policies.len().pow(2).max(1);
        Ok(Self {
            sides,
            sample: PreviewSample::with_rate(PreviewSample::SEED, 1.0),
            max_traces: max_traces.min(PREVIEW_VOTES / votes).max(1),
            traces: BTreeMap::new(),
            count: 0,
            profile: Profile::default(),
            operations: Operations::default(),
            traffic: (0.0, 0.0),
            bytes: 0,
        })
    }

    /// It shrinks as traces are added. Others are ignored, so a caller need not fetch them.
    pub fn sample(&self) -> PreviewSample {
        self.sample
    }

    pub fn max_traces(&self) -> usize {
        self.max_traces
    }

    /// The seed can change only before the first trace.
    pub fn lower_sample(&mut self, sample: PreviewSample) {
        debug_assert!(sample.seed == self.sample.seed || self.traces.is_empty());
        self.sample = PreviewSample {
            highest: sample.highest.min(self.sample.highest),
            ..sample
        };
    }

    /// For traces in the sample or not: the sum of their spans, and of the squares. Huge traces widen the intervals even if none is drawn.
    pub fn note_traffic(&mut self, spans: f64, squares: f64) {
        self.traffic = (self.traffic.0 + spans, self.traffic.1 + squares);
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds traces, each only once, with batches that have all of their spans.
    #[boxed]
    pub async fn add(&mut self, batches: &[SpanBatch], arrivals: &[TraceArrival], pause: Pause) {
        let wanted = arrivals.iter().filter(|one| self.sample.contains(one.id));
        let trace = |arrival: &TraceArrival| Trace {
            arrival: *arrival,
            size: [1.0, 0.0, 0.0],
            root: None,
            has_error: false,
            seen: Default::default(),
        };
        let mut new: Vec<Trace> = wanted.map(trace).collect();
        let ids = new.iter().map(|trace| trace.arrival.id);
        let positions: HashMap<TraceId, usize> = ids.zip(0..).collect();
        for batch in batches {
            self.measure(batch, &positions, &mut new);
            for (number, side) in self.sides.iter_mut().enumerate() {
                pause().await;
                side.observe(number, batch, &positions, &mut new);
            }
        }
        for (number, side) in self.sides.iter().enumerate() {
            side.complete(number, batches, &mut new, pause).await;
        }
        for mut trace in new.into_iter().filter(|trace| trace.size[1] > 0.0) {
            trace.use_received_size();
            self.count += 1;
            self.bytes += trace.bytes();
            let key = (trace.arrival.second, trace.arrival.partition);
            // Sparse traffic has one trace in most lists.
            let traces = (self.traces.entry(key)).or_insert_with(|| Vec::with_capacity(1));
            traces.push(trace);
            pause().await;
        }
        if self.count > self.max_traces + self.max_traces / 4 {
            self.thin(pause).await;
        }
    }

    fn measure(
        &mut self,
        batch: &SpanBatch,
        positions: &HashMap<TraceId, usize>,
        new: &mut [Trace],
    ) {
        let view = batch.view();
        let (calls, mut sizes) = (self.operations.read(&view), Sizes::new(&view));
        for (id, rows) in view.trace_runs() {
            let Some(trace) = positions.get(&id).map(|at| &mut new[*at]) else {
                continue;
            };
            trace.size[1] += rows.len() as f64;
            trace.size[2] += sizes.of(rows.clone()) as f64;
            for row in rows {
                let call = &calls[row];
                trace.has_error |= call.is_error;
                if call.is_root && trace.root.is_none() {
                    trace.root = self.profile.root_of(&view, row, call.operation);
                }
            }
        }
    }

    /// Keeps the lowest ranks, which are a random sample at a lower rate.
    async fn thin(&mut self, pause: Pause) {
        let mut ranks = Vec::with_capacity(self.count);
        for traces in self.traces.values() {
            ranks.extend(traces.iter().map(|one| self.sample.rank(one.arrival.id)));
            pause().await;
        }
        if ranks.len() > self.max_traces {
            let first_out = *ranks.select_nth_unstable(self.max_traces).1;
            self.sample.highest = self.sample.highest.min(first_out.saturating_sub(1));
        }
        (self.count, self.bytes) = (0, 0);
        for traces in self.traces.values_mut() {
            traces.retain(|trace| self.sample.contains(trace.arrival.id));
            traces.shrink_to(2 * traces.len());
            self.count += traces.len();
            self.bytes += traces.iter().map(Trace::bytes).sum::<u64>();
            pause().await;
        }
        self.traces.retain(|_, traces| !traces.is_empty());
    }

    /// Evaluates the traces that arrived from a Unix second on.
    #[boxed]
    pub async fn finish(mut self, since: u64, layout: Layout, pause: Pause) -> PreviewReport {
        self.traces = self.traces.split_off(&(since, 0));
        self.thin(pause).await;
        replay::run(self, layout, pause).await
    }
}
