//! Sets of hidden traces that query frontends have sent, because their jobs name them and this process lacked them.

use std::sync::Arc;
use std::time::Duration;

use vivace_boxed::boxed;
use vivace_model::TraceId;
use vivace_protocol::internal::HiddenSet;
use vivace_shards::memory::{Charge, Kind, try_charge};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, Class, side, spawn};

use crate::Redactions;

/// Query frontends poll at different times, so two versions of a tenant's set can be in use.
const SETS_PER_TENANT: usize = 2;
/// A set that no job has named for this long is dropped.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// The memory of an ID in a hash set, on average.
const BYTES_PER_ID: u64 = 32;

pub(crate) struct ReceivedSet {
    tenant: Arc<str>,
    traces: HiddenSet,
    last_used: Instant,
    _charge: Charge,
}

impl Redactions {
    /// Returns a tenant's hidden traces that have this digest: from the process's own copy, or from those that it has received.
    pub fn set_with_digest(&self, tenant: &str, digest: u128) -> Option<HiddenSet> {
        let own = self.last(|document| Some(document.pending.get(tenant)?.traces.clone()));
        own.filter(|own| own.digest() == digest).or_else(|| {
            let received = &mut self.state().received;
            let found = received
                .iter_mut()
                .find(|set| set.traces.digest() == digest && &*set.tenant == tenant)?;
            found.last_used = Instant::now();
            Some(found.traces.clone())
        })
    }

    /// Keeps a set for as long as jobs name it. Fails if there is no memory for it.
    #[boxed]
    pub async fn keep_received(
        self: &Arc<Self>,
        tenant: Arc<str>,
        ids: Vec<TraceId>,
    ) -> Result<(), BoxError> {
        let charge = try_charge(ids.len() as u64 * BYTES_PER_ID, Kind::Query)?;
        let traces = side::blocking(|| HiddenSet::from_iter(ids)).await?;
        let (received, mut count) = (&mut self.state().received, 1);
        if received.is_empty() {
            spawn(Class::Background, Arc::clone(self).drop_idle_sets()).detach();
        }
        received.sort_by_key(|set| std::cmp::Reverse(set.last_used));
        received.retain(|set| {
            count += usize::from(set.tenant == tenant && set.traces != traces);
            set.tenant != tenant || (set.traces != traces && count <= SETS_PER_TENANT)
        });
        received.push(ReceivedSet {
            tenant,
            traces,
            last_used: Instant::now(),
            _charge: charge.into_kind(Kind::Retained),
        });
        Ok(())
    }

    /// Runs until no set is left.
    async fn drop_idle_sets(self: Arc<Self>) {
        loop {
            sleep(IDLE_TIMEOUT).await;
            let received = &mut self.state().received;
            received.retain(|set| set.last_used.elapsed() < IDLE_TIMEOUT);
            if received.is_empty() {
                return;
            }
        }
    }
}
