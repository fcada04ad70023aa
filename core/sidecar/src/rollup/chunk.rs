//! The series of a rollup as a chunk, so that the engine that filters and groups spans also filters and groups series.

use std::sync::Arc;

use async_trait::async_trait;
use vivace_columns::{
    AttributeTable, Bitmap, CellKind, Cells, Chunk, Column, Kinds, Level, LoadError, Members,
    ServiceStats, Shape, Strings,
};
use vivace_model::TraceId;
use vivace_traceql::{Field, Intrinsic};

use super::series::{Dimensions, Series, text_columns};

pub(super) struct SeriesColumns {
    shape: Shape,
    columns: Vec<(Column, Cells)>,
}

impl SeriesColumns {
    pub fn new(series: &[Series], texts: &[Vec<&[u8]>; 4], dimensions: Dimensions) -> Self {
        let count = series.len() as u32;
        let numbers = |intrinsic, kind, bits: fn(&Series) -> u64| {
            let cells = Cells {
                at: None,
                kinds: Kinds::All(kind),
                bits: series.iter().map(bits).collect(),
                ..Cells::nil(Level::Span, count)
            };
            (Column::Intrinsic(intrinsic), cells)
        };
        let mut columns = vec![
            numbers(Intrinsic::Kind, CellKind::Kind, |one| one.kind.into()),
            numbers(Intrinsic::Status, CellKind::Status, |one| one.status.into()),
            numbers(Intrinsic::Duration, CellKind::Duration, |one| {
                one.duration.into()
            }),
        ];
        if dimensions.contains(Dimensions::ROOT) {
            columns.push(numbers(Intrinsic::NestedSetParent, CellKind::Int, |one| {
                (-i64::from(one.is_root)).cast_unsigned()
            }));
        }
        for (number, column) in text_columns().into_iter().enumerate() {
            if !dimensions.contains(Dimensions::TEXTS[number]) {
                continue;
            }
            let codes = (0..).zip(series.iter().map(|one| one.texts[number]));
            let present = codes.filter(|(_, code)| *code > 0);
            let (at, bits): (Vec<u32>, Vec<u64>) = present
                .map(|(owner, code)| (owner, u64::from(code - 1)))
                .unzip();
            let cells = Cells {
                at: (at.len() < series.len()).then_some(at),
                kinds: Kinds::All(CellKind::String),
                bits,
                strings: Strings::of_values(Arc::new(texts[number].iter().collect())),
                ..Cells::nil(column.level(), count)
            };
            columns.push((column, cells));
        }
        let shape = Shape {
            trace_starts: (0..=count).collect(),
            resource_of_span: (0..count).collect(),
            scope_of_span: (0..count).collect(),
            resources: count,
            scopes: count,
        };
        Self { shape, columns }
    }

    pub fn memory_bytes(&self) -> usize {
        let columns = self.columns.iter();
        let columns = columns.map(|(_, cells)| cells.memory_bytes() + cells.strings.memory_bytes());
        columns.sum::<usize>() + 3 * size_of_val(&self.shape.trace_starts[..])
    }
}

/// Span `n` stands for series `n`. Its duration is capped at 2 ns, and its `nestedSetParent` is -1 or 0.
pub struct SeriesChunk<'s>(pub(super) &'s SeriesColumns);

#[async_trait(?Send)]
impl Chunk for SeriesChunk<'_> {
    fn shape(&self) -> &Shape {
        &self.0.shape
    }

    async fn load(&mut self, columns: &[Column], _: Option<&Bitmap>) -> Result<(), LoadError> {
        let has_all = columns.iter().all(|column| self.cells(column).is_some());
        has_all.then_some(()).ok_or(LoadError::NotADimension)
    }

    fn cells(&self, column: &Column) -> Option<&Cells> {
        let mut columns = self.0.columns.iter();
        columns.find_map(|(known, cells)| (known == column).then_some(cells))
    }

    async fn strings_of(&mut self, _: &Column) -> Result<Option<Strings>, LoadError> {
        Ok(None)
    }

    async fn load_events(&mut self) -> Result<(), LoadError> {
        Err(LoadError::NotADimension)
    }

    fn events(&self) -> Option<&Members> {
        None
    }

    async fn load_links(&mut self) -> Result<(), LoadError> {
        Err(LoadError::NotADimension)
    }

    fn links(&self) -> Option<&Members> {
        None
    }

    async fn load_trace_ids(&mut self) -> Result<(), LoadError> {
        Err(LoadError::NotADimension)
    }

    fn trace_ids(&self) -> Option<&[TraceId]> {
        None
    }

    async fn service_stats(&mut self, _: u32) -> Result<Vec<ServiceStats>, LoadError> {
        Err(LoadError::NotADimension)
    }

    async fn load_table(&mut self, _: Level, _: Option<&Bitmap>) -> Result<(), LoadError> {
        Err(LoadError::NotADimension)
    }

    fn table(&self, _: Level) -> Option<&AttributeTable> {
        None
    }

    async fn keys(&mut self, _: Level) -> Result<Vec<Box<str>>, LoadError> {
        Err(LoadError::NotADimension)
    }

    fn named(&self, _: Level) -> Vec<Field> {
        Vec::new()
    }

    fn bytes_read(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}
