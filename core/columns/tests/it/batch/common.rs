//! Making batches, and cells as plain values.

use vivace_columns::{BatchChunk, CellKind, Cells, Chunk, Column, Kinds, Strings};
use vivace_model::{SpanBatch, SpanBatchBuilder};
use vivace_pause::block_on;
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_traceql::Intrinsic;

use crate::support::{self, Span};

pub fn batch(spans: &[Span]) -> SpanBatch {
    let mut builder = SpanBatchBuilder::new();
    for span in spans {
        support::put(&mut builder, span);
    }
    builder.finish().unwrap()
}

/// The spans of the conformance data, as batches.
pub fn conformance() -> Vec<SpanBatch> {
    let folder = vivace_test_data::conformance().join("otlp");
    let mut paths: Vec<_> = std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "pb"))
        .collect();
    paths.sort();
    assert!(!paths.is_empty());
    let options = ScanOptions {
        max_attribute_bytes: 2048,
        partitions: vivace_model::Partitions::new(1),
    };
    let scan = |path| {
        let request = std::fs::read(path).unwrap();
        let scanned = Scanner::new().scan("single-tenant", &request, &options);
        scanned.unwrap().batches
    };
    (paths.into_iter().flat_map(scan).map(|(_, batch)| batch)).collect()
}

/// A value as a query sees it; doubles by their bits.
#[derive(Clone, Debug, PartialEq)]
pub enum Val {
    Text(String),
    Int(i64),
    Float(u64),
    Bool(bool),
    Duration(i64),
    Status(u64),
    Kind(u64),
    SpanId(u64),
    /// What elements are can't be told of an empty one.
    Array(Vec<Val>),
}

fn text(strings: &Strings, number: u64) -> String {
    assert!((number as usize) < strings.len());
    String::from_utf8(strings.get(number).to_vec()).unwrap()
}

/// What bits mean; None: nil.
pub fn val(kind: CellKind, bits: u64, elements: &[u64], strings: &Strings) -> Option<Val> {
    let list = |of: fn(u64) -> Val| {
        let (start, len) = ((bits & 0xffff_ffff) as usize, (bits >> 32) as usize);
        Val::Array(
            elements[start..start + len]
                .iter()
                .map(|one| of(*one))
                .collect(),
        )
    };
    Some(match kind {
        CellKind::Nil => return None,
        CellKind::String => Val::Text(text(strings, bits)),
        CellKind::Int => Val::Int(bits.cast_signed()),
        CellKind::Float => Val::Float(bits),
        CellKind::Bool => {
            assert!(bits < 2);
            Val::Bool(bits == 1)
        }
        CellKind::Duration => Val::Duration(bits.cast_signed()),
        CellKind::Status => Val::Status(bits),
        CellKind::Kind => Val::Kind(bits),
        CellKind::SpanId => Val::SpanId(bits),
        CellKind::StringArray => match list(|number| Val::Int(number.cast_signed())) {
            Val::Array(numbers) => Val::Array(
                (numbers.into_iter())
                    .map(|number| match number {
                        Val::Int(number) => Val::Text(text(strings, number.cast_unsigned())),
                        other => other,
                    })
                    .collect(),
            ),
            other => other,
        },
        CellKind::IntArray => list(|bits| Val::Int(bits.cast_signed())),
        CellKind::FloatArray => list(Val::Float),
        CellKind::BoolArray => list(|bits| Val::Bool(bits == 1)),
        CellKind::Several => {
            let (start, len) = ((bits & 0xffff_ffff) as usize, (bits >> 32) as usize);
            let all = vivace_columns::elements_of(kind, &elements[start..start + len]);
            let all: Vec<_> = all
                .map(|(kind, bits)| val(kind, bits, &[], strings))
                .collect();
            assert!(all.len() > 1);
            Val::Array(all.into_iter().map(Option::unwrap).collect())
        }
    })
}

/// A column by owner, after checking that it is built as `Cells` says.
pub fn decode(cells: &Cells) -> Vec<Option<Val>> {
    if let Kinds::Each(kinds) = &cells.kinds {
        assert_eq!(kinds.len(), cells.bits.len());
    }
    match &cells.at {
        None => assert_eq!(cells.bits.len(), cells.owners as usize),
        Some(at) => {
            assert_eq!(at.len(), cells.bits.len());
            assert!(at.is_sorted_by(|a, b| a < b));
            assert!(at.last().is_none_or(|last| *last < cells.owners));
            let mut stored = 0..cells.len();
            assert!(stored.all(|cell| cells.kind(cell) != CellKind::Nil));
        }
    }
    let value = |owner| {
        let (kind, bits) = cells.get(owner);
        val(kind, bits, &cells.elements, &cells.strings)
    };
    (0..cells.owners).map(value).collect()
}

/// Loads a column.
pub fn load(chunk: &mut BatchChunk, column: &Column) -> Vec<Option<Val>> {
    assert!(chunk.cells(column).is_none());
    block_on(chunk.load(std::slice::from_ref(column), None)).unwrap();
    let cells = chunk.cells(column).unwrap();
    assert_eq!(cells.level, column.level());
    decode(cells)
}

/// Every intrinsic but those of the tree, and what has no name in queries.
pub fn intrinsics() -> Vec<Column> {
    let others = [
        Column::SpanStart,
        Column::TraceStart,
        Column::TraceEnd,
        Column::TraceState,
    ];
    Intrinsic::ALL
        .into_iter()
        .filter(|one| !one.is_of_tree())
        .map(Column::Intrinsic)
        .chain(others)
        .collect()
}
