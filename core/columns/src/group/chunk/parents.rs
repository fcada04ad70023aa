//! Columns of the parent scope. They are not cached: what they are made of is.

use std::sync::Arc;

use vivace_pause::Pacer;

use super::GroupChunk;
use crate::batch::pause::CELLS_PER_PAUSE;
use crate::bitmap::Bitmap;
use crate::chunk::Chunk as _;
use crate::column::Column;
use crate::group::error::LoadError;
use crate::of_parent::of_parents;

impl GroupChunk<'_> {
    /// For all traces: callers decide by the columns that they name which may be loaded for fewer, and they do not name `source`.
    pub(super) async fn load_of_parents(
        &mut self,
        column: &Column,
        source: Column,
    ) -> Result<(), LoadError> {
        let sources = [source, Column::ParentRow];
        for source in &sources {
            if self.partial.remove(source) {
                self.columns.remove(source);
            }
        }
        self.load(&sources, None).await?;
        self.insert_of_parents(column, &sources[0], None).await
    }

    /// For a few traces.
    pub(super) async fn pick_of_parents(
        &mut self,
        column: &Column,
        source: Column,
        traces: &Arc<[u32]>,
    ) -> Result<(), LoadError> {
        let sources = [source, Column::ParentRow];
        let mut keep = Bitmap::empty(self.layout.shape.traces());
        traces.iter().for_each(|trace| keep.insert(*trace));
        self.load_picked(&sources, &keep).await?;
        self.insert_of_parents(column, &sources[0], Some(&traces[..]))
            .await?;
        self.picked.insert(column.clone(), traces.clone());
        Ok(())
    }

    async fn insert_of_parents(
        &mut self,
        column: &Column,
        source: &Column,
        traces: Option<&[u32]>,
    ) -> Result<(), LoadError> {
        let mut pause = Pacer::new(self.source.pause, CELLS_PER_PAUSE);
        let cells = of_parents(&*self, source, traces, &mut pause).await;
        let leaf = self.leaf_for_errors(source);
        self.source.hold(leaf, cells.memory_bytes())?;
        self.columns.insert(column.clone(), Arc::new(cells));
        Ok(())
    }
}
