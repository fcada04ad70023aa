//! Chunks of several batches, in the shapes that the scan has loops of its own for, against the row-wise oracle.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use vivace_query_metrics::limits::BATCH_SPANS;
use vivace_query_metrics::{MetricsPlan, MetricsRequest, Outcome};
use vivace_traceql::{Field, Intrinsic, MetricsFunction, Static, Status};

use crate::support::oracle::{self, STATES, close, found};
use crate::support::query::{
    SECOND, duration, job, leaf, request, resource, span, unscoped, whole,
};
use crate::support::{Row, pair, text};

/// What the spans of a case are like.
#[derive(Clone, Copy, Debug)]
struct Data {
    seed: u64,
    /// Of each attribute.
    distinct: u64,
    /// One of so many spans has each attribute.
    has_attribute: u64,
    /// One of so many spans matches.
    matches: u64,
    /// Later traces start later, so that time slots stay open for exemplars until the chunk's end.
    is_in_order: bool,
    /// Some spans start outside of the range.
    spills: bool,
    /// Starts are multiples of this: spans of a trace start together.
    tick: u64,
    /// Buckets skip durations below 2.
    least_duration: i64,
    /// Some attributes stand twice.
    repeats: bool,
}

prop_compose! {
    fn data()(
        seed in any::<u64>(),
        distinct in select(vec![1u64, 5, 90, 1500]),
        has_attribute in select(vec![1u64, 3, 700]),
        matches in select(vec![1u64, 1, 2, 60]),
        flags in any::<[bool; 3]>(),
        least_duration in select(vec![0, 2]),
        tick in select(vec![1, SECOND]),
    ) -> Data {
        let [is_in_order, spills, repeats] = flags;
        Data { seed, distinct, has_attribute, matches, is_in_order, spills, tick, least_duration, repeats }
    }
}

fn rows(data: Data) -> Vec<Row> {
    let mut state = data.seed;
    let mut below = move |count: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 24) % count
    };
    let (first, seconds) = if data.spills { (95, 70) } else { (101, 58) };
    let row = |_| {
        let trace = below(256);
        let into = match data.is_in_order {
            true => trace * seconds * SECOND / 256 + below(SECOND / 5),
            false => below(seconds * SECOND),
        };
        let mut attributes = Vec::new();
        for key in ["text", "n", "both", "ratio"] {
            let (one, other) = (below(data.distinct) as i64, below(3) as i64 - 4);
            let value = match key {
                "text" => text(&format!("t{one}")),
                "ratio" => Static::Float(one as f64 / 7.0),
                "n" if data.repeats && below(9) == 0 => {
                    Static::MixedArray([one, other].map(Static::Int).into())
                }
                _ => Static::Int(one),
            };
            if below(data.has_attribute) == 0 {
                attributes.push(pair(key, value));
            }
        }
        let mut resource = vec![pair("service.name", text(&format!("s{}", below(12))))];
        if below(2) == 0 {
            resource.push(pair("both", Static::Int(below(3) as i64)));
        }
        Row {
            trace: trace as u8,
            start: first * SECOND + into / data.tick * data.tick,
            duration: data.least_duration + (below(1 << 36) >> below(37)) as i64,
            name: format!("n{}", below(data.distinct)),
            status: [Status::Error, Status::Ok, Status::Unset][below(3) as usize],
            attributes,
            resource,
            trace_state: STATES[below(STATES.len() as u64) as usize].0.into(),
            selected: below(data.matches) == 0,
            ..Row::default()
        }
    };
    (0..BATCH_SPANS * 5 / 2).map(row).collect()
}

/// For the oracle, which knows one value of an attribute: a span for each value of `n`.
fn one_value_each(rows: &[Row]) -> Vec<Row> {
    let each = |row: &Row| {
        let mut attributes = row.attributes.iter().enumerate();
        let several = attributes.find_map(|(place, (_, value))| match value {
            Static::MixedArray(values) => Some((place, values)),
            _ => None,
        });
        let Some((place, values)) = several else {
            return vec![row.clone()];
        };
        let with = |value: &Static| {
            let mut row = row.clone();
            row.attributes[place].1 = value.clone();
            row
        };
        values.iter().map(with).collect()
    };
    rows.iter().flat_map(each).collect()
}

/// With the field that it reads.
fn function() -> impl Strategy<Value = (MetricsFunction, Option<Field>)> {
    use MetricsFunction::*;
    let of_field = |field: Field| {
        let all = [
            MinOverTime,
            MaxOverTime,
            SumOverTime,
            AvgOverTime,
            HistogramOverTime,
        ];
        let mut all: Vec<_> = all.iter().map(|function| function(field.clone())).collect();
        all.push(QuantileOverTime(field.clone(), vec![0.5, 0.99]));
        all.into_iter().map(move |one| (one, Some(field.clone())))
    };
    let fields = [
        duration(),
        duration(),
        span("n"),
        span("ratio"),
        unscoped("both"),
    ];
    let of_fields = select(fields.into_iter().flat_map(of_field).collect::<Vec<_>>());
    prop_oneof![1 => select(vec![(Rate, None), (CountOverTime, None)]), 4 => of_fields]
}

fn by() -> impl Strategy<Value = Vec<Field>> {
    let fields = vec![
        Field::Intrinsic(Intrinsic::Name),
        Field::Intrinsic(Intrinsic::Status),
        resource("service.name"),
        resource("both"),
        unscoped("both"),
        span("text"),
        span("n"),
    ];
    subsequence(fields, 0..=3).prop_shuffle()
}

/// Rows are dealt to jobs one by one, so that traces are cut.
fn in_jobs(plan: &MetricsPlan, rows: &[Row], jobs: usize, dictionaries: bool) -> Outcome {
    let mut all = plan.no_partials();
    for number in 0..jobs {
        let dealt: Vec<Row> = rows.iter().skip(number).step_by(jobs).cloned().collect();
        all.merge(job(plan, &dealt, dictionaries));
    }
    plan.finish(&all)
}

fn config() -> ProptestConfig {
    ProptestConfig {
        failure_persistence: None,
        max_shrink_iters: 50,
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: config().cases / 4, ..config() })]

    #[test]
    fn batches_give_what_the_rows_say_and_the_same_exemplars_in_any_split(
        data in data(),
        (function, field) in function(),
        by in by(),
        dictionaries in any::<bool>(),
        extrapolates in any::<bool>(),
    ) {
        // Read twice, each value of `n` counts in the group of each: a span for each value does not tell that.
        let reads = by.iter().chain(&field).filter(|field| **field == span("n")).count();
        let rows = rows(Data { repeats: data.repeats && reads == 1, ..data });
        let request = MetricsRequest { exemplars: 12, ..request() };
        let query = whole(leaf(function.clone(), &by), &[("extrapolate", Static::Bool(extrapolates))]);
        let plan = MetricsPlan::new(&query, request, false).unwrap();
        let outcome = in_jobs(&plan, &rows, 1, dictionaries);
        let want = oracle::run(&one_value_each(&rows), &function, &by, &request, extrapolates);
        prop_assert_eq!(close(&found(&outcome.series), &want), Ok(()));
        let split = in_jobs(&plan, &rows, 3, !dictionaries);
        if field.is_none() || field == Some(duration()) {
            prop_assert_eq!(outcome, split);
        } else {
            let exemplars = |outcome: Outcome| outcome.series.into_iter().map(|series| series.exemplars);
            prop_assert!(exemplars(outcome).eq(exemplars(split)));
        }
    }

    #[test]
    fn exemplars_are_the_two_smallest_traces_of_each_slot(data in data(), dictionaries in any::<bool>()) {
        let rows = rows(data);
        // A slot for each interval.
        let request = MetricsRequest { exemplars: 12, ..request() };
        let query = whole(leaf(MetricsFunction::Rate, &[]), &[("extrapolate", Static::Bool(true))]);
        let outcome = in_jobs(&MetricsPlan::new(&query, request, false).unwrap(), &rows, 1, dictionaries);
        let counted: Vec<&Row> = rows.iter().filter(|row| {
            row.selected && row.start > request.start && row.start <= request.end && !row.trace_state.contains("w:0")
        }).collect();
        let mut slots: BTreeMap<u64, BTreeSet<u8>> = BTreeMap::new();
        for row in &counted {
            slots.entry((row.start - 1) / request.step).or_default().insert(row.trace);
        }
        let want: BTreeSet<u8> = slots.values().flat_map(|traces| traces.iter().take(2)).copied().collect();
        let mut shown = Vec::new();
        for exemplar in &outcome.series[0].exemplars {
            let trace = u128::from_str_radix(&exemplar.labels[0].1.text(), 16).unwrap() as u8;
            let is_it = |row: &&Row| row.trace == trace && (row.start / 1_000_000) as i64 == exemplar.unix_milli;
            prop_assert!(counted.iter().any(is_it));
            shown.push(trace);
        }
        shown.sort_unstable();
        prop_assert_eq!(shown, Vec::from_iter(want));
    }
}
