//! Tables against a naive model, their sizes for realistic traffic, and the parsers against damage.

use std::collections::BTreeMap;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use fastrand::Rng;
use vivace_pause::never;

use super::cells::NO_ROW;
use super::encode::encode;
use super::limits::{BASE_BYTES, FINE_BYTES_PER_TEN_SPANS};
use super::series::Series;
use super::table::Table;
use super::{Dimensions, NANOS_PER_SECOND as SECOND, PageCells, Stream, Summary, Tier};
use crate::lanes::{Packer, Unpacker};
use crate::section::{Damaged, Decode as _};

const START: u64 = 1_790_002_800 * SECOND;

fn now<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => unreachable!("nothing waits"),
    }
}

struct Span {
    operation: u16,
    status: u8,
    start: u64,
    duration: u64,
    row: u32,
}

/// Operations are as frequent as words in a text, and each has durations within a factor of 30.
fn traffic(spans: u32, seconds: u64, operations: u16) -> impl Iterator<Item = Span> {
    let mut random = Rng::with_seed(spans.into());
    (0..spans).map(move |number| {
        let operation = f64::from(operations + 1).powf(random.f64()) as u16 - 1;
        let exponent = 16.0 + f64::from(operation % 11) + (random.f64() + random.f64()) * 2.5;
        Span {
            operation,
            status: u8::from(random.u8(..30) == 0) * 2,
            start: START + random.u64(..seconds * SECOND),
            duration: exponent.exp2() as u64,
            row: number / 10,
        }
    })
}

/// The summary and the pages. Series are numbered as their operation and status first appear.
fn build(spans: impl Iterator<Item = Span>) -> Option<(Vec<u8>, Vec<u8>)> {
    let (mut table, pause) = (Table::new(), never);
    let mut names = Vec::new();
    for span in spans {
        if table.is_full() {
            now(table.make_room(pause))?;
        }
        while names.len() <= span.operation.into() {
            let name = format!("GET /operation/{}", names.len());
            names.push(table.texts[1].code(name.as_bytes()).unwrap_or(0));
        }
        let series = Series {
            texts: [0, names[usize::from(span.operation)], 0, 0],
            kind: 2,
            status: span.status,
            is_root: false,
            duration: span.duration.min(2) as u8,
            weight: 1f64.to_bits(),
        };
        table.add(series, span.start, span.duration, span.row);
    }
    now(encode(table, pause))
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Totals {
    spans: u64,
    buckets: BTreeMap<i32, u32>,
    ends_high: bool,
    durations: (u64, u64, u128),
    rows: Option<[u32; 2]>,
}

/// By the end of the interval and series.
type Cells = BTreeMap<(u64, u32), Totals>;

fn read(summary: &Summary, tier: &Tier, pages: &[u8]) -> Result<Cells, Damaged> {
    let (mut all, mut cells) = (Cells::new(), PageCells::default());
    for page in tier.pages(0, u64::MAX) {
        for stream in Stream::ALL.into_iter().filter(|stream| tier.has(*stream)) {
            let bytes = page.bytes(stream);
            let bytes = pages.get(bytes.start as usize..bytes.end as usize);
            cells.read(
                (summary, tier),
                stream,
                bytes.ok_or(Damaged("out of bounds"))?,
            )?;
        }
        for (starts, cells) in cells.intervals(tier) {
            for cell in cells {
                let first = match tier.is_fine() {
                    true => i32::from(cell.lowest_bucket.next_multiple_of(16)) - 15,
                    false => cell.lowest_bucket.into(),
                };
                let buckets = (first..).zip(cell.buckets.iter().copied());
                let totals = Totals {
                    spans: cell.spans,
                    buckets: buckets.filter(|(_, count)| *count > 0).collect(),
                    ends_high: cell.highest_bucket.1,
                    durations: (cell.least, cell.greatest, cell.sum),
                    rows: cell.rows,
                };
                let interval = starts.end().div_ceil(tier.resolution());
                all.insert((interval, cell.series), totals);
            }
        }
    }
    Ok(all)
}

fn naive(spans: impl Iterator<Item = Span>, tier: &Tier) -> Cells {
    let (mut all, mut numbers) = (Cells::new(), BTreeMap::new());
    for span in spans {
        let next = numbers.len() as u32;
        let series = (span.operation, span.status, span.duration.min(2));
        let series = *numbers.entry(series).or_insert(next);
        let interval = span.start.div_ceil(tier.resolution());
        let totals = all.entry((interval, series)).or_default();
        if tier.is_fine() {
            let exponent = (span.duration.max(1) as f64).log2() * 16.0;
            let bucket = exponent.ceil() as i32;
            let is_high = span.duration > 0 && exponent > f64::from(bucket) - 0.5;
            match totals.buckets.keys().next_back() {
                Some(&highest) if highest > bucket => {}
                Some(&highest) if highest == bucket => totals.ends_high |= is_high,
                _ => totals.ends_high = is_high,
            }
            *totals.buckets.entry(bucket).or_default() += 1;
        } else if tier.has(Stream::Histograms) {
            let bucket = (0..64).find(|bucket| span.duration <= 1 << bucket);
            *totals.buckets.entry(bucket.unwrap()).or_default() += 1;
        }
        if tier.has(Stream::Durations) {
            let (least, greatest, sum) = &mut totals.durations;
            *least = if totals.spans == 0 {
                span.duration
            } else {
                span.duration.min(*least)
            };
            *greatest = span.duration.max(*greatest);
            *sum += u128::from(span.duration);
        }
        totals.spans += 1;
        let rows = totals.rows.get_or_insert([span.row, NO_ROW]);
        if rows[1] == NO_ROW && rows[0] != span.row {
            rows[1] = span.row;
        }
    }
    all
}

fn assert_exact<I: Iterator<Item = Span>>(spans: impl Fn() -> I) -> Summary {
    let (summary, pages) = build(spans()).unwrap();
    let summary = Summary::decode(summary.into()).unwrap();
    for tier in summary.tiers() {
        let (found, mut wanted) = (read(&summary, tier, &pages).unwrap(), naive(spans(), tier));
        assert_eq!(found.len(), wanted.len());
        for ((key, found), (wanted_key, wanted)) in found.iter().zip(&mut wanted) {
            wanted.rows = found.rows.and(wanted.rows);
            assert_eq!((key, found), (wanted_key, &*wanted));
        }
    }
    summary
}

#[test]
fn every_tier_equals_a_naive_count() {
    let summary = assert_exact(|| traffic(150_000, 3600, 100));
    assert!(summary.tiers().len() > 1);
    assert!(summary.tiers()[0].pages(0, u64::MAX).len() > 1);
    assert!(summary.tiers().iter().any(Tier::is_fine));
}

#[test]
fn counts_and_sums_outgrow_the_cells_of_the_builder() {
    let spans = |huge: u32| {
        traffic(200_000, 10, 1)
            .zip(0..)
            .map(move |(span, number)| Span {
                duration: match number % 40_000 {
                    0 if number < huge * 40_000 => i64::MAX as u64,
                    1 => 0,
                    _ => 1000,
                },
                start: if number == 7 { u64::MAX } else { span.start },
                ..span
            })
    };
    assert!(assert_exact(|| spans(3)).tiers()[0].has(Stream::Durations));
    // The stored part of a sum has 64 bits.
    assert!(!assert_exact(|| spans(5)).tiers()[0].has(Stream::Durations));
}

#[test]
fn realistic_blocks_get_a_rollup_within_the_budget() {
    // Spans, seconds, and the coarsest acceptable resolution of counts, histograms, durations and fine histograms.
    for (spans, seconds, resolutions) in [
        (20_000, 30, [10, 10, 10, 10]),
        (250_000, 3600, [10, 10, 900, 10]),
        (2_000_000, 3600, [10, 10, 30, 10]),
        (2_000_000, 86_400, [300, 300, 900, 300]),
    ] {
        let (summary, pages) = build(traffic(spans, seconds, 300)).unwrap();
        let bytes = (summary.len() + pages.len()) as u64;
        assert!(bytes <= u64::from(spans) * FINE_BYTES_PER_TEN_SPANS / 10 + BASE_BYTES);
        let summary = Summary::decode(summary.into()).unwrap();
        assert!(summary.dimensions().contains(Dimensions::ALL));
        let streams = [
            Stream::Counts,
            Stream::Histograms,
            Stream::Durations,
            Stream::Histograms,
        ];
        let finest: [u64; 4] = std::array::from_fn(|number| {
            let mut tiers = summary.tiers().iter();
            let tier =
                tiers.find(|tier| tier.has(streams[number]) && tier.is_fine() == (number == 3));
            tier.map_or(u64::MAX, |tier| tier.resolution() / SECOND)
        });
        println!("{spans} spans in {seconds} s: {bytes} bytes, resolutions {finest:?}");
        let mut pairs = finest.into_iter().zip(resolutions);
        assert!(pairs.all(|(found, most)| found <= most), "{finest:?}");
    }
}

#[test]
fn too_many_names_cost_only_that_dimension() {
    let spans = traffic(50_000, 600, 1).zip(0..);
    let spans = spans.map(|(span, number): (_, u32)| Span {
        operation: (number % 8000) as u16,
        ..span
    });
    let (summary, pages) = build(spans).unwrap();
    let summary = Summary::decode(summary.into()).unwrap();
    assert_eq!(
        summary.dimensions(),
        Dimensions::ALL.without(Dimensions::NAME)
    );
    let cells = read(&summary, &summary.tiers()[0], &pages).unwrap();
    assert_eq!(cells.values().map(|cell| cell.spans).sum::<u64>(), 50_000);
}

/// Changes a few bytes, before compression or after it.
fn damaged(mut bytes: &[u8], random: &mut Rng) -> Vec<u8> {
    let change = |bytes: &mut Vec<u8>, random: &mut Rng| match random.u8(..4) {
        0 => bytes.truncate(random.usize(..=bytes.len())),
        1 => drop(bytes.splice(0..0, [0xff; 9])),
        _ if bytes.is_empty() => {}
        _ => {
            let at = random.usize(..bytes.len());
            bytes[at] = random.u8(..);
        }
    };
    let (mut packer, mut unpacker) = (Packer::new().unwrap(), Unpacker::default());
    let (mut out, mut lane) = (Vec::new(), Vec::new());
    while !bytes.is_empty() {
        unpacker.unpack(&mut bytes, &mut lane).unwrap();
        if random.bool() {
            change(&mut lane, random);
        }
        packer.pack(&lane, &mut out);
    }
    if random.u8(..4) == 0 {
        change(&mut out, random);
    }
    out
}

#[test]
fn damage_is_an_error_or_harmless() {
    let (head, pages) = build(traffic(5000, 60, 8)).unwrap();
    let summary = Summary::decode(head.clone().into()).unwrap();
    let tiers = [
        summary.tiers().first().unwrap(),
        summary.tiers().last().unwrap(),
    ];
    assert!(tiers[1].is_fine());
    let (mut random, mut refused) = (Rng::with_seed(vivace_testkit::fuzz_seed(1)), 0);
    for _ in 0..vivace_testkit::fuzz_iterations(2000) {
        match Summary::decode(damaged(&head, &mut random).into()) {
            Ok(summary) => summary.tiers().iter().for_each(|tier| {
                refused += u32::from(read(&summary, tier, &pages).is_err());
            }),
            Err(_) => refused += 1,
        }
        let (mut cells, victim) = (PageCells::default(), Stream::ALL[random.usize(..4)]);
        let tier = tiers[random.usize(..2)];
        let is_read = Stream::ALL
            .into_iter()
            .filter(|stream| tier.has(*stream))
            .all(|stream| {
                let bytes = tier.pages(0, u64::MAX)[0].bytes(stream);
                let mut bytes = pages[bytes.start as usize..bytes.end as usize].to_vec();
                if stream == victim {
                    bytes = damaged(&bytes, &mut random);
                }
                cells.read((&summary, tier), stream, &bytes).is_ok()
            });
        if is_read {
            let mut cells = cells.intervals(tier).flat_map(|(_, cells)| cells);
            assert!(cells.all(|cell| (cell.series as usize) < summary.weights().len()));
        }
        refused += u32::from(!is_read);
    }
    assert!(refused > 0);
}

/// The two sections for 10,000 spans of the benchmark's shop, as the first release with rollups wrote them.
#[test]
fn version_1_stays_readable() {
    let summary = include_bytes!("../../tests/data/rollup-1/summary");
    let pages = include_bytes!("../../tests/data/rollup-1/pages");
    let summary = Summary::decode(summary[..].into()).unwrap();
    assert_eq!(summary.dimensions(), Dimensions::ALL);
    assert!(
        summary
            .tiers()
            .iter()
            .any(|tier| tier.has(Stream::Histograms))
    );
    for tier in summary.tiers() {
        let cells = read(&summary, tier, pages).unwrap();
        assert_eq!(cells.values().map(|cell| cell.spans).sum::<u64>(), 10_000);
    }
}

fn fixture_traffic() -> impl Iterator<Item = Span> {
    traffic(3000, 30, 12)
}

#[test]
fn fine_tiers_stay_readable() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/rollup-1-fine");
    let file = |name| std::fs::read(format!("{folder}/{name}")).unwrap();
    let summary = Summary::decode(file("summary").into()).unwrap();
    let tier = summary.tiers().iter().find(|tier| tier.is_fine()).unwrap();
    let found = read(&summary, tier, &file("pages")).unwrap();
    let histograms = |cells: Cells| -> Vec<_> {
        let cells = cells.into_iter();
        cells
            .map(|(key, cell)| (key, cell.buckets, cell.ends_high))
            .collect()
    };
    assert_eq!(
        histograms(found),
        histograms(naive(fixture_traffic(), tier))
    );
}

#[test]
#[ignore = "writes the fixture of a new format"]
fn write_fixture() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/rollup-new");
    let (summary, pages) = build(fixture_traffic()).unwrap();
    std::fs::create_dir_all(folder).unwrap();
    std::fs::write(format!("{folder}/summary"), summary).unwrap();
    std::fs::write(format!("{folder}/pages"), pages).unwrap();
}
