//! The tokens of a condition.

use vivace_traceql::Compare;

use super::Fault;
use crate::document::quoted;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token<'t> {
    /// A keyword, a function, a constant, or a path with its dots.
    Word(&'t str),
    Text(String),
    /// Without a sign.
    Number(&'t str),
    /// The digits after `0x`.
    Hex(&'t str),
    Compare(Compare),
    Symbol(char),
    End,
}

const COMPARISONS: [(&str, Compare); 6] = [
    ("==", Compare::Equal),
    ("!=", Compare::NotEqual),
    ("<=", Compare::LessEqual),
    (">=", Compare::GreaterEqual),
    ("<", Compare::Less),
    (">", Compare::Greater),
];

/// Each with its first byte; the last is `End`.
pub(super) fn tokens(text: &str) -> Result<Vec<(usize, Token<'_>)>, Fault> {
    let mut tokens = Vec::new();
    let mut rest = text;
    loop {
        rest = rest.trim_start();
        let at = text.len() - rest.len();
        let Some(first) = rest.chars().next() else {
            tokens.push((at, Token::End));
            return Ok(tokens);
        };
        let (token, len) = token(rest, first).map_err(|message| Fault::new(at, message))?;
        tokens.push((at, token));
        rest = &rest[len..];
    }
}

/// The token at the start of a text, and its bytes.
fn token(text: &str, first: char) -> Result<(Token<'_>, usize), String> {
    if let Some((sign, op)) = COMPARISONS.iter().find(|(sign, _)| text.starts_with(sign)) {
        return Ok((Token::Compare(*op), sign.len()));
    }
    let is_of_word = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '.';
    let word = |from: usize| {
        let len = text[from..].find(|c| !is_of_word(c));
        &text[..len.map_or(text.len(), |len| from + len)]
    };
    match first {
        '"' => string(text),
        '(' | ')' | '[' | ']' | ',' | '+' | '-' | '*' | '/' => Ok((Token::Symbol(first), 1)),
        '0' if text[1..].starts_with(['x', 'X']) => Ok((Token::Hex(&word(0)[2..]), word(0).len())),
        '0'..='9' | '.' => {
            let mut number = word(0);
            if number.ends_with(['e', 'E']) && text[number.len()..].starts_with(['+', '-']) {
                number = word(number.len() + 1);
            }
            Ok((Token::Number(number), number.len()))
        }
        _ if is_of_word(first) => Ok((Token::Word(word(0)), word(0).len())),
        '=' => Err("unexpected \"=\"; equality is ==".to_owned()),
        '\'' => Err("unexpected \"'\"; strings have double quotes".to_owned()),
        '&' | '|' | '!' => Err(format!(
            "unexpected \"{first}\"; the operators are and, or, not"
        )),
        _ => Err(format!("unexpected {}", quoted(&first.to_string()))),
    }
}

/// A string with the escapes of Go.
fn string(text: &str) -> Result<(Token<'static>, usize), String> {
    let mut bytes = Vec::new();
    let mut chars = text[1..].chars();
    let push = |bytes: &mut Vec<u8>, c: char| bytes.extend(c.encode_utf8(&mut [0; 4]).bytes());
    loop {
        match chars.next().ok_or("the string has no closing quote")? {
            '"' => break,
            '\\' => {}
            plain => {
                push(&mut bytes, plain);
                continue;
            }
        }
        let escape = chars.as_str();
        let kind = chars.next().ok_or("the string has no closing quote")?;
        if let Some(place) = "abfnrtv\\\"".find(kind) {
            bytes.push(b"\x07\x08\x0c\n\r\t\x0b\\\""[place]);
            continue;
        }
        let invalid = || {
            let kind = kind.escape_debug();
            format!("invalid escape \\{kind} in a string; write a backslash as \\\\")
        };
        let (digits, radix) = match kind {
            'x' => (1..3, 16),
            'u' => (1..5, 16),
            'U' => (1..9, 16),
            _ => (0..3, 8),
        };
        let code = escape
            .get(digits.clone())
            .filter(|digits| !digits.starts_with('+'));
        let code = code.and_then(|digits| u32::from_str_radix(digits, radix).ok());
        match (kind, code.ok_or_else(invalid)?) {
            ('u' | 'U', code) => push(&mut bytes, char::from_u32(code).ok_or_else(invalid)?),
            (_, code) => bytes.push(u8::try_from(code).map_err(|_| invalid())?),
        }
        chars = escape[digits.end..].chars();
    }
    let value = String::from_utf8_lossy(&bytes).into_owned();
    Ok((Token::Text(value), text.len() - chars.as_str().len()))
}
