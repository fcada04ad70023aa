//! Feeds the spans of a block into the table.

use vivace_columns::{CellKind, Cells, Chunk, Column, Level};
use vivace_pause::Pause;
use vivace_query_metrics::adjusted_count;
use vivace_traceql::Intrinsic;

use super::cells::NO_ROW;
use super::encode::encode;
use super::limits::PAUSE_EVERY;
use super::series::{Dimensions, Series, text_columns};
use super::table::{Table, Texts};
use super::{PAGES, SUMMARY};
use crate::section::{ChunkAt, Failure, SectionBuilder};
use crate::writer::Sections;

/// Columns that are read whichever dimensions are left.
const FIXED: [Column; 5] = [
    Column::SpanStart,
    Column::Intrinsic(Intrinsic::Duration),
    Column::Intrinsic(Intrinsic::Kind),
    Column::Intrinsic(Intrinsic::Status),
    Column::Intrinsic(Intrinsic::NestedSetParent),
];

/// Builds the rollup of a block.
pub struct RollupBuilder {
    /// None: the block gets no rollup.
    table: Option<Table>,
    /// Of the chunks so far.
    rows: u32,
}

impl Default for RollupBuilder {
    fn default() -> Self {
        Self {
            table: Some(Table::new()),
            rows: 0,
        }
    }
}

impl SectionBuilder for RollupBuilder {
    fn columns(&self, columns: &mut Vec<Column>) {
        let Some(table) = &self.table else { return };
        columns.extend(FIXED);
        let texts = text_columns().into_iter().zip(Dimensions::TEXTS);
        let optional = texts.chain([(Column::TraceState, Dimensions::WEIGHT)]);
        let kept = optional.filter(|(_, dimension)| table.dimensions.contains(*dimension));
        columns.extend(kept.map(|(column, _)| column));
    }

    async fn chunk(
        &mut self,
        _: &ChunkAt,
        chunk: &mut dyn Chunk,
        _: &mut Sections,
        pause: Pause,
    ) -> Result<(), Failure> {
        let first_row = self.rows;
        self.rows = self.rows.saturating_add(chunk.shape().traces());
        if let Some(table) = &mut self.table
            && (self.rows == NO_ROW || add_chunk(table, chunk, first_row, pause).await.is_none())
        {
            self.table = None;
        }
        Ok(())
    }

    async fn finish(self, out: &mut Sections, pause: Pause) {
        if let Some(table) = self.table
            && let Some((summary, pages)) = encode(table, pause).await
        {
            out.push(SUMMARY, &summary);
            out.push(PAGES, &pages);
        }
    }

    fn memory_bytes(&self) -> usize {
        self.table.as_ref().map_or(0, Table::memory_bytes)
    }
}

/// None: no rollup can hold these spans.
async fn add_chunk(
    table: &mut Table,
    chunk: &dyn Chunk,
    first_row: u32,
    pause: Pause,
) -> Option<()> {
    let mut codes: [Vec<u16>; 4] = Default::default();
    for (number, column) in text_columns().iter().enumerate() {
        let dimension = Dimensions::TEXTS[number];
        if table.dimensions.contains(dimension) {
            match text_codes(chunk, chunk.cells(column)?, &mut table.texts[number]) {
                Some(of_spans) => codes[number] = of_spans,
                None => table.drop_dimension(dimension, pause).await,
            }
            pause().await;
        }
    }
    let mut weights = match table.dimensions.contains(Dimensions::WEIGHT) {
        true => Some(Weights::new(chunk.cells(&Column::TraceState)?)),
        false => None,
    };
    let [starts, durations, kinds, statuses, parents] = FIXED.map(|column| chunk.cells(&column));
    let (starts, durations, kinds, statuses, parents) =
        (starts?, durations?, kinds?, statuses?, parents?);
    // Queries read unknown codes as 0.
    let known = |code: u64, last: u64| if code <= last { code as u8 } else { 0 };
    let shape = chunk.shape();
    for trace in 0..shape.traces() {
        for span in shape.spans_of(trace) {
            if (span as usize + 1).is_multiple_of(PAUSE_EVERY) {
                pause().await;
            }
            if table.is_full() {
                table.make_room(pause).await?;
            }
            let parent = parents.bits_of(span).cast_signed();
            if parent < -1 {
                table.drop_dimension(Dimensions::ROOT, pause).await;
            }
            let duration = durations.bits_of(span);
            if duration.cast_signed() < 0 {
                return None;
            }
            let code = |codes: &Vec<u16>| codes.get(span as usize).copied().unwrap_or(0);
            let weight = weights.as_mut().map_or(1.0, |weights| weights.of(span));
            let series = Series {
                texts: codes.each_ref().map(code),
                kind: known(kinds.bits_of(span), 5),
                status: known(statuses.bits_of(span), 2),
                is_root: parent == -1,
                duration: duration.min(2) as u8,
                weight: weight.to_bits(),
            };
            table.add(series, starts.bits_of(span), duration, first_row + trace);
        }
    }
    Some(())
}

/// The code of each span's value. None: there are too many values, or one is not a single string.
fn text_codes(chunk: &dyn Chunk, cells: &Cells, texts: &mut Texts) -> Option<Vec<u16>> {
    if !cells.hidden.is_empty() {
        return None;
    }
    let mut of_string = vec![0; cells.strings.len()];
    let mut of_owner = vec![0; cells.owners as usize];
    for (cell, &string) in cells.bits.iter().enumerate() {
        match cells.kind(cell) {
            CellKind::Nil => continue,
            CellKind::String => {}
            _ => return None,
        }
        let code = match of_string.get_mut(string as usize) {
            Some(code) if *code != 0 => *code,
            Some(code) => {
                *code = texts.code(cells.strings.get(string))?;
                *code
            }
            None => texts.code(cells.strings.get(string))?,
        };
        *of_owner.get_mut(cells.owner(cell) as usize)? = code;
    }
    if cells.level != Level::Resource {
        return Some(of_owner);
    }
    let owners = chunk.shape().resource_of_span.iter();
    let codes = owners.map(|&owner| of_owner.get(owner as usize).copied());
    codes.collect()
}

/// Sampling weights as `extrapolate=true` has them. Each distinct trace state is parsed once.
struct Weights<'c> {
    states: &'c Cells,
    /// NaN: not parsed yet.
    of_string: Vec<f64>,
}

impl<'c> Weights<'c> {
    fn new(states: &'c Cells) -> Self {
        let of_string = vec![f64::NAN; states.strings.len()];
        Self { states, of_string }
    }

    #[inline]
    fn of(&mut self, span: u32) -> f64 {
        let (kind, string) = self.states.get(span);
        match self.of_string.get_mut(string as usize) {
            Some(weight) if kind == CellKind::String => {
                if weight.is_nan() {
                    *weight = adjusted_count(self.states.strings.get(string)).unwrap_or(1.0);
                }
                *weight
            }
            _ => 1.0,
        }
    }
}
