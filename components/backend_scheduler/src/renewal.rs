//! When the lease is renewed.
//!
//! Every write leaves a version in a bucket with versioning, and a renewal only serves those who wait for the lease. So a holder that
//! knows of nobody only reads. Whoever finds such a lease asks for renewals in an object beside it, and counts the lease's time from then.

use std::cell::{Cell, RefCell};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use vivace_shards::time::{Instant, timeout};
use vivace_shards::{BoxError, rand};

use crate::commits::Commits;
use crate::inner::Inner;
use crate::lease::{self, Held, LeaseJson};
use crate::limits::{IDLE_RENEWAL, LEASE_RENEWAL, RENEWAL_REQUEST_LASTS};
use crate::store::SchedulerStore;

/// Name of the object. No tenant has a `=` in its name.
const KEY: &str = "vivace_scheduler=standby.json";

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Request {
    /// The run that is asked.
    run: String,
    /// Tells requests apart.
    id: String,
}

/// What the holder knows of requests.
#[derive(Default)]
pub(crate) struct Requests {
    last: RefCell<Option<Request>>,
    read_at: Cell<Option<Instant>>,
}

impl Requests {
    pub(crate) fn is_recent(&self) -> bool {
        let read_at = self.read_at.get();
        read_at.is_some_and(|at| at.elapsed() < RENEWAL_REQUEST_LASTS)
    }
}

/// Asks the holder of a lease to show that it is alive.
pub(crate) async fn request_renewal(
    store: &SchedulerStore,
    lease: &LeaseJson,
) -> Result<(), BoxError> {
    let request = Request {
        run: lease.run.clone(),
        id: format!("{:016x}", rand::u64()),
    };
    let bytes = Bytes::from(serde_json::to_vec(&request)?);
    store.put(KEY, bytes).await
}

impl Inner {
    /// Resolves when the lease, which was just written, has to be written again.
    pub(crate) async fn wait_for_renewal(&self, held: &Held, commits: &Commits) {
        let written = Instant::now();
        while timeout(LEASE_RENEWAL, commits.wanted()).await.is_err()
            && held.on_request.get()
            && written.elapsed() < IDLE_RENEWAL
            // If that is not known, the write finds out.
            && self.is_undisturbed(held).await.unwrap_or(false)
        {}
    }

    /// Whether nobody has asked for a renewal, and the lease is still ours.
    async fn is_undisturbed(&self, held: &Held) -> Result<bool, BoxError> {
        let (store, began) = (&self.deps.store, Instant::now());
        let found = store.get(KEY).await?;
        let request = found.and_then(|(bytes, _)| serde_json::from_slice::<Request>(&bytes).ok());
        let request = request.filter(|request| request.run == self.run);
        if request.is_some() && request != *held.requests.last.borrow() {
            held.requests.last.replace(request);
            held.requests.read_at.set(Some(Instant::now()));
            return Ok(false);
        }
        let lease = store.get(lease::KEY).await?;
        let is_own = lease.is_some_and(|(bytes, _)| LeaseJson::is_of(&bytes, &self.run));
        if is_own {
            held.confirmed.set(Some(began));
        }
        Ok(is_own)
    }
}
