//! What merging takes.
//!
//! `cargo bench -p vivace-block-writer --bench merge -- [blocks=4] [spans=400000] [shared=0] [rounds=3]` prints CPU a span, and at the end the longest times
//! between two pauses. Of 100 traces `shared` are in two blocks, with half of their spans in each.
//!
//! `cargo bench -p vivace-block-writer --bench merge -- peak [blocks=4] [spans=400000] [shared=0] [trace=12]` prints the peak of memory of a process that
//! does nothing else. Traces have `trace` spans.

#[path = "../../block_reader/tests/it/support/mod.rs"]
mod support;

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Instant;

use async_trait::async_trait;
use bytes::Bytes;
use support::{Memory, load, written};
use uuid::Uuid;
use vivace_block::{BlockMeta, Format};
use vivace_block_reader::{OpenBlock, Ranges};
use vivace_block_writer::compactor::{Input, Merged, merge};
use vivace_block_writer::{Built, Options, Sink};
use vivace_model::{SpanBatch, SpanBatchBuilder};
use vivace_pause::block_on;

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

/// A file that is read as it is needed.
struct OnDisk(File);

#[async_trait(?Send)]
impl Ranges for OnDisk {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        self.0.read_exact_at(&mut bytes, range.start)?;
        Ok(bytes.into())
    }
}

/// Nanoseconds that this process ran; other load of the machine does not count.
fn cpu_nanos() -> u64 {
    let text = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    let ran = text.split(' ').next().and_then(|ran| ran.parse().ok());
    ran.unwrap_or(0)
}

fn argument(name: &str, default: u64) -> u64 {
    let prefix = format!("{name}=");
    let given = std::env::args().find_map(|one| one.strip_prefix(&prefix)?.parse().ok());
    given.unwrap_or(default)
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

/// One block after the other. Each shares traces with the one before it and the one behind it.
fn blocks() -> impl Iterator<Item = (Built, Bytes)> {
    let (blocks, trace) = (argument("blocks", 4), argument("trace", 12));
    let spans = argument("spans", 400_000) / blocks;
    let shared = spans * argument("shared", 0) / 100;
    let common = move |number: u64| load::traces(1000 + number, shared, trace);
    (0..blocks).map(move |number| {
        let mut batches = Vec::new();
        if spans > shared {
            batches.push(load::traces(number, spans - shared, trace));
        }
        if shared > 0 && number > 0 {
            batches.push(half(&common(number), 0));
        }
        if shared > 0 && number + 1 < blocks {
            batches.push(half(&common(number + 1), 1));
        }
        written::write(&batches, &options())
    })
}

/// Times between pauses. The same work is done in each round, and other load disturbs it elsewhere: the shortest time counts.
#[derive(Default)]
struct Gaps {
    micros: RefCell<Vec<u128>>,
    next: Cell<usize>,
    last: Cell<Option<Instant>>,
}

thread_local! {
    static GAPS: Gaps = Gaps::default();
}

impl Gaps {
    fn pause(&self) {
        let mut micros = self.micros.borrow_mut();
        let gap = self.last.get().map_or(0, |last| last.elapsed().as_micros());
        match micros.get_mut(self.next.get()) {
            Some(known) => *known = gap.min(*known),
            None => micros.push(gap),
        }
        self.next.set(self.next.get() + 1);
        self.last.set(Some(Instant::now()));
    }

    fn end_round(&self) {
        self.next.set(0);
        self.last.set(None);
    }
}

fn merged(blocks: &[(&BlockMeta, &OpenBlock, &dyn Ranges)], sink: &mut Counted) -> Merged {
    let inputs = blocks.iter().map(|(meta, block, ranges)| Input {
        meta,
        block,
        ranges: *ranges,
    });
    let inputs: Vec<_> = inputs.collect();
    let (options, without) = (options(), HashSet::new());
    let pause = || {
        GAPS.with(Gaps::pause);
        vivace_pause::never()
    };
    block_on(merge(&inputs, &options, &without, sink, pause)).unwrap()
}

fn cpu() {
    let made: Vec<_> = blocks().collect();
    let files = made.iter().map(|(_, data)| Memory::new(data.clone()));
    let files: Vec<_> = files.collect();
    let opened = made.iter().zip(&files);
    let opened =
        opened.map(|((built, _), file)| block_on(OpenBlock::open(&built.meta, file)).unwrap());
    let opened: Vec<_> = opened.collect();
    let inputs = made.iter().zip(&opened).zip(&files);
    let inputs: Vec<_> = inputs
        .map(|(((built, _), block), file)| (&built.meta, block, file as &dyn Ranges))
        .collect();
    let total: u64 = made.iter().map(|(built, _)| built.spans).sum();
    let bytes: u64 = made.iter().map(|(built, _)| built.meta.size).sum();
    for _ in 0..argument("rounds", 3) {
        let mut sink = Counted::default();
        let began = cpu_nanos();
        let merged = merged(&inputs, &mut sink);
        GAPS.with(Gaps::end_round);
        let all = cpu_nanos() - began;
        assert_eq!(merged.built.unwrap().spans, total);
        println!(
            "{total} spans, {} kB in, {} kB out: {} ns of CPU a span; {} MB/s",
            bytes / 1000,
            sink.0 / 1000,
            all / total,
            bytes * 1000 / all.max(1),
        );
    }
    let mut micros = GAPS.with(|gaps| gaps.micros.take());
    micros.sort_unstable_by(|a, b| b.cmp(a));
    let all: u128 = micros.iter().sum();
    let share = |limit| {
        let long = micros.iter().filter(|gap| **gap > limit);
        100 * long.sum::<u128>() / all.max(1)
    };
    println!(
        "{} pauses; gaps above 250, 500 and 1000 us take {}, {} and {} % of the time, the longest have {:?} us",
        micros.len(),
        share(250),
        share(500),
        share(1000),
        &micros[..micros.len().min(12)],
    );
}

/// Writes the blocks, and has another process merge them.
fn peak() {
    let folder = tempfile::tempdir().unwrap();
    for (number, (built, data)) in blocks().enumerate() {
        let path = folder.path().join(number.to_string());
        std::fs::write(&path, data).unwrap();
        std::fs::write(path.with_extension("json"), built.meta.to_json()).unwrap();
    }
    let mut other = std::process::Command::new(std::env::current_exe().unwrap());
    let ended = other.arg("merge").arg(folder.path()).status().unwrap();
    assert!(ended.success());
}

/// Merges the blocks of a folder.
fn merge_files(folder: &Path) {
    let mut files = Vec::new();
    while let Ok(file) = File::open(folder.join(files.len().to_string())) {
        let meta = folder.join(format!("{}.json", files.len()));
        let meta = BlockMeta::from_json(&std::fs::read(meta).unwrap()).unwrap();
        files.push((meta, OnDisk(file)));
    }
    let opened = files.iter();
    let opened = opened.map(|(meta, file)| block_on(OpenBlock::open(meta, file)).unwrap());
    let opened: Vec<_> = opened.collect();
    let inputs = files.iter().zip(&opened);
    let inputs: Vec<_> = inputs
        .map(|((meta, file), block)| (meta, block, file as &dyn Ranges))
        .collect();
    let mut sink = Counted::default();
    let built = merged(&inputs, &mut sink).built.unwrap();
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find(|line| line.starts_with("VmHWM"));
    println!(
        "{} blocks, {} traces, {} spans, {} kB out, {} ns of CPU a span; {}",
        inputs.len(),
        built.meta.total_objects,
        built.spans,
        sink.0 / 1000,
        cpu_nanos() / built.spans,
        peak.unwrap_or_default(),
    );
}

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    match &arguments[1..] {
        [merge, folder] if merge == "merge" => merge_files(Path::new(folder)),
        arguments if arguments.iter().any(|one| one == "peak") => peak(),
        _ => cpu(),
    }
}
