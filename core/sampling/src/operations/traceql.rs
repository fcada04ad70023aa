//! The way back from an operation to its spans.

use crate::operations::Operation;
use crate::operations::name::{MAX_NAME_BYTES, Parts};

impl Operation {
    /// Conditions for the inside of a TraceQL span filter.
    pub fn traceql(&self) -> String {
        let mut conditions = Vec::new();
        if !self.service.is_empty() {
            conditions.push(condition("resource.service.name", &self.service));
        }
        conditions.push(format!("kind = {}", self.kind_name()));
        let parts = Parts::of(&self.name);
        let attribute = self.source.attribute();
        if !parts.method.is_empty() && (attribute.is_some() || parts.rest.is_empty()) {
            let any = if attribute.is_some() { ".*" } else { "" };
            conditions.push(format!("name =~ \"(HTTP )?{}{any}\"", parts.method));
        } else if attribute.is_none() {
            conditions.push(condition("name", &self.name));
        }
        conditions.extend(attribute.map(|key| condition(&format!("span.{key}"), parts.rest)));
        conditions.join(" && ")
    }
}

fn condition(field: &str, name: &str) -> String {
    let may_be_cut = name.len() + 3 >= MAX_NAME_BYTES;
    if !may_be_cut && !name.contains('*') {
        return format!("{field} = {}", quoted(name));
    }
    let mut pattern = String::new();
    for character in name.chars().chain(may_be_cut.then_some('*')) {
        match character {
            '*' => pattern.push('.'),
            '\\' | '.' | '+' | '?' | '(' | ')' | '|' | '[' | ']' | '{' | '}' | '^' | '$' => {
                pattern.push('\\')
            }
            _ => {}
        }
        pattern.push(character);
    }
    format!("{field} =~ {}", quoted(&pattern))
}

/// A string literal of TraceQL.
pub fn quoted(text: &str) -> String {
    let mut literal = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => literal.extend(['\\', character]),
            '\n' => literal.push_str("\\n"),
            _ => literal.push(character),
        }
    }
    literal.push('"');
    literal
}
