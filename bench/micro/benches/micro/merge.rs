//! Merging blocks, with its peak of memory and the longest time for which it does not yield.

use std::cell::{Cell, LazyCell};
use std::io;
use std::ops::Range;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use criterion::{Criterion, SamplingMode, Throughput};
use uuid::Uuid;
use vivace_block::Format;
use vivace_block_reader::{OpenBlock, Ranges};
use vivace_block_writer::compactor::{Input, merge};
use vivace_block_writer::{Built, Options, Sink};
use vivace_model::{SpanBatch, SpanBatchBuilder};
use vivace_pause::{Pause, Yield, block_on, never};

use crate::{load, written};

/// Counts what is written.
#[derive(Default)]
struct Counted(u64);

#[async_trait(?Send)]
impl Sink for Counted {
    async fn append(&mut self, bytes: Bytes) -> io::Result<()> {
        self.0 += bytes.len() as u64;
        Ok(())
    }
}

/// A block's data in memory. Reads copy it, as those of a file do.
struct BlockData(Bytes);

#[async_trait(?Send)]
impl Ranges for BlockData {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        Ok(Bytes::copy_from_slice(
            &self.0[range.start as usize..range.end as usize],
        ))
    }
}

struct InputBlock {
    built: Built,
    opened: OpenBlock,
    data: BlockData,
}

fn options() -> Options {
    Options::new(Format::VParquet5, "tenant", Uuid::nil())
}

/// Every other span, from the first or the second one on.
fn half(batch: &SpanBatch, from: usize) -> SpanBatch {
    let view = batch.view();
    let rows = (from..view.span_count()).step_by(2);
    let mut builder = SpanBatchBuilder::new();
    let rows = rows.map(|row| row..row + 1);
    builder.append_row_ranges(&view, rows).unwrap();
    builder.finish().unwrap()
}

/// Blocks with `spans` spans in all. `shared_percent` of them are of traces that have half of their spans in the next block.
fn input_blocks(count: u64, spans: u64, trace_spans: u64, shared_percent: u64) -> Vec<InputBlock> {
    let shared = spans * shared_percent / 100;
    let common = |number: u64| load::traces(1000 + number, shared / (count - 1), trace_spans);
    let block = |number: u64| {
        let mut batches = Vec::new();
        if spans > shared {
            batches.push(load::traces(number, (spans - shared) / count, trace_spans));
        }
        if shared > 0 && number > 0 {
            batches.push(half(&common(number), 0));
        }
        if shared > 0 && number + 1 < count {
            batches.push(half(&common(number + 1), 1));
        }
        let (built, file) = written::write(&batches, &options());
        let data = BlockData(file);
        let opened = block_on(OpenBlock::open(&built.meta, &data)).unwrap();
        InputBlock {
            built,
            opened,
            data,
        }
    };
    (0..count).map(block).collect()
}

/// Returns the size of the merged block.
fn merge_all(blocks: &[InputBlock], pause: Pause) -> u64 {
    let inputs = Vec::from_iter(blocks.iter().map(|block| Input {
        meta: &block.built.meta,
        block: &block.opened,
        ranges: &block.data,
    }));
    let mut sink = Counted::default();
    let merged = block_on(merge(&inputs, &options(), &[], &mut sink, pause));
    let spans: u64 = blocks.iter().map(|block| block.built.spans).sum();
    assert_eq!(merged.unwrap().built.unwrap().spans, spans);
    sink.0
}

thread_local! {
    static LAST_PAUSE: Cell<Instant> = Cell::new(Instant::now());
    static LONGEST_GAP: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

fn timed_pause() -> Yield {
    let gap = LAST_PAUSE.replace(Instant::now()).elapsed();
    LONGEST_GAP.set(LONGEST_GAP.get().max(gap));
    never()
}

fn print_peaks(blocks: &[InputBlock]) {
    LAST_PAUSE.set(Instant::now());
    let (bytes, heap) = vivace_allocations::measure(|| merge_all(blocks, timed_pause));
    println!(
        "\n{} kB written, {} MiB of heap at the peak, at most {:.1?} between two pauses",
        bytes / 1000,
        heap.peak_bytes >> 20,
        LONGEST_GAP.take(),
    );
}

pub fn merge_blocks(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("merge");
    group.sampling_mode(SamplingMode::Flat);
    for (count, spans, trace_spans, shared) in [
        (4, 400_000, 12, 0),
        (4, 400_000, 12, 30),
        (4, 400_000, 12, 100),
        (1, 1_000_000, 1_000_000, 0),
        (2, 1_000_000, 1_000_000, 100),
    ] {
        let input = LazyCell::new(|| {
            let blocks = input_blocks(count, spans, trace_spans, shared);
            print_peaks(&blocks);
            blocks
        });
        group.throughput(Throughput::Elements(spans));
        group.bench_function(
            format!("blocks={count}/trace={trace_spans}/shared={shared}"),
            |bencher| {
                let blocks = &*input;
                bencher.iter(|| merge_all(blocks, never));
            },
        );
    }
}
