//! Reading the decision log into the decision index, and how much of that log a start needs.

use std::collections::VecDeque;

use vivace_sampler::{Sampler, Step, StepError};

use crate::limits::INDEX_MARK_INTERVAL;

/// Times and offsets of some steps that count, oldest first.
#[derive(Default)]
pub struct Marks(VecDeque<(u64, u64)>);

impl Marks {
    pub fn push(&mut self, step: &Step, offset: u64) {
        // After a truncation offsets go back.
        while self
            .0
            .pop_back_if(|(_, marked)| *marked >= offset)
            .is_some()
        {}
        let interval = INDEX_MARK_INTERVAL.as_nanos() as u64;
        if self
            .0
            .back()
            .is_none_or(|(time, _)| step.time >= time.saturating_add(interval))
        {
            self.0.push_back((step.time, offset));
        }
    }

    /// The offset from which the log has all steps since a time.
    pub fn first_since(&mut self, since: u64) -> u64 {
        while self.0.get(1).is_some_and(|(time, _)| *time <= since) {
            self.0.pop_front();
        }
        self.0.front().map_or(0, |(_, offset)| *offset)
    }
}

/// What a start learns from the decision log.
pub struct Restored {
    pub sampler: Sampler,
    pub marks: Marks,
    /// Number 0 if there is none.
    pub last: Step,
}

impl Restored {
    pub fn new(sampler: Sampler) -> Self {
        Self {
            sampler,
            marks: Marks::default(),
            last: Step::default(),
        }
    }

    /// Takes in the next record. Fails for one of a newer release: going on without it would decide its traces again.
    pub fn read(&mut self, partition: u32, offset: u64, record: &[u8]) -> Result<(), StepError> {
        match Step::decode(record) {
            Ok(step) if step.number > self.last.number => {
                self.sampler.restore(&step);
                self.marks.push(&step, offset);
                self.last = step;
            }
            // A write that was retried, or one of a sampler that was overtaken.
            Ok(_) => {}
            Err(error @ StepError::Malformed(_)) => {
                tracing::error!(partition, offset, %error, "failed to decode a record of the decision log; skipping it");
            }
            Err(newer) => return Err(newer),
        }
        Ok(())
    }

    /// Unless the last step is of this adaptive log, nothing in that log is decided. Keeps stay.
    pub fn belongs_to(&mut self, log: u64) {
        if self.last.position.log != log {
            self.last = Step {
                number: self.last.number,
                ..Step::default()
            };
        }
    }

    /// Nothing below this offset can be read any more.
    pub fn begins_at(&mut self, start: u64) {
        self.last.floor = self.last.floor.max(start);
        self.last.done = self.last.done.max(start);
    }
}
