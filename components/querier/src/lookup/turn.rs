//! Lets the blocks of a lookup wait for the bucket side by side, and decode one after the other.
//!
//! A shard decodes on one thread anyway. Blocks that took turns at each pause would have all their rows in memory at once.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::{Poll, Waker};

use uuid::Uuid;

#[derive(Default)]
pub(crate) struct Turn {
    holder: Cell<Option<Uuid>>,
    waiting: RefCell<Vec<Waker>>,
}

impl Turn {
    /// Waits until no other block has it.
    pub async fn take(&self, block: Uuid) {
        poll_fn(|context| {
            if self.holder.get().is_none_or(|holder| holder == block) {
                self.holder.set(Some(block));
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

    /// Does nothing unless the block has it.
    pub fn give_up(&self, block: Uuid) {
        if self.holder.get() == Some(block) {
            self.holder.set(None);
            self.waiting.take().into_iter().for_each(Waker::wake);
        }
    }
}
