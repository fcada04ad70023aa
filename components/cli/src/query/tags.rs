//! The tables of attribute names and values.

use std::io::{self, Write};

use vivace_protocol::tempopb::{SearchTagsV2Scope, TagValue};
use vivace_sort::ColdSort;

use crate::table;
use crate::table::Column::{Text, Whole};
use crate::text::Screen;

/// An attribute as TraceQL spells it. With an empty scope it matches spans and resources.
pub fn identifier(scope: &str, name: &str) -> String {
    let is_plain = |letter: char| letter.is_alphanumeric() || "._-".contains(letter);
    match scope {
        "intrinsic" => name.to_owned(),
        _ if name.chars().all(is_plain) => format!("{scope}.{name}"),
        _ => format!(
            "{scope}.\"{}\"",
            name.replace('\\', "\\\\").replace('"', "\\\"")
        ),
    }
}

pub fn write_names(
    scopes: &[SearchTagsV2Scope],
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut rows = Vec::new();
    for scope in scopes {
        rows.extend(
            scope
                .tags
                .iter()
                .map(|name| vec![scope.name.clone(), identifier(&scope.name, name)]),
        );
    }
    rows.cold_sort();
    table::write(&[Whole("SCOPE"), Text("NAME")], rows, screen, out)
}

pub fn write_values(values: &[TagValue], screen: Screen, out: &mut dyn Write) -> io::Result<()> {
    let number = |tag: &TagValue| match &*tag.r#type {
        "int" | "float" => tag.value.parse().unwrap_or(0f64),
        _ => 0.0,
    };
    let mut values: Vec<_> = values.iter().collect();
    values.cold_sort_by(|a, b| {
        (a.r#type.cmp(&b.r#type))
            .then(number(a).total_cmp(&number(b)))
            .then(a.value.cmp(&b.value))
    });
    let rows = values
        .into_iter()
        .map(|tag| vec![tag.r#type.clone(), tag.value.clone()]);
    table::write(&[Whole("TYPE"), Text("VALUE")], rows, screen, out)
}
