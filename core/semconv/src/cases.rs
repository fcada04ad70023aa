//! Reads the tables of cases, for the tests of each crate that follows a definition. The header of each table has its format.

use crate::kind;

pub const CALLS: &str = include_str!("../calls.txt");
pub const ERRORS: &str = include_str!("../errors.txt");
pub const REQUESTS: &str = include_str!("../requests.txt");

const MILLISECOND: u64 = 1_000_000;

#[derive(Clone, Copy)]
pub struct Case(&'static str);

/// A line of `key=value | key=value`.
#[derive(Clone, Copy)]
pub struct Pairs(pub &'static str);

/// IDs count from 1, in the order of the spans. Times are in nanoseconds.
pub struct CaseSpan {
    pub id: u64,
    pub parent: Option<u64>,
    pub service: &'static str,
    pub name: &'static str,
    pub kind: u8,
    pub start: u64,
    pub duration: u64,
    pub is_error: bool,
    pub attributes: Pairs,
}

pub fn cases(table: &'static str) -> Vec<Case> {
    let cases = Vec::from_iter(table.split("\n\n").skip(1).map(Case));
    assert!(!cases.is_empty());
    cases
}

impl Pairs {
    pub fn all(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        self.0.split(" | ").filter_map(|pair| pair.split_once('='))
    }

    pub fn get(self, key: &str) -> Option<&'static str> {
        Some(self.all().find(|pair| pair.0 == key)?.1)
    }
}

impl Case {
    /// Returns the texts of all lines with this name.
    pub fn fields(self, name: &'static str) -> impl Iterator<Item = &'static str> {
        (self.0.lines()).filter_map(move |line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    /// Returns the first of them, or an empty text.
    pub fn field(self, name: &'static str) -> &'static str {
        self.fields(name).next().unwrap_or_default()
    }

    /// Returns the spans of a case of calls or requests.
    pub fn spans(self) -> Vec<CaseSpan> {
        let spans = self.fields("span").map(Pairs).map(|pairs| {
            let text = |key| pairs.get(key).unwrap_or_default();
            let number = |key| text(key).parse::<u64>().ok();
            CaseSpan {
                id: number("id").expect("a span has an ID"),
                parent: number("parent"),
                service: text("service"),
                name: text("name"),
                kind: (0..)
                    .zip(kind::NAMES)
                    .find(|kind| kind.1 == text("kind"))
                    .expect("a span has a kind")
                    .0,
                start: number("start").unwrap_or(0) * MILLISECOND,
                duration: number("duration").unwrap_or(10) * MILLISECOND,
                is_error: text("status") == "error",
                attributes: pairs,
            }
        });
        spans.collect()
    }
}
