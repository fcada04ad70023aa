//! Hashes what queries can see of spans without times, which decides whether they are duplicates.

use std::hash::{BuildHasher as _, Hash};

use foldhash::quality::FixedState;
use vivace_traceql::Intrinsic;

use crate::LoadError;
use crate::bitmap::Bitmap;
use crate::cells::{CellKind, elements_of, words_of};
use crate::chunk::Chunk;
use crate::column::{Column, Level};
use crate::strings::Strings;

const LEVELS: [Level; 3] = [Level::Span, Level::Event, Level::Link];

const INTRINSICS: [Intrinsic; 8] = [
    Intrinsic::ParentId,
    Intrinsic::Name,
    Intrinsic::Status,
    Intrinsic::StatusMessage,
    Intrinsic::EventName,
    Intrinsic::EventTimeSinceStart,
    Intrinsic::LinkTraceId,
    Intrinsic::LinkSpanId,
];

/// Loads the columns and tables of spans, events and links, and returns the columns.
pub(super) async fn load(
    chunk: &mut dyn Chunk,
    keep: Option<&Bitmap>,
) -> Result<Vec<Column>, LoadError> {
    let mut columns = Vec::from(INTRINSICS.map(Column::Intrinsic));
    for level in LEVELS {
        columns.extend(chunk.named(level).iter().flat_map(Column::of_field));
        chunk.load_table(level, keep).await?;
    }
    chunk.load(&columns, keep).await?;
    chunk.load_events().await?;
    chunk.load_links().await?;
    Ok(columns)
}

/// The same for any order of attributes, and whichever of them have columns of their own.
pub(super) fn of_span(chunk: &dyn Chunk, columns: &[Column], span: u32) -> u64 {
    let mut all = of_owner(chunk, columns, Level::Span, span);
    for (level, members) in [(Level::Event, chunk.events()), (Level::Link, chunk.links())] {
        for member in members.into_iter().flat_map(|all| all.of_span(span)) {
            all = all.wrapping_add(of_owner(chunk, columns, level, member));
        }
    }
    all
}

fn of_owner(chunk: &dyn Chunk, columns: &[Column], level: Level, owner: u32) -> u64 {
    let mut sum = 0_u64;
    for column in columns.iter().filter(|column| column.level() == level) {
        let Some(cells) = chunk.cells(column) else {
            continue;
        };
        let key = match column {
            Column::Attribute(_, key) => hash(key.as_bytes()),
            intrinsic => hash(intrinsic),
        };
        let value = of_value(key, cells.get(owner), &cells.strings, &cells.elements);
        sum = sum.wrapping_add(value);
    }
    if let Some(table) = chunk.table(level) {
        let before = |owner: u32| table.owners.partition_point(|other| *other < owner);
        for row in before(owner)..before(owner + 1) {
            let key = hash(table.key_strings.get(table.keys[row].into()));
            let value = (table.kinds[row], table.bits[row]);
            sum = sum.wrapping_add(of_value(key, value, &table.strings, &table.elements));
        }
    }
    hash((level as u8, sum))
}

/// An array counts as its elements, and nil not at all.
fn of_value(key: u64, (kind, bits): (CellKind, u64), strings: &Strings, elements: &[u64]) -> u64 {
    let scalar = |(kind, bits): (CellKind, u64)| match kind {
        CellKind::Nil => 0,
        CellKind::String => hash((key, strings.get(bits))),
        _ => hash((key, kind as u8, bits)),
    };
    if !kind.is_array() {
        return scalar((kind, bits));
    }
    let all = elements_of(kind, words_of(elements, bits));
    all.map(scalar).fold(0, u64::wrapping_add)
}

fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}
