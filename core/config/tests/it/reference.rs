//! Generates `docs/reference/configuration-reference.md` from the declarations, and checks that it is up to date.

use std::path::Path;

use vivace_config::flags::{Flag, flags};
use vivace_config::{Config, Effect, Field, KeyInfo, Mode};

const INTRODUCTION: &str = include_str!("reference_introduction.md");
const REGENERATE: &str = "UPDATE_EXPECT=1 cargo test -p vivace-config reference";

pub fn keys() -> Vec<KeyInfo> {
    let mut keys = Vec::new();
    Config::default().describe("", "", &mut keys);
    keys
}

/// The status and the reason of a key that works in neither mode.
pub fn inactive(key: &KeyInfo) -> Option<(&'static str, &'static str)> {
    match (
        key.effect(Mode::Monolithic),
        key.effect(Mode::Microservices),
    ) {
        (Effect::Works | Effect::Own, _) | (_, Effect::Works | Effect::Own) => None,
        (_, Effect::Needless(why)) => Some(("No effect", why)),
        (_, Effect::Missing(why)) => Some(("Not supported", why)),
        (_, Effect::Refused(why)) => Some(("Rejected", why)),
    }
}

fn section(key: &KeyInfo) -> &str {
    key.path
        .split_once('.')
        .map_or("Top-level keys", |(first, _)| first)
}

pub fn code(text: &str) -> String {
    match text {
        "" | "null" | "absent" => String::new(),
        text => format!("`{text}`"),
    }
}

pub fn row(cells: &[&str]) -> String {
    let cells: Vec<_> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    format!("| {} |\n", cells.join(" | "))
}

pub fn table(titles: &[&str], rows: impl Iterator<Item = String>) -> String {
    let rows: String = rows.collect();
    format!("\n{}{}|\n{rows}", row(titles), "|---".repeat(titles.len()))
}

fn key_row(key: &KeyInfo) -> String {
    let mut status = match key.effect(Mode::Microservices) {
        Effect::Own => "Vivace".to_owned(),
        _ => "Tempo".to_owned(),
    };
    if key.effect(Mode::Monolithic).is_ignored() {
        status.push_str(", microservices");
    }
    let default = match key.kind.starts_with("list of") && key.default != "[]" {
        true => format!("[{}]", key.default.replace(", ", ",").replace(',', ", ")),
        false => key.default.clone(),
    };
    let kind = key.kind.replace(" | ", ", ");
    let kind = match kind.strip_prefix("list of ") {
        Some(choices) if kind != key.kind => format!("list of: {choices}"),
        _ if kind != key.kind => format!("one of: {kind}"),
        _ => kind,
    };
    row(&[
        &code(&key.path),
        &kind,
        &code(&default),
        &status,
        &key.description(),
    ])
}

/// One list item per reason, with the full path of every key.
fn inactive_list(keys: &[&KeyInfo]) -> String {
    let mut groups: Vec<(_, Vec<String>)> = Vec::new();
    for key in keys {
        let Some(reason) = inactive(key) else {
            continue;
        };
        match groups.iter_mut().find(|(other, _)| *other == reason) {
            Some((_, paths)) => paths.push(code(&key.path)),
            None => groups.push((reason, vec![code(&key.path)])),
        }
    }
    let mut out = String::new();
    for ((status, why), paths) in groups {
        let list = paths.join(",\n  ");
        out += &match paths.len() {
            ..=8 => format!("- **{status}**: {why}.\n  {list}\n"),
            count => format!(
                "- **{status}**: {why}.\n  <details><summary>{count} keys</summary>\n\n  {list}\n\n  </details>\n"
            ),
        };
    }
    out
}

fn flag_row(flag: &Flag) -> String {
    let what = match flag.path.as_str() {
        "" => flag.doc.clone(),
        path => format!("Sets `{path}`."),
    };
    row(&[&format!("`-{}`", flag.name), &code(&flag.default), &what])
}

fn reference() -> String {
    let keys = keys();
    let mut sections: Vec<&str> = keys.iter().map(section).collect();
    sections.sort_unstable();
    sections.dedup();
    let mut out = format!(
        "<!-- Generated from core/config/src/blocks. Do not edit; run: {REGENERATE} -->\n\n{INTRODUCTION}\n## Sections\n\n"
    );
    for title in sections.iter().chain(&["Command-line flags"]) {
        out += &format!("- [{title}](#{})\n", title.to_lowercase().replace(' ', "-"));
    }
    for title in sections {
        out += &format!("\n## {title}\n");
        let (active, others): (Vec<_>, Vec<_>) = keys
            .iter()
            .filter(|key| section(key) == title)
            .partition(|key| inactive(key).is_none());
        if !active.is_empty() {
            out += &table(
                &["Key", "Type", "Default", "Status", "Description"],
                active.into_iter().map(key_row),
            );
        }
        if !others.is_empty() {
            out += &format!("\n{}", inactive_list(&others));
        }
    }
    out += "\n## Command-line flags\n";
    out + &table(
        &["Flag", "Default", "Description"],
        flags().iter().map(flag_row),
    )
}

#[test]
fn the_reference_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../docs/reference/configuration-reference.md");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::write(&path, reference()).expect("the reference can be written");
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == reference(),
        "docs/reference/configuration-reference.md is out of date; run: {REGENERATE}"
    );
}

#[test]
fn every_key_with_an_effect_has_a_description() {
    let is_described =
        |key: &KeyInfo| key.description().contains(' ') && key.description().ends_with('.');
    let keys = keys();
    assert!(keys.len() > 700, "{} keys", keys.len());
    let missing: Vec<_> = keys
        .into_iter()
        .filter(|key| inactive(key).is_none() && !is_described(key))
        .map(|key| key.path)
        .collect();
    assert!(
        missing.is_empty(),
        "describe these keys in a doc comment in src/blocks: {missing:#?}"
    );
}
