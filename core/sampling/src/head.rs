//! Head sampling: a fixed percentage of traces, chosen without waiting for their spans.

use vivace_model::{BatchFull, SpanBatch, SpanBatchBuilder};

use crate::coin::{Coin, States, Upstream};
use crate::document;
use crate::set::{Annotate, PolicySet};
use crate::stamp::{Kept, Options, Stamp, Stamper};
use crate::threshold::Threshold;

/// The head sampling of a set. Make it once for each version of the set.
#[derive(Clone, Copy, Debug)]
pub struct HeadSampler {
    threshold: Threshold,
    coin: Coin,
}

impl HeadSampler {
    /// None if the set has no head sampling, is disabled, or is not valid.
    pub fn new(set: &PolicySet) -> Option<Self> {
        if !set.enabled || set.head_percentage >= 100.0 {
            return None;
        }
        let salt = document::program(set).ok()?.salt;
        Some(Self {
            threshold: Threshold::from_probability(set.head_percentage / 100.0)?,
            coin: Coin::new(set.randomness, salt.as_deref()),
        })
    }

    /// The traces of a batch that pass; None if none does. They get `th`, and their randomness as `rv`, so that the policies
    /// toss the same coin. `builder` is scratch space: it is cleared first.
    pub fn sample(
        &self,
        batch: &SpanBatch,
        stamper: &mut Stamper,
        builder: &mut SpanBatchBuilder,
    ) -> Result<Option<SpanBatch>, BatchFull> {
        let view = batch.view();
        let mut states = States::default();
        let passing = view.trace_runs().filter(|(id, rows)| {
            let upstream = Upstream::of_rows(&view, rows.clone(), &mut states);
            self.threshold.keeps(self.coin.randomness(*id, upstream))
        });
        let kept = passing.map(|(_, rows)| Kept {
            rows,
            stamp: Stamp::Threshold(self.threshold),
            policy: None,
        });
        let options = Options {
            coin: self.coin,
            writes_randomness: true,
            writes_salted_hash: false,
            annotate: Annotate::None,
        };
        builder.clear();
        stamper.copy_with(options, &view, kept, builder)?;
        Ok(builder.finish())
    }
}
