//! Many inputs at once, which share the memory for stretches and for what is fetched.

use std::collections::HashSet;
use std::io;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use vivace_block::Format;
use vivace_block::schema::Column;
use vivace_block_reader::{OpenBlock, Part, Ranges};
use vivace_block_writer::Options;
use vivace_block_writer::limits::{ROW_GROUP_SPANS, SHORT_LIVED_ROW_GROUP_SPANS};
use vivace_model::{SpanBatch, SpanBatchBuilder};
use vivace_pause::{block_on, never};

use crate::common::{batch, options, write};
use crate::compactor::common::{Block, leaves, merge_with, merged, written_block};
use crate::compactor::support::random::Random;
use crate::compactor::support::{Memory, load};
use crate::pages::plain_span;
use crate::support::{Any, Span};

/// Every `step`th span from one on.
fn some(batch: &SpanBatch, from: usize, step: usize) -> SpanBatch {
    let view = batch.view();
    let rows = (from..view.span_count()).step_by(step);
    let mut builder = SpanBatchBuilder::new();
    let rows = rows.map(|row| row..row + 1);
    builder.append_row_ranges(&view, rows).unwrap();
    builder.finish().unwrap()
}

#[test]
fn thirty_two_blocks_that_share_their_traces_become_the_block_of_all_spans() {
    let all = load::batch(3, 6_000);
    let written = |batch| written_block(&[batch], Format::VParquet5, u64::MAX);
    let inputs: Vec<_> = (0..32).map(|from| written(some(&all, from, 32))).collect();
    let (block, duplicates) = merged(&inputs, &HashSet::new()).unwrap();
    assert_eq!(duplicates, 0);
    assert!(leaves(&block) == leaves(&written(all)));
}

/// A store whose requests cost nothing: no byte between two pages is read.
struct Exact<'m>(&'m Memory);

#[async_trait(?Send)]
impl Ranges for Exact<'_> {
    fn request_bytes(&self) -> u64 {
        0
    }

    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        self.0.read(range).await
    }
}

#[test]
fn a_block_with_a_small_share_is_fetched_page_by_page() {
    let batches = [load::batch(4, 40_000), Random(3).batch(300)];
    let (meta, data) = written_block(&batches, Format::VParquet5, u64::MAX);
    let file = Memory::new(data);
    let block = block_on(OpenBlock::open(&meta, &file)).unwrap();
    let exact = Exact(&file);
    // The values of each leaf, and the most that was fetched at once.
    let read = |share: u64| {
        let mut rows = block.stretches(&exact).sharing(1, share);
        let (mut values, mut most) = (vec![Vec::new(); block.leaves().len()], 0);
        loop {
            let before = file.bytes_read.get();
            block_on(rows.look_ahead(rows.window())).unwrap();
            most = most.max(file.bytes_read.get() - before);
            let count = rows.ids().len() as u32;
            if count == 0 {
                return (values, most);
            }
            let mut stretch = rows.stretch(count);
            for (leaf, values) in values.iter_mut().enumerate() {
                if let Some(column) = block_on(stretch.column(leaf, never)).unwrap() {
                    let value = |at| (column.text(at).to_vec(), column.values.int(at));
                    values.extend((0..column.values.len()).map(value));
                }
            }
            rows.pass(count);
        }
    };
    let ((whole, at_once), (paged, most)) = (read(1), read(100));
    assert!(whole == paged);
    assert!(most < at_once, "{most} of {at_once} bytes");
}

#[test]
fn short_lived_blocks_have_two_row_groups_if_their_texts_are_many_and_merge_like_others() {
    let texts = |seed: u64| {
        let span = |number: u64| Span {
            attributes: vec![("text".into(), Any::String(format!("{number:02000}")))],
            ..plain_span(number)
        };
        let spans: Vec<_> = (0..1200).map(|number| span(2 * number + seed)).collect();
        batch(&spans)
    };
    let batches = [texts(0), texts(1), load::batch(5, 9_000)];
    let written = |is_short_lived| {
        let options = Options {
            is_short_lived,
            ..options(Format::VParquet5)
        };
        let block = |batch| write(std::slice::from_ref(batch), &options);
        (batches.each_ref().map(block)).map(|(built, data)| (built.meta, data))
    };
    let (usual, short_lived) = (written(false), written(true));
    // The rows of each row group, and the pages of its span ids.
    let layout = |(meta, data): &Block| -> Vec<(u32, usize)> {
        let block = block_on(OpenBlock::open(meta, data)).unwrap();
        let leaf = block.find(Part::Column(Column::SpanId)).unwrap();
        let groups = block.row_groups().iter();
        (groups.map(|group| (group.rows, group.pages(&group.chunks[leaf]).len()))).collect()
    };
    assert_eq!(layout(&usual[0]), [(1200, 1)]);
    assert_eq!(layout(&short_lived[0]), [(600, 1), (600, 1)]);
    assert_eq!(layout(&usual[2]), [(750, 1)]);
    assert_eq!(layout(&short_lived[2]), [(750, 2)]);
    let merge = |blocks: &[Block]| merged(blocks, &HashSet::new()).unwrap().0;
    assert!(leaves(&merge(&usual)) == leaves(&merge(&short_lived)));
}

#[test]
fn row_groups_end_near_their_number_of_spans() {
    let spans = ROW_GROUP_SPANS * 3 / 2;
    let written =
        |seed| written_block(&[load::batch(seed, spans / 3)], Format::VParquet5, u64::MAX);
    let inputs = [1, 2, 3].map(written);
    let ((meta, data), _) = merged(&inputs, &HashSet::new()).unwrap();
    let block = block_on(OpenBlock::open(&meta, &Memory::new(data))).unwrap();
    let [first, _] = block.row_groups() else {
        panic!("two row groups");
    };
    let of_first = spans * u64::from(first.rows) / meta.total_objects;
    assert!(
        of_first.abs_diff(ROW_GROUP_SPANS) < ROW_GROUP_SPANS / 4,
        "{of_first}"
    );

    // The scheduler's estimate lets a job have more short-lived blocks.
    let short_lived = merge_with(&inputs, &HashSet::new(), &|options| {
        options.is_short_lived = true
    });
    let ((short_lived, _), _) = short_lived.unwrap().unwrap();
    let of_each = spans / u64::from(short_lived.total_records);
    assert!(of_each < SHORT_LIVED_ROW_GROUP_SPANS * 3 / 2, "{of_each}");
    assert!(4 * short_lived.row_group_bytes() < meta.row_group_bytes());
    assert_eq!(short_lived.total_objects, meta.total_objects);
}
