//! Finds the policy set in a file, whatever is around it.

use foldhash::HashMap;
use vivace_config::blocks::adaptive_traces::{AdaptiveTraces, policy_json};
use vivace_config::blocks::distributor::Distributor;
use vivace_config::types::mark_of;
use vivace_config::yaml::{self, Mark, Node, Value};
use vivace_config::{Field, Secrets, env, text};
use vivace_sampling::{PolicySet, Problem};

use crate::sampling::arguments::Test;
use crate::sampling::documents;

const POLICY_KEYS: [&str; 2] = ["policies", "tail_sampling"];

const CHART_HINT: &str = "the tailSampling values of the k8s-monitoring chart are not read: copy their `policies` into a file, and move \
    the settings of each below a key named like its type, as in {name: slow, type: latency, latency: {threshold_ms: 500}}";

/// A valid set with its warnings, each with file and line.
pub struct Policies {
    pub set: PolicySet,
    pub warnings: Vec<String>,
    /// 0 means no limit.
    pub max_attribute_bytes: usize,
}

/// The error has one line for each problem.
pub fn read(file: &str, bytes: &[u8], options: &Test) -> Result<Policies, String> {
    read_set(file, bytes, options).map_err(|error| {
        let decoded = text::decode(bytes).unwrap_or_default();
        match (
            text::false_space_problem(&decoded),
            text::invisible_in(&error),
        ) {
            (Some(found), _) if !error.contains(&found.message) => {
                format!("{error}\n{}", at(file, found.mark, found.message))
            }
            (None, Some(name)) => format!("{error}\n{file}: a value contains the {name}"),
            _ if decoded.contains("tailSampling") => format!("{error}\n{file}: {CHART_HINT}"),
            _ => error,
        }
    })
}

fn read_set(file: &str, bytes: &[u8], options: &Test) -> Result<Policies, String> {
    let (roots, skipped) = parse(file, bytes, options.expand_env)?;
    let mut node = select(
        roots.iter().flat_map(sets).collect(),
        options.select.as_deref(),
    )
    .map_err(|message| format!("{file}: {message}"))?;
    if let Some(inverted) = &options.inverted {
        node = overlay(&node, &under("inverted", Node::text(inverted)));
    }
    let locate = |problems: &[Problem]| -> Vec<String> {
        let line = |problem: &Problem| at(file, mark_of(&node, &problem.path), problem);
        problems.iter().map(line).collect()
    };
    let checked = PolicySet::from_value(&policy_json(&node));
    let checked = checked.map_err(|problems| locate(&problems).join("\n"))?;
    if checked.set.policies.is_empty() && checked.set.head_percentage >= 100.0 {
        return Err(format!("{file}: the policy set has no policies"));
    }
    Ok(Policies {
        set: checked.set,
        warnings: [skipped, locate(&checked.warnings)].concat(),
        max_attribute_bytes: (options.max_attribute_bytes)
            .or_else(|| {
                roots
                    .iter()
                    .find_map(|root| attribute_limit(root, options.select.as_deref()))
            })
            .unwrap_or(Distributor::default().max_attribute_bytes as usize),
    })
}

/// The limit that a configuration or an overrides file sets, at any depth.
fn attribute_limit(node: &Node, tenant: Option<&str>) -> Option<usize> {
    let limit = |block: &Node| match &block.get("max_attribute_bytes")?.value {
        Value::Scalar(scalar) => usize::try_from(yaml::scalar::integer(&scalar.text)?).ok(),
        _ => None,
    };
    let overrides = node.get("overrides").map_or(&[][..], Node::entries);
    let mut entries = overrides.iter().filter(|entry| match tenant {
        Some(tenant) if tenant != "default" => entry.key == tenant,
        _ => entry.key == "defaults" || entry.value.get("adaptive_traces").is_some(),
    });
    let own = entries.find_map(|entry| limit(entry.value.get("ingestion")?));
    (own.filter(|bytes| *bytes > 0))
        .or_else(|| limit(node.get("distributor")?))
        .or_else(|| {
            node.entries()
                .iter()
                .find_map(|entry| attribute_limit(&entry.value, tenant))
        })
}

fn at(file: &str, mark: Mark, message: impl std::fmt::Display) -> String {
    match mark.line {
        0 => format!("{file}: {message}"),
        line => format!("{file}:{line}:{}: {message}", mark.column),
    }
}

/// The documents of a file, and a warning for each part that is not YAML. Without a policy set, such a part is the error.
fn parse(file: &str, bytes: &[u8], expands: bool) -> Result<(Vec<Node>, Vec<String>), String> {
    let mut text = text::decode(bytes).map_err(|error| format!("{file}: {error}"))?;
    if expands {
        let expanded = env::expand(&text, &|name| std::env::var(name).ok());
        text = expanded.map_err(|error| format!("{file}: {error}"))?.into();
    }
    let locate = |problem: vivace_config::Problem| at(file, problem.mark, problem.message);
    let (mut roots, mut problems) = (Vec::new(), Vec::new());
    for document in documents::parse(&text) {
        match document {
            Ok(root) => roots.push(root),
            Err(problem) => problems.push(problem),
        }
    }
    let lines: Vec<&str> = text.lines().collect();
    for root in roots.iter_mut().filter(|root| sets(root).is_empty()) {
        documents::unfold(root, &lines, 0, &mut problems);
    }
    let has_set = roots.iter().any(|root| !sets(root).is_empty());
    let mut problems = problems.into_iter().map(locate);
    if !has_set && let Some(first) = problems.next() {
        return Err(first);
    }
    let skipped = problems.map(|problem| format!("{problem}; this text is skipped"));
    Ok((roots, skipped.collect()))
}

fn under(key: &str, node: Node) -> Node {
    Node::map([(key.to_owned(), node)])
}

/// A mapping with the entries whose keys pass.
fn filtered(node: &Node, keeps: impl Fn(&str) -> bool) -> Node {
    let kept = node.entries().iter().filter(|entry| keeps(&entry.key));
    Node::new(node.mark, Value::Map(kept.cloned().collect()))
}

/// The policy sets in a document, with the names that `--select` takes.
fn sets(root: &Node) -> Vec<(String, Node)> {
    let has = |key| root.get(key).is_some();
    let others = || {
        root.entries()
            .iter()
            .filter(|entry| entry.key != "policies")
    };
    let is_set_key = |key: &str| PolicySet::KEYS.contains(&key);
    let is_processor = |key: &str| key.starts_with("tail_sampling/");
    let whole = if let Value::List(_) = root.value {
        under("policies", root.clone())
    } else if has("type") && has("name") {
        under("policies", Node::list(vec![root.clone()]))
    } else if has("policies")
        && others().count() > 0
        && !others().any(|entry| is_set_key(&entry.key))
    {
        // The inside of a `tail_sampling` block.
        under("tail_sampling", root.clone())
    } else if has("policies") || has("head") || has("keep") {
        root.clone()
    } else if has("tail_sampling") && !others().any(|entry| is_processor(&entry.key)) {
        // Other keys are processors beside it.
        filtered(root, is_set_key)
    } else {
        let mut found = Vec::new();
        search(root, &mut found);
        return found;
    };
    vec![("default".to_owned(), whole)]
}

/// Looks at any depth, so that Helm values and the resources of operators work too.
fn search(node: &Node, found: &mut Vec<(String, Node)>) {
    let overrides = node.get("overrides");
    let layer = |owner: &Node| owner.get("adaptive_traces").map(without_server_keys);
    let defaults = overrides.and_then(|overrides| overrides.get("defaults"));
    let layers = [layer(node), defaults.and_then(layer)]
        .into_iter()
        .flatten();
    let default = layers.reduce(|below, layer| overlay(&below, &layer));
    found.extend(default.map(|set| ("default".to_owned(), set)));
    let tenants = overrides.map_or(&[][..], Node::entries).iter();
    for tenant in tenants.filter(|entry| entry.key != "defaults") {
        found.extend(layer(&tenant.value).map(|set| (tenant.key.clone(), set)));
    }
    if let Value::List(items) = &node.value {
        items.iter().for_each(|item| search(item, found));
    }
    for entry in node.entries() {
        match entry.key.split('/').next() {
            Some("tail_sampling") => {
                let set = under("tail_sampling", entry.value.clone());
                found.push((entry.key.clone(), set));
            }
            Some("adaptive_traces" | "overrides") => {}
            _ => search(&entry.value, found),
        }
    }
}

/// Unknown keys stay, so that they are reported.
fn without_server_keys(block: &Node) -> Node {
    let all = AdaptiveTraces::default().write(Secrets::Shown);
    filtered(block, |key| {
        PolicySet::KEYS.contains(&key) || all.get(key).is_none()
    })
}

/// As in the server, a layer replaces single keys, and `keep`, `policies` and `tail_sampling` count as one, unless `keep` replaces `keep`.
fn overlay(below: &Node, layer: &Node) -> Node {
    let has = |key: &str| layer.get(key).is_some_and(|value| !value.is_null());
    let has_policies = POLICY_KEYS.into_iter().any(has);
    let has_new_keep = has("keep") && below.get("keep").is_none();
    let kept = filtered(below, |key| match key {
        "keep" => !has_policies && !has("keep"),
        "policies" | "tail_sampling" => !has_policies && !has_new_keep,
        // The wait has two names, which may contradict each other only within a layer. It changes no result here.
        "decision" => !has("tail_sampling"),
        key => !has(key),
    });
    let added = filtered(layer, |key| has(key) && (key != "decision" || has_policies));
    let entries = kept.entries().iter().chain(added.entries());
    let entries = entries.map(|entry| match below.get("budget") {
        Some(budget) if entry.key == "budget" => (entry.key.clone(), overlay(budget, &entry.value)),
        _ => (entry.key.clone(), entry.value.clone()),
    });
    Node::map(entries)
}

fn select(mut sets: Vec<(String, Node)>, wanted: Option<&str>) -> Result<Node, String> {
    // Several objects of a manifest may have a processor of one name.
    let mut seen = HashMap::<String, u32>::default();
    for (name, _) in &mut sets {
        let times = seen.entry(name.clone()).or_default();
        *times += 1;
        if *times > 1 {
            *name = format!("{name}#{times}");
        }
    }
    let names: Vec<&str> = sets.iter().map(|(name, _)| name.as_str()).collect();
    let index = match (wanted, &names[..]) {
        (_, []) => {
            return Err("no policies found: expected adaptive_traces, tail_sampling, policies, or a list of policies".to_owned());
        }
        (None, [_]) => 0,
        (None, _) => {
            let names = names.join(", ");
            return Err(format!(
                "has several policy sets; choose one with --select: {names}"
            ));
        }
        (Some(wanted), _) => {
            let found = names.iter().position(|name| *name == wanted);
            found.ok_or_else(|| {
                format!("has no policy set {wanted:?}, only: {}", names.join(", "))
            })?
        }
    };
    Ok(sets.swap_remove(index).1)
}
