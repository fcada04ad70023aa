//! What the average request has waited for, on both sides.

use vivace_sort::ColdSort;

use crate::competitors::CompetingEndpoint;
use crate::limits::CRITICAL_PATH_ROWS;
use crate::report::CriticalTime;
use crate::strata::{Compared, TimingRow, sum_of};
use crate::sums::SECOND;

/// The spans of each of the `competitors` have rows of their own, or they would make a shared operation look slower.
pub(crate) fn critical_path<'s>(
    compared: &Compared<'s>,
    competitors: &[Option<CompetingEndpoint>],
) -> Vec<CriticalTime> {
    let apart = |row: &TimingRow<'s>| competitors[row.stratum].as_ref().map(|_| row.stratum);
    let key = |row: &TimingRow<'s>| (&row.key.operation, row.key.called(), apart(row));
    let mut timings = Vec::from_iter(compared.spans());
    timings.cold_sort_by_key(|row| apart(row));
    let mut groups = Vec::from_iter(timings.chunk_by(|a, b| key(a) == key(b)).map(|rows| {
        let time = sum_of(rows.iter().copied(), |side| side.critical_time);
        let seconds = compared.per_request_of(time) / SECOND;
        (seconds.baseline.max(seconds.observed), seconds, rows)
    }));
    groups.retain(|(most, ..)| *most > 0.0);
    groups.cold_sort_by(|a, b| b.0.total_cmp(&a.0));
    groups.truncate(CRITICAL_PATH_ROWS);
    groups.cold_sort_by(|a, b| b.1.growth().total_cmp(&a.1.growth()));
    let rows = groups.into_iter().map(|(_, seconds, rows)| {
        let (operation, peer, _) = key(rows[0]);
        let examples = sum_of(rows.iter().copied(), |side| side.slowest.clone());
        CriticalTime {
            service: operation.service.to_string(),
            operation: operation.name.to_string(),
            kind: operation.kind_name().to_owned(),
            peer: peer.to_owned(),
            competing_endpoint: competitors[rows[0].stratum].clone(),
            baseline: seconds.baseline,
            observed: seconds.observed,
            query: format!("{{ {} }}", operation.conditions(false)),
            examples: examples.observed.ids(),
            baseline_examples: examples.baseline.ids(),
        }
    });
    rows.collect()
}
