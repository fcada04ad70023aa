//! From a section to one block for each tenant: deduplicated, redacted, built and uploaded, but without metas.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use uuid::Uuid;
use vivace_block::commit_names::Position;
use vivace_block::{BlockMeta, LogIds, Origin, id};
use vivace_follower::{Retrier, TopicPartition};
use vivace_model::SpanBatch;
use vivace_querier::dedup::Deduplicator;
use vivace_querier::dedup::{NothingStored, StoredSpans};
use vivace_redaction::tombstones;
use vivace_shards::{BoxError, breathe, memory, rand, shard_id};

use super::Shard;
use super::metrics::Metrics;
use super::section::BufferedSection;
use crate::limits::{BLOCKS_AT_ONCE, MEMORY_PATIENCE};
use crate::partition::read_failures::{READ_TIMEOUT, ReadFailures};
use crate::request::{build_in_ranges, build_on};
use crate::retry::EarlierBlocks;
use crate::writer::bytes_of;
use crate::{Error, MetaBy, NewBlock, ranges};

/// [`READ_TIMEOUT`] where whole records may be in blocks.
const OVERLAP_READ_TIMEOUT: Duration = Duration::from_secs(600);

/// Writes the blocks of one session.
pub struct Blocks<'s> {
    shard: &'s Shard,
    metrics: &'s Metrics,
    partition: u32,
    /// The number of the log's generation.
    log: u64,
    /// Of the topic.
    key: u64,
    deduplicator: Deduplicator,
    /// Records below this offset may be in any block.
    doubtful_end: u64,
    /// Where the session began. The deduplicator knows nothing of the records before it.
    start: u64,
    /// This process has not consumed the partition before.
    is_first: bool,
    /// Tenants that were listed again in this session.
    relisted: BTreeSet<String>,
    failures: ReadFailures,
}

impl<'s> Blocks<'s> {
    pub fn new(
        shard: &'s Shard,
        partition: &TopicPartition,
        position: Position,
        doubtful_end: u64,
        is_first: bool,
        metrics: &'s Metrics,
    ) -> Self {
        let ids = LogIds {
            id: partition.topic.id,
            key: partition.topic.key,
        };
        Self {
            shard,
            metrics,
            partition: partition.number,
            log: ids.of(position.generation),
            key: ids.key,
            deduplicator: Deduplicator::new(partition.number, position.offset),
            doubtful_end,
            start: position.offset,
            is_first,
            relisted: BTreeSet::new(),
            failures: ReadFailures::new(shard.deps.storage.clone()),
        }
    }

    /// Takes the batches out of a section. `is_planned`: an earlier release may have made some of its blocks.
    pub async fn write(
        &mut self,
        section: &mut BufferedSection<'_>,
        is_planned: bool,
    ) -> Result<Vec<BlockMeta>, BoxError> {
        let deps = &self.shard.deps;
        if section.from < self.doubtful_end {
            let again = (self.key, self.partition, self.doubtful_end);
            let apply =
                async || tombstones::apply(&deps.storage, again, &mut section.batches).await;
            let operation = "read the hashes of redacted traces";
            Retrier::new(self.partition).retry(operation, apply).await;
        }
        let _building = self.shard.building.hold().await;
        let (age, covered) = (section.age(), section.covered());
        let mut tenants = Vec::new();
        for (tenant, batches) in std::mem::take(&mut section.batches) {
            let before = spans(&batches);
            let once = self.each_once(&tenant, section.from, batches).await;
            let duplicates = before - spans(&once);
            deps.writer.count_duplicates(duplicates);
            self.count_duplicates(&tenant, duplicates);
            let mut batches = Vec::with_capacity(once.len());
            // It only saves work: a redaction checks the block.
            let redaction = deps.redactions.of(&tenant).ok().flatten();
            for (_, batch) in once {
                batches.extend(match &redaction {
                    Some(redaction) => redaction.removed_from(&batch),
                    None => Some(batch),
                });
                breathe().await;
            }
            tenants.push((tenant, batches));
        }
        let origin = Origin {
            log: self.log,
            partition: self.partition,
            first_offset: section.from,
        };
        tenants.sort_by_cached_key(|(_, batches)| Reverse(bytes_of(batches)));
        let (mut builders, mut blocks) = (deps.shards.of(self.partition), Vec::new());
        for (tenant, batches) in tenants {
            let meta_by = MetaBy::Caller;
            let new = NewBlock {
                lifetime: deps
                    .writer
                    .lifetime(&tenant, &batches, covered, meta_by)
                    .await,
                tenant: tenant.into(),
                parts: 0,
                is_last: true,
                traces: None,
                id: random_id(),
                origin,
                meta_by,
            };
            let bytes = bytes_of(&batches);
            let shards = builders.choose(bytes, ranges::wanted(new.lifetime, bytes, age));
            blocks.push(self.block((new, batches), shards, is_planned));
        }
        let _memory = memory::reserve_for_build(builders.working_bytes(), MEMORY_PATIENCE).await;
        let blocks: Vec<_> = stream::iter(blocks)
            .buffer_unordered(BLOCKS_AT_ONCE * builders.count())
            .try_collect()
            .await?;
        Ok(blocks.into_iter().flatten().collect())
    }

    /// Everything below an offset is committed.
    pub fn release(&mut self, offset: u64) {
        self.deduplicator.release(offset);
    }

    async fn block(
        &self,
        (mut new, batches): (NewBlock, Vec<SpanBatch>),
        shards: Vec<usize>,
        is_planned: bool,
    ) -> Result<Vec<BlockMeta>, BoxError> {
        let (deps, tenant, origin) = (&self.shard.deps, new.tenant.clone(), new.origin);
        if is_planned {
            let (partition, first) = (u64::from(origin.partition), origin.first_offset);
            let earlier = id::deterministic(&tenant, partition, first, origin.log);
            let found = Retrier::new(self.partition)
                .retry("look for a block of an earlier release", async || {
                    deps.storage.find_any_meta(&tenant, earlier).await
                });
            if let Some(meta) = found.await {
                return Ok(vec![meta]);
            }
        }
        if batches.is_empty() {
            return Ok(Vec::new());
        }
        let peers = &deps.shards.peers;
        let mut written = None;
        if shards.len() > 1 {
            match build_in_ranges(peers, &shards, &deps.storage, (&new, &batches)).await {
                Err(Error::TraceTooLarge(_)) => {
                    let earlier = EarlierBlocks {
                        storage: &deps.storage,
                        blocklist: &deps.blocklist,
                    };
                    earlier.delete_ranges(&tenant, new.id, 0).await?;
                    new.id = random_id();
                }
                built => written = Some(built?),
            }
        }
        let shard = shards.first().copied().unwrap_or_else(shard_id);
        let written = match written {
            Some(written) => written,
            None => build_on(peers, shard, new, batches).await?,
        };
        self.count_duplicates(&tenant, written.duplicates);
        Ok(written.metas)
    }

    /// Leaves out the spans that earlier records or blocks have.
    async fn each_once(
        &mut self,
        tenant: &str,
        from: u64,
        batches: Vec<(u64, SpanBatch)>,
    ) -> Vec<(u64, SpanBatch)> {
        let is_doubtful = from < self.doubtful_end;
        let timeout = if is_doubtful {
            OVERLAP_READ_TIMEOUT
        } else {
            READ_TIMEOUT
        };
        let mut backoff = Retrier::new(self.partition);
        loop {
            let error = match self.ask_blocks(tenant, batches.clone(), is_doubtful).await {
                Ok(once) => {
                    self.failures.succeeded(tenant);
                    return once;
                }
                Err(error) => error,
            };
            if self.failures.gives_up(tenant, &error, timeout).await {
                let once = self
                    .deduplicator
                    .each_once(tenant, batches.clone(), &NothingStored);
                return once.await.unwrap_or(batches);
            }
            backoff
                .failed("deduplicate against stored blocks", &error)
                .await;
        }
    }

    async fn ask_blocks(
        &mut self,
        tenant: &str,
        batches: Vec<(u64, SpanBatch)>,
        is_doubtful: bool,
    ) -> Result<Vec<(u64, SpanBatch)>, BoxError> {
        let deps = &self.shard.deps;
        let is_due = (is_doubtful || !self.is_first) && !self.relisted.contains(tenant);
        if is_due || !self.list_reaches_start(tenant)? {
            deps.poller.refresh(tenant).await?;
            self.relisted.insert(tenant.to_owned());
        }
        let stored = StoredSpans {
            querier: deps.querier.clone(),
            log_id: (!is_doubtful).then_some(self.log),
        };
        Ok(self
            .deduplicator
            .each_once(tenant, batches, &stored)
            .await?)
    }

    /// Another builder may have committed since the blocks were listed, even while this process started.
    fn list_reaches_start(&self, tenant: &str) -> Result<bool, BoxError> {
        let commits = self.shard.deps.querier.countable(tenant)?.commits;
        let listed = commits.offsets.get(&self.partition).copied().unwrap_or(0);
        Ok(commits.log_of(self.partition) == self.log && listed >= self.start)
    }

    fn count_duplicates(&self, tenant: &str, spans: u64) {
        self.metrics
            .deduped
            .with_label_values(&[tenant])
            .inc_by(spans);
    }
}

/// An id has one writer, so no upload can overwrite another.
fn random_id() -> Uuid {
    let mut random = [0; 16];
    rand::fill(&mut random);
    uuid::Builder::from_random_bytes(random).into_uuid()
}

fn spans(batches: &[(u64, SpanBatch)]) -> u64 {
    let spans = batches.iter().map(|(_, batch)| batch.span_count());
    spans.sum::<usize>() as u64
}
