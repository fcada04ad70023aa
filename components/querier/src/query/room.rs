//! Memory of the chunks that a process looks at: taken before a chunk is opened, waited for when others have it.
//!
//! What a chunk needs is known when it has been looked at. What is taken beforehand is what the last ones needed by span; what a chunk
//! needs beyond that it takes on the way. If there is none, its job fails, and whoever has scheduled it retries.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use vivace_admission::{DataSource, OpenChunk, Scheduler};
use vivace_columns::Room;
use vivace_messages::{LiveStoreError, never_fits};
use vivace_shards::memory::{self, Kind, OverBudget};

use super::decoding::{Decoder, Decoders};
use crate::Error;
use crate::limits::{
    BYTES_PER_SPAN_AT_FIRST, CHUNK_SPANS, CHUNK_SPANS_LEAST, QUEUED_CHUNK_SPANS,
    SHARE_BYTES_PER_SPAN,
};

/// One in so many bytes of the budget is what an idle process uses.
const IDLE_SHARE: u64 = 16;

/// Lets the chunks of one shard in.
#[derive(Default)]
pub(crate) struct Gate {
    pub(super) scheduler: Arc<Scheduler>,
    /// What recent chunks of the process took by span. 0: no chunk has told yet.
    /// Relaxed: it is an estimate, which may lose an update.
    bytes_per_span: Arc<AtomicU64>,
    decoders: Rc<Decoders>,
    /// Chunks take no memory in advance: an estimate that is too high would leave none of a reservation for the results.
    is_reserved: bool,
}

/// A chunk's memory. Given back when this is dropped, which lets the next one in.
pub(crate) struct ChunkRoom {
    gate: Rc<Gate>,
    /// None: its reader knows its memory.
    spans: Option<u64>,
    open: RefCell<OpenChunk>,
    used: Cell<u64>,
    most: Cell<u64>,
    refused: Cell<Option<OverBudget>>,
    /// None: the chunk is small, and waits for no other.
    decoder: Option<Decoder>,
}

impl Gate {
    pub(crate) fn new(scheduler: Arc<Scheduler>, bytes_per_span: Arc<AtomicU64>) -> Self {
        Self {
            bytes_per_span,
            scheduler,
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
    pub(crate) async fn enter(self: &Rc<Self>, source: DataSource, spans: u64) -> Rc<ChunkRoom> {
        self.admit(source, Some(spans), 0).await
    }

    /// The same for a reader that knows its memory. It has no part in the estimate for spans.
    pub(crate) async fn enter_with_bytes(self: &Rc<Self>, bytes: u64) -> Rc<ChunkRoom> {
        self.admit(DataSource::Blocks, None, bytes).await
    }

    async fn admit(
        self: &Rc<Self>,
        source: DataSource,
        spans: Option<u64>,
        bytes: u64,
    ) -> Rc<ChunkRoom> {
        let of_spans = || spans.unwrap_or(0).saturating_mul(self.bytes_per_span());
        let estimate = || (!self.is_reserved).then(|| bytes + of_spans());
        let open = self.scheduler.open_chunk(source, &estimate).await;
        Rc::new(ChunkRoom {
            gate: Rc::clone(self),
            spans,
            open: RefCell::new(open),
            used: Cell::new(0),
            most: Cell::new(0),
            refused: Cell::new(None),
            decoder: (spans > Some(QUEUED_CHUNK_SPANS)).then(|| self.decoders.add()),
        })
    }

    /// Runs a job. A lack of memory is a permanent error if the job has had the process to itself.
    pub(crate) async fn run<T>(
        &self,
        source: DataSource,
        job: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        match self.scheduler.detect_overlap(source, job).await {
            (Err(error), false) if lacks_room(&error) && is_idle() => Err(Error::TooLarge {
                why: never_fits(&error.to_string()),
            }),
            (outcome, _) => outcome,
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

/// A job that has failed for lack of memory has given its own back. If next to nothing is in use now, no retry will find more.
fn is_idle() -> bool {
    memory::used().saturating_sub(memory::used_for(&[Kind::Cache])) <= memory::limit() / IDLE_SHARE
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
        if let Some(spans) = self.spans {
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
    use std::time::Duration;

    use futures_util::future::try_join_all;
    use vivace_admission::DataSource::Blocks;
    use vivace_admission::Origin;
    use vivace_shards::memory::{Kind, charge, try_charge, used};
    use vivace_shards::runtime::{Config, run};
    use vivace_shards::sim::{Ended, Sim};
    use vivace_shards::time::{Instant, sleep};
    use vivace_shards::{Class, spawn};

    use super::*;

    const LIMIT: u64 = 1 << 20;

    async fn with_retries<T>(
        gate: &Gate,
        job: impl AsyncFn() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let tenant = &"t".into();
        gate.scheduler
            .run_job(
                Origin::Peer,
                Blocks,
                tenant,
                async |_| gate.run(Blocks, job()).await,
                lacks_room,
            )
            .await
    }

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
            let first = gate.enter(Blocks, half).await;
            let second = gate.enter(Blocks, half).await;
            assert_eq!(used(), half * 2 * BYTES_PER_SPAN_AT_FIRST);
            let order = Rc::new(RefCell::new(Vec::new()));
            let mut tasks = Vec::new();
            for number in 0..4 {
                let (gate, order) = (Rc::clone(&gate), Rc::clone(&order));
                tasks.push(spawn(Class::Query, async move {
                    let room = gate.enter(Blocks, half).await;
                    order.borrow_mut().push(number);
                    vivace_shards::breathe().await;
                    drop(room);
                }));
            }
            sleep(Duration::from_millis(5)).await;
            assert!(order.borrow().is_empty());
            // Live data does not wait in this queue.
            drop(
                gate.scheduler
                    .open_chunk(DataSource::LiveData, &|| Some(LIMIT))
                    .await,
            );
            // One that gives up is not waited for.
            drop(tasks.remove(0));
            drop(first);
            sleep(Duration::from_millis(5)).await;
            assert_eq!(*order.borrow(), [1, 2, 3]);
            drop(second);
            assert_eq!(used(), 0);
            // All is taken by others than chunks: one may begin nevertheless, and gets what there is.
            let others = try_charge(LIMIT - 10, Kind::Ingest).unwrap();
            let alone = gate.enter(Blocks, half).await;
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
                let room = gate.enter(Blocks, 0).await;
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
                with_retries(&gate, attempt).await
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
            drop((gate.enter(Blocks, 0).await, gate.enter(Blocks, 0).await));
        });
    }

    #[test]
    fn a_job_waits_for_a_merge_to_end_but_not_for_ever() {
        let ended = Sim::new(1).memory_limit(LIMIT).run(|| async {
            let gate = Rc::new(Gate::default());
            let job = async || try_charge(LIMIT / 2, Kind::Query).map_err(Error::of_results);
            for (merge_seconds, waited, succeeds) in [(12, 12, true), (100, 30, false)] {
                let (began, merge) = (Instant::now(), charge(LIMIT / 2, Kind::Background));
                let _merge = spawn(Class::Background, async move {
                    sleep(Duration::from_secs(merge_seconds)).await;
                    drop(merge);
                });
                assert_eq!(with_retries(&gate, &job).await.is_ok(), succeeds);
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
            let room = gate.enter(Blocks, 10).await;
            assert!(room.take(50_000));
            room.give_back(50_000);
            assert!(room.take(20_000));
            drop(room);
            assert_eq!(gate.bytes_per_span(), 5_000);
            for _ in 0..100 {
                drop(gate.enter(Blocks, 10).await);
            }
            assert!(gate.bytes_per_span() < 10);
            assert_eq!(used(), 0);
        });
    }
}
