//! Leaves the spans that repeat others out of live data. `vivace_querier::dedup` has the rules.

use std::hash::BuildHasher;

use vivace_boxed::boxed;
use vivace_messages::RunRecord;
use vivace_model::{SpanBatch, View};
use vivace_querier::dedup::{BatchOrigin, BatchToCheck, Stored, without_rows};

use crate::Error;
use crate::limits::BATCHES_PER_BREATH;
use crate::store::Store;

impl Store {
    /// Leaves out of a tenant's batches the spans that repeat others. These are batches with their offsets, ascending: all of a section
    /// that is about to become a block. Batches of which nothing is left are not in the answer.
    ///
    /// # Errors
    /// [`Error::Moved`] if the batches have been in blocks for so long that nobody knows any more: take live data anew.
    #[boxed]
    pub async fn each_once(
        &self,
        tenant: &str,
        partition: u32,
        batches: Vec<(u64, SpanBatch)>,
        stored: &dyn Stored,
    ) -> Result<Vec<(u64, SpanBatch)>, Error> {
        self.find_copies(tenant, partition, &batches, stored)
            .await?;
        let copies = self.copies(partition, &batches)?;
        Ok(without_rows(batches, copies).await)
    }

    /// How many of a tenant's records, these ascending, have been looked at.
    pub(crate) fn checked(&self, tenant: &str, partition: u32, records: &[RunRecord]) -> usize {
        let (key, state) = (
            self.inner.hasher.hash_one(tenant),
            self.inner.state.borrow(),
        );
        state.partitions.get(&partition).map_or(0, |partition| {
            let first_live = partition.first_live();
            records.partition_point(|one| partition.seen.is_known(key, one.offset, first_live))
        })
    }

    /// Looks at those of a tenant's batches that are new. All of its earlier ones must have been looked at.
    pub(crate) async fn find_copies(
        &self,
        tenant: &str,
        partition: u32,
        batches: &[(u64, SpanBatch)],
        stored: &dyn Stored,
    ) -> Result<(), Error> {
        let key = self.inner.hasher.hash_one(tenant);
        while let Some((first, known_from)) = self.first_new(key, partition, batches) {
            let place = BatchOrigin {
                tenant,
                partition,
                known_from,
            };
            let new = &batches[first..];
            let in_blocks = stored.find(place, new).await;
            let in_blocks = in_blocks.map_err(|source| Error::Stored { source })?;
            for (number, (offset, batch)) in new.iter().enumerate() {
                let view = batch.view();
                let rows = in_blocks.get(number).map_or(&[][..], Vec::as_slice);
                while !self.look(key, partition, *offset, &view, rows, known_from) {
                    vivace_shards::breathe().await;
                }
                if number % BATCHES_PER_BREATH == 0 {
                    vivace_shards::breathe().await;
                }
            }
        }
        Ok(())
    }

    /// Looks at a batch that has just come. What is in blocks only is new.
    pub(crate) fn look_at(&self, tenant: &str, partition: u32, offset: u64, batch: SpanBatch) {
        let key = self.inner.hasher.hash_one(tenant);
        let batch = [(offset, batch)];
        while let Some((_, known_from)) = self.first_new(key, partition, &batch) {
            while !self.look(key, partition, offset, &batch[0].1.view(), &[], known_from) {}
        }
    }

    /// The first batch that has not been looked at, and from which offset on everything is remembered.
    fn first_new(
        &self,
        tenant: u64,
        partition: u32,
        batches: &[(u64, SpanBatch)],
    ) -> Option<(usize, u64)> {
        let state = self.inner.state.borrow();
        let partition = state.partitions.get(&partition)?;
        let first_live = partition.first_live();
        let seen = &partition.seen;
        let first =
            batches.partition_point(|(offset, _)| seen.is_known(tenant, *offset, first_live));
        (first < batches.len()).then_some((first, seen.known_from(first_live)))
    }

    /// Looks at some spans. True: there is nothing more to look at, or something was forgotten that nobody has looked for in blocks.
    fn look(
        &self,
        tenant: u64,
        partition: u32,
        offset: u64,
        view: &View<'_>,
        in_blocks: &[u32],
        known_from: u64,
    ) -> bool {
        let inner = &*self.inner;
        let mut state = inner.state.borrow_mut();
        let Some(partition) = state.partitions.get_mut(&partition) else {
            return true;
        };
        let first_live = partition.first_live();
        if partition.seen.known_from(first_live) != known_from {
            return true;
        }
        let piece = BatchToCheck {
            tenant,
            offset,
            view,
            in_blocks,
            first_live,
        };
        let is_done = partition.seen.look(&piece, &inner.hasher);
        state.charge_index();
        is_done
    }

    /// The copies in these batches, by offset.
    fn copies(
        &self,
        partition: u32,
        batches: &[(u64, SpanBatch)],
    ) -> Result<Vec<(u64, Vec<u32>)>, Error> {
        let state = self.inner.state.borrow();
        let Some(of_partition) = state.partitions.get(&partition) else {
            return Ok(Vec::new());
        };
        let mut found = Vec::new();
        for (offset, _) in batches {
            match of_partition.seen.copies(*offset) {
                Some([]) => {}
                Some(rows) => found.push((*offset, rows.to_vec())),
                None => {
                    return Err(Error::Moved {
                        partition,
                        offset: *offset,
                    });
                }
            }
        }
        Ok(found)
    }
}
