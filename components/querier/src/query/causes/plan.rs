//! The compiled queries of a summary, and the columns that it reads.

use std::ops::RangeInclusive;

use vivace_causes::{OperationKey, Recorder, SummaryKind};
use vivace_columns::{Column, Looked};
use vivace_engine::{Dedicated, Plan};
use vivace_model::TraceId;
use vivace_protocol::internal::CausesQuestion;
use vivace_traceql::parse;

use super::spans::SpanColumns;
use super::{SECOND, attributes};
use crate::Error;
use crate::query::search::pipeline_plan;

pub(in crate::query) struct CausesPlan {
    pub question: CausesQuestion,
    /// Selects the traces.
    pub plan: Plan,
    pub window: RangeInclusive<u64>,
    pub(super) except: Option<(Plan, RangeInclusive<u64>)>,
    /// Of [`SummaryKind::Attributes`]: all spans of a kind, and the affected ones.
    pub(super) comparisons: Vec<[Plan; 2]>,
    pub(super) columns: SpanColumns,
    /// Columns that are read again after a query, which would load them only where it looks.
    pub(super) shared: Vec<Column>,
    /// The query is `{}`.
    pub(super) selects_all: bool,
}

impl CausesPlan {
    pub fn new(question: &CausesQuestion, dedicated: &Dedicated) -> Result<Self, Error> {
        let compile = |query: &str| pipeline_plan(&parse(query)?, dedicated);
        let plan = compile(&question.traces.query)?;
        let except = match &question.except {
            Some(except) => Some((compile(&except.query)?, except.window.clone())),
            None => None,
        };
        let columns = SpanColumns::new(matches!(
            question.kind,
            SummaryKind::Timeline | SummaryKind::RareOperations { .. }
        ));
        let (mut shared, mut comparisons) = (plan.looked().columns, Vec::new());
        let selects_all = shared.is_empty() && !plan.needs_whole_traces() && !plan.is_never();
        if let SummaryKind::Attributes(all) = &question.kind {
            for comparison in all {
                comparisons.push([compile(&comparison.all)?, compile(&comparison.affected)?]);
            }
        } else {
            let read = columns.all();
            shared.retain(|column| read.contains(column));
        }
        for later in comparisons
            .iter()
            .flatten()
            .chain(except.as_ref().map(|except| &except.0))
        {
            shared.extend(later.looked().columns);
        }
        shared.sort_unstable();
        shared.dedup();
        Ok(Self {
            question: question.clone(),
            plan,
            window: question.traces.window.clone(),
            except,
            comparisons,
            columns,
            shared,
            selects_all,
        })
    }

    pub fn samples(&self, trace: TraceId) -> bool {
        self.question.sample.contains(trace)
    }

    /// Returns whether traces that start at these Unix nanoseconds are left out.
    pub(super) fn excludes(&self, start: u64) -> bool {
        let excluded = &self.question.excluded;
        excluded
            .get(excluded.partition_point(|times| *times.end() < start))
            .is_some_and(|times| times.contains(&start))
    }

    pub(super) fn only_counts(&self) -> bool {
        self.question.settled == 0
    }

    /// Returns the operations to skip, if it summarizes single spans rather than whole traces.
    pub fn common_operations(&self) -> Option<&[OperationKey]> {
        match &self.question.kind {
            SummaryKind::RareOperations { common } => Some(common),
            _ => None,
        }
    }

    pub(super) fn recorder(&self) -> Recorder {
        let seconds = self.window.end().saturating_sub(*self.window.start()) / SECOND;
        let mut recorder = match self.question.kind {
            SummaryKind::Timeline => Recorder::of_timeline(seconds),
            SummaryKind::RareOperations { .. } => Recorder::of_busy_timeline(seconds),
            SummaryKind::Side | SummaryKind::Attributes(_) => Recorder::default(),
        };
        recorder.dialect = self.question.dialect;
        recorder
    }

    pub fn looked(&self) -> Looked {
        let mut looked = self.plan.looked();
        looked.columns.extend(self.shared.iter().cloned());
        match self.question.kind {
            _ if self.only_counts() => {}
            SummaryKind::Side | SummaryKind::Timeline => looked.columns.extend(self.columns.all()),
            SummaryKind::RareOperations { .. } => {
                looked.columns.extend(self.columns.of_single_spans())
            }
            SummaryKind::Attributes(_) => {
                looked.columns.extend(attributes::columns());
                looked.tables = attributes::LEVELS.into();
            }
        }
        looked
    }
}
