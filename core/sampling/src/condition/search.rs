//! Regular expressions that match anywhere in a value, as the collector's do. TraceQL's match whole values.

use vivace_traceql::regex::Pattern;
use vivace_traceql::{Compare, Expr, Field, Static};

use super::{Refusal, all_of, compare};
use crate::limits::MAX_TEXT_BYTES;
use crate::problem::Code;

/// A pattern in a group of its own, in which a dot is no line break.
pub(crate) struct Search(String);

impl Search {
    pub fn new(pattern: &str) -> Result<Self, Refusal> {
        if pattern.len() > MAX_TEXT_BYTES {
            let message = format!("a regular expression has at most {MAX_TEXT_BYTES} bytes");
            return Err(Refusal::new(Code::BadRegex, message));
        }
        Pattern::read(pattern).map_err(|error| Refusal::new(Code::BadRegex, error.to_string()))?;
        // A `\Q` without its end would quote the closing parenthesis.
        let closed = [format!("(?-s:{pattern})"), format!("(?-s:{pattern}\\E)")].map(Self);
        let found = closed.into_iter().find(Self::is_valid);
        found.ok_or_else(|| Refusal::new(Code::BadRegex, "the regular expression is too complex"))
    }

    /// One search for any of several, unless that is too complex.
    pub fn joined(all: Vec<Self>) -> Vec<Self> {
        let groups: Vec<&str> = all.iter().map(|search| search.0.as_str()).collect();
        let joined = Self(format!("(?:{})", groups.join("|")));
        match all.len() > 1 && joined.is_valid() {
            true => vec![joined],
            false => all,
        }
    }

    /// `takes_empty`: whether the empty value may match.
    pub fn on(&self, field: &Field, takes_empty: bool) -> Expr {
        let regex = |pattern: &str| compare(field, Compare::Regex, Static::String(pattern.into()));
        let matches = regex(&self.whole());
        match takes_empty || !self.is_match("") {
            true => matches,
            false => all_of(vec![matches, regex(".+")]),
        }
    }

    pub fn is_match(&self, text: &str) -> bool {
        let matcher = vivace_traceql::Matcher::new(&self.whole());
        matcher.is_ok_and(|matcher| matcher.is_match(text.as_bytes()))
    }

    fn is_valid(&self) -> bool {
        Pattern::read(&self.whole()).is_ok()
    }

    fn whole(&self) -> String {
        format!(".*{}.*", self.0)
    }
}
