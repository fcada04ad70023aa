//! Parquet. An input is a part of a small block, which its first byte chooses: a mutation of a whole file would nearly always
//! move the offsets of all that follows.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::sync::LazyLock;

use async_trait::async_trait;
use bytes::Bytes;
use parquet::basic::Encoding;
use parquet::file::properties::{WriterProperties, WriterVersion};
use uuid::Uuid;
use vivace_block::schema::Physical;
use vivace_block::{BlockMeta, Format};
use vivace_block_reader::{KeptPage, KeptPages, OpenBlock, Ranges, ReadError};
use vivace_block_writer::Options;
use vivace_model::{SpanBatch, TraceId};
use vivace_pause::{block_on, never};

use crate::random::Random;
use crate::{Corpus, rewrite, written};

struct Sample {
    meta: BlockMeta,
    data: Bytes,
    block: OpenBlock,
    /// Of a trace in the middle.
    id: TraceId,
}

impl Sample {
    fn new(meta: BlockMeta, data: Bytes, id: TraceId) -> Self {
        let block = block_on(OpenBlock::open(&meta, &data)).expect("a valid block");
        Self {
            meta,
            data,
            block,
            id,
        }
    }

    /// Without the compression and the checksums that would keep mutations from the decoders. None: with dictionaries.
    fn rewritten(&self, version: WriterVersion, encodings: Option<[Encoding; 4]>) -> Self {
        let mut properties = WriterProperties::builder()
            .set_writer_version(version)
            .set_dictionary_enabled(encodings.is_none())
            .set_offset_index_disabled(version == WriterVersion::PARQUET_1_0)
            .set_write_batch_size(2)
            .set_data_page_row_count_limit(2);
        if let Some([bytes, integers, doubles, booleans]) = encodings {
            for leaf in self.block.leaves() {
                let path: Vec<String> = leaf.path.split('.').map(str::to_owned).collect();
                let encoding = match leaf.physical {
                    Physical::ByteArray => bytes,
                    Physical::Int32 | Physical::Int64 => integers,
                    Physical::Double => doubles,
                    Physical::Boolean => booleans,
                };
                properties = properties.set_column_encoding(path.into(), encoding);
            }
        }
        let columns = rewrite::columns(&self.block, &self.data);
        let (meta, data) = rewrite::write(&self.meta, &self.data, &columns, properties.build(), 1);
        Self::new(meta, data, self.id)
    }

    /// Where the page indexes begin, and the footer.
    fn tail(&self) -> (usize, usize) {
        let indexes = self.block.row_groups()[0].range().end as usize;
        (
            indexes,
            self.data.len() - 8 - self.meta.footer_size as usize,
        )
    }
}

/// The same in every run, so that inputs can be replayed.
static SAMPLES: LazyLock<Vec<Sample>> = LazyLock::new(|| {
    use Encoding::*;
    use WriterVersion::*;
    let spans = [Random(1).batch(4)];
    let [four, five] = [Format::VParquet4, Format::VParquet5].map(|format| {
        let (built, data) = written::write(&spans, &Options::new(format, "tenant", Uuid::nil()));
        Sample::new(built.meta, data, spans[0].view().trace_run(2).0)
    });
    let delta = [DELTA_BYTE_ARRAY, DELTA_BINARY_PACKED, PLAIN, RLE];
    let split = [
        DELTA_LENGTH_BYTE_ARRAY,
        BYTE_STREAM_SPLIT,
        BYTE_STREAM_SPLIT,
        PLAIN,
    ];
    vec![
        four.rewritten(PARQUET_1_0, None),
        four.rewritten(PARQUET_2_0, Some(delta)),
        five.rewritten(PARQUET_1_0, Some([PLAIN; 4])),
        five.rewritten(PARQUET_2_0, None),
        five.rewritten(PARQUET_2_0, Some(split)),
        four,
        five,
    ]
});

fn sample(choice: u8) -> &'static Sample {
    &SAMPLES[usize::from(choice) % SAMPLES.len()]
}

/// A file whose decompressed pages are kept, as by a querier.
struct Cached(Bytes, RefCell<HashMap<u64, KeptPage>>);

impl KeptPages for Cached {
    fn get(&self, offset: u64) -> Option<KeptPage> {
        self.1.borrow().get(&offset).cloned()
    }

    fn put(&self, offset: u64, page: KeptPage) {
        self.1.borrow_mut().insert(offset, page);
    }

    fn most_bytes(&self) -> usize {
        1 << 20
    }
}

#[async_trait(?Send)]
impl Ranges for Cached {
    async fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        self.0.read(range).await
    }

    fn kept_pages(&self) -> Option<&dyn KeptPages> {
        Some(self)
    }
}

fn check_trace(batch: &SpanBatch) {
    SpanBatch::verify(batch.as_bytes().clone()).expect("a valid batch");
    assert!(batch.view().trace_count() <= 1);
}

fn check_error(outcome: Result<(), ReadError>) {
    if let Err(error) = outcome {
        assert!(matches!(error, ReadError::Corrupt { .. }), "{error}");
    }
}

async fn find(block: &OpenBlock, id: TraceId, file: &dyn Ranges) -> Result<(), ReadError> {
    if let Some(found) = block.find_trace(id, file, never).await? {
        check_trace(&found.batch);
        assert_eq!(found.batch.view().trace_run(0).0, id);
    }
    Ok(())
}

/// Reads in one of the three ways that have their own decoders.
async fn read(block: &OpenBlock, id: TraceId, file: Bytes, way: u8) -> Result<(), ReadError> {
    match way % 3 {
        0 => find(block, id, &file).await,
        1 => {
            let file = Cached(file, RefCell::default());
            find(block, id, &file).await?;
            find(block, id, &file).await
        }
        _ => {
            let mut traces = block.traces(&file);
            while let Some(batch) = traces.next(never).await? {
                check_trace(&batch);
            }
            Ok(())
        }
    }
}

/// The block, the way to read it, its page indexes and its footer.
pub fn footer(input: &[u8]) {
    let [choice, way, tail @ ..] = input else {
        return;
    };
    let sample = sample(*choice);
    let (indexes, footer) = sample.tail();
    let footer_size = tail.len().saturating_sub(footer - indexes) as u32;
    let pages = &sample.data[..indexes];
    let file = Bytes::from([pages, tail, &footer_size.to_le_bytes(), b"PAR1"].concat());
    let meta = BlockMeta {
        size: file.len() as u64,
        footer_size,
        ..sample.meta.clone()
    };
    check_error(block_on(async {
        let block = OpenBlock::open(&meta, &file).await?;
        assert!(block.memory_bytes() < 64 << 20);
        read(&block, sample.id, file, *way).await
    }));
}

/// The block, the way to read it, a column, and the bytes that overwrite the start of its chunk.
pub fn pages(input: &[u8]) {
    let [choice, way, leaf, bytes @ ..] = input else {
        return;
    };
    let sample = sample(*choice);
    let chunks = &sample.block.row_groups()[0].chunks;
    let chunk = &chunks[usize::from(*leaf) % chunks.len()];
    let mut file = sample.data.to_vec();
    let len = bytes.len().min(chunk.bytes as usize);
    file[chunk.start as usize..][..len].copy_from_slice(&bytes[..len]);
    check_error(block_on(read(&sample.block, sample.id, file.into(), *way)));
}

fn samples_and_ways() -> impl Iterator<Item = (&'static Sample, [u8; 2])> {
    let samples = SAMPLES.iter().zip(0..);
    samples.flat_map(|(sample, choice)| (0..3).map(move |way| (sample, [choice, way])))
}

pub fn footer_corpus(_: u64) -> Corpus {
    let inputs = samples_and_ways().map(|(sample, start)| {
        let tail = &sample.data[sample.tail().0..sample.data.len() - 8];
        [&start, tail].concat()
    });
    inputs.collect()
}

/// A quarter of the chunks.
pub fn pages_corpus(random: u64) -> Corpus {
    let (mut random, mut corpus) = (Random(random), Corpus::new());
    for (sample, start) in samples_and_ways() {
        for (chunk, leaf) in sample.block.row_groups()[0].chunks.iter().zip(0..=u8::MAX) {
            if random.one_in(4) {
                let bytes = &sample.data[chunk.start as usize..][..chunk.bytes as usize];
                corpus.push([&start[..], &[leaf], bytes].concat());
            }
        }
    }
    corpus
}
