//! This process as a live store: it registers, shows that it lives, owns a partition, and leaves.

use std::sync::atomic::Ordering::Relaxed;

use vivace_shards::side;

use super::Shared;
use crate::desc::{Instance, PartitionRingDesc, RingDesc};
use crate::error::Error;
use crate::lifecycle::{self, HeartbeatOutcome};
use crate::limits::{LEAVE, LIFECYCLE_TICK, PARTITION_WAIT};
use crate::tokens;
use crate::world::now;

/// What this process is in the rings.
#[derive(Default)]
pub struct Me {
    instance: Option<Instance>,
    owned: Option<Owned>,
}

#[derive(Clone)]
struct Owned {
    partition: u32,
    /// The partition's, to create it again if it is lost. None: that is for others.
    tokens: Option<Vec<u32>>,
}

impl Shared {
    pub async fn register(&self, mut instance: Instance) -> Result<(), Error> {
        let mut me = self.me.lock().await;
        let last = me.instance.as_ref();
        let last =
            last.filter(|last| (&last.id, &last.address) == (&instance.id, &instance.address));
        let last = last.map(|last| last.registered);
        let found = self.instances.change(|ring| {
            let now = now();
            instance.registered =
                last.unwrap_or_else(|| lifecycle::registration(ring, &instance, now));
            Ok(Some(lifecycle::beat(
                ring,
                &instance,
                self.heartbeat_timeout,
                now,
            )))
        });
        let found = found.await?;
        let Instance {
            id, address, state, ..
        } = &instance;
        match found {
            Some(HeartbeatOutcome::Moved { from }) => {
                tracing::info!(id, address, %state, "the live store joined the ring; its previous address was {from}");
            }
            Some(HeartbeatOutcome::Taken { by }) => self.tell_taken(&instance, &by),
            _ => tracing::info!(id, address, %state, "the live store joined the ring"),
        }
        me.instance = Some(instance);
        Ok(())
    }

    fn tell_taken(&self, me: &Instance, by: &str) {
        self.taken.log(|suppressed| {
            // Documented line: it keeps its older keys.
            tracing::error!(
                id = me.id,
                address = me.address,
                suppressed,
                kept = suppressed,
                "another live store with the same id has registered at {by}: each needs an instance_id of its own"
            );
        });
    }

    /// Shows that this process lives, and forgets who does not.
    pub async fn beats(&self) {
        if self.heartbeat_period.is_zero() {
            return;
        }
        loop {
            self.world.sleep(self.heartbeat_period).await;
            self.report_instances(&self.live_stores());
            if let Err(error) = self.beat().await {
                self.trouble.log(|suppressed| {
                    tracing::warn!(
                        %error,
                        suppressed,
                        "failed to send the live store's ring heartbeat; retrying"
                    );
                });
            }
        }
    }

    async fn beat(&self) -> Result<(), Error> {
        let me = self.me.lock().await;
        let Some(instance) = &me.instance else {
            return Ok(());
        };
        let (alive, seen) = (self.heartbeat_timeout, self.live_stores());
        let (mut found, mut lost) = (HeartbeatOutcome::Itself, Vec::new());
        let beat = self.instances.change(|ring| {
            let now = now();
            found = lifecycle::beat(
                ring,
                instance,
                alive,
                seen.next_heartbeat(&instance.id, now),
            );
            lost = lifecycle::forget_silent(ring, alive, now, |one| seen.silent_for(one));
            let is_written = !matches!(found, HeartbeatOutcome::Taken { .. }) || !lost.is_empty();
            Ok(is_written.then_some(()))
        });
        beat.await?;
        for id in lost {
            tracing::warn!(
                id,
                "auto-forgetting a live store: no heartbeat for {:?}",
                alive * 2
            );
        }
        let Instance { id, address, .. } = instance;
        match found {
            HeartbeatOutcome::Itself => {}
            HeartbeatOutcome::Nothing => tracing::warn!(
                id,
                address,
                "the live store was removed from the ring; registered it again"
            ),
            HeartbeatOutcome::Moved { from } => {
                tracing::warn!(
                    id,
                    address,
                    "the live store reclaimed its id: {from} stopped sending heartbeats"
                );
            }
            HeartbeatOutcome::Taken { by } => self.tell_taken(instance, &by),
        }
        Ok(())
    }

    pub async fn own(&self, partition: u32, may_create: bool) -> Result<(), Error> {
        let computed = side::blocking(move || tokens::of(partition)).await?;
        let computed = computed.ok_or(Error::TooManyPartitions { partition })?;
        let owned = Owned {
            partition,
            tokens: may_create.then_some(computed),
        };
        if !may_create {
            let exists = || {
                self.partition_ring
                    .until(|ring| ring.state(partition).is_some())
            };
            if self.world.timeout(PARTITION_WAIT, exists()).await.is_none() {
                tracing::warn!(
                    partition,
                    "the partition does not exist and this live store may not create it; waiting for it"
                );
                exists().await;
            }
        }
        let mut me = self.me.lock().await;
        let instance = me.instance.as_ref().ok_or(Error::NotRegistered)?;
        if self.take(&instance.id, &owned).await? {
            tracing::info!(
                id = instance.id,
                partition,
                "the live store owns the partition"
            );
        }
        me.owned = Some(owned);
        Ok(())
    }

    /// Makes an instance an owner. False: it is.
    async fn take(&self, id: &str, owned: &Owned) -> Result<bool, Error> {
        let partition = owned.partition;
        let taken = self.partitions.change(|ring| {
            let now = now();
            let created = owned.tokens.as_ref();
            let created =
                created.is_some_and(|tokens| lifecycle::create(ring, partition, tokens, now));
            let taken = lifecycle::own(ring, id, partition, now);
            let taken = taken.map_err(|source| Error::Refused { partition, source })?;
            Ok((created || taken).then_some(()))
        });
        Ok(taken.await?.is_some())
    }

    /// Changes the states of partitions when it is time to.
    pub async fn ticks(&self) {
        loop {
            self.world.sleep(LIFECYCLE_TICK).await;
            if let Err(error) = self.tick().await {
                self.trouble.log(|suppressed| {
                    tracing::warn!(
                        %error,
                        suppressed,
                        "failed to reconcile the states of the partition ring; retrying"
                    );
                });
            }
        }
    }

    async fn tick(&self) -> Result<(), Error> {
        let me = self.me.lock().await;
        let (Some(instance), Some(owned)) = (&me.instance, &me.owned) else {
            return Ok(());
        };
        let (id, partition) = (&instance.id, owned.partition);
        let ring = self.partition_ring();
        if !ring.owners(partition).any(|owner| owner == id) && self.take(id, owned).await? {
            tracing::warn!(
                id,
                partition,
                "the live store was removed as an owner of its partition; registered it again"
            );
        }
        if lifecycle::due(ring.desc(), partition, &self.rules, now()).is_empty() {
            return Ok(());
        }
        let changes = self.partitions.change(|ring| {
            let now = now();
            let changes = lifecycle::due(ring, partition, &self.rules, now);
            let history = self
                .log_is_empty
                .load(Relaxed)
                .then(|| ring.history.clone());
            lifecycle::carry_out(ring, &changes, now);
            if let Some(unchanged) = history {
                ring.history = unchanged;
            }
            Ok(Some(changes).filter(|changes| !changes.is_empty()))
        });
        for change in changes.await?.unwrap_or_default() {
            tracing::info!(
                partition = change.partition,
                "partition state changed to {}",
                change.to
            );
        }
        Ok(())
    }

    /// Leaves both rings, and the gossip, within [`LEAVE`].
    pub async fn leave(&self) {
        // A store that does not answer keeps nobody from leaving the gossip.
        let half = LEAVE / 2;
        if self.world.timeout(half, self.leave_rings()).await.is_none() {
            tracing::warn!(
                "failed to leave the rings: the key-value store did not respond within {half:?}"
            );
        }
        if let Some(gossip) = &self.gossip {
            self.world.timeout(half, gossip.leave()).await;
        }
    }

    async fn leave_rings(&self) {
        if let Some(distributors) = &self.distributors
            && let Err(error) = distributors.leave().await
        {
            tracing::warn!(%error, "failed to unregister the distributor from the ring");
        }
        let me = std::mem::take(&mut *self.me.lock().await);
        let Some(instance) = me.instance else {
            return;
        };
        let id = &instance.id;
        match self.take_out(&instance, me.owned.is_some()).await {
            Ok(()) => tracing::info!(id, "the live store has left the ring"),
            Err(error) => tracing::warn!(
                id,
                %error,
                "failed to unregister the live store from the ring"
            ),
        }
    }

    /// Unless another process has the id.
    async fn take_out(&self, me: &Instance, is_owner: bool) -> Result<(), Error> {
        let id = me.id.as_str();
        let is_other = |other: &Instance| other.address != me.address;
        if self.live_stores().get(id).is_some_and(is_other) {
            return Ok(());
        }
        if is_owner && self.remove_owner {
            let disown = |ring: &mut PartitionRingDesc| lifecycle::disown(ring, id, now());
            self.partitions
                .change(|ring| Ok(disown(ring).then_some(())))
                .await?;
        }
        let remove = |ring: &mut RingDesc| lifecycle::remove(ring, id, now());
        self.instances
            .change(|ring| Ok(remove(ring).then_some(())))
            .await?;
        Ok(())
    }
}
