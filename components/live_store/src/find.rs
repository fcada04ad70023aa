//! Lookups: the spans of a trace that this shard has.

use crate::Error;
use crate::limits::{BATCHES_PER_BREATH, READS_AT_ONCE};
use crate::store::Store;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::iter;
use std::ops::RangeInclusive;
use vivace_boxed::boxed;
use vivace_model::{SpanBatch, SpanBatchBuilder, TraceId};
use vivace_protocol::internal::{ALL_RECORDS, RecordPosition, TracePage};
use vivace_protocol::record;
use vivace_protocol::trace::Fragment;
use vivace_shards::memory::{Kind, try_charge};

/// Rows that were read back are put together into batches of about this size.
const GATHERED_BYTES: usize = 1 << 20;

/// A record that may hold the trace, and its batch if that is in memory.
type Place = (RecordPosition, Option<SpanBatch>);

impl Store {
    /// Every span of a trace, however many there are.
    #[boxed]
    pub async fn find_trace(&self, tenant: &str, trace: TraceId) -> Result<Vec<Fragment>, Error> {
        let page = self.find_page(tenant, trace, ALL_RECORDS, u64::MAX).await?;
        Ok(page.fragments)
    }

    /// The spans of a trace in some records, oldest first, until those have `max_bytes`: batches that hold some, with the rows.
    ///
    /// What is only in the log is read back; then the fragments hold copies of the trace's rows, so that an answer keeps no other trace's
    /// bytes alive. An unreadable record is an error: an answer without it would look complete.
    #[boxed]
    pub async fn find_page(
        &self,
        tenant: &str,
        trace: TraceId,
        records: RangeInclusive<RecordPosition>,
        max_bytes: u64,
    ) -> Result<TracePage, Error> {
        let places = self.places(tenant, trace, &records);
        let in_log = places.iter().filter(|(_, batch)| batch.is_none());
        let reads =
            in_log.map(|&((partition, offset), _)| self.inner.reader.read(partition, offset));
        let mut reads = iter(reads).buffered(READS_AT_ONCE);
        let mut gathered = Gathered {
            builder: None,
            trace,
            fragments: Vec::new(),
        };
        let (mut inspected, mut next) = (0, None);
        for (number, (position, batch)) in places.iter().enumerate() {
            if inspected >= max_bytes && number > 0 {
                next = Some(*position);
                break;
            }
            if let Some(batch) = batch {
                inspected += batch.as_bytes().len() as u64;
                if let Some(rows) = batch.view().find_trace(trace) {
                    let batch = batch.clone();
                    gathered.fragments.push(Fragment { batch, rows });
                }
                if (number + 1) % BATCHES_PER_BREATH == 0 {
                    vivace_shards::breathe().await;
                }
                continue;
            }
            let (partition, offset) = *position;
            let read = reads.next().await.transpose();
            let payload = read.map_err(|source| Error::Read {
                partition,
                offset,
                source,
            })?;
            // Gone: the log deletes what is in listed blocks, and those are asked after this store.
            let Some(payload) = payload.flatten() else {
                continue;
            };
            inspected += payload.len() as u64;
            self.inner.shared.metrics.read_back.inc();
            let _charge = try_charge(payload.len() as u64, Kind::Lookup)
                .map_err(|error| Error::Memory(error.to_string()))?;
            gathered
                .add(tenant, payload)
                .map_err(|reason| Error::Corrupt {
                    partition,
                    offset,
                    reason,
                })?;
            vivace_shards::breathe().await;
        }
        gathered.finish();
        if inspected > 0 {
            self.inner
                .shared
                .metrics
                .inspected
                .with_label_values(&[tenant, "traces"])
                .inc_by(inspected);
        }
        Ok(TracePage {
            fragments: gathered.fragments,
            next,
        })
    }

    /// The offsets of a partition's records that may have spans of a trace, in no particular order.
    pub fn offsets_of(&self, tenant: &str, partition: u32, trace: TraceId) -> Vec<u64> {
        let state = self.inner.state.borrow();
        let found = || {
            let hash = self.inner.hash(state.find_tenant(tenant)?, trace);
            let partition = state.partitions.get(&partition)?;
            let places = partition
                .index
                .find(hash, partition.batches.next().checked_sub(1)?);
            let batches = places
                .into_iter()
                .filter_map(|at| partition.batches.get(at));
            Some(batches.map(|batch| batch.offset).collect())
        };
        found().unwrap_or_default()
    }

    /// Ascending.
    fn places(
        &self,
        tenant: &str,
        trace: TraceId,
        records: &RangeInclusive<RecordPosition>,
    ) -> Vec<Place> {
        let state = self.inner.state.borrow();
        let Some(number) = state.find_tenant(tenant) else {
            return Vec::new();
        };
        let hash = self.inner.hash(number, trace);
        let mut places = Vec::new();
        for (id, partition) in &state.partitions {
            let Some(newest) = partition.batches.next().checked_sub(1) else {
                continue;
            };
            for at in partition.index.find(hash, newest) {
                let position = partition.batches.get(at).map(|batch| (*id, batch.offset));
                if let Some(position) = position.filter(|position| records.contains(position)) {
                    places.push((position, partition.resident(at).cloned()));
                }
            }
        }
        places.sort_by_key(|(position, _)| *position);
        places
    }
}

/// Collects the trace's rows out of records.
struct Gathered {
    /// None until a record is read back.
    builder: Option<SpanBatchBuilder>,
    trace: TraceId,
    fragments: Vec<Fragment>,
}

impl Gathered {
    fn add(&mut self, tenant: &str, payload: Bytes) -> Result<(), String> {
        let (header, batch) = record::decode(payload).map_err(|error| error.to_string())?;
        let view = batch.view();
        let Some(rows) = view.find_trace(self.trace) else {
            return Ok(());
        };
        if header.tenant != tenant {
            return Ok(());
        }
        if self.builder().append_rows(&view, rows.clone()).is_err() {
            self.finish();
            // An empty builder takes what one batch held.
            self.builder()
                .append_rows(&view, rows)
                .map_err(|full| full.to_string())?;
        }
        if self.builder().estimated_bytes() > GATHERED_BYTES {
            self.finish();
        }
        Ok(())
    }

    fn builder(&mut self) -> &mut SpanBatchBuilder {
        self.builder.get_or_insert_with(SpanBatchBuilder::new)
    }

    fn finish(&mut self) {
        if let Some(batch) = self.builder.as_mut().and_then(SpanBatchBuilder::finish) {
            let rows = 0..batch.view().span_count();
            self.fragments.push(Fragment { batch, rows });
        }
    }
}
