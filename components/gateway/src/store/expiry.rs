//! Warns of tokens before they expire.

use vivace_access::Document;
use vivace_access::limits::EXPIRY_WARNING;
use vivace_shards::time::Instant;

use super::Store;
use crate::gateway::now;
use crate::limits::{EXPIRY_REMINDER, LISTED_NAMES};

impl Store {
    pub(super) fn report_expiry(&self, document: &Document, warned_at: &mut Option<Instant>) {
        let now = now();
        let earliest = document.expirations(now).map(|(end, _)| end).min();
        self.metrics
            .earliest_expiry
            .set(earliest.map_or(f64::INFINITY, |end| end.0 as f64));
        if warned_at.is_some_and(|at| at.elapsed() < EXPIRY_REMINDER) {
            return;
        }
        let soon = document
            .expirations(now)
            .filter(|(end, _)| end.since(now) <= EXPIRY_WARNING);
        let mut soon: Vec<_> = soon.collect();
        if soon.is_empty() {
            return;
        }
        soon.sort_unstable();
        let first = soon.iter().take(LISTED_NAMES);
        let first: Vec<_> = first
            .map(|(end, name)| format!("{name} at {end}"))
            .collect();
        tracing::warn!(
            count = soon.len(),
            first = first.join(", "),
            "tokens expire within 14 days; rotate them with `vivace gateway token rotate`"
        );
        *warned_at = Some(Instant::now());
    }
}
