//! Lets the blocks of a lookup wait for the bucket side by side, and decode one after the other.
//!
//! A shard decodes on one thread anyway. Blocks that took turns at each pause would have all their rows in memory at once.
//! Blocks with a trace that is large for the shard's memory take turns across all lookups of the shard.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::{Poll, Waker};

#[derive(Default)]
pub(crate) struct Turn {
    holder: Cell<Option<u64>>,
    tickets: Cell<u64>,
    waiting: RefCell<Vec<Waker>>,
}

impl Turn {
    /// Names one lookup in one block.
    pub fn ticket(&self) -> u64 {
        self.tickets.replace(self.tickets.get() + 1)
    }

    /// Waits until no other ticket has it.
    pub async fn take(&self, ticket: u64) {
        poll_fn(|context| {
            if self.holder.get().is_none_or(|holder| holder == ticket) {
                self.holder.set(Some(ticket));
                return Poll::Ready(());
            }
            let mut waiting = self.waiting.borrow_mut();
            if !waiting.iter().any(|one| one.will_wake(context.waker())) {
                waiting.push(context.waker().clone());
            }
            Poll::Pending
        })
        .await
    }

    /// Does nothing unless the ticket has it.
    pub fn give_up(&self, ticket: u64) {
        if self.holder.get() == Some(ticket) {
            self.holder.set(None);
            self.waiting.take().into_iter().for_each(Waker::wake);
        }
    }
}
