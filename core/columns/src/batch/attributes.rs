//! Attributes: one key of a level, all of a level, and which keys there are.

use vivace_block::WellKnown;
use vivace_model::{StringId, View};
use vivace_pause::Pacer;

use super::pause::parts;
use super::text::find_string;
use super::values::{Place, Values, owner_of};
use crate::cells::{CellKind, Cells, Kinds, is_told};
use crate::column::Level;
use crate::several::{Found, Rows};
use crate::strings::Strings;
use crate::table::AttributeTable;

/// Keys that are compared at once; the compiler makes one comparison of several.
const KEYS_AT_ONCE: usize = 32;

/// The column of one key.
pub(super) async fn column(
    view: &View<'_>,
    strings: &Strings,
    (level, key): (Level, &str),
    pause: &mut Pacer,
) -> Cells {
    let Some(owner) = owner_of(level) else {
        return Cells::nil(level, view.trace_count() as u32);
    };
    let owners = view.owned_attributes(owner).owner_count();
    let mut values = Values::new(view, owner);
    let mut scanned = Scanned::default();
    if let Some(id) = find_string(view, key) {
        scanned = scan(view, id, &mut values, level, pause).await;
    }
    let is_service = is_service_name(level, key);
    let Scanned {
        mut found,
        mut hidden,
        is_repeated,
    } = scanned;
    if is_repeated {
        if is_service {
            found.drop_empty_texts(|number| view.string(StringId(number as u32)).is_empty());
        }
        found.join(&mut values.elements);
        hidden.dedup();
        hidden.retain(|owner| found.at.binary_search(owner).is_err());
    }
    if found.at.is_empty() && hidden.is_empty() && !is_service {
        return Cells::nil(level, owners as u32);
    }
    let (at, kinds, bits) = if is_service {
        // A missing name is the empty one, which is string 0 of every batch.
        fill(found, owners, CellKind::String)
    } else if found.at.len() * 2 >= owners {
        fill(found, owners, CellKind::Nil)
    } else {
        (Some(found.at), found.kinds, found.bits)
    };
    pause.after(bits.len()).await;
    Cells {
        level,
        owners: owners as u32,
        at,
        kinds: kinds_of(kinds),
        bits,
        elements: values.elements,
        strings: strings.clone(),
        hidden,
    }
}

/// The one attribute that is never nil.
pub(super) fn is_service_name(level: Level, key: &str) -> bool {
    level == Level::Resource && key == WellKnown::ServiceName.attribute()
}

fn kinds_of(kinds: Vec<CellKind>) -> Kinds {
    match kinds.split_first() {
        Some((first, rest)) if rest.iter().any(|kind| kind != first) => Kinds::Each(kinds),
        Some((first, _)) => Kinds::All(*first),
        None => Kinds::All(CellKind::Nil),
    }
}

/// Which of the keys are the one with this id, by bit.
#[inline]
fn matches(keys: &[[u8; 4]], id: u32) -> u32 {
    let is_key = |key: &[u8; 4]| u32::from(u32::from_le_bytes(*key) >> 4 == id);
    match keys.first_chunk::<KEYS_AT_ONCE>() {
        Some(keys) if !keys.iter().fold(false, |any, key| any | (is_key(key) != 0)) => 0,
        _ => (keys.iter().zip(0..KEYS_AT_ONCE))
            .fold(0, |matches, (key, bit)| matches | is_key(key) << bit),
    }
}

/// What a batch has of a key.
#[derive(Default)]
struct Scanned {
    found: Found,
    /// Owners with a value that queries don't know.
    hidden: Vec<u32>,
    /// Some owner has the key several times.
    is_repeated: bool,
}

async fn scan(
    view: &View<'_>,
    id: u32,
    values: &mut Values<'_>,
    level: Level,
    pause: &mut Pacer,
) -> Scanned {
    let mut scanned = Scanned::default();
    let Some(kind) = owner_of(level) else {
        return scanned;
    };
    let attributes = view.owned_attributes(kind);
    let owners = attributes.owner_count();
    let (starts, bits) = (attributes.starts(), attributes.values());
    let keys_of = attributes.keys();
    let (keys, _) = keys_of.as_bytes().as_chunks::<4>();
    let (mut owner, mut last) = (0, None);
    for part in parts(keys.len()) {
        let some = keys.get(part.clone()).unwrap_or_default();
        for (number, group) in some.chunks(KEYS_AT_ONCE).enumerate() {
            let first = part.start + number * KEYS_AT_ONCE;
            let mut left = matches(group, id);
            while left != 0 {
                let place = first + left.trailing_zeros() as usize;
                left &= left - 1;
                while owner + 1 < owners && starts.get(owner + 1) as usize <= place {
                    owner += 1;
                }
                scanned.is_repeated |= last.replace(owner) == Some(owner);
                let at = Place {
                    owner,
                    first: starts.get(owner) as usize,
                    at: place,
                };
                match values.cell(keys_of.get(place), bits.get(place), at) {
                    (CellKind::Nil, _) => scanned.hidden.push(owner as u32),
                    (kind, bits) => scanned.found.push(owner as u32, kind, bits),
                }
            }
        }
        pause.after(part.len()).await;
    }
    scanned
}

type Parts = (Option<Vec<u32>>, Vec<CellKind>, Vec<u64>);

/// One cell an owner; bits 0 of this kind for those that have none.
fn fill(found: Found, owners: usize, missing: CellKind) -> Parts {
    if found.at.len() == owners {
        return (None, found.kinds, found.bits);
    }
    let (mut kinds, mut bits) = (vec![missing; owners], vec![0; owners]);
    for ((&at, &kind), &value) in found.at.iter().zip(&found.kinds).zip(&found.bits) {
        if let Some(place) = kinds.get_mut(at as usize) {
            *place = kind;
        }
        if let Some(place) = bits.get_mut(at as usize) {
            *place = value;
        }
    }
    (None, kinds, bits)
}

/// All attributes of a level.
pub(super) async fn table(
    view: &View<'_>,
    strings: &Strings,
    level: Level,
    pause: &mut Pacer,
) -> AttributeTable {
    let mut table = AttributeTable {
        hidden: Vec::new(),
        level,
        owners: Vec::new(),
        keys: Vec::new(),
        key_strings: strings.clone(),
        kinds: Vec::new(),
        bits: Vec::new(),
        elements: Vec::new(),
        strings: strings.clone(),
    };
    let Some(kind) = owner_of(level) else {
        return table;
    };
    let attributes = view.owned_attributes(kind);
    let (starts, keys, bits) = (attributes.starts(), attributes.keys(), attributes.values());
    let count = keys.len();
    table.owners.reserve_exact(count);
    table.keys.reserve_exact(count);
    table.kinds.reserve_exact(count);
    table.bits.reserve_exact(count);
    let mut rows = Rows::new(table, view.string_count());
    let mut values = Values::new(view, kind);
    let mut first = 0;
    for owner in 0..attributes.owner_count() {
        let end = starts.get(owner + 1) as usize;
        for at in first..end {
            let place = Place { owner, first, at };
            let key = keys.get(at);
            rows.push(
                owner as u32,
                key >> 4,
                values.cell(key, bits.get(at), place),
            );
        }
        pause.after(end - first + 1).await;
        first = end;
    }
    *rows.elements() = values.elements;
    rows.finish()
}

/// Keys of a level that have values, sorted, each once.
pub(super) async fn keys(view: &View<'_>, level: Level, pause: &mut Pacer) -> Vec<Box<str>> {
    let Some(kind) = owner_of(level) else {
        return Vec::new();
    };
    let attributes = view.owned_attributes(kind);
    let (starts, keys, bits) = (attributes.starts(), attributes.keys(), attributes.values());
    let mut values = Values::new(view, kind);
    let mut seen = vec![false; view.string_count()];
    let service = match level {
        Level::Resource => find_string(view, WellKnown::ServiceName.attribute()),
        _ => None,
    };
    let (mut first, mut owner) = (0, 0);
    for part in parts(keys.len()) {
        for at in part.clone() {
            let key = keys.get(at);
            let Some(seen) = seen.get_mut(key as usize >> 4).filter(|seen| !**seen) else {
                continue;
            };
            while owner + 1 < attributes.owner_count() && starts.get(owner + 1) as usize <= at {
                owner += 1;
                first = starts.get(owner) as usize;
            }
            let (kind, bits) = values.cell(key, bits.get(at), Place { owner, first, at });
            // An empty service name means that there is none.
            let is_nameless = Some(key >> 4) == service && kind == CellKind::String && bits == 0;
            *seen = is_told(kind, bits) && !is_nameless;
            values.elements.clear();
        }
        pause.after(part.len()).await;
    }
    let seen = seen.iter().enumerate().filter(|(_, seen)| **seen);
    let texts = seen.map(|(id, _)| view.string(StringId(id as u32)));
    let mut texts: Vec<Box<str>> = texts.map(Box::from).collect();
    texts.sort_unstable();
    texts.dedup();
    texts
}
