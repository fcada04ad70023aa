//! Generates `docs/reference/configuration-reference.md` from the declarations, and checks that it is up to date.

mod blocks;

use std::collections::BTreeMap;
use std::path::Path;

use vivace_config::flags::{Flag, flags};
use vivace_config::{Config, Effect, Field, KeyInfo, Mode};

use self::blocks::{BLOCKS, inherit};

const INTRODUCTION: &str = include_str!("introduction.md");
const REGENERATE: &str = "UPDATE_EXPECT=1 ./test.sh only -p vivace-config reference";

const TEMPO: &str = "Tempo";
const VIVACE: &str = "Vivace";
const MICROSERVICES: &str = ", microservices";

/// What the reference says of a key, or of all keys of a shared block in one place.
#[derive(Clone, Debug, Default, PartialEq)]
struct Entry {
    path: String,
    kind: String,
    default: String,
    status: String,
    /// For a key without effect, the reason.
    description: String,
    block: Option<&'static str>,
}

impl Entry {
    fn is_active(&self) -> bool {
        self.status.starts_with(TEMPO) || self.status.starts_with(VIVACE)
    }
}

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

fn section(key: &Entry) -> &str {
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

/// A list in brackets on one line. Defaults of lists are printed with commas, or as YAML with an item a line.
fn default_of(key: &KeyInfo) -> String {
    let items: Vec<&str> = match key.default.strip_prefix("- ") {
        Some(lines) => lines.split("\n- ").map(str::trim).collect(),
        None if key.kind.starts_with("list of") && key.default != "[]" => {
            key.default.split(',').map(str::trim).collect()
        }
        None => return key.default.clone(),
    };
    format!("[{}]", items.join(", "))
}

fn entry(key: &KeyInfo) -> Entry {
    let path = key.path.clone();
    if let Some((status, why)) = inactive(key) {
        return Entry {
            path,
            status: status.to_owned(),
            description: why.to_owned(),
            ..Entry::default()
        };
    }
    let mut status = match key.effect(Mode::Microservices) {
        Effect::Own => VIVACE.to_owned(),
        _ => TEMPO.to_owned(),
    };
    if key.effect(Mode::Monolithic).is_ignored() {
        status.push_str(MICROSERVICES);
    }
    let kind = key.kind.replace(" | ", ", ");
    let kind = match kind.strip_prefix("list of ") {
        Some(choices) if kind != key.kind => format!("list of: {choices}"),
        _ if kind != key.kind => format!("one of: {kind}"),
        _ => kind,
    };
    Entry {
        path,
        kind,
        default: code(&default_of(key)),
        status,
        description: key.description(),
        block: None,
    }
}

fn link(name: &str) -> String {
    format!("[{name}](#{})", name.to_lowercase().replace(' ', "-"))
}

fn key_row(entry: &Entry) -> String {
    row(&[
        &code(&entry.path),
        &entry.block.map_or_else(|| entry.kind.clone(), link),
        &entry.default,
        &entry.status,
        &entry.description,
    ])
}

/// One list item per reason, with the path of every key.
fn inactive_list(entries: &[&Entry]) -> String {
    let mut groups: Vec<(_, Vec<String>)> = Vec::new();
    for entry in entries {
        let reason = (&entry.status, &entry.description);
        let block = entry.block.map(|name| format!(" ({})", link(name)));
        let item = code(&entry.path) + &block.unwrap_or_default();
        match groups.iter_mut().find(|(other, _)| *other == reason) {
            Some((_, items)) => items.push(item),
            None => groups.push((reason, vec![item])),
        }
    }
    let mut out = String::new();
    for ((status, why), items) in groups {
        let list = items.join(",\n  ");
        out += &match items.len() {
            ..=8 => format!("- **{status}**: {why}.\n  {list}\n"),
            count => format!(
                "- **{status}**: {why}.\n  <details><summary>{count} keys</summary>\n\n  {list}\n\n  </details>\n"
            ),
        };
    }
    out
}

/// A table of the keys that work, and a list of the others.
fn listing<'e>(entries: impl Iterator<Item = &'e Entry>) -> String {
    let (active, others): (Vec<_>, Vec<_>) = entries.partition(|entry| entry.is_active());
    let mut out = String::new();
    if !active.is_empty() {
        out += &table(
            &["Key", "Type", "Default", "Status", "Description"],
            active.into_iter().map(key_row),
        );
    }
    if !others.is_empty() {
        out += &format!("\n{}", inactive_list(&others));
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
    let all: Vec<Entry> = keys().iter().map(entry).collect();
    let mut entries = all.clone();
    let mut definitions: Vec<Vec<Entry>> = Vec::new();
    for block in BLOCKS {
        let keys = block.keys(&all);
        assert!(keys.len() > 2, "the places of {} have changed", block.name);
        for outer in definitions.iter_mut().chain([&mut entries]) {
            block.fold(&keys, outer);
        }
        definitions.push(keys);
    }
    let mut sections: Vec<&str> = entries.iter().map(section).collect();
    sections.sort_unstable();
    sections.dedup();
    let mut out = format!(
        "<!-- Generated from core/config/src/blocks. Do not edit; run: {REGENERATE} -->\n\n{INTRODUCTION}\n## Sections\n\n"
    );
    for title in sections.iter().chain(&["Command-line flags"]) {
        out += &format!("- {}\n", link(title));
    }
    let blocks: Vec<String> = BLOCKS.iter().map(|block| link(block.name)).collect();
    out += &format!("\nShared blocks: {}.\n", blocks.join(", "));
    for title in sections {
        let own = entries.iter().filter(|entry| section(entry) == title);
        out += &format!("\n## {title}\n{}", listing(own));
    }
    for (block, keys) in BLOCKS.iter().zip(&definitions) {
        let is_use = |entry: &&Entry| entry.block == Some(block.name) && entry.is_active();
        let direct = entries.iter().filter(is_use);
        let outer = BLOCKS.iter().zip(&definitions);
        let outer = outer.filter(|(_, keys)| keys.iter().any(|key| is_use(&key)));
        let places: Vec<String> = direct
            .map(|entry| code(&entry.path))
            .chain(outer.map(|(outer, _)| link(outer.name)))
            .collect();
        out += &format!(
            "\n## {}\n\n{} Used in {}.\n{}",
            block.name,
            block.summary,
            places.join(", "),
            listing(keys.iter())
        );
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

/// The entries of each section of keys, read back from the page.
fn parse(page: &str) -> BTreeMap<&str, Vec<Entry>> {
    let block_in = |text: &str| {
        let mut names = BLOCKS.iter().map(|block| block.name);
        names.find(|name| text.contains(&link(name)))
    };
    let path_in = |text: &str| text.split('`').nth(1).expect("a path").to_owned();
    let (page, _) = page.split_once("\n## Command-line flags").expect("flags");
    let (_, page) = page.split_once("\n## Sections").expect("a list");
    let mut sections = BTreeMap::new();
    for section in page.split("\n## ").skip(1) {
        let (title, text) = section.split_once('\n').expect("a heading");
        let (mut entries, mut reason) = (Vec::new(), Entry::default());
        for line in text.lines() {
            if line.starts_with("| `") {
                let cells = line[2..line.len() - 2].split(" | ");
                let cells: Vec<String> = cells.map(|cell| cell.replace("\\|", "|")).collect();
                let [path, kind, default, status, description] = cells.try_into().expect(line);
                entries.push(Entry {
                    path: path_in(&path),
                    block: block_in(&kind),
                    kind,
                    default,
                    status,
                    description,
                });
            } else if let Some(item) = line.strip_prefix("- **") {
                let (status, why) = item[..item.len() - 1].split_once("**: ").expect(line);
                (reason.status, reason.description) = (status.to_owned(), why.to_owned());
            } else if line.starts_with("  `") {
                entries.push(Entry {
                    path: path_in(line),
                    block: block_in(line),
                    ..reason.clone()
                });
            }
        }
        sections.insert(title, entries);
    }
    sections
}

/// The keys that a section stands for. One that it lists itself replaces that of a block.
fn expand(title: &str, sections: &BTreeMap<&str, Vec<Entry>>) -> BTreeMap<String, Entry> {
    let mut entries: Vec<&Entry> = sections[title].iter().collect();
    entries.sort_by_key(|entry| (entry.block.is_none(), entry.path.len()));
    let mut keys = Vec::new();
    for entry in entries {
        let Some(block) = entry.block else {
            keys.push(entry.clone());
            continue;
        };
        let prefix = entry.path.trim_end_matches(|letter| letter != '.');
        let inner = expand(block, sections).into_values();
        keys.extend(inner.map(|key| inherit(entry, prefix, &key)));
    }
    keys.into_iter()
        .map(|key| (key.path.clone(), key))
        .collect()
}

#[test]
fn the_page_with_its_blocks_expanded_has_every_key_as_declared() {
    let page = reference();
    let sections = parse(&page);
    let is_block = |title: &str| BLOCKS.iter().any(|block| block.name == title);
    let titles = sections.keys().filter(|title| !is_block(title));
    let mut read: BTreeMap<_, _> = titles.flat_map(|title| expand(title, &sections)).collect();
    for key in keys() {
        assert_eq!(read.remove(&key.path), Some(entry(&key)));
    }
    assert!(read.is_empty(), "keys that do not exist: {read:#?}");
}

#[test]
fn repeated_keys_are_described_once() {
    let page = reference();
    let entries: Vec<Entry> = parse(&page).into_values().flatten().collect();
    for end in [
        "tls_ca_path",
        "consul.host",
        "etcd.endpoints",
        "client_auth_type",
        "storage_account_name",
        "cors.allowed_origins",
    ] {
        let is_it = |entry: &&Entry| entry.is_active() && entry.path.ends_with(end);
        let rows: Vec<&Entry> = entries.iter().filter(is_it).collect();
        assert_eq!(rows.len(), 1, "{rows:#?}");
    }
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
