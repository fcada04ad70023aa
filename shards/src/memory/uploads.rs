//! The ceiling of unfinished request bodies: above it, the slowest are aborted.
//!
//! Each shard aborts only its own uploads, and only while it holds more than its equal part of the ceiling. It checks whenever one of
//! them begins to wait for its client, and before it would refuse a request.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::LazyLock;
use std::task::{Poll, Waker};
use std::time::Duration;

use prometheus::IntCounter;
use slab::Slab;

use super::budget::Budget;
use super::{Charge, Kind, Pressure, shard_budgets};
use crate::time::Instant;

/// An upload's speed is the time that it takes for so many bytes. That needs no announced length, and forgets a fast start.
const STEP_BYTES: u64 = 64 << 10;

/// Above their ceiling, uploads are aborted whose step takes this long.
const SLOW_STEP: Duration = Duration::from_millis(250);

/// Above this percentage of the budget, or above the floor of ingest while memory is short, the same holds for this time. Faster
/// uploads end soon, so new requests are refused instead.
const CROWDED_PERCENT: u64 = 40;
const CROWDED_STEP: Duration = Duration::from_millis(50);

/// Each of an upload's first steps makes it less likely to be aborted. Otherwise equally slow uploads would abort each other, and none
/// would finish.
const CREDITED_STEPS: u64 = 16;

/// The pause after a search that has found nothing to abort.
const SEARCH_INTERVAL: Duration = Duration::from_millis(5);

pub(super) static ABORTED_UPLOADS: LazyLock<IntCounter> = LazyLock::new(|| {
    let help = "Unfinished request bodies that were aborted to free memory, slowest first.";
    IntCounter::new("vivace_memory_aborted_uploads_total", help)
        .expect("a valid constant name builds")
});

/// How far a request body has come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UploadProgress {
    steps: u64,
    step_began: Instant,
}

impl UploadProgress {
    pub(crate) fn start() -> Self {
        Self {
            steps: 0,
            step_began: Instant::now(),
        }
    }

    /// Notes the bytes that have been received in all.
    pub(crate) fn advance(&mut self, received: u64) {
        if received / STEP_BYTES > self.steps {
            (self.steps, self.step_began) = (received / STEP_BYTES, Instant::now());
        }
    }

    fn slowness(self, now: Instant) -> Duration {
        (now - self.step_began) / (1 + self.steps.min(CREDITED_STEPS)) as u32
    }
}

struct WaitingUpload {
    /// None: the upload has been aborted.
    charge: Option<Charge>,
    progress: UploadProgress,
    waker: Waker,
}

/// The uploads of one shard that wait for their clients.
#[derive(Default)]
pub(super) struct WaitingUploads {
    all: RefCell<Slab<WaitingUpload>>,
    next_search: Cell<Option<Instant>>,
}

impl WaitingUploads {
    pub(super) fn abort_slowest(&self, budget: &Budget) {
        let (pool, mut uploads) = (&budget.pool, self.all.borrow_mut());
        let exceed = |percent: u64| {
            let ceiling = pool.percent(percent);
            budget.used_for(Kind::Upload).saturating_mul(pool.shards()) > ceiling
                && pool.used_for(&[Kind::Upload]) > ceiling
        };
        loop {
            let crowded = match budget.pressure() {
                Pressure::Normal => CROWDED_PERCENT,
                _ => Kind::Ingest.rule().floor,
            };
            let tiers = [
                (crowded, CROWDED_STEP),
                (Kind::Upload.rule().ceiling, SLOW_STEP),
            ];
            let Some((_, longest_step)) = tiers.into_iter().find(|(percent, _)| exceed(*percent))
            else {
                return;
            };
            let (now, of_process) = (Instant::now(), pool.used_for(&[Kind::Upload]));
            if self.next_search.get().is_some_and(|at| now < at) {
                return;
            }
            let is_one_of_several = |charge: &Charge| charge.bytes() < of_process;
            let open = uploads
                .iter_mut()
                .map(|(_, upload)| upload)
                .filter(|upload| upload.charge.as_ref().is_some_and(is_one_of_several));
            let slowest = open.max_by_key(|upload| upload.progress.slowness(now));
            let Some(slowest) =
                slowest.filter(|upload| now - upload.progress.step_began >= longest_step)
            else {
                return self.next_search.set(Some(now + SEARCH_INTERVAL));
            };
            slowest.charge = None;
            slowest.waker.wake_by_ref();
            ABORTED_UPLOADS.inc();
        }
    }
}

/// Takes an upload off the list, and returns its bytes to its own charge.
struct ListedUpload<'a> {
    uploads: &'a WaitingUploads,
    key: usize,
    charge: &'a mut Charge,
}

impl Drop for ListedUpload<'_> {
    fn drop(&mut self) {
        if let Some(charge) = self.uploads.all.borrow_mut().remove(self.key).charge {
            *self.charge = charge.into_kind(self.charge.kind());
        }
    }
}

/// Waits for the `next` piece of a body. Meanwhile its `charge` counts as an upload.
/// Returns None if it is aborted: the charge is then empty, and the caller must drop the body.
pub(crate) async fn wait_for_upload<T>(
    charge: &mut Charge,
    progress: UploadProgress,
    next: impl Future<Output = T>,
) -> Option<T> {
    let mut next = pin!(next);
    if let Poll::Ready(piece) = poll_fn(|context| Poll::Ready(next.as_mut().poll(context))).await {
        return Some(piece);
    }
    let Some(shard) = shard_budgets() else {
        return Some(next.await);
    };
    let uploads = &shard.uploads;
    let key = uploads.all.borrow_mut().insert(WaitingUpload {
        charge: Some(charge.split(u64::MAX).into_kind(Kind::Upload)),
        progress,
        waker: Waker::noop().clone(),
    });
    let _listed = ListedUpload {
        uploads,
        key,
        charge,
    };
    uploads.abort_slowest(&shard.own);
    poll_fn(|context| {
        match &mut uploads.all.borrow_mut()[key] {
            WaitingUpload { charge: None, .. } => return Poll::Ready(None),
            upload => upload.waker.clone_from(context.waker()),
        }
        next.as_mut().poll(context).map(Some)
    })
    .await
}
