//! `Chunk` over rows of a row group.

mod narrow;
mod parents;
mod picked;
mod plan;
mod tables;
mod texts;

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use vivace_block::Format;
use vivace_block::schema::Column as Leaf;
use vivace_block_reader::{DefLevels, OpenBlock, Part, Ranges, RepLevels, Wanted};
use vivace_boxed::boxed;
use vivace_model::TraceId;
use vivace_pause::Pause;
use vivace_sort::ColdSort;
use vivace_traceql::{Field, Scope};

use super::attributes::LevelAttributes;
use super::error::LoadError;
use super::layout::Layout;
use super::limits::{PACKED_CELLS, PAGE_SPANS, SHARED_DICTIONARY_BYTES};
use super::owners::Levels;
use super::packed::Packed;
use super::parts::{NoParts, PartName, Shared, SharedPart, SharedParts};
use super::places::{AttributeLeaves, Extent, LEVELS, level_index, scope_of};
use super::room::{OwnLimit, Room};
use super::source::Source;
use super::stats::Stats;
use crate::bitmap::Bitmap;
use crate::cells::Cells;
use crate::chunk::{Chunk, RangeOf, ServiceStats};
use crate::column::{Column, Level};
use crate::recode::with_own_strings;
use crate::shape::{Members, Shape};
use crate::strings::Strings;
use crate::table::AttributeTable;
use plan::Plan;

/// Some rows (traces) of a row group of a block. Rows without spans are traces without spans.
///
/// Of a column that was loaded for some traces only, pages before the first and behind the last of them are not read; other owners have no
/// value then.
pub struct GroupChunk<'r> {
    source: Source<'r>,
    layout: Arc<Layout>,
    columns: HashMap<Column, Arc<Cells>>,
    /// Those of `columns` that have cells for some traces only, with these.
    picked: HashMap<Column, Arc<[u32]>>,
    /// Those that were loaded for a range of traces only.
    partial: HashSet<Column>,
    events: Option<Arc<Members>>,
    links: Option<Arc<Members>>,
    trace_ids: Option<Arc<[TraceId]>>,
    stats: Option<Arc<Stats>>,
    attributes: Vec<LevelAttributes>,
    /// With whether each has only some owners.
    tables: [Option<(Arc<AttributeTable>, bool)>; LEVELS.len()],
    /// Decoded parts that other queries have left.
    parts: Box<dyn SharedParts>,
}

/// What a chunk may take, and what it may share.
pub struct ChunkMemory {
    /// What is fetched and decoded takes at most so many bytes (and for some moments as much as one leaf more): what needs more is an error.
    /// Shared parts are not counted; whoever keeps them accounts for them.
    pub limit: usize,
    /// Where what is decoded comes from, shared parts included. What is fetched is the business of `Ranges`.
    pub room: Rc<dyn Room>,
    /// Parts that other queries have decoded.
    pub parts: Box<dyn SharedParts>,
}

impl ChunkMemory {
    /// At most so many bytes, nothing shared.
    pub fn alone(limit: usize) -> Self {
        Self {
            limit,
            room: Rc::new(OwnLimit),
            parts: Box::new(NoParts),
        }
    }
}

impl<'r> GroupChunk<'r> {
    /// Reads who belongs to whom, one leaf. `rows` are counted from the start of the row group; see `plan_rows`.
    /// `pause` is called after some 50,000 slots of work.
    #[boxed]
    pub async fn open(
        open: Arc<OpenBlock>,
        group_index: usize,
        rows: Range<u32>,
        ranges: &'r dyn Ranges,
        memory: ChunkMemory,
        pause: Pause,
    ) -> Result<Self, LoadError> {
        Self::open_for(&[], open, group_index, rows, ranges, memory, pause).await
    }

    /// The same for one who will load `first` next: if the layout has to be read, their pages come in the same round trip.
    #[boxed]
    pub async fn open_for(
        first: &[Column],
        open: Arc<OpenBlock>,
        group_index: usize,
        rows: Range<u32>,
        ranges: &'r dyn Ranges,
        memory: ChunkMemory,
        pause: Pause,
    ) -> Result<Self, LoadError> {
        let ChunkMemory { limit, room, parts } = memory;
        let format = open.format();
        let source = Source::new(open, group_index, rows, ranges, (limit, room), pause)?;
        let leaves = |&level| AttributeLeaves::of(&source.block, level);
        let leaves: Option<Vec<_>> = LEVELS.iter().map(leaves).collect();
        let leaves = leaves.filter(|_| format != Format::VParquet3);
        let leaves = leaves.ok_or_else(|| source.version3())?;
        let mut chunk = Self {
            attributes: leaves
                .into_iter()
                .map(|leaves| LevelAttributes::new(leaves, &source))
                .collect(),
            source,
            layout: Arc::default(),
            columns: HashMap::new(),
            picked: HashMap::new(),
            partial: HashSet::new(),
            events: None,
            links: None,
            trace_ids: None,
            stats: None,
            tables: [const { None }; LEVELS.len()],
            parts,
        };
        if let Some(Shared::Layout(layout)) = chunk.take(&PartName::Layout) {
            chunk.layout = layout;
            return Ok(chunk);
        }
        chunk.read_ahead(first);
        chunk.layout = Arc::new(Layout::load(&mut chunk.source).await?);
        chunk.source.settle();
        chunk.share(PartName::Layout, Shared::Layout(chunk.layout.clone()), 0);
        Ok(chunk)
    }

    /// What another query has decoded.
    fn take(&mut self, name: &PartName) -> Option<Shared> {
        let SharedPart { shared, made_of } = self.parts.get(name)?;
        self.source.look_at(&made_of);
        Some(shared)
    }

    /// Leaves a part to other queries. It is made of what was looked at since the mark.
    fn share(&self, name: PartName, shared: Shared, mark: usize) {
        let made_of = self.source.looked_at_since(mark);
        self.parts.put(name, SharedPart { shared, made_of });
    }

    /// Takes a column that another query has decoded. True: it is there now.
    fn take_shared(&mut self, column: &Column) -> Result<bool, LoadError> {
        let cells = match self.take(&PartName::Cells(column.clone())) {
            Some(Shared::Cells(cells)) => {
                let bytes = cells.memory_bytes();
                self.source.share(self.leaf_for_errors(column), bytes)?;
                cells
            }
            Some(Shared::Packed(packed)) => {
                let bytes = packed.unpacked_bytes();
                self.source.share(self.leaf_for_errors(column), bytes)?;
                Arc::new(packed.unpack())
            }
            _ => return Ok(false),
        };
        self.columns.insert(column.clone(), cells);
        Ok(true)
    }

    /// Columns of small chunks are not packed: searches that end early would spend their time unpacking.
    fn packs(&self) -> bool {
        self.layout.shape.spans() > PAGE_SPANS && self.parts.is_kept()
    }

    /// A whole column as it is cached.
    fn to_share(&self, cells: &Arc<Cells>) -> Shared {
        let packed = (self.packs() && cells.len() >= PACKED_CELLS).then(|| Packed::new(cells));
        match packed.flatten() {
            Some(packed) => Shared::Packed(Arc::new(packed)),
            None => Shared::Cells(cells.clone()),
        }
    }

    /// The leaf that is named when there is no memory for a column.
    fn leaf_for_errors(&self, column: &Column) -> usize {
        match self.plan(column) {
            Plan::Leaf(leaf, _) => leaf,
            _ => self
                .level_attributes(column.level())
                .map_or(0, |level| level.leaves.key),
        }
    }

    /// Traces to load a column for: all of them where that is not much more, so that others can use it.
    fn widened(&self, traces: Range<u32>) -> Range<u32> {
        let all = self.layout.shape.traces();
        let is_small = !traces.is_empty() && self.layout.shape.spans() <= PAGE_SPANS;
        match self.parts.is_kept() && (is_small || (traces.end - traces.start) * 2 >= all) {
            true => 0..all,
            false => traces,
        }
    }

    /// From the first trace to keep to the last.
    fn traces(&self, keep: Option<&Bitmap>) -> Range<u32> {
        let count = self.layout.shape.traces();
        let Some(keep) = keep else {
            return 0..count;
        };
        keep.bounds()
            .map_or(0..0, |(first, last)| first.min(count)..count.min(last + 1))
    }

    fn rows(&self, traces: &Range<u32>) -> Range<u32> {
        let first = self.source.rows.start;
        first + traces.start..first + traces.end
    }

    fn extent(&self, level: Level, traces: &Range<u32>) -> Extent {
        let owners = |traces: &Range<u32>| {
            let (events, links) = (self.events.as_deref(), self.links.as_deref());
            self.layout.owners_of(level, traces, events, links)
        };
        let all = owners(&(0..self.layout.shape.traces()));
        Extent {
            level,
            traces: traces.clone(),
            rows: self.rows(traces),
            owners: owners(traces).unwrap_or(0..0),
            total: all.map_or(0, |all| all.end),
            is_padded: true,
        }
    }

    fn find(&self, column: Leaf) -> Option<usize> {
        self.source.block.find(Part::Column(column))
    }

    fn level_attributes(&self, level: Level) -> Option<&LevelAttributes> {
        self.attributes.get(level_index(level)?)
    }

    /// The leaf whose levels tell how many events or links each span has.
    fn member_leaf(&self, level: Level) -> Option<usize> {
        match level {
            Level::Event if self.events.is_none() => self.find(Leaf::EventTimeSinceStartNano),
            Level::Link if self.links.is_none() => self.find(Leaf::LinkSpanId),
            _ => None,
        }
    }

    /// Reads events or links of all spans, unless they are there.
    async fn load_members(&mut self, level: Level) -> Result<(), LoadError> {
        let Some(leaf) = self.member_leaf(level) else {
            return Ok(());
        };
        let name = match level {
            Level::Event => PartName::Events,
            _ => PartName::Links,
        };
        if let Some(Shared::Members(members)) = self.take(&name) {
            match level {
                Level::Event => self.events = Some(members),
                _ => self.links = Some(members),
            }
            return Ok(());
        }
        let (rows, mark) = (self.source.rows.clone(), self.source.mark());
        self.source.fetch(&[leaf], rows.clone()).await?;
        let wanted = Wanted {
            rep: RepLevels::Repeats,
            def: DefLevels::All,
            values: false,
        };
        let data = self.source.read(leaf, rows, wanted).await?;
        let levels = self
            .source
            .leaf(leaf)
            .map(|leaf| (leaf.max_rep, leaf.max_def));
        let (max_rep, max_def) = levels.unwrap_or((0, 0));
        let levels = Levels {
            rep: &data.page.rep_levels,
            def: &data.page.def_levels,
            max_rep,
            max_def,
            owner_def: max_def.saturating_sub(1),
        };
        let starts = levels.starts(self.layout.shape.spans() as usize);
        let starts = starts.ok_or_else(|| {
            self.source
                .corrupt(leaf, "levels do not match the span count")
        })?;
        self.source.hold(leaf, starts.len() * 4)?;
        let slots = data.page.slots;
        drop(data);
        self.source.settle();
        self.source.worked(slots).await;
        let members = Arc::new(Members { starts });
        self.share(name, Shared::Members(members.clone()), mark);
        match level {
            Level::Event => self.events = Some(members),
            _ => self.links = Some(members),
        }
        Ok(())
    }
}

#[async_trait(?Send)]
impl Chunk for GroupChunk<'_> {
    fn loads_ranges(&self) -> bool {
        true
    }

    fn shape(&self) -> &Shape {
        &self.layout.shape
    }

    async fn load(&mut self, columns: &[Column], keep: Option<&Bitmap>) -> Result<(), LoadError> {
        let traces = self.widened(self.traces(keep));
        let is_whole = traces == (0..self.layout.shape.traces());
        // These come first, since they load other columns, which may be among the rest.
        for column in columns {
            if let Some(source) = column.in_parent()
                && (self.picked.remove(column).is_some() || !self.columns.contains_key(column))
            {
                Box::pin(self.load_of_parents(column, source, None)).await?;
            }
        }
        let mut plans: Vec<(&Column, Plan)> = Vec::new();
        for column in columns {
            if self.picked.remove(column).is_some() {
                self.columns.remove(column);
            }
            let is_planned = plans.iter().any(|(planned, _)| *planned == column);
            if is_planned || self.columns.contains_key(column) {
                continue;
            }
            if self.take_shared(column)? {
                self.load_members(column.level()).await?;
                continue;
            }
            plans.push((column, self.plan(column)));
        }
        if plans.is_empty() {
            return Ok(());
        }
        self.fetch_for(&plans, &traces).await?;
        for (column, plan) in plans {
            let level = column.level();
            self.load_members(level).await?;
            let extent = self.extent(level, &traces);
            let leaf = self.leaf_for_errors(column);
            let mark = self.source.mark();
            self.look_at(column, &plan, &traces);
            let mut cells = self.make(plan, &extent).await?;
            if is_whole
                && self.parts.is_kept()
                && cells.strings.dictionary_bytes() > SHARED_DICTIONARY_BYTES
            {
                cells = with_own_strings(cells, self.source.pause).await;
            }
            let bytes = cells.memory_bytes() + cells.strings.memory_bytes();
            self.source.hold(leaf, bytes)?;
            self.source.settle();
            let cells = Arc::new(cells);
            if is_whole {
                let name = PartName::Cells(column.clone());
                self.share(name, self.to_share(&cells), mark);
            } else {
                self.partial.insert(column.clone());
            }
            self.columns.insert(column.clone(), cells);
        }
        Ok(())
    }

    async fn load_picked(&mut self, columns: &[Column], traces: &Bitmap) -> Result<(), LoadError> {
        if columns.contains(&Column::Relations) && self.partial.remove(&Column::Relations) {
            self.columns.remove(&Column::Relations);
        }
        match self.few(traces) {
            Some(few) => self.pick(columns, few).await,
            None => self.load(columns, Some(traces)).await,
        }
    }

    async fn load_selected(
        &mut self,
        columns: &[Column],
        keep: Option<&Bitmap>,
        spans: &Bitmap,
    ) -> Result<(), LoadError> {
        let own = self.load_selected_of_parents(columns, spans).await?;
        let others = self.select_packed(&own, spans)?;
        self.load(&others, keep).await
    }

    fn filter_cached(&mut self, column: &Column, range: RangeOf<'_>) -> Option<Bitmap> {
        self.filter_packed(column, range)
    }

    fn expect_summaries(&mut self) {
        let is_missing = |is_loaded: bool, name| !is_loaded && self.parts.get(&name).is_none();
        let mut leaves = Vec::new();
        if is_missing(self.trace_ids.is_some(), PartName::TraceIds) {
            leaves.push(Leaf::TraceId);
        }
        if is_missing(self.stats.is_some(), PartName::ServiceStats) {
            leaves.extend([
                Leaf::StatsServiceName,
                Leaf::StatsSpanCount,
                Leaf::StatsErrorCount,
            ]);
        }
        for leaf in leaves {
            let part = self.find(leaf).map(|leaf| (leaf, self.source.rows.clone()));
            self.source.ahead.extend(part);
        }
    }

    fn cells(&self, column: &Column) -> Option<&Cells> {
        self.columns.get(column).map(|cells| &**cells)
    }

    /// Dictionaries are taken to have all strings of their chunk, as Tempo takes them (block-format.md §3.1): a writer that goes over to
    /// plain pages within a chunk makes a block that can't be searched.
    async fn strings_of(&mut self, column: &Column) -> Result<Option<Strings>, LoadError> {
        let source = column.in_parent();
        let column = source.as_ref().unwrap_or(column);
        // What is there already costs less than its dictionary.
        let is_kept = self.parts.is_kept();
        let name = PartName::Texts(column.clone());
        if is_kept && (self.columns.contains_key(column) || self.take_shared(column)?) {
            // Whoever asked first has looked at the texts too.
            let _noted = self.take(&name);
            self.load_members(column.level()).await?;
            return Ok(None);
        }
        if let Some(Shared::Texts(texts)) = self.take(&name) {
            return Ok(texts);
        }
        let mark = self.source.mark();
        let texts = self.read_strings_of(column).await?;
        if texts.as_ref().map_or(0, Strings::dictionary_bytes) <= SHARED_DICTIONARY_BYTES {
            self.share(name, Shared::Texts(texts.clone()), mark);
        }
        Ok(texts)
    }

    async fn load_events(&mut self) -> Result<(), LoadError> {
        self.load_members(Level::Event).await
    }

    fn events(&self) -> Option<&Members> {
        self.events.as_deref()
    }

    async fn load_links(&mut self) -> Result<(), LoadError> {
        self.load_members(Level::Link).await
    }

    fn links(&self) -> Option<&Members> {
        self.links.as_deref()
    }

    async fn load_trace_ids(&mut self) -> Result<(), LoadError> {
        let (None, Some(leaf)) = (&self.trace_ids, self.find(Leaf::TraceId)) else {
            return Ok(());
        };
        if let Some(Shared::TraceIds(ids)) = self.take(&PartName::TraceIds) {
            self.trace_ids = Some(ids);
            return Ok(());
        }
        let (rows, mark) = (self.source.rows.clone(), self.source.mark());
        self.source.fetch(&[leaf], rows.clone()).await?;
        let data = self.source.read(leaf, rows.clone(), Wanted::VALUES).await?;
        let id = |index| {
            let bytes = data.bytes(index);
            let end = &bytes[bytes.len().saturating_sub(16)..];
            let mut id = [0; 16];
            for (place, &byte) in id.iter_mut().rev().zip(end.iter().rev()) {
                *place = byte;
            }
            TraceId(id)
        };
        let ids: Vec<TraceId> = (0..data.page.values.len()).map(id).collect();
        if ids.len() != rows.len() {
            return Err(self
                .source
                .corrupt(leaf, "trace ID count does not match the row count"));
        }
        self.source.hold(leaf, ids.len() * 16)?;
        drop(data);
        self.source.settle();
        let ids: Arc<[TraceId]> = ids.into();
        self.share(PartName::TraceIds, Shared::TraceIds(ids.clone()), mark);
        self.trace_ids = Some(ids);
        Ok(())
    }

    fn trace_ids(&self) -> Option<&[TraceId]> {
        self.trace_ids.as_deref()
    }

    async fn service_stats(&mut self, trace: u32) -> Result<Vec<ServiceStats>, LoadError> {
        if self.stats.is_none() {
            let name = PartName::ServiceStats;
            self.stats = Some(match self.take(&name) {
                Some(Shared::ServiceStats(stats)) => stats,
                _ => {
                    let mark = self.source.mark();
                    let stats = Arc::new(Stats::load(&mut self.source).await?);
                    self.source.settle();
                    self.share(name, Shared::ServiceStats(stats.clone()), mark);
                    stats
                }
            });
        }
        let stats = self.stats.as_ref();
        Ok(stats.map(|stats| stats.of_trace(trace)).unwrap_or_default())
    }

    async fn load_table(&mut self, level: Level, keep: Option<&Bitmap>) -> Result<(), LoadError> {
        self.load_attributes(level, keep, None).await
    }

    async fn load_selected_table(&mut self, level: Level, spans: &Bitmap) -> Result<(), LoadError> {
        let only = self.few_owners(level, spans);
        self.load_attributes(level, None, only).await
    }

    fn table(&self, level: Level) -> Option<&AttributeTable> {
        Some(&self.tables.get(level_index(level)?)?.as_ref()?.0)
    }

    async fn keys(&mut self, level: Level) -> Result<Vec<Box<str>>, LoadError> {
        let name = PartName::Keys(level);
        if let Some(Shared::Keys(keys)) = self.take(&name) {
            return Ok(keys.to_vec());
        }
        let mark = self.source.mark();
        let mut keys = self.named_with_values(level).await?;
        if let Some(at) = level_index(level) {
            keys.extend(self.generic_keys(level, at).await?);
        }
        keys.cold_sort();
        keys.dedup();
        self.share(name, Shared::Keys(keys.clone().into()), mark);
        Ok(keys)
    }

    /// All of the block's, whether or not the chunk has values there: what `load_table` leaves out must not depend on what was read.
    fn named(&self, level: Level) -> Vec<Field> {
        let (scope, of_query) = match scope_of(level) {
            Some(scope @ vivace_block::dedicated::Scope::Resource) => (scope, Scope::Resource),
            Some(scope @ vivace_block::dedicated::Scope::Span) => (scope, Scope::Span),
            Some(scope @ vivace_block::dedicated::Scope::Event) => (scope, Scope::Event),
            None => return Vec::new(),
        };
        let named = self.source.block.named_attributes(scope);
        let mut names: Vec<&str> = named.map(|(name, _)| name).collect();
        names.cold_sort();
        names.dedup();
        let field = |name| Field::attribute(of_query, name);
        names.into_iter().map(field).collect()
    }

    fn has_child_counts(&self) -> bool {
        self.find(Leaf::ChildCount).is_some()
    }

    fn bytes_read(&self) -> u64 {
        self.source.bytes_looked_at()
    }

    fn memory_bytes(&self) -> usize {
        self.source.memory_bytes()
    }
}
