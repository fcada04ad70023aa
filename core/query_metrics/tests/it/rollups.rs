//! Cells of rollups against a scan of the same spans, in one process and after the wire form.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use vivace_query_metrics::wire::HistogramPartialsForm;
use vivace_query_metrics::{ExemplarSearch, MetricsPlan, Partials, RollupCell, fine_bucket};
use vivace_traceql::parse;

use crate::support::Row;
use crate::support::chunk::TestChunk;
use crate::support::query::{SECOND, job, request, sent};

const START: u64 = 101 * SECOND;
const BUCKETS_PER_OCTAVE: usize = 16;

fn row(duration: u64) -> Row {
    Row {
        start: START,
        duration: duration.cast_signed(),
        ..Row::default()
    }
}

/// What a job finds in a rollup with one series, and a cell for each list of durations.
fn from_rollup(plan: &MetricsPlan, cells: &[Vec<u64>]) -> Partials {
    let (mut partials, series) = (plan.new_partials(), TestChunk::new(&[row(0)], true));
    let selection = series.selection();
    let mut adder = (plan.rollup_adder(0, &mut partials, &series, &selection, &[1.0])).unwrap();
    for durations in cells {
        let least = *durations.iter().min().unwrap();
        let greatest = *durations.iter().max().unwrap();
        let (highest, is_upper) = fine_bucket(greatest);
        let last = highest.next_multiple_of(BUCKETS_PER_OCTAVE);
        let mut buckets = vec![0; last];
        for &duration in durations {
            buckets[fine_bucket(duration).0 - 1] += 1;
        }
        let cell = RollupCell {
            series: 0,
            spans: durations.len() as u64,
            lowest_bucket: fine_bucket(least).0 as u16,
            buckets: &buckets,
            highest_bucket: (highest as u16, is_upper),
            least,
            greatest,
            sum: durations.iter().map(|&nanos| u128::from(nanos)).sum(),
            rows: None,
        };
        let mut search = ExemplarSearch::default();
        adder.add(START..=START, std::iter::once(cell), &mut search);
    }
    drop(adder);
    partials
}

fn wire_bytes(partials: &Partials) -> Vec<u8> {
    let form = HistogramPartialsForm::from(partials);
    let bytes = rkyv::to_bytes::<rkyv::rancor::Error>(&form);
    bytes.unwrap().to_vec()
}

proptest! {
    #[test]
    fn counts_stay_in_their_buckets_on_the_wire(
        cells in vec(vec(prop_oneof![2..40u64, 500_000_000..4_000_000_000u64], 1..30), 1..4),
        function in select(vec![
            r#"quantile_over_time(duration, 0, .5, .95, 1) with(quantiles="fine")"#,
            "histogram_over_time(duration) with(scale=1)",
            "histogram_over_time(duration) with(scale=4)",
        ]),
    ) {
        let plan = MetricsPlan::new(&parse(&format!("{{}} | {function}")).unwrap(), request(), false).unwrap();
        let rows: Vec<Row> = cells.concat().into_iter().map(row).collect();
        let scanned = plan.finish(&job(&plan, &rows, true));
        let local = from_rollup(&plan, &cells);
        let received = sent(&plan, &local);
        prop_assert_eq!(&plan.finish(&local), &scanned);
        prop_assert_eq!(&plan.finish(&received), &scanned);
        // The receiver had no top to correct, so release 0.4 reads this message right too.
        prop_assert_eq!(wire_bytes(&local), wire_bytes(&received));
    }
}
