//! How a row group is cut into chunks.

use std::ops::Range;

use vivace_block::schema::Column as Leaf;
use vivace_block_reader::{OpenBlock, Part, RowGroup};

use super::limits::{CHUNK_SLOTS, CHUNK_SLOTS_PER_SPAN};

/// Cuts a row group into ranges of rows with about at most `max_spans` spans each (taken on average: one trace may have more than that).
/// Ranges are shorter where spans have many attributes or events. Empty when there is no such row group.
pub fn plan_rows(block: &OpenBlock, group_index: usize, max_spans: u32) -> Vec<Range<u32>> {
    let Some(group) = block.row_groups().get(group_index) else {
        return Vec::new();
    };
    let spans = spans_of(block, group);
    let rows = u64::from(group.rows);
    let max_spans = u64::from(max_spans.max(1));
    let slots = group.chunks.iter().map(|chunk| chunk.slots).max();
    let max_slots = CHUNK_SLOTS.min(max_spans * CHUNK_SLOTS_PER_SPAN);
    let ranges = spans
        .div_ceil(max_spans)
        .max(slots.unwrap_or(0).div_ceil(max_slots))
        .clamp(1, rows.max(1));
    let cut =
        |number: u64| u32::try_from(u128::from(rows) * u128::from(number) / u128::from(ranges));
    (0..ranges)
        .filter_map(|number| Some(cut(number).ok()?..cut(number + 1).ok()?))
        .filter(|range| range.start < range.end)
        .collect()
}

/// The first of some rows, with about so many spans. They end with a page where one ends within a quarter of that.
pub fn first_rows(
    block: &OpenBlock,
    group_index: usize,
    rows: &Range<u32>,
    spans: u32,
) -> Range<u32> {
    let (all, count) = (spans_in(block, group_index, rows).max(1), rows.len() as u64);
    let wanted = (count * u64::from(spans) / all).max(1).min(count) as u32;
    let end = rows.start + wanted;
    let group = block.row_groups().get(group_index);
    let leaf = block.find(Part::Column(Leaf::SpanId));
    let pages = group
        .zip(leaf)
        .and_then(|(group, leaf)| Some(group.pages(group.chunks.get(leaf)?)));
    let borders = pages.unwrap_or_default().iter().map(|page| page.first_row);
    let near = borders.filter(|border| border.abs_diff(end) <= wanted / 4 && *border <= rows.end);
    rows.start
        ..near
            .min_by_key(|border| border.abs_diff(end))
            .unwrap_or(end)
}

/// Spans of some rows of a row group, taken on average.
pub fn spans_in(block: &OpenBlock, group_index: usize, rows: &Range<u32>) -> u64 {
    let Some(group) = block.row_groups().get(group_index) else {
        return 0;
    };
    let all = u128::from(spans_of(block, group));
    (all * rows.len() as u128 / u128::from(group.rows.max(1))) as u64
}

/// A leaf of spans has a slot for each span, and for each scope, resource and trace without any.
fn spans_of(block: &OpenBlock, group: &RowGroup) -> u64 {
    let leaf = block.find(Part::Column(Leaf::SpanId));
    let chunk = leaf.and_then(|leaf| group.chunks.get(leaf));
    chunk.map_or(0, |chunk| chunk.slots)
}
