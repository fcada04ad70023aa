//! Rate limits over simulated minutes of traffic.

use std::collections::VecDeque;
use std::time::Duration;

use serde_json::{Value, json};
use vivace_sampling::{Candidate, Code, Limiter, Summary, Threshold, Verdict};

use crate::support::*;

/// Equal traces that arrive at random.
#[derive(Clone)]
pub struct Flow {
    pub spans: Vec<Span>,
    pub spans_per_second: f64,
    /// The spans that each trace sends 30 s after its decision.
    pub late: usize,
    /// The probability with which its traces have passed a head sampler, which `spans_per_second` is before.
    pub head: Option<Threshold>,
}

impl Flow {
    pub fn new(span: Span, spans: usize, spans_per_second: f64) -> Self {
        Self {
            spans: vec![span; spans],
            spans_per_second,
            late: 0,
            head: None,
        }
    }
}

/// Of one flow, in spans a second.
#[derive(Clone, Debug, Default)]
pub struct Rates {
    pub sent: f64,
    pub kept: f64,
    pub weighted: f64,
    /// An estimate of the variance of `weighted`.
    pub variance: f64,
}

pub struct World {
    pub sampler: Sampler,
    pub partitions: usize,
    pub seconds: f64,
    /// The lengths of steps, of which one is drawn each time.
    pub steps: &'static [f64],
    pub seed: u64,
}

impl World {
    pub fn new(document: &Value) -> Self {
        Self {
            sampler: Sampler::new(document),
            partitions: 1,
            seconds: 600.0,
            steps: &[1.0],
            seed: 1,
        }
    }

    pub fn run(&mut self, flows: &[Flow]) -> Vec<Rates> {
        let mut rates = vec![Rates::default(); flows.len()];
        let summaries: Vec<Summary> = flows
            .iter()
            .map(|flow| self.sampler.summary(&flow.spans))
            .collect();
        let random = &mut Random(self.seed);
        for _ in 0..self.partitions {
            self.run_partition(flows, &summaries, random, &mut rates);
        }
        rates
    }

    fn run_partition(
        &self,
        flows: &[Flow],
        summaries: &[Summary],
        random: &mut Random,
        rates: &mut [Rates],
    ) {
        let (rules, share) = (&self.sampler.rules, 1.0 / self.partitions as f64);
        let mut limiter = Limiter::new(rules, share);
        let gap = |random: &mut Random, flow: &Flow| {
            let traces_per_second =
                flow.spans_per_second * share / (flow.spans.len() + flow.late) as f64;
            -(1.0 - random.fraction()).ln() / traces_per_second
        };
        let mut arrivals: Vec<f64> = flows.iter().map(|flow| gap(random, flow)).collect();
        let (mut now, mut verdicts) = (0.0, Vec::new());
        let mut late: VecDeque<(f64, usize, Verdict)> = VecDeque::new();
        while now < self.seconds {
            let step = random.pick(self.steps).min(self.seconds - now);
            now += step;
            let (mut candidates, mut of_flow) = (Vec::new(), Vec::new());
            for (number, flow) in flows.iter().enumerate() {
                while arrivals[number] < now {
                    let is_whole = now + 30.0 <= self.seconds;
                    let spans = flow.spans.len() + if is_whole { flow.late } else { 0 };
                    rates[number].sent += spans as f64 / self.seconds;
                    arrivals[number] += gap(random, flow);
                    let id = random.id();
                    let randomness = (u128::from_be_bytes(id.0) % (1 << 56)) as u64;
                    if flow.head.is_none_or(|head| head.keeps(randomness)) {
                        candidates.push(Candidate {
                            id,
                            summary: summaries[number],
                        });
                        of_flow.push(number);
                    }
                }
            }
            rules.decide(
                &mut limiter,
                Duration::from_secs_f64(step),
                &candidates,
                &mut verdicts,
            );
            let mut forward = |number: usize, verdict: Verdict, traces: u64, spans: usize| {
                let flow = &flows[number];
                let bytes =
                    u64::from(summaries[number].bytes()) * spans as u64 / flow.spans.len() as u64;
                limiter.debit(verdict.charge, traces, spans as u64, bytes);
                let weight = verdict.threshold.max(flow.head).unwrap().weight();
                let (rates, rate) = (&mut rates[number], spans as f64 / self.seconds);
                rates.kept += rate;
                rates.weighted += rate * weight;
                let whole = (flow.spans.len() + flow.late) as f64 / self.seconds;
                rates.variance += rate * whole * weight * (weight - 1.0);
            };
            for (&number, &verdict) in of_flow
                .iter()
                .zip(&verdicts)
                .filter(|(_, verdict)| verdict.kept)
            {
                forward(number, verdict, 1, flows[number].spans.len());
                late.push_back((now + 30.0, number, verdict));
            }
            while let Some((_, number, verdict)) = late.pop_front_if(|(due, ..)| *due <= now) {
                forward(number, verdict, 0, flows[number].late);
            }
        }
    }
}

impl Rates {
    /// The error of `weighted`, in standard deviations.
    pub fn z(&self) -> f64 {
        (self.weighted - self.sent) / self.variance.sqrt().max(1e-6)
    }

    #[track_caller]
    fn check(&self, kept: f64) {
        assert_within(self.kept, kept, 0.05);
        assert!(self.z().abs() < 4.0, "{self:?}");
    }
}

/// The same on one partition and on twelve.
#[track_caller]
fn check(document: &Value, flows: &[Flow], expected: &[f64]) {
    for partitions in [1, 12] {
        let rates = World {
            partitions,
            ..World::new(document)
        }
        .run(flows);
        for (rates, expected) in rates.iter().zip(expected) {
            rates.check(*expected);
        }
    }
}

#[test]
fn case_11_a_child_without_a_share() {
    let children = ["a", "b", "c"].map(|name| named(name, equals("service.name", name)));
    let document = set_of(&[composite(900, &children, &[("a", 40)])]);
    assert!(warnings(&document).contains(&Code::SharesExceedTotal));
    let flows = ["a", "b", "c"].map(|name| Flow::new(span().service(name), 10, 1000.0));
    check(&document, &flows, &[360.0, 300.0, 300.0]);
}

#[test]
fn case_12_policy_order_has_no_effect() {
    let mut shared = composite(
        1000,
        &[always(), errors()],
        &[("always_sample", 10), ("errors", 90)],
    );
    shared["body"]["policy_order"] = json!(["errors", "always_sample"]);
    let document = set_of(&[shared]);
    assert_eq!(warnings(&document), [Code::NoEffect]);
    check(&document, &[Flow::new(span().failed(), 5, 500.0)], &[100.0]);
}

#[test]
fn case_13_a_share_runs_out() {
    let document = set_of(&[composite(
        1000,
        &[errors(), always()],
        &[("errors", 10), ("always_sample", 90)],
    )]);
    check(
        &document,
        &[Flow::new(span().failed(), 5, 1000.0)],
        &[100.0],
    );
}

#[test]
fn case_20_late_spans_count_against_a_limit() {
    let flow = Flow {
        late: 5,
        ..Flow::new(span(), 5, 2000.0)
    };
    let budget = with(
        set_of(&[always()]),
        "budget",
        json!({"kept_spans_per_second": 500}),
    );
    let own = set_of(&[with(always(), "limit", json!({"spans_per_second": 500}))]);
    for document in [set_of(&[rate(500)]), budget, own] {
        check(&document, std::slice::from_ref(&flow), &[500.0]);
    }
}

#[test]
fn a_limit_holds_when_most_spans_are_late() {
    let flow = Flow {
        late: 9,
        ..Flow::new(span(), 1, 2000.0)
    };
    let rates = World {
        seconds: 3600.0,
        ..World::new(&set_of(&[rate(100)]))
    }
    .run(&[flow]);
    assert_within(rates[0].kept, 100.0, 0.1);
}

#[test]
fn a_step_may_have_fewer_tokens_than_a_trace_has_spans() {
    for (seed, offered) in [(1, 72.0), (2, 400.0), (3, 10_000.0)] {
        let mut world = World {
            partitions: 12,
            seed,
            ..World::new(&set_of(&[rate(36)]))
        };
        world.run(&[Flow::new(span(), 20, offered)])[0].check(36.0);
    }
}

#[test]
fn traffic_well_below_a_limit_is_kept() {
    let mut world = World {
        partitions: 12,
        ..World::new(&set_of(&[rate(36)]))
    };
    let rates = &world.run(&[Flow::new(span(), 20, 12.0)])[0];
    assert!(rates.kept > 0.97 * rates.sent, "{rates:?}");
    let rates = &World::new(&set_of(&[rate(1000)])).run(&[Flow::new(span(), 10, 700.0)])[0];
    assert_eq!((rates.variance, rates.kept > 650.0), (0.0, true));
}

#[test]
fn steps_may_be_irregular_or_far_apart() {
    for steps in [&[0.0, 0.01, 0.3, 1.0, 7.0][..], &[60.0], &[0.05]] {
        for partitions in [1, 12] {
            let mut world = World {
                partitions,
                steps,
                ..World::new(&set_of(&[rate(200)]))
            };
            world.run(&[Flow::new(span(), 10, 1000.0)])[0].check(200.0);
        }
    }
}

#[test]
fn an_idle_time_saves_only_a_burst() {
    let limited = policy(
        "rate_limiting",
        json!({"spans_per_second": 100, "burst_capacity": 400}),
    );
    let mut sampler = Sampler::of(&[limited]);
    sampler
        .rules
        .decide(&mut sampler.limiter, 3600 * SECOND, &[], &mut Vec::new());
    sampler.many(10_000, &[span()]);
    assert_eq!(
        sampler.limiter.factors().collect::<Vec<_>>(),
        [("rate_limiting", 0.05)]
    );
}

#[test]
fn a_limit_in_debt_leaves_every_trace_a_chance_and_recovers() {
    let mut sampler = Sampler::of(&[rate(100)]);
    let charge = sampler.verdict(A, &[span()]).charge;
    sampler.limiter.debit(charge, 1, 1_000_000_000, 0);
    let mut threshold = || sampler.verdict(A, &[span()]).threshold.unwrap();
    assert!(threshold() > Threshold::ALWAYS);
    assert!((0..600).any(|_| threshold() == Threshold::ALWAYS));
}

#[test]
fn traces_and_bytes_are_limited_too() {
    let flows = [Flow::new(span().with("text", "x".repeat(200)), 10, 2000.0)];
    check(
        &set_of(&[with(always(), "limit", json!({"traces_per_second": 30}))]),
        &flows,
        &[300.0],
    );
    let document = set_of(&[policy(
        "bytes_limiting",
        json!({"bytes_per_second": 50_000}),
    )]);
    let bytes = Sampler::new(&document).summary(&flows[0].spans).bytes();
    assert!((2500..2800).contains(&bytes), "{bytes}");
    check(&document, &flows, &[500_000.0 / f64::from(bytes)]);
}

#[test]
fn a_limit_inside_and_is_spent_on_what_the_other_children_match() {
    let document = set_of(&[and(&[rate(100), equals("service.name", "mail")]), errors()]);
    let mail = || span().service("mail");
    let flows = [
        Flow::new(mail(), 5, 1000.0),
        Flow::new(mail().failed(), 5, 500.0),
        Flow::new(span(), 5, 500.0),
    ];
    check(&document, &flows, &[100.0, 500.0]);
}

#[test]
fn the_budget_scales_what_the_limits_of_policies_leave() {
    let limited = with(errors(), "limit", json!({"spans_per_second": 600}));
    let document = with(
        set_of(&[limited, floor(5.0)]),
        "budget",
        json!({"kept_spans_per_second": 300}),
    );
    let flows = [
        Flow::new(span().failed(), 5, 2000.0),
        Flow::new(span(), 5, 4000.0),
    ];
    let rates = World::new(&document).run(&flows);
    assert_within(rates[0].kept + rates[1].kept, 300.0, 0.02);
    assert!(rates.iter().all(|rates| rates.z().abs() < 4.0), "{rates:?}");
}

#[test]
fn a_limit_holds_behind_a_head_sampler() {
    let head = Threshold::from_probability(0.1);
    let flow = Flow {
        head,
        ..Flow::new(span().state("ot=th:e666"), 10, 10_000.0)
    };
    check(&set_of(&[rate(200)]), &[flow], &[200.0]);
}
