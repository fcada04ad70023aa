//! Copies kept spans, and writes into their `tracestate` what they stand for.

use std::ops::Range;

use foldhash::HashMap;
use vivace_model::{BatchFull, SpanBatch, SpanBatchBuilder, StringId, Value, View};

use crate::coin::{Coin, Source, States, Upstream};
use crate::limits::MAX_RETAINED_ENTRIES;
use crate::set::{Annotate, PolicySet, Randomness};
use crate::threshold::Threshold;
use crate::trace_state::TraceState;

/// The span attribute with the name of the policy that kept the trace.
pub const POLICY_ATTRIBUTE: &str = "at.policy";

/// What a kept span stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Stamp {
    /// `th` becomes the higher of this and the span's own. An own one above the trace's randomness is replaced.
    Threshold(Threshold),
    /// `vivace=w:0`, and no `th`: the span counts for nothing.
    Weightless,
}

/// Rows of one trace that are copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept<'p> {
    /// Those of `View::trace_run`, or a part of them.
    pub rows: Range<usize>,
    pub stamp: Stamp,
    /// Becomes `at.policy` on the spans that `PolicySet::annotate` names, unless they have one.
    pub policy: Option<&'p str>,
}

/// Scratch space for copying; one serves all tenants of a shard.
#[derive(Default)]
pub struct Stamper {
    /// By the string of the source and the new values: the string in the builder.
    made: HashMap<(u32, TraceState), StringId>,
    text: String,
}

#[derive(Clone, Copy)]
pub(crate) struct Options {
    pub coin: Coin,
    pub writes_randomness: bool,
    pub writes_salted_hash: bool,
    pub annotate: Annotate,
}

impl Stamper {
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends rows of a batch to `builder`, which may have rows of other batches. Of the set only `annotate` and `randomness`
    /// are read. With `salt`, from [`Rules::salt`](crate::Rules::salt), a salted hash is written as `rv`. After an error the builder has
    /// the first rows, as `span_count` tells.
    pub fn copy<'p>(
        &mut self,
        set: &PolicySet,
        salt: Option<u64>,
        batch: &SpanBatch,
        kept: impl IntoIterator<Item = Kept<'p>>,
        builder: &mut SpanBatchBuilder,
    ) -> Result<(), BatchFull> {
        let options = Options {
            // The salt matters only for spans without `th` and `rv`, whose randomness is compared with nothing here.
            coin: salt.map_or_else(|| Coin::new(set.randomness, None), Coin::salted),
            writes_salted_hash: salt.is_some(),
            writes_randomness: set.randomness == Randomness::Hash,
            annotate: set.annotate,
        };
        self.copy_with(options, &batch.view(), kept, builder)
    }

    pub(crate) fn copy_with<'p>(
        &mut self,
        options: Options,
        view: &View<'_>,
        kept: impl IntoIterator<Item = Kept<'p>>,
        builder: &mut SpanBatchBuilder,
    ) -> Result<(), BatchFull> {
        let mut kept = kept.into_iter().peekable();
        if kept.peek().is_none() {
            return Ok(());
        }
        self.made.clear();
        self.made.shrink_to(MAX_RETAINED_ENTRIES);
        let mut copier = builder.copy_from(view);
        let mut states = States::default();
        for kept in kept {
            let rows = kept.rows.start..kept.rows.end.min(view.span_count());
            let upstream = Upstream::of_rows(view, rows.clone(), &mut states);
            let randomness = options.coin.randomness(view.trace_id(rows.start), upstream);
            // If the hash contradicts the threshold, other spans of the trace have brought the randomness that was used.
            let is_hashed = options.writes_salted_hash
                && options.coin.source(upstream) == Source::SaltedHash
                && !matches!(kept.stamp, Stamp::Threshold(own) if !own.keeps(randomness));
            let written = (options.writes_randomness || is_hashed).then_some(randomness);
            let mut annotation = None;
            for row in rows {
                let own = states.get(view, row);
                let mut state = stamped(own, kept.stamp, randomness);
                state.randomness = written.or(own.randomness);
                let id = view.trace_states().get(row);
                copier.append(row, |builder| {
                    let state = *self.made.entry((id, state)).or_insert_with(|| {
                        state.rewrite(view.string(StringId(id)), &mut self.text);
                        builder.intern(&self.text)
                    });
                    let policy = kept.policy.filter(|_| is_annotated(view, row, options));
                    let attribute = policy.map(|policy| {
                        *annotation.get_or_insert_with(|| {
                            let name = Value::string(builder.intern(policy));
                            (builder.intern(POLICY_ATTRIBUTE), name)
                        })
                    });
                    (state, attribute)
                })?;
            }
        }
        Ok(())
    }
}

fn stamped(own: TraceState, stamp: Stamp, randomness: u64) -> TraceState {
    let Stamp::Threshold(threshold) = stamp else {
        return TraceState {
            threshold: None,
            weightless: true,
            ..own
        };
    };
    let randomness = own.randomness.unwrap_or(randomness);
    let earlier = own.threshold.filter(|earlier| earlier.keeps(randomness));
    TraceState {
        threshold: earlier.max(Some(threshold)),
        ..own
    }
}

fn is_annotated(view: &View<'_>, row: usize, options: Options) -> bool {
    let span = view.span(row);
    let is_chosen = match options.annotate {
        Annotate::Root => span.parent_span_id().is_none(),
        Annotate::All => true,
        Annotate::None => false,
    };
    is_chosen && span.attributes().get(POLICY_ATTRIBUTE).is_none()
}
