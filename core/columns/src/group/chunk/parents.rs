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
    /// For some spans (None: all). `source` is loaded for all traces: callers decide by the columns that they name which may be loaded
    /// for fewer, and they do not name it.
    pub(super) async fn load_of_parents(
        &mut self,
        column: &Column,
        source: Column,
        children: Option<&Bitmap>,
    ) -> Result<(), LoadError> {
        let sources = [source, Column::ParentRow];
        for source in &sources {
            if self.partial.remove(source) {
                self.columns.remove(source);
            }
        }
        self.load(&sources, None).await?;
        self.insert_of_parents(column, &sources[0], children)
            .await?;
        if children.is_some() {
            // It has no trace whole, so any later load replaces it.
            self.picked.insert(column.clone(), Arc::default());
        }
        Ok(())
    }

    /// Loads the columns of the parent scope among `columns` for some spans. Returns the other columns.
    pub(super) async fn load_selected_of_parents(
        &mut self,
        columns: &[Column],
        spans: &Bitmap,
    ) -> Result<Vec<Column>, LoadError> {
        let mut own = Vec::new();
        for column in columns {
            let is_loaded = self.columns.contains_key(column) && !self.picked.contains_key(column);
            match column.in_parent() {
                Some(_) if is_loaded => {}
                Some(source) => Box::pin(self.load_of_parents(column, source, Some(spans))).await?,
                None => own.push(column.clone()),
            }
        }
        Ok(own)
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
        let children = self.layout.shape.spans_of_all(&keep);
        self.insert_of_parents(column, &sources[0], Some(&children))
            .await?;
        self.picked.insert(column.clone(), traces.clone());
        Ok(())
    }

    async fn insert_of_parents(
        &mut self,
        column: &Column,
        source: &Column,
        children: Option<&Bitmap>,
    ) -> Result<(), LoadError> {
        let mut pause = Pacer::new(self.source.pause, CELLS_PER_PAUSE);
        let cells = of_parents(&*self, source, children, &mut pause).await;
        let leaf = self.leaf_for_errors(source);
        self.source.hold(leaf, cells.memory_bytes())?;
        self.columns.insert(column.clone(), Arc::new(cells));
        Ok(())
    }
}
