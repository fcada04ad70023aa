//! Exponential histograms against sorted values.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use vivace_query_metrics::{MetricsPlan, MetricsRequest, Outcome, Partials};
use vivace_traceql::{Static, parse};

use crate::support::query::{SECOND, job, request, sent};
use crate::support::{Row, pair};

const QUANTILES: [(usize, usize); 6] = [(0, 1), (1, 2), (55, 100), (95, 100), (99, 100), (1, 1)];
/// Trace states, and their weights.
const STATES: [(&str, usize); 4] = [("", 1), ("ot=th:8", 2), ("ot=th:f", 16), ("vivace=w:0", 0)];

fn plan(query: &str, request: MetricsRequest) -> MetricsPlan {
    MetricsPlan::new(&parse(query).unwrap(), request, false).unwrap()
}

fn merged(plan: &MetricsPlan, jobs: impl Iterator<Item = Partials>) -> Outcome {
    let mut all = plan.no_partials();
    jobs.for_each(|partials| all.merge(partials));
    plan.finish(&sent(plan, &all))
}

fn in_jobs(plan: &MetricsPlan, rows: &[Row], size: usize) -> Outcome {
    merged(plan, rows.rchunks(size).map(|rows| job(plan, rows, true)))
}

fn row() -> impl Strategy<Value = Row> {
    let nanos = prop_oneof![
        -2i64..4,
        300_000_000i64..325_000_000,
        (0..63u32, 0..i64::MAX).prop_map(|(shift, any)| any >> shift)
    ];
    let number = prop_oneof![
        (-3i64..300).prop_map(Static::Int),
        (-2.0..2.0).prop_map(Static::Float),
        (-1.0..1.0, -300..300)
            .prop_map(|(digits, power): (f64, i32)| Static::Float(digits * 10f64.powi(power))),
    ];
    (101u64..121, nanos, number, select(STATES.to_vec()), 0..9u8).prop_map(
        |(second, duration, number, state, trace)| Row {
            trace,
            start: second * SECOND,
            duration,
            attributes: vec![pair("n", number)],
            trace_state: state.0.into(),
            ..Row::default()
        },
    )
}

/// The values of the first interval, ascending, each as often as its weight says.
fn sorted(rows: &[Row], field: &str) -> Vec<f64> {
    let mut values = Vec::new();
    for row in rows.iter().filter(|row| row.start <= 110 * SECOND) {
        let value = match (field, &row.attributes[0].1) {
            ("duration", _) => row.duration as f64 / 1e9,
            (_, Static::Float(number)) => *number,
            (_, Static::Int(number)) => *number as f64,
            _ => unreachable!(),
        };
        let weight = STATES
            .iter()
            .find(|state| state.0 == row.trace_state)
            .unwrap()
            .1;
        values.extend(std::iter::repeat_n(value, weight));
    }
    values.sort_by(f64::total_cmp);
    values
}

proptest! {
    #[test]
    fn quantiles_are_within_the_bound_and_never_above_the_maximum(
        rows in vec(row(), 1..120),
        field in select(vec!["duration", "span.n"]),
        size in 1..40usize,
    ) {
        let query = format!(r#"{{}} | quantile_over_time({field}, 0, .5, .55, .95, .99, 1) with(quantiles="fine", extrapolate=true)"#);
        let (plan, values) = (plan(&query, request()), sorted(&rows, field));
        let outcome = in_jobs(&plan, &rows, size);
        prop_assert_eq!(&outcome, &in_jobs(&plan, &rows, rows.len()));
        prop_assert_eq!((&outcome.partial, &outcome.remark), (&None, &None));
        prop_assume!(!values.is_empty());
        prop_assert_eq!(outcome.series.len(), QUANTILES.len());
        for (series, (part, whole)) in outcome.series.iter().zip(QUANTILES) {
            let (found, wanted) = (series.samples[0].value, values[(values.len() * part).div_ceil(whole).max(1) - 1]);
            prop_assert!((found - wanted).abs() <= 0.022 * wanted.abs(), "{part}/{whole}: {found}, not {wanted}");
            prop_assert!(found <= values[values.len() - 1]);
        }
    }

    #[test]
    fn a_finer_histogram_has_each_value_below_its_bound(rows in vec(row(), 1..60), scale in 1..=4u32, size in 1..40usize) {
        let request = MetricsRequest { exemplars: 20, ..request() };
        let plan = plan(&format!("{{}} | histogram_over_time(span.n) with(scale={scale}, extrapolate=true)"), request);
        let outcome = in_jobs(&plan, &rows, size);
        let mut buckets: Vec<_> = outcome.series.iter().map(|series| match series.labels[0].1 {
            Static::Float(bound) => (bound, series.samples[0].value as usize),
            _ => unreachable!(),
        }).collect();
        buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
        let bounds: Vec<_> = buckets.into_iter().flat_map(|(bound, count)| std::iter::repeat_n(bound, count)).collect();
        let values = sorted(&rows, "span.n");
        prop_assert_eq!(bounds.len(), values.len());
        for (bound, value) in bounds.into_iter().zip(&values) {
            let octaves = if *value == 0.0 { bound } else { (bound / value).log2().abs() };
            prop_assert!(*value <= bound && octaves < 1.000_001 / f64::from(1 << scale), "{value} in {bound}");
        }
        prop_assert!(values.is_empty() || outcome.series.iter().any(|series| !series.exemplars.is_empty()));
    }

    #[test]
    fn one_job_of_an_earlier_release_makes_the_answer_that_of_all(
        mut rows in vec(row(), 2..60),
        field in select(vec!["duration", "span.n"]),
        is_first in any::<bool>(),
    ) {
        // Beyond that, a duration is rounded before it gets its bucket.
        rows.iter_mut().for_each(|row| row.duration %= 1 << 53);
        rows[0].duration = 5;
        let query = format!("{{}} | quantile_over_time({field}, .5, .9)");
        let (old, new) = (plan(&query, request()), plan(&format!(r#"{query} with(quantiles="fine")"#), request()));
        let mut jobs = vec![sent(&new, &job(&old, &rows[..1], true)), job(&new, &rows[1..], true)];
        jobs.rotate_left(usize::from(!is_first));
        let outcome = merged(&new, jobs.into_iter());
        prop_assert_eq!(outcome.series, in_jobs(&old, &rows, 7).series);
        prop_assert!(outcome.remark.unwrap().contains("earlier release"));
    }
}

#[test]
fn the_scale_is_lowered_alike_however_spans_are_divided() {
    let request = MetricsRequest {
        end: 100 * SECOND + 16_000,
        step: 1,
        ..request()
    };
    // 34 quantile functions, each with a tile for each span: just over half a million.
    let functions =
        (0..34).map(|number| format!("({{}} | quantile_over_time(duration, .5, 0.{number}1))"));
    let query = format!(
        r#"{} with(quantiles="fine")"#,
        functions.collect::<Vec<_>>().join(" + ")
    );
    let row = |number: u64| Row {
        start: 100 * SECOND + 1 + number,
        duration: 1100 + number.cast_signed() % 900,
        ..Row::default()
    };
    let (plan, rows): (_, Vec<_>) = (plan(&query, request), (0..16_000).map(row).collect());
    let outcome = in_jobs(&plan, &rows, rows.len());
    assert!(outcome == in_jobs(&plan, &rows, 7000));
    assert_eq!(outcome.partial, None);
    assert!(outcome.remark.unwrap().contains("from 16 to 8 buckets"));
    for (sample, row) in outcome.series[0].samples.iter().zip(&rows) {
        assert!((sample.value / 34.0 * 1e9 / row.duration as f64 - 1.0).abs() < 0.045);
    }
    assert_eq!(in_jobs(&plan, &rows[..15_000], 7000).remark, None);
}
