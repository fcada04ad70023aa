//! The sections and keys of Tempo 2 that charts and packages still write. Keys with a successor set it, the others are ignored; each gets a warning.

use crate::field::Reader;
use crate::removed::{moved_to, removed};
use crate::yaml::{Entry, Node, Value};

const SECTIONS: &[&[&str]] = &[
    &["ingester"],
    &["ingester_client"],
    &["compactor"],
    &["metrics_generator", "processor", "local_blocks"],
    &["metrics_generator", "traces_query_storage"],
    &["metrics_generator", "traces_storage"],
    &["storage", "trace", "wal", "version"],
];

/// The file without those sections, and with their values under today's keys.
pub(crate) fn translate(mut root: Node, reader: &mut Reader) -> Node {
    for steps in SECTIONS {
        if let Some(section) = take(&mut root, steps) {
            carry_over(&steps.join("."), &section, &mut root, reader);
        }
    }
    root
}

fn take(node: &mut Node, steps: &[&str]) -> Option<Entry> {
    let (Value::Map(entries), [first, rest @ ..]) = (&mut node.value, steps) else {
        return None;
    };
    let at = entries.iter().position(|entry| entry.key == *first)?;
    match rest {
        [] => Some(entries.remove(at)),
        _ => take(&mut entries[at].value, rest),
    }
}

fn carry_over(path: &str, entry: &Entry, root: &mut Node, reader: &mut Reader) {
    let successor = moved_to(path);
    if successor.is_none() && matches!(entry.value.value, Value::Map(_)) {
        for inner in entry.value.entries() {
            carry_over(&format!("{path}.{}", inner.key), inner, root, reader);
        }
        return;
    }
    if entry.value.is_null() {
        return;
    }
    let message = match successor {
        Some(to) if set(root, to, entry) => {
            // A file that is refused for another reason gets the new lines too.
            let steps = to.split('.').map(str::to_owned).collect();
            reader.moved.push((steps, entry.value.clone()));
            format!("this Tempo 2 key has moved to `{to}`, and is applied there; rename it")
        }
        Some(to) => {
            format!("ignored: this Tempo 2 key has moved to `{to}`, which is set; remove it")
        }
        None => format!(
            "ignored: this key was removed in Tempo 3: {}",
            removed(path).unwrap_or("remove the key")
        ),
    };
    reader.within(path, |reader| reader.doubt(entry.mark, message));
}

/// Gives a key the value of `from`. False: it has one already.
fn set(root: &mut Node, path: &str, from: &Entry) -> bool {
    let mut node = root;
    for step in path.split('.') {
        if node.is_null() {
            node.value = Value::Map(Vec::new());
        }
        let Value::Map(entries) = &mut node.value else {
            return false;
        };
        let at = entries.iter().position(|entry| entry.key == step);
        let at = at.unwrap_or_else(|| {
            entries.push(Entry {
                key: step.to_owned(),
                mark: from.mark,
                value: Node::new(from.mark, Value::Null),
            });
            entries.len() - 1
        });
        node = &mut entries[at].value;
    }
    let is_free = node.is_null();
    if is_free {
        *node = from.value.clone();
    }
    is_free
}
