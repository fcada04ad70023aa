//! Hashes the contents of spans without times, which decide whether they are duplicates.

use hashbrown::HashMap;
use vivace_block::schema::{AttributeOwner, Column as Meaning, Schema};
use vivace_block_reader::{Corrupt, Group, Stretch};
use vivace_pause::Pacer;

use super::Part;
use super::found::Found;
use super::prints::{Print, Prints, attributes_of, slots_of};
use crate::error::CopyError;

/// By the span's number among those that were found.
pub(super) type Contents = HashMap<u32, u64, foldhash::fast::RandomState>;

/// Reads nothing of a source whose spans all have times.
pub(super) async fn contents(
    sources: &mut [Stretch<'_>],
    parts: &[Part],
    found: &[Found],
    schema: &Schema,
    pause: &mut Pacer,
) -> Result<Contents, CopyError> {
    // By source: rows, and the spans of these that have no times.
    let mut wanted = vec![(Vec::<u32>::new(), Vec::<u32>::new()); sources.len()];
    for (span, _) in (0_u32..).zip(found).filter(|(_, span)| span.start == 0) {
        let part = &parts[parts.partition_point(|part| part.first <= span) - 1];
        let (rows, spans) = &mut wanted[part.source as usize];
        if rows.last() != Some(&part.row) {
            rows.push(part.row);
        }
        spans.push(span);
    }
    let (prints, mut contents) = (Prints::default(), Contents::default());
    for (source, (rows, spans)) in sources.iter_mut().zip(wanted) {
        if rows.is_empty() {
            continue;
        }
        let by_slot = of_spans(source, &rows, &prints, schema, pause).await;
        let by_slot = by_slot.map_err(|corrupt| CopyError::corrupt(source, corrupt))?;
        let of = |span: u32| (span, by_slot[found[span as usize].slot as usize].short());
        contents.extend(spans.into_iter().map(of));
    }
    Ok(contents)
}

/// By slot of the spans of some rows.
async fn of_spans(
    source: &mut Stretch<'_>,
    rows: &[u32],
    prints: &Prints,
    schema: &Schema,
    pause: &mut Pacer,
) -> Result<Vec<Print>, Corrupt> {
    // Each group, and the place of the one that holds it.
    const GROUPS: [(Group, usize); 6] = [
        (Group::Spans, 0),
        (Group::Attributes(AttributeOwner::Span), 0),
        (Group::Events, 0),
        (Group::Attributes(AttributeOwner::Event), 2),
        (Group::Links, 0),
        (Group::Attributes(AttributeOwner::Link), 4),
    ];
    let mut all = Vec::new();
    for (group, _) in GROUPS {
        let slots = source.slots(group, pause.given()).await?;
        let mut of_group = vec![Print::default(); slots.rep_levels.len()];
        for (position, leaf) in schema.leaves.iter().enumerate() {
            if Group::of(leaf.column) == group
                && is_content(leaf.column)
                && slots.has_owners()
                && let Some(column) = source.column(position, pause.given()).await?
            {
                prints.add_column(&mut of_group, position, &column, &slots, rows);
                source.give_back(position, column);
                pause.now().await;
            }
        }
        all.push((slots, of_group));
    }
    loop {
        let (slots, below) = all.swap_remove(all.len() - 1);
        if all.is_empty() {
            return Ok(below);
        }
        let (_, holder) = GROUPS[all.len()];
        let (slots_above, above) = &mut all[holder];
        let starts = slots.starts(GROUPS[holder].0.level());
        for slot in slots_of(rows, slots_above) {
            let members = attributes_of(&starts, slot).filter(|member| slots.has_owner(*member));
            let sum = members.fold(Print::default(), |sum, member| {
                sum.plus(below[member as usize])
            });
            prints.add(&mut above[slot as usize], sum);
        }
        pause.now().await;
    }
}

fn is_content(meaning: Meaning) -> bool {
    !matches!(
        meaning,
        Meaning::ParentId
            | Meaning::NestedSetLeft
            | Meaning::NestedSetRight
            | Meaning::ChildCount
            | Meaning::StartTimeRounded(_)
            | Meaning::TraceState
            | Meaning::LinkTraceState
            | Meaning::SpanDroppedAttributes
            | Meaning::DroppedEvents
            | Meaning::DroppedLinks
            | Meaning::EventDroppedAttributes
            | Meaning::LinkDroppedAttributes
    )
}
