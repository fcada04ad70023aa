//! WHOLE: whoever crashes, a kept trace has each span once, with the threshold that was used. Random worlds against a naive model.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};
use vivace_model::TraceId;
use vivace_sampler::{KeptTrace, SamplerSettings, Step, TenantStep};
use vivace_sampling::Threshold;

use crate::support::*;

const TENANTS: u32 = 5;
const MILLIS: u64 = 150_000;
/// Beyond the budget: what one read, one step and one group of recent records add at this traffic.
const SLACK_BYTES: u64 = 16 << 10;

/// Policies whose votes only rise with more spans: errors, perhaps slow traces, and a floor or a limit for the rest.
#[derive(Clone, Copy, Debug)]
struct Set {
    wait: u64,
    keeps_slow: bool,
    percentage: f64,
    is_limited: bool,
}

impl Set {
    fn random(random: &mut Rng) -> Option<Self> {
        (random.f64() < 0.8).then(|| Self {
            wait: random.choice([250, 2000, 10_000, 30_000]).unwrap(),
            keeps_slow: random.bool(),
            percentage: random.choice([0.0, 10.0, 50.0]).unwrap(),
            is_limited: random.f64() < 0.3,
        })
    }

    fn document(self) -> Value {
        let mut policies = vec![errors(), floor(self.percentage)];
        policies.extend(self.keeps_slow.then(|| slower_than(20_000)));
        policies.extend(self.is_limited.then(|| rate(2)));
        waiting(
            self.wait,
            json!({"policies": policies, "randomness": "trace_id"}),
        )
    }

    /// The least and the most probability of a trace with these spans, rounded as it is written.
    fn probability<'s>(self, spans: impl Iterator<Item = &'s Span> + Clone) -> (f64, f64) {
        let times = spans.clone().map(|span| span.at);
        let millis = times.clone().max().unwrap() - times.min().unwrap();
        if spans.clone().any(|span| span.has_failed) || (self.keeps_slow && millis > 20_000) {
            return (1.0, 1.0);
        }
        let floor = Threshold::from_probability(self.percentage / 100.0)
            .map_or(0.0, Threshold::probability);
        (floor, if self.is_limited { 1.0 } else { floor })
    }
}

fn passes(id: TraceId, probability: f64) -> bool {
    let randomness = (u128::from_be_bytes(id.0) % (1 << 56)) as u64;
    Threshold::from_probability(probability).is_some_and(|threshold| threshold.keeps(randomness))
}

/// Tenants use the same ids now and then.
fn traffic(random: &mut Rng) -> Vec<Span> {
    let (mut spans, mut id) = (Vec::new(), random_id(random));
    for _ in 0..random.usize(200..1200) {
        if random.f64() < 0.95 {
            id = random_id(random);
        }
        let (tenant, first) = (
            random.u32(..TENANTS).min(random.u32(..TENANTS)),
            random.u64(..MILLIS),
        );
        let spread = random.choice([1, 3000, 3000, 40_000, 100_000]).unwrap();
        for _ in 0..random.usize(1..6) {
            let one = span(id, (first + random.u64(..spread)) / 100 * 100).of(tenant);
            spans.push(Span {
                state: random.choice(["", "k=v"]).unwrap(),
                ..one.failed_if(random.f64() < 0.06)
            });
        }
    }
    spans
}

struct World<'w> {
    spans: &'w [Span],
    log: &'w Log,
    driver: Driver<'w>,
    /// Nothing is forgotten or decided early.
    is_ample: bool,
    has_lost_steps: bool,
    /// By version.
    sets: BTreeMap<u64, Set>,
    /// By tenant: each set that it has had.
    sets_of: Vec<Vec<Option<Set>>>,
    /// The offset of each span.
    offsets: Vec<u64>,
    /// The spans of each trace, by tenant and id.
    traces: BTreeMap<(u32, TraceId), Vec<usize>>,
}

/// What a step has done with the due spans of a trace.
struct Decided<'w> {
    step: &'w Step,
    part: &'w TenantStep,
    keep: Option<&'w KeptTrace>,
    tenant: u32,
    id: TraceId,
    spans: Vec<usize>,
}

/// What the steps so far have done with a trace.
#[derive(Default)]
struct Known {
    /// Of the sets that have seen it. None: it was forwarded without policies.
    versions: BTreeSet<Option<u64>>,
    /// The highest probability that they can have given it.
    most: f64,
    /// Its last keep, and the last offset that this has forwarded.
    kept: Option<(Threshold, u64)>,
}

impl World<'_> {
    fn change_policies(&mut self, tenant: u32, set: Option<Set>) {
        let late = json!({"retention": if self.is_ample { "2h" } else { "5s" }});
        let document = set.map(|set| with(set.document(), "late", late));
        let version = self
            .driver
            .change_policies(&tenant_name(tenant), document.as_ref());
        self.sets.extend(set.map(|set| (version, set)));
        self.sets_of[tenant as usize].push(set);
    }

    fn run(&mut self, random: &mut Rng) {
        for tenant in 0..TENANTS {
            self.change_policies(tenant, Set::random(random));
        }
        let (mut now, loses_steps) = (0, random.bool());
        while now < MILLIS + 100_000 {
            now += random.u64(..12_000);
            match random.u32(..5) {
                0 => self.driver.wake_at(now),
                _ => self.driver.run_until(now),
            };
            match random.u32(..12) {
                0 => self.driver.restart(),
                1 => self.driver.crash = Some(Crash::BeforeLogging),
                2 | 3 => self.driver.crash = Some(Crash::Forwarding(random.usize(..8))),
                4 | 5 => self.change_policies(random.u32(..2) * 2, Set::random(random)),
                6 if loses_steps => {
                    self.has_lost_steps = true;
                    self.driver.lose_steps(random.usize(1..20), random.bool());
                }
                _ => {}
            }
        }
        self.driver.finish();
    }

    fn decided<'s>(&self, step: &'s Step) -> Vec<Decided<'s>> {
        let mut all = Vec::new();
        for part in &step.parts {
            let mut traces: BTreeMap<TraceId, Vec<usize>> = BTreeMap::new();
            let offsets = (part.from..part.to)
                .filter(|at| self.log.records[*at as usize].tenant == part.tenant);
            for (id, span) in offsets.flat_map(|at| self.log.spans_at(at)) {
                traces.entry(id).or_default().push(span);
            }
            let keeps = || part.sampled.iter().flat_map(|sampled| &sampled.keeps);
            assert!(keeps().all(|keep| traces.contains_key(&keep.id)));
            all.extend(traces.into_iter().map(|(id, spans)| {
                let (keep, tenant) = (
                    keeps().find(|keep| keep.id == id),
                    self.spans[spans[0]].tenant,
                );
                Decided {
                    step,
                    part,
                    keep,
                    tenant,
                    id,
                    spans,
                }
            }));
        }
        all
    }

    /// Of the spans of a trace, those in a range of offsets.
    fn within(&self, trace: &Decided<'_>, from: u64, to: u64) -> Vec<usize> {
        let all = self.traces[&(trace.tenant, trace.id)].iter().copied();
        all.filter(|span| (from..to).contains(&self.offsets[*span]))
            .collect()
    }

    /// The first copy of each span is what the steps say, and a span of a tenant without policies is unchanged.
    fn check_forwarded(&self, stamps: &[Stamp]) {
        let mut expected = BTreeMap::new();
        for trace in self
            .driver
            .history
            .iter()
            .flat_map(|one| self.decided(&one.step))
        {
            let stamp = match (&trace.part.sampled, trace.keep) {
                (None, _) => Stamp::Plain,
                (_, Some(keep)) => Stamp::Threshold(keep.threshold),
                (_, None) => continue,
            };
            let is_revised = trace.keep.is_some_and(|keep| keep.is_revised);
            let earlier = self.within(
                &trace,
                trace.step.floor,
                if is_revised { trace.part.from } else { 0 },
            );
            let of_earlier = match trace.keep.is_some_and(|keep| keep.is_first_chance) {
                true => stamp,
                false => Stamp::Weightless,
            };
            let earlier = earlier.into_iter().map(|span| (span, of_earlier));
            for (span, stamp) in trace.spans.iter().map(|span| (*span, stamp)).chain(earlier) {
                expected.entry(span).or_insert(stamp);
            }
        }
        for (span, stamp) in stamps.iter().enumerate() {
            assert_eq!(
                stamp,
                expected.get(&span).unwrap_or(&Stamp::Missing),
                "{:?}",
                self.spans[span]
            );
        }
        for view in self.driver.forwarded.iter().map(|batch| batch.view()) {
            for copy in view.spans() {
                let sent = &self.spans[u64::from_be_bytes(copy.span_id().0) as usize - 1];
                let state = copy.trace_state();
                assert_eq!(
                    (copy.trace_id(), copy.status_code() == 2),
                    (sent.trace, sent.has_failed)
                );
                assert_eq!(copy.end_unix_nano(), START + sent.at * MILLI);
                assert!(state.ends_with(sent.state));
                if self.sets_of[sent.tenant as usize]
                    .iter()
                    .all(Option::is_none)
                {
                    assert_eq!(
                        (state, copy.attributes().get("at.policy").is_none()),
                        (sent.state, true)
                    );
                }
            }
        }
    }

    /// Each span is decided once, after its wait, as the policies say, and no worse than the spans before it.
    fn check_decisions(&self, stamps: &[Stamp]) {
        let mut decided = BTreeSet::new();
        let mut known: BTreeMap<_, Known> = BTreeMap::new();
        for logged in self.driver.history.iter().filter(|one| one.counts) {
            for trace in self.decided(&logged.step) {
                assert!(trace.spans.iter().all(|span| decided.insert(*span)));
                let (step, id) = (trace.step, trace.id);
                let Known {
                    versions,
                    most,
                    kept,
                } = known.entry((trace.tenant, id)).or_default();
                let version = trace.part.sampled.as_ref().map(|sampled| sampled.version);
                versions.insert(version);
                let Some(set) = version.map(|version| self.sets[&version]) else {
                    continue;
                };
                let context = || {
                    format!(
                        "{:?} of {:?} in step {}, {set:?}",
                        trace.keep, self.spans[trace.spans[0]], step.number
                    )
                };
                let last = trace
                    .spans
                    .iter()
                    .map(|span| self.offsets[*span])
                    .max()
                    .unwrap();
                assert!(
                    !self.is_ample || step.time >= self.log.times[last as usize] + set.wait * MILLI
                );

                let vote = |from| {
                    set.probability(
                        self.within(&trace, from, logged.lead)
                            .iter()
                            .map(|span| &self.spans[*span]),
                    )
                };
                *most = most.max(vote(0).1);
                let least = if versions.len() == 1 {
                    vote(step.floor).0
                } else {
                    0.0
                };
                let threshold = trace.keep.map(|keep| keep.threshold);
                match threshold.map(Threshold::probability) {
                    Some(used) => assert!(
                        passes(id, used) && (least..=*most).contains(&used),
                        "{}",
                        context()
                    ),
                    None => assert!(!passes(id, least), "{}", context()),
                }
                if let Some((before, offset)) = *kept
                    && (self.is_ample || offset >= step.floor)
                {
                    assert!(threshold.is_some_and(|now| now <= before), "{}", context());
                }
                *kept = threshold
                    .filter(|_| logged.is_indexed)
                    .map(|threshold| (threshold, last));

                // A start without policies makes no summaries.
                let has_policies = self.sets_of[trace.tenant as usize]
                    .iter()
                    .all(Option::is_some);
                if threshold.is_some() && has_policies && self.is_ample && !self.has_lost_steps {
                    let all = self.within(&trace, 0, u64::MAX);
                    assert!(
                        all.iter().all(|span| stamps[*span].is_stored()),
                        "{}",
                        context()
                    );
                }
                if threshold.is_some()
                    && has_policies
                    && self.within(&trace, 0, step.floor).is_empty()
                {
                    let earlier = self.within(&trace, 0, trace.part.to);
                    assert!(
                        earlier.iter().all(|span| stamps[*span].is_stored()),
                        "{}",
                        context()
                    );
                }
            }
        }
        assert_eq!(decided.len(), self.spans.len());
    }

    /// With one set and no limit, what is stored depends on the traffic alone.
    fn check_outcome(&self, stamps: &[Stamp]) {
        for ((tenant, id), spans) in &self.traces {
            let is_kept = match self.sets_of[*tenant as usize][..] {
                [None] => true,
                [Some(set)] if self.is_ample && !set.is_limited => passes(
                    *id,
                    set.probability(spans.iter().map(|span| &self.spans[*span]))
                        .0,
                ),
                _ => continue,
            };
            assert!(
                spans
                    .iter()
                    .all(|span| stamps[*span].is_stored() == is_kept),
                "{:?}",
                self.spans[spans[0]]
            );
        }
    }
}

#[test]
fn a_kept_trace_has_each_span_once_with_the_threshold_that_was_used() -> vivace_testkit::Result {
    vivace_testkit::for_each_seed(vivace_testkit::seeds(40), |seed| {
        let random = &mut Rng::with_seed(seed);
        let spans = traffic(random);
        let log = Log::of(&spans);
        let is_ample = random.bool();
        let settings = match is_ample {
            true => SamplerSettings {
                recent: Duration::from_secs(600),
                seed,
                ..settings()
            },
            false => SamplerSettings {
                recent: Duration::from_secs(random.choice([0, 20, 300]).unwrap()),
                recent_bytes: random.choice([0, 0, 50_000]).unwrap(),
                memory_bytes: random.choice([0, 8 << 10, 32 << 10, 128 << 10]).unwrap(),
                share: 1.0,
                seed,
            },
        };
        let mut world = World {
            spans: &spans,
            log: &log,
            driver: Driver::with(settings, &log, &usual()),
            is_ample,
            has_lost_steps: false,
            sets: BTreeMap::new(),
            sets_of: vec![Vec::new(); TENANTS as usize],
            offsets: vec![0; spans.len()],
            traces: BTreeMap::new(),
        };
        for offset in 0..log.records.len() as u64 {
            for (id, span) in log.spans_at(offset) {
                world.offsets[span] = offset;
                world
                    .traces
                    .entry((spans[span].tenant, id))
                    .or_default()
                    .push(span);
            }
        }
        world.driver.read_bytes = 8 << 10;
        world.run(random);
        let stamps = world.driver.stamps(spans.len());
        world.check_forwarded(&stamps);
        world.check_decisions(&stamps);
        world.check_outcome(&stamps);
        let peak = world.driver.peak_bytes;
        assert!(
            peak <= settings.memory_bytes + SLACK_BYTES,
            "{peak} bytes with {settings:?}"
        );
        Ok(())
    })
}
