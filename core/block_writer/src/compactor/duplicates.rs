//! Finds the blocks that have a span in common, without merging them.
//!
//! Their trace ids are read side by side. Of the traces that several have, the span ids are compared by hashes; where some are equal,
//! kinds and times too. Spans without times count as duplicates whatever their contents, which at worst costs a merge.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::hash::BuildHasher as _;
use std::ops::Range;

use foldhash::quality::FixedState;
use vivace_block::BlockMeta;
use vivace_block::schema::Column as Meaning;
use vivace_block_reader::{
    Budget, ColumnPage, Corrupt, Fetched, OpenBlock, Part, Ranges, ReadError, Values, Wanted,
};
use vivace_boxed::boxed;
use vivace_model::TraceId;
use vivace_pause::{Pacer, Pause};

use super::limits::{COMPARED_AT_ONCE, COMPARED_BLOCKS, COMPARED_IDS, COMPARED_ROWS};

/// What tells the spans of a trace apart. The first leaf nearly always does.
const IDENTITY: [Meaning; 4] = [
    Meaning::SpanId,
    Meaning::Kind,
    Meaning::SpanStartUnixNano,
    Meaning::SpanDurationNano,
];

/// Hashes are kept in so many parts, by their highest byte. Each is sorted without a pause.
const PARTS: usize = 256;

/// The lowest byte of a hash is the number of its block.
const BLOCK: u64 = COMPARED_BLOCKS as u64 - 1;

/// A block to compare.
pub struct Compared<'a> {
    pub meta: &'a BlockMeta,
    pub ranges: &'a dyn Ranges,
}

/// Why blocks could not be compared.
#[derive(Debug)]
pub struct Unreadable {
    /// Its place among them.
    pub block: usize,
    pub error: ReadError,
}

type Pairs = BTreeSet<[usize; 2]>;

/// A row whose trace another block has too.
#[derive(Clone, Copy)]
struct SharedRow {
    group: u32,
    row: u32,
    /// The same number in all blocks.
    trace: u32,
}

/// The places of the blocks that have a span in common, the lower one first. Only pairs with one of the first `new` blocks are looked for.
/// About `most_spans` hashes are held at once; more take several passes.
///
/// # Errors
/// If a block can't be read.
///
/// # Panics
/// With more than `limits::COMPARED_BLOCKS` blocks.
#[boxed]
pub async fn find_duplicates(
    blocks: &[Compared<'_>],
    new: usize,
    most_spans: usize,
    pause: Pause,
) -> Result<BTreeSet<[usize; 2]>, Unreadable> {
    assert!(blocks.len() <= COMPARED_BLOCKS, "too many blocks");
    let mut cursors: Vec<Cursor> = Vec::new();
    let mut next: BinaryHeap<Reverse<(TraceId, usize)>> = BinaryHeap::new();
    for (block, compared) in blocks.iter().enumerate() {
        let opened = Cursor::open(compared, pause).await;
        let cursor = opened.map_err(|error| Unreadable { block, error })?;
        next.extend(cursor.id().map(|id| Reverse((id, block))));
        cursors.push(cursor);
    }
    let mut pacer = Pacer::new(pause, COMPARED_AT_ONCE);
    let (mut pairs, mut holders) = (Pairs::new(), Vec::new());
    while !next.is_empty() {
        let (mut shared, mut rows) = (vec![Vec::new(); blocks.len()], 0);
        while rows < COMPARED_ROWS
            && let Some(&Reverse((id, _))) = next.peek()
        {
            holders.clear();
            while let Some(&Reverse((other, block))) = next.peek()
                && other == id
            {
                next.pop();
                let cursor = &mut cursors[block];
                holders.push((block, cursor.group as u32, cursor.row()));
                if !cursor.step() {
                    let read = cursor.read(blocks[block].ranges, pause).await;
                    read.map_err(|error| Unreadable { block, error })?;
                }
                next.extend(cursor.id().map(|id| Reverse((id, block))));
                pacer.step().await;
            }
            if holders.len() > 1 && holders[0].0 < new {
                let trace = rows as u32;
                for &(block, group, row) in &holders {
                    shared[block].push(SharedRow { group, row, trace });
                }
                rows += holders.len();
            }
        }
        let same_ids = compare(blocks, &shared, &IDENTITY[..1], most_spans, &mut pacer).await?;
        let suspects: BTreeSet<usize> = same_ids.difference(&pairs).flatten().copied().collect();
        for (block, rows) in shared.iter_mut().enumerate() {
            if !suspects.contains(&block) {
                rows.clear();
            }
        }
        pairs.extend(compare(blocks, &shared, &IDENTITY, most_spans, &mut pacer).await?);
    }
    pairs.retain(|[first, _]| *first < new);
    Ok(pairs)
}

/// The trace ids of a block, some at a time.
struct Cursor {
    block: OpenBlock,
    group: usize,
    /// Of the rows from `first` on.
    ids: Vec<TraceId>,
    first: u32,
    at: usize,
}

impl Cursor {
    async fn open(compared: &Compared<'_>, pause: Pause) -> Result<Self, ReadError> {
        let block = OpenBlock::open(compared.meta, compared.ranges).await?;
        let mut cursor = Self {
            block: block.only_ids(&|_| true),
            group: 0,
            ids: Vec::new(),
            first: 0,
            at: 0,
        };
        drop(block);
        cursor.read(compared.ranges, pause).await?;
        Ok(cursor)
    }

    /// None: the block has no more rows.
    fn id(&self) -> Option<TraceId> {
        self.ids.get(self.at).copied()
    }

    fn row(&self) -> u32 {
        self.first + self.at as u32
    }

    /// False: more ids have to be read.
    fn step(&mut self) -> bool {
        self.at += 1;
        self.at < self.ids.len()
    }

    async fn read(&mut self, ranges: &dyn Ranges, pause: Pause) -> Result<(), ReadError> {
        let last = self.ids.last().copied();
        (self.first, self.at, self.ids) = (self.row(), 0, Vec::new());
        while let Some(group) = self.block.row_groups().get(self.group) {
            if self.first < group.rows {
                let rows = self.first..self.first.saturating_add(COMPARED_IDS).min(group.rows);
                self.ids = self.block.trace_ids(group, rows, ranges, pause).await?;
                if !last.iter().chain(&self.ids).is_sorted() {
                    let reason = "trace IDs are not in ascending order";
                    return Err(invalid(&self.block, group.range().start, reason));
                }
                break;
            }
            (self.group, self.first) = (self.group + 1, 0);
        }
        Ok(())
    }
}

/// The hashes of spans whose parts are in a range.
struct Hashes {
    parts: Vec<Vec<u64>>,
    wanted: Range<usize>,
    len: usize,
    most: usize,
}

impl Hashes {
    /// Beyond `most` the last part is left to the next pass.
    fn push(&mut self, hash: u64, block: usize) {
        let part = (hash >> (u64::BITS - PARTS.ilog2())) as usize;
        if !self.wanted.contains(&part) {
            return;
        }
        self.parts[part].push((hash & !BLOCK) | block as u64);
        self.len += 1;
        if self.len > self.most && self.wanted.len() > 1 {
            self.wanted.end -= 1;
            self.len -= std::mem::take(&mut self.parts[self.wanted.end]).len();
        }
    }
}

/// The blocks that have a span with equal `leaves` in one of the traces that they share. `shared` is by block.
async fn compare(
    blocks: &[Compared<'_>],
    shared: &[Vec<SharedRow>],
    leaves: &[Meaning],
    most: usize,
    pacer: &mut Pacer,
) -> Result<Pairs, Unreadable> {
    let (mut pairs, mut from) = (Pairs::new(), 0);
    while from < PARTS {
        let mut hashes = Hashes {
            parts: vec![Vec::new(); PARTS],
            wanted: from..PARTS,
            len: 0,
            most,
        };
        for (block, rows) in shared.iter().enumerate() {
            if !rows.is_empty() {
                let mut found = |hash: u64| hashes.push(hash, block);
                let read = hash_spans(&blocks[block], rows, leaves, &mut found, pacer).await;
                read.map_err(|error| Unreadable { block, error })?;
            }
        }
        from = hashes.wanted.end;
        for mut part in hashes.parts {
            part.sort_unstable();
            part.dedup();
            for equal in part.chunk_by(|a, b| a & !BLOCK == b & !BLOCK) {
                // The first is in a new block if any is, and pairs with it connect all of them.
                let first = (equal[0] & BLOCK) as usize;
                pairs.extend(
                    equal[1..]
                        .iter()
                        .map(|other| [first, (other & BLOCK) as usize]),
                );
            }
            pacer.after(part.len()).await;
        }
    }
    Ok(pairs)
}

/// Calls `found` with a hash of the trace and the `leaves` of each span of some rows, which ascend.
async fn hash_spans(
    compared: &Compared<'_>,
    rows: &[SharedRow],
    leaves: &[Meaning],
    found: &mut dyn FnMut(u64),
    pacer: &mut Pacer,
) -> Result<(), ReadError> {
    let block = OpenBlock::open(compared.meta, compared.ranges).await?;
    let positions = leaves.iter().map(|leaf| block.find(Part::Column(*leaf)));
    let positions: Option<Vec<usize>> = positions.collect();
    let positions = positions.ok_or_else(|| invalid(&block, 0, "a column of spans is missing"))?;
    let of_span = block.leaves()[positions[0]].max_def;
    for rows in rows.chunk_by(|a, b| a.group == b.group) {
        let range = rows[0].row..rows[rows.len() - 1].row + 1;
        let at = (rows[0].group as usize, range);
        let pages = read(&block, compared.ranges, at, &positions, pacer.given()).await?;
        let (ids, others) = (&pages[0], &pages[1..]);
        let Values::Bytes(span_ids) = &ids.values else {
            continue;
        };
        // Rows that have begun, and spans that were passed.
        let (mut begun, mut span, mut trace) = (rows[0].row, 0, None);
        let mut wanted = rows.iter().peekable();
        for (rep, def) in ids.rep_levels.iter().zip(&ids.def_levels) {
            if *rep == 0 {
                trace = wanted.next_if(|one| one.row == begun).map(|one| one.trace);
                begun += 1;
            }
            if let Some(trace) = trace.filter(|_| *def == of_span) {
                let bytes = span_ids.get(span).unwrap_or_default().iter();
                let id = bytes.fold(0_u64, |id, byte| (id << 8) | u64::from(*byte));
                let number = |leaf: usize| others.get(leaf).and_then(|page| page.values.int(span));
                found(FixedState::default().hash_one((trace, id, [0, 1, 2].map(number))));
            }
            span += usize::from(*def == of_span);
            pacer.step().await;
        }
    }
    Ok(())
}

/// Leaves of spans in some rows of a row group, without codes. Only the first has its levels.
async fn read(
    block: &OpenBlock,
    ranges: &dyn Ranges,
    (group, rows): (usize, Range<u32>),
    leaves: &[usize],
    pause: Pause,
) -> Result<Vec<ColumnPage>, ReadError> {
    let corrupt = |corrupt| ReadError::Corrupt {
        file: block.file().into(),
        corrupt,
    };
    let group = block.row_groups().get(group);
    let group = group.ok_or_else(|| invalid(block, 0, "a row group is missing"))?;
    let broken = || invalid(block, group.range().start, "columns of spans do not agree");
    let (mut fetched, mut budget) = (Fetched::default(), Budget::of_trace());
    (block.fetch(group, leaves, rows.clone(), ranges, &mut fetched)).await?;
    let mut pages: Vec<ColumnPage> = Vec::new();
    for &leaf in leaves {
        let column = block.column(group, leaf, &fetched).ok_or_else(broken)?;
        let wanted = match pages.is_empty() {
            true => Wanted::ALL,
            false => Wanted::VALUES,
        };
        let page = column.read_wanted(rows.clone(), wanted, &mut budget, pause);
        let mut page = page.await.map_err(corrupt)?;
        if let Values::Codes(codes) = &page.values {
            let dictionary = column.dictionary().map_err(corrupt)?;
            let values = dictionary.and_then(|dictionary| dictionary.resolve(codes));
            page.values = values.ok_or_else(broken)?;
        }
        if (pages.first()).is_some_and(|ids| ids.values.len() != page.values.len()) {
            return Err(broken());
        }
        pages.push(page);
    }
    Ok(pages)
}

fn invalid(block: &OpenBlock, offset: u64, reason: &'static str) -> ReadError {
    ReadError::Corrupt {
        file: block.file().into(),
        corrupt: Corrupt {
            column: None,
            offset,
            reason: reason.into(),
        },
    }
}
