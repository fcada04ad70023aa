//! The bytes of a file → text. Editors and shells save texts in more ways than one; what says or shows how it was saved is read.

use std::borrow::Cow;

use crate::error::Problem;
use crate::yaml::Mark;

/// Bytes that are no text, or one whose encoding nobody can tell.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {cause}; save the file as UTF-8")]
pub struct TextError {
    pub line: usize,
    pub column: usize,
    pub cause: String,
}

/// The text of a file: UTF-8 or UTF-16, with or without a byte order mark, which is left out.
///
/// # Errors
/// For anything else: its other characters would have to be guessed.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    const UTF32: [&[u8]; 2] = [&[0xff, 0xfe, 0, 0], &[0, 0, 0xfe, 0xff]];
    if UTF32.iter().any(|mark| bytes.starts_with(mark)) {
        return Err(TextError {
            line: 1,
            column: 1,
            cause: "UTF-32 is not supported".to_owned(),
        });
    }
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        _ => match zeros(bytes) {
            (even, odd) if odd > even => utf16(bytes, u16::from_le_bytes),
            (even, odd) if even > odd => utf16(bytes, u16::from_be_bytes),
            _ => utf8(bytes),
        },
    }
}

/// Whether a character looks like a space or like nothing: texts copied from web pages have them.
fn looks_empty(letter: char) -> bool {
    let is_wide = letter.is_whitespace() && !letter.is_ascii();
    is_wide || matches!(letter, '\u{200b}'..='\u{200d}' | '\u{2060}' | '\u{feff}')
}

fn named(letter: char) -> String {
    let name = match letter {
        '\u{a0}' | '\u{202f}' => " (no-break space)",
        _ => "",
    };
    format!("invisible character U+{:04X}{name}", u32::from(letter))
}

/// Names the first invisible character that a message quotes, literally or as `\u{a0}`.
pub fn invisible_in(message: &str) -> Option<String> {
    let escaped = message.split("\\u{").skip(1).filter_map(|rest| {
        let (digits, _) = rest.split_once('}')?;
        char::from_u32(u32::from_str_radix(digits, 16).ok()?)
    });
    let mut letters = message.chars().chain(escaped);
    letters.find(|letter| looks_empty(*letter)).map(named)
}

/// The first invisible character that stands where YAML needs a space. It explains why a text was refused; alone it is no error.
pub fn false_space_problem(text: &str) -> Option<Problem> {
    let (mark, letter) = false_space(text)?;
    Some(Problem {
        mark,
        path: String::new(),
        message: format!(
            "{} is not whitespace in YAML; replace it with a space or remove it",
            named(letter)
        ),
    })
}

fn false_space(text: &str) -> Option<(Mark, char)> {
    for (number, line) in text.lines().enumerate() {
        // Whether YAML would take a space here for the structure of the text.
        let mut is_structure = true;
        let mut last = ' ';
        for (column, letter) in line.chars().enumerate() {
            match letter {
                '#' if last.is_whitespace() => break,
                _ if is_structure && looks_empty(letter) => {
                    let place = |n: usize| u32::try_from(n + 1).unwrap_or(u32::MAX);
                    let (line, column) = (place(number), place(column));
                    return Some((Mark { line, column }, letter));
                }
                ' ' | '\t' => {}
                _ => is_structure = matches!(letter, ':' | '-' | ',' | '{' | '['),
            }
            last = letter;
        }
    }
    None
}

/// How many of the first bytes are zero, at even and at odd places; none if they are few. Latin letters in UTF-16 have one each.
fn zeros(bytes: &[u8]) -> (usize, usize) {
    const ENOUGH: usize = 1024;
    let first = &bytes[..bytes.len().min(ENOUGH)];
    let count = |from: usize| {
        let half = first.iter().skip(from).step_by(2);
        half.filter(|byte| **byte == 0).count()
    };
    let (even, odd) = (count(0), count(1));
    let are_many = even.max(odd) * 4 > first.len() / 2;
    if are_many { (even, odd) } else { (0, 0) }
}

fn utf8(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    std::str::from_utf8(bytes)
        .map(Cow::Borrowed)
        .map_err(|error| {
            let (good, bad) = bytes.split_at(error.valid_up_to());
            let byte = bad.first().copied().unwrap_or_default();
            let cause = match (error.error_len(), char::from(byte)) {
                (None, _) => "the file ends in the middle of a character".to_owned(),
                (_, letter) if letter.is_alphanumeric() => format!(
                    "the byte 0x{byte:02X} is not UTF-8; in Latin-1 and Windows-1252 it is {letter:?}"
                ),
                _ => format!("the byte 0x{byte:02X} is not UTF-8"),
            };
            at_end(&String::from_utf8_lossy(good), cause)
        })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Cow<'_, str>, TextError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for character in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        match character {
            Ok(character) => text.push(character),
            Err(_) => return Err(at_end(&text, "unpaired UTF-16 surrogate".to_owned())),
        }
    }
    if !rest.is_empty() {
        return Err(at_end(
            &text,
            "the file ends in the middle of a character".to_owned(),
        ));
    }
    Ok(Cow::Owned(text))
}

/// An error right after the text that could be read.
fn at_end(good: &str, cause: String) -> TextError {
    let last = good.rsplit('\n').next().unwrap_or_default();
    TextError {
        line: good.matches('\n').count() + 1,
        column: last.chars().count() + 1,
        cause,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "target: all # é 😀\r\nshards: 2\r\n";

    fn wide(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn every_way_in_which_editors_save_a_text() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.as_bytes().to_vec(),
            marked.clone().into_bytes(),
            wide(&marked, u16::to_le_bytes),
            wide(&marked, u16::to_be_bytes),
            wide(TEXT, u16::to_le_bytes),
            wide(TEXT, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(TEXT));
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn messages_name_the_invisible_characters_that_they_quote() {
        let name = "invisible character U+00A0 (no-break space)";
        for message in ["found `5\u{a0}`", r#"found "a\u{1b}\u{a0}b""#] {
            assert_eq!(invisible_in(message).as_deref(), Some(name));
        }
        assert_eq!(invisible_in(r"found `é \u{zz} \u{`"), None);
        let syntax = crate::yaml::parse("a:\n  b: 1\n\u{a0} c\n").unwrap_err();
        assert!(syntax.message.contains(name), "{syntax:?}");
    }

    #[test]
    fn what_only_looks_like_a_space() {
        for (text, place) in [
            ("a:\n\u{a0}\u{a0}b: 1", Some((2, 1))),
            ("a: 1\n  b:\u{a0}1", Some((2, 5))),
            ("a: [1,\u{3000}2]", Some((1, 7))),
            ("a: 1\n\u{feff}b: 2", Some((2, 1))),
            ("a: one\u{a0}two # or,\u{a0}three", None),
            ("a: 1\t\n\t", None),
        ] {
            let found = false_space(text).map(|(mark, _)| (mark.line, mark.column));
            assert_eq!(found, place, "{text:?}");
        }
    }

    #[test]
    fn what_cannot_be_told_is_refused_with_its_place() {
        for (bytes, line, column, cause) in [
            (
                &b"a: 1\nb: caf\xe9 # x"[..],
                2,
                7,
                "in Latin-1 and Windows-1252 it is 'é'",
            ),
            (b"a: \xff\xff", 1, 4, "the byte 0xFF"),
            (b"a: \xc3", 1, 4, "ends in the middle"),
            (
                b"\xff\xfea\0\n\0\x00\xd8b\0",
                2,
                1,
                "unpaired UTF-16 surrogate",
            ),
            (b"\xff\xfea\0b", 1, 2, "ends in the middle"),
            (b"\xff\xfe\0\0a\0\0\0", 1, 1, "UTF-32"),
        ] {
            let error = decode(bytes).expect_err("no text");
            assert_eq!((error.line, error.column), (line, column), "{error}");
            assert!(error.to_string().contains(cause), "{error}");
            assert!(error.to_string().ends_with("save the file as UTF-8"));
        }
    }
}
