//! `distributor.forwarders`: best-effort copies of accepted requests to other OTLP endpoints.

mod condition;
mod filter;
pub mod limits;
mod metrics;
mod queue;
mod settings;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use crate::RequestObserver;
use bytes::Bytes;
use vivace_boxed::boxed;
use vivace_limits::Throttle;
use vivace_shards::memory;
use vivace_shards::time::{Instant, sleep, timeout};
use vivace_tenants::ShardLimits;

pub use self::filter::ForwarderFilter;
use self::metrics::Metrics;
use self::queue::ForwarderQueue;
pub use self::settings::{ForwarderError, ForwarderSettings};
use crate::forwarders::limits::{DRAIN_TIMEOUT, LOG_LINES_PER_SECOND, QUEUED_BYTES, QUEUED_SHARE};

const DRAIN_STEP: Duration = Duration::from_millis(10);

/// The forwarders of one shard.
pub struct Forwarders {
    all: Vec<Rc<ForwarderQueue>>,
    limits: Rc<ShardLimits>,
    metrics: Metrics,
    log: RefCell<Throttle>,
}

impl Forwarders {
    /// Has to be called on a shard. Connects with the first request.
    pub fn new(settings: &[ForwarderSettings], limits: Rc<ShardLimits>) -> Self {
        // Equal parts, so that a forwarder that is down takes no room from the others.
        let of_shard = memory::limit() / QUEUED_SHARE / vivace_shards::shard_count() as u64;
        let room = QUEUED_BYTES.min(of_shard) / settings.len().max(1) as u64;
        let forwarder = |settings| Rc::new(ForwarderQueue::new(settings, room));
        Self {
            all: settings.iter().map(forwarder).collect(),
            limits,
            metrics: Metrics::register(),
            log: RefCell::new(Throttle::per_second(LOG_LINES_PER_SECOND)),
        }
    }

    /// Waits until the queues are empty, for at most `DRAIN_TIMEOUT`.
    #[boxed]
    pub async fn drain(&self) {
        let is_busy = || self.all.iter().any(|forwarder| forwarder.is_busy());
        let drained = timeout(DRAIN_TIMEOUT, async {
            while is_busy() {
                sleep(DRAIN_STEP).await;
            }
        });
        if drained.await.is_err() {
            tracing::warn!(
                "timed out draining the queues of forwarders at shutdown; dropping the queued spans"
            );
        }
    }
}

impl RequestObserver for Forwarders {
    fn wants(&self, tenant: &str) -> bool {
        !self.limits.of(tenant).limits.forwarders.is_empty()
    }

    fn accepted(&self, tenant: &str, otlp: &Bytes) {
        let limits = self.limits.of(tenant);
        let names = &limits.limits.forwarders;
        for forwarder in self.all.iter().filter(|one| names.contains(&one.name)) {
            forwarder.push(tenant, otlp, &self.metrics);
        }
        let is_unknown = |name: &&String| self.all.iter().all(|one| one.name != **name);
        if let Some(forwarder) = names.iter().find(is_unknown)
            && let Some(suppressed) = self.log.borrow_mut().pass(Instant::now().as_nanos())
        {
            tracing::warn!(
                tenant,
                forwarder,
                suppressed,
                "the tenant's overrides name a forwarder that is not in distributor.forwarders"
            );
        }
    }
}
