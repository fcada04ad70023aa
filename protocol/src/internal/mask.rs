//! Which spans a restricted reader may see.

use vivace_boxed::boxed;
use vivace_columns::{Bitmap, Chunk};
use vivace_engine::{Compiler, EngineError, Filter, Keep, PlanError, select};
use vivace_pause::Pause;

use super::caller::Restriction;

/// The filter of a policy, ready to run. Every read path decides with this one.
pub struct Mask(Filter);

impl Mask {
    pub fn new(restriction: &Restriction) -> Result<Self, PlanError> {
        let filter = Compiler::default().filter(restriction.filter.expr());
        filter.map(Self)
    }

    pub fn filter(&self) -> &Filter {
        &self.0
    }

    /// The visible spans of a chunk. Its columns are loaded for all traces, so a query can read them afterwards.
    #[boxed]
    pub async fn visible(
        &self,
        chunk: &mut dyn Chunk,
        pause: Pause,
    ) -> Result<Bitmap, EngineError> {
        let all = Bitmap::full(chunk.shape().spans());
        let selection = select(&self.0, chunk, &all, &mut Keep::all(), pause).await?;
        Ok(selection.spans)
    }
}
