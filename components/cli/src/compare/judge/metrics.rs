//! Differences of metrics queries.
//!
//! Where Tempo's function has another definition, a follow-up query asks for the same definition on both sides. What differs after
//! that is traced to single spans: the range is halved until few enough spans are left to list them.

use std::collections::{BTreeMap, BTreeSet};

use vivace_sort::ColdSort;
use vivace_traceql::{
    Body, Field, Hint, MetricsExpr, MetricsFunction, MetricsQuery, Query, SecondStage, Static,
};

use super::{Explained, Judge, Unexplained};
use crate::compare::answer::{Answer, Difference, Items, differences, is_close, sum};
use crate::compare::request::{Kind, Request};
use crate::compare::rules::{self, Rule, measured_field};
use crate::compare::servers::{CANDIDATE, REFERENCE};
use crate::limits::LISTED_SPANS;
use crate::query::Range;
use crate::time;

impl Judge<'_, '_> {
    pub(super) fn metrics(&mut self, answers: &[Answer; 2]) -> Explained {
        let mut sides = answers.each_ref().map(|answer| answer.items.clone());
        let mut found = self.differing_samples(&sides);
        if !found.is_empty() {
            self.adopt(
                rules::NUMBERS,
                sides.each_ref().map(merge_equal_numbers),
                &mut sides,
                &mut found,
            );
        }
        if !found.is_empty() {
            self.align_definitions(&mut sides, &mut found);
        }
        let Some(smallest) = found.first() else {
            return Ok(());
        };
        let at = smallest
            .field
            .parse()
            .map(|millis: u64| format!("at {}", time::rfc3339(millis.saturating_mul(1_000_000))));
        let smallest = Difference {
            field: at.unwrap_or_default(),
            ..smallest.clone()
        };

        // A sample counts the step that ends at its time.
        let times =
            BTreeSet::from_iter(found.iter().map(|sample| sample.field.parse::<u64>().ok()));
        let step = (answers.iter().filter_map(|answer| answer.step).min())
            .unwrap_or((self.range.end - self.range.start) * 1_000);
        if let (Some(Some(earliest)), Some(Some(latest))) = (times.first(), times.last()) {
            let start = earliest.saturating_sub(step) / 1_000;
            self.range = Range {
                start,
                end: latest.div_ceil(1_000).max(start + 1),
            };
        }
        let mut explained_spans = 0.0;
        for query in self.facts.metrics.clone() {
            explained_spans += self.differing_spans(&query, &smallest)?;
        }
        // These spans must be enough to account for the samples.
        let total = found.iter().map(distance).sum::<f64>();
        let plain = self.request.query().and_then(|query| match query.body {
            Body::Metrics(MetricsExpr::Query(query)) if query.stages.is_empty() => {
                Some(query.function)
            }
            _ => None,
        });
        let needed_spans = match plain {
            Some(MetricsFunction::Compare { .. }) => return self.documented(rules::COMPARE),
            Some(MetricsFunction::CountOverTime) => total,
            Some(MetricsFunction::Rate) => total * step as f64 / 1_000.0,
            _ => times.len() as f64,
        };
        match explained_spans > 0.0 && explained_spans + 0.5 >= needed_spans {
            true => Ok(()),
            false => Err(smallest.unexplained(
                "series",
                "no difference between the servers' spans accounts for it",
            )),
        }
    }

    /// Leaves out samples that count recent spans, and series that have won a tie in `topk` or `bottomk`.
    fn differing_samples(&mut self, sides: &[Items; 2]) -> Vec<Difference> {
        let mut found = differences(Kind::Metrics, sides.each_ref());
        found.retain(|sample| sample.field.parse().unwrap_or(0) <= self.cutoff * 1_000);
        let ties = self.ties(&found);
        found.retain(|sample| !ties.contains(&(sample.item.clone(), sample.field.clone())));
        found
    }

    /// The series and times of the samples that one server has ranked in place of another series with the same value.
    fn ties(&mut self, found: &[Difference]) -> BTreeSet<(String, String)> {
        let Some(unranked) = self.request.query().and_then(without_ranking) else {
            return BTreeSet::new();
        };
        let mut by_time: BTreeMap<&str, Vec<&Difference>> = BTreeMap::new();
        for sample in found.iter().filter(|sample| sample.values.contains(&None)) {
            by_time.entry(&sample.field).or_default().push(sample);
        }
        by_time.retain(|_, samples| {
            let [ours, theirs] = [REFERENCE, CANDIDATE].map(|side| {
                let present = samples
                    .iter()
                    .filter(|sample| sample.values[side].is_some());
                let mut values = Vec::from_iter(present.map(|sample| sum(&sample.values[side])));
                values.cold_sort_by(f64::total_cmp);
                values
            });
            ours.len() == theirs.len() && ours.iter().zip(theirs).all(|(a, b)| is_close(*a, b))
        });
        let mut ties = Vec::from_iter(by_time.into_values().flatten().cloned());
        // The server that has left a series out must have it too. One server's answer suffices: the other may refuse so many series.
        let request = self.request.clone().with_query(unranked);
        let mut is_confirmed = false;
        for side in [REFERENCE, CANDIDATE] {
            if !ties.is_empty()
                && let Ok(all) = self.servers.follow_up(side, request.clone())
            {
                is_confirmed = true;
                ties.retain(|sample| {
                    let own = all
                        .items
                        .get(&sample.item)
                        .and_then(|series| series.get(&sample.field));
                    own.is_some_and(|own| is_close(sum(own), sum(sample.values.iter().flatten())))
                });
            }
        }
        ties.retain(|_| is_confirmed);
        BTreeSet::from_iter(ties.into_iter().map(|sample| (sample.item, sample.field)))
    }

    /// Goes on with other series if they are closer to each other, which the rule then explains.
    fn adopt(
        &mut self,
        rule: Rule,
        other: [Items; 2],
        sides: &mut [Items; 2],
        found: &mut Vec<Difference>,
    ) {
        let remaining = self.differing_samples(&other);
        if remaining.len() < found.len() {
            self.rules.insert(rule);
            (*sides, *found) = (other, remaining);
        }
    }

    /// Asks one server for what the other means by the query's function.
    fn align_definitions(&mut self, sides: &mut [Items; 2], found: &mut Vec<Difference>) {
        let Some(mut query) = self.request.query() else {
            return;
        };
        let mut rewritten = Vec::new();
        if (self.facts.metrics.iter())
            .any(|part| matches!(part.function, MetricsFunction::QuantileOverTime(..)))
        {
            query.hints.push(Hint {
                name: "quantiles".into(),
                value: Static::String("tempo".into()),
            });
            rewritten.push((rules::QUANTILES, CANDIDATE, query.to_string()));
        }
        if let [part] = &self.facts.metrics[..]
            && let Some(field) = measured_field(&part.function)
        {
            let pipeline = part.pipeline.to_string();
            let only = |condition: &str| {
                query.to_string().replacen(
                    &pipeline,
                    &format!("{pipeline} | {{ {field} {condition} }}"),
                    1,
                )
            };
            match part.function {
                MetricsFunction::HistogramOverTime(_) | MetricsFunction::QuantileOverTime(..)
                    if matches!(field, Field::Intrinsic(_)) =>
                {
                    rewritten.push((rules::SMALL_VALUES, CANDIDATE, only(">= 2ns")));
                }
                MetricsFunction::SumOverTime(Field::Attribute(_)) => {
                    // A missing value makes Tempo's sum start again, so it has less.
                    let has_less = |sample: &Difference| {
                        sum(&sample.values[REFERENCE]).abs() < sum(&sample.values[CANDIDATE]).abs()
                    };
                    rewritten.extend(
                        found
                            .iter()
                            .any(has_less)
                            .then(|| (rules::MISSING_VALUES, REFERENCE, only("!= nil"))),
                    );
                }
                MetricsFunction::HistogramOverTime(_) | MetricsFunction::QuantileOverTime(..) => {
                    rewritten.push((rules::SMALL_VALUES, CANDIDATE, only(">= 2")));
                    let values = Request::tag_values(&field.to_string())
                        .with("limit", 100)
                        .within(self.range);
                    let is_float = |value: &String| {
                        value.parse::<f64>().is_ok() && value.parse::<i64>().is_err()
                    };
                    if self
                        .servers
                        .follow_up(CANDIDATE, values)
                        .is_ok_and(|values| values.items.keys().any(is_float))
                    {
                        // Tempo skips floats, which no filter can select. The spans that count are compared in their place.
                        let count = self
                            .request
                            .clone()
                            .with_query(format!("{pipeline} | avg_over_time({field})"));
                        if let [Ok(reference), Ok(candidate)] = [REFERENCE, CANDIDATE]
                            .map(|side| self.servers.follow_up(side, count.clone()))
                        {
                            self.rules.insert(rules::SMALL_VALUES);
                            *found = self.differing_samples(&[
                                reference.items.clone(),
                                candidate.items.clone(),
                            ]);
                            return;
                        }
                    }
                }
                _ => {}
            }
        }
        for (rule, side, query) in rewritten {
            if !found.is_empty()
                && let Ok(answer) = self
                    .servers
                    .follow_up(side, self.request.clone().with_query(query))
            {
                let mut other = sides.clone();
                other[side] = answer.items.clone();
                self.adopt(rule, other, sides, found);
            }
        }
    }

    /// Finds and explains the spans that the servers count or measure differently. Returns their number.
    fn differing_spans(
        &mut self,
        query: &MetricsQuery,
        sample: &Difference,
    ) -> Result<f64, Unexplained> {
        let failed = |note: String| sample.unexplained("series", note);
        let mut functions = vec!["count_over_time()".to_owned()];
        functions
            .extend(measured_field(&query.function).map(|field| format!("avg_over_time({field})")));
        let groups = Vec::from_iter(query.by.iter().map(Field::to_string));
        // The kind tells the halves of a Zipkin span apart. A query can have five labels.
        let by_span = Vec::from_iter(
            ["trace:id", "span:id", "kind"]
                .map(str::to_owned)
                .into_iter()
                .chain(
                    groups
                        .iter()
                        .filter(|group| *group != "kind")
                        .take(2)
                        .cloned(),
                ),
        );
        let (mut windows, mut explained) = (vec![self.range], 0.0);
        while let Some(window) = windows.pop() {
            let mut ask = |function: &str, labels: &[String]| {
                let by = if labels.is_empty() {
                    String::new()
                } else {
                    format!(" by ({})", labels.join(", "))
                };
                let request =
                    Request::metrics(&format!("{} | {function}{by}", query.pipeline), true)
                        .within(window);
                let reference = self
                    .servers
                    .follow_up(REFERENCE, request.clone())
                    .map_err(failed)?;
                let candidate = self.servers.follow_up(CANDIDATE, request).map_err(failed)?;
                let sides = [&reference.items, &candidate.items];
                let totals = sides.map(|series| {
                    sum(series
                        .values()
                        .flat_map(|samples| samples.values().flatten()))
                });
                Ok::<_, Unexplained>((
                    differences(Kind::Metrics, sides),
                    totals[REFERENCE].max(totals[CANDIDATE]),
                ))
            };
            let (counts, spans) = ask(&functions[0], &groups)?;
            let differs = !counts.is_empty()
                || (functions.len() > 1 && !ask(&functions[1], &groups)?.0.is_empty());
            let middle = window.start.midpoint(window.end);
            if differs && spans > LISTED_SPANS && middle == window.start {
                return Err(failed(format!(
                    "the second after {} has too many spans to list them",
                    time::rfc3339(middle * time::SECOND)
                )));
            } else if differs && spans > LISTED_SPANS {
                windows.extend([
                    Range {
                        start: middle,
                        ..window
                    },
                    Range {
                        end: middle,
                        ..window
                    },
                ]);
            } else if differs {
                let listed = functions
                    .iter()
                    .map(|function| Ok(ask(function, &by_span)?.0))
                    .collect::<Result<Vec<_>, _>>()?;
                for (index, span) in listed
                    .iter()
                    .enumerate()
                    .flat_map(|(index, spans)| spans.iter().map(move |span| (index, span)))
                {
                    let is_count = index == 0;
                    explained += if is_count { distance(span) } else { 1.0 };
                    let [reference, candidate] = span.values.each_ref().map(sum);
                    if is_count && reference > candidate && candidate > 0.0 {
                        self.rules.insert(rules::DUPLICATES);
                    } else {
                        let id = span
                            .item
                            .split_once("trace:id=\"")
                            .and_then(|(_, rest)| rest.split('"').next());
                        self.trace(
                            &format!("{:0>32}", id.unwrap_or_default()),
                            span,
                            "span",
                            None,
                        )?;
                    }
                }
            }
        }
        Ok(explained)
    }
}

/// The query without `topk` and `bottomk`. None if it has neither.
fn without_ranking(mut query: Query) -> Option<String> {
    fn remove_ranking(expression: &mut MetricsExpr) {
        let is_filter = |stage: &SecondStage| matches!(stage, SecondStage::Filter(..));
        match expression {
            MetricsExpr::Query(query) => query.stages.retain(is_filter),
            MetricsExpr::Stages { inner, stages } => {
                stages.retain(is_filter);
                remove_ranking(inner);
            }
            MetricsExpr::Math { left, right, .. } => {
                remove_ranking(left);
                remove_ranking(right);
            }
            MetricsExpr::Constant(_) => {}
        }
    }
    let ranked = query.to_string();
    if let Body::Metrics(expression) = &mut query.body {
        remove_ranking(expression);
    }
    Some(query.to_string()).filter(|unranked| *unranked != ranked)
}

fn distance(sample: &Difference) -> f64 {
    (sum(&sample.values[REFERENCE]) - sum(&sample.values[CANDIDATE])).abs()
}

/// Joins series whose labels are equal as numbers, such as `1` and `1.0`.
fn merge_equal_numbers(series: &Items) -> Items {
    let mut merged = Items::new();
    for (labels, samples) in series {
        let joined = merged
            .entry(labels.replace(".0, ", ", ").replace(".0}", "}"))
            .or_default();
        for (time, values) in samples {
            let total = joined.entry(time.clone()).or_default();
            *total = vec![sum(total.iter().chain(values)).to_string()];
        }
    }
    merged
}
