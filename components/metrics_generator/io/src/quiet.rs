//! What may come too often, such as a log, is let through a few times, then counted.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use crate::limits::LOG_PAUSE;

/// Lets some through in each [`LOG_PAUSE`].
#[derive(Debug)]
pub struct Quiet {
    most: u32,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    began: Option<Instant>,
    told: u32,
    kept: u64,
}

impl Quiet {
    pub fn new(most: u32) -> Self {
        Self {
            most,
            state: Mutex::default(),
        }
    }

    /// Calls `tell` if it is time to, with how many messages were kept back since the last one.
    pub fn tell(&self, tell: impl FnOnce(u64)) {
        if let Some(kept) = self.take() {
            tell(kept);
        }
    }

    /// Some if one more is let through, with how many were not since the last one.
    pub fn take(&self) -> Option<u64> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.began.is_none_or(|began| began.elapsed() >= LOG_PAUSE) {
            state.began = Some(Instant::now());
            state.told = 0;
        }
        if state.told == self.most {
            state.kept += 1;
            return None;
        }
        state.told += 1;
        Some(std::mem::take(&mut state.kept))
    }
}
