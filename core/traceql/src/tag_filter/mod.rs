//! Filters of tag requests (traceql.md §8.4): of half-typed queries what is complete counts, and what is doubtful filters nothing.

mod expand;
mod repair;

use thiserror::Error;

use crate::ast::{Compare, Element, Field, Query, SpansetExpr, Static};
use crate::{parse, validate, without_lists};

/// What the spans must have whose tags or values are asked for.
#[derive(Clone, Debug, PartialEq)]
pub enum TagFilter {
    /// Nothing.
    All,
    /// All conditions of one group. Neither the groups nor any of them are empty.
    Groups(Vec<Vec<Condition>>),
}

/// A condition on one span.
#[derive(Clone, Debug, PartialEq)]
pub enum Condition {
    /// The field stands on the left: `5 < span.a` became `span.a > 5`.
    Compare {
        field: Field,
        op: Compare,
        value: Static,
    },
    Exists(Field),
    NotExists(Field),
}

impl Condition {
    pub fn field(&self) -> &Field {
        match self {
            Self::Compare { field, .. } | Self::Exists(field) | Self::NotExists(field) => field,
        }
    }
}

/// The filter has too many alternatives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("maximum condition groups reached (limit: {limit}): the filter has too many alternatives")]
pub struct TooManyGroups {
    /// `max_condition_groups_per_tag_query`
    pub limit: usize,
}

/// Reads the filter of a tag request. `limit` is the most groups that it may have; an unscoped tag asks for each group twice
/// (span and resource), so for one the caller gives half.
pub fn tag_filter(text: &str, limit: usize) -> Result<TagFilter, TooManyGroups> {
    if let Some(query) = valid(text) {
        return of_query(&query, limit);
    }
    // The values of a list need not be tokens, which a repair goes by.
    match repair::repair(&without_lists(text)).and_then(|text| valid(&text)) {
        Some(query) => of_query(&query, limit),
        None => Ok(TagFilter::All),
    }
}

fn valid(text: &str) -> Option<Query> {
    let query = parse(text).ok()?;
    validate(&query).is_ok().then_some(query)
}

/// Only the first stage counts, and only if it is a plain filter.
fn of_query(query: &Query, limit: usize) -> Result<TagFilter, TooManyGroups> {
    let first = query
        .search_pipeline()
        .and_then(|pipeline| pipeline.elements.first());
    match first {
        Some(Element::Spanset(SpansetExpr::Filter(expr))) => expand::expand(expr, limit),
        _ => Ok(TagFilter::All),
    }
}
