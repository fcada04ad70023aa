//! Traces that can still matter.

use vivace_columns::{Bitmap, Chunk, Shape};

/// Columns are loaded for these traces only. The set never grows while a chunk is worked on, as columns are loaded once.
#[derive(Clone, Debug, Default)]
pub struct Keep {
    /// None: all.
    traces: Option<Bitmap>,
    /// Whether spans that one term leaves out matter to nobody else.
    may_narrow: bool,
}

impl Keep {
    /// All traces, for good.
    pub fn all() -> Self {
        Self::default()
    }

    /// All traces, until something narrows it.
    pub fn narrowing() -> Self {
        Self {
            traces: None,
            may_narrow: true,
        }
    }

    pub fn traces(&self) -> Option<&Bitmap> {
        self.traces.as_ref()
    }

    /// Only traces of these spans from now on, if that is allowed.
    pub fn narrow(&mut self, chunk: &dyn Chunk, spans: &Bitmap) {
        if self.may_narrow {
            self.set(chunk, spans);
        }
    }

    /// Only traces of these spans from now on.
    pub fn set(&mut self, chunk: &dyn Chunk, spans: &Bitmap) {
        self.traces = (!spans.is_full()).then(|| match chunk.loads_ranges() {
            true => trace_range(chunk.shape(), spans),
            false => traces_of(chunk.shape(), spans),
        });
    }
}

/// From the first trace with any of the spans to the last.
fn trace_range(shape: &Shape, spans: &Bitmap) -> Bitmap {
    let mut traces = Bitmap::empty(shape.traces());
    if let Some((first, last)) = spans.bounds() {
        let after = |span: u32| shape.trace_starts.partition_point(|start| *start <= span) as u32;
        traces.insert_range(after(first).saturating_sub(1)..after(last));
    }
    traces
}

/// Traces with any of the spans.
pub fn traces_of(shape: &Shape, spans: &Bitmap) -> Bitmap {
    let mut traces = Bitmap::empty(shape.traces());
    shape
        .traces_with(spans)
        .for_each(|trace| traces.insert(trace));
    traces
}
