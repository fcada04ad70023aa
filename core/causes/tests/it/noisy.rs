//! An hour of eight services and a queue, with pauses, bursts, long tails and drift.

use std::ops::Range;
use std::rc::Rc;

use fastrand::Rng;
use vivace_causes::{ChangeReport, Name, Parent, Period, Report, Rules, Span, Status};

use crate::traffic::{Answer, Names, Traffic};
use crate::world::normal;

pub const START: u64 = 1_800_000_000;
pub const SERVICES: [&str; 8] = [
    "web", "cart", "search", "stock", "checkout", "payment", "bank", "mailer",
];
pub const QUEUE: &str = "outbox";
pub const MAILER: usize = 7;
const CALLEES: [&[usize]; 8] = [&[], &[], &[3], &[], &[1, 3, 5], &[6], &[], &[]];
const MILLIS: [f64; 8] = [8.0, 4.0, 20.0, 10.0, 12.0, 15.0, 40.0, 30.0];

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Effect {
    /// By a factor.
    Slower(f64),
    /// A share of the requests.
    Fails(f64),
    /// The wait for the mailer grows by so many seconds a second.
    Backlog(f64),
    /// Requests wait until its end.
    Pause,
}

#[derive(Clone, Debug)]
pub struct Event {
    pub service: usize,
    pub seconds: Range<f64>,
    pub effect: Effect,
}

pub struct Hour {
    random: Rng,
    events: Vec<Event>,
    /// By service: the logarithm of a factor that wanders.
    drift: [f64; 8],
    /// Seconds by which the mailer's clock is ahead.
    skew: f64,
    names: [Name; 9],
    traces: Vec<Rc<[Span]>>,
}

fn names(all: &mut Names) -> [Name; 9] {
    std::array::from_fn(|at| all.of(SERVICES.get(at).unwrap_or(&QUEUE)))
}

impl Hour {
    pub fn new(seed: u64, mut events: Vec<Event>) -> Self {
        let mut random = Rng::with_seed(seed);
        let (rate, skew) = (
            [1.5, 3.0, 8.0][random.usize(..3)],
            [0.0, 0.0, 0.3, -0.3][random.usize(..4)],
        );
        let mut period = |least: f64, most: f64| {
            let start = 3600.0 * random.f64();
            start..start + least + (most - least) * random.f64()
        };
        let bursts: Vec<_> = (0..5).map(|_| period(5.0, 25.0)).collect();
        events.extend((0..80).map(|number| Event {
            service: number % 8,
            seconds: period(0.2, 3.0),
            effect: Effect::Pause,
        }));
        for (number, seconds) in bursts.iter().enumerate() {
            let effects = (0..8)
                .map(|service| (service, Effect::Slower(1.5 + 0.4 * number as f64)))
                .chain([(MAILER, Effect::Backlog(0.2))]);
            events.extend(effects.map(|(service, effect)| Event {
                service,
                seconds: seconds.clone(),
                effect,
            }));
        }
        let mut hour = Self {
            random,
            events,
            drift: [0.0; 8],
            skew,
            names: names(&mut Names::default()),
            traces: Vec::new(),
        };
        let mut now = 0.0;
        while now < 3600.0 {
            let mut spans = Vec::new();
            hour.serve(0, Parent::Root, now, &mut spans);
            if spans
                .iter()
                .all(|span| span.start + span.duration < (START + 3590) * 1_000_000_000)
            {
                hour.traces.push(spans.into());
            }
            let gap = -(1.0 - hour.random.f64()).ln()
                / rate
                / if bursts.iter().any(|burst| burst.contains(&now)) {
                    4.0
                } else {
                    1.0
                };
            // 7 %, over five minutes.
            hour.drift = hour.drift.map(|drift| {
                drift * (1.0 - gap / 300.0) + 0.07 * (gap / 150.0).sqrt() * normal(&mut hour.random)
            });
            now += gap;
        }
        hour
    }

    /// Returns its end. Spans are named after what they call.
    fn serve(
        &mut self,
        service: usize,
        parent: Parent,
        mut start: f64,
        spans: &mut Vec<Span>,
    ) -> f64 {
        let random = &mut self.random;
        let tail = if random.f64() < 0.03 {
            (1.0 - random.f64()).powf(-0.8).min(100.0) * 2.0
        } else {
            1.0
        };
        let mut own =
            MILLIS[service] / 1000.0 * tail * (self.drift[service] + 0.4 * normal(random)).exp();
        let (mut failures, mut wait, sent) = (0.002, 0.0, start);
        for event in self
            .events
            .iter()
            .filter(|event| event.service == service && event.seconds.contains(&sent))
        {
            match event.effect {
                Effect::Slower(factor) => own *= factor,
                Effect::Fails(share) => failures += share,
                Effect::Backlog(growth) => start += growth * (sent - event.seconds.start),
                Effect::Pause => wait = event.seconds.end - sent,
            }
        }
        own += wait;
        let (at, entry, nanos) = (
            spans.len(),
            [[1, 2, 4][random.usize(..3)]],
            |seconds: f64| (seconds * 1e9) as u64,
        );
        let span = Span {
            id: at as u64 + 1,
            parent,
            start: START * 1_000_000_000 + nanos(start),
            self_time: nanos(own),
            critical_time: if service == MAILER { 0 } else { nanos(own) },
            service: self.names[service],
            name: self.names[if service == 0 { entry[0] } else { service }],
            kind: if service == MAILER { 5 } else { 2 },
            is_error: random.f64() < failures,
            weight: 1.0,
            ..Span::default()
        };
        spans.push(span);
        let mut end = start + own;
        for &callee in if service == 0 {
            &entry[..]
        } else {
            CALLEES[service]
        } {
            let child = spans.len();
            end = self.serve(callee, Parent::At(at as u32), end, spans);
            spans[at].is_error |= spans[child].is_error;
        }
        if SERVICES[service] == "checkout" {
            let (producer, wait) = (spans.len() as u32, 0.003 * normal(&mut self.random).exp());
            spans.push(Span {
                id: u64::from(producer) + 1,
                parent: Parent::At(at as u32),
                self_time: 0,
                critical_time: 0,
                kind: 4,
                is_error: false,
                peer: self.names[SERVICES.len()],
                ..span
            });
            self.serve(
                MAILER,
                Parent::At(producer),
                start + wait + self.skew,
                spans,
            );
        }
        spans[at].duration = nanos(end - start);
        end
    }

    /// Returns None if no change is confirmed.
    pub fn explain(&self, nearest: Option<u64>) -> Option<(Report, Vec<ChangeReport>)> {
        let (start, end, mut all) = (START, START + 3600, Names::default());
        names(&mut all);
        let traffic = Traffic::new(Rc::new(all), Period { start, end }, self.traces.clone());
        let Answer { report, changes } = traffic.explain(Rules::ALL, nearest);
        (report.status == Status::Changed).then_some((report, changes))
    }
}
