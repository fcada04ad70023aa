//! Collects what all shards counted, as often as tenants want samples.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use vivace_config::TenantLimits;
use vivace_shards::mailbox::{Reply, Sender, oneshot};
use vivace_shards::shutdown::Signal;
use vivace_shards::time::{Instant, sleep, timeout};
use vivace_shards::{BoxError, side};

use super::ask::{Begin, Counted, CountedTenant, Durable, Order, Orders, ShardRequest};
use super::checkpoint::Checkpoint;
use super::log::{OverridesSource, SampleSinks};
use super::metrics::CollectorMetrics;
use super::outputs::{DueTenant, Outputs, Round};
use super::tenants::GeneratorEnvironment;
use super::unix_ms;
use crate::limits::{DELIVERY_CHECK, IDLE_LOOK, INTERVALS, READ_AGAIN, STOP_PATIENCE};
use crate::settings::GeneratorSettings;

/// What makes samples for the whole process.
pub struct Collector<S: SampleSinks> {
    common: GeneratorEnvironment,
    overrides: Rc<dyn OverridesSource>,
    shards: Arc<[Sender<ShardRequest>]>,
    /// None while it works.
    outputs: Option<Outputs<S>>,
    known: HashMap<Arc<str>, Known>,
    last: Instant,
    /// The offsets of the last collection, while its samples are at risk.
    uncommitted: Option<Durable>,
    /// Another process has taken over a partition.
    is_fenced: bool,
    metrics: CollectorMetrics,
}

struct Known {
    limits: Arc<TenantLimits>,
    /// Those that spans are counted with.
    settings: Arc<GeneratorSettings>,
    /// Those that follow; None: the tenant ends.
    next: Option<Arc<GeneratorSettings>>,
    /// When its samples were made. Not by a clock that somebody may set.
    last: Instant,
    /// Nothing came for long.
    is_idle: bool,
}

impl<S: SampleSinks> Collector<S> {
    pub fn new(
        common: GeneratorEnvironment,
        overrides: Rc<dyn OverridesSource>,
        shards: Arc<[Sender<ShardRequest>]>,
        (sinks, log): (Arc<S>, u64),
    ) -> Self {
        Self {
            common,
            overrides,
            shards,
            outputs: Some(Outputs::new(sinks, log, unix_ms())),
            known: HashMap::new(),
            last: Instant::now(),
            uncommitted: None,
            is_fenced: false,
            metrics: CollectorMetrics::new(),
        }
    }

    /// Works until the process stops, and whatever was counted by then is durable. It also returns when another process has taken over
    /// a partition. Then the counts since the last collection are discarded, as by a crash.
    pub async fn run(mut self, stop: Signal) {
        let mut checkpoints = None;
        while checkpoints.is_none() && !stop.is_set() {
            match self.open().await {
                Ok(found) => checkpoints = Some(found),
                Err(error) => {
                    tracing::error!(msg = "the metrics generator failed to open its storage directory; retrying", %error);
                    let _ = timeout(READ_AGAIN, stop.wait()).await;
                }
            }
        }
        while !stop.is_set() && !self.is_fenced {
            if self.overrides.any() {
                // Counting goes on where it was before a start. Later it begins when the first tenant wants it.
                let begin = Arc::new(Begin {
                    at_end: checkpoints.is_none(),
                    checkpoints: checkpoints.take().unwrap_or_default(),
                });
                self.tell(|| ShardRequest::Begin(Arc::clone(&begin))).await;
                self.collect_until(&stop).await;
            } else if checkpoints.take().is_some() {
                // The log keeps nothing for them.
                self.tell(|| ShardRequest::End).await;
            } else if self.outputs.as_ref().is_some_and(|own| !own.is_empty()) {
                // Fails only if the process stops.
                let _ = self.with_outputs(Outputs::close_sent).await;
            }
            let _ = timeout(IDLE_LOOK, stop.wait()).await;
        }
        if let Some(outputs) = self.outputs.take() {
            // The next process may count what is not committed again, so it must not be sent now.
            let patience = match self.uncommitted {
                Some(_) => Duration::ZERO,
                None => STOP_PATIENCE,
            };
            let closed = side::blocking(move || outputs.close(patience));
            if let Err(error) = closed.await {
                tracing::error!(msg = "the metrics generator failed to shut down cleanly", %error);
            }
        }
        if stop.is_set() {
            self.ask(ShardRequest::Release).await;
        }
    }

    async fn tell(&self, ask: impl Fn() -> ShardRequest) {
        for shard in &*self.shards {
            // It is gone only if the process stops.
            let _ = shard.send(ask()).await;
        }
    }

    /// Opens the queues that are there: what they have is sent even if nobody counts any more.
    async fn open(&mut self) -> Result<HashMap<String, Checkpoint>, BoxError> {
        let names = self.with_outputs(Outputs::names).await??;
        let limits = names.into_iter().map(|name| {
            let limits = self.overrides.of(&name);
            (name, limits)
        });
        let tenants: Vec<_> = limits.collect();
        Ok(self
            .with_outputs(move |outputs| outputs.open(tenants))
            .await?)
    }

    /// Runs something that may block.
    async fn with_outputs<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Outputs<S>) -> T + Send + 'static,
    ) -> Result<T, side::Error> {
        let Some(mut outputs) = self.outputs.take() else {
            return Err(side::Error::Cancelled);
        };
        let (outputs, out) = side::blocking(move || {
            let out = work(&mut outputs);
            (outputs, out)
        })
        .await?;
        self.outputs = Some(outputs);
        Ok(out)
    }

    /// Makes samples until the process stops or no tenant has a processor.
    async fn collect_until(&mut self, stop: &Signal) {
        loop {
            let next = self.last + self.interval();
            while self.uncommitted.is_some() && Instant::now() < next && !stop.is_set() {
                self.commit_if_delivered().await;
            }
            let pause = self.interval().saturating_sub(self.last.elapsed());
            let ends = timeout(pause, stop.wait()).await.is_ok();
            if let Err(error) = self.round(ends).await {
                // Nothing is lost: what was counted is not committed, and counts again after the next start.
                tracing::error!(msg = "the metrics generator failed and is stopped until the next restart; uncommitted records are replayed then", %error);
                stop.wait().await;
                return;
            }
            if self.is_fenced {
                return;
            }
            if ends {
                let began = Instant::now();
                while self.uncommitted.is_some() && began.elapsed() < STOP_PATIENCE {
                    self.commit_if_delivered().await;
                }
                return;
            }
            // Tenants stay known until their last samples are durable.
            if self.known.is_empty() && !self.overrides.any() {
                return self.tell(|| ShardRequest::End).await;
            }
        }
    }

    /// The shortest that any tenant wants.
    fn interval(&self) -> Duration {
        let common = self.common.config.registry.collection_interval.as_std();
        let own = self
            .known
            .values()
            .map(|known| known.settings.collection_interval_ms);
        let own = own.map(|ms| Duration::from_millis(ms.unsigned_abs()));
        let (least, most) = INTERVALS;
        own.fold(common, Duration::min).clamp(least, most)
    }

    async fn round(&mut self, ends: bool) -> Result<(), BoxError> {
        let passed = self.last.elapsed();
        self.last = Instant::now();
        let now_ms = unix_ms();
        let orders = Arc::new(self.orders(ends));
        let answers = self.shards.iter().map(|shard| {
            let (reply, counted) = oneshot();
            let take = ShardRequest::Take {
                now_ms,
                orders: Arc::clone(&orders),
                reply,
            };
            async move {
                shard.send(take).await.ok()?;
                counted.await.ok()
            }
        });
        let answers = join_all(answers).await;
        // Samples without its counts must not tell its place in the log.
        let Some(answers) = answers.into_iter().collect::<Option<Vec<Counted>>>() else {
            return Err("a shard that processes spans has stopped".into());
        };
        self.is_fenced = answers.iter().any(|answer| answer.is_fenced);
        if self.is_fenced {
            return Ok(());
        }
        let round = self.due(answers, (now_ms, passed), &orders);
        let collected = self
            .with_outputs(move |outputs| outputs.collect(round))
            .await?;
        for name in &collected.idle {
            if let Some(known) = self.known.get_mut(name) {
                known.is_idle = true;
            }
        }
        for name in &collected.ended {
            self.known.remove(name);
        }
        let mut durable = collected.durable;
        self.uncommitted = self.is_at_risk().then(|| durable.clone());
        if self.uncommitted.is_some() {
            // A commit never goes back, so this renews it, or stores where counting began.
            durable.offsets.values_mut().for_each(|offset| *offset = 0);
            durable.watermark_ms = 0;
        }
        self.commit(durable).await;
        Ok(())
    }

    fn is_at_risk(&self) -> bool {
        self.outputs.as_ref().is_some_and(Outputs::are_at_risk)
    }

    /// Pauses first.
    async fn commit_if_delivered(&mut self) {
        sleep(DELIVERY_CHECK).await;
        if !self.is_at_risk()
            && let Some(durable) = self.uncommitted.take()
        {
            self.commit(durable).await;
        }
    }

    async fn commit(&self, durable: Durable) {
        let durable = Arc::new(durable);
        let commit = |reply| ShardRequest::Commit {
            durable: Arc::clone(&durable),
            reply,
        };
        self.ask(commit).await;
    }

    /// Waits until all shards have done it.
    async fn ask(&self, request: impl Fn(Reply<()>) -> ShardRequest) {
        let answers = self.shards.iter().map(|shard| {
            let (reply, done) = oneshot();
            let request = request(reply);
            async move {
                // A shard that is gone commits nothing: it counts again after the next start.
                if shard.send(request).await.is_ok() {
                    let _ = done.await;
                }
            }
        });
        join_all(answers).await;
    }

    /// What happens to the tenants that are known.
    fn orders(&mut self, ends: bool) -> Orders {
        let mut known = std::mem::take(&mut self.known);
        let orders = known.iter_mut().map(|(name, known)| {
            let limits = self.overrides.of(name);
            if !Arc::ptr_eq(&limits, &known.limits) {
                known.next = self.resolve(&limits, name);
                known.limits = limits;
            }
            let changes = known.next.as_ref() != Some(&known.settings);
            // Timers are not exact: the next round but one would be late.
            let pause_ms = known.settings.collection_interval_ms / 20 * 19;
            let pause = Duration::from_millis(pause_ms.unsigned_abs());
            let order = Order {
                due: ends || changes || known.is_idle || known.last.elapsed() >= pause,
                settings: known.next.clone(),
                is_idle: known.is_idle,
            };
            (Arc::clone(name), order)
        });
        let orders = orders.collect();
        self.known = known;
        orders
    }

    /// The settings of a tenant whose limits are new; says what can't be used.
    fn resolve(&self, limits: &TenantLimits, tenant: &str) -> Option<Arc<GeneratorSettings>> {
        let (settings, problems) = self.common.resolve(limits, tenant);
        for problem in &problems {
            tracing::warn!(
                msg = "some of the tenant's metrics generator settings are invalid; fix its overrides",
                tenant,
                error = %problem
            );
        }
        self.metrics
            .configured(tenant, settings.as_deref(), problems.len());
        settings
    }

    /// Remembers how tenants go on.
    fn know<'a>(&mut self, tenants: impl Iterator<Item = &'a DueTenant>) {
        for due in tenants {
            let Some(settings) = &due.next else {
                continue;
            };
            if !self.known.contains_key(&due.name) {
                self.resolve(&due.limits, &due.name);
            }
            let known = Known {
                limits: Arc::clone(&due.limits),
                settings: Arc::clone(settings),
                next: Some(Arc::clone(settings)),
                last: self.last,
                is_idle: false,
            };
            self.known.insert(Arc::clone(&due.name), known);
        }
    }

    /// Puts together what the shards counted of each tenant.
    fn due(
        &mut self,
        answers: Vec<Counted>,
        (now_ms, passed): (i64, Duration),
        orders: &Orders,
    ) -> Round {
        let (mut log, mut positions, mut rewound) = (None, BTreeMap::new(), BTreeMap::new());
        let mut tenants: HashMap<Arc<str>, DueTenant> = HashMap::new();
        for (name, order) in orders.iter().filter(|(_, order)| order.due) {
            let known = &self.known[name];
            let due = DueTenant {
                name: Arc::clone(name),
                counted: Vec::new(),
                settings: Arc::clone(&known.settings),
                next: order.settings.clone(),
                limits: Arc::clone(&known.limits),
            };
            tenants.insert(Arc::clone(name), due);
        }
        for answer in answers {
            log = answer.log.or(log);
            positions.extend(answer.positions);
            rewound.extend(answer.rewound);
            for counted in answer.tenants {
                let due = tenants.entry(Arc::clone(&counted.name)).or_insert_with(|| {
                    let limits = self.overrides.of(&counted.name);
                    DueTenant {
                        name: Arc::clone(&counted.name),
                        counted: Vec::new(),
                        next: Some(Arc::clone(&counted.settings)),
                        settings: Arc::clone(&counted.settings),
                        limits,
                    }
                });
                due.counted.push(counted);
            }
        }
        for due in tenants.values_mut() {
            let is_idle = orders.get(&due.name).is_some_and(|order| order.is_idle);
            if is_idle && due.counted.iter().all(CountedTenant::is_idle) {
                due.next = None;
            }
        }
        self.know(tenants.values());
        Round {
            now_ms,
            passed_ms: i64::try_from(passed.as_millis()).unwrap_or(i64::MAX),
            log,
            positions,
            rewound,
            tenants: tenants.into_values().collect(),
        }
    }
}
