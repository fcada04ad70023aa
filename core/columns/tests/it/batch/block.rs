//! What the block writer writes of a batch, read back as columns.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use uuid::Uuid;
use vivace_block::Format;
use vivace_block::schema::Column as Leaf;
use vivace_block_reader::{Budget, ByteArrays, Dictionary, Fetched, OpenBlock, Part, Values};
use vivace_block_writer::{Options, write_block};
use vivace_columns::{BatchChunk, Chunk, Column, ServiceStats};
use vivace_model::SpanBatch;
use vivace_pause::{block_on, never};
use vivace_traceql::Intrinsic;

use super::common::{Val, load};

/// A block in memory.
struct Block {
    file: Bytes,
    open: OpenBlock,
}

impl Block {
    fn write(batch: &SpanBatch) -> Self {
        let mut file = BytesMut::new();
        let options = Options::new(Format::VParquet5, "tenant", Uuid::from_u128(7));
        let batches = std::slice::from_ref(batch);
        let built = block_on(write_block(batches, &options, &mut file, never)).unwrap();
        let file = file.freeze();
        let open = block_on(OpenBlock::open(&built.meta, &file)).unwrap();
        assert_eq!(open.row_groups().len(), 1);
        Self { file, open }
    }

    /// By row, all values of a leaf that every span (every service of the statistics, every trace) has.
    fn leaf<T>(&self, leaf: Leaf, of: impl Fn(&Values, usize) -> T) -> Vec<Vec<T>> {
        let is_it = |other: &vivace_block_reader::Leaf| other.part == Part::Column(leaf);
        let position = self.open.leaves().iter().position(is_it).unwrap();
        let group = &self.open.row_groups()[0];
        let mut fetched = Fetched::default();
        let all = 0..group.rows;
        let (leaves, ranges) = ([position], &self.file);
        let fetch = self
            .open
            .fetch(group, &leaves, all.clone(), ranges, &mut fetched);
        block_on(fetch).unwrap();
        let reader = self.open.column(group, position, &fetched).unwrap();
        let page = reader.read(all, &mut Budget::of_trace()).unwrap();
        let values = match page.values {
            Values::Codes(codes) => resolve(&codes, &reader.dictionary().unwrap().unwrap()),
            values => values,
        };
        assert_eq!(page.slots, values.len());
        let mut rows: Vec<Vec<T>> = Vec::new();
        for slot in 0..page.slots {
            if page.rep_levels.get(slot).is_none_or(|level| *level == 0) {
                rows.push(Vec::new());
            }
            rows.last_mut().unwrap().push(of(&values, slot));
        }
        rows
    }

    fn ints(&self, leaf: Leaf) -> Vec<Vec<i64>> {
        self.leaf(leaf, |values, at| values.int(at).unwrap())
    }

    fn texts(&self, leaf: Leaf) -> Vec<Vec<Vec<u8>>> {
        self.leaf(leaf, |values, at| match values {
            Values::Bytes(bytes) => bytes.get(at).unwrap().to_vec(),
            other => panic!("{other:?}"),
        })
    }
}

fn resolve(codes: &[u32], dictionary: &Dictionary) -> Values {
    match dictionary {
        Dictionary::Bytes(bytes) => {
            let texts = codes.iter().map(|code| bytes.get(*code).unwrap());
            Values::Bytes(texts.collect::<ByteArrays>())
        }
        Dictionary::Numbers(values) => {
            let numbers = codes.iter().map(|code| values.int(*code as usize).unwrap());
            Values::I64(numbers.collect())
        }
    }
}

/// Compares what chunk and block must have in common.
pub fn check(batch: &SpanBatch) {
    let block = Block::write(batch);
    let mut chunk = BatchChunk::new(batch, never);
    check_traces(&mut chunk, &block);
    check_stats(&mut chunk, &block);
    check_trees(&mut chunk, &block, batch);
}

fn check_traces(chunk: &mut BatchChunk, block: &Block) {
    let text = |bytes: Vec<u8>| Some(Val::Text(String::from_utf8(bytes).unwrap()));
    for (leaf, intrinsic) in [
        (Leaf::TraceIdText, Intrinsic::TraceId),
        (Leaf::RootSpanName, Intrinsic::TraceRootName),
        (Leaf::RootServiceName, Intrinsic::TraceRootService),
    ] {
        let expected: Vec<_> = block.texts(leaf).into_iter().flatten().map(text).collect();
        assert_eq!(load(chunk, &Column::Intrinsic(intrinsic)), expected);
    }
    let duration = Column::Intrinsic(Intrinsic::TraceDuration);
    for (leaf, column, of) in [
        (
            Leaf::TraceStartUnixNano,
            Column::TraceStart,
            Val::Int as fn(i64) -> Val,
        ),
        (Leaf::TraceEndUnixNano, Column::TraceEnd, Val::Int),
        (Leaf::TraceDurationNano, duration, Val::Duration),
    ] {
        let numbers = block.ints(leaf).into_iter().flatten();
        let expected: Vec<_> = numbers.map(|number| Some(of(number))).collect();
        assert_eq!(load(chunk, &column), expected, "{column:?}");
    }
}

fn check_stats(chunk: &mut BatchChunk, block: &Block) {
    let names = block.texts(Leaf::StatsServiceName);
    let spans = block.ints(Leaf::StatsSpanCount);
    let errors = block.ints(Leaf::StatsErrorCount);
    for (trace, names) in names.into_iter().enumerate() {
        let counts = spans[trace].iter().zip(&errors[trace]);
        let one = |(name, (spans, errors)): (Vec<u8>, (&i64, &i64))| ServiceStats {
            service: String::from_utf8(name).unwrap().into(),
            spans: *spans as u32,
            errors: *errors as u32,
        };
        let expected: Vec<_> = names.into_iter().zip(counts).map(one).collect();
        assert_eq!(
            block_on(chunk.service_stats(trace as u32)).unwrap(),
            expected
        );
    }
}

/// Spans are found by id, kind and times: a block has them in another order. Several without times may share these.
fn check_trees(chunk: &mut BatchChunk, block: &Block, batch: &SpanBatch) {
    let view = batch.view();
    let (ids, kinds) = (block.texts(Leaf::SpanId), block.ints(Leaf::Kind));
    let [starts, durations] =
        [Leaf::SpanStartUnixNano, Leaf::SpanDurationNano].map(|leaf| block.ints(leaf));
    for (leaf, intrinsic) in [
        (Leaf::NestedSetLeft, Intrinsic::NestedSetLeft),
        (Leaf::NestedSetRight, Intrinsic::NestedSetRight),
        (Leaf::ParentId, Intrinsic::NestedSetParent),
        (Leaf::ChildCount, Intrinsic::ChildCount),
    ] {
        let numbers = block.ints(leaf);
        let found = load(chunk, &Column::Intrinsic(intrinsic));
        for (trace, (_, rows)) in view.trace_runs().enumerate() {
            let mut of_span: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for (at, id) in ids[trace].iter().enumerate() {
                let fields = [&kinds, &starts, &durations].map(|all| all[trace][at]);
                let number = Some(Val::Int(numbers[trace][at]));
                of_span
                    .entry((id.clone(), fields))
                    .or_default()
                    .push(number);
            }
            let mut met = std::collections::BTreeSet::new();
            for row in rows {
                let span = view.span(row);
                let (start, duration) = (span.start_unix_nano(), span.duration_nano());
                let fields = [
                    span.kind().into(),
                    start.cast_signed(),
                    duration.cast_signed(),
                ];
                let key = (span.span_id().0.to_vec(), fields);
                assert!(
                    of_span[&key].contains(&found[row]),
                    "{intrinsic:?} of row {row}"
                );
                met.insert(key);
            }
            assert_eq!(met.len(), of_span.len());
        }
    }
}
