//! The causes of ongoing errors, so that each is logged once.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use crate::limits::{LOG_PAUSE, LOGGED_CAUSES};

/// When each cause last occurred.
#[derive(Debug, Default)]
pub struct Causes(Mutex<BTreeMap<String, Instant>>);

impl Causes {
    /// Whether the cause has not occurred for [`LOG_PAUSE`].
    pub fn is_new(&self, cause: String, now: Instant) -> bool {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        seen.retain(|_, last| now.duration_since(*last) < LOG_PAUSE);
        let is_new = seen.insert(cause, now).is_none();
        if seen.len() > LOGGED_CAUSES {
            seen.pop_first();
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_new_only_after_it_has_stopped() {
        let (causes, start) = (Causes::default(), Instant::now());
        let is_new =
            |cause: &str, halves| causes.is_new(cause.to_owned(), start + LOG_PAUSE / 2 * halves);
        assert!(is_new("refused", 0));
        assert!((1..5).all(|halves| !is_new("refused", halves)));
        assert!(is_new("unresolved", 5));
        assert!(is_new("refused", 7));
    }
}
