//! Recognizes the rest of a trace that arrives when the trace is forgotten. Keeping it for its shape would store an incomplete trace.

use crate::rates::limits::{
    FRAGMENT_AGE, FRAGMENT_SHARE, ROOT_FRAGMENT_AGE, ROOTLESS_SHARE, SHARE_TRACES,
};
use crate::rates::outline::{Entry, Outline};

const WORDS: usize = 64;

/// What is usual for the recent traces of a partition.
pub struct Arrivals {
    /// All traces, those without a root, and those that came long after their end.
    traces: f32,
    rootless: f32,
    late: f32,
    /// A bit for the hash of each root operation that has arrived in time.
    punctual: [u64; WORDS],
}

impl Default for Arrivals {
    fn default() -> Self {
        Self {
            traces: 0.0,
            rootless: 0.0,
            late: 0.0,
            punctual: [0; WORDS],
        }
    }
}

fn bit(entry: Entry) -> (usize, u64) {
    (
        entry.operation as usize / 64 % WORDS,
        1 << (entry.operation % 64),
    )
}

fn age(outline: &Outline) -> u32 {
    outline.arrived.saturating_sub(outline.end)
}

impl Arrivals {
    /// For a trace at its first vote.
    pub fn count(&mut self, outline: &Outline) {
        let Some(entry) = outline.entry else {
            return;
        };
        if self.traces >= SHARE_TRACES {
            for count in [&mut self.traces, &mut self.rootless, &mut self.late] {
                *count /= 2.0;
            }
        }
        self.traces += 1.0;
        self.rootless += f32::from(entry.has_parent);
        self.late += f32::from(age(outline) > FRAGMENT_AGE);
        if !entry.has_parent && age(outline) <= FRAGMENT_AGE {
            let (word, bit) = bit(entry);
            self.punctual[word] |= bit;
        }
    }

    /// Never in an import or a backlog, and not for a service whose clock is always behind.
    pub fn is_fragment(&self, outline: &Outline) -> bool {
        let is_late = |entry: Entry| match entry.has_parent {
            true => age(outline) > FRAGMENT_AGE,
            false => {
                let (word, bit) = bit(entry);
                age(outline) > ROOT_FRAGMENT_AGE && self.punctual[word] & bit != 0
            }
        };
        outline.entry.is_some_and(is_late) && self.late < self.traces * FRAGMENT_SHARE
    }

    /// Traces without a root are the exception.
    pub fn have_roots(&self) -> bool {
        self.rootless < self.traces * ROOTLESS_SHARE
    }
}
