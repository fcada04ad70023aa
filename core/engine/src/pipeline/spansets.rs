//! The steps of a pipeline over the spansets of one trace.

use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;

use vivace_columns::Bitmap;
use vivace_traceql::SpansetOp;

use super::aggregate::fold;
use super::plan::{Plan, SetExpr, Step, least_spans};
use super::run::Spanset;
use super::structural::{Numbers, relate};
use crate::error::QueryError;
use crate::filter::Rows;
use crate::value::{Key, Val, compare};

/// Room for so many groups stays from one spanset to the next.
const KEPT_GROUPS: usize = 64;

/// Everything that is looked at while traces are evaluated one by one.
pub(super) struct Evaluation<'c> {
    pub plan: &'c Plan,
    /// By filter of the plan.
    pub passing: Vec<Bitmap>,
    /// By expression of the plan.
    pub rows: Vec<Rows<'c>>,
    pub numbers: Option<Numbers<'c>>,
    /// By expression: `General::codes`, once they are asked for.
    pub codes: Vec<OnceCell<Option<Vec<u32>>>>,
    pub groups: RefCell<Groups<'c>>,
}

/// What `by` works with; used again for each spanset.
#[derive(Default)]
pub(super) struct Groups<'c> {
    numbers: HashMap<Key<'c>, usize, foldhash::fast::RandomState>,
    all: Vec<Group<'c>>,
    of_span: Vec<usize>,
}

struct Group<'c> {
    value: Val<'c>,
    spans: usize,
    /// Of its spanset, if it gets one.
    place: Option<usize>,
}

impl<'c> Evaluation<'c> {
    pub fn steps(
        &self,
        steps: &[Step],
        mut sets: Vec<Spanset>,
    ) -> Result<Vec<Spanset>, QueryError> {
        for (number, step) in steps.iter().enumerate() {
            sets = self.step(step, &steps[number + 1..], sets)?;
            if sets.is_empty() {
                break;
            }
        }
        Ok(sets)
    }

    fn step(
        &self,
        step: &Step,
        later: &[Step],
        sets: Vec<Spanset>,
    ) -> Result<Vec<Spanset>, QueryError> {
        let mut out = Vec::new();
        match step {
            Step::Set(SetExpr::Filter(number)) => {
                out = sets;
                for set in &mut out {
                    set.spans
                        .retain(|span| self.passing[*number].contains(*span));
                }
            }
            Step::Set(expr) => {
                for set in sets {
                    let found = self.set(expr, &set)?;
                    out.extend(found.into_iter().map(|one| with_attributes(&set, one)));
                }
            }
            Step::Coalesce => {
                let mut spans: Vec<u32> = sets.into_iter().flat_map(|set| set.spans).collect();
                spans.sort_unstable();
                spans.dedup();
                out.push(Spanset {
                    spans,
                    attributes: Vec::new(),
                });
            }
            Step::By { expr, name } => {
                for set in sets {
                    self.group(*expr, name, &set, least_spans(later), &mut out)?;
                }
            }
            Step::Scalar {
                aggregate,
                op,
                than,
                name,
            } => {
                for mut set in sets {
                    let value = fold(*aggregate, &self.plan.exprs, &self.rows, &set.spans)?;
                    let Some(value) = value else { continue };
                    if value.number().is_none() {
                        continue;
                    }
                    if compare(*op, value, Val::of_static(than))? == Some(true) {
                        set.attributes.push((name.clone(), value.to_static()));
                        out.push(set);
                    }
                }
            }
        }
        out.retain(|set| !set.spans.is_empty());
        Ok(out)
    }

    /// No group has more spans, if that can be told without looking at values.
    fn largest_group(&self, expr: usize, set: &Spanset) -> Option<usize> {
        let codes = self.codes[expr].get_or_init(|| self.plan.exprs[expr].codes(&self.rows[expr]));
        let (codes, mut counts) = (codes.as_ref()?, [0_u32; KEPT_GROUPS]);
        let mut largest = 0;
        for &span in &set.spans {
            let count = &mut counts[*codes.get(span as usize)? as usize % KEPT_GROUPS];
            *count += 1;
            largest = largest.max(*count);
        }
        Some(largest as usize)
    }

    /// One spanset by the values of an expression; groups in the order in which they turn up, without those of fewer than `least` spans.
    fn group(
        &self,
        expr: usize,
        name: &Arc<str>,
        set: &Spanset,
        least: usize,
        out: &mut Vec<Spanset>,
    ) -> Result<(), QueryError> {
        if least > 1
            && self
                .largest_group(expr, set)
                .is_some_and(|spans| spans < least)
        {
            return Ok(());
        }
        let Groups {
            numbers,
            all,
            of_span,
        } = &mut *self.groups.borrow_mut();
        // Emptying takes as long as the table is large.
        numbers.clear();
        numbers.shrink_to(set.spans.len().max(KEPT_GROUPS));
        all.clear();
        of_span.clear();
        for &span in &set.spans {
            let value = self.plan.exprs[expr].value(&self.rows[expr], span)?;
            let number = *numbers.entry(Key(value)).or_insert_with(|| {
                all.push(Group {
                    value,
                    spans: 0,
                    place: None,
                });
                all.len() - 1
            });
            // `1` and `1.0` are one group, which shows the integer.
            if matches!(value, Val::Int(_)) {
                all[number].value = value;
            }
            all[number].spans += 1;
            of_span.push(number);
        }
        for group in all.iter_mut().filter(|group| group.spans >= least) {
            let mut attributes = set.attributes.clone();
            attributes.push((name.clone(), group.value.to_static()));
            group.place = Some(out.len());
            let spans = Vec::with_capacity(group.spans);
            out.push(Spanset { spans, attributes });
        }
        for (&span, &number) in set.spans.iter().zip(&*of_span) {
            if let Some(place) = all[number].place {
                out[place].spans.push(span);
            }
        }
        Ok(())
    }

    /// The spansets of an expression over one spanset.
    fn set(&self, expr: &SetExpr, input: &Spanset) -> Result<Vec<Spanset>, QueryError> {
        let one = |spans: Vec<u32>| match spans.is_empty() {
            true => Vec::new(),
            false => Vec::from([Spanset {
                spans,
                attributes: Vec::new(),
            }]),
        };
        Ok(match expr {
            SetExpr::Filter(number) => {
                let passing = &self.passing[*number];
                let passing = |&span: &u32| passing.contains(span);
                let spans = input.spans.iter().copied();
                let mut passed = Vec::with_capacity(spans.clone().filter(passing).count());
                passed.extend(spans.filter(passing));
                one(passed)
            }
            SetExpr::Pipeline(steps) => {
                let start = Spanset {
                    spans: input.spans.clone(),
                    attributes: Vec::new(),
                };
                self.steps(steps, Vec::from([start]))?
            }
            SetExpr::Binary { op, left, right } => {
                let left = self.set(left, input)?;
                match op {
                    SpansetOp::And if left.is_empty() => Vec::new(),
                    SpansetOp::And => {
                        let right = self.set(right, input)?;
                        match right.is_empty() {
                            true => Vec::new(),
                            false => one(union(left, right)),
                        }
                    }
                    SpansetOp::Or => one(union(left, self.set(right, input)?)),
                    SpansetOp::Structural { relation, form } => {
                        let right = self.set(right, input)?;
                        let (left, right) = (single(left)?, single(right)?);
                        match &self.numbers {
                            Some(numbers) => one(relate(numbers, *relation, *form, &left, &right)),
                            None => Vec::new(),
                        }
                    }
                }
            }
        })
    }
}

/// What a spanset operation gives keeps the attributes of what it was given.
fn with_attributes(given: &Spanset, mut result: Spanset) -> Spanset {
    let mut attributes = given.attributes.clone();
    attributes.append(&mut result.attributes);
    Spanset {
        spans: result.spans,
        attributes,
    }
}

fn union(left: Vec<Spanset>, right: Vec<Spanset>) -> Vec<u32> {
    let all = left.into_iter().chain(right);
    let mut spans: Vec<u32> = all.flat_map(|set| set.spans).collect();
    spans.sort_unstable();
    spans.dedup();
    spans
}

fn single(mut sets: Vec<Spanset>) -> Result<Vec<u32>, QueryError> {
    match sets.len() {
        0 => Ok(Vec::new()),
        1 => Ok(std::mem::take(&mut sets[0].spans)),
        _ => Err(QueryError::SeveralSpansets),
    }
}
