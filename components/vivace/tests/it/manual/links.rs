//! Every link and anchor of the repository's Markdown leads somewhere, and so does every path of a page in other files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use vivace_testkit::Result;

use super::root;

/// What builds, tests and servers leave in a checkout. Hidden folders are left out too.
const GENERATED: [&str; 3] = ["target", "node_modules", "dist"];
/// The files besides Markdown that name pages.
const SOURCES: [&str; 9] = ["rs", "py", "sh", "ts", "tsx", "yaml", "tpl", "txt", "json"];

pub(super) fn files(folder: &Path, extensions: &[&str]) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name().display().to_string());
        if name.starts_with('.') || GENERATED.contains(&&*name) || path == root().join("data") {
            continue;
        }
        if entry.file_type()?.is_dir() {
            found.extend(files(&path, extensions)?);
        } else if extensions
            .iter()
            .any(|one| path.extension() == Some(one.as_ref()))
        {
            found.push(path);
        }
    }
    Ok(found)
}

/// The lines outside of fenced code.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    page.lines().filter(move |line| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    })
}

/// The anchors that GitHub gives the headings.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for line in prose(page).filter(|line| line.starts_with('#')) {
        let title = line.trim_start_matches('#').trim().to_lowercase();
        let mut anchor = title.replace(' ', "-");
        anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
        let (mut unique, mut count) = (anchor.clone(), 0);
        while !anchors.insert(unique) {
            count += 1;
            unique = format!("{anchor}-{count}");
        }
    }
    anchors
}

/// The targets of links and images within the repository.
fn targets(page: &str) -> Vec<&str> {
    let mut targets = Vec::new();
    for text in prose(page).flat_map(|line| line.split('`').step_by(2)) {
        for (start, end) in [("](", ')'), (" src=\"", '"'), (" srcset=\"", '"')] {
            let rests = text.split(start).skip(1);
            targets.extend(rests.filter_map(|rest| Some(rest.split_once(end)?.0)));
        }
    }
    targets.retain(|target| !target.contains("://"));
    targets
}

/// The file that `target` names, if it and the anchor exist.
fn follow(from: &Path, target: &str) -> Option<PathBuf> {
    let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
    let file = match path {
        "" => from.to_owned(),
        path => from.with_file_name(path).canonicalize().ok()?,
    };
    let has_anchor = || fs::read_to_string(&file).is_ok_and(|page| anchors(&page).contains(anchor));
    (anchor.is_empty() || has_anchor()).then_some(file)
}

/// The paths of pages in a text, such as those of the alerts' runbooks.
fn mentions(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices("docs/").filter_map(|(start, _)| {
        let is_part = |letter: char| letter.is_ascii_alphanumeric() || "/-_.#".contains(letter);
        let path = text[start..].split(|letter| !is_part(letter)).next()?;
        path.contains(".md").then(|| path.trim_end_matches('.'))
    })
}

#[test]
fn links_and_anchors_lead_somewhere() -> Result {
    let (mut count, mut broken) = (0, Vec::new());
    for file in files(&root(), &["md"])? {
        // Its links are relative to the reference, which includes it.
        if file.ends_with("reference/introduction.md") {
            continue;
        }
        for target in targets(&fs::read_to_string(&file)?) {
            count += 1;
            if follow(&file, target).is_none() {
                broken.push(format!("{}: {target}", file.display()));
            }
        }
    }
    assert!(count > 500, "{count} links");
    assert!(broken.is_empty(), "{broken:#?}");
    Ok(())
}

#[test]
fn pages_that_other_files_name_exist() -> Result {
    let (mut count, mut broken) = (0, Vec::new());
    for file in files(&root(), &[&SOURCES[..], &["md"]].concat())? {
        for path in mentions(&String::from_utf8_lossy(&fs::read(&file)?)) {
            count += 1;
            if follow(&root().join("README.md"), path).is_none() {
                broken.push(format!("{}: {path}", file.display()));
            }
        }
    }
    assert!(count > 100, "{count} paths");
    assert!(broken.is_empty(), "{broken:#?}");
    Ok(())
}

#[test]
fn the_index_lists_every_page() -> Result {
    let index = root().join("docs/README.md").canonicalize()?;
    let text = fs::read_to_string(&index)?;
    let listed = targets(&text).into_iter();
    let listed: BTreeSet<PathBuf> = listed.filter_map(|link| follow(&index, link)).collect();
    let mut pages = files(&root().join("docs").canonicalize()?, &["md"])?;
    assert!(pages.len() > 40, "{pages:?}");
    pages.retain(|page| *page != index && !listed.contains(page));
    assert!(pages.is_empty(), "add to docs/README.md: {pages:#?}");
    Ok(())
}

#[test]
fn a_missing_file_or_heading_is_noticed() -> Result {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("page.md");
    let page = "# Why `a.b`?\n## Twice\n## Twice\n```sh\n# comment [a](code.md)\n```\n\
        [`a`](#why-ab) [b](page.md#twice-1) `[c](code.md)` [d](#comment) [e](gone.md) [f](#twice-2)";
    fs::write(&file, page)?;
    let mut broken = targets(page);
    broken.retain(|target| follow(&file, target).is_none());
    assert_eq!(broken, ["#comment", "gone.md", "#twice-2"]);
    Ok(())
}
