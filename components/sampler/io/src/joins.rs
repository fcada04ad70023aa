//! Gives the sampler's joins the records of the recent store.

use std::cell::RefCell;

use vivace_model::TraceId;
use vivace_pause::Pause;
use vivace_sampler::limits::STEP_BYTES;
use vivace_sampler::{AdaptiveRecord, Joiner, RecentRecords, Unresolved};
use vivace_shards::breathe;
use vivace_shards::memory::{self, Charge, Kind};

use crate::recent::RecentStore;
use crate::session::Partition;

struct Records<'r> {
    recent: &'r RecentStore,
    charge: RefCell<Charge>,
}

impl RecentRecords for Records<'_> {
    fn offsets_of(&self, tenant: &str, id: TraceId) -> Vec<u64> {
        (self.recent.store).offsets_of(tenant, self.recent.partition, id)
    }

    async fn read(&self, offsets: &mut &[u64]) -> Vec<AdaptiveRecord> {
        self.recent.read(offsets, STEP_BYTES / 4).await
    }

    fn charge(&self, bytes: u64) {
        drop(self.charge.replace(memory::charge(bytes, Kind::LiveData)));
    }

    fn pause(&self) -> Pause {
        breathe
    }
}

impl Partition {
    /// Evaluates the structural and aggregate queries that the votes of a step depend on.
    pub async fn resolve_due(&self, joiner: &mut Joiner, due: &[AdaptiveRecord]) {
        let unresolved = self.sampler.borrow().unresolved(due);
        self.resolve(joiner, unresolved, due).await;
    }

    /// The same for a trace that is about to be explained.
    pub async fn resolve_trace(&self, tenant: &str, id: TraceId) {
        let unresolved = self.sampler.borrow().unresolved_trace(tenant, id);
        self.resolve(&mut Joiner::default(), unresolved, &[]).await;
    }

    async fn resolve(
        &self,
        joiner: &mut Joiner,
        unresolved: Option<Unresolved>,
        due: &[AdaptiveRecord],
    ) {
        let Some(mut unresolved) = unresolved else {
            return;
        };
        let records = Records {
            recent: &self.recent,
            charge: RefCell::new(memory::charge(0, Kind::LiveData)),
        };
        joiner.run(&mut unresolved, due, &records).await;
        self.sampler.borrow_mut().resolve(unresolved);
    }
}
