//! Selectors of access policies, and the filter that they make.
//!
//! A selector is `{ resource.a = "x", resource.b =~ "y.*" }`: conditions on resource attributes that must all hold.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use thiserror::Error;

use crate::ast::{Attribute, Body, Element, Expr, Field, Intrinsic, Scope, SpansetExpr, Static};
use crate::error::ParseError;
use crate::lexer::{Lexed, Lexer, Token, shorten};
use crate::limits::{MAX_ACCESS_FILTER_BYTES, MAX_SELECTOR_CONDITIONS, MAX_SELECTOR_REGEX_BYTES};
use crate::regex::Pattern;

/// Why a selector, a filter or a header is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message}{}", .column.map_or(String::new(), |column| format!(" at column {column}")))]
pub struct SelectorError {
    /// `bad_selector`, `empty_selector`, `unsupported_scope`, `unsupported_operator`, `bad_regex`, `too_many_conditions` or
    /// `policy_too_large`.
    pub code: &'static str,
    /// 1-based, in characters. None: the fault is not in one place.
    pub column: Option<usize>,
    pub message: String,
}

impl SelectorError {
    fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self {
            code,
            column: None,
            message: message.into(),
        }
    }
}

impl From<ParseError> for SelectorError {
    fn from(error: ParseError) -> Self {
        let message = match error.explanation.is_empty() {
            true => error.message,
            false => error.explanation,
        };
        Self {
            column: Some(error.column.max(1)),
            ..Self::new(BAD, message)
        }
    }
}

const BAD: &str = "bad_selector";

/// Conditions that must all hold. Displays as its canonical text, which is the same for any order of them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Selector(BTreeSet<Condition>);

/// Field, operator and value, each as canonical text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Condition(String, &'static str, String);

const SERVICE: &str = "resource.service.name";

impl Selector {
    pub fn parse(text: &str) -> Result<Self, SelectorError> {
        check_size(text)?;
        let mut lexer = Lexer::new(text);
        expect(&mut lexer, &Token::BraceOpen, "expected `{`")?;
        if lexer.clone().next()?.token == Token::BraceClose {
            let why = "an empty selector matches every span: leave it out instead";
            return Err(SelectorError::new("empty_selector", why));
        }
        let mut conditions = BTreeSet::new();
        loop {
            conditions.insert(condition(&mut lexer)?);
            let Lexed { token, start, .. } = lexer.next()?;
            match token {
                Token::BraceClose => break,
                Token::Comma | Token::Operator("&&") => {}
                Token::Operator("||") => {
                    let why = "`||` is not supported: write one selector for each alternative";
                    return Err(at(&lexer, start, "unsupported_operator", why));
                }
                _ => return Err(at(&lexer, start, BAD, "expected `,`, `&&` or `}`")),
            }
        }
        expect(&mut lexer, &Token::End, "expected nothing after `}`")?;
        if conditions.len() > MAX_SELECTOR_CONDITIONS {
            let why = format!("a selector has at most {MAX_SELECTOR_CONDITIONS} conditions");
            return Err(SelectorError::new("too_many_conditions", why));
        }
        let selector = Self(conditions);
        AccessFilter::any_of([&selector])?;
        Ok(selector)
    }

    /// As an expression of TraceQL. There a missing service name reads as `""`, which must not pass a negative condition.
    fn expression(&self) -> String {
        let mut terms: BTreeSet<String> = self.0.iter().map(Condition::to_string).collect();
        let is_negative = |one: &Condition| one.0 == SERVICE && one.1.starts_with('!');
        if self.0.iter().any(is_negative) {
            terms.insert(format!("{SERVICE} != ``"));
        }
        Vec::from_iter(terms).join(" && ")
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.0, self.1, self.2)
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let terms: Vec<String> = self.0.iter().map(Condition::to_string).collect();
        write!(f, "{{ {} }}", terms.join(" && "))
    }
}

fn at(lexer: &Lexer<'_>, byte: usize, code: &'static str, why: &str) -> SelectorError {
    SelectorError {
        code,
        ..lexer.error(byte, why).into()
    }
}

fn expect(lexer: &mut Lexer<'_>, token: &Token<'_>, why: &str) -> Result<(), SelectorError> {
    match lexer.next()? {
        next if next.token == *token => Ok(()),
        next => Err(at(lexer, next.start, BAD, why)),
    }
}

fn condition(lexer: &mut Lexer<'_>) -> Result<Condition, SelectorError> {
    let Lexed { token, start, .. } = lexer.next()?;
    let why = "expected a resource attribute, such as resource.service.name";
    let field = match token {
        Token::Attribute(attribute) if is_of_resource(&attribute) => attribute.to_string(),
        Token::Attribute(_) | Token::Scope(_) | Token::Word(_) => {
            return Err(at(lexer, start, "unsupported_scope", why));
        }
        _ => return Err(at(lexer, start, BAD, why)),
    };
    let Lexed { token, start, .. } = lexer.next()?;
    let why = "expected `=`, `!=`, `=~` or `!~`";
    let op = match token {
        Token::Operator(op @ ("=" | "!=" | "=~" | "!~")) => op,
        Token::Operator(_) => return Err(at(lexer, start, "unsupported_operator", why)),
        _ => return Err(at(lexer, start, BAD, why)),
    };
    let Lexed { token, start, .. } = lexer.next()?;
    let value = match token {
        Token::String(pattern) if op.ends_with('~') => {
            let fault = match pattern.len() {
                ..=MAX_SELECTOR_REGEX_BYTES => Pattern::read(&pattern).err().map(|e| e.to_string()),
                _ => Some(format!("regex exceeds {MAX_SELECTOR_REGEX_BYTES} bytes")),
            };
            match fault {
                Some(why) => return Err(at(lexer, start, "bad_regex", &why)),
                None => Some(Static::String(pattern)),
            }
        }
        _ if op.ends_with('~') => {
            return Err(at(lexer, start, "bad_regex", "expected a quoted regex"));
        }
        Token::Word("nil") if field == SERVICE && op == "=" => {
            let why = "a missing service name is not nil: compare it with \"\"";
            return Err(at(lexer, start, BAD, why));
        }
        Token::Word("nil") => Some(Static::Nil),
        Token::Word(word) => word.parse().ok().map(Static::Bool),
        Token::String(text) => Some(Static::String(text)),
        Token::Operator("-") => number(&lexer.next()?.token, -1),
        token => number(&token, 1),
    };
    let why = "expected a quoted string, a number, true, false or nil";
    let value = value.ok_or_else(|| at(lexer, start, BAD, why))?;
    Ok(Condition(field, op, value.to_string()))
}

fn number(token: &Token<'_>, sign: i8) -> Option<Static> {
    match *token {
        Token::Int(value) => value.checked_mul(sign.into()).map(Static::Int),
        Token::Float(value) => Some(Static::Float(value * f64::from(sign))),
        _ => None,
    }
}

fn is_of_resource(attribute: &Attribute) -> bool {
    attribute.scope == Scope::Resource && !attribute.parent && !attribute.key.is_empty()
}

fn check_size(text: &str) -> Result<(), SelectorError> {
    match text.len() {
        ..=MAX_ACCESS_FILTER_BYTES => Ok(()),
        bytes => Err(SelectorError::new(
            "policy_too_large",
            format!("the selectors have {bytes} bytes, the limit is {MAX_ACCESS_FILTER_BYTES}"),
        )),
    }
}

/// The spans that a reader may see: one valid TraceQL filter over resource attributes. Cloning is cheap; equal texts are equal filters.
#[derive(Clone, Debug)]
pub struct AccessFilter(Arc<(Box<str>, Expr)>);

impl PartialEq for AccessFilter {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for AccessFilter {}

impl AccessFilter {
    /// Spans that match any of the selectors. Their order and repeats make no difference. Without any it is an error, not "all".
    pub fn any_of<'s>(
        selectors: impl IntoIterator<Item = &'s Selector>,
    ) -> Result<Self, SelectorError> {
        let terms = selectors.into_iter().map(Selector::expression);
        let terms = Vec::from_iter(terms.collect::<BTreeSet<_>>());
        match &terms[..] {
            [] => Err(SelectorError::new(
                "empty_selector",
                "the list of selectors is empty",
            )),
            [one] => Self::parse(&format!("{{ {one} }}")),
            _ => Self::parse(&format!("{{ ({}) }}", terms.join(") || ("))),
        }
    }

    /// Spans that match both.
    pub fn and(&self, other: &Self) -> Result<Self, SelectorError> {
        Self::parse(&format!("{{ ({}) && ({}) }}", self.expr(), other.expr()))
    }

    /// Reads what [`AccessFilter::as_str`] gave.
    pub fn parse(text: &str) -> Result<Self, SelectorError> {
        check_size(text)?;
        let query = crate::parse(text)?;
        crate::validate(&query).map_err(|error| SelectorError::new(BAD, error.to_string()))?;
        if let Body::Spans(pipeline) = query.body
            && let Ok([Element::Spanset(SpansetExpr::Filter(expr))]) =
                <[Element; 1]>::try_from(pipeline.elements)
        {
            let mut is_allowed = expr.has_field();
            expr.fields(&mut |field| {
                is_allowed &= matches!(field, Field::Attribute(one) if is_of_resource(one));
            });
            if is_allowed {
                return Ok(Self(Arc::new((text.into(), expr))));
            }
        }
        let why = "expected one filter over resource attributes";
        Err(SelectorError::new("unsupported_scope", why))
    }

    /// A query that finds the visible spans.
    pub fn as_str(&self) -> &str {
        &self.0.0
    }

    pub fn expr(&self) -> &Expr {
        &self.0.1
    }
}

/// The rules of `X-Prom-Label-Policy` headers, by tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelRules(BTreeMap<String, AccessFilter>);

impl LabelRules {
    /// Reads the header's values. Each is a comma-separated list of `<tenant>:<percent-encoded selector>`.
    pub fn parse<'v>(values: impl IntoIterator<Item = &'v [u8]>) -> Result<Self, SelectorError> {
        let mut selectors: BTreeMap<&str, Vec<Selector>> = BTreeMap::new();
        let bad = || SelectorError::new(BAD, "expected <tenant>:<percent-encoded selector>");
        for value in values {
            for rule in str::from_utf8(value).map_err(|_| bad())?.split(',') {
                let rule = rule.trim().split_once(':');
                let (tenant, text) = rule.filter(|rule| !rule.0.is_empty()).ok_or_else(bad)?;
                let selector = Selector::parse(&percent_decoded(text).ok_or_else(bad)?)?;
                selectors.entry(tenant).or_default().push(selector);
            }
        }
        let filters = selectors
            .into_iter()
            .map(|(tenant, all)| Ok((tenant.to_owned(), AccessFilter::any_of(&all)?)));
        filters.collect::<Result<_, _>>().map(Self)
    }

    /// None: the header has no rule for the tenant, which grants nothing.
    pub fn of(&self, tenant: &str) -> Option<&AccessFilter> {
        self.0.get(tenant)
    }
}

/// None: a broken escape, or no UTF-8. A rule must not be read as another one.
fn percent_decoded(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let digit = |at: usize| char::from(*part.as_bytes().get(at)?).to_digit(16);
        bytes.push((digit(0)? * 16 + digit(1)?) as u8);
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    String::from_utf8(bytes).ok()
}

/// What a hidden span keeps in the mode `attributes`, besides its outline. Displays as the text that it is read from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AllowedAttribute(Field);

impl AllowedAttribute {
    /// `resource.<name>`, `span.<name>` or `span:statusMessage`.
    pub fn parse(text: &str) -> Result<Self, SelectorError> {
        let is_allowed = |field: &Field| match field {
            Field::Intrinsic(intrinsic) => *intrinsic == Intrinsic::StatusMessage,
            Field::Attribute(Attribute { scope, parent, key }) => {
                matches!(scope, Scope::Resource | Scope::Span) && !parent && !key.is_empty()
            }
        };
        let field = Field::parse(text).ok().filter(is_allowed);
        field.map(Self).ok_or_else(|| {
            let why = format!(
                "expected resource.<name>, span.<name> or span:statusMessage, found `{}`",
                shorten(text)
            );
            SelectorError::new("unsupported_scope", why)
        })
    }

    pub fn field(&self) -> &Field {
        &self.0
    }
}

impl fmt::Display for AllowedAttribute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
