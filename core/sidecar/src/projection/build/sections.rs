//! Encodes a finished segment as its three sections.

use std::collections::BTreeSet;

use vivace_columns::Level;
use vivace_pause::Pause;

use super::budget::leave_out;
use super::cells::RunCells;
use super::column::{ColumnBuilder, RunLog};
use super::encode::EncodedColumn;
use super::pages::SortedPages;
use super::segment::{SegmentBuilder, split_time};
use crate::Decode;
use crate::lanes::Packer;
use crate::projection::head::SpanPage;
use crate::projection::limits::{BUCKETS, PAGE_OWNERS};
use crate::projection::name::bucket_of;
use crate::projection::packed::{Ascending, Packed};
use crate::projection::{Head, IdPage};
use crate::writer::SectionParts;

/// How often columns are encoded to meet the budget. Groups share dictionaries, so leaving some out can save less than expected.
const ATTEMPTS: usize = 6;

/// What a column's record takes beside its name and contents, about.
const RECORD_BYTES: usize = 12;

/// Returns the head, the directories and the data. None: the segment exceeds its budget or a limit of the format.
pub(super) async fn encode(
    segment: SegmentBuilder,
    pages: &[SortedPages; Level::ALL.len()],
    id_pages: Vec<IdPage>,
    budget: usize,
    pause: Pause,
) -> Option<[SectionParts; 3]> {
    let mut head = Head {
        has_child_counts: segment.has_child_counts,
        first_second: split_time(*segment.at.starts.start()).0,
        owners: pages.each_ref().map(|pages| pages.owners.clone()),

        id_pages,
        ..Head::default()
    };
    let mut data = encode_spans(segment.streams, pages, &mut head, pause).await?;
    let columns = segment.columns.all;
    let names = columns
        .iter()
        .map(|column| Some((column.name.encode()?, column.name.is_essential())));
    let names: Vec<(Vec<u8>, bool)> = names.collect::<Option<_>>()?;
    let fixed = data.bytes()
        + head.encode().len()
        + names
            .iter()
            .map(|(name, _)| name.len() + RECORD_BYTES)
            .sum::<usize>();
    let encoded = encode_columns(columns, pages, budget.checked_sub(fixed)?, pause).await?;
    let (count, mut essential) = ((4 * names.len()).clamp(1, BUCKETS), Vec::new());
    let mut buckets = vec![Vec::new(); count];
    for ((name, is_essential), column) in names.into_iter().zip(encoded) {
        let records = if is_essential {
            &mut essential
        } else {
            &mut buckets[bucket_of(&name, count)]
        };
        column.write(&name, records, &mut data);
        pause().await;
    }
    let mut directories = Vec::new();
    head.buckets.push(0);
    for bucket in buckets {
        directories.extend(bucket);
        head.buckets.push(directories.len() as u32);
    }
    head.essential = essential.into();
    let head = head.encode();
    Head::decode(head.clone().into()).ok()?;
    Some([head.into(), directories.into(), data])
}

/// Adds the pages of spans to the head, and returns their data.
async fn encode_spans(
    streams: [RunLog; 4],
    pages: &[SortedPages],
    head: &mut Head,
    pause: Pause,
) -> Option<SectionParts> {
    let sorted: Vec<_> = streams
        .iter()
        .map(|log| log.sorted(&pages[Level::Span as usize]))
        .collect::<Option<_>>()?;
    let mut by_page: Vec<_> = sorted
        .iter()
        .map(|runs| runs.chunk_by(|a, b| a.0 == b.0))
        .collect();
    let (mut all, mut cells) = (SectionParts::default(), <[RunCells; 4]>::default());
    for _ in 0..head.owners(Level::Span).len() {
        for ((log, runs), cells) in streams.iter().zip(&mut by_page).zip(&mut cells) {
            log.read(runs.next()?, cells)?;
        }
        let [rows, seconds, resources, scopes] = cells.each_mut().map(RunCells::expanded_values);
        seconds
            .iter_mut()
            .for_each(|second| *second -= head.first_second);
        for (places, table) in [
            (&mut *resources, &pages[Level::Resource as usize]),
            (&mut *scopes, &pages[Level::Scope as usize]),
        ] {
            for place in places {
                let page = table.numbers[*place as usize / PAGE_OWNERS as usize];
                *place = (table.firsts[page as usize] + *place as u32 % PAGE_OWNERS).into();
            }
        }
        let mut data = Vec::new();
        head.pages.push(SpanPage {
            offset: all.bytes() as u64,
            rows: Ascending::pack(rows, &mut data),
            seconds: Packed::pack(seconds, &mut data),
            resources: Packed::pack(resources, &mut data),
            scopes: Packed::pack(scopes, &mut data),
        });
        all.push(data);
        pause().await;
    }
    Some(all)
}

pub(super) async fn encode_columns(
    mut columns: Vec<ColumnBuilder>,
    pages: &[SortedPages],
    budget: usize,
    pause: Pause,
) -> Option<Vec<EncodedColumn>> {
    let mut encoded: Vec<_> = columns.iter().map(|_| EncodedColumn::default()).collect();
    let (mut changed, packer) = (BTreeSet::from_iter(0..columns.len()), &mut Packer::new()?);
    for attempt in 0..ATTEMPTS {
        for number in changed {
            let column = &mut columns[number];
            let pages = &pages[column.name.level() as usize];
            encoded[number] = loop {
                match EncodedColumn::new(column, pages, packer, pause).await? {
                    Ok(encoded) => break encoded,
                    Err(groups) => column.left_out.extend(groups),
                }
            };
            if column.name.is_essential() {
                // It is not encoded again.
                column.log = RunLog::default();
            }
        }
        match encoded
            .iter()
            .map(EncodedColumn::bytes)
            .sum::<usize>()
            .saturating_sub(budget)
        {
            0 => return Some(encoded),
            excess => changed = leave_out(&mut columns, &encoded, budget, excess << attempt),
        }
    }
    None
}
