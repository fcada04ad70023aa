//! The distinct values of a column in a row group, from its dictionary alone.

use vivace_block::Format;
use vivace_block::schema::Physical;
use vivace_block_reader::{Fetched, OpenBlock, Part, Ranges, ReadError};
use vivace_boxed::boxed;

use super::direct::{Make, leaf_of};
use super::places::{AttributeLeaves, named_leaves};
use crate::column::Column;
use crate::strings::Strings;

/// Dictionaries whose strings together are exactly the values of a column in a row group, and their stored bytes. None: only the
/// rows can tell. That is so for numbers, for strings without a dictionary, and for attributes that share a column with others.
#[boxed]
pub async fn dictionary_values(
    block: &OpenBlock,
    row_group: usize,
    column: &Column,
    ranges: &dyn Ranges,
) -> Result<Option<(Vec<Strings>, u64)>, ReadError> {
    let (Some(group), Some((mut own, keys))) =
        (block.row_groups().get(row_group), leaves(block, column))
    else {
        return Ok(None);
    };
    let has_values = |leaf: &usize| group.chunks.get(*leaf).is_none_or(|one| !one.all_null());
    own.retain(has_values);
    let keys = keys.filter(|(leaf, _)| has_values(leaf));
    let all = keys.iter().map(|(leaf, _)| *leaf).chain(own);
    // No rows stand for the dictionary alone.
    let parts: Vec<_> = all.map(|leaf| (leaf, 0..0)).collect();
    let has_dictionary = |leaf: usize| {
        let chunk = group.chunks.get(leaf)?;
        let is_text = block.leaves().get(leaf)?.physical == Physical::ByteArray;
        Some(is_text && chunk.start < group.pages(chunk).first()?.offset)
    };
    if !(parts.iter()).all(|(leaf, _)| has_dictionary(*leaf) == Some(true)) {
        return Ok(None);
    }
    let mut fetched = Fetched::default();
    (block.fetch_parts(group, &parts, ranges, &mut fetched)).await?;
    let dictionary = |(leaf, _): &(usize, _)| {
        // A corrupt dictionary is reported when the rows are read.
        let dictionary = block.column(group, *leaf, &fetched)?.dictionary().ok()??;
        Some(Strings::of_dictionary(dictionary))
    };
    let found: Option<Vec<Strings>> = parts.iter().map(dictionary).collect();
    fetched.leave_pages(ranges);
    let Some(mut found) = found else {
        return Ok(None);
    };
    if let Some((_, key)) = keys {
        let keys = found.remove(0);
        if (0..keys.len() as u64).any(|number| keys.get(number) == key.as_bytes()) {
            return Ok(None);
        }
    }
    let bytes = block.bytes_of_parts(group, parts.iter().map(|(leaf, rows)| (leaf, rows)));
    Ok(Some((found, bytes)))
}

/// The leaf with the keys of generic attributes, and the key that must not be among them.
type Keys<'c> = Option<(usize, &'c str)>;

/// The leaves that hold only this column.
fn leaves<'c>(block: &OpenBlock, column: &'c Column) -> Option<(Vec<usize>, Keys<'c>)> {
    if block.format() == Format::VParquet3 {
        return None;
    }
    if let Column::Attribute(level, key) = column {
        let keys = AttributeLeaves::of(block, *level)?.key;
        return Some((named_leaves(block, *level, key), Some((keys, key))));
    }
    match leaf_of(column)? {
        (leaf, Make::Text) => Some((vec![block.find(Part::Column(leaf))?], None)),
        _ => None,
    }
}
