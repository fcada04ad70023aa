//! Differences of lookups and searches, and the evidence that one trace gives about any difference.

use vivace_traceql::Intrinsic;

use super::{Explained, Judge, Unexplained};
use crate::compare::answer::{Answer, Difference, Item, Items, differences, first, sum, surplus};
use crate::compare::request::{Kind, Request};
use crate::compare::rules::{self, Rule};
use crate::compare::servers::{CANDIDATE, REFERENCE};
use crate::limits::VERIFIED_BEYOND_LIMIT;
use crate::query::Range;
use crate::time::SECOND;

/// The `limit` and `spss` of a search that has none.
const DEFAULT_LIMIT: usize = 20;
const DEFAULT_SPSS: usize = 3;

impl Judge<'_, '_> {
    /// Explains how the spans of one trace differ. Returns whether they differ at all.
    pub(super) fn spans(&mut self, sides: [&Items; 2], noun: &str) -> Result<bool, Unexplained> {
        let found = differences(Kind::Lookup, sides);
        for difference in &found {
            let rule = match sides.map(|side| side.get(&difference.item)) {
                [Some(span), None] | [None, Some(span)]
                    if first::<u64>(span, "end") / SECOND >= self.cutoff =>
                {
                    continue;
                }
                [Some(reference), Some(candidate)] => {
                    span_rule(reference, candidate, &difference.field)
                }
                _ => None,
            };
            self.rules
                .insert(rule.ok_or_else(|| difference.unexplained(noun, ""))?);
        }
        Ok(!found.is_empty())
    }

    pub(super) fn search(&mut self, answers: &[Answer; 2]) -> Explained {
        let limit = self.request.limit("limit").unwrap_or(DEFAULT_LIMIT);
        let spss = self.request.limit("spss").unwrap_or(DEFAULT_SPSS);
        let mut sides = answers.each_ref().map(|answer| answer.items.clone());
        for lacking in [REFERENCE, CANDIDATE] {
            if answers[lacking].items.len() >= limit {
                self.find_beyond_limit(&mut sides, lacking)?;
            }
        }
        for difference in differences(Kind::Search, sides.each_ref()) {
            let traces = sides.each_ref().map(|side| side.get(&difference.item));
            // Which of the matching spans a server lists up to `spss` is its choice.
            let is_unlisted = |side: usize| {
                difference.values[side].is_none()
                    && traces[side].is_some_and(|trace| lists_only_some_spans(trace, spss))
            };
            if !(difference.field.starts_with("span ")
                && (is_unlisted(REFERENCE) || is_unlisted(CANDIDATE)))
            {
                // At its limit, Tempo stops before it has seen all parts of the traces that it returns.
                let stopped_at =
                    traces[REFERENCE].filter(|_| answers[REFERENCE].items.len() >= limit);
                self.trace(
                    &difference.item,
                    &difference,
                    "trace",
                    stopped_at.map(total_spans),
                )?;
            }
        }
        Ok(())
    }

    /// Asks the server that has reached the limit for the traces that only the other has returned, and adds those that match.
    fn find_beyond_limit(&mut self, sides: &mut [Items; 2], lacking: usize) -> Explained {
        let listing = 1 - lacking;
        let mut ids = Vec::from_iter(
            sides[listing]
                .keys()
                .filter(|id| !sides[lacking].contains_key(*id))
                .cloned(),
        );
        for unverified in ids.split_off(ids.len().min(VERIFIED_BEYOND_LIMIT)) {
            sides[listing].remove(&unverified);
        }
        let mut found = Items::new();
        if let Some(query) = self.request.query().filter(|_| !ids.is_empty()) {
            let conditions = Vec::from_iter(ids.iter().map(|id| is_trace(id))).join(" || ");
            let request = self
                .request
                .clone()
                .with_query(format!("{{ {conditions} }} | {query}"))
                .with("limit", ids.len() + 1);
            let request = request.within(self.overlap(ids.iter().map(|id| &sides[listing][id])));
            found = self
                .servers
                .follow_up(lacking, request)
                .map(|answer| answer.items.clone())
                .unwrap_or_default();
        }
        for id in ids {
            let mut trace = found.remove(&id);
            if trace.is_none() {
                // The query as it is, over the time of this trace alone.
                let request = self
                    .request
                    .clone()
                    .within(self.overlap([&sides[listing][&id]]))
                    .with("limit", 200);
                let failed = |note| Unexplained {
                    subject: format!("trace {id}, which only one server has returned at its limit"),
                    note,
                    ..Unexplained::default()
                };
                let answer = self.servers.follow_up(lacking, request).map_err(failed)?;
                trace = answer.items.get(&id).cloned();
            }
            sides[lacking].extend(trace.map(|trace| (id.clone(), trace)));
            // The added condition can change which attributes the spans list.
            for trace in sides.iter_mut().filter_map(|side| side.get_mut(&id)) {
                trace.retain(|field, _| !field.starts_with("span "));
            }
        }
        Ok(())
    }

    /// The part of the request's range in which these traces of a search run.
    fn overlap<'t>(&self, traces: impl IntoIterator<Item = &'t Item>) -> Range {
        let (mut start, mut end) = (u64::MAX, 0);
        for trace in traces {
            let second = first::<u64>(trace, "start") / SECOND;
            (start, end) = (
                start.min(second),
                end.max(second + first::<u64>(trace, "milliseconds") / 1_000 + 2),
            );
        }
        let start = start.clamp(self.range.start, self.range.end - 1);
        Range {
            start,
            end: end.clamp(start + 1, self.range.end),
        }
    }

    /// Explains a difference by the trace that causes it. `seen_spans`: how many of its spans the reference has looked at, if known.
    pub(super) fn trace(
        &mut self,
        id: &str,
        difference: &Difference,
        noun: &str,
        seen_spans: Option<f64>,
    ) -> Explained {
        let failed = |note: String| difference.unexplained(noun, note);
        let candidate = self
            .servers
            .follow_up(CANDIDATE, Request::lookup(id))
            .map_err(failed)?;
        let reference = self.servers.follow_up(REFERENCE, Request::lookup(id));
        // First the stored spans: no rule about queries may hide a span that is missing or changed.
        if let Ok(reference) = &reference
            && self.spans(
                [&reference.items, &candidate.items],
                &format!("trace {id}, span"),
            )?
        {
            return Ok(());
        }
        if candidate.items.is_empty() {
            return Err(failed(match reference {
                Ok(_) => "neither server finds the trace by its ID".to_owned(),
                Err(_) => "the candidate does not find the trace by its ID".to_owned(),
            }));
        }
        let is_of_root = ["root service", "name"].contains(&difference.field.as_str());
        let [ours, theirs] =
            (difference.values.each_ref()).map(|span| span.as_deref().and_then(name_and_times));
        let is_of_attributes =
            difference.field.starts_with("span ") && ours.is_some() && ours == theirs;
        let is_of_numbering =
            is_of_attributes && self.facts.fields.iter().any(rules::is_nested_set);
        let is_of_tree = (is_of_root && rules::has_unusual_root(&candidate.items))
            || (is_of_numbering && rules::has_unusual_tree(&candidate.items));
        // A lookup repairs such a span, and a search reports the trace's duration as its block has it.
        let last_span = (candidate.items.values()).max_by_key(|span| first::<u64>(span, "end"));
        if difference.field == "milliseconds"
            && last_span.is_some_and(|span| span["start"] == span["end"])
        {
            return self.documented(rules::NEGATIVE_DURATION);
        }
        let rule = is_of_tree.then_some(rules::TREE);
        if let Some(rule) = rule.or_else(|| self.facts.rule_for(&candidate.items)) {
            return self.documented(rule);
        }
        if self.is_omitted_by_union(id, difference).map_err(failed)? {
            return self.documented(rules::UNION);
        }

        // A search for the trace alone shows the largest part of it that the reference evaluates.
        let stored = reference
            .map_err(failed)?
            .items
            .values()
            .map(|span| span["kind"].len() as f64)
            .sum::<f64>();
        let request = Request::search(&format!("{{ {} }}", is_trace(id))).within(self.range);
        let searched = self.servers.follow_up(REFERENCE, request).map_err(failed)?;
        let rule = match searched
            .items
            .get(id)
            .map(|trace| first::<f64>(trace, "matched spans"))
        {
            _ if stored == 0.0 => {
                return Err(failed(
                    "the reference does not find the trace by its ID".to_owned(),
                ));
            }
            None => rules::BLOCK_TIMES,
            Some(largest_part) if largest_part.min(seen_spans.unwrap_or(stored)) < stored => {
                rules::SPLIT_TRACE
            }
            Some(largest_part) if largest_part > stored => rules::DUPLICATES,
            _ if self.facts.has_tempo_accident => rules::EVALUATION,
            _ if self.filters_by_negative_duration() => rules::NEGATIVE_DURATION,
            _ => {
                return Err(failed(format!(
                    "both servers have the same spans of trace {id}"
                )));
            }
        };
        self.documented(rule)
    }

    /// Whether the reference lacks an ancestor, in a trace with a span on both sides of a union operator.
    fn is_omitted_by_union(&mut self, id: &str, difference: &Difference) -> Result<bool, String> {
        let span = difference.field.strip_prefix("span ");
        let omitted = span.filter(|_| difference.values[REFERENCE].is_none());
        if omitted.is_none() && difference.field != "matched spans" {
            return Ok(false);
        }
        for sides in self.facts.unions.clone() {
            let mut query = format!("{{ {} && {} }}", is_trace(id), sides.both);
            if let Some(span) = omitted {
                query += &format!(" && {{ span:id = {span:?} && {} }}", sides.upper);
            }
            let request = Request::search(&query).within(self.range);
            if !self.servers.follow_up(CANDIDATE, request)?.items.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the query filters by duration while the reference has a span with a negative one, which makes Tempo skip pages.
    fn filters_by_negative_duration(&mut self) -> bool {
        let filters = self.facts.comparisons.iter().any(|(field, ..)| {
            matches!(
                field,
                vivace_traceql::Field::Intrinsic(Intrinsic::Duration | Intrinsic::TraceDuration)
            )
        });
        filters
            && ["min", "max"].iter().any(|function| {
                let request =
                    Request::metrics(&format!("{{ }} | {function}_over_time(duration)"), true)
                        .within(self.range);
                // Read without a sign, a negative duration lasts for centuries.
                let is_impossible =
                    |series: &Item| !(0.0..1e9).contains(&first::<f64>(series, "value"));
                self.servers
                    .follow_up(REFERENCE, request)
                    .is_ok_and(|answer| answer.items.values().any(is_impossible))
            })
    }
}

fn is_trace(id: &str) -> String {
    format!("trace:id = {:?}", id.trim_start_matches('0'))
}

/// The part of a span of a search that precedes its attributes.
fn name_and_times(span: &str) -> Option<&str> {
    Some(span.split_once("ns {")?.0)
}

fn lists_only_some_spans(trace: &Item, spss: usize) -> bool {
    let listed = trace
        .iter()
        .filter(|(field, _)| field.starts_with("span "))
        .map(|(_, spans)| spans.len());
    let matched = trace
        .get("matched spans")
        .into_iter()
        .flatten()
        .filter_map(|set| set.split(' ').next()?.parse::<usize>().ok());
    (spss..matched.sum()).contains(&listed.sum())
}

fn total_spans(trace: &Item) -> f64 {
    sum(trace
        .iter()
        .filter(|(field, _)| field.starts_with("spans of "))
        .flat_map(|(_, counts)| counts))
}

/// Brackets inside a quoted string belong to the value, and stay.
fn without_array_brackets(values: &[String]) -> String {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let mut text = values.concat();
    text.retain(|letter| {
        is_quoted ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_quoted || !matches!(letter, '[' | ']')
    });
    text
}

/// The rule that explains why a field of a stored span differs.
fn span_rule(reference: &Item, candidate: &Item, field: &str) -> Option<Rule> {
    let values = |span: &Item, field: &str| span.get(field).cloned().unwrap_or_default();
    let distinct = |span: &Item, field: &str| {
        let mut values = values(span, field);
        values.dedup();
        values
    };
    let (ours, theirs) = (values(reference, field), values(candidate, field));
    let (start, end) = (
        first::<u64>(reference, "start"),
        first::<u64>(reference, "end"),
    );
    let reports = [reference, candidate].map(|span| span["kind"].len());
    let has_same = |field| distinct(reference, field) == distinct(candidate, field);
    let has_copies = reports[REFERENCE] > reports[CANDIDATE]
        && ["start", "end"].into_iter().all(has_same)
        && surplus(&theirs, &ours).is_empty();
    let has_other_reports =
        reports[CANDIDATE] > reports[REFERENCE] && surplus(&ours, &theirs).is_empty();
    if (has_copies || has_other_reports) && has_same("kind") {
        Some(rules::DUPLICATES)
    } else if field == "end" && end < start && first::<u64>(candidate, "end") == start {
        Some(rules::NEGATIVE_DURATION)
    } else if without_array_brackets(&ours) == without_array_brackets(&theirs) {
        // One block has an array of one value, and a copy of the span in another has the value.
        Some(rules::MANY_VALUES)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_brackets_of_an_array_are_a_documented_difference() {
        let span = |value: &str| {
            let fields = [("kind", "server"), ("span.a", value)];
            Item::from_iter(fields.map(|(key, value)| (key.to_owned(), vec![value.to_owned()])))
        };
        for (reference, candidate, is_documented) in [
            (r#"["a[0]"]"#, r#""a[0]""#, true),
            (r#"["a\\"]"#, r#""a\\""#, true),
            ("1", "[1]", true),
            (r#""a[0]""#, r#""a0""#, false),
            (r#""[]""#, r#""""#, false),
            (r#""\"[a]""#, r#""\"a""#, false),
        ] {
            assert_eq!(
                span_rule(&span(reference), &span(candidate), "span.a"),
                is_documented.then_some(rules::MANY_VALUES),
                "{reference} {candidate}"
            );
        }
    }
}
