//! The generators of a shard's tenants.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;

use vivace_config::TenantLimits;
use vivace_config::blocks::generator::MetricsGenerator;
use vivace_model::SpanBatch;
use vivace_shards::breathe;

use super::ask::{Begin, CountedTenant, Orders};
use super::checkpoint::Position;
use super::log::OverridesSource;
use super::peers::Peers;
use crate::generator::Generator;
use crate::service_graphs::{CountedUntil, Watermark};
use crate::settings::{GeneratorSettings, SettingsProblem, resolve};

/// What does not change while the process runs.
#[derive(Clone)]
pub struct GeneratorEnvironment {
    pub config: MetricsGenerator,
    /// Name of this process.
    pub instance: String,
}

impl GeneratorEnvironment {
    /// The settings of a tenant, None if it has no processor; and what can't be used of them.
    pub fn resolve(
        &self,
        limits: &TenantLimits,
        tenant: &str,
    ) -> (Option<Arc<GeneratorSettings>>, Vec<SettingsProblem>) {
        let limits = &limits.limits.metrics_generator;
        if limits.processors.is_empty() {
            return (None, Vec::new());
        }
        let (settings, problems) = resolve(&self.config, limits, tenant, &self.instance);
        (Some(Arc::new(settings)), problems)
    }
}

pub struct Tenant {
    pub name: Arc<str>,
    pub settings: Arc<GeneratorSettings>,
    generator: Generator,
    /// What is in samples that were made before a restart.
    sampled: BTreeMap<u32, Position>,
    /// The shard's clock at its last record.
    pub newest_ms: i64,
}

/// What to do with a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordAction {
    Count,
    /// It was counted before a restart. Copies of its spans may come, and other sides of its calls.
    Remember,
    /// It was counted by another process, or into a queue that is lost. Copies of its spans may come. Which of its calls are in samples
    /// is not known.
    RememberSpans,
    Nothing,
}

impl Tenant {
    /// What a record is for. Everything of the partition below `committed` is in samples of all tenants; the tenant's own
    /// checkpoint holds below `valid_below` only.
    pub fn use_of(
        &self,
        partition: u32,
        (committed, valid_below): (u64, u64),
        offset: u64,
        arrived_ms: i64,
    ) -> RecordAction {
        let own = self.sampled.get(&partition);
        let is_sampled = own.is_some_and(|own| {
            offset < own.offset.min(valid_below) && !own.is_reused(offset, arrived_ms)
        });
        if !is_sampled {
            return match offset >= committed {
                true => RecordAction::Count,
                false => RecordAction::RememberSpans,
            };
        }
        let since = own.map(|own| own.watermark_ms().saturating_sub(self.settings.window_ms()));
        match since {
            Some(since) if arrived_ms >= since => RecordAction::Remember,
            _ => RecordAction::Nothing,
        }
    }

    /// Counts the spans of a batch, and gives way to others in between.
    pub async fn count(&mut self, batch: &SpanBatch, arrived_ms: i64) {
        while self.generator.sweep() {
            breathe().await;
        }
        self.expire(arrived_ms).await;
        self.generator.begin(batch, arrived_ms);
        while self.generator.step(batch, arrived_ms) {
            breathe().await;
        }
    }

    async fn expire(&mut self, until_ms: i64) {
        while self.generator.expire_some(until_ms) {
            breathe().await;
        }
    }

    /// Knows the spans of a batch that was counted already, and what happened then.
    pub async fn remember(&mut self, partition: u32, batch: &SpanBatch, arrived_ms: i64) {
        // Calls of other partitions may end here that did not before the restart.
        self.expire(arrived_ms).await;
        let position = self.sampled.get(&partition).copied().unwrap_or_default();
        self.generator.set_counted(Some(CountedUntil {
            clock_ms: position.clock_ms,
            watermark_ms: position.watermark_ms(),
        }));
        self.count(batch, arrived_ms).await;
        self.generator.set_counted(None);
    }

    /// Knows the spans of a batch, so that their copies do not count.
    pub async fn remember_spans(&mut self, batch: &SpanBatch, arrived_ms: i64) {
        self.generator.begin_remembering(arrived_ms);
        while self.generator.remember_some(batch, arrived_ms) {
            breathe().await;
        }
    }
}

pub struct Tenants {
    common: Rc<GeneratorEnvironment>,
    overrides: Rc<dyn OverridesSource>,
    known: HashMap<Arc<str>, Tenant>,
    begin: Arc<Begin>,
    peers: Arc<Peers>,
    watermark: Watermark,
    log: u64,
    partitions: Vec<u32>,
}

impl Tenants {
    pub fn new(
        common: Rc<GeneratorEnvironment>,
        overrides: Rc<dyn OverridesSource>,
        (begin, peers): (Arc<Begin>, Arc<Peers>),
        (log, partitions): (u64, Vec<u32>),
    ) -> Self {
        Self {
            common,
            overrides,
            known: HashMap::new(),
            begin,
            peers,
            watermark: Watermark {
                read_ms: 0,
                resolved_ms: 0,
            },
            log,
            partitions,
        }
    }

    /// The tenant, if it has a processor.
    pub fn find(&mut self, name: &str) -> Option<&mut Tenant> {
        if !self.known.contains_key(name) {
            // The collector tells what can't be used.
            let settings = self.common.resolve(&self.overrides.of(name), name).0?;
            let tenant = Tenant {
                name: Arc::from(name),
                generator: Generator::sharing(&settings, self.peers.cache(name)),
                settings,
                sampled: self.sampled(name),
                newest_ms: 0,
            };
            self.known.insert(Arc::clone(&tenant.name), tenant);
        }
        let tenant = self.known.get_mut(name)?;
        tenant.generator.set_watermark(self.watermark);
        Some(tenant)
    }

    /// The shard reads one more partition.
    pub fn add_partition(&mut self, partition: u32) {
        self.partitions.push(partition);
        let names: Vec<Arc<str>> = self.known.keys().cloned().collect();
        for name in names {
            let position = self.sampled(&name).remove(&partition);
            if let (Some(tenant), Some(position)) = (self.known.get_mut(&name), position) {
                tenant.sampled.insert(partition, position);
            }
        }
    }

    pub fn begin(&self) -> &Begin {
        &self.begin
    }

    pub fn set_watermark(&mut self, watermark: Watermark) {
        self.watermark = watermark;
    }

    /// Some shard has seen a producer or a link of the tenant lately.
    pub fn has_messages(&self, name: &str) -> bool {
        let tenant = self.known.get(name);
        tenant.is_some_and(|tenant| tenant.generator.has_messages())
    }

    /// Some span waits for the other shards.
    pub fn has_pending(&self) -> bool {
        self.known.values().any(|own| own.generator.has_pending())
    }

    /// What is in samples of the tenant, of the partitions of this shard.
    fn sampled(&self, tenant: &str) -> BTreeMap<u32, Position> {
        let own = self.begin.checkpoints.get(tenant);
        let own = own.filter(|own| own.log == self.log);
        let all = own.into_iter().flat_map(|own| &own.partitions);
        let here = all.filter(|(partition, _)| self.partitions.contains(partition));
        here.map(|(partition, position)| (*partition, *position))
            .collect()
    }

    /// For how long a span of any tenant can matter to later ones. Messages also matter to a shard that is `behind_ms` behind.
    pub fn window_ms(&self, behind_ms: i64) -> i64 {
        let known = self.known.values();
        let windows = known.map(|tenant| match tenant.generator.has_messages() {
            true => tenant.settings.window_ms().saturating_add(behind_ms),
            false => tenant.settings.window_ms(),
        });
        windows.max().unwrap_or(0)
    }

    /// No span that arrived until then is still to come.
    pub async fn expire(&mut self, until_ms: i64) {
        for tenant in self.known.values_mut() {
            tenant.generator.set_watermark(self.watermark);
            tenant.expire(until_ms).await;
        }
    }

    /// Hands over what was counted of the tenants that are due, and gives way to others in between.
    pub async fn take(
        &mut self,
        (now_ms, clock_ms): (i64, i64),
        orders: &Orders,
    ) -> Vec<CountedTenant> {
        let is_due = |name: &Arc<str>| orders.get(name).is_none_or(|order| order.due);
        let due: Vec<_> = self.known.extract_if(|name, _| is_due(name)).collect();
        let mut counted = Vec::with_capacity(due.len());
        for (name, mut tenant) in due {
            let mut take = tenant.generator.begin_take(now_ms);
            while tenant.generator.take_some(&mut take) {
                breathe().await;
            }
            let mut own = CountedTenant {
                name: Arc::clone(&name),
                settings: Arc::clone(&tenant.settings),
                taken: tenant.generator.end_take(take),
                is_waiting: clock_ms < tenant.newest_ms.saturating_add(tenant.settings.window_ms())
                    || tenant.generator.has_pending(),
                gone: None,
            };
            let order = orders.get(&name);
            let ends = order
                .is_some_and(|order| order.settings.is_none() || order.is_idle && own.is_idle());
            if ends {
                own.gone = Some(Box::new(tenant.generator));
                counted.push(own);
                continue;
            }
            let next = order.and_then(|order| order.settings.as_ref());
            if let Some(next) = next.filter(|next| **next != tenant.settings) {
                let gone = tenant.generator.configure(&tenant.settings, next);
                own.gone = gone.map(Box::new);
                tenant.settings = Arc::clone(next);
            }
            self.known.insert(name, tenant);
            counted.push(own);
        }
        counted
    }

    /// Bytes that all generators take.
    pub fn heap_bytes(&self) -> u64 {
        let known = self.known.values();
        known
            .map(|tenant| tenant.generator.heap_bytes() as u64)
            .sum()
    }

    /// Whether there is room for further labels.
    pub fn set_full(&mut self, is_full: bool) {
        let known = self.known.values_mut();
        known.for_each(|tenant| tenant.generator.set_full(is_full));
    }
}
