//! The spans of shared traces, with what decides where they go.

use vivace_block::schema::{Column as Meaning, Schema};
use vivace_block_reader::{Column, Group, Slots, Stretch, Values};
use vivace_pause::Pacer;

use super::Part;
use super::contexts::Contexts;
use super::rows::by_source;
use crate::copy::group::slots_of;
use crate::error::CopyError;
use crate::trace::{ContextsOf, Placed};

#[derive(Clone, Copy, Default)]
pub(super) struct Found {
    pub(super) start: u64,
    /// Big-endian, as all ids.
    pub(super) id: u64,
    /// 0: none.
    pub(super) parent: u64,
    pub(super) duration: u64,
    pub(super) kind: i32,
    pub(super) slot: u32,
    /// Numbers among those of all sources.
    pub(super) resource: u32,
    pub(super) scope: u32,
}

/// What is read of spans.
const LEAVES: [Meaning; 5] = [
    Meaning::SpanId,
    Meaning::ParentSpanId,
    Meaning::SpanStartUnixNano,
    Meaning::SpanDurationNano,
    Meaning::Kind,
];

/// Finds the spans of all parts, one part behind the other. `contexts` tells the numbers of resources and scopes.
pub(super) async fn find(
    sources: &mut [Stretch<'_>],
    parts: &mut [Part],
    contexts: &Contexts,
    schema: &Schema,
    pause: &mut Pacer,
) -> Result<Vec<Found>, CopyError> {
    let slots = slots_of(sources, Group::Spans, pause).await?;
    let mut count = 0;
    for part in &mut *parts {
        let (_, owners) = slots[part.source as usize].of_row(part.row);
        part.first = count;
        count += owners.len() as u32;
    }
    let mut all = vec![Found::default(); count as usize];
    let by_source = by_source(parts, sources.len());
    for (number, (source, parts)) in sources.iter_mut().zip(&by_source).enumerate() {
        if parts.is_empty() {
            continue;
        }
        let of_source = || parts.iter();
        let slots = &slots[number];
        of_source().for_each(|part| place(part, slots, contexts, &mut all));
        pause.now().await;
        for meaning in LEAVES {
            let Some((leaf, _)) = schema.find(meaning) else {
                continue;
            };
            let column = source.column(leaf, pause.given()).await;
            let column = column.map_err(|corrupt| CopyError::corrupt(source, corrupt))?;
            if let Some(column) = column {
                of_source().for_each(|part| take(meaning, &column, part, slots, &mut all));
                source.give_back(leaf, column);
            }
            pause.now().await;
        }
    }
    Ok(all)
}

/// Notes where the spans of a part lie.
fn place(part: &Part, slots: &Slots, contexts: &Contexts, all: &mut [Found]) {
    let (mut resource, mut scope) = contexts.first_of(part);
    let (range, _) = slots.of_row(part.row);
    let mut next = part.first as usize;
    for slot in range.clone() {
        let rep = slots.rep_levels[slot as usize];
        resource += u32::from(rep == 1);
        scope += u32::from(rep == 1 || rep == 2);
        if slots.has_owner(slot) {
            let found = &mut all[next];
            (found.slot, found.resource, found.scope) = (slot, resource, scope);
            next += 1;
        }
    }
}

/// Takes over what a leaf says of the spans of a part.
fn take(meaning: Meaning, column: &Column, part: &Part, slots: &Slots, all: &mut [Found]) {
    let (_, owners) = slots.of_row(part.row);
    let owners = owners.start as usize..owners.end as usize;
    let found = all[part.first as usize..].iter_mut();
    match (meaning, &column.values) {
        (Meaning::SpanId, _) => {
            found
                .zip(owners)
                .for_each(|(found, at)| found.id = id_of(column.text(at)));
        }
        (Meaning::ParentSpanId, _) => {
            found
                .zip(owners)
                .for_each(|(found, at)| found.parent = id_of(column.text(at)));
        }
        (Meaning::SpanStartUnixNano, Values::I64(values)) => {
            let values = found.zip(&values[owners]);
            values.for_each(|(found, start)| found.start = start.cast_unsigned());
        }
        // Of a span that ends before it starts some writers have the difference, which wraps.
        (Meaning::SpanDurationNano, Values::I64(values)) => {
            for (found, duration) in found.zip(&values[owners]) {
                let duration = duration.cast_unsigned();
                let end = found.start.checked_add(duration);
                found.duration = end.map_or(0, |_| duration);
            }
        }
        (_, Values::I64(values)) => {
            let values = found.zip(&values[owners]);
            values.for_each(|(found, kind)| found.kind = *kind as i32);
        }
        _ => {}
    }
}

/// Of a longer id the end.
#[inline]
fn id_of(bytes: &[u8]) -> u64 {
    match <[u8; 8]>::try_from(bytes) {
        Ok(bytes) => u64::from_be_bytes(bytes),
        Err(_) => bytes.iter().fold(0, |id, byte| id << 8 | u64::from(*byte)),
    }
}

/// Spans that were found, and the resources and scopes that they have.
pub(super) struct WithContexts<'c> {
    pub(super) found: &'c [Found],
    pub(super) contexts: &'c Contexts,
}

impl ContextsOf for WithContexts<'_> {
    #[inline]
    fn of(&self, span: &Placed) -> (u32, u32) {
        let found = &self.found[span.row as usize];
        (found.resource, found.scope)
    }

    fn alike(&self, (resource, scope): (u32, u32)) -> (u32, u32) {
        (
            self.contexts.resources.alike[resource as usize],
            self.contexts.scopes.alike[scope as usize],
        )
    }
}
