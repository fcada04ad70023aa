//! Reads the partitions of a shard, about in the order in which their records arrived.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt as _;
use vivace_protocol::record;
use vivace_shards::mailbox::Receiver;
use vivace_shards::memory::{Charge, Kind};
use vivace_shards::time::{sleep, timeout};
use vivace_shards::{BoxError, breathe, memory};

use super::ask::{Ask, Begin, Counted};
use super::checkpoint::Position;
use super::input::{Input, Record};
use super::log::{Commit, Log, Overrides};
use super::metrics::ReadingMetrics;
use super::tenants::{Common, Tenants, Use};
use super::unix_ms;
use crate::limits::{ARRIVALS_LATE_MS, READ_AGAIN, READ_PAUSE};

/// The generators of a shard, and where they have read to.
pub struct Reading<L: Log> {
    log: L,
    common: Rc<Common>,
    overrides: Rc<dyn Overrides>,
    metrics: ReadingMetrics,
    /// Memory that all series of this shard may take.
    most_bytes: u64,
}

/// What there is while some tenant has a processor.
struct Running<R> {
    inputs: Vec<Input<R>>,
    tenants: Tenants,
    /// When the newest record that was read arrived, or until when no call waits any more.
    clock_ms: i64,
    charge: Option<Charge>,
}

impl<L: Log> Reading<L> {
    pub fn new(log: L, common: Common, overrides: Rc<dyn Overrides>, most_bytes: u64) -> Self {
        Self {
            log,
            common: Rc::new(common),
            overrides,
            metrics: ReadingMetrics::new(),
            most_bytes,
        }
    }

    /// Reads and counts as long as somebody asks for it.
    pub async fn run(self, inbox: Receiver<Ask>) {
        let mut running = None;
        loop {
            // Nothing waits for the next question longer than for a record.
            let ask = match &running {
                None => inbox.recv().map(|ask| ask.map(Some)).await,
                Some(_) => Some(inbox.try_recv()),
            };
            let Some(ask) = ask else {
                return;
            };
            if let Some(ask) = ask {
                running = self.answer(running, ask).await;
                continue;
            }
            let Some(own) = &mut running else {
                continue;
            };
            let read = self.next(own).await;
            let pause = match &read {
                Ok(true) => continue,
                Ok(false) => READ_PAUSE,
                Err(_) => READ_AGAIN,
            };
            if let Err(error) = &read {
                tracing::warn!(msg = "the metrics generator can't read the ingest log; it tries again", %error);
            }
            if let Ok(ask) = timeout(pause, inbox.recv()).await {
                let Some(ask) = ask else {
                    return;
                };
                running = self.answer(running, ask).await;
            }
        }
    }

    async fn answer(
        &self,
        running: Option<Running<L::Reader>>,
        ask: Ask,
    ) -> Option<Running<L::Reader>> {
        let mut running = running;
        match ask {
            Ask::Begin(begin) => {
                if let Some(own) = running {
                    self.metrics.unassigned(own.inputs.len());
                }
                loop {
                    match self.begin(&begin).await {
                        Ok(own) => return Some(own),
                        Err(error) => {
                            tracing::warn!(msg = "the metrics generator can't read the ingest log; it tries again", %error);
                            sleep(READ_AGAIN).await;
                        }
                    }
                }
            }
            Ask::Take {
                now_ms,
                orders,
                reply,
            } => {
                if let Some(own) = &mut running {
                    // All tenants are at the same time, which is the one that positions tell.
                    // After a clock was put back it has to get there first: until then calls wait by the arrival of others.
                    if now_ms >= own.clock_ms {
                        own.tenants.expire(own.clock_ms).await;
                    }
                    let position = |input: &Input<_>| Position {
                        offset: input.offset().max(input.committed),
                        clock_ms: own.clock_ms,
                    };
                    let inputs = own.inputs.iter();
                    let positions = inputs.map(|input| (input.partition, position(input)));
                    let counted = Counted {
                        positions: positions.collect(),
                        tenants: own.tenants.take(now_ms, &orders).await,
                    };
                    self.weigh(own);
                    // If nobody waits, the process stops: it is counted again after the next start.
                    let _ = reply.send(counted);
                }
            }
            Ask::Commit { offsets, reply } => {
                if let Some(own) = &mut running {
                    self.commit(own, &offsets).await;
                }
                // Nobody waits if the process stops.
                let _ = reply.send(());
            }
            Ask::End => {
                if let Some(own) = running {
                    self.metrics.unassigned(own.inputs.len());
                }
                self.log.let_go(&self.log.partitions());
                return None;
            }
        }
        running
    }

    async fn begin(&self, begin: &Arc<Begin>) -> Result<Running<L::Reader>, BoxError> {
        let partitions = self.log.partitions();
        let mut committed = match begin.at_end {
            true => BTreeMap::new(),
            false => self.log.committed(&partitions).await?,
        };
        let others = partitions.iter().copied();
        let others: Vec<u32> = others.filter(|one| !committed.contains_key(one)).collect();
        if !others.is_empty() {
            let ends = self.log.ends(&others).await?.into_iter();
            let at_end = ends.map(|(partition, offset)| {
                let needed = offset;
                (partition, Commit { offset, needed })
            });
            let at_end = at_end.collect();
            self.log.commit(&at_end).await?;
            committed.extend(at_end);
        }
        let mut inputs = Vec::new();
        for (partition, commit) in committed {
            let reader = self.log.read(partition, commit.needed)?;
            inputs.push(Input::new(partition, reader, commit.offset));
        }
        self.metrics.assigned(partitions.len());
        let (common, overrides) = (Rc::clone(&self.common), Rc::clone(&self.overrides));
        let place = (self.log.id(), partitions);
        Ok(Running {
            inputs,
            tenants: Tenants::new(common, overrides, Arc::clone(begin), place),
            clock_ms: 0,
            charge: None,
        })
    }

    /// Uses the record that arrived first. False: there is none.
    async fn next(&self, own: &mut Running<L::Reader>) -> Result<bool, BoxError> {
        let now_ms = unix_ms();
        for input in &mut own.inputs {
            input.look(&self.metrics).await?;
        }
        let first = own.inputs.iter_mut().filter(|input| input.next.is_some());
        let first = first.min_by_key(|input| input.next.as_ref().map(|next| next.arrived_ms));
        let Some((input, record)) = first.and_then(|input| {
            let record = input.next.take()?;
            Some((input, record))
        }) else {
            // Everything that arrived some time ago was read.
            let until_ms = now_ms.saturating_sub(ARRIVALS_LATE_MS);
            own.clock_ms = own.clock_ms.max(until_ms);
            own.tenants.expire(until_ms).await;
            return Ok(false);
        };
        let (offset, arrived_ms) = (record.offset, record.arrived_ms);
        input.mark(offset, arrived_ms);
        let place = (input.partition, input.committed);
        self.count(own, place, record).await;
        own.clock_ms = own.clock_ms.max(arrived_ms);
        breathe().await;
        Ok(true)
    }

    async fn count(
        &self,
        own: &mut Running<L::Reader>,
        (partition, committed): (u32, u64),
        record: Record,
    ) {
        let Some(tenant) = own.tenants.find(&record.header.tenant) else {
            return;
        };
        let (offset, arrived_ms) = (record.offset, record.arrived_ms);
        let to_do = tenant.use_of(partition, committed, offset, arrived_ms);
        if to_do == Use::Nothing {
            return;
        }
        if record.header.skip_metrics_generation {
            if to_do == Use::Count {
                self.metrics.skipped(&tenant.name);
            }
            return;
        }
        let bytes = record.bytes.len();
        let batch = match record::decode(record.bytes) {
            Ok((_, batch)) => batch,
            Err(error) => return self.metrics.unreadable(partition, offset, &error),
        };
        if to_do == Use::Remember {
            return tenant.remember(partition, &batch, arrived_ms).await;
        }
        self.metrics.received(&tenant.name, bytes);
        tenant.count(&batch, arrived_ms).await;
    }

    async fn commit(&self, own: &mut Running<L::Reader>, offsets: &BTreeMap<u32, u64>) {
        let window_ms = own.tenants.window_ms();
        let inputs = own.inputs.iter_mut();
        let commits = inputs.filter_map(|input| {
            let offset = offsets.get(&input.partition)?;
            let offset = input.committed.max(*offset);
            let needed = input.needed(offset, window_ms);
            Some((input.partition, Commit { offset, needed }))
        });
        let commits: BTreeMap<u32, Commit> = commits.collect();
        let partitions: Vec<u32> = commits.keys().copied().collect();
        if let Err(error) = self.log.commit(&commits).await {
            tracing::warn!(msg = "the metrics generator can't commit its offsets; it tries again", %error);
            return;
        }
        // The lag says no more than it can.
        let ends = self.log.ends(&partitions).await.unwrap_or_default();
        for input in &mut own.inputs {
            let Some(commit) = commits.get(&input.partition) else {
                continue;
            };
            input.committed = commit.offset;
            if let Some(end) = ends.get(&input.partition) {
                let behind = end.saturating_sub(input.offset());
                self.metrics.lag(input.partition, behind, own.clock_ms);
            }
        }
    }

    /// Charges the memory that series take, and lets no new ones come where it is too much.
    fn weigh(&self, own: &mut Running<L::Reader>) {
        let bytes = own.tenants.heap_bytes();
        own.charge = None;
        own.charge = Some(memory::charge(bytes, Kind::LiveData));
        own.tenants.set_full(bytes > self.most_bytes);
    }
}
