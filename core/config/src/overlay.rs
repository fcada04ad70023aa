//! `-config.overlay`: one configuration file on top of another.

use crate::blocks::receivers::Receivers;
use crate::check::Warning;
use crate::yaml::{Mark, Node, Value};

/// Mappings merge, other values replace, and null changes nothing. Only `above` keeps its places, since a place names no file.
pub(crate) fn merged(mut below: Node, above: Node) -> Node {
    forget_places(&mut below);
    merge(&mut below, above);
    below
}

/// Returns a note that names the default receivers which an overlay turns off, as the first file that names any receiver.
pub(crate) fn disabled_receivers(overlay: &str, receivers: &Receivers) -> Option<Warning> {
    let paths = |receivers: &Receivers| -> Vec<String> {
        receivers
            .effective()
            .listeners()
            .into_iter()
            .map(|(path, _)| path)
            .collect()
    };
    let (mut disabled, enabled) = (paths(&Receivers::default()), paths(receivers));
    disabled.retain(|path| !enabled.contains(path));
    (!disabled.is_empty()).then(|| {
        Warning::new(
            format!(
                "{overlay} turns off the default receivers {}",
                disabled.join(", ")
            ),
            "they apply only while no file names a receiver; add them to keep them",
        )
    })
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
