//! Regular expressions of RE2, on top of the `regex` crate (traceql.md §5.9).
//!
//! `Pattern` reads RE2's syntax in full, so that what it refuses is refused and what the crate reads otherwise (perl classes of
//! ASCII only, brackets within brackets, `\Q..\E`, octal numbers, `\C`) is rewritten. `Matcher` runs it.

mod class;
mod escape;
mod translate;

use ::regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::HirKind;
use thiserror::Error;

pub use translate::Pattern;

use crate::limits::{
    MAX_ERROR_TEXT_CHARS, MAX_REGEX_CACHE_BYTES, MAX_REGEX_NESTING, MAX_REGEX_PROGRAM_BYTES,
    MAX_REGEX_STATES,
};

/// A pattern that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RegexError {
    #[error("invalid regex: `{pattern}`: {why}")]
    Invalid { pattern: String, why: String },
    #[error("regex too complex: `{pattern}`: more than {MAX_REGEX_STATES} states")]
    TooComplex { pattern: String },
    #[error("regex nested too deep: `{pattern}`: more than {MAX_REGEX_NESTING} groups")]
    TooDeep { pattern: String },
}

impl RegexError {
    fn invalid(pattern: &str, why: impl Into<String>) -> Self {
        Self::Invalid {
            pattern: cut(pattern),
            why: why.into(),
        }
    }
}

fn cut(pattern: &str) -> String {
    match pattern.char_indices().nth(MAX_ERROR_TEXT_CHARS) {
        Some((end, _)) => format!("{}…", &pattern[..end]),
        None => pattern.to_owned(),
    }
}

/// A compiled pattern; it matches whole values: `^(?s:pattern)$`. Cloning is cheap.
///
/// Values are taken to be UTF-8: `.` and classes match no byte that is not part of a character.
#[derive(Clone, Debug)]
pub struct Matcher {
    pattern: Box<str>,
    program: Program,
}

#[derive(Clone, Debug)]
enum Program {
    /// `.*`
    Everything,
    /// No operator in it.
    Exact(Box<[u8]>),
    /// With a literal that every match contains, perhaps the empty one.
    Regex(Regex, Box<[u8]>),
}

/// The longest literal among the parts that a pattern is a concatenation of.
fn required_literal(pattern: &str, levels: u32) -> Box<[u8]> {
    let mut parser = ParserBuilder::new().utf8(false).nest_limit(levels).build();
    let Ok(hir) = parser.parse(pattern) else {
        return Box::default();
    };
    let parts = match hir.kind() {
        HirKind::Concat(parts) => &parts[..],
        _ => std::slice::from_ref(&hir),
    };
    let literals = parts.iter().filter_map(|part| match part.kind() {
        HirKind::Literal(literal) => Some(&literal.0),
        _ => None,
    });
    let longest = literals.max_by_key(|literal| literal.len());
    longest.cloned().unwrap_or_default()
}

impl Matcher {
    pub fn new(pattern: &str) -> Result<Self, RegexError> {
        let read = Pattern::read(pattern)?;
        let program = if read.matches_everything() {
            Program::Everything
        } else if let Some(literal) = read.literal() {
            Program::Exact(literal.as_bytes().into())
        } else {
            // Alternations, concatenations and repeats count as levels beside groups.
            let levels = u32::try_from(MAX_REGEX_NESTING * 4 + 20).unwrap_or(u32::MAX);
            let anchored = read.anchored();
            let regex = RegexBuilder::new(&anchored)
                .size_limit(MAX_REGEX_PROGRAM_BYTES)
                .dfa_size_limit(MAX_REGEX_CACHE_BYTES)
                .nest_limit(levels)
                .build();
            let regex = regex.map_err(|error| RegexError::invalid(pattern, error.to_string()))?;
            Program::Regex(regex, required_literal(&anchored, levels))
        };
        Ok(Self {
            pattern: pattern.into(),
            program,
        })
    }

    /// As it was given.
    pub fn pattern(&self) -> &str {
        &self.pattern
    }

    /// The whole value matches.
    #[inline]
    pub fn is_match(&self, value: &[u8]) -> bool {
        match &self.program {
            Program::Everything => true,
            Program::Exact(literal) => **literal == *value,
            Program::Regex(regex, _) => regex.is_match(value),
        }
    }

    /// Bytes that every matching value contains; empty if none are known.
    pub fn required(&self) -> &[u8] {
        match &self.program {
            Program::Everything => &[],
            Program::Exact(literal) | Program::Regex(_, literal) => literal,
        }
    }

    /// The only value that matches, if the pattern has no operator.
    pub fn exact(&self) -> Option<&[u8]> {
        match &self.program {
            Program::Exact(literal) => Some(literal),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_literals() {
        for (pattern, literal) in [
            (".*id = 1234.*", "id = 1234"),
            ("GET /[a-z]+/orders", "/orders"),
            ("abcd?", "abc"),
            ("(longest)?abc", "abc"),
            ("abc|xyz", ""),
            ("(?i)abc.*", ""),
            ("plain", "plain"),
            (".*", ""),
        ] {
            let matcher = Matcher::new(pattern).unwrap();
            assert_eq!(matcher.required(), literal.as_bytes(), "{pattern}");
        }
    }
}
