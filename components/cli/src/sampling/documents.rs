//! The YAML documents of a file, and those that Kubernetes objects hold as text.

use vivace_config::Problem;
use vivace_config::yaml::{self, Mark, Node, Value};

/// Text within text, as in the Helm values of an Argo CD application, is unfolded this many times.
const TEXT_DEPTH: u32 = 4;

/// Each document of a file, with the file's line numbers.
pub fn parse(text: &str) -> Vec<Result<Node, Problem>> {
    let mut parts = vec![(0, String::new())];
    for (above, line) in (0..).zip(text.split_inclusive('\n')) {
        let rest = line.strip_prefix("---");
        // Directives belong to the document below them.
        let is_directive =
            |(_, part): &(u32, String)| part.starts_with('%') && !part.contains("\n---");
        if rest.is_some_and(|rest| rest.chars().next().is_none_or(char::is_whitespace))
            && !parts.last().is_some_and(is_directive)
        {
            parts.push((above, String::new()));
        }
        if let Some((_, part)) = parts.last_mut() {
            part.push_str(line);
        }
    }
    let parsed = parts.iter().map(|(above, part)| {
        parse_at(part, &|mark| Mark {
            line: mark.line + above,
            ..mark
        })
    });
    parsed.collect()
}

/// Replaces each text that holds a configuration with policies by its tree. `lines` are those of the file.
/// A text that is not YAML may be prose or a script: it stays, and adds to `problems`.
pub fn unfold(node: &mut Node, lines: &[&str], depth: u32, problems: &mut Vec<Problem>) {
    match &mut node.value {
        Value::List(items) => items
            .iter_mut()
            .for_each(|item| unfold(item, lines, depth, problems)),
        // kubectl keeps a copy of the whole object in an annotation.
        Value::Map(entries) => (entries.iter_mut())
            .filter(|entry| entry.key != "metadata")
            .for_each(|entry| unfold(&mut entry.value, lines, depth, problems)),
        Value::Scalar(scalar)
            if depth < TEXT_DEPTH
                && scalar.text.contains(['\n', '{'])
                && ["tail_sampling", "adaptive_traces"]
                    .iter()
                    .any(|key| scalar.text.contains(key)) =>
        {
            let (start, first) = (node.mark, scalar.text.lines().next().unwrap_or_default());
            let line = lines.get(start.line.saturating_sub(1) as usize);
            // Only a block scalar has its lines in the file.
            let is_block = line.is_some_and(|line| line.trim() == first.trim());
            let place = |mark: Mark| match is_block {
                true => Mark {
                    line: start.line + mark.line.saturating_sub(1),
                    column: start.column + mark.column.saturating_sub(1),
                },
                false => start,
            };
            match parse_at(&scalar.text, &place) {
                Ok(tree) => {
                    *node = tree;
                    unfold(node, lines, depth + 1, problems);
                }
                Err(problem) => problems.push(problem),
            }
        }
        _ => {}
    }
}

fn parse_at(text: &str, place: &dyn Fn(Mark) -> Mark) -> Result<Node, Problem> {
    let placed = |problem: Problem| Problem {
        mark: place(problem.mark),
        ..problem
    };
    let mut parsed = yaml::parse(text).map_err(placed)?;
    if let Some(problem) = parsed.problems.into_iter().next() {
        return Err(placed(problem));
    }
    move_marks(&mut parsed.root, place);
    Ok(parsed.root)
}

fn move_marks(node: &mut Node, place: &dyn Fn(Mark) -> Mark) {
    node.mark = place(node.mark);
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(|item| move_marks(item, place)),
        Value::Map(entries) => {
            for entry in entries {
                entry.mark = place(entry.mark);
                move_marks(&mut entry.value, place);
            }
        }
        Value::Null | Value::Scalar(_) => {}
    }
}
