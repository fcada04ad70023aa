//! The whole spans of a page, some at a time, as the reader may see them.

use std::collections::HashMap;

use vivace_model::SpanBatch;
use vivace_protocol::trace::Fragment;
use vivace_shards::breathe;
use vivace_shards::memory::{self, Charge, Kind, try_charge};
use vivace_skeleton::{Node, SpanKey};

use super::{Picked, Refusal, Trace};
use crate::mask::Redactor;
use crate::source::TraceSourceError;

/// Whole spans that are held at once: at least one, and about so many bytes or this share of the memory budget.
const HELD_BYTES: u64 = 16 << 20;
const MEMORY_SHARE: u64 = 32;

/// How much is read at once decides nothing about a page, so the sizes of hidden spans do not show in its length.
#[derive(Default)]
pub(super) struct WholeSpans {
    /// Batch and row.
    held: HashMap<SpanKey, (SpanBatch, usize)>,
    memory: Vec<Charge>,
    /// The spans that the next read asks for. None: all, since they have fitted so far.
    window: Option<usize>,
}

impl WholeSpans {
    /// The batch and the row of the first of some spans. Others are read with it.
    pub async fn first_of(
        &mut self,
        trace: Trace<'_>,
        nodes: &[Node],
    ) -> Result<(SpanBatch, usize), Refusal> {
        let first = nodes.first().and_then(|node| trace.skeleton.row(*node).key);
        let mut asked = usize::MAX;
        loop {
            if let Some(found) = first.and_then(|key| self.held.get(&key)) {
                return Ok(found.clone());
            }
            if asked <= 1 {
                let why = "a span has moved while it was read";
                return Err(TraceSourceError::Outdated(why.into()).into());
            }
            // A place stops at its bytes in its own order, maybe before the first span.
            asked = self
                .window
                .unwrap_or(usize::MAX)
                .min(nodes.len())
                .min(asked / 2);
            self.read(trace, &nodes[..asked]).await?;
            if self.held.len() < asked {
                self.window = Some(self.held.len().max(1));
            } else if let Some(window) = &mut self.window {
                *window += *window / 4 + 1;
            }
        }
    }

    async fn read(&mut self, trace: Trace<'_>, nodes: &[Node]) -> Result<(), Refusal> {
        self.held.clear();
        self.memory.clear();
        // In the order of their first spans.
        let mut places: Vec<(u16, Vec<SpanKey>)> = Vec::new();
        for row in nodes.iter().map(|node| trace.skeleton.row(*node)) {
            match places.iter_mut().find(|(place, _)| *place == row.place) {
                Some((_, keys)) => keys.extend(row.key),
                None => places.push((row.place, row.key.into_iter().collect())),
            }
        }
        let mut room = HELD_BYTES.min(memory::limit() / MEMORY_SHARE).max(1) as usize;
        for (place, keys) in places {
            if room == 0 {
                break;
            }
            let picked = trace.spans.pick(place, &keys, room).await?;
            room = room.saturating_sub(picked.memory.bytes() as usize);
            self.add(trace, picked, &keys).await?;
        }
        Ok(())
    }

    async fn add(
        &mut self,
        trace: Trace<'_>,
        picked: Picked,
        keys: &[SpanKey],
    ) -> Result<(), Refusal> {
        let Some(restriction) = trace.callers[picked.caller].policy.restriction() else {
            self.memory.push(picked.memory);
            self.hold(&picked.fragments, keys, false).await;
            return Ok(());
        };
        self.memory
            .push(try_charge(picked.memory.bytes(), Kind::Lookup)?);
        let mut redactor = Redactor::new(restriction)?;
        let visible = redactor.visible(picked.fragments).await?;
        self.hold(&visible, keys, false).await;
        // The skeleton has outlines only of a trace with a visible span.
        self.hold(&redactor.take_outlines(), keys, true).await;
        Ok(())
    }

    /// `keys` are ascending. Of copies, the first stays.
    async fn hold(&mut self, fragments: &[Fragment], keys: &[SpanKey], are_outlines: bool) {
        for Fragment { batch, rows } in fragments {
            let view = batch.view();
            for row in rows.clone() {
                let key = SpanKey::of_row(&view, row);
                let key = if are_outlines {
                    key.without_contents()
                } else {
                    key
                };
                if keys.binary_search(&key).is_ok() {
                    self.held.entry(key).or_insert_with(|| (batch.clone(), row));
                }
                breathe().await;
            }
        }
    }
}
