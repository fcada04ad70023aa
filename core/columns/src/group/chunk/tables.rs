//! Loads the generic attributes of a level as a table.

use std::sync::Arc;

use super::GroupChunk;
use crate::group::limits::SPANS_PER_SELECTED;
use crate::group::parts::{PartName, Shared};
use crate::group::places::{level_index, scope_of};
use crate::group::table;
use crate::{Bitmap, Level, LoadError};

impl GroupChunk<'_> {
    /// Returns the owners of some spans at a level, ascending, or None if a table of all owners costs little more.
    pub(super) fn few_owners(&self, level: Level, spans: &Bitmap) -> Option<Arc<[u32]>> {
        let mut owners =
            (spans.count() <= spans.len() / SPANS_PER_SELECTED).then(|| spans.to_vec())?;
        match level {
            Level::Span => {}
            Level::Resource => {
                owners
                    .iter_mut()
                    .for_each(|span| *span = self.layout.shape.resource_of_span[*span as usize]);
                owners.dedup();
            }
            _ => return None,
        }
        Some(owners.into())
    }

    /// Loads the table for the traces of `keep`, or for `only` some owners.
    pub(super) async fn load_attributes(
        &mut self,
        level: Level,
        keep: Option<&Bitmap>,
        only: Option<Arc<[u32]>>,
    ) -> Result<(), LoadError> {
        let Some(at) = level_index(level) else {
            return Ok(());
        };
        if matches!(self.tables[at], Some((_, false))) {
            return Ok(());
        }
        self.load_members(level).await?;
        let leaves = self.attributes[at].leaves;
        let name = PartName::Table(level, only.clone());
        if let Some(Shared::Table(table)) = self
            .take(&name)
            .or_else(|| self.take(&PartName::Table(level, None)))
        {
            self.source.share(leaves.key, table.memory_bytes())?;
            self.tables[at] = Some((table, only.is_some()));
            return Ok(());
        }
        let (traces, mark) = (self.widened(self.traces(keep)), self.source.mark());
        // Keys that are decoded for more traces are used, so the values beside them are needed too.
        let traces = self.attributes[at].covering(traces);
        let rows = self.rows(&traces);
        self.source
            .look_at(&leaves.all().map(|leaf| (leaf, rows.clone())));
        self.source
            .fetch(&self.attributes[at].missing(&traces), rows)
            .await?;
        let extent = self.extent(level, &traces);
        let block = self.source.block.clone();
        let scope = scope_of(level).into_iter();
        let named: Vec<&str> = scope
            .flat_map(|scope| block.named_attributes(scope))
            .map(|(name, _)| name)
            .collect();
        let is_named = |key: &[u8]| named.iter().any(|name| name.as_bytes() == key);
        let table = Arc::new(
            table::load(
                &mut self.source,
                &mut self.attributes[at],
                &extent,
                only.as_deref(),
                is_named,
            )
            .await?,
        );
        self.source.settle();
        if traces == (0..self.layout.shape.traces()) {
            self.share(name, Shared::Table(table.clone()), mark);
        }
        self.tables[at] = Some((table, only.is_some()));
        Ok(())
    }
}
