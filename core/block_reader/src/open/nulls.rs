//! How many slots of chunks have no value, and which booleans are all false, by the footer. Other statistics are not kept, so these are
//! looked for where they stand.

use crate::thrift::{Decoded, Thrift, kind};

#[derive(Clone, Copy, Default)]
pub(super) struct Summary {
    /// Level slots without a value, where that is said.
    pub nulls: Option<u64>,
    pub is_all_false: bool,
}

/// By row group, then by column in the order of the file.
pub(super) type Summaries = Vec<Vec<Summary>>;

/// `thrift` stands before the list of row groups.
pub(super) fn of_groups(thrift: &mut Thrift<'_>) -> Decoded<Summaries> {
    let groups = thrift.list_of(kind::STRUCT)?;
    (0..groups).map(|_| of_group(thrift)).collect()
}

/// `RowGroup`
fn of_group(thrift: &mut Thrift<'_>) -> Decoded<Vec<Summary>> {
    let mut summary = Vec::new();
    let mut last = 0;
    while let Some(field) = thrift.field(&mut last)? {
        match field.of(kind::LIST) {
            1 => {
                let columns = thrift.list_of(kind::STRUCT)?;
                summary.reserve(columns);
                for _ in 0..columns {
                    summary.push(of_chunk(thrift)?);
                }
            }
            _ => thrift.skip(field.kind)?,
        }
    }
    Ok(summary)
}

/// `ColumnChunk`
fn of_chunk(thrift: &mut Thrift<'_>) -> Decoded<Summary> {
    let mut summary = Summary::default();
    let mut last = 0;
    while let Some(field) = thrift.field(&mut last)? {
        match field.of(kind::STRUCT) {
            3 => summary = of_metadata(thrift)?,
            _ => thrift.skip(field.kind)?,
        }
    }
    Ok(summary)
}

/// `ColumnMetaData`
fn of_metadata(thrift: &mut Thrift<'_>) -> Decoded<Summary> {
    let mut summary = Summary::default();
    let mut last = 0;
    while let Some(field) = thrift.field(&mut last)? {
        match (field.id, field.kind) {
            (12, kind::STRUCT) => summary = of_statistics(thrift)?,
            _ => thrift.skip(field.kind)?,
        }
    }
    Ok(summary)
}

/// `Statistics`
fn of_statistics(thrift: &mut Thrift<'_>) -> Decoded<Summary> {
    let mut summary = Summary::default();
    let mut last = 0;
    while let Some(field) = thrift.field(&mut last)? {
        match (field.id, field.kind) {
            (3, kind::I64) => summary.nulls = u64::try_from(thrift.int()?).ok(),
            (5, kind::BINARY) => summary.is_all_false = thrift.binary()? == [0],
            _ => thrift.skip(field.kind)?,
        }
    }
    Ok(summary)
}
