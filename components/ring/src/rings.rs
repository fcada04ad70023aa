//! The rings as the parts of a process use them.

use std::future::Future;
#[cfg(feature = "sim")]
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
#[cfg(feature = "sim")]
use std::time::Duration;

use vivace_boxed::boxed;
#[cfg(feature = "sim")]
use vivace_config::Config;
use vivace_shards::side;
#[cfg(feature = "sim")]
use vivace_shards::sim::{self, Durable};

use crate::desc::{Instance, PartitionState};
use crate::error::Error;
use crate::gossip::Member;
use crate::instances::Instances;
use crate::limits::NAME_BYTES;
use crate::partition_ring::PartitionRing;
use crate::routing::RoutingSnapshot;
use crate::settings::RingSettings;
use crate::shared::Shared;
use crate::watched::Watched;
use crate::world::World;

/// The partition ring and the ring of live stores. Clones share them; the work ends with the last one.
#[derive(Clone)]
pub struct Rings {
    shared: Arc<Shared>,
    /// Dropped with the last clone, which ends all tasks.
    _running: Arc<Running>,
}

/// What simulated processes share: each has a clone as a durable part, and sees changes after a delay of its own.
#[derive(Clone, Debug)]
#[cfg(feature = "sim")]
pub struct SimRings {
    pub settings: RingSettings,
    pub delay: Range<Duration>,
}

#[cfg(feature = "sim")]
impl Default for SimRings {
    fn default() -> Self {
        Self {
            settings: RingSettings::new(&Config::default(), "host"),
            delay: Duration::from_millis(1)..Duration::from_millis(100),
        }
    }
}

#[cfg(feature = "sim")]
impl Durable for SimRings {
    /// Others keep the rings.
    fn on_crash(&self, _: &mut dyn FnMut(u64) -> u64) {}
}

/// Tells of each change, also of one between two calls.
pub struct Changes {
    shared: Arc<Shared>,
    seen: u64,
}

impl Changes {
    /// Waits for a change since the last call, or since this was made.
    pub async fn next(&mut self) {
        self.seen = self.shared.changed(self.seen).await;
    }
}

/// Ends all tasks when it is dropped.
struct Running(Arc<Watched<bool>>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.set(true);
    }
}

impl Rings {
    /// Begins to follow the rings. Their work is done on the side runtime; in the simulator on this shard, with what the process's [`SimRings`]
    /// share.
    pub fn start(settings: RingSettings) -> Result<Self, Error> {
        #[cfg(feature = "sim")]
        if let Some(world) = sim::durable(SimRings::default) {
            let settings = settings.sharing(&world.settings);
            let delay = world.delay.clone();
            return Self::simulated(SimRings { settings, delay });
        }
        let side = side::handle()?;
        // Sockets belong to the runtime in which they are made.
        let _inside = side.enter();
        let world = World::Real(side.clone());
        match settings.is_observer {
            true => Self::observe(&world, settings),
            false => Self::within(world, &settings),
        }
    }

    /// An observer starts whatever its settings are: it may share a host and its gossip port, or lack the certificate of the gossip.
    fn observe(world: &World, mut settings: RingSettings) -> Result<Self, Error> {
        let mut started = Self::within(world.clone(), &settings);
        if let Err(error @ Error::Listen { .. }) = &started {
            tracing::warn!(
                %error,
                "failed to listen on the gossip port; using a free port instead"
            );
            settings.listens_anywhere = true;
            started = Self::within(world.clone(), &settings);
        }
        started.or_else(|error| {
            tracing::warn!(%error, "failed to watch the rings; their pages and metrics stay empty");
            Self::within(world.clone(), &settings.in_memory())
        })
    }

    /// The same for a simulated process, on one of its shards.
    #[cfg(feature = "sim")]
    pub fn simulated(world: SimRings) -> Result<Self, Error> {
        let settings = world.settings.in_memory();
        let delay = world.delay;
        Self::within(World::Simulated { delay }, &settings)
    }

    fn within(world: World, settings: &RingSettings) -> Result<Self, Error> {
        // Also ends what has begun if something fails.
        let running = Running(Arc::default());
        Ok(Self {
            shared: Shared::start(world, settings, &running.0)?,
            _running: Arc::new(running),
        })
    }

    /// Runs an operation where its libraries can work. It ends if the future is dropped.
    async fn beside<T, F>(&self, operation: impl FnOnce(Arc<Shared>) -> F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        side::spawn(operation(Arc::clone(&self.shared))).await?
    }

    /// Waits for the first attempt to join the gossip, and until the stores have answered, however long they are away. Fails only
    /// where an `abort_if_…` key of `memberlist` asks for it. An observer waits for nothing.
    #[boxed]
    pub async fn joined(&self) -> Result<(), Error> {
        self.beside(async move |shared| shared.joined().await).await
    }

    /// The partition ring of this moment.
    pub fn partitions(&self) -> Arc<PartitionRing> {
        self.shared.partition_ring()
    }

    /// The live stores of this moment.
    pub fn instances(&self) -> Arc<Instances> {
        self.shared.live_stores()
    }

    /// The distributors of this moment. None: this process does not share out limits with any.
    pub fn distributors(&self) -> Option<Arc<Instances>> {
        self.shared.distributors().map(|all| all.all())
    }

    /// By what this process divides the limits of rates: the number of distributors that live, or 1 as long as none is known.
    pub fn limit_shares(&self) -> u64 {
        let distributors = self.shared.distributors();
        distributors.map_or(1, |all| all.healthy().max(1))
    }

    /// Waits for the next change. A sign of life is none.
    pub async fn changed(&self) {
        self.changes().next().await;
    }

    /// For whoever has to see every change.
    pub fn changes(&self) -> Changes {
        Changes {
            shared: Arc::clone(&self.shared),
            seen: self.shared.changes(),
        }
    }

    /// The members of the gossip, this one included. None if no ring is kept by gossip.
    pub fn members(&self) -> Option<Vec<Member>> {
        self.shared.members()
    }

    /// Makes this process a live store of the ring, which shows that it lives from here on. A later call changes its state.
    /// An outage of the store is waited out, as in [`Rings::own`].
    #[boxed(Send)]
    pub async fn register(&self, instance: Instance) -> Result<(), Error> {
        for (what, text) in [
            ("id", &instance.id),
            ("address", &instance.address),
            ("zone", &instance.zone),
        ] {
            if text.len() > NAME_BYTES {
                return Err(Error::LongName {
                    what,
                    bytes: text.len(),
                    limit: NAME_BYTES,
                });
            }
        }
        self.beside(async move |shared| shared.retry(|| shared.register(instance.clone())).await)
            .await
    }

    /// Makes the registered live store an owner of a partition. If there is none, it is created, or awaited if it may not be.
    /// From here on its state changes when it is time to, and partitions that nobody needs any more are deleted.
    #[boxed]
    pub async fn own(&self, partition: u32, may_create: bool) -> Result<(), Error> {
        self.beside(async move |shared| shared.retry(|| shared.own(partition, may_create)).await)
            .await
    }

    /// Changes the state of a partition as an operator may.
    #[boxed]
    pub async fn change_state(&self, partition: u32, to: PartitionState) -> Result<(), Error> {
        self.beside(async move |shared| shared.change_state(partition, to).await)
            .await
    }

    /// If the ring was lost since a snapshot was taken, spans that ended before now go where they went then. An outage of the store is
    /// waited out.
    #[boxed]
    pub async fn restore(&self, snapshot: RoutingSnapshot) -> Result<(), Error> {
        self.beside(async move |shared| shared.retry(|| shared.restore(&snapshot)).await)
            .await
    }

    /// While no span has been written, a partition that this process activates takes all spans, however early they ended.
    pub fn set_log_is_empty(&self, is_empty: bool) {
        self.shared.log_is_empty.store(is_empty, Relaxed);
    }

    /// An inactive partition no longer takes the spans that ended while it was active. Returns when writers have had time to hear of it.
    #[boxed]
    pub async fn stop_routing(&self, partition: u32) -> Result<(), Error> {
        self.beside(async move |shared| shared.stop_routing(partition).await)
            .await
    }

    /// Forbids all changes of a partition's state, or allows them again.
    #[boxed]
    pub async fn lock(&self, partition: u32, is_locked: bool) -> Result<(), Error> {
        self.beside(async move |shared| shared.lock(partition, is_locked).await)
            .await
    }

    /// Takes an instance out of the ring. If it lives, it comes back with its next sign of life.
    #[boxed]
    pub async fn forget(&self, instance: String) -> Result<(), Error> {
        self.beside(async move |shared| shared.forget(&instance).await)
            .await
    }

    /// Takes a distributor out of its ring. If it lives, it comes back with its next sign of life.
    #[boxed]
    pub async fn forget_distributor(&self, id: String) -> Result<(), Error> {
        self.beside(async move |shared| match shared.distributors() {
            Some(distributors) => distributors.forget(&id).await,
            None => Ok(()),
        })
        .await
    }

    /// Takes this process out of the rings, and tells others, within 10 s.
    #[boxed]
    pub async fn leave(&self) {
        let left = self.beside(async move |shared| {
            shared.leave().await;
            Ok(())
        });
        if let Err(error) = left.await {
            tracing::warn!(%error, "failed to leave the rings gracefully");
        }
    }
}
