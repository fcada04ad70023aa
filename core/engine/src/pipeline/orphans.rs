//! Numbers for traces with a missing parent. Stored nested sets leave out what no root reaches, so such traces are numbered again.

use vivace_columns::{Bitmap, Chunk, Column, Relations};
use vivace_pause::Pause;

use super::plan::NESTED_SETS;
use crate::error::EngineError;

/// Spans that are numbered between two pauses.
const SPANS_PER_PAUSE: usize = 16_384;

/// Those traces of some spans that have a span without stored numbers. The left numbers must be loaded for them.
pub(super) fn traces_with_orphans(chunk: &dyn Chunk, spans: &Bitmap) -> Bitmap {
    let shape = chunk.shape();
    let mut traces = Bitmap::empty(shape.traces());
    let left = chunk
        .cells(&NESTED_SETS[0])
        .map_or(&[][..], |cells| &cells.bits);
    if left.contains(&0) {
        for trace in shape.traces_with(spans) {
            let rows = shape.spans_of(trace);
            let own = left.get(rows.start as usize..rows.end as usize);
            if own.is_some_and(|own| own.contains(&0)) {
                traces.insert(trace);
            }
        }
    }
    traces
}

/// Loads [`Column::Relations`] of some traces.
pub(super) async fn load_relations(
    chunk: &mut dyn Chunk,
    traces: &Bitmap,
) -> Result<(), EngineError> {
    let loaded = chunk.load_picked(&[Column::Relations], traces).await;
    loaded.map_err(EngineError::Load)
}

pub(super) fn relations_of(chunk: &dyn Chunk) -> impl Fn(u32) -> Relations {
    let cells = chunk.cells(&Column::Relations);
    move |span| Relations::of_bits(cells.map_or(0, |cells| cells.get(span).1))
}

/// The left, right and parent numbers of all spans, with new ones for some traces. All of these columns must be loaded.
pub(super) async fn renumbered(chunk: &dyn Chunk, traces: &Bitmap, pause: Pause) -> [Vec<u64>; 3] {
    let (shape, relations) = (chunk.shape(), relations_of(chunk));
    let [mut lefts, mut rights, mut parents] = NESTED_SETS.each_ref().map(|column| {
        let mut bits = chunk
            .cells(column)
            .map_or(Vec::new(), |cells| cells.bits.clone());
        bits.resize(shape.spans() as usize, 0);
        bits
    });
    let (mut spans, mut right_by_left, mut unpaused) = (Vec::new(), Vec::new(), 0);
    for trace in traces.iter() {
        spans.clear();
        spans.extend(
            shape
                .spans_of(trace)
                .map(|span| (relations(span), span as usize)),
        );
        // Children come before their parent, which ends one number after the last of them.
        spans.sort_unstable_by_key(|(own, _)| std::cmp::Reverse(own.left));
        right_by_left.clear();
        right_by_left.resize(spans.first().map_or(0, |(own, _)| own.left as usize + 1), 0);
        for &(Relations { left, parent }, span) in &spans {
            let right = match left {
                0 => 0,
                _ => right_by_left[left as usize].max(left + 1),
            };
            if let Some(of_parent) = right_by_left.get_mut(parent as usize) {
                *of_parent = (right + 1).max(*of_parent);
            }
            (lefts[span], rights[span]) = (left.into(), right.into());
            parents[span] = i64::from(parent).cast_unsigned();
        }
        unpaused += spans.len();
        if unpaused >= SPANS_PER_PAUSE {
            unpaused = 0;
            pause().await;
        }
    }
    [lefts, rights, parents]
}
