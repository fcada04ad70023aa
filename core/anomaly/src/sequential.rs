//! The test that all signals share: a CUSUM of log-likelihood ratios, with learned noise and a minimum duration.

use crate::codec::{Parsed, Reader, Writer};
use crate::recurrence::{Excursion, Recurrence};
use crate::tuning::{LONGEST_EPISODE, NOISE_SAMPLES, QUIET};

/// One sample gives at most this part of the threshold.
const CAP: f64 = 0.4;

/// An effect must be this many times the deviation of the noise, however many calls there are.
const WANDERING: f64 = 5.0;

/// A run that has not fired after this many samples is normal.
const LONGEST_RUN: usize = 10;

/// Noise is measured on a moving average with this weight, which has the variance of a mean of `SMOOTHED_SAMPLES`.
const SMOOTHING: f64 = 0.4;
const SMOOTHED_SAMPLES: f64 = (2.0 - SMOOTHING) / SMOOTHING;

/// What one sample says of a signal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Evidence {
    /// How far it is above the baseline.
    pub effect: f64,
    /// The effect that the test is made for.
    pub step: f64,
    /// The sampling variance of the effect if nothing has changed, and if it is real.
    pub variance: f64,
    pub own_variance: f64,
    /// ln of how much likelier the sample is with `step` than without.
    pub log_ratio: f64,
    pub calls: f64,
}

/// What decides a test.
#[derive(Clone, Copy)]
pub(crate) struct Rule {
    pub threshold: f64,
    pub samples: usize,
    /// False during warm-up.
    pub may_fire: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Normal,
    /// Abnormal as it often is.
    Chronic,
    Suspect,
    Firing,
}

/// What the baseline is to do with the samples that it has held back.
pub(crate) enum Earlier {
    Hold,
    Learn(Vec<Evidence>),
    Discard,
}

/// And with this one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Current {
    Hold,
    Learn,
    Discard,
    /// The deviation has lasted so long that it is the new normal.
    Restart,
}

/// How much more a signal varies than sampling explains: wandering, the lag of the baseline, calls that depend on each other.
#[derive(Default)]
struct Noise {
    smoothed: f64,
    /// The signal is well below its baseline.
    is_improving: bool,
    /// Means of the square of `smoothed`, and of what sampling alone would make of it.
    observed: f64,
    expected: f64,
    samples: f64,
}

impl Noise {
    /// For one sample, such that a sum over a few has the right variance although their noise is correlated.
    fn variance(&self) -> f64 {
        let uncertainty = 1.0 + 15.0 / self.samples.max(1.0);
        SMOOTHED_SAMPLES * (self.observed * uncertainty - 1.25 * self.expected).max(0.0)
    }

    fn learn(&mut self, evidence: &Evidence) {
        let deviation = (evidence.variance + self.variance()).sqrt();
        let bound = (3.5 * deviation).max(evidence.step / 2.0);
        self.smoothed += SMOOTHING * (evidence.effect.clamp(-bound, bound) - self.smoothed);
        // An improvement is no noise, although the baseline takes a while to follow it.
        self.is_improving = self.smoothed < -(1.5 * deviation).max(evidence.step / 4.0);
        if self.is_improving {
            return;
        }
        self.samples = (self.samples + 1.0).min(NOISE_SAMPLES);
        self.observed += (self.smoothed.powi(2) - self.observed) / self.samples;
        self.expected += (evidence.variance / SMOOTHED_SAMPLES - self.expected) / self.samples;
    }
}

/// A run that has passed the threshold.
struct Alarm {
    excursion: Excursion,
    /// Unix seconds of the last abnormal sample, and normal ones since.
    last_fired: u64,
    quiet: u8,
    is_chronic: bool,
}

#[derive(Default)]
pub(crate) struct Test {
    noise: Noise,
    recurrence: Recurrence,
    /// The samples since the signal was last normal, and when the first ended.
    run: Vec<Evidence>,
    started: u64,
    score: f64,
    /// Samples of the run that reached the cap.
    strong: u8,
    alarm: Option<Alarm>,
}

impl Test {
    pub fn noise(&self) -> f64 {
        self.noise.variance()
    }

    /// Samples that a baseline should remember: few while it is too high, to catch up.
    pub fn memory(&self, usual: f64) -> f64 {
        if self.noise.is_improving { 8.0 } else { usual }
    }

    pub fn is_idle(&self) -> bool {
        self.run.is_empty() && self.alarm.is_none()
    }

    /// An alarm whose episode is over, although there were too few samples to end it.
    pub fn has_faded(&self, now: u64) -> bool {
        self.alarm
            .as_ref()
            .is_some_and(|alarm| alarm.quiet > 0 && now >= alarm.last_fired + QUIET)
    }

    pub fn has_alarm(&self) -> bool {
        self.alarm.is_some()
    }

    pub fn level(&self) -> Level {
        match &self.alarm {
            Some(alarm) if alarm.is_chronic => Level::Chronic,
            Some(_) => Level::Firing,
            None if self.strong == 0 => Level::Normal,
            None if self.recurrence.expects(&self.excursion()) => Level::Chronic,
            None => Level::Suspect,
        }
    }

    /// Unix seconds of the first and the last abnormal sample.
    pub fn times(&self, now: u64) -> (u64, u64) {
        let of_alarm = |alarm: &Alarm| (alarm.excursion.started, alarm.last_fired);
        self.alarm.as_ref().map_or((self.started, now), of_alarm)
    }

    /// The mean of the abnormal samples.
    pub fn effect(&self) -> f64 {
        let alarm = self.alarm.as_ref();
        alarm.map_or_else(
            || self.mean(|one| one.effect),
            |alarm| alarm.excursion.effect,
        )
    }

    /// Forgets what is going on, and keeps what it has learned.
    pub fn interrupt(&mut self) {
        self.take_run();
        self.alarm = None;
    }

    pub fn step(&mut self, evidence: Evidence, rule: Rule, now: u64) -> (Earlier, Current) {
        self.recurrence.advance(now);
        if self.alarm.is_some() {
            return (Earlier::Hold, self.follow_alarm(&evidence, now));
        }
        let cap = CAP * rule.threshold;
        let gain = evidence.log_ratio.min(cap);
        let earlier = match self.run.is_empty() || self.continues_run(&evidence, gain) {
            true => Earlier::Hold,
            false => self.end_run(),
        };
        if self.run.is_empty() {
            let is_raised = gain > -1.5 && evidence.effect > evidence.step / 4.0;
            if !is_raised {
                self.noise.learn(&evidence);
                return (earlier, Current::Learn);
            }
            self.started = now;
        }
        self.run.push(evidence);
        self.score = (self.score + gain).max(0.0);
        self.strong += u8::from(gain >= cap);
        if !rule.may_fire || !self.is_significant(&rule) {
            return (earlier, Current::Hold);
        }
        let excursion = self.excursion();
        self.alarm = Some(Alarm {
            is_chronic: self.recurrence.expects(&excursion),
            excursion,
            last_fired: now,
            quiet: 0,
        });
        self.take_run();
        (Earlier::Discard, Current::Discard)
    }

    /// Only the last samples count: over a longer time, wandering adds up to any threshold.
    fn is_significant(&self, rule: &Rule) -> bool {
        let Some(first) = self.run.len().checked_sub(rule.samples) else {
            return false;
        };
        let gain = |one: &Evidence| one.log_ratio.min(CAP * rule.threshold);
        let (last, before) = (&self.run[first..], self.run[..first].last());
        let score = last.iter().map(gain).sum::<f64>() + before.map_or(0.0, gain).max(0.0);
        let effect = last.iter().map(|one| one.effect).sum::<f64>() / last.len() as f64;
        score >= rule.threshold
            && last.last().is_some_and(|one| one.log_ratio > 0.0)
            && last.iter().filter(|one| one.log_ratio <= 0.0).count() <= 1
            && effect >= WANDERING * (self.noise() / SMOOTHED_SAMPLES).sqrt()
    }

    fn mean(&self, of: impl Fn(&Evidence) -> f64) -> f64 {
        self.run.iter().map(of).sum::<f64>() / self.run.len().max(1) as f64
    }

    fn excursion(&self) -> Excursion {
        Excursion {
            started: self.started,
            samples: self.run.len() as u32,
            effect: self.effect(),
        }
    }

    /// A run is one event. Otherwise a burst and the noise around it would add up to an episode.
    fn continues_run(&self, evidence: &Evidence, gain: f64) -> bool {
        let (mean, length) = (self.effect(), self.run.len() as f64);
        let variance =
            (self.mean(|one| one.own_variance) * length + evidence.own_variance) / length;
        let limit = if gain > 0.0 { 9.0 } else { 6.0 };
        let is_apart = (evidence.effect - mean).powi(2) > limit * (variance + self.noise());
        let has_dropped = is_apart && evidence.effect < mean / 2.0;
        let has_jumped = is_apart && evidence.effect > mean * 2.0 && self.strong == 0;
        let was_normal = self.run.last().is_some_and(|last| last.log_ratio <= 0.0);
        let has_faded = gain <= 0.0 && (was_normal || self.score + gain <= 0.0);
        !has_dropped && !has_jumped && !has_faded && self.run.len() < LONGEST_RUN
    }

    fn take_run(&mut self) -> Vec<Evidence> {
        (self.score, self.strong) = (0.0, 0);
        std::mem::take(&mut self.run)
    }

    fn end_run(&mut self) -> Earlier {
        let (excursion, strong) = (self.excursion(), self.strong);
        let run = self.take_run();
        if strong >= 2 {
            self.recurrence.record(&excursion);
        }
        // A burst is neither the baseline nor its noise.
        if strong > 0
            && run.len() < LONGEST_RUN
            && run.iter().any(|one| one.effect > 1.5 * one.step)
        {
            return Earlier::Discard;
        }
        run.iter().for_each(|evidence| self.noise.learn(evidence));
        Earlier::Learn(run)
    }

    fn follow_alarm(&mut self, evidence: &Evidence, now: u64) -> Current {
        let Some(alarm) = &mut self.alarm else {
            return Current::Learn;
        };
        let excursion = &mut alarm.excursion;
        if now >= excursion.started + LONGEST_EPISODE && evidence.log_ratio > 0.0 {
            self.alarm = None;
            return Current::Restart;
        }
        if evidence.log_ratio > 0.0 {
            (alarm.last_fired, alarm.quiet) = (now, 0);
            excursion.samples = excursion.samples.saturating_add(1);
            excursion.effect +=
                (evidence.effect - excursion.effect) / f64::from(excursion.samples.min(8));
            alarm.is_chronic &= self.recurrence.expects(excursion);
            return Current::Discard;
        }
        alarm.quiet = alarm.quiet.saturating_add(1);
        if alarm.quiet >= 2 && (alarm.is_chronic || now >= alarm.last_fired + QUIET) {
            self.recurrence.record(excursion);
            self.alarm = None;
        }
        Current::Discard
    }

    pub fn write(&self, out: &mut Writer) {
        out.floats(&[self.noise.observed, self.noise.expected, self.noise.samples]);
        self.recurrence.write(out);
        out.list(self.alarm.iter(), |out, alarm| {
            alarm.excursion.write(out);
            out.number(alarm.last_fired);
            out.number(alarm.is_chronic);
        });
    }

    pub fn read(input: &mut Reader<'_>) -> Parsed<Self> {
        let [observed, expected, samples] = input.floats()?;
        let recurrence = Recurrence::read(input)?;
        let mut alarm: Vec<Alarm> = input.list(1, |input| {
            Ok(Alarm {
                excursion: Excursion::read(input)?,
                last_fired: input.number()?,
                quiet: 0,
                is_chronic: input.flag()?,
            })
        })?;
        Ok(Self {
            noise: Noise {
                observed,
                expected,
                samples,
                ..Noise::default()
            },
            recurrence,
            alarm: alarm.pop(),
            ..Self::default()
        })
    }
}
