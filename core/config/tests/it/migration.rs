//! Generates the tables of keys without effect in `protocol/spec/differences.md`, and checks that they are up to date.

use std::path::Path;

use vivace_config::KeyInfo;

use crate::reference::{code, inactive, keys, row, table};

const REGENERATE: &str = "UPDATE_EXPECT=1 ./test.sh only -p vivace-config migration";
const END: &str = "<!-- End of generated tables. -->";

/// The widest section around a key in which every key is inactive for the same reason; or the key itself.
fn widest<'k>(key: &'k KeyInfo, all: &[KeyInfo]) -> &'k str {
    let ends = key.path.match_indices(['.', '[']).map(|(end, _)| end);
    let mut sections = ends.map(|end| &key.path[..end]);
    let is_uniform = |section: &&str| {
        let is_inside = |other: &&KeyInfo| {
            let rest = other.path.strip_prefix(section);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
        };
        let mut inside = all.iter().filter(is_inside);
        inside.all(|other| inactive(other) == inactive(key))
    };
    sections.find(is_uniform).unwrap_or(&key.path)
}

/// Keys with the same parent as the one before them are shortened to `.name`.
fn listed(paths: &[&str]) -> String {
    let mut previous = "";
    let names = paths.iter().map(|path| {
        let (parent, _) = path.rsplit_once('.').unwrap_or_default();
        let is_sibling = std::mem::replace(&mut previous, parent) == parent;
        code(&path[if is_sibling { parent.len() } else { 0 }..])
    });
    names.collect::<Vec<_>>().join(", ")
}

fn reasons(all: &[KeyInfo], status: &str, title: &str) -> String {
    let mut groups: Vec<(&str, Vec<&str>)> = Vec::new();
    for key in all {
        let Some((_, why)) = inactive(key).filter(|(own, _)| *own == status) else {
            continue;
        };
        let path = widest(key, all);
        match groups.iter_mut().find(|(other, _)| *other == why) {
            Some((_, paths)) if paths.contains(&path) => {}
            Some((_, paths)) => paths.push(path),
            None => groups.push((why, vec![path])),
        }
    }
    groups.sort_by_key(|(_, paths)| paths[0]);
    let rows = groups
        .iter()
        .map(|(why, paths)| row(&[&listed(paths), why]));
    table(&["Keys", title], rows)
}

#[test]
fn the_migration_page_lists_every_key_without_effect() {
    let all = keys();
    let start =
        format!("<!-- Generated from core/config/src/blocks. Do not edit; run: {REGENERATE} -->");
    let tables = format!(
        "\n\n### Not supported\n\nSetting one of these logs a warning, and `-config.verify` exits with 1.\n{}\
         \n### Rejected\n\nSetting one of these is an error in the components that would use it.\n{}\
         \n### Not needed\n\nThese can stay in the file. `-config.verify` prints a note.\n\n<details><summary>Show the keys</summary>\n{}\n</details>\n\n",
        reasons(&all, "Not supported", "What happens instead"),
        reasons(&all, "Rejected", "Reason"),
        reasons(&all, "No effect", "Reason"),
    );
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../protocol/spec/differences.md");
    let page = std::fs::read_to_string(&path).expect("the page can be read");
    let (before, rest) = page.split_once(&start).expect("the start marker");
    let (committed, after) = rest.split_once(END).expect("the end marker");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let page = [before, &start, &tables, END, after].concat();
        return std::fs::write(&path, page).expect("the page can be written");
    }
    assert!(
        committed == tables,
        "protocol/spec/differences.md is out of date; run: {REGENERATE}"
    );
}
