//! All attributes of a level that have no leaf of their own.

use super::attributes::LevelAttributes;
use super::error::LoadError;
use super::limits::SLOTS_PER_PAUSE;
use super::places::Extent;
use super::source::Source;
use crate::several::Rows;
use crate::strings::Strings;
use crate::table::AttributeTable;

/// The leaves of the level must have been fetched for the wanted traces.
pub(super) async fn load(
    source: &mut Source<'_>,
    attributes: &mut LevelAttributes,
    wanted: &Extent,
    is_named: impl Fn(&[u8]) -> bool,
) -> Result<AttributeTable, LoadError> {
    let extent = attributes.read_all(source, wanted).await?;
    let mut table = AttributeTable {
        level: extent.level,
        owners: Vec::new(),
        keys: Vec::new(),
        key_strings: Strings::none(),
        kinds: Vec::new(),
        bits: Vec::new(),
        elements: Vec::new(),
        strings: attributes.strings(),
    };
    let Some(keys) = &attributes.keys else {
        return Ok(table);
    };
    let left_out: Vec<bool> = (0..keys.names.len() as u64)
        .map(|number| is_named(keys.names.get(number)))
        .collect();
    let count = keys.codes.len();
    // Owners, keys, kinds and bits of each, and the first values.
    let bytes = count * 17 + keys.slots * 16;
    source.hold(attributes.leaves.key, bytes)?;
    source.release(bytes);
    let firsts = attributes.first_values(source).await;
    table.owners.reserve_exact(count);
    table.keys.reserve_exact(count);
    table.kinds.reserve_exact(count);
    table.bits.reserve_exact(count);
    let mut rows = Rows::new(table, keys.names.len());
    let mut owner = extent.owners.start;
    let mut ends = keys.starts.get(1..).unwrap_or_default().iter();
    let mut end = ends.next().copied().unwrap_or(u32::MAX);
    for (part, codes) in keys.codes.chunks(SLOTS_PER_PAUSE).enumerate() {
        for (&code, attribute) in codes.iter().zip(part * SLOTS_PER_PAUSE..) {
            while end as usize <= attribute {
                owner += 1;
                end = ends.next().copied().unwrap_or(u32::MAX);
            }
            if left_out.get(code as usize) != Some(&false) {
                continue;
            }
            let value = attributes.value_among(&firsts, attribute, rows.elements());
            rows.push(owner, code, value);
        }
        source.worked(codes.len() * 4).await;
    }
    let mut table = rows.finish();
    table.key_strings = keys.names.clone();
    source.hold(attributes.leaves.key, table.memory_bytes())?;
    Ok(table)
}
