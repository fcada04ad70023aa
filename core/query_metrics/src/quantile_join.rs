//! Arithmetic with quantiles. Their label `p` counts in a join only if both sides have several.

use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use vivace_sort::ColdSort;
use vivace_traceql::{MathOp, MetricsFunction, Static};

use crate::labels::{BUCKET, NAME, NIL, QUANTILE};
use crate::leaf::MetricsLeaf;
use crate::math::{JoinKey, pair};
use crate::plan::Node;
use crate::second_stage::Row;

/// What tells the series of an operand apart. It follows from the query, so a join does not change with the data.
#[derive(Default)]
pub(crate) struct Dimensions {
    quantiles: Vec<f64>,
    /// The first label other than `p`, if the operand is grouped.
    first_label: Option<Arc<str>>,
}

impl Dimensions {
    pub(crate) fn of(node: &Node, leaves: &[MetricsLeaf]) -> Self {
        match node {
            Node::Constant(_) => Self::default(),
            Node::Stages { inner, .. } => Self::of(inner, leaves),
            Node::Math { left, right, .. } => {
                Self::of(left, leaves).joined(&Self::of(right, leaves))
            }
            Node::Leaf(leaf) => {
                let (mut quantiles, mut first_label) =
                    (Vec::new(), leaves[*leaf].names.first().cloned());
                match leaves[*leaf].function() {
                    MetricsFunction::QuantileOverTime(_, all) => quantiles.extend(all),
                    MetricsFunction::HistogramOverTime(_) => first_label = Some(BUCKET.into()),
                    _ => {}
                }
                quantiles.dedup();
                Self {
                    quantiles,
                    first_label,
                }
            }
        }
    }

    /// Returns the dimensions of a result. That of two different quantiles is no quantile.
    fn joined(&self, other: &Self) -> Self {
        let quantiles = match (&self.quantiles[..], &other.quantiles[..]) {
            ([left], [right]) if left != right => &[],
            (left, right) if left.len() < right.len() => right,
            (left, _) => left,
        };
        Self {
            quantiles: quantiles.to_vec(),
            first_label: self.first_label.clone().or(other.first_label.clone()),
        }
    }

    /// Returns whether [`combine`] joins these operands.
    pub(crate) fn ignores_quantile(&self, other: &Self) -> bool {
        !matches!(
            (self.quantiles.len(), other.quantiles.len()),
            (0, 0) | (2.., 2..)
        )
    }
}

/// Joins series by their labels other than `p`. An operand without `by` goes with each series of the other. Returns at most `max`.
pub(crate) fn combine(
    op: MathOp,
    mut rows: [Vec<Row>; 2],
    sides: &[Dimensions; 2],
    max: usize,
) -> Vec<Row> {
    let (result, nil) = (sides[0].joined(&sides[1]), Static::String(NIL.into()));
    for (rows, side) in rows.iter_mut().zip(sides) {
        for row in rows {
            if side.quantiles != result.quantiles {
                row.labels.retain(|(name, _)| &**name != QUANTILE);
            }
            if side.first_label.is_none() && result.first_label.is_some() {
                row.exemplars.clear();
            }
        }
    }
    // A missing value has no label in a quantile, and the label `nil` in other metrics.
    let is_keyed = sides.iter().all(|side| side.first_label.is_some());
    let key = |row: &Row| {
        let labels = row
            .labels
            .iter()
            .filter(|(name, value)| is_keyed && &**name != QUANTILE && *value != nil);
        let mut labels: Vec<_> = labels.cloned().collect();
        labels.cold_sort_by(|a, b| a.0.cmp(&b.0));
        JoinKey::of(&labels)
    };
    let mut partners: HashMap<JoinKey, Vec<&Row>, RandomState> = HashMap::default();
    for row in &rows[1] {
        partners.entry(key(row)).or_default().push(row);
    }
    let pairs = rows[0].iter().flat_map(|left| {
        partners
            .get(&key(left))
            .into_iter()
            .flatten()
            .filter_map(move |right| pair(op, left, right))
    });
    let mut joined: Vec<Row> = pairs.take(max).collect();
    for row in joined.iter_mut().filter(|row| row.labels.is_empty()) {
        row.labels.push(match &result.first_label {
            Some(name) => (Arc::clone(name), nil.clone()),
            None => (NAME.into(), Static::String("quantile_over_time".into())),
        });
    }
    joined
}
