//! Compares two sides: their operations, and the attributes of the affected traces.

use serde::Serialize;
use vivace_boxed::boxed;
use vivace_causes::limits::PROFILES;
use vivace_causes::{
    AttributeReport, Change, ChangeReport, Comparison, Deploy, Period, Profiles, Report, Summary,
    SummaryDialect, SummaryKind, rank, rank_change,
};
use vivace_protocol::internal::{CausesQuestion, TraceSelection};
use vivace_shards::memory::{Kind, try_charge};

use super::SECOND;
use super::summaries::{Analysis, PILOT_RATE, Sources, Summarized, by_size};
use crate::error::QueryError;
use crate::run::no_memory;
use crate::source::TraceSourceError;

/// A side with more traces is sampled down to about as many.
pub(super) const SIDE_TRACES: f64 = 200_000.0;
/// The same if the pilot has found no trace of the baseline. That has a few hundred at most, and limits what a comparison can show.
const TRACES_WITHOUT_BASELINE: f64 = 20_000.0;
/// Affected traces are few, so more of them are counted.
const AFFECTED_PILOT_RATE: f64 = 1.0 / 8.0;
/// Of the critical path, in a response for a language model.
const ROWS_FOR_MODELS: usize = 10;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Ranking {
    #[serde(flatten)]
    pub report: Report,
    /// Unix seconds, as the parameters take them.
    start: u64,
    end: u64,
    baseline_start: u64,
    baseline_end: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    excluded: Vec<Period>,
    sample_rate: f64,
    baseline_sample_rate: f64,
    #[serde(flatten)]
    pub found: Option<FoundChanges>,
}

/// With `baseline=auto`, if the status is `changed`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FoundChanges {
    /// These three are of the first change.
    pub changed_at: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<u64>,
    pub deploys: Vec<Deploy>,
    pub changes: Vec<ChangeReport>,
}

impl Ranking {
    pub fn new(report: Report, [baseline, observed]: [&CausesQuestion; 2]) -> Self {
        let excluded = baseline.excluded.iter().chain(&observed.excluded);
        Self {
            report,
            start: observed.traces.window.start() / SECOND,
            end: observed.traces.window.end() / SECOND,
            baseline_start: baseline.traces.window.start() / SECOND,
            baseline_end: baseline.traces.window.end() / SECOND,
            excluded: excluded
                .map(|times| Period {
                    start: times.start() / SECOND,
                    end: times.end().div_ceil(SECOND),
                })
                .collect(),
            baseline_sample_rate: baseline.sample.rate,
            sample_rate: observed.sample.rate,
            found: None,
        }
    }

    pub fn shorten_for_models(&mut self) {
        self.report.critical_path.truncate(ROWS_FOR_MODELS);
        self.excluded.clear();
        for change in self.found.iter_mut().flat_map(|found| &mut found.changes) {
            change.series.clear();
            change.mean_series.clear();
        }
    }
}

impl Analysis<'_> {
    #[boxed]
    pub async fn rank_given(
        &mut self,
        [baseline, observed]: &[TraceSelection; 2],
    ) -> Result<Ranking, QueryError> {
        let (own, other) = (&baseline.window, &observed.window);
        let mut sides = [baseline, observed].map(|traces| self.question(traces));
        sides[0].except =
            (own.start() <= other.end() && other.start() <= own.end()).then(|| observed.clone());
        let mut most = SIDE_TRACES;
        for side in &mut sides {
            let pilot = self.pilot(side, PILOT_RATE, Sources::WithRecent).await?;
            side.sample = pilot.sample_of(most);
            if pilot.traces == 0.0 {
                most = TRACES_WITHOUT_BASELINE;
            }
        }
        let ranking = self.rank(&sides, None).await?;
        self.with_attributes(ranking, &sides).await
    }

    #[boxed]
    pub async fn rank(
        &mut self,
        sides: &[CausesQuestion; 2],
        change: Option<Change>,
    ) -> Result<Ranking, QueryError> {
        let after = self.summarize(&sides[1], Sources::WithRecent).await?;
        let before = self.summarize(&sides[0], Sources::WithRecent).await?;
        let summaries = [before.summary, after.summary];
        // Ranking makes tables of references, and at most two copies.
        let bytes = summaries.iter().map(Summary::memory_bytes).sum::<usize>();
        let _ranking = try_charge(2 * bytes as u64, Kind::Query).map_err(no_memory)?;
        let report = by_size(
            summaries.iter().map(Summary::rows).sum(),
            move || match change {
                Some(change) => rank_change(&summaries[0], &summaries[1], &change),
                None => rank(&summaries[0], &summaries[1]),
            },
        );
        let mut report = report.await?;
        for (side, name) in [(&sides[1], "the traces"), (&sides[0], "the baseline")] {
            if side.sample.rate < 1.0 {
                report.message += &format!(
                    " Used a sample of {:.2}% of {name}.",
                    100.0 * side.sample.rate
                );
            }
        }
        Ok(Ranking::new(report, sides.each_ref()))
    }

    /// Adds whom the findings hit, which takes one more pass over the observed traces.
    #[boxed]
    pub async fn with_attributes(
        &mut self,
        mut ranking: Ranking,
        [baseline, observed]: &[CausesQuestion; 2],
    ) -> Result<Ranking, QueryError> {
        let Some((comparisons, share)) = ranking
            .report
            .comparisons()
            .filter(|_| self.dialect != SummaryDialect::Release03)
        else {
            return Ok(ranking);
        };
        let question = CausesQuestion {
            kind: SummaryKind::Attributes(comparisons),
            sample: observed.sample.reduced(share),
            ..observed.clone()
        };
        let Summarized {
            summary,
            charge: _charge,
        } = match self.summarize(&question, Sources::WithRecent).await {
            Err(QueryError::Source(TraceSourceError::TooLarge(why))) => {
                ranking.report.message += &format!(" Attributes were not compared: {why}.");
                return Ok(ranking);
            }
            summarized => summarized?,
        };
        let (mut ranking, summary) = by_size(summary.rows(), move || {
            ranking.report.add_attributes(&summary);
            (ranking, summary)
        })
        .await?;
        // If a fault hits all observed traces of an operation, only the baseline can show what is new in them.
        let Some((comparison, share)) = ranking.report.baseline_comparison() else {
            return Ok(ranking);
        };
        let question = CausesQuestion {
            kind: SummaryKind::Attributes(vec![comparison]),
            sample: baseline.sample.reduced(share),
            ..baseline.clone()
        };
        let Summarized {
            summary: earlier,
            charge: _charge,
        } = match self.summarize(&question, Sources::WithRecent).await {
            Err(QueryError::Source(TraceSourceError::TooLarge(_))) => return Ok(ranking),
            summarized => summarized?,
        };
        by_size(summary.rows(), move || {
            ranking.report.add_new_values(&earlier, &summary);
            ranking
        })
        .await
    }

    #[boxed]
    pub async fn compare_attributes(
        &mut self,
        [all, affected]: &[TraceSelection; 2],
    ) -> Result<AttributeReport, QueryError> {
        let pilot = self
            .pilot(
                &self.question(affected),
                AFFECTED_PILOT_RATE,
                Sources::WithRecent,
            )
            .await?;
        let question = CausesQuestion {
            kind: SummaryKind::Attributes(vec![Comparison {
                affected: affected.query.to_string(),
                all: all.query.to_string(),
            }]),
            sample: pilot.sample_of(2.0 * PROFILES[1] as f64),
            ..self.question(all)
        };
        let Summarized {
            summary,
            charge: _charge,
        } = self.summarize(&question, Sources::WithRecent).await?;
        by_size(summary.rows(), move || {
            summary
                .profiles(0)
                .map(Profiles::report)
                .unwrap_or_default()
        })
        .await
    }
}
