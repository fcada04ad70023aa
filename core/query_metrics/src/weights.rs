//! How many spans a span stands for.

use vivace_columns::{CellKind, Cells, Chunk, Column};

use crate::batch::Batch;
use crate::cursor::ColumnCursor;
use crate::observe::ObserveError;
use crate::trace_state::adjusted_count;

/// A span without a sampling threshold counts once.
fn spans_for(trace_state: &[u8]) -> f64 {
    adjusted_count(trace_state).unwrap_or(1.0)
}

/// Weights by trace state, each distinct one of a dictionary parsed once.
pub(crate) struct Weights<'c> {
    /// None: every span counts once.
    states: Option<ColumnCursor<'c>>,
    /// By number of the string; NaN: not parsed yet.
    by_string: Vec<f64>,
    /// Without a dictionary: the last state and its weight. The spans of a trace mostly share it.
    last: (&'c [u8], f64),
    factor: f64,
}

impl<'c> Weights<'c> {
    /// `factor` multiplies all of them.
    pub(crate) fn new(
        chunk: &'c dyn Chunk,
        extrapolates: bool,
        factor: f64,
    ) -> Result<Self, ObserveError> {
        let column = Column::TraceState;
        let states = match extrapolates {
            false => None,
            true => match chunk.cells(&column) {
                Some(cells) => Some(cells),
                None => return Err(ObserveError::NotLoaded { column }),
            },
        };
        let known = |cells: &Cells| match cells.strings.is_dictionary() {
            true => cells.strings.len(),
            false => 0,
        };
        Ok(Self {
            by_string: vec![f64::NAN; states.map_or(0, known)],
            states: states.map(ColumnCursor::new),
            last: (b"", 1.0),
            factor,
        })
    }

    /// Fills `batch.weights`, and drops the spans of weight 0.
    pub(crate) fn weigh(&mut self, batch: &mut Batch) {
        batch.weights.resize(batch.spans.len(), self.factor);
        let Some(states) = &mut self.states else {
            return;
        };
        let (cells, weights) = (states.cells, &mut batch.weights[..]);
        let (bits, by_string) = (&cells.bits[..], &mut self.by_string[..]);
        for (row, cell) in states.locate(&batch.spans).iter() {
            let (CellKind::String, Some(&number)) = (cells.kind(cell), bits.get(cell)) else {
                continue;
            };
            weights[row] *= match by_string.get_mut(number as usize) {
                Some(known) if !known.is_nan() => *known,
                Some(unknown) => {
                    *unknown = spans_for(cells.strings.get(number));
                    *unknown
                }
                None => {
                    let state = cells.strings.get(number);
                    if state != self.last.0 {
                        self.last = (state, spans_for(state));
                    }
                    self.last.1
                }
            };
        }
        batch.drop_weightless();
    }
}
