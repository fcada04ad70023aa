//! `write_relabel_configs`: steps that change the labels of a series, or drop it.

use std::borrow::Cow;

use md5::{Digest, Md5};
use regex::Regex;
use vivace_config::blocks::remote_write::{Relabel, RelabelAction};

use super::refused::{Refused, refused};

/// Labels of a series, sorted by name.
pub type Labels<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

/// One step, ready to use.
#[derive(Debug)]
pub struct Step {
    written: Relabel,
    regex: Regex,
}

/// RE2's classes have characters of ASCII only.
fn of_ascii(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut rest = pattern.chars();
    while let Some(char) = rest.next() {
        let escaped = if char == '\\' { rest.next() } else { None };
        match escaped {
            Some('d') => out.push_str("[0-9]"),
            Some('D') => out.push_str("[^0-9]"),
            Some('w') => out.push_str("[0-9A-Za-z_]"),
            Some('W') => out.push_str("[^0-9A-Za-z_]"),
            Some('s') => out.push_str(r"[\t\n\f\r ]"),
            Some('S') => out.push_str(r"[^\t\n\f\r ]"),
            Some('b') => out.push_str(r"(?-u:\b)"),
            _ => {
                out.push(char);
                out.extend(escaped);
            }
        }
    }
    out
}

impl Step {
    /// `index` is that of the step, for errors.
    pub fn new(index: usize, written: &Relabel) -> Result<Self, Refused> {
        let bad =
            |key: &str, why: String| refused(format!("write_relabel_configs[{index}].{key}"), why);
        let action = written.action;
        let name = action.as_str();
        let regex = Regex::new(&format!("^(?s:{})$", of_ascii(&written.regex)))
            .map_err(|error| bad("regex", error.to_string()))?;
        let needs_target = !matches!(
            action,
            RelabelAction::Keep
                | RelabelAction::Drop
                | RelabelAction::LabelMap
                | RelabelAction::LabelDrop
                | RelabelAction::LabelKeep
        );
        if needs_target && written.target_label.is_empty() {
            return Err(bad("target_label", format!("must be set for {name}")));
        }
        if action == RelabelAction::HashMod && written.modulus == 0 {
            return Err(bad("modulus", format!("must be above 0 for {name}")));
        }
        Ok(Self {
            regex,
            written: written.clone(),
        })
    }

    /// Changes the labels. False: the series is dropped.
    fn apply(&self, labels: &mut Labels<'_>) -> bool {
        let written = &self.written;
        let joined = || {
            let values = written.source_labels.iter().map(|name| value(labels, name));
            values.collect::<Vec<_>>().join(&written.separator)
        };
        let target = written.target_label.as_str();
        match written.action {
            RelabelAction::Keep => return self.regex.is_match(&joined()),
            RelabelAction::Drop => return !self.regex.is_match(&joined()),
            RelabelAction::KeepEqual => return joined() == value(labels, target),
            RelabelAction::DropEqual => return joined() != value(labels, target),
            RelabelAction::Replace => {
                let text = joined();
                if let Some(found) = self.regex.captures(&text) {
                    let (mut name, mut to) = (String::new(), String::new());
                    found.expand(target, &mut name);
                    found.expand(&written.replacement, &mut to);
                    if !name.is_empty() {
                        set(labels, name, to);
                    }
                }
            }
            RelabelAction::Lowercase => set(labels, target.to_owned(), joined().to_lowercase()),
            RelabelAction::Uppercase => set(labels, target.to_owned(), joined().to_uppercase()),
            RelabelAction::HashMod => {
                let hash: [u8; 16] = Md5::digest(joined()).into();
                // The last eight bytes, the first of them the highest.
                let (_, low) = hash.split_at(8);
                let number = low
                    .iter()
                    .fold(0u64, |sum, byte| sum << 8 | u64::from(*byte));
                let text = (number % written.modulus).to_string();
                set(labels, target.to_owned(), text);
            }
            RelabelAction::LabelMap => {
                let mapped: Vec<_> = labels
                    .iter()
                    .filter_map(|(name, value)| {
                        let found = self.regex.captures(name)?;
                        let mut to = String::new();
                        found.expand(&written.replacement, &mut to);
                        Some((to, value.clone().into_owned()))
                    })
                    .collect();
                for (name, value) in mapped {
                    set(labels, name, value);
                }
            }
            RelabelAction::LabelDrop => labels.retain(|(name, _)| !self.regex.is_match(name)),
            RelabelAction::LabelKeep => labels.retain(|(name, _)| self.regex.is_match(name)),
        }
        true
    }
}

/// Applies all steps. False: nothing of the series is sent.
pub fn relabel(steps: &[Step], labels: &mut Labels<'_>) -> bool {
    labels.retain(|(_, value)| !value.is_empty());
    steps.iter().all(|step| step.apply(labels)) && !value(labels, "__name__").is_empty()
}

/// Empty if there is no such label.
fn value<'a>(labels: &'a Labels<'_>, name: &str) -> &'a str {
    match labels.binary_search_by(|(known, _)| known.as_ref().cmp(name)) {
        Ok(index) => &labels[index].1,
        Err(_) => "",
    }
}

/// Sets a label, or removes it if the value is empty.
fn set(labels: &mut Labels<'_>, name: String, value: String) {
    match labels.binary_search_by(|(known, _)| known.as_ref().cmp(&name)) {
        Ok(index) if value.is_empty() => drop(labels.remove(index)),
        Ok(index) => labels[index].1 = value.into(),
        Err(_) if value.is_empty() => {}
        Err(index) => labels.insert(index, (name.into(), value.into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What one step leaves of `a=1` and the name `m`; `tests/endpoints/relabelled.rs` has the rest.
    fn after(action: RelabelAction, target_label: &str, regex: &str) -> Option<String> {
        let step = Relabel {
            target_label: target_label.into(),
            regex: regex.into(),
            action,
            ..Relabel::default()
        };
        let pairs = [("__name__", "m"), ("a", "1"), ("empty", "")];
        let mut labels: Labels<'_> = pairs.map(|(k, v)| (k.into(), v.into())).into();
        let kept = relabel(&[Step::new(0, &step).unwrap()], &mut labels);
        let text: Vec<_> = labels.iter().map(|(k, v)| format!("{k}={v}")).collect();
        kept.then(|| text.join(" "))
    }

    #[test]
    fn a_series_needs_a_name() {
        let keep = RelabelAction::LabelKeep;
        assert_eq!(after(keep, "", "a"), None);
        assert_eq!(after(keep, "", "__.*").as_deref(), Some("__name__=m"));
        assert_eq!(after(RelabelAction::Replace, "__name__", ".*"), None);
    }

    #[test]
    fn empty_values_are_no_labels() {
        let same = after(RelabelAction::LabelDrop, "", "other");
        assert_eq!(same.as_deref(), Some("__name__=m a=1"));
    }
}
