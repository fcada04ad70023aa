//! Spans that name a parent in the same trace by a link.

use hashbrown::HashSet;
use vivace_block::schema::{AttributeOwner, Column as Meaning, Schema};
use vivace_block_reader::{Corrupt, Group, Stretch};
use vivace_model::TraceId;
use vivace_pause::Pacer;

use super::texts::texts_of;
use super::{Part, Trace, of};
use crate::error::CopyError;
use crate::table::{CHILD_OF, REFERENCE_TYPE};

/// Source and slot of such spans.
pub(super) type Children = HashSet<(u32, u32), foldhash::fast::RandomState>;

pub(super) async fn children(
    sources: &mut [Stretch<'_>],
    traces: &[Trace],
    parts: &[Part],
    schema: &Schema,
    pause: &mut Pacer,
) -> Result<Children, CopyError> {
    let mut children = Children::default();
    let mut by_source: Vec<Vec<(u32, TraceId)>> = vec![Vec::new(); sources.len()];
    for trace in traces {
        for part in of(parts, trace.parts) {
            by_source[part.source as usize].push((part.row, trace.id));
        }
    }
    for ((number, source), rows) in (0..).zip(sources).zip(by_source) {
        if rows.is_empty() {
            continue;
        }
        let found = of_source(source, &rows, schema, pause).await;
        let found = found.map_err(|corrupt| CopyError::corrupt(source, corrupt))?;
        children.extend(found.into_iter().map(|slot| (number, slot)));
    }
    Ok(children)
}

async fn of_source(
    source: &mut Stretch<'_>,
    rows: &[(u32, TraceId)],
    schema: &Schema,
    pause: &mut Pacer,
) -> Result<Vec<u32>, Corrupt> {
    let numbers: Vec<u32> = rows.iter().map(|(row, _)| *row).collect();
    let owner = AttributeOwner::Link;
    let types = texts_of(source, owner, REFERENCE_TYPE, &numbers, schema, pause).await?;
    let mut links = types
        .into_iter()
        .filter(|(_, text)| text == CHILD_OF.as_bytes());
    let mut links: Vec<u32> = links.by_ref().map(|(link, _)| link).collect();
    links.dedup();
    let mut children = Vec::new();
    let Some((leaf, _)) = schema
        .find(Meaning::LinkTraceId)
        .filter(|_| !links.is_empty())
    else {
        return Ok(children);
    };
    let slots = source.slots(Group::Links, pause.given()).await?;
    let starts = slots.starts(Group::Spans.level());
    if let Some(ids) = source.column(leaf, pause.given()).await? {
        for (row, id) in rows {
            ids.each_of_rows(&slots, std::iter::once(*row), |slot, places| {
                if links.binary_search(&slot).is_ok() && ids.text(places.start) == id.0 {
                    let span = starts.partition_point(|(start, _)| *start <= slot) - 1;
                    children.push(span as u32);
                }
            });
        }
    }
    pause.now().await;
    Ok(children)
}
