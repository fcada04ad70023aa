//! Parts that one query has decoded serve the next.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::ops::Range;
use std::rc::Rc;

use vivace_block::Format;
use vivace_columns::{
    Bitmap, CellKind, Cells, Chunk, ChunkMemory, Column, GroupChunk, Kinds, Level, LoadError,
    OwnLimit, PartName, Room, SharedPart, SharedParts, first_rows, spans_in,
};
use vivace_pause::{block_on, never};

use super::naive::{self, at};
use super::support::random::Random;
use super::support::{Block, recorded, written};
use super::walk::BUDGET;

/// Keeps everything.
#[derive(Clone, Default)]
pub struct Kept(Rc<RefCell<HashMap<PartName, SharedPart>>>);

impl SharedParts for Kept {
    fn get(&self, name: &PartName) -> Option<SharedPart> {
        self.0.borrow().get(name).cloned()
    }

    fn put(&self, name: PartName, part: SharedPart) {
        self.0.borrow_mut().insert(name, part);
    }
}

pub fn open<'b>(block: &'b Block, rows: Range<u32>, kept: &Kept) -> GroupChunk<'b> {
    open_in(block, rows, kept, Rc::new(OwnLimit)).unwrap()
}

fn open_in<'b>(
    block: &'b Block,
    rows: Range<u32>,
    kept: &Kept,
    room: Rc<dyn Room>,
) -> Result<GroupChunk<'b>, LoadError> {
    let memory = ChunkMemory {
        limit: BUDGET,
        room,
        parts: Box::new(kept.clone()),
    };
    let pause = never;
    block_on(GroupChunk::open(
        block.open.clone(),
        0,
        rows,
        &block.file,
        memory,
        pause,
    ))
}

/// Everything that can be seen of a chunk.
fn all_of(chunk: &mut dyn Chunk, columns: &[Column], keep: Option<&Bitmap>) -> Vec<String> {
    let mut seen = Vec::new();
    for column in columns {
        let _ = block_on(chunk.strings_of(column)).unwrap();
    }
    block_on(chunk.load(columns, keep)).unwrap();
    block_on(chunk.load_events()).unwrap();
    block_on(chunk.load_links()).unwrap();
    block_on(chunk.load_trace_ids()).unwrap();
    let shape = chunk.shape().clone();
    let is_kept = |trace: u32| keep.is_none_or(|keep| keep.contains(trace));
    for column in columns {
        let Some(cells) = chunk.cells(column) else {
            continue;
        };
        seen.push(format!("{column:?} {:?}", values(cells, &shape, &is_kept)));
    }
    seen.push(format!(
        "{:?}",
        chunk.events().map(|events| events.starts.clone())
    ));
    seen.push(format!(
        "{:?}",
        chunk.links().map(|links| links.starts.clone())
    ));
    seen.push(format!("{:?}", chunk.trace_ids()));
    for trace in 0..shape.traces() {
        let stats = block_on(chunk.service_stats(trace)).unwrap();
        seen.push(format!("{stats:?}"));
    }
    for level in [Level::Resource, Level::Span, Level::Event] {
        seen.push(format!("{:?}", block_on(chunk.keys(level)).unwrap()));
    }
    seen
}

/// Values of spans and traces that are kept; of other levels only where everything is.
fn values(
    cells: &Cells,
    shape: &vivace_columns::Shape,
    is_kept: &impl Fn(u32) -> bool,
) -> Vec<String> {
    let value = |owner: u32| format!("{:?}", at(cells, owner));
    match cells.level {
        Level::Span => (0..shape.traces())
            .filter(|&trace| is_kept(trace))
            .flat_map(|trace| shape.spans_of(trace))
            .map(value)
            .collect(),
        Level::Trace => (0..shape.traces())
            .filter(|&trace| is_kept(trace))
            .map(value)
            .collect(),
        _ if (0..shape.traces()).all(is_kept) => (0..cells.owners).map(value).collect(),
        _ => Vec::new(),
    }
}

#[test]
fn the_second_query_sees_the_same_and_reads_nothing() {
    let batch = Random(77).batch(60);
    let formats = [Format::VParquet4, Format::VParquet5];
    let mut blocks: Vec<Block> = formats
        .map(|format| written(format, std::slice::from_ref(&batch), 100_000_000))
        .into();
    blocks.extend(recorded());
    for block in blocks {
        let columns = naive::columns(&naive::keys(&block.traces()));
        let rows = 0..block.open.row_groups()[0].rows;
        let kept = Kept::default();
        let plain = all_of(
            &mut super::walk::open(&block, 0, rows.clone()),
            &columns,
            None,
        );
        let first = all_of(&mut open(&block, rows.clone(), &kept), &columns, None);
        let reads = block.file.requests.get();
        let second = all_of(&mut open(&block, rows.clone(), &kept), &columns, None);
        assert_eq!(plain, first, "{}", block.name);
        assert_eq!(first, second, "{}", block.name);
        assert_eq!(block.file.requests.get(), reads, "{}", block.name);
    }
}

/// What was loaded for some traces must not be taken for the whole by others.
#[test]
fn parts_of_few_traces_are_not_kept() {
    let block = written(Format::VParquet5, &[Random(78).batch(60)], 100_000_000);
    let columns = naive::columns(&naive::keys(&block.traces()));
    let rows = 0..block.open.row_groups()[0].rows;
    let mut few = Bitmap::empty(rows.end);
    few.insert(rows.end / 2);
    let kept = Kept::default();
    let plain = |keep| {
        all_of(
            &mut super::walk::open(&block, 0, rows.clone()),
            &columns,
            keep,
        )
    };
    let shared = |keep| all_of(&mut open(&block, rows.clone(), &kept), &columns, keep);
    assert_eq!(plain(Some(&few)), shared(Some(&few)));
    assert_eq!(plain(None), shared(None));
    assert_eq!(plain(Some(&few)), shared(Some(&few)));
}

/// A room of so many bytes.
struct Counted {
    size: usize,
    taken: Cell<usize>,
    most: Cell<usize>,
}

impl Room for Counted {
    fn take(&self, bytes: usize) -> bool {
        let taken = self.taken.get() + bytes;
        if taken > self.size {
            return false;
        }
        self.taken.set(taken);
        self.most.set(self.most.get().max(taken));
        true
    }

    fn give_back(&self, bytes: usize) {
        // Panics when more is given back than was taken.
        self.taken.set(self.taken.get().checked_sub(bytes).unwrap());
    }
}

/// What is decoded is taken from the room first: no room, no column, and a retry when there is some gives the whole answer.
#[test]
fn a_chunk_takes_no_more_than_its_room_has() {
    let block = written(Format::VParquet5, &[Random(79).batch(60)], 100_000_000);
    let columns = naive::columns(&naive::keys(&block.traces()));
    let rows = 0..block.open.row_groups()[0].rows;
    let counted = |size| {
        Rc::new(Counted {
            size,
            taken: Cell::new(0),
            most: Cell::new(0),
        })
    };
    let work = |kept: &Kept, room: &Rc<Counted>| -> Result<(), LoadError> {
        block.file.fetched.set(0);
        let mut chunk = open_in(&block, rows.clone(), kept, room.clone())?;
        for column in &columns {
            block_on(chunk.load(std::slice::from_ref(column), None))?;
        }
        block_on(chunk.load_trace_ids())?;
        for level in [Level::Resource, Level::Span, Level::Event] {
            block_on(chunk.load_table(level, None))?;
            block_on(chunk.keys(level))?;
        }
        // All that is decoded is counted.
        assert!(room.taken.get() >= chunk.memory_bytes() - block.file.fetched.get());
        Ok(())
    };
    let roomy = counted(usize::MAX);
    work(&Kept::default(), &roomy).unwrap();
    let needed = roomy.most.get();
    assert!(needed > 0);
    for size in (0..needed).step_by(needed / 50 + 1) {
        for kept in [Kept::default(), Kept::default()] {
            let room = counted(size);
            let error = work(&kept, &room).unwrap_err();
            assert!(matches!(error, LoadError::NoRoom { .. }), "{error}");
            assert!(error.is_retryable());
        }
    }
    work(&Kept::default(), &counted(needed)).unwrap();
    // Shared parts take room as well: they stay in memory as long as the chunk does.
    let kept = Kept::default();
    work(&kept, &counted(needed)).unwrap();
    let again = counted(usize::MAX);
    work(&kept, &again).unwrap();
    assert!(again.most.get() > 0);
}

/// Whether decoded from pages, or taken from picked, packed or whole columns in the cache.
#[test]
fn picked_and_packed_columns_of_a_large_chunk_have_the_same_values() {
    let small = Random(80).batch(60);
    let traces = 60 * 80_000 / small.view().span_count();
    let columns = naive::columns(&naive::keys(std::slice::from_ref(&small)));
    let batch = Random(80).batch(traces as _);
    let block = written(Format::VParquet5, &[batch], u64::MAX);
    let rows = 3..block.open.row_groups()[0].rows;
    let mut plain = super::walk::open(&block, 0, rows.clone());
    block_on(plain.load(&columns, None)).unwrap();
    block_on(plain.load_trace_ids()).unwrap();
    assert!(plain.shape().spans() > 65_536);
    let first = first_rows(&block.open, 0, &rows, 16_384);
    assert_eq!(first.start, rows.start);
    assert!((12_000..21_000).contains(&spans_in(&block.open, 0, &first)));

    let count = plain.shape().traces();
    let set = |traces: &[u32]| Bitmap::from_fn(count, |trace| traces.contains(&trace));
    let check = |chunk: &mut GroupChunk<'_>, traces: &[u32]| {
        block_on(chunk.load_picked(&columns, &set(traces))).unwrap();
        let keys = naive::keys(std::slice::from_ref(&small));
        let [expected, found] = [naive::of_chunk(&plain, &keys, traces), {
            block_on(chunk.load_trace_ids()).unwrap();
            naive::of_chunk(chunk, &keys, traces)
        }];
        naive::assert_same("picked", &expected, &found);
    };
    let spread: Vec<u32> = (0..count)
        .step_by(count as usize / 40)
        .chain([count - 1])
        .collect();
    let kept = Kept::default();
    let mut chunk = open(&block, rows.clone(), &kept);
    check(&mut chunk, &spread[..3]);
    check(&mut chunk, &spread[20..]);
    assert!(
        !kept
            .0
            .borrow()
            .keys()
            .any(|name| matches!(name, PartName::Cells(_)))
    );
    let reads = block.file.requests.get();
    check(&mut open(&block, rows.clone(), &kept), &spread[20..]);
    assert_eq!(block.file.requests.get(), reads);

    block_on(chunk.load(&columns, None)).unwrap();
    check(&mut open(&block, rows.clone(), &kept), &spread[..30]);
    let mut unpacked = open(&block, rows.clone(), &kept);
    block_on(unpacked.load(&columns, None)).unwrap();
    for column in &columns {
        let [expected, found] = [plain.cells(column), unpacked.cells(column)].map(Option::unwrap);
        assert_eq!((&expected.at, &expected.hidden), (&found.at, &found.hidden));
        let mut owners = (0..expected.len())
            .step_by(7)
            .map(|cell| expected.owner(cell));
        let text = |cells, owner| format!("{:?}", at(cells, owner));
        assert!(
            owners.all(|owner| text(expected, owner) == text(found, owner)),
            "{column:?}"
        );
    }
    let name = PartName::Cells(Column::Intrinsic(vivace_traceql::Intrinsic::Kind));
    let bytes = kept.0.borrow()[&name].memory_bytes();
    assert!(bytes < plain.shape().spans() as usize * 5, "{bytes}");
}

#[test]
fn a_column_of_numbers_leaves_the_dictionary_of_other_attributes_alone() {
    let mut with_numbers = 0;
    for block in recorded() {
        let rows = 0..block.open.row_groups()[0].rows;
        for column in naive::columns(&naive::keys(&block.traces())) {
            let mut chunk = super::walk::open(&block, 0, rows.clone());
            block_on(chunk.load(std::slice::from_ref(&column), None)).unwrap();
            let cells = chunk.cells(&column).unwrap();
            if matches!(column, Column::Attribute(..))
                && matches!(cells.kinds, Kinds::All(CellKind::Int | CellKind::Float))
            {
                assert!(cells.strings.is_empty(), "{} {column:?}", block.name);
                with_numbers += 1;
            }
        }
    }
    assert!(with_numbers > 2, "{with_numbers}");
}
