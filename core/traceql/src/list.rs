//! `field in (…)` and `field not in (…)` (traceql.md §2.4).
//!
//! A list stands for comparisons with `=` or `!=`. No tree has a node for it, so whatever reads a tree needs no case for it.

use std::borrow::Cow;
use std::ops::Range;

use crate::ast::{BinaryOp, Compare, Expr, Field, Static};
use crate::chain::{Growing, Logic, TooDeep};
use crate::error::ParseError;
use crate::lexer::{Lexed, Lexer, Token, words};
use crate::limits::MAX_LIST_TEXT_BYTES;
use crate::types::Type;

/// What a comparison adds to the text of its field and its value, at most: ` != `, ` && ` and a pair of parentheses.
const COMPARISON_BYTES: usize = 10;

/// A field, and the values that it is compared with.
pub struct List<'a> {
    /// The field as it was written.
    subject: &'a str,
    is_negated: bool,
    values: Vec<Static>,
}

impl<'a> List<'a> {
    /// Reads a list, if one starts with the token `first` that the lexer has just given. `bytes` counts the text of all lists of the
    /// query when they are written as comparisons.
    pub fn read(
        lexer: &mut Lexer<'a>,
        first: &Token<'a>,
        (field, subject): (&Field, &'a str),
        bytes: &mut usize,
    ) -> Result<Option<Self>, ParseError> {
        let is_negated = match first {
            Token::Word("in") => false,
            Token::Word("not") => {
                let Lexed { token, start, .. } = lexer.next()?;
                if token != Token::Word("in") {
                    let message = format!("syntax error: unexpected {}", token.name());
                    let explanation = "expected `in` after `not`; a negation is written `!`";
                    return Err(ParseError::new(lexer.text(), start, message, explanation));
                }
                true
            }
            _ => return Ok(None),
        };
        let start = lexer.position();
        let values = lexer.list(Type::of_field(field))?;
        let texts = values.iter().map(|value| literal(value).len());
        *bytes = texts.fold(*bytes, |sum, text| {
            sum.saturating_add(subject.len() + text + COMPARISON_BYTES)
        });
        if *bytes > MAX_LIST_TEXT_BYTES {
            let message = format!(
                "the lists of the query are too long: written as comparisons they have {bytes} bytes, the limit is {MAX_LIST_TEXT_BYTES}"
            );
            return Err(lexer.error(start, message));
        }
        Ok(Some(Self {
            subject,
            is_negated,
            values,
        }))
    }

    fn compare(&self) -> Compare {
        match self.is_negated {
            true => Compare::NotEqual,
            false => Compare::Equal,
        }
    }

    /// Alternatives, each with the values whose comparisons must all hold. `!=` is false between types, so `not in` has an alternative
    /// for each type.
    fn alternatives(&self) -> Vec<Vec<&Static>> {
        if !self.is_negated {
            return self.values.iter().map(|value| vec![value]).collect();
        }
        let mut by_type: Vec<Vec<&Static>> = Vec::new();
        for value in &self.values {
            let is_alike = |known: &&mut Vec<&Static>| Type::of(known[0]).matches(Type::of(value));
            match by_type.iter_mut().find(is_alike) {
                Some(known) => known.push(value),
                None => by_type.push(vec![value]),
            }
        }
        by_type
    }

    /// The tree of the comparisons, each of which `compared` makes.
    pub fn tree(
        &self,
        field: &Field,
        compared: impl Fn(BinaryOp, Expr, Expr) -> Expr,
    ) -> Result<Growing<Expr>, TooDeep> {
        let (op, field) = (
            BinaryOp::Compare(self.compare()),
            Expr::Field(field.clone()),
        );
        let comparison = |value: &Static| {
            let value = Expr::Static(value.clone());
            Growing::new(compared(op, field.clone(), value), 2)
        };
        let all = |values: Vec<&Static>| joined(Logic::And, values.into_iter().map(comparison));
        let alternatives = self.alternatives().into_iter().filter_map(all);
        joined(Logic::Or, alternatives).unwrap_or_else(|| match self.is_negated {
            true => Growing::new(Expr::Exists(Box::new(field.clone())), 2),
            false => Growing::new(Expr::Static(Static::Bool(false)), 1),
        })
    }

    /// A text in parentheses that reads as the same tree.
    fn text(&self) -> String {
        let (subject, op) = (self.subject, self.compare().symbol());
        let comparison = |value: &&Static| format!("{subject} {op} {}", literal(value));
        let all = |values: &Vec<&Static>| {
            let comparisons: Vec<_> = values.iter().map(comparison).collect();
            format!("({})", comparisons.join(" && "))
        };
        let alternatives: Vec<_> = self.alternatives().iter().map(all).collect();
        match (alternatives.is_empty(), self.is_negated) {
            (true, true) => format!("({subject} != nil)"),
            (true, false) => "(false)".to_owned(),
            (false, _) => format!("({})", alternatives.join(" || ")),
        }
    }
}

/// None: there are no terms.
fn joined(
    logic: Logic,
    terms: impl Iterator<Item = Result<Growing<Expr>, TooDeep>>,
) -> Option<Result<Growing<Expr>, TooDeep>> {
    terms.reduce(|left, right| Growing::join(logic, left?, right?))
}

fn literal(value: &Static) -> String {
    match value {
        Static::Int(i64::MIN) => "minInt".to_owned(),
        value => value.to_string(),
    }
}

/// The same query with comparisons in the place of its lists, which releases up to 0.5 do not know.
///
/// The text need not parse: filters of tag requests may be half-typed. From the first list that cannot be read on, it is unchanged.
pub fn without_lists(text: &str) -> Cow<'_, str> {
    let (mut rewritten, mut copied) = (String::new(), 0);
    for (place, list) in lists(text) {
        rewritten.push_str(&text[copied..place.start]);
        rewritten.push_str(&list.text());
        copied = place.end;
    }
    match copied {
        0 => text.into(),
        _ => (rewritten + &text[copied..]).into(),
    }
}

/// Whether a query has `in ()` or `not in ()`, which its tree does not show.
pub fn has_empty_list(text: &str) -> bool {
    lists(text).iter().any(|(_, list)| list.values.is_empty())
}

/// Returns the lists of a text up to the first that cannot be read, each with its bytes from its field on.
fn lists(text: &str) -> Vec<(Range<usize>, List<'_>)> {
    let is_word = |(at, word): (usize, &str)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    };
    if !text.match_indices("in").any(is_word) {
        return Vec::new();
    }
    let (mut lexer, mut lists) = (Lexer::new(text), Vec::new());
    // What the token before has begun or was, and where.
    let (mut scope, mut field) = (None, None::<(Field, usize, usize)>);
    let mut bytes = 0;
    loop {
        let Ok(Lexed { token, start, end }) = lexer.next() else {
            (scope, field) = (None, None);
            match lexer.skip().is_empty() {
                true => break,
                false => continue,
            }
        };
        if let Some((field, from, to)) = field.take() {
            match List::read(&mut lexer, &token, (&field, &text[from..to]), &mut bytes) {
                Ok(None) => {}
                Ok(Some(list)) => {
                    lists.push((from..lexer.position(), list));
                    continue;
                }
                Err(_) => break,
            }
        }
        let intrinsic = |intrinsic, from| (Field::Intrinsic(intrinsic), from, end);
        match (scope.take(), token) {
            (_, Token::End) => break,
            (_, Token::Scope(name)) => scope = Some((name, start)),
            (_, Token::Attribute(one)) => field = Some((Field::Attribute(one), start, end)),
            (Some((name, from)), Token::Word(word)) => {
                field = words::scoped_intrinsic(name, word).map(|one| intrinsic(one, from));
            }
            (None, Token::Word(word)) => {
                field = words::intrinsic(word).map(|one| intrinsic(one, start));
            }
            _ => {}
        }
    }
    lists
}
