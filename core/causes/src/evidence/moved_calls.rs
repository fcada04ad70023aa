//! Compares the calls to a new peer with those to the peer whose traffic it has taken, as after a failover.

use super::{Evidence, NOTABLE_Z, time};
use crate::report::FindingDetail;
use crate::statistics::Events;
use crate::strata::{Compared, Row};
use crate::summary::{Group, Role};
use crate::sums::{Timing, ratio};

type TimingRow<'s> = Row<'s, Group, Timing>;

pub(super) fn gather<'s>(compared: &Compared<'s>, prior: f64) -> Vec<Evidence<'s>> {
    let groups = compared.timings.chunk_by(|a, b| a.key == b.key);
    let new = groups.filter(|rows| {
        rows[0].key.role == Role::External && rows.iter().all(|row| row.sides[0].is_none())
    });
    new.filter_map(|rows| moved(compared, rows, prior))
        .collect()
}

fn moved<'s>(compared: &Compared<'s>, rows: &[TimingRow<'s>], prior: f64) -> Option<Evidence<'s>> {
    let per_request = |row: &TimingRow<'_>, side: usize| {
        row.sides[side].map_or(0.0, |timing| {
            ratio(
                timing.totals.calls,
                compared.requests[row.stratum][side].weights.sum,
            )
        })
    };
    let lost = |row: &TimingRow<'_>| per_request(row, 0) - per_request(row, 1);
    let (mut paired, mut newness) = (Vec::new(), Events::default());
    for row in rows {
        let others = compared
            .timings_of(&row.key.operation)
            .iter()
            .filter(|other| other.stratum == row.stratum && other.key.role == Role::External);
        let former = others
            .max_by(|a, b| lost(a).total_cmp(&lost(b)))
            .filter(|former| lost(former) >= per_request(row, 1) / 2.0);
        if let Some((former, sizes)) = former.zip(
            compared.sizes(
                compared.requests[row.stratum]
                    .each_ref()
                    .map(|side| &side.weights),
            ),
        ) {
            newness.add(sizes, [0.0, per_request(row, 1).min(1.0)]);
            paired.push(Row {
                sides: [former.sides[0], row.sides[1]],
                ..*row
            });
        }
    }
    // A short baseline lacks a rare peer by chance.
    let evidence = time(compared, &paired, prior).filter(|_| newness.z() > NOTABLE_Z)?;
    Some(Evidence {
        detail: Some(FindingDetail::MovedCalls),
        cautious_z: evidence.cautious_z.min(newness.z()),
        ..evidence
    })
}
