//! What all clones of the rings share: what this process sees, and what it is in them.

mod distributors;
mod live_store;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tokio::sync::Mutex;
use vivace_limits::Backoff;
use vivace_shards::SharedThrottle;
use vivace_shards::time::Instant;

use crate::desc::{Desc as _, History, PartitionRingDesc, PartitionState, RingDesc};
use crate::error::Error;
use crate::gossip::{Gossip, Member};
use crate::instances::Instances;
use crate::keyed::Keyed;
use crate::lifecycle::{self, PartitionChangeError, Rules};
use crate::limits::{CLOCK_SKEW, CLOCK_SKEW_LASTS, MAX_BACKOFF, READ_PAUSE, ROUTING_DELAY_SECONDS};
use crate::metrics;
use crate::partition_ring::PartitionRing;
use crate::routing::RoutingSnapshot;
use crate::settings::{RingSettings, Stores, heartbeat_period};
use crate::watched::Watched;
use crate::world::{World, now};
pub use distributors::Distributors;
use live_store::Me;

pub struct Shared {
    world: World,
    partitions: Keyed<PartitionRingDesc>,
    instances: Keyed<RingDesc>,
    /// None: this process is none, or nobody counts them.
    distributors: Option<Distributors>,
    gossip: Option<Arc<Gossip>>,
    partition_ring: Watched<Arc<PartitionRing>>,
    live_stores: Watched<Arc<Instances>>,
    /// How many there were.
    changes: Watched<u64>,
    rules: Rules,
    heartbeat_period: Duration,
    heartbeat_timeout: Duration,
    remove_owner: bool,
    is_observer: bool,
    /// No span has been written yet, so none can be sent again.
    /// Relaxed: it guards no other memory, and lags Kafka by far more than by a reordering.
    pub log_is_empty: AtomicBool,
    /// Held while this process changes what it is in the rings.
    me: Mutex<Me>,
    trouble: SharedThrottle,
    taken: SharedThrottle,
    skewed_since: Watched<Option<Instant>>,
    skew_warnings: SharedThrottle,
    stale_warnings: SharedThrottle,
}

impl Shared {
    /// Runs until `ended` is true.
    pub fn start(
        world: World,
        settings: &RingSettings,
        ended: &Arc<Watched<bool>>,
    ) -> Result<Arc<Self>, Error> {
        let mut stores = Stores::new(settings);
        let of_partitions = &settings.partition_ring.kvstore;
        let of_partitions =
            stores.open::<PartitionRingDesc>("live_store.partition_ring.kvstore", of_partitions)?;
        let of_instances =
            stores.open::<RingDesc>("live_store.ring.kvstore", &settings.ring.kvstore)?;
        let distributors = stores.distributors(&world)?;
        let shared = Arc::new(Self {
            distributors,
            partitions: Keyed::new(of_partitions, world.clone()),
            instances: Keyed::new(of_instances, world.clone()),
            gossip: stores.start(&world, ended)?,
            partition_ring: Watched::default(),
            live_stores: Watched::default(),
            changes: Watched::default(),
            rules: settings.rules(),
            heartbeat_period: heartbeat_period(&settings.ring),
            heartbeat_timeout: settings.ring.heartbeat_timeout.as_std(),
            remove_owner: settings.remove_owner_on_shutdown,
            is_observer: settings.is_observer,
            log_is_empty: AtomicBool::default(),
            me: Mutex::default(),
            trouble: SharedThrottle::per_minute(1),
            taken: SharedThrottle::per_minute(1),
            skewed_since: Watched::default(),
            skew_warnings: SharedThrottle::per_minute(1),
            stale_warnings: SharedThrottle::per_minute(1),
            world: world.clone(),
        });
        let [one, two, three, four, five, six] = std::array::from_fn(|_| Arc::clone(&shared));
        world.spawn(Arc::clone(ended), async move {
            one.partitions
                .follow(|desc| one.show_partitions(desc))
                .await;
        });
        world.spawn(Arc::clone(ended), async move {
            two.instances.follow(|desc| two.show_instances(desc)).await;
        });
        world.spawn(Arc::clone(ended), async move { three.beats().await });
        world.spawn(Arc::clone(ended), async move { four.ticks().await });
        if shared.distributors.is_some() {
            world.spawn(Arc::clone(ended), async move {
                if let Some(distributors) = &five.distributors {
                    distributors.follow().await;
                }
            });
            world.spawn(Arc::clone(ended), async move {
                if let Some(distributors) = &six.distributors {
                    distributors.beats().await;
                }
            });
        }
        Ok(shared)
    }

    pub fn partition_ring(&self) -> Arc<PartitionRing> {
        self.partition_ring.get()
    }

    pub fn distributors(&self) -> Option<&Distributors> {
        self.distributors.as_ref()
    }

    pub fn live_stores(&self) -> Arc<Instances> {
        self.live_stores.get()
    }

    /// How many changes there were.
    pub fn changes(&self) -> u64 {
        self.changes.get()
    }

    /// Waits for a change after so many, and says how many there were then.
    pub async fn changed(&self, after: u64) -> u64 {
        self.changes.until(|changes| *changes != after).await
    }

    fn tell_change(&self) {
        self.changes.modify(|changes| {
            *changes += 1;
            true
        });
    }

    pub fn members(&self) -> Option<Vec<Member>> {
        self.gossip.as_ref().map(|gossip| gossip.members())
    }

    pub async fn joined(&self) -> Result<(), Error> {
        if self.is_observer {
            return Ok(());
        }
        if let Some(gossip) = &self.gossip {
            gossip.joined().await?;
        }
        self.partitions.read().await;
        self.instances.read().await;
        Ok(())
    }

    /// Repeats an operation with backoff for as long as the store is unavailable or contended.
    pub async fn retry<F: Future<Output = Result<(), Error>>>(
        &self,
        operation: impl Fn() -> F,
    ) -> Result<(), Error> {
        let mut backoff = Backoff::new(READ_PAUSE, MAX_BACKOFF);
        loop {
            match operation().await {
                Err(error @ (Error::Store { .. } | Error::Contended { .. })) => {
                    if backoff.failures() == 0 {
                        tracing::warn!(
                            %error,
                            "failed to register in the ring; retrying with backoff"
                        );
                    }
                }
                outcome => return outcome,
            }
            self.world.sleep(backoff.next_delay()).await;
        }
    }

    fn show_partitions(&self, desc: PartitionRingDesc) {
        let last = self.partition_ring();
        let ring = PartitionRing::new(desc, Some(&last));
        metrics::partitions(&ring);
        if ring.desc() != last.desc() {
            self.partition_ring.set(Arc::new(ring));
            self.tell_change();
        }
    }

    fn show_instances(&self, desc: RingDesc) {
        let instances = (self.live_stores()).updated(desc, self.heartbeat_timeout, now());
        self.report_clock_skew(instances.clock_skew().unwrap_or(0));
        self.report_instances(&instances);
        let is_same = instances.is_same(&self.live_stores());
        self.live_stores.set(Arc::new(instances));
        if !is_same {
            self.tell_change();
        }
    }

    fn report_instances(&self, instances: &Instances) {
        metrics::instances(RingDesc::KEY, instances, now());
        let is_stale = instances.is_stale();
        metrics::stale_ring(is_stale);
        if is_stale {
            self.stale_warnings.log(|suppressed| {
                tracing::warn!(
                    suppressed,
                    "the heartbeats of most live stores have stopped; keeping them in the ring; check the live stores, and the connection to gossip or the key-value store"
                );
            });
        }
    }

    fn report_clock_skew(&self, seconds: i64) {
        metrics::clock_skew(seconds);
        // One heartbeat can be late for other reasons, such as a network partition that has just healed.
        let since = match seconds.unsigned_abs() >= CLOCK_SKEW.as_secs() {
            true => self.skewed_since.get().or_else(|| Some(Instant::now())),
            false => None,
        };
        self.skewed_since.set(since);
        if since.is_some_and(|since| since.elapsed() >= CLOCK_SKEW_LASTS) {
            self.skew_warnings.log(|suppressed| {
                tracing::warn!(
                    ahead_seconds = seconds,
                    suppressed,
                    "this host's clock differs from the heartbeats of the live stores; check NTP: with a clock that is behind, queries miss the newest spans"
                );
            });
        }
    }

    pub async fn change_state(&self, partition: u32, to: PartitionState) -> Result<(), Error> {
        let changed = self.by_hand(partition, |ring, now| {
            lifecycle::change(ring, partition, to, now)
        });
        if changed.await? {
            tracing::info!(partition, "partition state set to {to}");
        }
        Ok(())
    }

    pub async fn restore(&self, snapshot: &RoutingSnapshot) -> Result<(), Error> {
        let restore =
            |ring: &mut PartitionRingDesc| Ok(snapshot.restore(ring, now()).then_some(()));
        if self.partitions.change(restore).await?.is_some() {
            tracing::info!(
                snapshot = snapshot.to_text(),
                "the partition ring was lost; spans that ended before now go to the partitions that were active then"
            );
        }
        Ok(())
    }

    pub async fn stop_routing(&self, partition: u32) -> Result<(), Error> {
        let stopped = self.by_hand(partition, |ring, now| {
            Ok(lifecycle::stop_routing(ring, partition, now))
        });
        if stopped.await? {
            tracing::info!(partition, "the inactive partition takes no more late spans");
        }
        // Also if another live store has just done it.
        let ring = self.partition_ring();
        let changed = ring.desc().history.get(&partition).and_then(History::last);
        let age = changed.map_or(i64::MAX, |changed| now().saturating_sub(changed));
        let wait = ROUTING_DELAY_SECONDS - age.clamp(0, ROUTING_DELAY_SECONDS);
        self.world.sleep(Duration::from_secs(wait as u64)).await;
        Ok(())
    }

    pub async fn lock(&self, partition: u32, is_locked: bool) -> Result<(), Error> {
        let changed = self.by_hand(partition, |ring, now| {
            lifecycle::lock(ring, partition, is_locked, now)
        });
        if changed.await? {
            tracing::info!(partition, is_locked, "partition state lock changed");
        }
        Ok(())
    }

    async fn by_hand(
        &self,
        partition: u32,
        mut change: impl FnMut(&mut PartitionRingDesc, i64) -> Result<bool, PartitionChangeError> + Send,
    ) -> Result<bool, Error> {
        let changed = self.partitions.change(|ring| {
            let changed = change(ring, now());
            let changed = changed.map_err(|source| Error::Refused { partition, source })?;
            Ok(changed.then_some(()))
        });
        Ok(changed.await?.is_some())
    }

    pub async fn forget(&self, id: &str) -> Result<(), Error> {
        let forget = |ring: &mut RingDesc| Ok(lifecycle::remove(ring, id, now()).then_some(()));
        if self.instances.change(forget).await?.is_some() {
            tracing::info!(id, "removed the live store from the ring");
        }
        Ok(())
    }
}
