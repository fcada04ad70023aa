//! The ring of distributors. They share out the limits of rates, so each has to know how many there are.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use vivace_shards::SharedThrottle;

use crate::desc::{Instance, RingDesc};
use crate::error::Error;
use crate::instances::Instances;
use crate::keyed::Keyed;
use crate::lifecycle::{self, HeartbeatOutcome};
use crate::metrics;
use crate::store::Store;
use crate::watched::Watched;
use crate::world::{World, now};

/// This process as one of them, and the others.
pub struct Distributors {
    ring: Keyed<RingDesc>,
    world: World,
    me: Mutex<Me>,
    period: Duration,
    timeout: Duration,
    all: Watched<Arc<Instances>>,
    /// Relaxed: it divides a rate limit, and is never used together with `all`.
    healthy: AtomicU64,
    trouble: SharedThrottle,
}

struct Me {
    instance: Instance,
    /// It shows that it lives.
    is_there: bool,
}

impl Distributors {
    pub fn new(
        store: Arc<dyn Store>,
        world: &World,
        instance: Instance,
        [period, timeout]: [Duration; 2],
    ) -> Self {
        Self {
            ring: Keyed::new(store, world.clone()),
            world: world.clone(),
            me: Mutex::new(Me {
                instance,
                is_there: true,
            }),
            period,
            timeout,
            all: Watched::default(),
            healthy: AtomicU64::new(0),
            trouble: SharedThrottle::per_minute(1),
        }
    }

    pub fn all(&self) -> Arc<Instances> {
        self.all.get()
    }

    /// How many live.
    pub fn healthy(&self) -> u64 {
        self.healthy.load(Ordering::Relaxed)
    }

    pub async fn follow(&self) {
        let show = |desc| {
            self.all
                .set(Arc::new(self.all().updated(desc, self.timeout, now())));
            self.count();
        };
        self.ring.follow(show).await;
    }

    fn count(&self) {
        let (all, now) = (self.all(), now());
        let healthy = all.iter().filter(|one| all.is_healthy(one, now));
        self.healthy
            .store(healthy.count() as u64, Ordering::Relaxed);
        metrics::instances("distributor", &all, now);
    }

    /// Shows that this process lives, and forgets who does not.
    pub async fn beats(&self) {
        loop {
            if let Err(error) = self.beat().await {
                self.trouble.log(|suppressed| {
                    tracing::warn!(
                        %error,
                        suppressed,
                        "failed to send the distributor's ring heartbeat; retrying"
                    );
                });
            }
            self.count();
            self.world.sleep(self.period).await;
        }
    }

    async fn beat(&self) -> Result<(), Error> {
        let mut me = self.me.lock().await;
        if !me.is_there {
            return Ok(());
        }
        let (instance, seen) = (&mut me.instance, self.all());
        let mut found = HeartbeatOutcome::Itself;
        let beat = self.ring.change(|ring| {
            let now = now();
            if instance.registered == 0 {
                instance.registered = lifecycle::registration(ring, instance, now);
            }
            let heartbeat = seen.next_heartbeat(&instance.id, now);
            found = lifecycle::beat(ring, instance, self.timeout, heartbeat);
            lifecycle::forget_silent(ring, self.timeout, now, |one| seen.unchanged_for(one));
            Ok(Some(()))
        });
        beat.await?;
        if let HeartbeatOutcome::Taken { by } = found {
            self.trouble.log(|suppressed| {
                tracing::error!(
                    id = instance.id,
                    suppressed,
                    "another distributor with the same id has registered at {by}: each needs a distributor.ring.instance_id of its own"
                );
            });
        }
        Ok(())
    }

    pub async fn forget(&self, id: &str) -> Result<(), Error> {
        let forget = |ring: &mut RingDesc| Ok(lifecycle::remove(ring, id, now()).then_some(()));
        self.ring.change(forget).await?;
        Ok(())
    }

    /// Takes this process out, unless another one has its id.
    pub async fn leave(&self) -> Result<(), Error> {
        let mut me = self.me.lock().await;
        me.is_there = false;
        let Instance { id, address, .. } = &me.instance;
        let leave = |ring: &mut RingDesc| {
            let found = ring.instances.get(id);
            let is_me = found.is_some_and(|found| found.address == *address);
            Ok((is_me && lifecycle::remove(ring, id, now())).then_some(()))
        };
        self.ring.change(leave).await?;
        Ok(())
    }
}
