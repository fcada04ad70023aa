//! Chooses what a segment leaves out to stay within its budget.

use std::collections::BTreeSet;

use vivace_sort::ColdSort;

use super::column::ColumnBuilder;
use super::encode::EncodedColumn;

/// A group is ranked as if it had so many more values of its column's average size. Otherwise the overhead of one small group would
/// make all queries on a cheap column scan.
const AVERAGE_VALUES: f64 = 1024.0;

/// The values of roots and errors count as so many times smaller.
const PREFERENCE: f64 = 4.0;

/// Of a column with less than one in so many bytes of the budget, or less where columns are many, roots and errors go last.
const SMALL_COLUMN_SHARE: usize = 100;

/// A column with at least so many groups, and fewer values than this in each on average, is left out as a whole.
const SCATTERED: usize = 16;

/// Leaves out the groups with the most bytes for each value, until about `excess` bytes are saved. Returns the columns that change.
pub(super) fn leave_out(
    columns: &mut [ColumnBuilder],
    encoded: &[EncodedColumn],
    budget: usize,
    excess: usize,
) -> BTreeSet<usize> {
    let mut ranked = Vec::new();
    for (number, column) in encoded
        .iter()
        .enumerate()
        .filter(|(number, _)| !columns[*number].name.is_essential())
    {
        let values: usize = column.costs.iter().map(|cost| cost.values).sum();
        let average = column.bytes() as f64 / values.max(1) as f64;
        if column.costs.len() >= SCATTERED
            && values < SCATTERED * column.costs.len()
            && !column.costs.iter().all(|cost| cost.group.is_preferred())
        {
            ranked.push((average, number, None, column.bytes()));
            continue;
        }
        for cost in &column.costs {
            let value_bytes = (cost.bytes as f64 + AVERAGE_VALUES * average)
                / (cost.values as f64 + AVERAGE_VALUES);
            let rank = match cost.group.is_preferred() {
                true if column.bytes() < budget / SMALL_COLUMN_SHARE.max(encoded.len() * 4) => {
                    value_bytes.min(1.0) / PREFERENCE
                }
                true => value_bytes / PREFERENCE,
                false => value_bytes,
            };
            ranked.push((rank, number, Some(cost.group), cost.bytes));
        }
    }
    ranked.cold_sort_by(|a, b| b.0.total_cmp(&a.0));
    let (mut saved, mut changed) = (0, BTreeSet::new());
    for (_, number, group, bytes) in ranked {
        if saved >= excess {
            break;
        }
        saved += bytes;
        columns[number].left_out.extend(group);
        columns[number].is_dropped |= group.is_none();
        changed.insert(number);
    }
    changed
}
