//! What is normal for one operation, and its three tests: a latency shift, the share of slow calls, and the error rate.

use std::sync::Arc;

use vivace_sampling::operations::Operation;

use crate::codec::{Parsed, Reader, Writer};
use crate::episode::{Finding, Kind, Measure};
use crate::histogram::{BUCKETS, Counts, Distribution, bucket, nanos_at};
use crate::latency;
use crate::limits::INTERVAL;
use crate::rate::{Aim, Rate};
use crate::sample::{Sample, UNEVEN};
use crate::sequential::{Current, Earlier, Evidence, Level, Rule, Test};
use crate::tuning::*;

/// What the recorder compares each call with.
#[derive(Clone, Copy)]
pub(crate) struct Thresholds {
    /// Buckets: the upper quartile, and well above the 99th percentile.
    pub high: u8,
    pub slow: u8,
    pub outlier_nanos: u64,
}

impl Thresholds {
    pub const NONE: Self = Self {
        high: BUCKETS as u8,
        slow: BUCKETS as u8,
        outlier_nanos: u64::MAX,
    };
}

pub(crate) struct Baseline {
    pub operation: Arc<Operation>,
    /// Unix seconds.
    pub last_seen: u64,
    pub thresholds: Thresholds,
    /// Calls that are too few for a sample so far.
    partial: Sample,
    durations: Distribution,
    /// Samples in `durations`.
    learned: u32,
    /// The samples of the run of `shift`, which are learned if it ends without an alarm.
    held: Counts,
    shift: Test,
    tail: Rate,
    /// The 99th percentile of the last sample with slow calls.
    tail_nanos: f64,
    errors: Rate,
}

impl Baseline {
    /// With its histograms, names and runs, generously.
    pub const BYTES: usize = size_of::<Self>() + 1400;

    pub fn new(operation: Arc<Operation>) -> Self {
        Self {
            operation,
            last_seen: 0,
            thresholds: Thresholds::NONE,
            partial: Sample::default(),
            durations: Distribution::default(),
            learned: 0,
            held: Counts::default(),
            shift: Test::default(),
            tail: Rate::default(),
            tail_nanos: 0.0,
            errors: Rate::default(),
        }
    }

    pub fn is_warm(&self) -> bool {
        self.learned >= WARM_UP
    }

    /// The lowest are evicted first.
    pub fn worth(&self, now: u64) -> f64 {
        let idle = now.saturating_sub(self.last_seen) as f64;
        (self.durations.total() + self.partial.tally.calls.total()) / (1.0 + idle / 3600.0)
    }

    /// Takes the calls of an interval.
    pub fn add(&mut self, mut sample: Sample, tuning: &Tuning, now: u64) {
        let is_stale = now > self.last_seen + STALE && self.durations.total() > LATENCY_CALLS / 2.0;
        if is_stale {
            self.interrupt();
            self.durations.scale(50.0 / self.durations.total());
            self.learned = self.learned.min(WARM_UP - 5);
        }
        self.last_seen = now;
        if self.partial.tally.calls.total() > 0.0 {
            sample.add(&std::mem::take(&mut self.partial));
        }
        if sample.durations.total() < f64::from(SAMPLE_CALLS) {
            self.partial = sample;
            return;
        }
        let tally = &sample.tally;
        let aim = Aim {
            floor: 0.0003,
            step: tuning.error_step,
            part: tuning.error_part,
            threshold: tuning.threshold + ERROR_MARGIN,
            samples: tuning.samples,
        };
        if self
            .errors
            .step(tally.errors.total(), &tally.errors, &tally.calls, &aim, now)
        {
            self.accept(Kind::ErrorRate);
        }
        if self.learned < SETTLED || self.durations.total() < 1.0 {
            self.learn(&sample.durations, 1);
        } else if self.test_tail(&sample, tuning, now) || self.test_shift(&sample, tuning, now) {
            self.accept(Kind::Latency);
        }
        // A shift makes slow calls too.
        if self.shift.has_alarm() {
            self.tail.test.interrupt();
        }
        if self.tail.test.is_idle() && self.shift.level() == Level::Normal {
            self.thresholds = self.derive_thresholds(tuning);
        }
    }

    /// Takes the present behaviour as normal: the baseline is learned anew.
    pub fn accept(&mut self, kind: Kind) {
        match kind {
            Kind::ErrorRate => self.errors.restart(),
            Kind::Latency => {
                (self.durations, self.held, self.learned) = Default::default();
                self.shift.interrupt();
                self.tail.restart();
            }
            _ => {}
        }
    }

    fn interrupt(&mut self) {
        self.held = Counts::default();
        for test in [&mut self.shift, &mut self.tail.test, &mut self.errors.test] {
            test.interrupt();
        }
    }

    /// True: the deviation is the new normal.
    fn test_tail(&mut self, sample: &Sample, tuning: &Tuning, now: u64) -> bool {
        let aim = Aim {
            floor: 0.0015,
            step: tuning.error_step,
            part: 1.0,
            threshold: tuning.threshold + TAIL_MARGIN,
            samples: tuning.samples,
        };
        let (slow, tally) = (
            sample.durations.from(self.thresholds.slow.into()),
            &sample.tally,
        );
        let is_accepted = self.tail.step(slow, &tally.slow, &tally.calls, &aim, now);
        if !self.tail.test.is_idle() && self.tail.test.times(now).1 == now && slow > 0.0 {
            self.tail_nanos = sample.durations.quantile_nanos(0.99);
        }
        is_accepted
    }

    /// True: the deviation is the new normal.
    fn test_shift(&mut self, sample: &Sample, tuning: &Tuning, now: u64) -> bool {
        let (calls, tally) = (sample.durations.total(), &sample.tally);
        let latency::Shift {
            log_factor: mut effect,
            variance,
        } = latency::estimate(&self.durations, &sample.durations);
        let noisy = variance + self.shift.noise();
        let smallest = (MIN_SHIFT_NANOS / self.durations.quantile_nanos(0.5)).ln_1p();
        let step = tuning.ratio.ln().max(smallest).max(3.0 * noisy.sqrt());
        if effect > step / 4.0 {
            let usual = self.durations.share_from(self.thresholds.high.into());
            effect *= tally.high.sustained(&tally.calls, usual, UNEVEN);
        }
        let evidence = Evidence {
            effect,
            step,
            variance,
            own_variance: variance,
            log_ratio: step * (effect - step / 2.0) / noisy,
            calls,
        };
        let rule = Rule {
            threshold: tuning.threshold + 3.0 * (LATENCY_VOLUME / calls).ln().max(0.0),
            samples: tuning.samples,
            may_fire: self.is_warm(),
        };
        let (earlier, current) = self.shift.step(evidence, rule, now);
        match earlier {
            Earlier::Hold => {}
            Earlier::Discard => self.held = Counts::default(),
            Earlier::Learn(run) => {
                let held = std::mem::take(&mut self.held);
                self.learn(&held, run.len() as u32);
            }
        }
        match current {
            Current::Hold => self.held.add(&sample.durations),
            Current::Learn => self.learn(&sample.durations, 1),
            Current::Discard | Current::Restart => {}
        }
        current == Current::Restart
    }

    fn learn(&mut self, counts: &Counts, samples: u32) {
        if self.tail.test.level() != Level::Normal {
            return;
        }
        let memory = LATENCY_CALLS * f64::from(samples) / counts.total().max(1.0);
        let memory = self
            .shift
            .memory(memory.clamp(*LATENCY_SAMPLES.start(), *LATENCY_SAMPLES.end()));
        self.durations
            .scale((1.0 - 1.0 / memory).powi(samples as i32));
        self.durations.add(counts);
        self.learned = self.learned.saturating_add(samples);
    }

    fn derive_thresholds(&self, tuning: &Tuning) -> Thresholds {
        if self.durations.total() < 1.0 {
            return Thresholds::NONE;
        }
        let [p50, p75, p95, p99] =
            [0.5, 0.75, 0.95, 0.99].map(|quantile| self.durations.quantile_nanos(quantile));
        let slow = (1.5 * p99).max(2.0 * p50).max(p50 + MIN_SLOW_NANOS);
        let deviation = ((p95 / p50).ln() / 1.645).max(0.05);
        // A second mode makes the deviation huge, and a heavy tail too small.
        let outlier = (p50 * (tuning.outlier * deviation).exp()).clamp(2.0 * p99, 10.0 * p99);
        Thresholds {
            high: bucket(p75 as u64) as u8 + 1,
            slow: bucket(slow as u64) as u8 + 1,
            outlier_nanos: match self.is_warm() {
                true => outlier.max(p50 + MIN_OUTLIER_NANOS) as u64,
                false => u64::MAX,
            },
        }
    }

    /// Tests that are abnormal as they often are.
    pub fn is_chronic(&self) -> bool {
        [&self.shift, &self.tail.test, &self.errors.test]
            .iter()
            .any(|test| test.level() == Level::Chronic)
    }

    /// What is suspected or firing.
    pub fn findings(&self, key: u64, now: u64, out: &mut Vec<Finding>) {
        // A test whose operation has no calls any more never learns that the fault is over.
        if now > self.last_seen + QUIET {
            return;
        }
        let mut report = |kind, test: &Test, measure| {
            if test.has_faded(now) {
                return;
            }
            let (started, last_fired) = test.times(now);
            out.push(Finding {
                kind,
                key,
                operation: Arc::clone(&self.operation),
                detail: String::new(),
                is_firing: test.level() == Level::Firing,
                started: started.saturating_sub(INTERVAL),
                last_fired,
                measure,
            });
        };
        let (shift, tail) = (self.shift.level(), self.tail.test.level());
        if shift >= Level::Suspect && shift >= tail {
            let median = self.durations.quantile_nanos(0.5);
            let observed = median * self.shift.effect().min(20.0).exp();
            report(
                Kind::Latency,
                &self.shift,
                Measure::latency(0.5, median, observed, observed),
            );
        } else if tail >= Level::Suspect && shift != Level::Chronic {
            let (p99, slow) = (
                self.durations.quantile_nanos(0.99),
                nanos_at(self.thresholds.slow.into()),
            );
            report(
                Kind::Latency,
                &self.tail.test,
                Measure::latency(0.99, p99, self.tail_nanos.max(slow), slow),
            );
        }
        if self.errors.test.level() >= Level::Suspect {
            let baseline = self.errors.baseline();
            let observed = (baseline + self.errors.test.effect()).clamp(0.0, 1.0);
            report(
                Kind::ErrorRate,
                &self.errors.test,
                Measure {
                    baseline,
                    observed,
                    ..Measure::default()
                },
            );
        }
    }

    pub fn write(&self, out: &mut Writer) {
        out.operation(&self.operation);
        out.number(self.last_seen);
        out.0.extend([self.thresholds.high, self.thresholds.slow]);
        out.key(self.thresholds.outlier_nanos);
        self.durations.write(out);
        out.number(self.learned);
        self.shift.write(out);
        self.tail.write(out);
        self.errors.write(out);
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let empty = Self::new(input.operation()?);
        Ok(Self {
            last_seen: input.number()?,
            thresholds: Thresholds {
                high: input.byte()?,
                slow: input.byte()?,
                outlier_nanos: input.key()?,
            },
            durations: Distribution::read(input)?,
            learned: input.number()?,
            shift: Test::read(input)?,
            tail: Rate::read(input)?,
            errors: Rate::read(input)?,
            ..empty
        })
    }
}
