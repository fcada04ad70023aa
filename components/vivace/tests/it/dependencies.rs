//! The dependency direction of the house (ARCHITECTURE.md): components → {shards, protocol, core};
//! protocol → core; shards → `core/boxed` and `core/pause`; core → core. Components never know each other; `pipeline` combines them, and the binary wires all.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

/// Of `components/vivace/src`, without `*tests.rs`.
const MAX_BINARY_LINES: usize = 9000;
/// What is done with spans and blocks is decided below the binary, which therefore needs none of these.
const NOT_FOR_BINARY: [&str; 7] = [
    "vivace-block-reader",
    "vivace-block-writer",
    "vivace-columns",
    "vivace-compactor",
    "vivace-engine",
    "vivace-query-metrics",
    "vivace-traceql",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Layer {
    Async,
    Core,
    Shards,
    Protocol,
    Component,
    Pipeline,
    Binary,
    Bench,
}

fn layer_of(folder: &str) -> Option<Layer> {
    Some(match folder {
        "core/boxed" | "core/pause" => Layer::Async,
        "shards" => Layer::Shards,
        "protocol" => Layer::Protocol,
        "bench" | "bench/guard" | "bench/sampling" => Layer::Bench,
        "components/vivace" => Layer::Binary,
        _ if folder.starts_with("core/") => Layer::Core,
        _ if folder.starts_with("components/") => Layer::Component,
        _ if folder.starts_with("pipeline/") => Layer::Pipeline,
        _ => return None,
    })
}

fn may_depend(from: Layer, to: Layer) -> bool {
    use Layer::{Async, Bench, Binary, Component, Core, Pipeline, Protocol, Shards};
    match from {
        _ if to == Async => true,
        Core => to == Core,
        Async | Shards => false,
        Protocol => to == Core,
        Component => matches!(to, Core | Shards | Protocol),
        Pipeline | Binary => matches!(to, Core | Shards | Protocol | Component | Pipeline),
        Bench => true,
    }
}

#[test]
fn dependencies_point_one_way() -> Result<(), Box<dyn std::error::Error>> {
    let output = Command::new(env!("CARGO"))
        .args([
            "metadata",
            "--format-version",
            "1",
            "--no-deps",
            "--offline",
        ])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()?;
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let root = metadata["workspace_root"]
        .as_str()
        .ok_or("no workspace root")?;

    let mut layers = BTreeMap::new();
    let packages = metadata["packages"].as_array().ok_or("no packages")?;
    for package in packages {
        let manifest = package["manifest_path"]
            .as_str()
            .ok_or("no manifest path")?;
        let folder = manifest
            .strip_prefix(root)
            .and_then(|path| path.strip_suffix("/Cargo.toml"))
            .ok_or("manifest outside the workspace")?
            .trim_start_matches('/');
        let layer = layer_of(folder).ok_or_else(|| format!("{folder} belongs to no layer"))?;
        layers.insert(package["name"].as_str().ok_or("no name")?, layer);
    }
    assert!(layers.len() >= 10, "found only {layers:?}");

    let mut wrong = Vec::new();
    for package in packages {
        let name = package["name"].as_str().ok_or("no name")?;
        for dependency in package["dependencies"]
            .as_array()
            .ok_or("no dependencies")?
        {
            // Tests may use what is above them; the shipped code may not.
            if dependency["kind"].as_str() == Some("dev") {
                continue;
            }
            let to = dependency["name"].as_str().ok_or("no name")?;
            if let Some(layer) = layers.get(to)
                && (!may_depend(layers[name], *layer)
                    || (layers[name] == Layer::Binary && NOT_FOR_BINARY.contains(&to)))
            {
                wrong.push(format!("{name} ({:?}) → {to} ({layer:?})", layers[name]));
            }
        }
    }
    assert!(
        wrong.is_empty(),
        "dependencies that point the wrong way: {wrong:#?}"
    );
    Ok(())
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
        "the binary has {lines} lines, more than {MAX_BINARY_LINES}: move logic into a crate of pipeline/"
    );
    Ok(())
}
