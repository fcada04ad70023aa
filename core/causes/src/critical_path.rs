//! What the average request has waited for, on both sides.

use vivace_sort::ColdSort;

use crate::competitors::CompetingEndpoint;
use crate::limits::CRITICAL_PATH_ROWS;
use crate::report::{CriticalTime, SECOND};
use crate::strata::Compared;
use crate::sums::{Examples, Sum as _};

/// The spans of each of the `competitors` have rows of their own, or they would make a shared operation look slower.
pub(crate) fn critical_path(
    compared: &Compared<'_>,
    competitors: &[Option<CompetingEndpoint>],
) -> Vec<CriticalTime> {
    let mut groups = Vec::new();
    let mut timings = Vec::from_iter(
        compared
            .timings
            .iter()
            .filter(|row| !row.key.is_second_observation()),
    );
    let apart = |stratum: usize| competitors[stratum].as_ref().map(|_| stratum);
    timings.cold_sort_by_key(|row| apart(row.stratum));
    for rows in timings.chunk_by(|a, b| {
        a.key.operation == b.key.operation
            && a.key.called() == b.key.called()
            && apart(a.stratum) == apart(b.stratum)
    }) {
        let sides = [0_usize, 1].map(|side| {
            let (mut time, mut examples) = (0_u128, Examples::default());
            for timing in rows.iter().filter_map(|row| row.sides[side]) {
                time.add(&timing.critical_time);
                examples.add(&timing.slowest);
            }
            (compared.per_request(side, time as f64) / SECOND, examples)
        });
        groups.push((
            sides[0].0.max(sides[1].0),
            rows[0].key,
            rows[0].stratum,
            sides,
        ));
    }
    groups.retain(|(most, ..)| *most > 0.0);
    groups.cold_sort_by(|a, b| b.0.total_cmp(&a.0));
    groups.truncate(CRITICAL_PATH_ROWS);
    let rows = groups
        .into_iter()
        .map(|(_, group, stratum, [baseline, observed])| CriticalTime {
            service: group.operation.service.to_string(),
            operation: group.operation.name.to_string(),
            kind: group.operation.kind_name().to_owned(),
            peer: group.called().to_owned(),
            competing_endpoint: competitors[stratum].clone(),
            baseline: baseline.0,
            observed: observed.0,
            query: format!("{{ {} }}", group.operation.conditions(false)),
            examples: observed.1.ids(),
            baseline_examples: baseline.1.ids(),
        });
    let mut rows: Vec<_> = rows.collect();
    rows.cold_sort_by(|a, b| (b.observed - b.baseline).total_cmp(&(a.observed - a.baseline)));
    rows
}
