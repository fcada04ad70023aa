//! Spans that come more than once.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use proptest::prelude::*;
use vivace_model::SpanBatch;
use vivace_querier::dedup::{BatchOrigin, NothingStored, SPANS_PER_BREATH, Stored};

use super::support::{batch, batches_of, simulate, snapshot, store};
use crate::{BoxError, Config, Error, Store, TraceLimits};

/// Trace and span ids of what is in blocks, with the offset that it had.
#[derive(Default)]
struct Blocks {
    spans: RefCell<BTreeMap<(u64, u64), u64>>,
    asked: Cell<usize>,
}

pub fn spans_of(batch: &SpanBatch) -> Vec<(u64, u64)> {
    let view = batch.view();
    let number = |bytes: &[u8]| u64::from_be_bytes(bytes.try_into().unwrap());
    let spans = view.spans();
    spans
        .map(|span| (number(&span.trace_id().0[8..]), number(&span.span_id().0)))
        .collect()
}

impl Stored for Blocks {
    fn find<'a>(
        &'a self,
        place: BatchOrigin<'a>,
        batches: &'a [(u64, SpanBatch)],
    ) -> LocalBoxFuture<'a, Result<Vec<Vec<u32>>, BoxError>> {
        self.asked.set(self.asked.get() + 1);
        async move {
            vivace_shards::yield_now().await;
            let spans = self.spans.borrow();
            let is_stored = |span: &(u64, u64)| {
                let offset = spans.get(span);
                offset.is_some_and(|&offset| offset < place.known_from)
            };
            let rows = |batch: &SpanBatch| {
                let rows = (0..).zip(spans_of(batch));
                rows.filter_map(|(row, span)| is_stored(&span).then_some(row))
                    .collect()
            };
            Ok(batches.iter().map(|(_, batch)| rows(batch)).collect())
        }
        .boxed_local()
    }
}

/// As they came.
fn live(store: &Store, tenant: &str) -> Vec<(u64, SpanBatch)> {
    let held = store.held(0, 0..u64::MAX).into_iter();
    let own = held.filter(|one| &*one.tenant == tenant);
    own.map(|one| (one.offset, one.batch.unwrap())).collect()
}

#[test]
fn live_data_begins_where_it_is_asked_from_or_is_refused() {
    simulate(|| async {
        let store = new_store();
        for offset in 0..4 {
            store.insert(0, offset, "a", batch(&[(offset, 1, 0)]));
        }
        let offsets = async |from| {
            let taken = snapshot(&store, "a", from..u64::MAX, &NothingStored).await?;
            let batches = batches_of(&taken).await.into_iter();
            Ok::<Vec<u64>, Error>(batches.map(|(offset, _)| offset).collect())
        };
        assert_eq!(offsets(0).await.unwrap(), [0, 1, 2, 3]);
        assert_eq!(offsets(2).await.unwrap(), [2, 3]);
        store.forget_before(0, 2).await;
        assert_eq!(offsets(2).await.unwrap(), [2, 3]);
        let refused = offsets(1).await.unwrap_err();
        assert!(
            matches!(refused, Error::Released { first: 2, .. }),
            "{refused}"
        );
        // Also of a tenant that has nothing there: whoever asks does not know its blocks.
        let other = snapshot(&store, "b", 0..u64::MAX, &NothingStored).await;
        assert!(other.is_err());
    });
}

async fn once(store: &Store, tenant: &str, blocks: &Blocks) -> Vec<(u64, u64)> {
    let released = store.inner.state.borrow().partitions[&0].released;
    let taken = snapshot(store, tenant, released..u64::MAX, blocks).await;
    let once = batches_of(&taken.unwrap()).await;
    once.iter().flat_map(|(_, batch)| spans_of(batch)).collect()
}

fn new_store() -> Store {
    let (store, _) = store(Config::default(), TraceLimits::default());
    store.own(0);
    store
}

#[test]
fn copies_within_a_batch_and_in_later_ones_are_left_out() {
    simulate(|| async {
        let (store, blocks) = (new_store(), Blocks::default());
        store.insert(
            0,
            0,
            "a",
            batch(&[(1, 1, 0), (1, 1, 0), (1, 2, 0), (2, 1, 0)]),
        );
        store.insert(0, 1, "b", batch(&[(1, 1, 0)]));
        store.insert(0, 2, "a", batch(&[(1, 2, 9), (2, 1, 0)]));
        store.insert(0, 3, "a", batch(&[(1, 2, 0), (1, 3, 0)]));
        let expected = [(1, 1), (1, 2), (2, 1), (1, 3)];
        for _ in 0..2 {
            assert_eq!(once(&store, "a", &blocks).await, expected);
        }
        // Another tenant's span is another span.
        assert_eq!(once(&store, "b", &blocks).await, [(1, 1)]);
        assert_eq!(blocks.asked.get(), 2, "each batch is looked at once");
    });
}

/// Whoever gives up in the middle of a large batch leaves it in a state that others go on from.
#[test]
fn half_a_look_is_continued() {
    simulate(|| async {
        let (store, blocks) = (new_store(), Blocks::default());
        let count = SPANS_PER_BREATH as u64 * 3 + 7;
        let spans: Vec<_> = (0..count).map(|span| (5, span, 0)).collect();
        store.insert(0, 0, "a", batch(&spans));
        store.insert(0, 1, "a", batch(&spans));
        for polls in 1..8 {
            let batches = live(&store, "a");
            let mut look = store.each_once("a", 0, batches, &blocks).boxed_local();
            for _ in 0..polls {
                let poll = |context: &mut Context<'_>| Poll::Ready(look.as_mut().poll(context));
                if std::future::poll_fn(poll).await.is_ready() {
                    break;
                }
            }
        }
        let found = once(&store, "a", &blocks).await;
        assert_eq!(found.len() as u64, count);
        let distinct: BTreeSet<_> = found.into_iter().collect();
        assert_eq!(distinct.len() as u64, count);
    });
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Batches come, queries look, sections become blocks, the process starts again: blocks have each span once, and so has what live
    /// data adds to them.
    #[test]
    fn blocks_and_live_data_have_each_span_once(
        steps in proptest::collection::vec((0u8..8, 0u64..4, 0u64..6), 1..60),
    ) {
        simulate(move || {
            let steps = steps.clone();
            async move {
                let blocks = Blocks::default();
                let mut store = new_store();
                let mut log: Vec<SpanBatch> = Vec::new();
                let mut committed = 0;
                let mut sent = BTreeSet::new();
                for (what, trace, span) in steps {
                    match what {
                        0..=4 => {
                            let spans = [(trace, span, 0), (trace, span / 2, 0), (trace + 1, span, 0)];
                            sent.extend(spans.iter().map(|&(trace, span, _)| (trace, span)));
                            let new = batch(&spans);
                            store.insert(0, log.len() as u64, "a", new.clone());
                            log.push(new);
                        }
                        5 => {
                            let of_blocks = blocks.spans.borrow().len();
                            let of_live = once(&store, "a", &blocks).await;
                            assert_eq!(of_blocks + of_live.len(), sent.len());
                        }
                        6 => {
                            let to = (committed + 1 + span).min(log.len() as u64);
                            let section = (committed..to).map(|at| (at, log[at as usize].clone()));
                            let section = store.each_once("a", 0, section.collect(), &blocks).await;
                            for (offset, batch) in section.unwrap() {
                                for span in spans_of(&batch) {
                                    let before = blocks.spans.borrow_mut().insert(span, offset);
                                    assert_eq!(before, None, "{span:?} is in two blocks");
                                }
                            }
                            store.forget_before(0, to).await;
                            committed = to;
                        }
                        _ => {
                            store = new_store();
                            for (offset, batch) in (0..).zip(&log).skip(committed as usize) {
                                store.insert(0, offset, "a", batch.clone());
                            }
                        }
                    }
                }
            }
        });
    }
}
