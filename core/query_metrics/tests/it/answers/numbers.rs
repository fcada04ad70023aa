//! Units, quantiles in arithmetic, equal numbers of two types, and the range of `compare`.

use vivace_query_metrics::{MetricsPlan, MetricsRequest};
use vivace_traceql::{Static, parse};

use super::row;
use crate::support::query::{SECOND, job, request};
use crate::support::{Row, text};

/// The labels and the sum of each series. One job and a job for each span, in reverse, must agree.
fn sums_over(request: MetricsRequest, query: &str, rows: &[Row]) -> Vec<(String, f64)> {
    let plan = MetricsPlan::new(&parse(query).unwrap(), request, false).unwrap();
    let mut merged = plan.no_partials();
    rows.rchunks(1)
        .for_each(|one| merged.merge(job(&plan, one, true)));
    let outcome = plan.finish(&merged);
    assert_eq!(outcome, plan.finish(&job(&plan, rows, false)), "{query}");
    let sums = outcome.series.iter().map(|series| {
        let labels: Vec<_> = series
            .labels
            .iter()
            .map(|(name, value)| format!("{name}={value:?}"))
            .collect();
        (
            labels.join(" "),
            series.samples.iter().map(|sample| sample.value).sum(),
        )
    });
    sums.collect()
}

fn sums(query: &str, rows: &[Row]) -> Vec<(String, f64)> {
    sums_over(request(), query, rows)
}

#[test]
fn a_duration_is_compared_in_the_unit_of_its_metric() {
    let rows = [Row {
        events: vec![310_000_000],
        ..row(105, &[])
    }];
    for metric in [
        "{} | max_over_time(F)",
        "{} | quantile_over_time(F, .5)",
        "{} | max_over_time(duration)",
        "(({} | sum_over_time(F)) / ({} | count_over_time()))",
        "(({} | avg_over_time(F)) * 2)",
        "(({} | max_over_time(F)) / 2000000000 + ({} | max_over_time(duration)))",
        "(({} | max_over_time(duration)) - ({} | max_over_time(F)))",
        "(({} | avg_over_time(F)) / 1000000000)",
    ] {
        let metric = metric.replace('F', "event:timeSinceStart");
        let found = ["100ms", "5s"].map(|limit| sums(&format!("{metric} > {limit}"), &rows).len());
        assert_eq!(found, [1, 0], "{metric}");
    }
}

#[test]
fn a_quantile_is_joined_by_its_other_labels() {
    let rows = [row(105, &[("a", text("x"))]), row(106, &[])];
    let quantile =
        |all: &str, by: &str| format!("({{}} | quantile_over_time(duration, {all}) {by})");
    let (by, mean) = (
        "by (span.a)",
        "({} | avg_over_time(duration) by (span.a))".to_owned(),
    );
    for (left, right, series, with_p) in [
        (quantile(".9", ""), quantile(".5", ""), 1, 0),
        (quantile(".9", by), quantile(".5", by), 2, 0),
        (quantile(".9", by), quantile(".9", by), 2, 2),
        (quantile(".9", by), quantile(".5", ""), 2, 0),
        (quantile(".9", by), mean.clone(), 2, 2),
        (mean, quantile(".9, .5", by), 4, 4),
        (quantile(".5", by), quantile(".9, .5", by), 4, 4),
        (quantile(".9, .5", by), quantile(".9, .5", by), 4, 4),
    ] {
        let mut found = sums(&format!("{left} / {right}"), &rows);
        found.dedup_by(|a, b| a.0 == b.0);
        let labelled = found.iter().filter(|one| one.0.contains("p=")).count();
        assert_eq!(
            (found.len(), labelled),
            (series, with_p),
            "{left} / {right}: {found:?}"
        );
    }
}

#[test]
fn equal_numbers_are_one_series_with_the_label_of_the_integer() {
    let rows = [
        Static::Float(1.0),
        Static::Int(1),
        Static::Float(2.0),
        Static::Float(-0.0),
        Static::Float(0.0),
    ]
    .map(|value| row(105, &[("n", value)]));
    let expected = [
        ("span.n=Float(0.0)", 2.0),
        ("span.n=Int(1)", 2.0),
        ("span.n=Float(2.0)", 1.0),
    ]
    .map(|(labels, sum)| (labels.to_owned(), sum));
    assert_eq!(sums("{} | count_over_time() by (span.n)", &rows), expected);
    let compared = sums("{} | compare({ status = error })", &rows);
    assert!(
        compared
            .iter()
            .any(|(labels, sum)| labels.ends_with("span.n=Int(1)") && *sum == 2.0),
        "{compared:?}"
    );
}

#[test]
fn an_array_of_one_number_is_that_number() {
    let rows = [
        Static::IntArray(vec![1]),
        Static::Float(0.5),
        Static::IntArray(vec![7, 7]),
    ]
    .map(|value| row(105, &[("n", value)]));
    assert_eq!(sums("{} | sum_over_time(span.n)", &rows)[0].1, 1.5);
}

#[test]
fn compare_counts_only_the_spans_of_its_range() {
    let rows: Vec<_> = (90..170)
        .map(|second| row(second, &[("n", Static::Int(1))]))
        .collect();
    for step in [1, 7, 30, 100] {
        let request = MetricsRequest {
            start: 113 * SECOND,
            end: 143 * SECOND,
            step: step * SECOND,
            ..request()
        };
        let found = sums_over(request, "{} | compare({ status = error })", &rows);
        assert_eq!(
            found
                .iter()
                .find(|one| one.0.ends_with("span.n=Int(1)"))
                .unwrap()
                .1,
            30.0
        );
    }
}
