//! What an answer lacks. Jaeger's messages have no status, so each form says it in its own way.

use std::collections::BTreeMap;

use vivace_protocol::internal::Gaps;
use vivace_shards::http::Response;

use crate::error::QueryError;
use crate::partial;
use crate::source::TraceSourceError;

#[derive(Default)]
pub struct Missing {
    pub gaps: Gaps,
    /// Explanations by what `X-Vivace-Partial` says.
    other: BTreeMap<&'static str, String>,
}

impl Missing {
    pub fn add(&mut self, name: &'static str, why: String) {
        self.other.entry(name).or_insert(why);
    }

    pub fn merge(&mut self, other: &Self) {
        self.gaps.merge(&other.gaps);
        for (name, why) in &other.other {
            self.add(name, why.clone());
        }
    }

    pub fn has(&self, name: &str) -> bool {
        self.other.contains_key(name)
    }

    pub fn is_empty(&self) -> bool {
        self.gaps.is_empty() && self.other.is_empty()
    }

    pub fn messages(&self) -> Vec<String> {
        let gaps = (!self.gaps.is_empty()).then(|| self.gaps.to_string());
        gaps.into_iter()
            .chain(self.other.values().cloned())
            .collect()
    }

    /// For an answer that has no way to say that it is partial.
    pub fn check(&self) -> Result<(), QueryError> {
        if self.is_empty() {
            return Ok(());
        }
        let text = format!("the result is incomplete: {}", self.messages().join("; "));
        Err(match self.gaps.has_live_data() {
            true => TraceSourceError::Unavailable(text).into(),
            false => TraceSourceError::Failed(text).into(),
        })
    }

    /// "Not found", unless it may be in what is missing.
    pub fn not_found(&self, text: &'static str) -> QueryError {
        self.check().err().unwrap_or(QueryError::NotFound(text))
    }

    pub fn mark(&self, response: Response) -> Response {
        let response = partial::marked(response, &self.gaps);
        let names = self.other.keys();
        names.fold(response, |response, name| partial::lacking(response, name))
    }
}
