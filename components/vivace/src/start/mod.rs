//! Starts the modules of a shard in the order of its target (`targets.rs`), and stops them in reverse. Each other file starts
//! one component. Probes get answers from the beginning on.

mod authentication;
mod backend;
mod block_builder;
mod distributor;
mod gateway_proxy;
mod live_store;
mod metrics_generator;
mod overrides;
mod querier;
mod query_frontend;
mod receivers;
mod sampler;
mod servers;
mod store;
mod targets;

use std::cell::Cell;
use std::future::Future;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{Either, LocalBoxFuture, select};
use vivace_config::{Config, MemoryPlan};
use vivace_follower::HealthReporter;
use vivace_limits::Backoff;
use vivace_shards::grpc::health::{Health as GrpcHealth, Serving};
use vivace_shards::shutdown::{self, Signal};
use vivace_shards::time::{Instant, sleep};
use vivace_shards::{BoxError, shard_count, shard_id};
use vivace_tenants::{Authority, ShardLimits};

pub use self::backend::BackendState;
pub use self::distributor::DistributorState;
pub use self::gateway_proxy::GatewayProxy;
pub use self::live_store::LiveStoreState;
pub use self::store::Store;
use crate::barrier::{Barrier, Barriers};
use crate::listeners::Listener;
use crate::modules::{Module, Modules, State};
use crate::process::Process;
use crate::target::Target;
use crate::{gate, settings};

/// Longest wait for the other shards at each step of a stop.
const STEP_MAX: Duration = Duration::from_secs(12);
/// First and longest pause between two checks of modules that are not running yet.
const READY_STEP_MIN: Duration = Duration::from_millis(2);
const READY_STEP_MAX: Duration = Duration::from_secs(1);

/// What every module may use. It has no state of any component.
#[derive(Clone)]
pub struct Shard {
    pub id: usize,
    pub config: Arc<Config>,
    pub target: Target,
    /// The name of the machine.
    pub host: String,
    /// When the process started, in nanoseconds since 1970.
    pub since: u64,
    pub memory: MemoryPlan,
    pub listeners: Arc<[Listener]>,
    pub limits: Rc<ShardLimits>,
    /// Decides on the requests of all its listeners.
    pub authority: Rc<dyn Authority>,
    modules: Arc<Modules>,
    barriers: Arc<Barriers>,
    grpc_health: GrpcHealth,
    began: Instant,
}

/// A module, or a piece of one, that has started on a shard.
pub struct RunningModule {
    module: Module,
    /// Runs when the module is to stop, and owns everything that it keeps.
    stop: LocalBoxFuture<'static, Result<(), BoxError>>,
    /// Where all shards wait for each other: other shards use what stops after this module until they have stopped it too.
    stopped: Option<fn(&Barriers) -> &Barrier>,
}

impl RunningModule {
    pub fn new(module: Module, stop: impl Future<Output = Result<(), BoxError>> + 'static) -> Self {
        Self {
            module,
            stop: stop.boxed_local(),
            stopped: None,
        }
    }

    /// A module that stops by dropping what it keeps, such as its tasks.
    pub fn holding(module: Module, kept: impl Sized + 'static) -> Self {
        Self::new(module, async { Ok(()) }).with(kept)
    }

    /// Keeps something until the module begins to stop.
    pub fn with(self, kept: impl Sized + 'static) -> Self {
        let stop = self.stop;
        let stop = async move {
            drop(kept);
            stop.await
        };
        Self {
            stop: stop.boxed_local(),
            ..self
        }
    }

    pub fn stopped_together(self, barrier: fn(&Barriers) -> &Barrier) -> Self {
        Self {
            stopped: Some(barrier),
            ..self
        }
    }
}

/// Runs a shard until the process is told to stop.
pub async fn run(process: Arc<Process>) -> Result<(), BoxError> {
    let shard = Shard {
        id: shard_id(),
        config: Arc::clone(&process.config),
        target: process.target,
        host: process.host.clone(),
        since: process.since,
        memory: process.memory,
        listeners: Arc::clone(&process.listeners),
        limits: Rc::new(ShardLimits::new(Arc::clone(&process.limits))),
        authority: gate::authority(&process)?,
        modules: Arc::clone(&process.modules),
        barriers: Arc::clone(&process.barriers),
        grpc_health: process.health.clone(),
        began: Instant::now(),
    };
    let outcome = shard.run(&process).await;
    if let Err(error) = &outcome {
        process.modules.fail("vivace", &error.to_string());
    }
    outcome
}

impl Shard {
    fn set(&self, module: Module, state: State) {
        if self.modules.set(module, self.id, state) {
            let module = module.name();
            match state {
                State::Running => tracing::debug!(msg = "module running", module),
                State::Terminated => tracing::info!(msg = "module stopped", module),
                _ => {}
            }
        }
    }

    async fn run(&self, process: &Arc<Process>) -> Result<(), BoxError> {
        let stop = shutdown::signal();
        let start = pin!(targets::start(process, self));
        let running = if self.target.is_microservice() {
            match select(start, pin!(stop.wait())).await {
                Either::Left((running, _)) => running?,
                // Others may be waited for, for as long as it takes. Nothing here has to be kept.
                Either::Right(_) => return Ok(()),
            }
        } else {
            start.await?
        };
        if self.id == 0 {
            store::first_poll(self, &process.store, &stop).await;
            self.announce_ready(&stop).await;
        }
        stop.wait().await;
        self.stop(running).await
    }

    /// For a module to say that it can't work until an operator acts. Meanwhile the process is not ready.
    fn health(&self, module: Module) -> HealthReporter {
        let (modules, is_lacking) = (Arc::clone(&self.modules), Cell::new(false));
        Rc::new(move |why| match (why, is_lacking.replace(why.is_some())) {
            (Some(why), _) => modules.lacks(module, why),
            (None, true) => modules.lacks_nothing(module),
            (None, false) => {}
        })
    }

    /// Resolves when all shards have started.
    fn all_started(&self) -> LocalBoxFuture<'static, ()> {
        let barriers = Arc::clone(&self.barriers);
        async move { barriers.started.all().await }.boxed_local()
    }

    /// Other shards may still start what does not wait for this one.
    async fn announce_ready(&self, stop: &Signal) {
        let mut backoff = Backoff::new(READY_STEP_MIN, READY_STEP_MAX);
        while self.modules.readiness().is_err() && !stop.is_set() {
            sleep(backoff.next_delay()).await;
        }
        if !stop.is_set() {
            self.grpc_health.set_all(Serving::Serving);
            tracing::info!(msg = "Tempo started", shards = shard_count());
            crate::ready::announce(&self.config, self.target, &self.listeners);
        }
    }

    /// Ingest first, then queries, then the log.
    async fn stop(&self, running: Vec<RunningModule>) -> Result<(), BoxError> {
        self.modules.stopping();
        self.grpc_health.set_all(Serving::NotServing);
        let delay = settings::span(self.config.shutdown_delay);
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let mut outcome = Ok(());
        for one in running.into_iter().rev() {
            self.set(one.module, State::Stopping);
            outcome = outcome.and(one.stop.await);
            if let Some(stopped) = one.stopped {
                stopped(&self.barriers).pass(STEP_MAX).await;
            }
            self.set(one.module, State::Terminated);
        }
        self.set(Module::Server, State::Terminated);
        outcome
    }
}
