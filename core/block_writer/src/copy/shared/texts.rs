//! Single attributes that are looked for by their keys.

use vivace_block::schema::{AttributeLeaf, AttributeOwner, Column as Meaning, Schema};
use vivace_block_reader::{Column, Corrupt, Dictionary, Group, Stretch, Values};
use vivace_pause::Pacer;

/// The generic attributes with some key that are a text each, in the order of the file: the slot of what has them, and the text. `rows`
/// ascend.
pub(super) async fn texts_of(
    source: &mut Stretch<'_>,
    owner: AttributeOwner,
    key: &str,
    rows: &[u32],
    schema: &Schema,
    pause: &mut Pacer,
) -> Result<Vec<(u32, Vec<u8>)>, Corrupt> {
    let group = Group::Attributes(owner);
    let leaf = |leaf| schema.find(Meaning::Attribute(owner, leaf));
    let mut texts = Vec::new();
    let (Some((key_leaf, _)), Some((lists, _)), Some((values, _))) = (
        leaf(AttributeLeaf::Key),
        leaf(AttributeLeaf::IsArray),
        leaf(AttributeLeaf::String),
    ) else {
        return Ok(texts);
    };
    let Some(keys) = source.column(key_leaf, pause.given()).await? else {
        return Ok(texts);
    };
    let slots = source.slots(group, pause.given()).await?;
    let rows = || rows.iter().copied();
    let mut found = Vec::new();
    if may_have(&keys, key.as_bytes()) {
        keys.each_of_rows(&slots, rows(), |slot, places| {
            if keys.text(places.start) == key.as_bytes() {
                found.push(slot);
            }
        });
    }
    source.give_back(key_leaf, keys);
    pause.now().await;
    if found.is_empty() {
        return Ok(texts);
    }
    if let Some(lists) = source.column(lists, pause.given()).await?
        && let Values::Bool(are_lists) = &lists.values
    {
        lists.each_of_rows(&slots, rows(), |slot, places| {
            if are_lists[places.start]
                && let Ok(at) = found.binary_search(&slot)
            {
                found.remove(at);
            }
        });
    }
    pause.now().await;
    let starts = slots.starts(group.level() - 1);
    if let Some(values) = source.column(values, pause.given()).await? {
        values.each_of_rows(&slots, rows(), |slot, places| {
            if found.binary_search(&slot).is_ok() {
                let owner = starts.partition_point(|(start, _)| *start <= slot) - 1;
                texts.push((owner as u32, values.text(places.start).to_vec()));
            }
        });
    }
    pause.now().await;
    Ok(texts)
}

fn may_have(keys: &Column, key: &[u8]) -> bool {
    match keys.dictionary.as_deref() {
        Some(Dictionary::Bytes(texts)) => texts.iter().any(|text| text == key),
        _ => true,
    }
}
