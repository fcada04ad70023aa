//! All attributes of a level that have no leaf of their own.

use super::attributes::LevelAttributes;
use super::error::LoadError;
use super::limits::SLOTS_PER_PAUSE;
use super::places::Extent;
use super::source::Source;
use crate::CellKind;
use crate::several::Rows;
use crate::strings::Strings;
use crate::table::AttributeTable;

/// The leaves of the level must have been fetched for the wanted traces. With `only`, the table has just these owners.
pub(super) async fn load(
    source: &mut Source<'_>,
    attributes: &mut LevelAttributes,
    wanted: &Extent,
    only: Option<&[u32]>,
    is_named: impl Fn(&[u8]) -> bool,
) -> Result<AttributeTable, LoadError> {
    let extent = attributes.read_all(source, wanted).await?;
    let mut table = AttributeTable {
        hidden: Vec::new(),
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
    let is_kept = |code: u32| left_out.get(code as usize) == Some(&false);
    if let Some(owners) = only {
        let (starts, mut rows) = (keys.owners.starts(), Rows::new(table, left_out.len()));
        for &owner in owners.iter().filter(|owner| extent.owners.contains(owner)) {
            let number = (owner - extent.owners.start) as usize;
            let own = starts[number] as usize..starts[number + 1] as usize;
            for attribute in own
                .clone()
                .filter(|attribute| is_kept(keys.codes[*attribute]))
            {
                let value = attributes.value(attribute, rows.elements());
                rows.push(owner, keys.codes[attribute], value);
            }
            source.worked(own.len() * 4).await;
        }
        table = rows.finish();
    } else {
        // Owners, keys, kinds and bits of each; twice if some have to be left out or joined.
        let bytes = keys.codes.len() * 17 + keys.slots * 17;
        source.hold(attributes.leaves.key, bytes)?;
        source.release(bytes);
        let (kinds, bits) = attributes.all_values(source, &mut table.elements).await;
        let mut owners = keys.owners_of((0..kinds.len() as u32).collect());
        owners
            .iter_mut()
            .for_each(|owner| *owner += extent.owners.start);
        source.worked(owners.len()).await;
        if !left_out.contains(&true)
            && !kinds.contains(&CellKind::Nil)
            && !has_repeats(&owners, &keys.codes, left_out.len())
        {
            (table.owners, table.keys, table.kinds, table.bits) =
                (owners, keys.codes.clone(), kinds, bits);
        } else {
            table.owners.reserve_exact(owners.len());
            table.keys.reserve_exact(owners.len());
            table.kinds.reserve_exact(owners.len());
            table.bits.reserve_exact(owners.len());
            let mut rows = Rows::new(table, left_out.len());
            for (part, codes) in keys.codes.chunks(SLOTS_PER_PAUSE).enumerate() {
                for (&code, row) in codes
                    .iter()
                    .zip(part * SLOTS_PER_PAUSE..)
                    .filter(|(code, _)| is_kept(**code))
                {
                    rows.push(owners[row], code, (kinds[row], bits[row]));
                }
                source.worked(codes.len() * 4).await;
            }
            table = rows.finish();
        }
    }
    table.key_strings = keys.names.clone();
    source.hold(attributes.leaves.key, table.memory_bytes())?;
    Ok(table)
}

/// Whether an owner has a key more than once. There are so many distinct keys.
fn has_repeats(owners: &[u32], codes: &[u32], keys: usize) -> bool {
    let mut last_owners = vec![u32::MAX; keys];
    let mut attributes = owners.iter().zip(codes);
    attributes.any(|(&owner, &code)| {
        last_owners
            .get_mut(code as usize)
            .is_none_or(|last| std::mem::replace(last, owner) == owner)
    })
}
