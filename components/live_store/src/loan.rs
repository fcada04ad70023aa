//! Room of live batches for others.

use std::rc::Rc;

use vivace_shards::memory::{Charge, Kind, charge};

use crate::store::{Inner, Store};

/// Bytes that are charged for other batches, and that live ones may not take while this exists.
pub struct Loan {
    store: Rc<Inner>,
    charge: Charge,
}

impl Store {
    /// Room for batches that were read back from the log and are kept elsewhere. Nothing at first.
    pub fn lend(&self) -> Loan {
        Loan {
            store: Rc::clone(&self.inner),
            charge: charge(0, Kind::Background),
        }
    }
}

impl Loan {
    /// Takes so much more, at the cost of the oldest batches in memory. Most of the room may be lent, not all.
    pub fn grow(&mut self, bytes: u64) {
        let all = self.charge.bytes() + bytes;
        self.charge.shrink_to(0);
        self.charge = charge(all, Kind::Background);
        let mut state = self.store.state.borrow_mut();
        state.lent += bytes;
        let limit = state.live_limit(&self.store.config);
        while state.live_bytes > limit && state.evict_oldest() {}
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.store.state.borrow_mut().lent -= self.charge.bytes();
    }
}
