//! The traces of a sample by their root span: the facts behind recommendations.

use foldhash::HashMap;
use vivace_model::View;
use vivace_sampling::operations::{MAX_NAME_BYTES, service_name, text_of};

use crate::limits::PROFILE_OPERATIONS;

/// Where servers put the path of a request, the most telling first.
const PATH_KEYS: [&str; 3] = ["http.route", "url.path", "http.target"];

/// The traces with one root operation.
#[derive(Clone, Debug, Default)]
pub struct Root {
    pub service: String,
    /// Of the first root span; empty if it is too long.
    pub name: String,
    /// Key and value of its attribute with the path.
    pub path: Option<(&'static str, String)>,
    /// Of each trace that no `drop` policy matches, in nanoseconds.
    pub durations: Vec<u64>,
    pub kept: u64,
    pub errors: u64,
}

/// Counts are of the sample, not scaled. Traces that a `drop` policy matches are left out.
#[derive(Clone, Debug, Default)]
pub struct Profile {
    pub roots: Vec<Root>,
    /// Traces with a span that has failed, and those of them that the set keeps.
    pub errors: u64,
    pub kept_errors: u64,
    positions: HashMap<u64, u16>,
}

impl Profile {
    /// The position of a root span's operation. None: there are too many.
    pub fn root_of(&mut self, view: &View<'_>, row: usize, operation: u64) -> Option<u16> {
        if let Some(&at) = self.positions.get(&operation) {
            return Some(at);
        }
        if self.roots.len() >= PROFILE_OPERATIONS {
            return None;
        }
        let (span, at) = (view.span(row), self.roots.len() as u16);
        let path = |key| Some((key, text_of(span.attributes(), key)?.to_owned()));
        let name = Some(span.name()).filter(|name| name.len() <= MAX_NAME_BYTES);
        self.roots.push(Root {
            service: service_name(view, span.resource_index()).to_owned(),
            name: name.unwrap_or_default().to_owned(),
            path: PATH_KEYS.into_iter().find_map(path),
            ..Root::default()
        });
        self.positions.insert(operation, at);
        Some(at)
    }

    pub fn count(&mut self, root: Option<u16>, duration: u64, has_error: bool, is_kept: bool) {
        self.errors += u64::from(has_error);
        self.kept_errors += u64::from(has_error && is_kept);
        if let Some(root) = root.map(|at| &mut self.roots[usize::from(at)]) {
            root.durations.push(duration);
            root.kept += u64::from(is_kept);
            root.errors += u64::from(has_error);
        }
    }
}
