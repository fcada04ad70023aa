//! A recursive descent over the tokens of a condition: `or`, `and`, `not`, comparisons, differences, operands.

use vivace_traceql::Static;

use super::lexer::Token;
use super::semantics::{Condition, Operand, Time, comparison, is_match};
use super::{Context, Fault, paths};
use crate::condition::{Search, constant, is_root};
use crate::document::{go_duration, quoted};
use crate::limits::MAX_OTTL_DEPTH;

const FUNCTIONS: &str = "IsMatch, IsRootSpan, Duration, SpanID, TraceID";

struct Parser<'t> {
    /// Ends with `End`, which is never passed.
    tokens: Vec<(usize, Token<'t>)>,
    next: usize,
    context: Context,
    depth: usize,
}

pub(super) fn parse(tokens: Vec<(usize, Token<'_>)>, context: Context) -> Result<Condition, Fault> {
    let mut parser = Parser {
        tokens,
        next: 0,
        context,
        depth: 0,
    };
    let at = parser.at();
    let whole = parser.any()?;
    parser.expect(&Token::End, "and, or, or the end of the condition")?;
    condition(at, whole)
}

fn condition(at: usize, operand: Operand) -> Result<Condition, Fault> {
    match operand {
        Operand::Condition(condition) => Ok(condition),
        Operand::Literal(Static::Bool(value)) => Ok(Condition::Known(constant(value))),
        _ => Err(Fault::new(
            at,
            "expected a condition, found a value; compare it with another",
        )),
    }
}

impl<'t> Parser<'t> {
    fn at(&self) -> usize {
        self.tokens[self.next].0
    }

    fn peek(&self) -> &Token<'t> {
        &self.tokens[self.next].1
    }

    fn advance(&mut self) {
        self.next = (self.next + 1).min(self.tokens.len() - 1);
    }

    fn take(&mut self, token: &Token<'_>) -> bool {
        let is_next = self.peek() == token;
        if is_next {
            self.advance();
        }
        is_next
    }

    fn expect(&mut self, token: &Token<'_>, expected: &str) -> Result<(), Fault> {
        match self.take(token) {
            true => Ok(()),
            false => Err(self.unexpected(expected)),
        }
    }

    fn symbol(&mut self, symbol: char) -> Result<(), Fault> {
        self.expect(&Token::Symbol(symbol), &format!("\"{symbol}\""))
    }

    fn unexpected(&self, expected: &str) -> Fault {
        let found = match self.peek() {
            Token::Word(text) | Token::Number(text) => quoted(text),
            Token::Text(_) => "a string".to_owned(),
            Token::Hex(_) => "bytes".to_owned(),
            Token::Compare(_) => "a comparison".to_owned(),
            Token::Symbol(symbol) => format!("\"{symbol}\""),
            Token::End => "the end".to_owned(),
        };
        Fault::new(self.at(), format!("expected {expected}, found {found}"))
    }

    fn text(&mut self) -> Result<String, Fault> {
        let Token::Text(text) = self.peek().clone() else {
            return Err(self.unexpected("a string"));
        };
        self.advance();
        Ok(text)
    }

    /// Every recursion goes through here.
    fn nested(&mut self, rule: fn(&mut Self) -> Result<Operand, Fault>) -> Result<Operand, Fault> {
        if self.depth == MAX_OTTL_DEPTH {
            let message = format!("the condition is nested more than {MAX_OTTL_DEPTH} levels deep");
            return Err(Fault::new(self.at(), message));
        }
        self.depth += 1;
        let operand = rule(self);
        self.depth -= 1;
        operand
    }

    fn any(&mut self) -> Result<Operand, Fault> {
        self.chain("or", Self::all, Condition::Any)
    }

    fn all(&mut self) -> Result<Operand, Fault> {
        self.chain("and", Self::negation, Condition::All)
    }

    fn chain(
        &mut self,
        keyword: &str,
        part: fn(&mut Self) -> Result<Operand, Fault>,
        join: fn(Vec<Condition>) -> Condition,
    ) -> Result<Operand, Fault> {
        let (at, first) = (self.at(), part(self)?);
        if *self.peek() != Token::Word(keyword) {
            return Ok(first);
        }
        let mut parts = vec![condition(at, first)?];
        while self.take(&Token::Word(keyword)) {
            parts.push(condition(self.at(), part(self)?)?);
        }
        Ok(Operand::Condition(join(parts)))
    }

    fn negation(&mut self) -> Result<Operand, Fault> {
        if !self.take(&Token::Word("not")) {
            return self.comparison();
        }
        let inner = condition(self.at(), self.nested(Self::negation)?)?;
        Ok(Operand::Condition(inner.negated()))
    }

    fn comparison(&mut self) -> Result<Operand, Fault> {
        let left = self.difference()?;
        let (at, &Token::Compare(op)) = (self.at(), self.peek()) else {
            return Ok(left);
        };
        self.advance();
        let compared = comparison(left, op, self.difference()?);
        let message = "this comparison is not supported: compare a path with a literal of its type, two attributes, \
            or end_time - start_time with Duration(\"…\")";
        compared
            .map(Operand::Condition)
            .ok_or_else(|| Fault::new(at, message))
    }

    fn difference(&mut self) -> Result<Operand, Fault> {
        let mut left = self.operand()?;
        while let Token::Symbol(symbol @ ('+' | '-' | '*' | '/')) = *self.peek() {
            let at = self.at();
            self.advance();
            left = match (left, symbol, self.operand()?) {
                (
                    Operand::Time {
                        time: Time::End,
                        as_nanos,
                    },
                    '-',
                    Operand::Time {
                        time: Time::Start,
                        as_nanos: also,
                    },
                ) if as_nanos == also => Operand::Duration { as_nanos },
                _ => {
                    return Err(Fault::new(
                        at,
                        "the only supported arithmetic is end_time - start_time",
                    ));
                }
            };
        }
        Ok(left)
    }

    fn operand(&mut self) -> Result<Operand, Fault> {
        let at = self.at();
        let word = match *self.peek() {
            Token::Text(_) => return Ok(Operand::Literal(Static::String(self.text()?.into()))),
            Token::Number(_) | Token::Symbol('-' | '+') => return self.number(),
            Token::Symbol('(') => {
                self.advance();
                let inner = self.nested(Self::any)?;
                self.symbol(')')?;
                return Ok(inner);
            }
            Token::Word(word) if !matches!(word, "and" | "or" | "not") => word,
            _ => return Err(self.unexpected("a path, a literal or a function")),
        };
        self.advance();
        if self.take(&Token::Symbol('(')) {
            let result = self.call(at, word)?;
            self.symbol(')')?;
            return Ok(result);
        }
        let literal = match word {
            "nil" => Static::Nil,
            "true" | "false" => Static::Bool(word == "true"),
            _ if word.starts_with(|c: char| c.is_ascii_uppercase()) => {
                Static::Int(paths::constant(word).map_err(|message| Fault::new(at, message))?)
            }
            _ => return self.path(at, word),
        };
        Ok(Operand::Literal(literal))
    }

    fn number(&mut self) -> Result<Operand, Fault> {
        let is_negative = self.take(&Token::Symbol('-'));
        if !is_negative {
            self.take(&Token::Symbol('+'));
        }
        let Token::Number(digits) = *self.peek() else {
            return Err(self.unexpected("a number"));
        };
        let text = format!("{}{digits}", if is_negative { "-" } else { "" });
        let number = match digits.contains('.') {
            true => text.parse().ok().map(Static::Float),
            false => text.parse().ok().map(Static::Int),
        };
        let number = number.ok_or_else(|| self.unexpected("a number"))?;
        self.advance();
        Ok(Operand::Literal(number))
    }

    fn path(&mut self, at: usize, path: &str) -> Result<Operand, Fault> {
        let mut key = None;
        if self.take(&Token::Symbol('[')) {
            key = Some(self.text()?);
            self.symbol(']')?;
        }
        if *self.peek() == Token::Symbol('[') {
            return Err(Fault::new(
                self.at(),
                "elements of maps and arrays are not supported",
            ));
        }
        paths::resolve(path, key.as_deref(), self.context)
            .map_err(|message| Fault::new(at, message))
    }

    /// The arguments of a function that begins at `start`.
    fn call(&mut self, start: usize, function: &str) -> Result<Operand, Fault> {
        let at = self.at();
        match function {
            "IsRootSpan" => Ok(Operand::Condition(Condition::Known(is_root()))),
            "IsMatch" => {
                let target = self.nested(Self::difference)?;
                self.symbol(',')?;
                let (of_pattern, pattern) = (self.at(), self.text()?);
                let search = Search::new(&pattern);
                let search = search.map_err(|refusal| Fault::new(of_pattern, refusal.message))?;
                let message = "IsMatch takes an attribute, a name, a kind or a status";
                let matches = is_match(target, &search).ok_or_else(|| Fault::new(at, message))?;
                Ok(Operand::Condition(matches))
            }
            "Duration" => {
                let read = go_duration(&self.text()?);
                let read =
                    read.ok_or_else(|| Fault::new(at, "expected a duration such as \"1m30s\""))?;
                Ok(Operand::Literal(Static::Duration(read.as_nanos() as i64)))
            }
            "SpanID" | "TraceID" => {
                let bytes = if function == "SpanID" { 8 } else { 16 };
                let digits = match *self.peek() {
                    Token::Hex(digits) => digits.to_ascii_lowercase(),
                    _ => String::new(),
                };
                if digits.len() != 2 * bytes || !digits.bytes().all(|byte| byte.is_ascii_hexdigit())
                {
                    return Err(Fault::new(
                        at,
                        format!("expected {bytes} bytes, as 0x and hex digits"),
                    ));
                }
                self.advance();
                Ok(Operand::IdLiteral(digits))
            }
            _ => {
                let function = quoted(function);
                let message = format!(
                    "the function {function} is not supported; the supported functions are {FUNCTIONS}"
                );
                Err(Fault::new(start, message))
            }
        }
    }
}
