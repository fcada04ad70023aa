//! Memory of the chunks that are looked at on a shard: taken before a chunk is opened, waited for when others have it.
//!
//! What a chunk needs is known when it has been looked at. What is taken beforehand is what the last ones needed by span; what a chunk
//! needs beyond that it takes on the way. If there is none, its job runs again while fewer chunks are open, and at last one at a time.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use vivace_columns::Room;
use vivace_messages::{LiveStoreError, never_fits};
use vivace_shards::memory::{self, Charge, Kind, OverBudget, charge, try_charge};

use super::decoding::{Decoder, Decoders};
use crate::Error;
use crate::limits::{
    BYTES_PER_SPAN_AT_FIRST, CHUNK_SPANS, CHUNK_SPANS_LEAST, QUEUED_CHUNK_SPANS,
    SHARE_BYTES_PER_SPAN,
};

/// Chunks that may be open while a job runs for the second time, and for the third.
const OPEN_DURING_RERUN: [usize; 2] = [4, 1];

/// A further chunk must leave one in so many bytes of a shard's memory, up to `HEADROOM_BYTES`, for what grows without waiting: open
/// chunks, and the results of jobs.
const HEADROOM_SHARE: u64 = 16;
const HEADROOM_BYTES: u64 = 64 << 20;

/// A shard counts as idle while one in so many bytes of its memory is in use at most.
const IDLE_SHARE: u64 = 16;

/// Lets chunks in; one for each shard.
pub(crate) struct Gate {
    /// Chunks that are open.
    open: Cell<usize>,
    /// Who waits, in the order of coming.
    waiting: RefCell<VecDeque<(u64, Waker)>>,
    next: Cell<u64>,
    /// What recent chunks took by span.
    bytes_per_span: Cell<u64>,
    /// Chunks so far that were let in beside others.
    crowded: Cell<u64>,
    /// Jobs that run again, by their place in `OPEN_DURING_RERUN`.
    reruns: [Cell<usize>; 2],
    decoders: Rc<Decoders>,
}

impl Default for Gate {
    fn default() -> Self {
        Self {
            open: Cell::new(0),
            waiting: RefCell::default(),
            next: Cell::new(0),
            bytes_per_span: Cell::new(BYTES_PER_SPAN_AT_FIRST),
            crowded: Cell::new(0),
            reruns: Default::default(),
            decoders: Rc::default(),
        }
    }
}

/// A chunk's memory. Given back when this is dropped, which lets the next one in.
pub(crate) struct ChunkRoom {
    gate: Rc<Gate>,
    spans: u64,
    charge: RefCell<Charge>,
    used: Cell<u64>,
    most: Cell<u64>,
    refused: Cell<Option<OverBudget>>,
    /// None: the chunk is small, and waits for no other.
    decoder: Option<Decoder>,
}

impl Gate {
    /// Waits for memory for a chunk of so many spans. A chunk that is alone gets in whatever there is: nobody else would make room.
    pub(crate) async fn enter(self: &Rc<Self>, spans: u64) -> Rc<ChunkRoom> {
        let mut turn = Turn {
            gate: self,
            number: None,
        };
        let charge = poll_fn(|context| turn.poll(spans, context)).await;
        let others = self.open.replace(self.open.get() + 1);
        self.crowded.update(|count| count + u64::from(others > 0));
        Rc::new(ChunkRoom {
            gate: Rc::clone(self),
            spans,
            charge: RefCell::new(charge),
            used: Cell::new(0),
            most: Cell::new(0),
            refused: Cell::new(None),
            decoder: (spans > QUEUED_CHUNK_SPANS).then(|| self.decoders.add()),
        })
    }

    /// Runs a job, and again with fewer open chunks if it has found no memory while several were open.
    pub(crate) async fn with_room<T>(
        self: &Rc<Self>,
        job: impl AsyncFn() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut reruns = Vec::new();
        loop {
            let (open, crowded) = (self.open.get(), self.crowded.get());
            let outcome = job().await;
            let lacks_room = matches!(
                outcome,
                Err(Error::Memory { .. }
                    | Error::Gather { .. }
                    | Error::JobOutput { .. }
                    | Error::Live(LiveStoreError::Memory(_)))
            );
            let was_crowded = open > 0 || self.open.get() > 0 || self.crowded.get() > crowded;
            match self.reruns.get(reruns.len()) {
                Some(count) if lacks_room && was_crowded => reruns.push(Rerun::new(self, count)),
                _ => return outcome.map_err(too_large_if_idle),
            }
            // What a job reads before its first chunk needs room too.
            drop(self.enter(0).await);
        }
    }

    /// Whether as many chunks are open as the jobs that run again allow.
    fn is_full(&self) -> bool {
        let mut limits = self.reruns.iter().zip(OPEN_DURING_RERUN);
        limits.any(|(count, most)| count.get() > 0 && self.open.get() >= most)
    }

    fn wake_next(&self) {
        if let Some((_, waker)) = self.waiting.borrow().front() {
            waker.wake_by_ref();
        }
    }

    /// Remembers what a chunk took: more counts at once, less slowly.
    fn learn(&self, spans: u64, bytes: u64) {
        let now = bytes / spans.max(1);
        let before = self.bytes_per_span.get();
        self.bytes_per_span.set(now.max(before - before / 8).max(1));
    }
}

/// A job that has failed for lack of memory has given its own back. If next to nothing is in use now, no retry will find more.
fn too_large_if_idle(error: Error) -> Error {
    match error {
        Error::Memory { .. } | Error::Gather { .. } | Error::JobOutput { .. }
            if memory::used() <= memory::limit() / IDLE_SHARE =>
        {
            let why = never_fits(&error.to_string());
            Error::TooLarge { why }
        }
        error => error,
    }
}

/// Counts a job that runs again.
struct Rerun<'g> {
    gate: &'g Gate,
    count: &'g Cell<usize>,
}

impl<'g> Rerun<'g> {
    fn new(gate: &'g Gate, count: &'g Cell<usize>) -> Self {
        count.update(|count| count + 1);
        Self { gate, count }
    }
}

impl Drop for Rerun<'_> {
    fn drop(&mut self) {
        self.count.update(|count| count - 1);
        self.gate.wake_next();
    }
}

/// A place among those who wait.
struct Turn<'g> {
    gate: &'g Gate,
    number: Option<u64>,
}

impl Turn<'_> {
    fn poll(&mut self, spans: u64, context: &mut Context<'_>) -> Poll<Charge> {
        let mut waiting = self.gate.waiting.borrow_mut();
        let first = waiting.front().map(|(number, _)| *number);
        if (first.is_none() || first == self.number) && !self.gate.is_full() {
            let wanted = spans.saturating_mul(self.gate.bytes_per_span.get());
            let headroom = match self.gate.open.get() {
                0 => 0,
                _ => (memory::limit() / HEADROOM_SHARE).min(HEADROOM_BYTES),
            };
            let taken = match try_charge(wanted.saturating_add(headroom), Kind::Query) {
                Err(_) if self.gate.open.get() == 0 => Ok(charge(0, Kind::Query)),
                other => other,
            };
            if let Ok(mut taken) = taken {
                taken.shrink_to(wanted);
                if self.number.take().is_some() {
                    waiting.pop_front();
                }
                drop(waiting);
                // There may be room for more than one.
                self.gate.wake_next();
                return Poll::Ready(taken);
            }
        }
        let number = self.number;
        let known = waiting.iter_mut().find(|(known, _)| Some(*known) == number);
        match known {
            Some((_, waker)) => waker.clone_from(context.waker()),
            None => {
                let number = self.gate.next.get();
                self.gate.next.set(number + 1);
                self.number = Some(number);
                waiting.push_back((number, context.waker().clone()));
            }
        }
        Poll::Pending
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            self.gate
                .waiting
                .borrow_mut()
                .retain(|(known, _)| *known != number);
            self.gate.wake_next();
        }
    }
}

impl ChunkRoom {
    /// Lets other chunks decode during a read, and then waits for this one's turn.
    pub(crate) async fn read<T>(&self, read: impl Future<Output = T>) -> T {
        let Some(decoder) = &self.decoder else {
            return read.await;
        };
        decoder.end_turn();
        let read = read.await;
        decoder.take_turn().await;
        read
    }

    /// Remembers that the chunk took as much as that.
    pub(crate) fn note(&self, bytes: u64) {
        self.most.set(self.most.get().max(bytes));
    }

    /// Takes bytes until the chunk is closed. False: there are none.
    pub(crate) fn grow(&self, bytes: u64) -> bool {
        let used = self.used.get().saturating_add(bytes);
        self.most.set(self.most.get().max(used));
        let mut charge = self.charge.borrow_mut();
        let more = used.saturating_sub(charge.bytes());
        if let Err(over) = charge.try_grow(more) {
            self.refused.set(Some(over));
            return false;
        }
        self.used.set(used);
        true
    }

    /// Why the chunk last got no memory.
    pub(crate) fn refused(&self) -> Option<OverBudget> {
        self.refused.get()
    }
}

impl Room for ChunkRoom {
    fn take(&self, bytes: usize) -> bool {
        self.grow(bytes as u64)
    }

    fn give_back(&self, bytes: usize) {
        self.used.set(self.used.get().saturating_sub(bytes as u64));
    }
}

impl Drop for ChunkRoom {
    fn drop(&mut self) {
        self.gate.learn(self.spans, self.most.get());
        let open = self.gate.open.get();
        self.gate.open.set(open.saturating_sub(1));
        self.charge.get_mut().shrink_to(0);
        self.gate.wake_next();
    }
}

/// Spans of a block that are looked at together: fewer where a shard has little memory.
pub(crate) fn chunk_spans() -> u32 {
    let share = memory::limit() / SHARE_BYTES_PER_SPAN;
    let spans = u32::try_from(share).unwrap_or(u32::MAX);
    spans.clamp(CHUNK_SPANS_LEAST, CHUNK_SPANS)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use futures_util::future::try_join_all;
    use vivace_shards::memory::{Kind, try_charge, used};
    use vivace_shards::runtime::{Config, run};
    use vivace_shards::{Class, spawn};

    use super::*;

    const LIMIT: u64 = 1 << 20;

    fn on_a_shard<W: Future<Output = ()> + 'static>(test: fn() -> W) {
        let config = Config {
            shards: 1,
            pin: false,
            memory_limit_bytes: LIMIT,
            ..Config::default()
        };
        run(config, move || {
            let work = test();
            async move {
                work.await;
                Ok(())
            }
        })
        .unwrap();
    }

    #[test]
    fn chunks_wait_in_turn_and_one_alone_always_gets_in() {
        on_a_shard(|| async {
            let gate = Rc::new(Gate::default());
            // Two fit, three don't.
            let half = LIMIT / 3 / BYTES_PER_SPAN_AT_FIRST;
            let first = gate.enter(half).await;
            let second = gate.enter(half).await;
            assert_eq!(used(), half * 2 * BYTES_PER_SPAN_AT_FIRST);
            let order = Rc::new(RefCell::new(Vec::new()));
            let mut tasks = Vec::new();
            for number in 0..4 {
                let (gate, order) = (Rc::clone(&gate), Rc::clone(&order));
                tasks.push(spawn(Class::Query, async move {
                    let room = gate.enter(half).await;
                    order.borrow_mut().push(number);
                    vivace_shards::breathe().await;
                    drop(room);
                }));
            }
            vivace_shards::time::sleep(std::time::Duration::from_millis(5)).await;
            assert!(order.borrow().is_empty());
            // One that gives up is not waited for.
            drop(tasks.remove(0));
            drop(first);
            vivace_shards::time::sleep(std::time::Duration::from_millis(5)).await;
            assert_eq!(*order.borrow(), [1, 2, 3]);
            drop(second);
            assert_eq!(used(), 0);
            // All is taken by others than chunks: one may begin nevertheless, and gets what there is.
            let others = try_charge(LIMIT - 10, Kind::Ingest).unwrap();
            let alone = gate.enter(half).await;
            let is_permanent = || alone.refused().map(|over| over.is_permanent);
            assert!(!alone.grow(1));
            assert_eq!(is_permanent(), Some(false));
            drop(others);
            assert!(alone.grow(1));
            assert!(!alone.grow(LIMIT));
            assert_eq!(is_permanent(), Some(true));
        });
    }

    #[test]
    fn jobs_that_fit_alone_do_not_fail_for_each_other() {
        on_a_shard(|| async {
            let (gate, tries) = (Rc::new(Gate::default()), Cell::new(0));
            // Far more than a chunk of its size is expected to need.
            let chunk = async |bytes: u64| {
                let room = gate.enter(0).await;
                vivace_shards::yield_now().await;
                let has_room = room.grow(bytes);
                vivace_shards::yield_now().await;
                let why = "no room".to_owned();
                has_room.then_some(()).ok_or(Error::JobOutput { why })
            };
            let job = async |chunks: usize, bytes: u64| {
                let attempt = async || {
                    tries.update(|count| count + 1);
                    try_join_all((0..chunks).map(|_| chunk(bytes))).await
                };
                gate.with_room(attempt).await
            };
            let jobs = (0..12).map(|number| job(1 + number % 3, LIMIT / 2));
            assert!(try_join_all(jobs).await.is_ok());
            assert!(tries.take() > 12);
            // Another try would not help.
            assert!(matches!(job(1, LIMIT).await, Err(Error::TooLarge { .. })));
            assert_eq!((tries.get(), used()), (1, 0));
            // One may help once others have given their memory back.
            let _others = try_charge(LIMIT / 2, Kind::Ingest).unwrap();
            assert!(matches!(
                job(1, LIMIT / 2).await,
                Err(Error::JobOutput { .. })
            ));
            assert!(gate.reruns.iter().all(|count| count.get() == 0));
        });
    }

    #[test]
    fn what_chunks_need_is_learnt() {
        on_a_shard(|| async {
            let gate = Rc::new(Gate::default());
            let room = gate.enter(10).await;
            assert!(room.take(50_000));
            room.give_back(50_000);
            assert!(room.take(20_000));
            drop(room);
            assert_eq!(gate.bytes_per_span.get(), 5_000);
            for _ in 0..100 {
                drop(gate.enter(10).await);
            }
            assert!(gate.bytes_per_span.get() < 10);
            assert_eq!(used(), 0);
        });
    }
}
