//! A summary never rules out batches in which the engine finds a match or fails, and rules out most of the others that it could.

use std::cell::Cell;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use vivace_columns::{BatchChunk, Chunk as _, Column};
use vivace_engine::{
    BatchSummary, BatchSummaryBuilder, Dedicated, Plan, Scope, SummaryLookup, find,
};
use vivace_model::{Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId, Value};
use vivace_pause::{block_on, never};
use vivace_testkit::span_row;

use crate::generate::data;
use crate::queries::pipeline;
use crate::required::holds;

fn summary_of(builder: &mut BatchSummaryBuilder, batches: &[SpanBatch]) -> BatchSummary {
    for batch in batches {
        block_on(builder.add(batch, never));
    }
    block_on(builder.finish(never))
}

#[test]
fn what_a_summary_rules_out_has_no_match_and_no_error() {
    let (skipped, lacking) = (Cell::new(0), Cell::new(0));
    let mut runner = TestRunner::new(Config::default());
    let cases = (vec(data(), 1..3), vec(pipeline(), 30));
    let outcome = runner.run(&cases, |(mut all, pipelines)| {
        // Few spans lack more.
        all.iter_mut().for_each(|data| data.traces.truncate(1));
        let batches: Vec<SpanBatch> = all.iter().map(|data| data.batch()).collect();
        let summary = summary_of(&mut BatchSummaryBuilder::default(), &batches);
        let chunks = || batches.iter().map(|batch| BatchChunk::new(batch, never));
        for mut chunk in chunks() {
            let times = [Column::TraceStart, Column::TraceEnd];
            block_on(chunk.load(&times, None)).unwrap();
            for time in times.map(|column| chunk.cells(&column).unwrap().bits[0]) {
                prop_assert!(summary.may_overlap(&(time..=time)));
            }
        }
        for pipeline in pipelines {
            let plan = Plan::new(&pipeline, &[], &Dedicated::default()).unwrap();
            for has_parts in [false, true] {
                let required = plan.required(has_parts);
                let is_there = chunks().any(|mut chunk| holds(&required, &mut chunk));
                lacking.update(|count| count + u32::from(!is_there));
                if SummaryLookup::new(&required).is_none_or(|lookup| summary.may_have(&lookup)) {
                    continue;
                }
                skipped.update(|count| count + 1);
                prop_assert!(!is_there, "{required:?}");
                for mut chunk in chunks() {
                    let found = block_on(find(&plan, &mut chunk, &Scope::default(), never));
                    let is_empty = found.is_ok_and(|found| found.selection.spans.is_empty());
                    prop_assert!(is_empty, "{pipeline:?}");
                }
            }
        }
        Ok(())
    });
    outcome.unwrap();
    assert!(
        skipped.get() * 3 > lacking.get(),
        "{skipped:?} of {lacking:?}"
    );
}

/// 1,000 spans of 5 ms with `n` counting up, and as many further keys with the number 1.
fn numbered(keys: usize) -> SpanBatch {
    let mut builder = SpanBatchBuilder::new();
    let none = StringId(0);
    let resource = builder.resource(0, none, &[]).unwrap();
    let scope = builder.scope(none, none, 0, none).unwrap();
    for number in 1..=1000_u64 {
        let key = builder.intern("n");
        builder.attribute(Owner::Span, key, Value::int(2 * number as i64));
        for key in 0..keys {
            let key = builder.intern(&format!("k{key}"));
            builder.attribute(Owner::Span, key, Value::int(1));
        }
        let span = SpanId(number.to_be_bytes());
        let row = SpanRow {
            start_unix_nano: 1000,
            end_unix_nano: 5_001_000,
            kind: 2,
            status_code: 0,
            ..span_row(TraceId([1; 16]), span, resource, scope)
        };
        builder.end_span(row).unwrap();
    }
    builder.finish().unwrap()
}

fn may_match(summary: &BatchSummary, text: &str) -> bool {
    let query = vivace_traceql::parse(text).unwrap();
    let plan = Plan::new(query.search_pipeline().unwrap(), &[], &Dedicated::default());
    let lookup = SummaryLookup::new(&plan.unwrap().required(false));
    lookup.is_none_or(|lookup| summary.may_have(&lookup))
}

#[test]
fn values_ranges_and_times_are_ruled_out() {
    let mut builder = BatchSummaryBuilder::default();
    // More numeric keys than have bounds.
    let wide = summary_of(&mut builder, &[numbered(40)]);
    assert!(may_match(&wide, "{ span.k39 > 0 }") && !may_match(&wide, "{ span.k0 > 1 }"));
    let summary = summary_of(&mut builder, &[numbered(0)]);
    for (there, absent) in [
        ("{ span.n >= 2000 }", "{ span.n > 2000 }"),
        ("{ .n < 2.5 }", "{ .n < 1.5 }"),
        ("{ span.n = 4.0 }", "{ resource.n = 4.0 }"),
        ("{ span.n != nil }", "{ span.k0 != nil }"),
        ("{ duration > 4ms }", "{ duration > 5ms }"),
        ("{ status = unset }", "{ status = error }"),
        ("{ kind = server }", "{ kind = client }"),
        (
            "{ resource.service.name = `` }",
            "{ resource.service.name = `shop` }",
        ),
    ] {
        assert!(may_match(&summary, there), "{there}");
        assert!(!may_match(&summary, absent), "{absent}");
    }
    let odd = (0..1000).map(|number| format!("{{ span.n = {} }}", 2 * number + 1));
    let false_positives = odd.filter(|query| may_match(&summary, query)).count();
    assert!(false_positives < 10, "{false_positives}");
    assert!(!summary.may_overlap(&(0..=999)) && !summary.may_overlap(&(5_001_001..=u64::MAX)));
}
