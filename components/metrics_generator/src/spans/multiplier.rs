//! How many spans a sampled span stands for.

use vivace_model::{Owner, StringId};
use vivace_query_metrics::adjusted_count;

use super::keys::{KeyIndex, Keys, scalar};
use super::{Batch, Row};
use crate::amount::Amount;
use crate::settings::Multiplier;

/// Type code of doubles.
const DOUBLE: u32 = 4;

pub(crate) struct MultiplierRun {
    key: Option<KeyIndex>,
    tracestate: bool,
}

impl MultiplierRun {
    pub fn new(settings: &Multiplier, keys: &mut Keys) -> Self {
        Self {
            key: (!settings.key.is_empty()).then(|| keys.add(&settings.key)),
            tracestate: settings.tracestate,
        }
    }

    /// The threshold in `tracestate`, else the attribute of the span, else of its resource, else 1.
    #[inline]
    pub fn of(&self, batch: &Batch<'_>, row: Row) -> Amount {
        if self.tracestate {
            let state = batch.view.trace_states().get(row.row);
            if state != 0
                && let Some(count) = adjusted_count(batch.view.string(StringId(state)).as_bytes())
                && let Some(amount) =
                    Amount::multiplier(count).or((count == 0.0).then_some(Amount::ZERO))
            {
                return amount;
            }
        }
        let Some(key) = self.key else {
            return Amount::ONE;
        };
        let key = batch.keys.id(key);
        let resource = batch.view.resource_indexes().get(row.row) as usize;
        let owners = [(Owner::Span, row.row), (Owner::Resource, resource)];
        let found = owners.iter().find_map(|&(owner, index)| {
            let raw = scalar(&batch.view.owned_attributes(owner), index, key)?;
            let ratio = f64::from_bits(raw.bits);
            (raw.kind == DOUBLE && ratio > 0.0)
                .then(|| Amount::multiplier(1.0 / ratio))
                .flatten()
        });
        found.unwrap_or(Amount::ONE)
    }
}
