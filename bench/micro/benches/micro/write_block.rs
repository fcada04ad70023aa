//! Writing a block, and how large it gets.

use std::cell::LazyCell;

use bytes::Bytes;
use criterion::{Criterion, SamplingMode, Throughput};
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use uuid::Uuid;
use vivace_bench::data::varied::{CHUNK_SPANS, Window, chunk};
use vivace_bench::data::{Generator, Shape};
use vivace_block::Format;
use vivace_block_writer::Options;
use vivace_model::SpanBatch;
use vivace_protocol::otlp::{ScanOptions, Scanner};
use vivace_testkit::Result;

use crate::written;

const SPANS: usize = 250_000;
const VARIED_SPANS: usize = 200_000;
const NOW: u64 = 1_795_335_883_175_355_314;
/// What varied spans are spread over: half an hour.
const VARIED_NANOS: u64 = 1_800_000_000_000;
const SEED: u64 = 7;
const CONFORMANCE_SPANS: usize = 11_990;

/// Makes the spans of a block, with each request cut into a batch for each of so many partitions.
type Dataset = fn(u32) -> Result<Vec<SpanBatch>>;

fn scan(request: &[u8], partitions: u32) -> Result<Vec<SpanBatch>> {
    let options = ScanOptions {
        max_attribute_bytes: 2048,
        partitions: vivace_model::Partitions::new(partitions),
    };
    let scanned = Scanner::new().scan("single-tenant", request, &options)?;
    Ok(scanned
        .batches
        .into_iter()
        .map(|(_, batch)| batch)
        .collect())
}

fn conformance(partitions: u32) -> Result<Vec<SpanBatch>> {
    let folder = vivace_test_data::conformance().join("otlp");
    let mut batches = Vec::new();
    for number in 0..28 {
        let path = folder.join(format!("{number:04}.pb"));
        batches.extend(scan(&std::fs::read(path)?, partitions)?);
    }
    Ok(batches)
}

fn generated(partitions: u32) -> Result<Vec<SpanBatch>> {
    let mut generator = Generator::new(1, Shape::default());
    let (mut batches, mut spans) = (Vec::new(), 0);
    while spans < SPANS {
        let request = generator.next_request(NOW + spans as u64 * 100_000);
        spans += request.spans;
        batches.extend(scan(&request.body, partitions)?);
    }
    Ok(batches)
}

fn varied(partitions: u32) -> Result<Vec<SpanBatch>> {
    let window = Window {
        from: NOW - VARIED_NANOS,
        to: NOW,
    };
    let chunks = (VARIED_SPANS / CHUNK_SPANS) as u64;
    let mut batches = Vec::new();
    for number in 0..chunks {
        for body in chunk(SEED, number, window.part(number, chunks)) {
            batches.extend(scan(&body, partitions)?);
        }
    }
    Ok(batches)
}

fn print_leaves(file: Bytes, spans: u64) -> Result {
    let reader = SerializedFileReader::new(file)?;
    let mut sizes = Vec::new();
    for row_group in reader.metadata().row_groups() {
        for (leaf, column) in row_group.columns().iter().enumerate() {
            if sizes.len() <= leaf {
                sizes.push((0, 0, column.column_path().string()));
            }
            sizes[leaf].0 += column.compressed_size();
            sizes[leaf].1 += column.uncompressed_size();
        }
    }
    sizes.sort_by_key(|size| std::cmp::Reverse(size.0));
    for (compressed, uncompressed, path) in sizes {
        let each = compressed as f64 / spans as f64;
        println!("{each:8.3} B/span {compressed:10} of {uncompressed:10}  {path}");
    }
    Ok(())
}

fn print_size(batches: &[SpanBatch], options: &Options) -> Result {
    let (built, file) = written::write(batches, options);
    println!(
        "\n{} spans in {} batches and {} traces: {:.2} bytes per span, {} row groups, a footer of {} bytes",
        built.spans,
        batches.len(),
        built.meta.total_objects,
        file.len() as f64 / built.spans as f64,
        built.meta.total_records,
        built.meta.footer_size,
    );
    if std::env::var_os("VIVACE_BENCH_LEAVES").is_some() {
        print_leaves(file, built.spans)?;
    }
    Ok(())
}

pub fn write(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("write_block");
    group.sampling_mode(SamplingMode::Flat);
    let datasets: [(&str, Dataset, usize); 3] = [
        ("recorded", conformance, CONFORMANCE_SPANS),
        ("varied", varied, VARIED_SPANS),
        ("generated", generated, SPANS),
    ];
    for (name, dataset, spans) in datasets {
        group.throughput(Throughput::Elements(spans as u64));
        for (format, partitions) in [
            (Format::VParquet5, 1),
            (Format::VParquet5, 16),
            (Format::VParquet4, 1),
        ] {
            let options = Options::new(format, "single-tenant", Uuid::nil());
            let input = LazyCell::new(|| {
                let batches = dataset(partitions).unwrap();
                print_size(&batches, &options).unwrap();
                batches
            });
            group.bench_function(
                format!("{name}/{format}/partitions={partitions}"),
                |bencher| {
                    let batches = &*input;
                    bencher.iter(|| written::write(batches, &options));
                },
            );
        }
    }
}
