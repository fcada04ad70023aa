//! Where a plan's `Required` does not hold, the engine finds nothing and does not fail.

use std::cell::Cell;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use vivace_columns::{BatchChunk, CellKind, Cells, Chunk, elements_of};
use vivace_engine::{Dedicated, Needle, Plan, Required, Scope, find};
use vivace_pause::{block_on, never};
use vivace_traceql::fold::int_with_float;

use crate::generate::data;
use crate::queries::pipeline;

fn is_needle(cells: &Cells, (kind, bits): (CellKind, u64), needle: &Needle) -> bool {
    let float = f64::from_bits(bits);
    match (kind, needle) {
        (CellKind::String, Needle::Text(text)) => cells.strings.get(bits) == &**text,
        (CellKind::SpanId, Needle::Text(text)) => format!("{bits:016x}").as_bytes() == &**text,
        (CellKind::Int | CellKind::Duration, Needle::Int(int)) => bits.cast_signed() == *int,
        (CellKind::Status | CellKind::Kind, Needle::Int(code)) => bits.cast_signed() == *code,
        (CellKind::Float, Needle::Int(int)) => {
            int_with_float(*int, float).is_some_and(|o| o.is_eq())
        }
        (CellKind::Float, Needle::Float(wanted)) => float == *wanted,
        (CellKind::Bool, Needle::Bool(wanted)) => (bits != 0) == *wanted,
        _ => false,
    }
}

fn number((kind, bits): (CellKind, u64)) -> Option<f64> {
    match kind {
        CellKind::Int | CellKind::Duration => Some(bits.cast_signed() as f64),
        CellKind::Float => Some(f64::from_bits(bits)),
        _ => None,
    }
}

/// What an index without false positives says.
pub fn holds(required: &Required, chunk: &mut dyn Chunk) -> bool {
    let column = match required {
        Required::All(parts) => return parts.iter().all(|part| holds(part, chunk)),
        Required::Any(parts) => return parts.iter().any(|part| holds(part, chunk)),
        Required::Column(column) | Required::Value(column, _) | Required::Between(column, ..) => {
            column
        }
    };
    block_on(chunk.load(std::slice::from_ref(column), None)).unwrap();
    let cells = chunk.cells(column).unwrap();
    (0..cells.len()).any(|cell| {
        let (kind, bits) = (cells.kind(cell), cells.bits[cell]);
        let mut values = elements_of(kind, cells.array(bits)).chain([(kind, bits)]);
        match required {
            Required::Value(_, needle) => values.any(|value| is_needle(cells, value, needle)),
            Required::Between(_, least, greatest) => {
                (values.filter_map(number)).any(|value| (*least..=*greatest).contains(&value))
            }
            _ => kind != CellKind::Nil,
        }
    })
}

#[test]
fn what_lacks_the_required_values_has_no_match_and_no_error() {
    let (pruned, all) = (Cell::new(0), Cell::new(0));
    let mut runner = TestRunner::new(Config::default());
    let outcome = runner.run(&(data(), vec(pipeline(), 40)), |(mut data, pipelines)| {
        // Few spans lack more.
        data.traces.truncate(1);
        let batch = data.batch();
        let chunk = || BatchChunk::new(&batch, never);
        for pipeline in pipelines {
            let plan = Plan::new(&pipeline, &[], &Dedicated::default()).unwrap();
            for has_parts in [false, true] {
                all.update(|all| all + 1);
                if holds(&plan.required(has_parts), &mut chunk()) {
                    continue;
                }
                pruned.update(|pruned| pruned + 1);
                let found = block_on(find(&plan, &mut chunk(), &Scope::default(), never));
                let is_empty = found.is_ok_and(|found| found.selection.spans.is_empty());
                prop_assert!(is_empty, "{pipeline:?}");
            }
        }
        Ok(())
    });
    outcome.unwrap();
    assert!(pruned.get() * 25 > all.get(), "{pruned:?} of {all:?}");
}
