//! Text that is safe for a terminal, and fits it.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};

use clap::ValueEnum;
use console::{Style, Term};
use unicode_width::UnicodeWidthStr;
pub use vivace_cli_files::text::hex;

use crate::limits::COLUMNS;

/// Controls, line separators, and the marks that reorder text on the screen.
fn is_unsafe(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// With unsafe characters as escapes, such as `\n` and `\u{1b}`.
pub fn clean(text: &str) -> Cow<'_, str> {
    if !text.contains(is_unsafe) {
        return text.into();
    }
    let mut out = String::with_capacity(text.len() + 8);
    for letter in text.chars() {
        match is_unsafe(letter) {
            true => out.extend(letter.escape_default()),
            false => out.push(letter),
        }
    }
    out.into()
}

/// Valid JSON with the same value, and a line end. Unsafe characters other than white space can only be in its strings.
pub fn write_json(json: &str, out: &mut dyn Write) -> io::Result<()> {
    let mut rest = json.trim_end();
    let needs_escape = |letter| is_unsafe(letter) && !matches!(letter, '\n' | '\r' | '\t');
    while let Some((at, letter)) = rest
        .char_indices()
        .find(|(_, letter)| needs_escape(*letter))
    {
        write!(out, "{}\\u{:04x}", &rest[..at], u32::from(letter))?;
        rest = &rest[at + letter.len_utf8()..];
    }
    writeln!(out, "{rest}")
}

/// At most `columns` wide, with `…` for what is cut.
pub fn shorten(text: &str, columns: usize) -> Cow<'_, str> {
    if text.width() <= columns {
        return text.into();
    }
    // Sequences of emoji are not as wide as the sum of their characters.
    let ends: Vec<usize> = text
        .char_indices()
        .map(|(at, _)| at)
        .take(columns * 8)
        .collect();
    match ends.partition_point(|end| text[..*end].width() < columns) {
        0 => "".into(),
        fitting => format!("{}…", &text[..ends[fitting - 1]]).into(),
    }
}

/// Exactly `columns` wide.
pub fn fit(text: &str, columns: usize) -> String {
    let text = shorten(text, columns);
    format!("{text}{}", " ".repeat(columns.saturating_sub(text.width())))
}

/// `1 span`, `2 spans`.
pub fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Color {
    Auto,
    Always,
    Never,
}

/// What standard output can show.
#[derive(Clone, Copy)]
pub struct Screen {
    /// `None` in a pipe, where tables are not cut.
    pub columns: Option<usize>,
    pub has_color: bool,
}

impl Screen {
    pub fn detect(width: Option<usize>, color: Color) -> Self {
        let is_terminal = io::stdout().is_terminal();
        let variable = |name| std::env::var(name).unwrap_or_default();
        let own = || {
            let size = Term::stdout()
                .size_checked()
                .map(|(_, columns)| columns.into());
            size.or_else(|| variable("COLUMNS").parse().ok())
                .unwrap_or(80)
        };
        let columns = width
            .or_else(|| is_terminal.then(own))
            .filter(|columns| *columns > 0);
        Self {
            columns: columns.map(|columns| columns.clamp(*COLUMNS.start(), *COLUMNS.end())),
            has_color: match color {
                Color::Auto => {
                    is_terminal && variable("NO_COLOR").is_empty() && variable("TERM") != "dumb"
                }
                Color::Always => true,
                Color::Never => false,
            },
        }
    }

    pub fn paint(self, style: Style, text: &str) -> String {
        style
            .force_styling(self.has_color)
            .apply_to(text)
            .to_string()
    }

    /// The same name has the same color everywhere. Red is for errors.
    pub fn color_of(name: &str) -> Style {
        use console::Color::{Blue, Cyan, Green, Magenta, Yellow};
        let sum = name.bytes().fold(0usize, |sum, byte| {
            sum.wrapping_mul(31).wrapping_add(byte.into())
        });
        Style::new().fg([Cyan, Green, Yellow, Blue, Magenta][sum % 5])
    }

    /// A line of clean text.
    pub fn line(self, text: &str) -> Cow<'_, str> {
        shorten(text, self.columns.unwrap_or(usize::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_become_escapes() {
        let hostile = "a\x1b[2J\r\n\u{9b}\u{202e}\x7f日";
        assert_eq!(clean(hostile), r"a\u{1b}[2J\r\n\u{9b}\u{202e}\u{7f}日");
        let mut out = Vec::new();
        write_json(&serde_json::json!([hostile]).to_string(), &mut out).unwrap();
        assert!(!str::from_utf8(&out).unwrap().trim_end().contains(is_unsafe));
        assert_eq!(
            serde_json::from_slice::<[String; 1]>(&out).unwrap(),
            [hostile]
        );
    }

    #[test]
    fn text_fits_whatever_its_characters() {
        for text in [
            "plain text",
            "日本語のテキスト",
            "e\u{301}e\u{301}e\u{301}",
            "👩‍👩‍👧 ❤️❤️❤️ 🇩🇪",
        ] {
            for columns in 0..20 {
                assert_eq!(fit(text, columns).width(), columns, "{text} {columns}");
            }
        }
        assert_eq!(fit("日本語", 4), "日… ");
    }
}
