//! The values behind `in` (traceql.md §1.7): as people write them, and as Grafana writes a variable with several values.

use super::{Lexer, Token, number, shorten, string, words};
use crate::ast::{Static, UnaryOp};
use crate::error::ParseError;
use crate::fold;
use crate::limits::MAX_LIST_VALUES;
use crate::types::Type;

const BRACKETS: [(char, char); 3] = [('(', ')'), ('[', ']'), ('{', '}')];

impl<'a> Lexer<'a> {
    /// Reads a list in its brackets. `of` is the type of the field that it is for.
    pub fn list(&mut self, of: Type) -> Result<Vec<Static>, ParseError> {
        let Some(outer) = self.open_bracket()? else {
            return Err(self.not_in_list("expected a list such as `(\"a\", \"b\")` after `in`"));
        };
        // The formats `json`, `glob` and `regex` bring brackets of their own.
        let inner = self.open_bracket()?;
        let close = inner.unwrap_or(outer);
        let mut values = Vec::new();
        while !self.take(&[close])? {
            if !values.is_empty() && !self.take(&[',', '|'])? {
                return Err(self.not_in_list(format!("expected `,` or `{close}` in the list")));
            }
            if values.len() == MAX_LIST_VALUES {
                let message = format!("a list has more than {MAX_LIST_VALUES} values");
                return Err(self.error(self.at, message));
            }
            values.push(self.value(of)?);
        }
        if inner.is_some() && !self.take(&[outer])? {
            return Err(self.not_in_list(format!("expected `{outer}` after the list")));
        }
        Ok(values)
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    /// Passes over blanks, and over one of these ASCII characters if it is next.
    fn take(&mut self, any: &[char]) -> Result<bool, ParseError> {
        self.skip_blanks()?;
        let is_next = self.rest().starts_with(any);
        self.at += usize::from(is_next);
        Ok(is_next)
    }

    /// Passes over an opening bracket, and returns the one that closes it.
    fn open_bracket(&mut self) -> Result<Option<char>, ParseError> {
        for (open, close) in BRACKETS {
            if self.take(&[open])? {
                return Ok(Some(close));
            }
        }
        Ok(None)
    }

    fn not_in_list(&self, explanation: impl Into<String>) -> ParseError {
        let message = format!("syntax error: unexpected {}", self.name_at(self.at));
        ParseError::new(self.text, self.at, message, explanation)
    }

    fn value(&mut self, of: Type) -> Result<Static, ParseError> {
        self.skip_blanks()?;
        let rest = self.rest();
        let quoted = match rest.chars().next() {
            Some('"') => string::read_quoted(rest),
            Some('`') => string::read_raw(rest),
            _ => {
                let text = self.unquoted()?;
                return Ok(typed(text, of).unwrap_or_else(|| Static::String(text.into())));
            }
        };
        let (value, length) = quoted.map_err(|(at, why)| self.error(self.at + at, why))?;
        self.at += length;
        Ok(Static::String(value))
    }

    /// Reads a value without quotes, and refuses what was probably not meant as one.
    fn unquoted(&mut self) -> Result<&'a str, ParseError> {
        let text = self.rest()[..unquoted_length(self.rest())].trim_end();
        let is_attribute = || {
            let first = Lexer::new(text).next();
            first.is_ok_and(|first| matches!(first.token, Token::Attribute(_) | Token::Scope(_)))
        };
        let why = match text {
            "" => "expected a value in the list".to_owned(),
            "nil" => "`nil` is no value; add `|| … = nil` for spans that lack the field".to_owned(),
            _ if text.starts_with('\'') => {
                "strings are quoted with `\"` or backquotes; in Grafana, write `${variable:json}`"
                    .to_owned()
            }
            _ if text.starts_with('$') => format!(
                "`{}` looks like a variable that was not replaced; quote it if it is a string",
                shorten(text)
            ),
            _ if is_attribute() => format!(
                "a list has only values; quote `{}` if it is a string",
                shorten(text)
            ),
            _ if text.contains("&&") => {
                "expected the end of the list before `&&`; quote a string that has it".to_owned()
            }
            _ => {
                self.at += text.len();
                return Ok(text);
            }
        };
        Err(self.not_in_list(why))
    }
}

/// The bytes up to a separator, a quote, a comment, the end of the line, or a bracket that was not opened in them.
fn unquoted_length(text: &str) -> usize {
    let mut open = 0usize;
    for (at, c) in text.char_indices() {
        match c {
            '(' | '[' | '{' => open += 1,
            ')' | ']' | '}' if open > 0 => open -= 1,
            ',' | '|' if open > 0 => {}
            ')' | ']' | '}' | ',' | '|' | '"' | '`' | '\n' => return at,
            ' ' if text[at..].starts_with(" //") || text[at..].starts_with(" /* ") => return at,
            _ => {}
        }
    }
    text.len()
}

/// The literal that a text without quotes is beside a field of some type. None: it is a string.
fn typed(text: &str, of: Type) -> Option<Static> {
    match (of, text) {
        (Type::String, _) => None,
        (Type::Status, _) => words::status(text).map(Static::Status),
        (Type::Kind, _) => words::kind(text).map(Static::Kind),
        (_, "true") => Some(Static::Bool(true)),
        (_, "false") => Some(Static::Bool(false)),
        (_, "minInt") => Some(Static::Int(i64::MIN)),
        (_, "maxInt") => Some(Static::Int(i64::MAX)),
        _ => match text.strip_prefix('-') {
            Some(digits) => fold::unary(UnaryOp::Negate, &unsigned(digits)?),
            None => unsigned(text),
        },
    }
}

/// A text that is one number or duration.
fn unsigned(text: &str) -> Option<Static> {
    let digits = text.strip_prefix('.').unwrap_or(text);
    if !digits.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    match number::read(text).ok()? {
        (_, length) if length < text.len() => None,
        (Token::Int(value), _) => Some(Static::Int(value)),
        (Token::Float(value), _) => Some(Static::Float(value)),
        (Token::Duration(value), _) => Some(Static::Duration(value)),
        _ => None,
    }
}
