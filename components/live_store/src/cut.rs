//! Traces that were too large, for whoever reads what is there of them.

use std::collections::{HashSet, VecDeque};

use vivace_model::TraceId;

use crate::limits::CUT_TRACES;

/// The latest ones, by tenant and id.
#[derive(Default)]
pub(crate) struct CutTraces {
    known: HashSet<(Box<str>, TraceId)>,
    /// The oldest first.
    order: VecDeque<(Box<str>, TraceId)>,
}

impl CutTraces {
    pub fn add(&mut self, tenant: &str, trace: TraceId) {
        let cut = (Box::from(tenant), trace);
        if !self.known.insert(cut.clone()) {
            return;
        }
        self.order.push_back(cut);
        if self.order.len() > CUT_TRACES
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
    }

    pub fn contains(&self, tenant: &str, trace: TraceId) -> bool {
        self.known.contains(&(Box::from(tenant), trace))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_make_room() {
        let id = |number: usize| TraceId((number as u128).to_be_bytes());
        let mut cut = CutTraces::default();
        for number in 0..=CUT_TRACES {
            for _ in 0..2 {
                cut.add("a", id(number));
            }
        }
        assert!(!cut.contains("a", id(0)) && !cut.contains("b", id(1)));
        assert!(cut.contains("a", id(1)) && cut.contains("a", id(CUT_TRACES)));
        assert_eq!(cut.known.len(), cut.order.len());
    }
}
