//! Everything of one tenant at one moment, for queries that look at all spans.

use std::collections::BTreeMap;

use futures_util::StreamExt;
use futures_util::stream::iter;
use vivace_boxed::boxed;
use vivace_messages::{LiveBatch, Snapshot};
use vivace_protocol::record;
use vivace_shards::memory::{Kind, try_charge};

use crate::Error;
use crate::limits::READS_AT_ONCE;
use crate::partition::Partition;
use crate::store::Store;

impl Store {
    /// The tenant's spans in every record that is durable at this moment, from these offsets of the partitions on (0 where none is named).
    /// What is only in the log is read back.
    ///
    /// # Errors
    /// [`Error::Released`] if some of that has been let go: it is in blocks that whoever asks does not know.
    #[boxed]
    pub async fn snapshot(
        &self,
        tenant: &str,
        from: &BTreeMap<u32, u64>,
    ) -> Result<Snapshot, Error> {
        let mut snapshot = Snapshot::default();
        let to_read = self.resident(tenant, from, &mut snapshot)?;
        let reads = to_read.into_iter().map(|(partition, offset)| async move {
            let read = self.inner.reader.read(partition, offset).await;
            (partition, offset, read)
        });
        let mut reads = iter(reads).buffered(READS_AT_ONCE);
        while let Some((partition, offset, read)) = reads.next().await {
            let payload = read.map_err(|source| Error::Read {
                partition,
                offset,
                source,
            })?;
            let Some(payload) = payload else {
                self.check_held(partition, offset)?;
                // The log has lost it.
                continue;
            };
            self.inner.shared.metrics.read_back.inc();
            let charge = try_charge(payload.len() as u64, Kind::Query)
                .map_err(|error| Error::Memory(error.to_string()))?;
            snapshot.charges.push(charge);
            let corrupt = |reason: String| Error::Corrupt {
                partition,
                offset,
                reason,
            };
            let (_, batch) = record::decode(payload).map_err(|error| corrupt(error.to_string()))?;
            snapshot.batches.push(LiveBatch {
                partition,
                offset,
                batch,
            });
            vivace_shards::breathe().await;
        }
        drop(reads);
        snapshot
            .batches
            .sort_by_key(|one| (one.partition, one.offset));
        let inspected: u64 = snapshot
            .batches
            .iter()
            .map(|one| one.batch.as_bytes().len() as u64)
            .sum();
        if inspected > 0 {
            let metrics = &self.inner.shared.metrics;
            let labels = [tenant, "search"];
            metrics
                .inspected
                .with_label_values(&labels)
                .inc_by(inspected);
        }
        vivace_shards::breathe().await;
        Ok(snapshot)
    }

    /// Takes what is in memory; returns the places of what is not. All at one moment: nothing waits in here.
    fn resident(
        &self,
        tenant: &str,
        from: &BTreeMap<u32, u64>,
        snapshot: &mut Snapshot,
    ) -> Result<Vec<(u32, u64)>, Error> {
        let state = self.inner.state.borrow();
        let wanted = state.find_tenant(tenant);
        let mut to_read = Vec::new();
        for (&id, partition) in &state.partitions {
            let from = from.get(&id).copied().unwrap_or(0);
            partition.check_held(id, from)?;
            let Some(wanted) = wanted else { continue };
            for number in partition.numbers(from..u64::MAX) {
                let Some(entry) = partition.batches.get(number) else {
                    continue;
                };
                if entry.tenant != wanted {
                    continue;
                }
                match partition.resident(number) {
                    Some(batch) => snapshot.batches.push(LiveBatch {
                        partition: id,
                        offset: entry.offset,
                        batch: batch.clone(),
                    }),
                    None => to_read.push((id, entry.offset)),
                }
            }
        }
        Ok(to_read)
    }

    fn check_held(&self, id: u32, offset: u64) -> Result<(), Error> {
        let state = self.inner.state.borrow();
        let partition = state.partitions.get(&id);
        partition.map_or(Ok(()), |partition| partition.check_held(id, offset))
    }
}

impl Partition {
    /// Whether everything from an offset on is still here.
    fn check_held(&self, partition: u32, from: u64) -> Result<(), Error> {
        if from >= self.released {
            return Ok(());
        }
        Err(Error::Released {
            partition,
            from,
            first: self.released,
        })
    }
}
