//! A pull parser for JSON. Like Go's, it lets invalid UTF-8 and unpaired surrogates pass; they end up as U+FFFD.

use crate::error::{Fault, Quoted, Result};
use crate::limits::MAX_DEPTH;
use crate::tags::Value;
use crate::text::{Text, Texts, hex_64, hex_128, parse};

/// No member with a longer name is known.
const NAME_BYTES: usize = 24;

#[derive(Debug)]
pub struct Json<'a> {
    pub texts: Texts<'a>,
    at: usize,
}

/// The position of the first quote, backslash or control character from `at` on, or the end.
#[inline]
fn end_of_plain_text(input: &[u8], mut at: usize) -> usize {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // The lowest byte of `word` that is less than `limit` gets its high bit set.
    let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES * 0x80);
    while let Some(bytes) = input[at..].first_chunk() {
        let word = u64::from_le_bytes(*bytes);
        let equals = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
        let found = equals(b'"') | equals(b'\\') | below(word, 0x20);
        if found != 0 {
            return at + found.trailing_zeros() as usize / 8;
        }
        at += 8;
    }
    let is_plain = |byte: &&u8| !matches!(byte, b'"' | b'\\' | ..0x20);
    at + input[at..].iter().take_while(is_plain).count()
}

impl<'a> Json<'a> {
    pub fn new(texts: Texts<'a>) -> Self {
        Self { texts, at: 0 }
    }

    /// Where the next value begins.
    #[inline]
    pub fn offset(&mut self) -> usize {
        self.peek();
        self.at
    }

    /// Reads the value at an earlier offset, and returns to the current one.
    pub fn revisit(&mut self, offset: usize, read: impl FnOnce(&mut Self) -> Result) -> Result {
        let current = std::mem::replace(&mut self.at, offset);
        read(self)?;
        self.at = current;
        Ok(())
    }

    /// The next byte that is not white space.
    #[inline]
    pub fn peek(&mut self) -> Option<u8> {
        loop {
            match self.texts.input().get(self.at) {
                Some(b' ' | b'\t' | b'\n' | b'\r') => self.at += 1,
                byte => return byte.copied(),
            }
        }
    }

    /// Nothing but white space may follow.
    pub fn end(&mut self) -> Result {
        match self.peek() {
            None => Ok(()),
            Some(_) => Err(self.expected("the end of the document")),
        }
    }

    /// An error about the text at the current position.
    #[cold]
    pub fn expected(&self, what: &str) -> Fault {
        let message = match &self.texts.input()[self.at..] {
            [] => format!("expected {what}, found the end of the input"),
            rest => {
                let found = Quoted(&rest[..rest.len().min(20)]);
                format!("expected {what}, found {found}")
            }
        };
        Fault::malformed(self.at, message)
    }

    #[inline]
    fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    #[inline]
    fn expect(&mut self, byte: u8, what: &str) -> Result {
        match self.eat(byte) {
            true => Ok(()),
            false => Err(self.expected(what)),
        }
    }

    #[inline]
    fn eat_word(&mut self, word: &[u8]) -> bool {
        let is_next =
            self.peek() == Some(word[0]) && self.texts.input()[self.at..].starts_with(word);
        if is_next {
            self.at += word.len();
        }
        is_next
    }

    /// Passes `null`, if that is next.
    #[inline]
    pub fn null(&mut self) -> bool {
        self.eat_word(b"null")
    }

    /// Reads an array; `null` is an empty one.
    #[inline]
    pub fn array(&mut self, mut element: impl FnMut(&mut Self) -> Result) -> Result {
        if self.null() {
            return Ok(());
        }
        self.expect(b'[', "an array")?;
        if self.eat(b']') {
            return Ok(());
        }
        for index in 0.. {
            element(self).map_err(|fault| fault.in_element(index))?;
            if !self.eat(b',') {
                break;
            }
        }
        self.expect(b']', "',' or ']'")
    }

    /// Reads an object whose keys are data.
    #[inline]
    pub fn map(&mut self, mut entry: impl FnMut(&mut Self, Text) -> Result) -> Result {
        self.expect(b'{', "an object")?;
        if self.eat(b'}') {
            return Ok(());
        }
        loop {
            let key = self.string()?;
            self.expect(b':', "':'")?;
            entry(self, key).map_err(|fault| fault.in_member(self.texts.get(key)))?;
            if !self.eat(b',') {
                return self.expect(b'}', "',' or '}'");
            }
        }
    }

    /// Reads an object with known members. `member` gets names in lower case and without underscores, because Go ignores
    /// case and protobuf's JSON has two spellings. A member that is `null` is absent.
    #[inline]
    pub fn object(&mut self, mut member: impl FnMut(&mut Self, &[u8]) -> Result) -> Result {
        self.map(|json, key| {
            if json.null() {
                return Ok(());
            }
            let (mut name, mut len) = ([0; NAME_BYTES], 0);
            for byte in json.texts.get(key).iter().take(NAME_BYTES) {
                name[len] = byte.to_ascii_lowercase();
                len += usize::from(*byte != b'_');
            }
            member(json, &name[..len])
        })
    }

    #[inline]
    pub fn string(&mut self) -> Result<Text> {
        self.expect(b'"', "a string")?;
        let (input, start) = (self.texts.input(), self.at);
        let end = end_of_plain_text(input, start);
        if input.get(end) != Some(&b'"') {
            return self.escaped_string();
        }
        self.at = end + 1;
        Ok(Text::new(start, end))
    }

    /// A string that `read` understands; otherwise the error says that `what` was expected.
    #[inline]
    pub fn string_of<T>(
        &mut self,
        what: &str,
        read: impl FnOnce(&mut Texts, Text) -> Option<T>,
    ) -> Result<T> {
        let (offset, text) = (self.offset(), self.string()?);
        read(&mut self.texts, text).ok_or_else(|| {
            let found = Quoted(self.texts.get(text));
            Fault::malformed(offset, format_args!("expected {what}, found {found}"))
        })
    }

    /// Up to 32 hexadecimal digits.
    pub fn hex_trace_id(&mut self) -> Result<u128> {
        self.string_of("1 to 32 hex digits", |texts, text| hex_128(texts.get(text)))
    }

    /// Up to 16 hexadecimal digits; an empty string is zero.
    pub fn hex_span_id(&mut self) -> Result<u64> {
        self.string_of("1 to 16 hex digits", |texts, text| match texts.get(text) {
            [] => Some(0),
            digits => hex_64(digits),
        })
    }

    fn escaped_string(&mut self) -> Result<Text> {
        let (input, start) = (self.texts.input(), self.texts.end());
        loop {
            let end = end_of_plain_text(input, self.at);
            self.texts.push(&input[self.at..end]);
            self.at = end;
            match input.get(end) {
                Some(b'"') => {
                    self.at += 1;
                    return Ok(Text::new(start, self.texts.end()));
                }
                Some(b'\\') => {
                    let character = self.escape()?;
                    (self.texts).push(character.encode_utf8(&mut [0; 4]).as_bytes());
                }
                _ => return Err(self.expected("the closing quote of a string")),
            }
        }
    }

    fn escape(&mut self) -> Result<char> {
        let character = match self.texts.input().get(self.at + 1) {
            Some(&byte @ (b'"' | b'\\' | b'/')) => char::from(byte),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            _ => return self.unicode_escape(),
        };
        self.at += 2;
        Ok(character)
    }

    fn unicode_escape(&mut self) -> Result<char> {
        let input = self.texts.input();
        let unit = |at: usize| Some(hex_64(input.get(at..at + 6)?.strip_prefix(b"\\u")?)? as u32);
        let mut code = unit(self.at).ok_or_else(|| self.expected("an escape sequence"))?;
        self.at += 6;
        if let (0xd800..0xdc00, Some(low @ 0xdc00..0xe000)) = (code, unit(self.at)) {
            code = 0x1_0000 + ((code - 0xd800) << 10) + (low - 0xdc00);
            self.at += 6;
        }
        Ok(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    /// The characters of a number.
    fn number(&mut self) -> Option<&'a [u8]> {
        let (start, input) = (self.offset(), self.texts.input());
        let digits = |from: usize| {
            let count = input[from..]
                .iter()
                .take_while(|byte| byte.is_ascii_digit());
            Some(from + count.count()).filter(|&end| end > from)
        };
        let mut at = start + usize::from(input.get(start) == Some(&b'-'));
        at = match input.get(at) {
            Some(b'0') => at + 1,
            _ => digits(at)?,
        };
        if input.get(at) == Some(&b'.') {
            at = digits(at + 1)?;
        }
        if let Some(b'e' | b'E') = input.get(at) {
            at = digits(at + 1 + usize::from(matches!(input.get(at + 1), Some(b'+' | b'-'))))?;
        }
        self.at = at;
        Some(&input[start..at])
    }

    /// A string, or a number as it is written.
    #[inline]
    pub fn string_or_number(&mut self) -> Result<Text> {
        if self.peek() == Some(b'"') {
            return self.string();
        }
        let start = self.at;
        match self.number() {
            Some(_) => Ok(Text::new(start, self.at)),
            None => Err(self.expected("a string")),
        }
    }

    /// A number in the range of `T`. It may have an exponent or be in quotes; a fraction is cut off.
    pub fn integer<T: std::str::FromStr + TryFrom<i128>>(&mut self, what: &str) -> Result<T> {
        let start = self.offset();
        let plain = self.number().and_then(parse);
        let found = plain.or_else(|| T::try_from(self.loose_integer(start)?).ok());
        found.ok_or_else(|| {
            self.at = start;
            self.expected(what)
        })
    }

    /// Encoders that have only doubles, such as Lua's, write `1.7e+15` and `1.0`.
    #[cold]
    fn loose_integer(&mut self, start: usize) -> Option<i128> {
        self.at = start;
        let text = self.string_or_number().ok()?;
        let text = self.texts.get(text);
        let double = || parse::<f64>(text).filter(|number| number.is_finite());
        parse(text).or_else(|| double().map(|number| number as i128))
    }

    /// A string, boolean or number. Any other value is skipped.
    pub fn scalar(&mut self) -> Result<Option<Value>> {
        let value = match self.peek() {
            Some(b'"') => Value::String(self.string()?),
            Some(b'[' | b'{') => return self.skip().map(|()| None),
            _ if self.null() => return Ok(None),
            _ if self.eat_word(b"true") => Value::Bool(true),
            _ if self.eat_word(b"false") => Value::Bool(false),
            _ => {
                let value = self.number().and_then(|number| {
                    let whole = parse(number).map(Value::Int);
                    whole.or_else(|| parse(number).map(Value::Double))
                });
                value.ok_or_else(|| self.expected("a value"))?
            }
        };
        Ok(Some(value))
    }

    /// Like [`Self::scalar`], but an array or object is a string of its JSON, and `null` an empty string.
    pub fn any(&mut self) -> Result<Value> {
        if self.null() {
            return Ok(Value::String(Text::default()));
        }
        let (start, scalar) = (self.offset(), self.scalar()?);
        Ok(scalar.unwrap_or(Value::String(Text::new(start, self.at))))
    }

    /// Checks a value without keeping anything of it.
    pub fn skip(&mut self) -> Result {
        let end = self.texts.end();
        self.skip_nested(0).map_err(Fault::without_path)?;
        self.texts.truncate(end);
        Ok(())
    }

    fn skip_nested(&mut self, depth: usize) -> Result {
        match self.peek() {
            Some(b'[' | b'{') if depth == MAX_DEPTH => Err(Fault::too_deep(self.at)),
            Some(b'[') => self.array(|json| json.skip_nested(depth + 1)),
            Some(b'{') => self.map(|json, _| json.skip_nested(depth + 1)),
            _ => self.scalar().map(drop),
        }
    }
}
