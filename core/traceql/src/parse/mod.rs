//! Tokens → tree (traceql.md §2). No function here recurses: what is open stands on stacks of its own.

mod combine;
mod field;
mod metrics;
mod pipeline;

use std::sync::Arc;

use crate::ast::{Attribute, Field, Hint, Query, Scope, Static};
use crate::chain::TooDeep;
use crate::error::ParseError;
use crate::lexer::{Lexed, Lexer, Token, shorten, words};
use crate::limits::{MAX_DEPTH, MAX_QUERY_BYTES};

/// Parses a query and folds its constants (traceql.md §2.4). Time and memory are linear in the length of the text.
///
/// The result may still be refused by `validate`.
pub fn parse(text: &str) -> Result<Query, ParseError> {
    let mut parser = Parser::new(text)?;
    let body = parser.body()?;
    let mut hints = Vec::new();
    while parser.token == Token::Word("with") {
        parser.advance()?;
        hints = parser.hints()?;
    }
    if parser.token != Token::End {
        return Err(parser.unexpected(MANY, "an operator, `|`, `with` or the end"));
    }
    Ok(Query { body, hints })
}

impl Field {
    /// Parses one attribute or intrinsic, as in the path of a tag value request (traceql.md §8.3).
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        // As a filter, so that columns and words of errors are those of one, as clients know them.
        let text = format!("{{{text}\n}}");
        let mut parser = Parser::new(&text)?;
        parser.expect(&Token::BraceOpen, MANY, "`{`")?;
        let Some(field) = parser.optional_field()? else {
            return Err(parser.no_operand(FIELD));
        };
        parser.expect(&Token::BraceClose, MANY, "nothing else")?;
        parser.expect(&Token::End, MANY, "nothing else")?;
        Ok(field)
    }
}

const FIELD: &str = "an attribute (`.x`, `span.x`, …) or an intrinsic";

/// More tokens could stand there than errors list.
const MANY: &[&str] = &[];

/// What may follow an element of a list in parentheses.
const LIST: &[&str] = &[")", ","];

/// Looks one token ahead.
struct Parser<'a> {
    lexer: Lexer<'a>,
    token: Token<'a>,
    start: usize,
    end: usize,
    /// Of regular expressions that were run to fold a constant.
    regex_states: u64,
    /// Of the lists so far, written as comparisons.
    list_bytes: usize,
    /// The end of the token before the one ahead.
    read: usize,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Result<Self, ParseError> {
        let mut lexer = Lexer::new(text);
        if text.len() > MAX_QUERY_BYTES {
            return Err(lexer.error(
                0,
                format!(
                    "the query has {} bytes, the limit is {MAX_QUERY_BYTES}",
                    text.len()
                ),
            ));
        }
        let Lexed { token, start, end } = lexer.next()?;
        Ok(Self {
            lexer,
            token,
            start,
            end,
            regex_states: 0,
            list_bytes: 0,
            read: 0,
        })
    }

    /// Goes on; gives the token that was ahead.
    fn advance(&mut self) -> Result<Token<'a>, ParseError> {
        let Lexed { token, start, end } = self.lexer.next()?;
        self.read = self.end;
        self.start = start;
        self.end = end;
        Ok(std::mem::replace(&mut self.token, token))
    }

    /// Takes the token that must stand here; for `tokens` and `text` see `unexpected`.
    fn expect(&mut self, token: &Token<'_>, tokens: &[&str], text: &str) -> Result<(), ParseError> {
        if self.token != *token {
            return Err(self.unexpected(tokens, text));
        }
        self.advance()?;
        Ok(())
    }

    fn error(&self, at: usize, message: impl Into<String>) -> ParseError {
        self.lexer.error(at, message)
    }

    /// The token at this byte cannot stand there.
    fn misplaced(&self, at: usize, explanation: impl Into<String>) -> ParseError {
        let message = format!("syntax error: unexpected {}", self.lexer.name_at(at));
        ParseError::new(self.lexer.text(), at, message, explanation)
    }

    /// The token ahead is none of those that could stand here, which are `tokens` if they are few, and `expected` for people.
    fn unexpected(&self, tokens: &[&str], expected: &str) -> ParseError {
        let mut message = format!("syntax error: unexpected {}", self.token.name());
        for (index, token) in tokens.iter().enumerate() {
            message.push_str(if index == 0 { ", expecting " } else { " or " });
            message.push_str(token);
        }
        self.refused(message, expected)
    }

    /// The token ahead is no operand. A word that is not known would have been one.
    fn no_operand(&self, expected: &str) -> ParseError {
        match self.token {
            Token::Word(word) if !words::is_keyword(word) => {
                self.refused(format!("unknown identifier: {}", shorten(word)), expected)
            }
            _ => self.unexpected(MANY, expected),
        }
    }

    fn refused(&self, message: String, expected: &str) -> ParseError {
        let found = match self.token {
            Token::End => "the query ends here".to_owned(),
            Token::Word(word) if ["in", "not"].contains(&&*word.to_ascii_lowercase()) => {
                "`in` and `not in` are written in lower case, directly after a field in a filter"
                    .to_owned()
            }
            Token::Word(word) if !words::is_keyword(word) => {
                let suggestion = match words::nearest(word) {
                    _ if words::scoped_intrinsic("span", word).is_some() => {
                        format!(", did you mean `span:{word}`?")
                    }
                    Some(known) => format!(", did you mean `{known}`?"),
                    None => String::new(),
                };
                format!("`{}` is unknown{suggestion}", shorten(word))
            }
            _ => {
                let text = self.lexer.text();
                let text = text.get(self.start..self.end).unwrap_or_default();
                format!("`{}` is not allowed here", shorten(text))
            }
        };
        let explanation = format!("{found}; expected {expected}");
        ParseError::new(self.lexer.text(), self.start, message, explanation)
    }

    fn too_deep(&self, at: usize) -> impl FnOnce(TooDeep) -> ParseError {
        move |_| self.error(at, format!("nested deeper than {MAX_DEPTH} levels"))
    }

    /// `span.x`, `.x`, `name`, `span:name`
    fn field(&mut self) -> Result<Field, ParseError> {
        match self.optional_field()? {
            Some(field) => Ok(field),
            None => Err(self.unexpected(MANY, FIELD)),
        }
    }

    /// A field, if one is ahead.
    fn optional_field(&mut self) -> Result<Option<Field>, ParseError> {
        match self.token {
            Token::Attribute(ref mut attribute) => {
                let attribute = std::mem::replace(
                    attribute,
                    Attribute {
                        scope: Scope::Unscoped,
                        parent: false,
                        key: Arc::default(),
                    },
                );
                self.advance()?;
                Ok(Some(Field::Attribute(attribute)))
            }
            Token::Scope(scope) => {
                self.advance()?;
                let intrinsic = match self.token {
                    Token::Word(word) => words::scoped_intrinsic(scope, word),
                    _ => None,
                };
                let Some(intrinsic) = intrinsic else {
                    return Err(self.not_in_scope(scope));
                };
                self.advance()?;
                Ok(Some(Field::Intrinsic(intrinsic)))
            }
            Token::Word(word) => match words::intrinsic(word) {
                Some(intrinsic) => {
                    self.advance()?;
                    Ok(Some(Field::Intrinsic(intrinsic)))
                }
                None => Ok(None),
            },
            _ => Ok(None),
        }
    }

    fn not_in_scope(&self, scope: &str) -> ParseError {
        let known: Vec<_> = words::of_scope(scope).collect();
        let suggestion = match self.token {
            Token::Word(word) => words::nearest_in_scope(scope, word),
            _ => None,
        };
        let suggestion = match suggestion {
            Some(word) => format!(", did you mean `{scope}:{word}`?"),
            None => String::new(),
        };
        let expected = format!("an intrinsic of `{scope}:`{suggestion}");
        let tokens = if known.len() > 4 { MANY } else { &known };
        self.unexpected(tokens, &expected)
    }

    /// A literal, if one is ahead. `minInt` and `maxInt` are some.
    fn optional_static(&mut self) -> Result<Option<Static>, ParseError> {
        let value = match &self.token {
            Token::String(value) => Static::String(value.clone()),
            Token::Int(value) => Static::Int(*value),
            Token::Float(value) => Static::Float(*value),
            Token::Duration(value) => Static::Duration(*value),
            Token::Word("true") => Static::Bool(true),
            Token::Word("false") => Static::Bool(false),
            Token::Word("minInt") => Static::Int(i64::MIN),
            Token::Word("maxInt") => Static::Int(i64::MAX),
            Token::Word(word) => match (words::status(word), words::kind(word)) {
                (Some(status), _) => Static::Status(status),
                (_, Some(kind)) => Static::Kind(kind),
                _ => return Ok(None),
            },
            _ => return Ok(None),
        };
        self.advance()?;
        Ok(Some(value))
    }

    /// `(a=1, b=true)`
    fn hints(&mut self) -> Result<Vec<Hint>, ParseError> {
        self.expect(&Token::ParenOpen, &["("], "`(` after `with`")?;
        let mut hints = Vec::new();
        loop {
            let name = match self.token {
                Token::Word(word) if !words::is_keyword(word) => word.into(),
                _ => return Err(self.unexpected(&["IDENTIFIER"], "the name of a hint")),
            };
            self.advance()?;
            self.expect(
                &Token::Operator("="),
                &["="],
                "`=` after the name of a hint",
            )?;
            let Some(value) = self.optional_static()? else {
                return Err(self.no_operand("a literal as the value of the hint"));
            };
            hints.push(Hint { name, value });
            match self.token {
                Token::Comma => self.advance()?,
                _ => break,
            };
        }
        self.expect(&Token::ParenClose, LIST, "`,` or `)` after a hint")?;
        Ok(hints)
    }
}
