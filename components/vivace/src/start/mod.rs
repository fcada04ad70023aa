//! What runs on a shard: roles, started in order (`start.rs`) and stopped in reverse. Probes get answers from the beginning on.

mod backend;
mod block_builder;
mod distributor;
mod forwarder;
mod gateway;
mod live_store;
mod metrics_generator;
mod overrides;
mod querier;
mod query_frontend;
mod receivers;
mod sampler;
mod servers;
mod start;

use std::cell::Cell;
use std::future::Future;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{Either, LocalBoxFuture, select};
use vivace_config::tenant::SINGLE_TENANT;
use vivace_follower::Health;
use vivace_live_store_io::Message;
use vivace_shards::grpc::health::Serving;
use vivace_shards::mailbox::Receiver;
use vivace_shards::shutdown::{self, Signal};
use vivace_shards::time::{Instant, sleep, timeout};
use vivace_shards::{BoxError, Class, driver_name, shard_count, shard_id, spawn};

pub use backend::context as backend_context;
pub use forwarder::Forwarding;
pub use metrics_generator::endpoints as metrics_endpoints;
pub use querier::with_blocks as block_querier;
use vivace_tenants::{Authority, ShardLimits};

use crate::barrier::Barrier;
use crate::modules::State;
use crate::process::Process;
use crate::{gate, memory_guard, settings};

/// Longest wait for the other shards at each step of a stop.
const STEP_MAX: Duration = Duration::from_secs(12);
/// Longest wait for the list of blocks at a start. Ingest must not wait for a store that is down: queries say so instead.
const FIRST_POLL_MAX: Duration = Duration::from_secs(10);
const FIRST_POLL_STEP: Duration = Duration::from_millis(2);
/// Longest pause between two looks at modules that are not running yet.
const LATE_MODULES_STEP: Duration = Duration::from_secs(1);

/// The tenant of a process without multi-tenancy.
pub const FIRST_TENANT: &str = SINGLE_TENANT;

/// A shard of the process, as its roles see it.
#[derive(Clone)]
pub struct Shard {
    pub process: Arc<Process>,
    pub id: usize,
    pub limits: Rc<ShardLimits>,
    /// Decides on the requests of all its listeners.
    pub authority: Rc<dyn Authority>,
    began: Instant,
}

/// What has started on a shard.
pub struct Role {
    /// Its name in `/status/services`.
    module: &'static str,
    /// Runs when the role is to stop, and has everything that the role keeps.
    stop: LocalBoxFuture<'static, Result<(), BoxError>>,
    /// Where all shards wait for each other: other shards use what comes after this role until they have stopped it too.
    stopped: Option<fn(&Process) -> &Barrier>,
}

impl Role {
    pub fn new(
        module: &'static str,
        stop: impl Future<Output = Result<(), BoxError>> + 'static,
    ) -> Self {
        Self {
            module,
            stop: stop.boxed_local(),
            stopped: None,
        }
    }

    /// Keeps something until the role begins to stop.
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

    pub fn stopped_together(self, barrier: fn(&Process) -> &Barrier) -> Self {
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
        limits: Rc::new(ShardLimits::new(Arc::clone(&process.limits))),
        authority: gate::authority(&process)?,
        process,
        began: Instant::now(),
    };
    let outcome = shard.run().await;
    if let Err(error) = &outcome {
        shard.process.modules.fail("vivace", &error.to_string());
    }
    outcome
}

impl Shard {
    pub fn set(&self, module: &'static str, state: State) {
        if self.process.modules.set(module, self.id, state) {
            match state {
                State::Running => tracing::debug!(msg = "module running", module),
                State::Terminated => tracing::info!(msg = "module stopped", module),
                _ => {}
            }
        }
    }

    async fn run(&self) -> Result<(), BoxError> {
        let stop = shutdown::signal();
        let start = pin!(start::start(self));
        let roles = match self.process.target.is_part() {
            false => start.await?,
            true => match select(start, pin!(stop.wait())).await {
                Either::Left((roles, _)) => roles?,
                // Others may be waited for, for as long as it takes. Nothing here has to be kept.
                Either::Right(_) => return Ok(()),
            },
        };
        if self.id == 0 {
            self.first_poll(&stop).await;
        }
        stop.wait().await;
        self.stop(roles).await
    }

    /// For a module to say that it can't work until an operator acts. Meanwhile the process is not ready.
    fn health(&self, module: &'static str) -> Health {
        let (process, is_lacking) = (Arc::clone(&self.process), Cell::new(false));
        Rc::new(move |why| match (why, is_lacking.replace(why.is_some())) {
            (Some(why), _) => process.modules.lacks(module, why),
            (None, true) => process.modules.lacks_nothing(),
            (None, false) => {}
        })
    }

    /// The shard's mailbox, for the one role that serves it.
    fn inbox(&self) -> Result<Receiver<Message>, BoxError> {
        let inbox = self.process.inboxes.take(self.id);
        inbox.ok_or_else(|| "a shard was started twice".into())
    }

    /// What the process does beside its work: limits that change while it runs, and memory that nobody has counted.
    fn housekeeping(&self) -> Role {
        let process = &self.process;
        let mut tasks = Vec::new();
        let memory = process.memory;
        if memory.process > 0 && driver_name() != "sim" {
            tasks.push(spawn(Class::Ingest, memory_guard::give_back()));
            if self.id == 0 {
                let limit = memory_guard::Limit {
                    bytes: memory.process,
                    set_aside: memory.set_aside(),
                    is_configured: memory.is_configured,
                };
                let caches = Arc::clone(&process.caches);
                let reserved = move || caches.bytes().saturating_sub(caches.used());
                tasks.push(spawn(Class::Ingest, memory_guard::watch(limit, reserved)));
            }
        }
        if self.id == 0 {
            let (limits, stop) = (Arc::clone(&process.limits), shutdown::signal());
            tasks.push(spawn(Class::Background, async move {
                limits.reload(stop).await
            }));
            let gauges = query_frontend::report_peers(Arc::clone(process));
            tasks.push(spawn(Class::Background, gauges));
        }
        self.set("overrides", State::Running);
        Role::new("overrides", async move {
            drop(tasks);
            Ok(())
        })
    }

    /// Waits for the first list of blocks before the process calls itself ready, but not for ever: spans are taken without it.
    async fn first_poll(&self, stop: &Signal) {
        let (process, list) = (&self.process, &self.process.blocklist);
        let has_list = process.target.has("store");
        let first = async {
            while has_list
                && !(list.is_complete() && process.query_blocklist.is_complete())
                && !stop.is_set()
            {
                sleep(FIRST_POLL_STEP).await;
            }
        };
        if timeout(FIRST_POLL_MAX, first).await.is_err() {
            tracing::warn!(
                msg = "the first blocklist poll has not completed; ingestion continues, and queries of blocks fail until it does",
                why = list.why_incomplete(),
            );
        }
        self.set("store", State::Running);
        // Other shards may still start what does not wait for this one.
        let mut pause = FIRST_POLL_STEP;
        while process.modules.readiness().is_err() && !stop.is_set() {
            sleep(pause).await;
            pause = (pause * 2).min(LATE_MODULES_STEP);
        }
        if !stop.is_set() {
            process.health.set_all(Serving::Serving);
            tracing::info!(msg = "Tempo started", shards = shard_count());
        }
    }

    /// Ingest first, then queries, then the log.
    async fn stop(&self, roles: Vec<Role>) -> Result<(), BoxError> {
        let process = &self.process;
        process.modules.stopping();
        process.health.set_all(Serving::NotServing);
        let delay = settings::span(process.config.shutdown_delay);
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let mut outcome = Ok(());
        for role in roles.into_iter().rev() {
            self.set(role.module, State::Stopping);
            outcome = outcome.and(role.stop.await);
            if let Some(stopped) = role.stopped {
                stopped(process).pass(STEP_MAX).await;
            }
            self.set(role.module, State::Terminated);
        }
        self.set("server", State::Terminated);
        outcome
    }
}
