//! Differences of tag names and values.
//!
//! A server may list more than the range has, since it reads whole blocks, and less if it reaches a limit. So a tag that only one
//! server lists is looked for with a search.

use serde_json::Value;
use vivace_traceql::{Element, Field, Intrinsic, SpansetExpr};

use super::{Explained, Judge};
use crate::compare::answer::{Answer, Difference, differences};
use crate::compare::request::{Kind, Request};
use crate::compare::rules;
use crate::compare::servers::{CANDIDATE, REFERENCE, SIDES};
use crate::limits::VERIFIED_BEYOND_LIMIT;
use crate::query::identifier;

/// Near the default of `max_bytes_per_tag_values_query`, at which a server stops without saying so.
const TRUNCATED_BYTES: usize = 900_000;
/// The length of the conditions in one search.
const CONDITION_BYTES: usize = 3_000;

impl Judge<'_, '_> {
    pub(super) fn tags(&mut self, answers: &[Answer; 2]) -> Explained {
        let found = differences(Kind::Tags, answers.each_ref().map(|answer| &answer.items));
        let tag = self.tag();
        let lists_raw_numbers = tag.as_ref().is_some_and(|tag| {
            use Intrinsic::*;
            matches!(
                Field::parse(tag),
                Ok(Field::Intrinsic(
                    Status
                        | Kind
                        | Duration
                        | TraceDuration
                        | EventTimeSinceStart
                        | SpanId
                        | ParentId
                        | TraceId
                        | LinkTraceId
                        | LinkSpanId
                ))
            )
        });
        if lists_raw_numbers
            && !found.is_empty()
            && self
                .request
                .get("q")
                .is_none_or(|filter| filter.trim_matches(['{', ' ', '}']).is_empty())
        {
            return self.documented(rules::INTRINSIC_VALUES);
        }
        for lacking in [CANDIDATE, REFERENCE] {
            let listed = &answers[lacking].items;
            let limit = self.request.limit("limit");
            let is_truncated = answers[lacking].listed_tags >= limit.unwrap_or(usize::MAX)
                || listed
                    .keys()
                    .map(|key| key.len() + "string".len())
                    .sum::<usize>()
                    >= TRUNCATED_BYTES
                || self.request.limit("maxStaleValues").is_some();
            let missing = found
                .iter()
                .filter(|difference| difference.values[lacking].is_none())
                // No search can confirm a value that TraceQL cannot write, such as NaN. Beyond a limit it is no difference.
                .filter(|difference| {
                    let filter = format!("{{ {} }}", self.condition(&difference.item));
                    !is_truncated || vivace_traceql::parse(&filter).is_ok()
                });
            let mut missing = Vec::from_iter(missing.take(if is_truncated {
                VERIFIED_BEYOND_LIMIT
            } else {
                usize::MAX
            }));
            if lacking == CANDIDATE && tag.is_none() {
                self.remove_unsearchable(&mut missing);
            }
            let longest = missing
                .iter()
                .map(|difference| self.condition(&difference.item).len())
                .max();
            let mut batches = Vec::from_iter(
                missing
                    .chunks((CONDITION_BYTES / longest.unwrap_or(1)).max(1))
                    .rev(),
            );
            while let Some(batch) = batches.pop() {
                let (difference, noun) = (batch[0], if tag.is_some() { "value" } else { "tag" });
                let failed = |note: String| difference.unexplained(noun, note);
                let Some(trace) = self.find_trace(1 - lacking, batch).map_err(failed)? else {
                    if lacking == CANDIDATE && !self.facts.fields.is_empty() {
                        self.rules.insert(rules::TAG_FILTERS);
                    }
                    continue;
                };
                let has_spans = self.find_trace(lacking, batch).map(|trace| trace.is_some());
                if is_truncated && has_spans == Ok(true) {
                    continue;
                }
                if lacking == REFERENCE
                    && let Some(tag) = &tag
                {
                    let is_default = is_dedicated_by_default(tag);
                    // Values that do not fit the type of the column are listed.
                    let is_dedicated = match has_spans {
                        Ok(has_spans) => {
                            has_spans && (listed.is_empty() || is_default || missing.len() > 1)
                        }
                        Err(_) => listed.is_empty() && is_default,
                    };
                    if is_dedicated {
                        return self.documented(rules::DEDICATED_COLUMNS);
                    }
                }
                if batch.len() > 1 {
                    let size = if tag.is_some() {
                        batch.len().div_ceil(2)
                    } else {
                        1
                    };
                    batches.extend(batch.chunks(size).rev());
                } else if has_spans == Ok(false)
                    || tag.as_ref().is_some_and(|tag| tag.contains("root"))
                {
                    // The tag is a field that the request reads.
                    self.facts
                        .fields
                        .extend(Field::parse(tag.as_ref().unwrap_or(&difference.item)));
                    self.trace(&trace, difference, noun, None)?;
                } else {
                    let note = has_spans.map(|_| {
                        format!(
                            "the {} has spans with it, but does not list it",
                            SIDES[lacking]
                        )
                    });
                    let rule = self.unlisted_rule(lacking, &difference.item);
                    self.rules.insert(
                        rule.ok_or_else(|| failed(note.unwrap_or_else(|failure| failure)))?,
                    );
                }
            }
        }
        Ok(())
    }

    /// Removes the names that the candidate's spans have, but with values that no comparison matches.
    fn remove_unsearchable(&mut self, missing: &mut Vec<&Difference>) {
        while !missing.is_empty()
            && let Ok(Some(id)) = self.find_trace(
                CANDIDATE,
                &missing[..missing.len().min(VERIFIED_BEYOND_LIMIT)],
            )
            && let Ok(trace) = self.servers.follow_up(CANDIDATE, Request::lookup(&id))
        {
            let before = missing.len();
            for (field, values) in trace.items.values().flatten() {
                if let Some((scope, key)) = field
                    .split_once('.')
                    .filter(|_| values.iter().all(|value| is_unsearchable(value)))
                {
                    missing.retain(|name| {
                        ![identifier(scope, key), identifier("", key)].contains(&name.item)
                    });
                }
            }
            if missing.len() == before {
                return;
            }
            self.rules.insert(rules::UNSEARCHABLE_TAGS);
        }
    }

    /// The rule that explains why a server does not list a tag of its spans.
    fn unlisted_rule(&mut self, lacking: usize, key: &str) -> Option<rules::Rule> {
        let has_incomplete_filter = self
            .request
            .get("q")
            .is_some_and(|filter| !filter.is_empty())
            && self.request.query().is_none();
        if lacking == CANDIDATE || self.tag().is_some() {
            return (lacking == CANDIDATE && has_incomplete_filter).then_some(rules::TAG_FILTERS);
        }
        let values = Request::tag_values(key).with("limit", 1).within(self.range);
        if is_dedicated_by_default(key)
            || self
                .servers
                .follow_up(REFERENCE, values)
                .is_ok_and(|values| values.items.is_empty())
        {
            return Some(rules::DEDICATED_COLUMNS);
        }
        let is_of_resource = |field: &Field| field.to_string().starts_with("resource.");
        (!self.facts.fields.is_empty()
            && self.facts.fields.iter().all(is_of_resource)
            && !key.starts_with("resource.")
            && !key.starts_with("instrumentation."))
        .then_some(rules::TAG_FILTERS)
    }

    /// The field whose values are requested, as TraceQL writes it.
    fn tag(&self) -> Option<String> {
        let tag = self.request.tag()?;
        Some(match tag.as_str() {
            _ if self.request.path[1] == "v2" => tag,
            "name" => tag,
            "service.name" => identifier("resource", &tag),
            _ => identifier("", &tag),
        })
    }

    /// The condition of the spans that have this name or value.
    fn condition(&self, key: &str) -> String {
        let unquoted = key.trim_matches('"');
        match self.tag() {
            // Version 1 of the API gives neither the types of values nor the scopes of names.
            Some(tag) if self.request.path[1] != "v2" && unquoted.parse::<u64>().is_ok() => {
                format!("{tag} = {key} || {tag} = {unquoted}")
            }
            Some(tag) => format!("{tag} = {key}"),
            None if key.starts_with('.') => ["", "event", "link", "instrumentation"]
                .map(|scope| format!("{scope}{key} != nil"))
                .join(" || "),
            None => format!("{key} != nil"),
        }
    }

    /// The ID of a trace in the range that passes the request's filter, and has one of these names or values.
    fn find_trace(&mut self, side: usize, batch: &[&Difference]) -> Result<Option<String>, String> {
        let mut condition = Vec::from_iter(
            batch
                .iter()
                .map(|difference| self.condition(&difference.item)),
        )
        .join(" || ");
        if let Some(query) = self
            .request
            .query()
            .filter(|_| !self.facts.fields.is_empty())
            && let Some(Element::Spanset(SpansetExpr::Filter(filter))) = query
                .search_pipeline()
                .and_then(|pipeline| pipeline.elements.first())
        {
            condition = format!("({filter}) && ({condition})");
        }
        let request = Request::search(&format!("{{ {condition} }}"))
            .with("limit", 1)
            .within(self.range);
        Ok(self
            .servers
            .follow_up(side, request)?
            .items
            .keys()
            .next()
            .cloned())
    }
}

fn is_dedicated_by_default(tag: &str) -> bool {
    let columns = vivace_config::blocks::storage::default_columns();
    Field::parse(tag)
        .is_ok_and(|field| columns.iter().any(|column| column.name == field.bare_key()))
}

/// Whether a value is anything but a scalar, or an array of scalars of one type.
fn is_unsearchable(value: &str) -> bool {
    let kind = |json: &Value| (std::mem::discriminant(json), json.is_f64());
    match serde_json::from_str(value) {
        Ok(Value::Array(all)) => all.first().is_none_or(|first| {
            first.is_array() || all.iter().any(|other| kind(other) != kind(first))
        }),
        Ok(json) => json.is_object(),
        // Bytes, maps and nil are not written as JSON. Neither are infinities.
        Err(_) => value.parse::<f64>().is_err(),
    }
}
