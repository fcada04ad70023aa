//! Typed access to a document, which reports what does not fit and goes on.

use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;

use crate::limits::{MAX_PROBLEMS, MAX_QUOTED_CHARS};
use crate::problem::{Code, Problem};
use crate::set::duration;

/// Collects the problems of one document.
#[derive(Default)]
pub(super) struct Reader {
    errors: RefCell<Vec<Problem>>,
    warnings: RefCell<Vec<Problem>>,
}

impl Reader {
    pub fn root<'d>(&'d self, value: &'d Value) -> Node<'d> {
        Node {
            reader: self,
            value,
            path: String::new(),
            policy: None,
        }
    }

    /// The warnings, or the errors if there are any.
    pub fn finish(self) -> Result<Vec<Problem>, Vec<Problem>> {
        let errors = self.errors.into_inner();
        match errors.is_empty() {
            true => Ok(self.warnings.into_inner()),
            false => Err(errors),
        }
    }
}

/// A place in a document. What is missing is null. The getters return None for null, and after reporting an error.
#[derive(Clone)]
pub(super) struct Node<'d> {
    reader: &'d Reader,
    pub value: &'d Value,
    path: String,
    /// The name of the policy at the top level, for messages.
    policy: Option<Rc<str>>,
}

impl<'d> Node<'d> {
    pub fn error(&self, code: Code, message: impl Into<String>) {
        self.report(&self.reader.errors, code, message.into(), None);
    }

    pub fn error_at(&self, column: Option<usize>, code: Code, message: String) {
        self.report(&self.reader.errors, code, message, column);
    }

    pub fn warn(&self, code: Code, message: impl Into<String>) {
        self.report(&self.reader.warnings, code, message.into(), None);
    }

    fn report(&self, to: &RefCell<Vec<Problem>>, code: Code, text: String, column: Option<usize>) {
        let mut problems = to.borrow_mut();
        if problems.len() < MAX_PROBLEMS {
            problems.push(Problem {
                path: self.path.clone(),
                code,
                message: match &self.policy {
                    Some(name) => format!("policy {name}: {text}"),
                    None => text,
                },
                column,
            });
        }
    }

    /// Whether the document has errors so far.
    pub fn has_errors(&self) -> bool {
        !self.reader.errors.borrow().is_empty()
    }

    /// The same place, whose problems name a policy.
    pub fn of_policy(&self, name: &str) -> Self {
        Self {
            policy: Some(quoted(name).into()),
            ..self.clone()
        }
    }

    pub fn get(&self, key: &str) -> Self {
        let dot = if self.path.is_empty() { "" } else { "." };
        let path = format!("{}{dot}{}", self.path, cut(key).escape_debug());
        self.child(&self.value[key], path)
    }

    /// The same place, as if it had another value.
    pub fn holding(&self, value: &'d Value) -> Self {
        self.child(value, self.path.clone())
    }

    fn child(&self, value: &'d Value, path: String) -> Self {
        Self {
            reader: self.reader,
            value,
            path,
            policy: self.policy.clone(),
        }
    }

    pub fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    pub fn required(self) -> Self {
        if !self.is_set() {
            self.error(Code::Required, "a value is required");
        }
        self
    }

    fn mismatch<T>(&self, expected: &str) -> Option<T> {
        let found = match self.value {
            Value::Null => return None,
            Value::Array(_) => "a list".to_owned(),
            Value::Object(_) => "an object".to_owned(),
            Value::String(text) => quoted(text),
            scalar => scalar.to_string(),
        };
        let message = format!("expected {expected}, found {found}");
        self.error(Code::InvalidValue, message);
        None
    }

    /// Checks that it is an object, or null, without other keys than these. None if it is neither.
    pub fn object(&self, known: &[&str]) -> Option<&Self> {
        let Value::Object(map) = self.value else {
            return self
                .mismatch("an object")
                .or((!self.is_set()).then_some(self));
        };
        let unknown = map.keys().filter(|key| !known.contains(&key.as_str()));
        for key in unknown.take(MAX_PROBLEMS) {
            let message = format!("unknown field {}{}", quoted(key), suggestion(key, known));
            self.get(key).error(Code::UnknownField, message);
        }
        Some(self)
    }

    /// The entries of a list; none if it is missing.
    pub fn list(&self, most: usize) -> Vec<Self> {
        let Value::Array(entries) = self.value else {
            return self.mismatch("a list").unwrap_or_default();
        };
        if entries.len() > most {
            let message = format!("{} entries exceed the limit of {most}", entries.len());
            self.error(Code::TooMany, message);
        }
        let entries = entries.iter().take(most).enumerate();
        let entry = |(index, value)| self.child(value, format!("{}[{index}]", self.path));
        entries.map(entry).collect()
    }

    /// The entries of a list that must have some.
    pub fn filled_list(self, most: usize) -> Vec<Self> {
        if self.value.as_array().is_some_and(Vec::is_empty) {
            self.error(Code::EmptyList, "at least one entry is required");
        }
        self.required().list(most)
    }

    /// Of at most so many bytes. YAML makes numbers and booleans of text without quotes, so these are text too.
    pub fn text(&self, most: usize) -> Option<String> {
        let text = match self.value {
            Value::String(text) => text.clone(),
            Value::Number(_) | Value::Bool(_) => self.value.to_string(),
            _ => return self.mismatch("text"),
        };
        if text.len() > most {
            let message = format!("{} bytes exceed the limit of {most}", text.len());
            self.error(Code::OutOfRange, message);
            return None;
        }
        Some(text)
    }

    /// Text that must be there, and not be empty.
    pub fn filled_text(&self, most: usize) -> Option<String> {
        if !self.is_set() || self.value == "" {
            self.error(Code::Required, "a value is required");
            return None;
        }
        self.text(most)
    }

    pub fn boolean(&self) -> Option<bool> {
        self.as_boolean().or_else(|| self.mismatch("true or false"))
    }

    /// Reports nothing.
    pub fn is_true(&self) -> bool {
        self.as_boolean() == Some(true)
    }

    fn as_boolean(&self) -> Option<bool> {
        match self.value.as_str().map(str::to_ascii_lowercase).as_deref() {
            Some("true" | "yes" | "on") => Some(true),
            Some("false" | "no" | "off") => Some(false),
            _ => self.value.as_bool(),
        }
    }

    /// The value as an integer, if it is written as one.
    pub fn as_integer(&self) -> Option<i64> {
        match self.value {
            Value::String(text) => text.replace('_', "").parse().ok(),
            value => value.as_i64(),
        }
    }

    pub fn number(&self, range: RangeInclusive<f64>) -> Option<f64> {
        let number = match self.value {
            Value::String(text) => text.replace('_', "").parse().ok(),
            value => value.as_f64(),
        };
        let Some(number) = number.filter(|number: &f64| number.is_finite()) else {
            return self.mismatch("a number");
        };
        if !range.contains(&number) {
            let (least, most) = range.into_inner();
            let message = format!("{number:?} is not in the range from {least} to {most}");
            self.error(Code::OutOfRange, message);
            return None;
        }
        Some(number)
    }

    /// A whole number that is not negative.
    pub fn count(&self) -> Option<u64> {
        let number = self.number(0.0..=i64::MAX as f64)?;
        match self.as_integer() {
            Some(exact) => u64::try_from(exact).ok(),
            None if number.fract() == 0.0 => Some((number as i64).cast_unsigned()),
            None => self.mismatch("a whole number"),
        }
    }

    /// A rate or a burst; 0 if it is missing.
    pub fn rate(&self) -> f64 {
        self.number(0.0..=i64::MAX as f64).unwrap_or(0.0)
    }

    /// A number that must be there and be above 0.
    pub fn positive(&self, most: f64) -> Option<f64> {
        let number = self.clone().required().number(0.0..=most)?;
        if number == 0.0 {
            self.error(Code::OutOfRange, "must be greater than 0");
            return None;
        }
        Some(number)
    }

    pub fn duration(&self, range: RangeInclusive<Duration>) -> Option<Duration> {
        let read = self.value.as_str().and_then(go_duration);
        let Some(read) = read.or((self.value == 0).then_some(Duration::ZERO)) else {
            return self.mismatch("a duration such as 250ms or 1m30s");
        };
        if !range.contains(&read) {
            let [read, least, most] = [read, *range.start(), *range.end()].map(duration);
            let message = format!("{read} is not in the range from {least} to {most}");
            self.error(Code::OutOfRange, message);
            return None;
        }
        Some(read)
    }

    /// One of some words. Empty text is the same as none.
    pub fn word<T: Copy>(&self, words: &[(&str, T)]) -> Option<T> {
        let found = words.iter().find(|(word, _)| self.value == *word);
        if found.is_some() || self.value == "" {
            return found.map(|(_, value)| *value);
        }
        let words: Vec<_> = words.iter().map(|(word, _)| *word).collect();
        self.mismatch(&format!("one of {}", words.join(", ")))
    }
}

fn cut(text: &str) -> String {
    match text.char_indices().nth(MAX_QUOTED_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// The user's text for a message: cut, escaped and in quotes.
pub(crate) fn quoted(text: &str) -> String {
    format!("{:?}", cut(text))
}

/// The end of a message about an unknown word: the known one that is near it, else all of them.
pub(crate) fn suggestion(word: &str, known: &[&str]) -> String {
    let word = cut(word).to_lowercase();
    let likeness =
        |known: &str| strsim::normalized_damerau_levenshtein(&word, &known.to_lowercase());
    let scored = known.iter().map(|known| (likeness(known), known));
    match scored.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((likeness, nearest)) if likeness >= 0.6 => format!("; did you mean {nearest:?}?"),
        Some(_) => format!("; expected one of {}", known.join(", ")),
        None => "; expected none".to_owned(),
    }
}

/// A duration as Go writes it, such as `1h30m` or `1.5s`, and not negative.
pub(crate) fn go_duration(text: &str) -> Option<Duration> {
    if text.starts_with('-') {
        return None;
    }
    let nanos = vivace_traceql::text::parse_go_duration(text).ok()?;
    Some(Duration::from_nanos(nanos.unsigned_abs()))
}
