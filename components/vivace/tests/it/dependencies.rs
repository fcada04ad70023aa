//! The layers of ARCHITECTURE.md: no crate depends on a higher layer, and the folders of components have no cycle.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

/// Of `components/vivace/src`, without `*tests.rs`.
const MAX_BINARY_LINES: usize = 8400;
/// What is done with spans and blocks is decided below the binary, which therefore needs none of these.
const NOT_FOR_BINARY: [&str; 6] = [
    "core/block_reader",
    "core/block_writer",
    "core/columns",
    "core/engine",
    "core/query_metrics",
    "core/traceql",
];
const BINARY: &str = "components/vivace";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Layer {
    /// The crates of `core` that know nothing of traces.
    Base,
    Core,
    Shards,
    Protocol,
    Component,
    Binary,
    Bench,
}

fn layer_of(folder: &str) -> Layer {
    match (folder, folder.split('/').next().unwrap()) {
        ("core/boxed" | "core/limits" | "core/pause" | "core/sort", _) => Layer::Base,
        (BINARY, _) => Layer::Binary,
        (_, "core") => Layer::Core,
        (_, "shards") => Layer::Shards,
        (_, "protocol") => Layer::Protocol,
        (_, "components") => Layer::Component,
        (_, "bench") => Layer::Bench,
        _ => panic!("{folder} belongs to no layer"),
    }
}

fn may_depend(from: &str, to: &str) -> bool {
    match (layer_of(from), layer_of(to)) {
        (Layer::Shards, Layer::Core) | (Layer::Protocol, Layer::Shards) => false,
        (Layer::Binary, _) if NOT_FOR_BINARY.contains(&to) => false,
        (from, to) => to <= from,
    }
}

/// For each folder, the others that its crates depend on. The second crate of a component counts as its folder.
fn folder_graph() -> BTreeMap<String, BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version=1", "--no-deps", "--offline"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let root = metadata["workspace_root"].as_str().unwrap();
    let folder_of = |path: &str| {
        let path = path.trim_end_matches("/Cargo.toml").strip_prefix(root);
        let parts: Vec<_> = path.unwrap().split('/').skip(1).take(2).collect();
        parts.join("/")
    };

    let mut graph: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for package in metadata["packages"].as_array().unwrap() {
        let folder = folder_of(package["manifest_path"].as_str().unwrap());
        let dependencies = package["dependencies"].as_array().unwrap().iter();
        let used = dependencies
            // Tests may use what is above them; the shipped code may not.
            .filter(|dependency| dependency["kind"] != "dev")
            .filter_map(|dependency| dependency["path"].as_str().map(folder_of))
            .filter(|used| *used != folder);
        graph.entry(folder.clone()).or_default().extend(used);
    }
    assert!(graph[BINARY].contains("components/sampler"), "{graph:?}");
    graph
}

#[test]
fn no_crate_depends_on_a_higher_layer() {
    for (from, used) in &folder_graph() {
        for to in used {
            assert!(may_depend(from, to), "{from} must not depend on {to}");
        }
    }
}

#[test]
fn folders_depend_on_each_other_without_cycles() {
    let mut graph = folder_graph();
    while let Some(lowest) = graph
        .iter()
        .find(|(_, used)| used.iter().all(|to| !graph.contains_key(to)))
        .map(|(folder, _)| folder.clone())
    {
        graph.remove(&lowest);
    }
    assert!(
        graph.is_empty(),
        "these are in or above a cycle: {graph:#?}"
    );
}

fn lines_in(folder: &Path) -> std::io::Result<usize> {
    let mut lines = 0;
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            lines += lines_in(&path)?;
        } else if !path.to_string_lossy().ends_with("tests.rs") {
            lines += std::fs::read_to_string(path)?.lines().count();
        }
    }
    Ok(lines)
}

#[test]
fn the_binary_only_parses_wires_and_starts() -> std::io::Result<()> {
    let lines = lines_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"))?;
    assert!(
        lines <= MAX_BINARY_LINES,
        "the binary has {lines} lines, more than {MAX_BINARY_LINES}: move logic into its component"
    );
    Ok(())
}
