//! What differs between two traces (http-api.md §5).

mod pairs;
mod patch;
mod summary;
#[cfg(test)]
mod tests;
mod tree;

use serde::Serialize;
use vivace_protocol::tempopb::Trace;

use self::pairs::Pairs;
use self::patch::Patch;
use self::summary::Summary;
use self::tree::Tree;
use crate::limits::PATCH_BYTES;

const COMPOSED: &str = "trace-summary-v0-composed";

/// How differences are told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Patch,
    Summary,
    /// Both, if the patch is small.
    Composed,
}

impl Format {
    const ALL: [(&'static str, Self); 3] = [
        (patch::VERSION, Self::Patch),
        (summary::VERSION, Self::Summary),
        (COMPOSED, Self::Composed),
    ];

    /// Empty: the patch.
    pub fn of(name: &str) -> Result<Self, String> {
        if name.is_empty() {
            return Ok(Self::Patch);
        }
        let found = Self::ALL.iter().find(|(known, _)| *known == name);
        found.map(|(_, format)| *format).ok_or_else(|| {
            let names = Self::ALL.map(|(name, _)| name).join(", ");
            format!("invalid format {name:?}: must be one of {names}")
        })
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Composed<'t> {
    version: &'static str,
    summary: Summary<'t>,
    #[serde(skip_serializing_if = "Option::is_none")]
    patch: Option<Patch<'t>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    patch_omitted: Option<Omitted>,
}

#[derive(Serialize)]
struct Omitted {
    size: usize,
    reason: &'static str,
}

/// The differences between two traces as JSON. `ids` are told as they were asked for.
pub async fn diff(
    ids: [String; 2],
    base: &Trace,
    compare: &Trace,
    format: Format,
) -> Result<String, serde_json::Error> {
    let (base, compare) = (Tree::new(base).await, Tree::new(compare).await);
    let pairs = Pairs::new(&base, &compare).await;
    let patch = Patch::new(ids.clone(), &base, &compare, &pairs).await;
    if format == Format::Patch {
        return serde_json::to_string(&patch);
    }
    let is_modified = &patch::is_modified;
    let stats = (patch.stats, is_modified as summary::IsModified<'_>);
    let summary = Summary::new(ids, &base, &compare, &pairs, stats).await;
    if format == Format::Summary {
        return serde_json::to_string(&summary);
    }
    let size = serde_json::to_string(&patch)?.len();
    let fits = size <= PATCH_BYTES;
    serde_json::to_string(&Composed {
        version: COMPOSED,
        summary,
        patch: fits.then_some(patch),
        patch_omitted: (!fits).then_some(Omitted {
            size,
            reason: "over_budget",
        }),
    })
}
