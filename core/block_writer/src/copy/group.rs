//! The leaves of one group of the tree.

use std::sync::Arc;

use vivace_block::schema::{Column as Meaning, Schema};
use vivace_block_reader::{Column, Group, Slots, Stretch};
use vivace_pause::Pacer;

use super::gather::Gather;
use super::leaf::CopiedLeaf;
use super::pages::{self, Input, Page, Weights};
use super::shared::{Row, Shared, unit_level};
use super::weight::RowWeight;
use crate::EncodeError;
use crate::column::{Finished, PageEnd};
use crate::error::CopyError;
use crate::limits::{PAGE_ROWS, PAGE_SLOTS};

pub(super) struct CopiedGroup {
    pub(super) group: Group,
    leaves: Vec<Member>,
    /// The page under construction.
    page: Page,
}

/// What a leaf has, by source.
pub(super) type Columns = Vec<Option<Column>>;

/// Takes the chunks of leaves that end before their row group.
pub(super) struct Early<'e> {
    pub(super) schema: &'e Schema,
    pub(super) chunks: &'e mut Vec<Finished>,
}

struct Member {
    /// In the schema.
    position: usize,
    meaning: Meaning,
    leaf: CopiedLeaf,
    /// Bytes of its texts in the row group, each of a dictionary once.
    texts: u64,
}

impl CopiedGroup {
    pub(super) fn new(schema: &Schema, group: Group) -> Self {
        let level = group.level();
        let leaves = schema.leaves.iter().enumerate();
        let leaves = leaves.filter(|(_, leaf)| Group::of(leaf.column) == group);
        Self {
            group,
            leaves: leaves
                .map(|(position, leaf)| Member {
                    position,
                    meaning: leaf.column,
                    leaf: CopiedLeaf::new(position, leaf, level),
                    texts: 0,
                })
                .collect(),
            page: Page::new(level),
        }
    }

    /// Adds rows to all leaves, one after the other. Returns how many owners they have. With `early` each leaf is ended before the next
    /// one is filled.
    pub(super) async fn copy(
        &mut self,
        sources: &mut [Stretch<'_>],
        rows: &[Row],
        shared: &mut Shared,
        mut early: Option<Early<'_>>,
        weight: &mut RowWeight,
        end: &mut PageEnd<'_, '_>,
    ) -> Result<u64, CopyError> {
        let mut slots = slots_of(sources, self.group, end.pause).await?;
        let (mut starts, mut made) = (Vec::new(), None);
        if !shared.is_empty() {
            match unit_level(self.group) {
                Some(level) => {
                    for slots in &slots {
                        starts.push(slots.starts(level));
                        end.pause.now().await;
                    }
                }
                None => {
                    let new = shared.make();
                    slots.push(Arc::new(new.slots(self.group)));
                    made = Some(new);
                }
            }
        }
        let (weights, heavy) = self.weigh(sources, &slots, end.pause).await?;
        let most = match self.group {
            Group::Row => PAGE_ROWS,
            Group::Attributes(_) => PAGE_SLOTS,
            _ => end.owners,
        };
        let page = std::mem::replace(&mut self.page, Page::new(self.group.level()));
        let input = Input {
            group: self.group,
            slots: &slots,
            starts: &starts,
            weights: &weights,
            shared,
        };
        let mut pages = page.fill(rows, &input, most, end.pause).await;
        let gather = Gather::new(&pages, &slots);
        let mut heavy = heavy.into_iter();
        for member in &mut self.leaves {
            let mut columns = if member.leaf.is_heavy() {
                heavy.next().unwrap_or_default()
            } else {
                let known = shared.blanks(member.meaning, &starts);
                columns(sources, member.position, known, end.pause).await?
            };
            match &made {
                Some(made) => columns.push(made.column(shared, member.meaning)),
                None => shared.complete(member.meaning, &mut columns, &starts),
            }
            let before = member.leaf.dictionary_bytes();
            (member.leaf.copy(&mut pages, gather.as_ref(), &columns, end)).await?;
            let texts = if member.leaf.is_heavy() {
                let all = columns.iter().flatten();
                all.map(|one| one.bytes(0..one.values.len())).sum()
            } else {
                member.leaf.dictionary_bytes() - before
            };
            member.texts += texts;
            weight.add((&columns, &slots), (rows, shared), texts);
            drop(columns);
            if let Some(Early { schema, chunks }) = &mut early {
                if let Some(page) = pages.last_mut().filter(|page| !page.is_full) {
                    member.leaf.end_page(page, end).await?;
                }
                chunks.push(member.leaf.take(end).await?);
                // Without the memory that it keeps from page to page.
                let leaf = &schema.leaves[member.position];
                member.leaf = CopiedLeaf::new(member.position, leaf, self.group.level());
            }
        }
        if self.group == Group::Spans {
            shared.pass_spans();
        }
        let pieces = pages.iter().flat_map(|page| &page.pieces);
        let owners = pieces.map(|piece| piece.owners.len() as u64).sum();
        let last = pages.pop().filter(|page| !page.is_full && early.is_none());
        if let Some(mut last) = last {
            last.pieces = Vec::new();
            last.old_slots = last.levels.len();
            self.page = last;
        }
        Ok(owners)
    }

    /// The bytes that rows have in leaves whose values decide where pages end, by source, and what these leaves have.
    async fn weigh(
        &self,
        sources: &mut [Stretch<'_>],
        slots: &[Arc<Slots>],
        pause: &mut Pacer,
    ) -> Result<(Vec<Weights>, Vec<Columns>), CopyError> {
        let mut weights = vec![Weights::new(); sources.len()];
        let mut heavy = Vec::new();
        for member in self.leaves.iter().filter(|member| member.leaf.is_heavy()) {
            let columns = columns(sources, member.position, Vec::new(), pause).await?;
            for ((column, slots), weights) in columns.iter().zip(slots).zip(&mut weights) {
                if let Some(column) = column {
                    pages::weigh(column, slots, weights);
                }
            }
            heavy.push(columns);
        }
        Ok((weights, heavy))
    }

    pub(super) async fn end_page(&mut self, end: &mut PageEnd<'_, '_>) -> Result<(), EncodeError> {
        if self.page.rows > 0 {
            for member in &mut self.leaves {
                member.leaf.end_page(&mut self.page, end).await?;
            }
        }
        self.page = Page::new(self.group.level());
        Ok(())
    }

    /// Takes the chunks; the last page must be ended.
    pub(super) async fn take(
        &mut self,
        end: &mut PageEnd<'_, '_>,
        out: &mut Vec<Finished>,
    ) -> Result<(), EncodeError> {
        for member in &mut self.leaves {
            out.push(member.leaf.take(end).await?);
        }
        Ok(())
    }

    /// Bytes of the texts that each leaf has in the row group.
    pub(super) fn texts(&self) -> impl Iterator<Item = u64> {
        self.leaves.iter().map(|member| member.texts)
    }

    pub(super) fn begin_row_group(&mut self) {
        self.leaves.iter_mut().for_each(|member| member.texts = 0);
    }

    pub(super) fn kept_bytes(&self) -> usize {
        let leaves = self.leaves.iter();
        leaves.map(|member| member.leaf.kept_bytes()).sum()
    }
}

/// The slots that each source has for the leaves of a group.
pub(super) async fn slots_of(
    sources: &mut [Stretch<'_>],
    group: Group,
    pause: &mut Pacer,
) -> Result<Vec<Arc<Slots>>, CopyError> {
    let mut slots = Vec::with_capacity(sources.len());
    for source in sources {
        let of_source = source.slots(group, pause.given()).await;
        slots.push(of_source.map_err(|corrupt| CopyError::corrupt(source, corrupt))?);
        pause.now().await;
    }
    Ok(slots)
}

/// What each source has of a leaf, if it is not known already.
async fn columns(
    sources: &mut [Stretch<'_>],
    position: usize,
    mut known: Columns,
    pause: &mut Pacer,
) -> Result<Columns, CopyError> {
    known.resize_with(sources.len(), || None);
    for (source, known) in sources.iter_mut().zip(&mut known) {
        if known.is_some() {
            continue;
        }
        let column = source.column(position, pause.given()).await;
        *known = column.map_err(|corrupt| CopyError::corrupt(source, corrupt))?;
        pause.now().await;
    }
    Ok(known)
}
