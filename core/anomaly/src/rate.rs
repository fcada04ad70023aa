//! Tests the share of an operation's calls that fail, or that are slow.

use crate::codec::{Parsed, Reader, Writer};
use crate::sample::{Hits, SLIGHTLY_UNEVEN, UNEVEN};
use crate::sequential::{Current, Earlier, Evidence, Rule, Test};
use crate::tuning::{RATE_HITS, RATE_SAMPLES, RATE_VOLUME, SETTLED, WARM_UP};

/// What a rate is tested for.
pub(crate) struct Aim {
    /// The baseline counts as at least this.
    pub floor: f64,
    /// The rise to find: `step`, or this part of the baseline.
    pub step: f64,
    pub part: f64,
    pub threshold: f64,
    pub samples: usize,
}

#[derive(Default)]
pub(crate) struct Rate {
    /// Decayed sums.
    hits: f64,
    calls: f64,
    learned: u32,
    pub test: Test,
}

impl Rate {
    pub fn baseline(&self) -> f64 {
        (self.hits / self.calls.max(1.0)).min(1.0)
    }

    /// Learns the baseline anew.
    pub fn restart(&mut self) {
        (self.hits, self.calls, self.learned) = (0.0, 0.0, 0);
        self.test.interrupt();
    }

    /// `count` calls have the property; `hits` says when, and in which traces. True: the deviation is the new normal.
    pub fn step(&mut self, count: f64, hits: &Hits, calls: &Hits, aim: &Aim, now: u64) -> bool {
        let n = calls.total().max(1.0);
        let rate = (count / n).min(1.0);
        if self.learned < SETTLED {
            self.learn(rate * hits.sustained(calls, 0.0, UNEVEN), n);
            return false;
        }
        // One hit more on each side: a short history without errors does not prove that there are none.
        let usual = ((self.hits + 1.0) / (self.calls + 2.0)).clamp(aim.floor, 0.99);
        let (seen, effect) = if rate > usual {
            // A small rise would be lost by a wrong guess that it is a burst, and a large one would not.
            let uneven = if rate - usual > 5.0 * aim.step {
                SLIGHTLY_UNEVEN
            } else {
                UNEVEN
            };
            let effect = (rate - usual) * hits.sustained(calls, usual, uneven);
            (usual + effect, effect)
        } else {
            // To be below the floor is no deviation.
            (rate, (rate - self.baseline()).min(0.0))
        };
        let binomial = |rate: f64| rate * (1.0 - rate) / n;
        let variance = binomial(usual) * hits.clustering() * (1.0 + 2.5 * n / self.calls.max(n));
        let noisy = variance + self.test.noise();
        // High rates are chronic, and move with the load.
        let step = aim
            .step
            .max(aim.part * usual * (1.0 + 8.0 * usual))
            .max(2.0 * noisy.sqrt());
        let step = step.min(0.9 * (1.0 - usual));
        let raised = usual + step;
        let per_call =
            seen * (raised / usual).ln() + (1.0 - seen) * ((1.0 - raised) / (1.0 - usual)).ln();
        let evidence = Evidence {
            effect,
            step,
            variance,
            own_variance: variance.max(binomial(seen.min(0.5)) * hits.clustering()),
            log_ratio: n * per_call * binomial(usual) / noisy,
            calls: n,
        };
        let rule = Rule {
            threshold: aim.threshold + 1.5 * (RATE_VOLUME / n).ln().max(0.0),
            samples: aim.samples,
            may_fire: self.learned >= WARM_UP,
        };
        let (earlier, current) = self.test.step(evidence, rule, now);
        if let Earlier::Learn(run) = earlier {
            for held in run {
                self.learn((usual + held.effect).clamp(0.0, 1.0), held.calls);
            }
        }
        if current == Current::Learn {
            self.learn(seen, n);
        }
        current == Current::Restart
    }

    fn learn(&mut self, rate: f64, calls: f64) {
        let samples = RATE_HITS / (self.baseline() * calls).max(1e-9);
        let keep = 1.0
            - 1.0
                / self
                    .test
                    .memory(samples.clamp(*RATE_SAMPLES.start(), *RATE_SAMPLES.end()));
        self.hits = self.hits * keep + rate * calls;
        self.calls = self.calls * keep + calls;
        self.learned = self.learned.saturating_add(1);
    }

    pub fn write(&self, out: &mut Writer) {
        out.floats(&[self.hits.max(0.0), self.calls]);
        out.number(self.learned);
        self.test.write(out);
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let [hits, calls] = input.floats()?;
        Ok(Self {
            hits,
            calls,
            learned: input.number()?,
            test: Test::read(input)?,
        })
    }
}
