//! Which leaves a column is made of, and how.

use std::ops::Range;
use std::sync::Arc;

use vivace_block::schema::Column as Leaf;
use vivace_block_reader::Wanted;
use vivace_sort::ColdSort;
use vivace_traceql::Intrinsic;

use super::GroupChunk;
use crate::cells::Cells;
use crate::column::{Column, Level};
use crate::group::children::Tree;
use crate::group::direct::{self, Make};
use crate::group::error::LoadError;
use crate::group::merge::merge;
use crate::group::named;
use crate::group::parts::LeafRows;
use crate::group::places::{Extent, is_service_name, level_index, named_leaves};
use crate::strings::Strings;
use crate::tree::TreeColumn;

/// How a column is made.
#[derive(Clone)]
pub(super) enum Plan {
    Nil,
    Leaf(usize, Make),
    /// Computed from IDs, kinds and times. None: the number of children.
    Tree([usize; 5], Option<TreeColumn>),
    Attribute {
        key: Arc<str>,
        /// Leaves of its own.
        named: Vec<usize>,
    },
}

impl GroupChunk<'_> {
    pub(super) fn plan(&self, column: &Column) -> Plan {
        if let Column::Attribute(level, key) = column {
            return Plan::Attribute {
                key: key.clone(),
                named: named_leaves(&self.source.block, *level, key),
            };
        }
        if let Some((leaf, make)) = direct::leaf_of(column)
            && let Some(leaf) = self.find(leaf)
        {
            return Plan::Leaf(leaf, make);
        }
        let of_tree = TreeColumn::of(column);
        if of_tree.is_none() && *column != Column::Intrinsic(Intrinsic::ChildCount) {
            return Plan::Nil;
        }
        let tree = [
            Leaf::SpanId,
            Leaf::ParentSpanId,
            Leaf::Kind,
            Leaf::SpanStartUnixNano,
            Leaf::SpanDurationNano,
        ];
        match tree.map(|leaf| self.find(leaf)) {
            [
                Some(id),
                Some(parent),
                Some(kind),
                Some(start),
                Some(duration),
            ] => Plan::Tree([id, parent, kind, start, duration], of_tree),
            _ => Plan::Nil,
        }
    }

    /// The leaves that a plan reads whatever dictionaries say.
    fn leaves_of(plan: &Plan) -> &[usize] {
        match plan {
            Plan::Nil => &[],
            Plan::Leaf(leaf, _) => std::slice::from_ref(leaf),
            Plan::Tree(leaves, _) => leaves,
            Plan::Attribute { named, .. } => named,
        }
    }

    /// Has the next fetch read what these columns need whatever dictionaries say.
    pub(super) fn read_ahead(&mut self, columns: &[Column]) {
        let rows = self.source.rows.clone();
        for column in columns {
            let plan = self.plan(column);
            let leaves = Self::leaves_of(&plan).iter();
            self.source
                .ahead
                .extend(leaves.map(|leaf| (*leaf, rows.clone())));
            if let (Plan::Attribute { .. }, Some(level)) =
                (plan, self.level_attributes(column.level()))
            {
                let unread = self.source.unread_dictionaries(&[level.leaves.key]);
                let dictionaries = unread
                    .into_iter()
                    .map(|leaf| (leaf, rows.start..rows.start));
                self.source.ahead.extend(dictionaries);
            }
        }
    }

    /// Notes what a column is made of, whether or not it was read for this column alone. Dictionaries of keys are there by then.
    pub(super) fn look_at(&mut self, column: &Column, plan: &Plan, traces: &Range<u32>) {
        let rows = self.rows(traces);
        let mut parts: Vec<LeafRows> = Vec::new();
        parts.extend(
            Self::leaves_of(plan)
                .iter()
                .map(|leaf| (*leaf, rows.clone())),
        );
        if let Plan::Attribute { key, .. } = plan
            && let Some(attributes) = self.level_attributes(column.level())
        {
            match attributes.is_known_to_lack(&self.source, key) {
                true => parts.push((attributes.leaves.key, rows.start..rows.start)),
                false => {
                    let leaves = attributes.leaves.all().into_iter();
                    parts.extend(leaves.map(|leaf| (leaf, rows.clone())));
                }
            }
        }
        self.source.look_at(&parts);
    }

    /// The leaves of generic attributes that plans read, where the row group has their keys.
    fn generic_leaves(&self, plans: &[(&Column, Plan)], traces: &Range<u32>) -> Vec<usize> {
        let mut leaves = Vec::new();
        for (column, plan) in plans {
            if let Plan::Attribute { key, .. } = plan
                && let Some(attributes) = self.level_attributes(column.level())
                && !attributes.is_known_to_lack(&self.source, key)
            {
                leaves.extend(attributes.missing(traces));
            }
        }
        leaves.cold_sort();
        leaves.dedup();
        leaves
    }

    /// Reads what plans need in one step, or in two where it is not known yet whether a level has a key.
    pub(super) async fn fetch_for(
        &mut self,
        plans: &[(&Column, Plan)],
        traces: &Range<u32>,
    ) -> Result<(), LoadError> {
        let rows = self.rows(traces);
        let all = self.source.rows.clone();
        let mut parts: Vec<(usize, Range<u32>)> = Vec::new();
        let mut keys = Vec::new();
        for (column, plan) in plans {
            let leaves = Self::leaves_of(plan).iter();
            parts.extend(leaves.map(|leaf| (*leaf, rows.clone())));
            let level = column.level();
            parts.extend(self.member_leaf(level).map(|leaf| (leaf, all.clone())));
            if let Plan::Attribute { .. } = plan {
                keys.extend(self.level_attributes(level).map(|level| level.leaves.key));
            }
        }
        keys.cold_sort();
        keys.dedup();
        let unread = self.source.unread_dictionaries(&keys);
        if unread.is_empty() {
            let generic = self.generic_leaves(plans, traces).into_iter();
            parts.extend(generic.map(|leaf| (leaf, rows.clone())));
            return self.source.fetch_parts(&parts).await;
        }
        parts.extend(unread.iter().map(|leaf| (*leaf, all.start..all.start)));
        self.source.fetch_parts(&parts).await?;
        self.source.read_dictionaries(&unread)?;
        let generic = self.generic_leaves(plans, traces);
        self.source.fetch(&generic, rows).await
    }

    pub(super) async fn make(&mut self, plan: Plan, extent: &Extent) -> Result<Cells, LoadError> {
        let rows = extent.rows.clone();
        match plan {
            Plan::Nil => Ok(Cells::nil(extent.level, extent.total)),
            Plan::Leaf(leaf, make) => {
                let data = self.source.read(leaf, rows, Wanted::VALUES).await?;
                let cells = direct::cells(data, make, extent);
                cells.ok_or_else(|| {
                    self.source.corrupt(
                        leaf,
                        "value count does not match the number of parent records",
                    )
                })
            }
            Plan::Tree([id, parent, kind, start, duration], column) => {
                let tree = Tree {
                    ids: self.source.read(id, rows.clone(), Wanted::VALUES).await?,
                    parents: self
                        .source
                        .read(parent, rows.clone(), Wanted::VALUES)
                        .await?,
                    kinds: self.source.read(kind, rows.clone(), Wanted::VALUES).await?,
                    starts: self
                        .source
                        .read(start, rows.clone(), Wanted::VALUES)
                        .await?,
                    durations: self.source.read(duration, rows, Wanted::VALUES).await?,
                };
                let traces = extent.traces.clone();
                let shape = &self.layout.shape;
                let bits = match column {
                    Some(column) => tree.bits(column, shape, traces, &mut self.source).await,
                    None => tree.child_counts(shape, traces, &mut self.source).await,
                };
                let bits = bits.ok_or_else(|| {
                    self.source
                        .corrupt(id, "ID count does not match the span count")
                })?;
                Ok(match column {
                    Some(column) => {
                        column.with_nils(extent.dense(column.kind(), bits, Strings::none()))
                    }
                    None => extent.dense(crate::CellKind::Int, bits, Strings::none()),
                })
            }
            Plan::Attribute { key, named } => self.make_attribute(&key, &named, extent).await,
        }
    }

    /// What stands among the generic attributes, and what leaves of its own have: an owner with several values has them in both, one with
    /// a value of another type than the leaves' in the former only.
    async fn make_attribute(
        &mut self,
        key: &str,
        named: &[usize],
        extent: &Extent,
    ) -> Result<Cells, LoadError> {
        let mut cells = match level_index(extent.level).and_then(|at| self.attributes.get_mut(at)) {
            Some(attributes) => attributes.cells(&mut self.source, key, extent).await?,
            None => Cells::nil(extent.level, extent.total),
        };
        for &leaf in named {
            let levels = self.source.leaf(leaf);
            let levels = levels.map_or((0, 0), |leaf| (leaf.max_rep, leaf.max_def));
            let owner_def = match extent.level {
                Level::Resource => 1,
                Level::Event => 4,
                _ => 3,
            };
            let wanted = named::wanted(levels.0, owner_def);
            let rows = extent.rows.clone();
            let data = self.source.read(leaf, rows, wanted).await?;
            let slots = data.page.slots;
            let own = named::cells(data, levels, owner_def, extent);
            let own = own.ok_or_else(|| {
                self.source.corrupt(
                    leaf,
                    "value count does not match the number of parent records",
                )
            })?;
            self.source.worked(slots).await;
            let is_service = is_service_name(&self.source.block, leaf);
            let is_missing = |cells: &Cells, bits| is_service && cells.strings.get(bits).is_empty();
            cells = merge(cells, own, is_missing);
        }
        Ok(cells)
    }
}
