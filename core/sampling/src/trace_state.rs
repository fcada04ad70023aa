//! Reads and rewrites W3C `tracestate`.

use std::fmt::Write;

use crate::limits::{
    MAX_OT_BYTES, MAX_READ_TRACE_STATE_BYTES, MAX_TRACE_STATE_BYTES, MAX_TRACE_STATE_MEMBERS,
};
use crate::threshold::{DIGITS, Threshold};

/// Marks a span that counts for nothing.
const WEIGHTLESS: &str = "vivace=w:0";

/// What a `tracestate` says about sampling. Malformed values read as missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct TraceState {
    /// `th` of the member `ot`.
    pub threshold: Option<Threshold>,
    /// `rv` of the member `ot`.
    pub randomness: Option<u64>,
    /// It has the member `vivace=w:0`.
    pub weightless: bool,
}

impl TraceState {
    pub fn parse(text: &str) -> Self {
        let field = |name| ot_fields(text).find_map(|field| field.strip_prefix(name));
        let randomness = field("rv:").filter(|digits| digits.len() == DIGITS);
        Self {
            threshold: field("th:").and_then(Threshold::parse),
            randomness: randomness.and_then(Threshold::parse).map(Threshold::to_u64),
            weightless: members(text).any(|member| member == WEIGHTLESS),
        }
    }

    /// Sets `out` to `text` with these values in the place of its own. `ot` comes first. Other vendors' members and other fields
    /// of `ot` stay, unless the result would be too long: then the last ones go.
    pub fn rewrite(&self, text: &str, out: &mut String) {
        const OT: &str = "ot=";
        out.clear();
        let next_field = |out: &mut String| out.push_str(if out.is_empty() { OT } else { ";" });
        // Writing to a string does not fail.
        if let Some(threshold) = self.threshold {
            next_field(out);
            let _ = write!(out, "th:{threshold}");
        }
        if let Some(randomness) = self.randomness {
            next_field(out);
            let _ = write!(out, "rv:{randomness:0DIGITS$x}");
        }
        let is_ours = |field: &str| field.starts_with("th:") || field.starts_with("rv:");
        for field in ot_fields(text).filter(|field| !is_ours(field)) {
            if out.len() + 1 + field.len() > OT.len() + MAX_OT_BYTES {
                break;
            }
            next_field(out);
            out.push_str(field);
        }
        let is_replaced = |member: &str| {
            member.starts_with(OT)
                || member == WEIGHTLESS
                || (self.weightless && member.starts_with("vivace="))
        };
        let others = members(text).filter(|member| !is_replaced(member));
        let room = MAX_TRACE_STATE_MEMBERS - usize::from(!out.is_empty());
        let mark = self.weightless.then_some(WEIGHTLESS);
        for member in mark.into_iter().chain(others).take(room) {
            let comma = if out.is_empty() { "" } else { "," };
            if out.len() + comma.len() + member.len() > MAX_TRACE_STATE_BYTES {
                break;
            }
            out.push_str(comma);
            out.push_str(member);
        }
    }
}

/// The value of a vendor's member.
pub(crate) fn member<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    members(text).find_map(|member| member.strip_prefix(key)?.strip_prefix('='))
}

fn members(text: &str) -> impl Iterator<Item = &str> {
    let text = &text[..text.floor_char_boundary(MAX_READ_TRACE_STATE_BYTES)];
    let members = text.split(',').map(str::trim_ascii);
    members.filter(|member| !member.is_empty())
}

fn ot_fields(text: &str) -> impl Iterator<Item = &str> {
    let fields = member(text, "ot").unwrap_or_default().split(';');
    fields.filter(|field| !field.is_empty())
}
