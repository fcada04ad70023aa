//! Every YAML block of the manual is used as its first line says. Without a comment there, it is a file for `-config.overlay`.

use std::fs;
use std::process::Command;

use vivace_config::yaml::{self, Node, Value};
use vivace_testkit::{Result, Tool, installed};

use super::{links, root};
use crate::common::Server;

/// The YAML blocks of a page with their line numbers, without the indentation of lists.
fn blocks(page: &str) -> Vec<(usize, String)> {
    let (mut found, mut lines) = (Vec::new(), page.lines().zip(1..));
    while let Some((line, number)) = lines.next() {
        if let Some((indent, "yaml" | "yml")) = line.split_once("```") {
            let inside = lines.by_ref().map(|(line, _)| line);
            let inside = inside.take_while(|line| line.trim() != "```");
            let inside = inside.map(|line| line.strip_prefix(indent).unwrap_or(line));
            found.push((number, inside.flat_map(|line| [line, "\n"]).collect()));
        }
    }
    found
}

fn succeeds(command: &mut Command) -> Result {
    let output = command.output()?;
    let said = [output.stdout, output.stderr].concat();
    match output.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(&said).into()),
    }
}

/// The first of `files` is passed with `flag`, the others as overlays. A warning is a failure.
fn verify(flag: &str, files: &[&str]) -> Result {
    let folder = tempfile::tempdir()?;
    let mut command = Command::new(env!("CARGO_BIN_EXE_vivace"));
    command.env_clear().current_dir(folder.path());
    command.args(["-config.verify", "-config.expand-env"]);
    for (number, text) in files.iter().enumerate() {
        fs::write(folder.path().join(format!("{number}.yaml")), text)?;
        let flag = if number == 0 { flag } else { "overlay" };
        command.arg(format!("-config.{flag}={number}.yaml"));
        let variables = text
            .split("${")
            .skip(1)
            .filter_map(|rest| rest.split_once('}'));
        command.envs(variables.map(|(name, _)| (name, "secret")));
    }
    succeeds(&mut command)
}

fn under(path: &str, block: &str) -> String {
    path.rsplit('.').fold(block.to_owned(), |text, key| {
        format!("{key}:\n  {}", text.replace('\n', "\n  "))
    })
}

/// The strings of a tree that are values of `key`, or items of such a value.
fn strings<'n>(node: &'n Node, key: &str, is_inside: bool) -> Vec<&'n str> {
    match &node.value {
        Value::Scalar(scalar) if is_inside => vec![&scalar.text],
        Value::List(items) => items
            .iter()
            .flat_map(|item| strings(item, key, is_inside))
            .collect(),
        _ => (node.entries().iter())
            .flat_map(|entry| strings(&entry.value, key, entry.key == key))
            .collect(),
    }
}

/// The pipelines are of traces only, and their components are defined.
fn check_collector(file: &Node) -> Result {
    let pipelines = file.get("service").and_then(|one| one.get("pipelines"));
    let [traces] = pipelines.map(Node::entries).unwrap_or_default() else {
        return Err("expected one pipeline".into());
    };
    for kind in ["receivers", "processors", "exporters"] {
        let defined = file.get(kind).map(Node::entries).unwrap_or_default();
        let defined: Vec<&str> = defined.iter().map(|entry| &*entry.key).collect();
        if traces.key != "traces" || strings(&traces.value, kind, false) != defined {
            return Err(format!("the pipeline `traces` must have the {kind} {defined:?}").into());
        }
    }
    Ok(())
}

/// Grafana is not run. Its TraceQL queries are, and the data sources that it refers to are defined.
fn check_grafana(file: &Node, sources: &[&str], server: &Server) -> Result {
    for uid in strings(file, "datasourceUid", false) {
        if uid != "__expr__" && !sources.contains(&uid) {
            return Err(format!("no data source of the manual has the uid {uid}").into());
        }
    }
    for query in strings(file, "query", false) {
        if query.contains("_over_time(") || query.contains("rate()") {
            let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
            let answer = server.get(&format!("/api/metrics/query_range?since=5m&q={encoded}"))?;
            if answer.status != 200 {
                return Err(format!("{query}: {}", answer.text()).into());
            }
        }
    }
    Ok(())
}

fn check(block: &str, above: &str, sources: &[&str], server: &Server) -> Result {
    let parsed = yaml::parse(block).map_err(|problem| problem.message)?;
    if let Some(problem) = parsed.problems.first() {
        return Err(problem.message.as_str().into());
    }
    let Some(comment) = block
        .lines()
        .next()
        .and_then(|line| line.strip_prefix("# "))
    else {
        return verify("overlay", &[block]);
    };
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("block.yaml");
    fs::write(&file, block)?;
    if let Some(path) = comment.strip_prefix("Under ") {
        return verify("overlay", &[&under(path, block)]);
    }
    match comment.rsplit('/').next().unwrap_or_default() {
        "In addition to the block above" => verify("overlay", &[above, block]),
        "vivace.yaml" => verify("file", &[block]),
        "cluster.yaml" => verify("file", &[block, "target: querier"]),
        "overrides.yaml" => {
            let main = format!("overrides: {{per_tenant_override_config: {file:?}}}");
            verify("overlay", &[&main])
        }
        // deploy/helm/tests/test_manual.py renders the chart with these.
        "mine.yaml" => Ok(()),
        "prometheus.yml" => installed(Tool::Prometheus).map_or(Ok(()), |tools| {
            let alerts = root().join("deploy/prometheus/alerts.yaml");
            fs::copy(alerts, folder.path().join("alerts.yaml"))?;
            let mut promtool = Command::new(tools.join("debian/promtool"));
            succeeds(promtool.args(["check", "config"]).arg(&file))
        }),
        "collector.yaml" => check_collector(&parsed.root),
        _ if comment.starts_with("/etc/grafana/") => check_grafana(&parsed.root, sources, server),
        _ => Err(format!("{} does not know how to use `# {comment}`", file!()).into()),
    }
}

#[test]
fn every_block_works_as_its_page_says() -> Result {
    let mut all = Vec::new();
    for page in links::files(&root().join("docs"), &["md"])? {
        let blocks = blocks(&fs::read_to_string(&page)?).into_iter();
        all.extend(blocks.map(|(line, block)| (format!("{}:{line}", page.display()), block)));
    }
    assert!(all.len() > 40, "{all:?}");
    let trees: Vec<_> = all
        .iter()
        .filter_map(|(_, block)| yaml::parse(block).ok())
        .collect();
    let sources = trees.iter().filter_map(|tree| tree.root.get("datasources"));
    let sources: Vec<&str> = sources
        .flat_map(|list| strings(list, "uid", false))
        .collect();
    let server = Server::start()?;
    let (mut above, mut failures) = ("", Vec::new());
    for (place, block) in &all {
        if let Err(error) = check(block, above, &sources, &server) {
            failures.push(format!("{place}: {error}"));
        }
        above = block;
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}
