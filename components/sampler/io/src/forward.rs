//! Forwards what a step keeps. It needs nothing but the step's record and the recent store, so a start can do it again.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use vivace_follower::Retrier;
use vivace_model::{SpanBatch, TraceId};
use vivace_querier::Querier;
use vivace_querier::dedup::{BatchOrigin, Stored as _, StoredSpans, without_rows};
use vivace_redaction::Redactions;
use vivace_sampler::{AdaptiveRecord, Copier, RowSelection, Rows, Sampled, Step, TenantStep};
use vivace_shards::breathe;
use vivace_shards::time::timeout;

use crate::destination::SpanDestination;
use crate::limits::{FORWARDS_AT_ONCE, STORED_SPANS_TIMEOUT};
use crate::recent::RecentStore;

pub struct KeptSpanSender<'f> {
    pub recent: &'f RecentStore,
    pub destination: &'f SpanDestination,
    pub redactions: &'f Redactions,
    /// One for the shard.
    pub copier: &'f RefCell<Copier>,
    /// Spans that its blocks have are not forwarded.
    pub blocks: Option<&'f Querier>,
}

impl KeptSpanSender<'_> {
    /// `records`: those of the step.
    pub async fn step(&self, step: &Step, records: Vec<AdaptiveRecord>) {
        let mut of_tenants: BTreeMap<&str, Vec<&SpanBatch>> = BTreeMap::new();
        for record in &records {
            of_tenants
                .entry(&record.tenant)
                .or_default()
                .push(&record.batch);
        }
        let mut copies = Vec::new();
        for part in &step.parts {
            if let Some(batches) = of_tenants.remove(part.tenant.as_str()) {
                self.copy(part, Rows::Due, batches, &mut copies).await;
            }
        }
        drop(of_tenants);
        drop(records);
        self.deliver(copies).await;
        for part in &step.parts {
            self.earlier_spans(part, step.floor).await;
        }
    }

    /// The step may have been forwarded in part, or whole. What comes twice is left out like a client's retry.
    pub async fn step_again(&self, step: &Step) {
        let mut offsets = Vec::new();
        for part in &step.parts {
            offsets.extend(
                self.recent
                    .offsets_of(&part.tenant, part.from..part.to)
                    .await,
            );
        }
        offsets.sort_unstable();
        self.step(step, self.recent.read(&mut &*offsets, u64::MAX).await)
            .await;
    }

    /// Those of the traces that were dropped before.
    async fn earlier_spans(&self, part: &TenantStep, floor: u64) {
        let mut offsets = BTreeSet::new();
        for id in part.sampled.iter().flat_map(Sampled::brought_back) {
            let all = self
                .recent
                .store
                .offsets_of(&part.tenant, self.recent.partition, id);
            offsets.extend(
                all.into_iter()
                    .filter(|offset| (floor..part.from).contains(offset)),
            );
            breathe().await;
        }
        let offsets = Vec::from_iter(offsets);
        let mut left = &*offsets;
        while let Some(records) = self.recent.read_part(&mut left).await {
            let own = records.iter().filter(|record| record.tenant == part.tenant);
            let mut copies = Vec::new();
            self.copy(
                part,
                Rows::Earlier,
                own.map(|record| &record.batch).collect(),
                &mut copies,
            )
            .await;
            drop(records);
            self.deliver(copies).await;
        }
    }

    async fn copy<'p>(
        &self,
        part: &'p TenantStep,
        rows: Rows,
        batches: Vec<&SpanBatch>,
        copies: &mut Vec<(&'p str, SpanBatch)>,
    ) {
        if part.sampled.as_ref().is_some_and(Sampled::is_empty) {
            return;
        }
        let (partition, tenant) = (self.recent.partition, part.tenant.as_str());
        let partitions = self.destination.partitions(partition, tenant).await;
        let redaction = async || self.redactions.of(tenant);
        let redaction = Retrier::new(partition)
            .retry("forward kept spans", redaction)
            .await;
        let is_hidden = |id: &TraceId| {
            redaction
                .as_ref()
                .is_some_and(|own| own.traces.contains(id))
        };
        let mut selection =
            RowSelection::new(part, rows, batches.into_iter(), &partitions, is_hidden);
        loop {
            let next = selection.next(&mut self.copier.borrow_mut());
            match next {
                Ok(Some(batch)) => copies.push((tenant, batch)),
                Ok(None) => return,
                // A batch holds 1 GiB, and a record a quarter of that.
                Err(error) => {
                    return tracing::error!(
                        partition,
                        tenant,
                        %error,
                        "the sampler failed to copy sampled spans for forwarding; they are lost"
                    );
                }
            }
            breathe().await;
        }
    }

    /// None: blocks have all of its spans. If they cannot be read, it is forwarded whole, and the block builder deduplicates it.
    async fn not_stored(
        &self,
        querier: &Querier,
        tenant: &str,
        batch: SpanBatch,
    ) -> Option<SpanBatch> {
        let (partition, batches) = (self.recent.partition, [(0, batch)]);
        let stored = StoredSpans {
            querier: querier.clone(),
            log_id: None,
        };
        let origin = BatchOrigin {
            tenant,
            partition,
            known_from: 0,
        };
        let find = async || stored.find(origin, &batches).await;
        let found = Retrier::new(partition).retry("look for forwarded spans in blocks", find);
        let found = timeout(STORED_SPANS_TIMEOUT, found)
            .await
            .unwrap_or_default();
        let copies = found.into_iter().filter(|rows| !rows.is_empty());
        let left = without_rows(batches.into(), copies.map(|rows| (0, rows)).collect());
        left.await.pop().map(|(_, batch)| batch)
    }

    async fn deliver(&self, mut copies: Vec<(&str, SpanBatch)>) {
        if let Some(querier) = self.blocks {
            for (tenant, batch) in std::mem::take(&mut copies) {
                let left = self.not_stored(querier, tenant, batch).await;
                copies.extend(left.map(|batch| (tenant, batch)));
            }
        }
        let deliver = |(tenant, batch)| {
            self.destination
                .deliver(self.recent.partition, tenant, batch)
        };
        stream::iter(copies)
            .for_each_concurrent(FORWARDS_AT_ONCE, deliver)
            .await;
    }
}
