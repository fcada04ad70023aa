//! `-config.overlay`: one configuration file on top of another.

use crate::yaml::{Mark, Node, Value};

/// Mappings merge, other values replace, and null changes nothing. Only `above` keeps its places, since a place names no file.
pub(crate) fn merged(mut below: Node, above: Node) -> Node {
    forget_places(&mut below);
    merge(&mut below, above);
    below
}

fn merge(below: &mut Node, above: Node) {
    if above.is_null() {
        return;
    }
    below.mark = above.mark;
    match (&mut below.value, above.value) {
        (Value::Map(entries), Value::Map(changes)) => {
            for change in changes {
                match entries.iter_mut().find(|entry| entry.key == change.key) {
                    Some(entry) => {
                        entry.mark = change.mark;
                        merge(&mut entry.value, change.value);
                    }
                    None => entries.push(change),
                }
            }
        }
        (value, change) => *value = change,
    }
}

fn forget_places(node: &mut Node) {
    node.mark = Mark::default();
    match &mut node.value {
        Value::Map(entries) => entries.iter_mut().for_each(|entry| {
            entry.mark = Mark::default();
            forget_places(&mut entry.value);
        }),
        Value::List(items) => items.iter_mut().for_each(forget_places),
        Value::Null | Value::Scalar(_) => {}
    }
}
