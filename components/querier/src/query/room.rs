//! Memory of the chunks that a process looks at: taken before a chunk is opened, waited for when others have it.
//!
//! What a chunk needs is known when it has been looked at. What is taken beforehand is what the last ones needed by span; what a chunk
//! needs beyond that it takes on the way. If there is none, its job runs again while fewer chunks are open, then one at a time, and at
//! last when a merge, a build or the live store has given memory back.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use vivace_admission::{ChunkQueue, OpenChunk};
use vivace_columns::Room;
use vivace_messages::{LiveStoreError, never_fits};
use vivace_shards::memory::{self, Kind, OverBudget};
use vivace_shards::time::{Instant, sleep};

use super::decoding::{Decoder, Decoders};
use crate::Error;
use crate::limits::{
    BYTES_PER_SPAN_AT_FIRST, CHUNK_SPANS, CHUNK_SPANS_LEAST, QUEUED_CHUNK_SPANS,
    SHARE_BYTES_PER_SPAN,
};

/// One in so many bytes of the budget is too little to wait for.
const IDLE_SHARE: u64 = 16;

/// How long a job waits for background work to end, which is less than the default timeouts of queries; how long for the live store to
/// evict batches, which it does once a second; and how often it looks.
const BACKGROUND_PATIENCE: Duration = Duration::from_secs(20);
const LIVE_PATIENCE: Duration = Duration::from_millis(1500);
const WAIT_STEP: Duration = Duration::from_millis(50);

/// Lets the chunks of one shard in.
#[derive(Default)]
pub(crate) struct Gate {
    chunks: Arc<ChunkQueue>,
    /// What recent chunks of the process took by span. 0: no chunk has told yet.
    bytes_per_span: Arc<AtomicU64>,
    decoders: Rc<Decoders>,
    /// Chunks take no memory in advance: an estimate that is too high would leave none of a reservation for the results.
    is_reserved: bool,
}

/// What is known of a chunk before it is opened.
#[derive(Clone, Copy)]
enum Size {
    Spans(u64),
    Bytes(u64),
}

/// A chunk's memory. Given back when this is dropped, which lets the next one in.
pub(crate) struct ChunkRoom {
    gate: Rc<Gate>,
    size: Size,
    open: RefCell<OpenChunk>,
    used: Cell<u64>,
    most: Cell<u64>,
    refused: Cell<Option<OverBudget>>,
    /// None: the chunk is small, and waits for no other.
    decoder: Option<Decoder>,
}

impl Gate {
    pub(crate) fn new(chunks: Arc<ChunkQueue>, bytes_per_span: Arc<AtomicU64>) -> Self {
        Self {
            bytes_per_span,
            chunks,
            ..Self::default()
        }
    }

    pub(crate) fn for_reserved_jobs() -> Self {
        Self {
            is_reserved: true,
            ..Self::default()
        }
    }

    fn bytes_per_span(&self) -> u64 {
        match self.bytes_per_span.load(Relaxed) {
            0 => BYTES_PER_SPAN_AT_FIRST,
            bytes => bytes,
        }
    }

    /// Waits for memory for a chunk of so many spans. A chunk that is alone gets in whatever there is: no other would make room.
    pub(crate) async fn enter(self: &Rc<Self>, spans: u64) -> Rc<ChunkRoom> {
        self.admit(Size::Spans(spans)).await
    }

    /// The same for a reader that knows its memory. It has no part in the estimate for spans.
    pub(crate) async fn enter_with_bytes(self: &Rc<Self>, bytes: u64) -> Rc<ChunkRoom> {
        self.admit(Size::Bytes(bytes)).await
    }

    async fn admit(self: &Rc<Self>, size: Size) -> Rc<ChunkRoom> {
        let estimate = || match size {
            _ if self.is_reserved => None,
            Size::Spans(spans) => Some(spans.saturating_mul(self.bytes_per_span())),
            Size::Bytes(bytes) => Some(bytes),
        };
        let open = self.chunks.open(&estimate).await;
        Rc::new(ChunkRoom {
            gate: Rc::clone(self),
            size,
            open: RefCell::new(open),
            used: Cell::new(0),
            most: Cell::new(0),
            refused: Cell::new(None),
            decoder: matches!(size, Size::Spans(spans) if spans > QUEUED_CHUNK_SPANS)
                .then(|| self.decoders.add()),
        })
    }

    /// Runs a job, and again if it has found no memory and may find more.
    pub(crate) async fn with_room<T>(
        self: &Rc<Self>,
        job: impl AsyncFn() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (mut reruns, mut waiting_since) = (Vec::new(), None);
        loop {
            let before = self.chunks.crowding();
            let error = match job().await {
                Err(error) if lacks_room(&error) => error,
                outcome => return outcome,
            };
            let after = self.chunks.crowding();
            let was_crowded = before.0 > 0 || after.0 > 0 || after.1 > before.1;
            if was_crowded && let Some(rerun) = self.chunks.limit_for_rerun(reruns.len()) {
                reruns.push(rerun);
            } else {
                // Other jobs need not take turns meanwhile.
                reruns.clear();
                if !memory_returns(*waiting_since.get_or_insert_with(Instant::now)).await {
                    return Err(too_large_if_idle(error));
                }
            }
            // What a job reads before its first chunk needs room too.
            drop(self.enter(0).await);
        }
    }
}

pub(crate) fn lacks_room(error: &Error) -> bool {
    matches!(
        error,
        Error::Memory { .. }
            | Error::Gather { .. }
            | Error::JobOutput { .. }
            | Error::Live(LiveStoreError::Memory(_))
    )
}

/// Waits while others have memory that they will give back. False: none has come back in time.
async fn memory_returns(waiting_since: Instant) -> bool {
    let (little, before, began) = (memory::limit() / IDLE_SHARE, memory::used(), Instant::now());
    while waiting_since.elapsed() < BACKGROUND_PATIENCE
        && (memory::used_for(&[Kind::Build, Kind::Job, Kind::Background]) > little
            || (memory::used_for(&[Kind::LiveData]) > little && began.elapsed() < LIVE_PATIENCE))
    {
        sleep(WAIT_STEP).await;
        if memory::used() + little / 2 <= before {
            return true;
        }
    }
    false
}

/// A job that has failed for lack of memory has given its own back. If next to nothing is in use now, no retry will find more.
fn too_large_if_idle(error: Error) -> Error {
    let used = memory::used().saturating_sub(memory::used_for(&[Kind::Cache]));
    match used <= memory::limit() / IDLE_SHARE {
        true => Error::TooLarge {
            why: never_fits(&error.to_string()),
        },
        false => error,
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
        let charge = &mut self.open.borrow_mut().charge;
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
        if let Size::Spans(spans) = self.size {
            // More counts at once, less slowly.
            let (now, before) = (self.most.get() / spans.max(1), self.gate.bytes_per_span());
            self.gate
                .bytes_per_span
                .store(now.max(before - before / 8).max(1), Relaxed);
        }
    }
}

/// Spans of a block that are looked at together: fewer where the process has little memory.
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
    use vivace_shards::memory::{Kind, charge, try_charge, used};
    use vivace_shards::runtime::{Config, run};
    use vivace_shards::sim::{Ended, Sim};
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
            // Chunks are no longer limited to one at a time.
            drop((gate.enter(0).await, gate.enter(0).await));
        });
    }

    #[test]
    fn a_job_waits_for_a_merge_to_end_but_not_for_ever() {
        let ended = Sim::new(1).memory_limit(LIMIT).run(|| async {
            let gate = Rc::new(Gate::default());
            let job = async || try_charge(LIMIT / 2, Kind::Query).map_err(Error::of_results);
            for (merge_seconds, waited, succeeds) in [(12, 12, true), (100, 20, false)] {
                let (began, merge) = (Instant::now(), charge(LIMIT / 2, Kind::Background));
                let _merge = spawn(Class::Background, async move {
                    sleep(Duration::from_secs(merge_seconds)).await;
                    drop(merge);
                });
                assert_eq!(gate.with_room(&job).await.is_ok(), succeeds);
                assert_eq!(began.elapsed().as_secs(), waited);
            }
            Ok(())
        });
        assert_eq!(ended.unwrap(), Ended::Finished);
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
            assert_eq!(gate.bytes_per_span(), 5_000);
            for _ in 0..100 {
                drop(gate.enter(10).await);
            }
            assert!(gate.bytes_per_span() < 10);
            assert_eq!(used(), 0);
        });
    }
}
