//! Counts the pauses of long work.

use std::cell::Cell;

use vivace_pause::{Yield, never};

thread_local! {
    static COUNT: Cell<u64> = const { Cell::new(0) };
}

/// A pause that never yields, and counts its calls on this thread.
pub fn counted() -> Yield {
    COUNT.set(COUNT.get() + 1);
    never()
}

/// Returns the calls of [`counted`] on this thread, and resets their count.
pub fn take() -> u64 {
    COUNT.take()
}
