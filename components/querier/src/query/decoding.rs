//! Lets the large chunks of a shard decode one at a time, in the order of their jobs.
//!
//! Decoding needs several times the memory of what it leaves behind. A shard has one CPU, so chunks that decode side by side finish no
//! sooner, and all hold that memory at once. Their reads still overlap: a chunk gives up its turn while it waits for the store.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use vivace_admission::{JobRank, current_job_rank};
use vivace_shards::time::{Instant, timeout};

/// A turn ends after this time, so that a job which is not polled, or waits for something else, delays the others no longer.
const MAX_TURN: Duration = Duration::from_millis(250);

type Position = (JobRank, u64);

/// The turns of one shard.
#[derive(Default)]
pub(super) struct Decoders {
    /// Whose turn it is, and since when.
    current: Cell<Option<(Position, Instant)>>,
    waiting: RefCell<BTreeMap<Position, Waker>>,
    next: Cell<u64>,
}

/// A chunk that takes turns. Dropping it ends its turn.
pub(super) struct Decoder {
    all: Rc<Decoders>,
    number: Position,
}

impl Decoders {
    pub fn add(self: &Rc<Self>) -> Decoder {
        Decoder {
            all: Rc::clone(self),
            number: (current_job_rank(), self.next.replace(self.next.get() + 1)),
        }
    }

    fn pass_on(&self) {
        let next = self.waiting.borrow_mut().pop_first();
        let turn = next.as_ref().map(|(number, _)| (*number, Instant::now()));
        self.current.set(turn);
        if let Some((_, waker)) = next {
            waker.wake();
        }
    }
}

impl Decoder {
    pub async fn take_turn(&self) {
        let all = &self.all;
        let mut has_waited = false;
        while let Some((_, since)) = all.current.get() {
            let turn = poll_fn(|context| {
                let mut waiting = all.waiting.borrow_mut();
                // Only its turn takes a chunk off the list.
                if has_waited && !waiting.contains_key(&self.number) {
                    return Poll::Ready(());
                }
                has_waited = true;
                waiting.insert(self.number, context.waker().clone());
                Poll::Pending
            });
            let left = MAX_TURN.saturating_sub(since.elapsed());
            if timeout(left, turn).await.is_ok() {
                return;
            }
            let is_over = |(_, since): (Position, Instant)| since.elapsed() >= MAX_TURN;
            if all.current.get().is_some_and(is_over) {
                all.pass_on();
            }
        }
        all.current.set(Some((self.number, Instant::now())));
    }

    pub fn end_turn(&self) {
        self.all.waiting.borrow_mut().remove(&self.number);
        if matches!(self.all.current.get(), Some((number, _)) if number == self.number) {
            self.all.pass_on();
        }
    }
}

impl Drop for Decoder {
    fn drop(&mut self) {
        self.end_turn();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use vivace_shards::runtime::{Config, run};

    use super::*;

    fn on_a_shard<W: Future<Output = ()> + 'static>(test: fn(Rc<Decoders>) -> W) {
        let config = Config {
            shards: 1,
            pin: false,
            ..Config::default()
        };
        run(config, move || test(Rc::default()).map(Ok)).unwrap();
    }

    #[test]
    fn the_oldest_chunk_is_next_and_one_that_is_gone_is_skipped() {
        on_a_shard(|all| async move {
            let [gone, old, young, first] = [(); 4].map(|()| all.add());
            let current = || all.current.get().map(|(number, _)| number);
            first.take_turn().await;
            let mut turns = (pin!(young.take_turn()), pin!(old.take_turn()));
            assert!(turns.0.as_mut().now_or_never().is_none());
            assert!(turns.1.as_mut().now_or_never().is_none());
            assert!(gone.take_turn().now_or_never().is_none());
            drop(gone);
            drop(first);
            assert_eq!(current(), Some(old.number));
            turns.1.await;
            old.end_turn();
            assert_eq!(current(), Some(young.number));
            turns.0.await;
            young.end_turn();
            assert_eq!(current(), None);
        });
    }

    #[test]
    fn a_turn_that_is_never_given_up_ends() {
        on_a_shard(|all| async move {
            let (stuck, other, began) = (all.add(), all.add(), Instant::now());
            stuck.take_turn().await;
            other.take_turn().await;
            assert!(began.elapsed() >= MAX_TURN);
            // It does not end the turn of the next one.
            drop(stuck);
            assert_eq!(all.current.get().unwrap().0, other.number);
        });
    }
}
