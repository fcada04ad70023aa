//! The randomness of a trace: the one coin that every probability is compared with.

use std::ops::Range;

use vivace_model::{StringId, TraceId, View};
use xxhash_rust::xxh64::xxh64;

use crate::set::Randomness;
use crate::threshold::{Threshold, WHOLE};
use crate::trace_state::TraceState;

/// The salt of the collector's `probabilistic` policy.
const DEFAULT_SALT: &str = "default-hash-seed";

/// Part of the format: another seed would change the decisions about traces that are under way.
const HASH_SEED: u64 = 0x7669_7661_6365;

/// What the spans of a trace say about sampling before ours. Merging gives the same in any order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Upstream {
    /// The least wins: a root's `rv`, then that of another span (`NOT_OF_ROOT` is set), then `NO_RV`.
    rv: u64,
    /// The lowest `th` of all spans, where none counts as 0; above it the flags `HAS_TH` and `SAMPLED`.
    th: u64,
}

const NOT_OF_ROOT: u64 = WHOLE;
const NO_RV: u64 = u64::MAX;
/// Some span has `th`.
const HAS_TH: u64 = WHOLE;
/// Some span has a `th` above 0.
const SAMPLED: u64 = WHOLE << 1;
const VALUE: u64 = WHOLE - 1;

impl Upstream {
    pub(crate) const NONE: Self = Self { rv: NO_RV, th: 0 };

    /// Of some rows of one trace.
    pub(crate) fn of_rows(view: &View<'_>, rows: Range<usize>, states: &mut States) -> Self {
        if view.trace_states().is_absent() {
            return Self::NONE;
        }
        let of_row = |row| {
            let state = states.get(view, row);
            let is_root = || view.span(row).parent_span_id().is_none();
            let rv = state.randomness;
            Self {
                rv: rv.map_or(NO_RV, |rv| if is_root() { rv } else { rv | NOT_OF_ROOT }),
                th: state.threshold.map_or(0, |th| match th.to_u64() {
                    0 => HAS_TH,
                    th => th | HAS_TH | SAMPLED,
                }),
            }
        };
        rows.map(of_row).reduce(Self::merged).unwrap_or(Self::NONE)
    }

    pub(crate) fn merged(self, other: Self) -> Self {
        Self {
            rv: self.rv.min(other.rv),
            th: (self.th & VALUE).min(other.th & VALUE) | ((self.th | other.th) & !VALUE),
        }
    }

    /// Whether some span was chosen by a coin, or names one.
    pub(crate) fn has_coin(self) -> bool {
        self.rv != NO_RV || self.th & SAMPLED != 0
    }

    pub(crate) fn rv(self) -> Option<u64> {
        (self.rv != NO_RV).then_some(self.rv & VALUE)
    }

    /// The probability with which the trace has come this far. None if its randomness contradicts its threshold.
    pub(crate) fn probability(self, randomness: u64) -> Option<f64> {
        let threshold = Threshold::from_u64(self.th & VALUE);
        let consistent = threshold.filter(|threshold| threshold.keeps(randomness));
        consistent.map(Threshold::probability)
    }
}

/// Parses the `tracestate` of the rows of one batch, once for each run of equal ones.
#[derive(Default)]
pub(crate) struct States {
    id: u32,
    state: TraceState,
}

impl States {
    #[inline]
    pub(crate) fn get(&mut self, view: &View<'_>, row: usize) -> TraceState {
        let id = view.trace_states().get(row);
        if id != self.id {
            self.id = id;
            self.state = TraceState::parse(view.string(StringId(id)));
        }
        self.state
    }
}

/// Where a trace's randomness is taken from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Explicit(u64),
    TraceId,
    SaltedHash,
    Hash,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Coin {
    mode: Randomness,
    /// FNV-1a after the salt.
    salted: u64,
}

impl Coin {
    pub(crate) fn new(mode: Randomness, salt: Option<&str>) -> Self {
        let salt = salt.unwrap_or(DEFAULT_SALT);
        let salted = fnv1a(0xcbf2_9ce4_8422_2325, salt.as_bytes());
        Self { mode, salted }
    }

    /// That of `randomness: auto` with [`Coin::salt`].
    pub(crate) fn salted(salted: u64) -> Self {
        let mode = Randomness::Auto;
        Self { mode, salted }
    }

    /// None: no randomness depends on it.
    pub(crate) fn salt(&self) -> Option<u64> {
        (self.mode == Randomness::Auto).then_some(self.salted)
    }

    /// A trace that was sampled before must be judged by the same randomness again, or the probabilities would multiply.
    pub(crate) fn source(&self, upstream: Upstream) -> Source {
        match (upstream.rv(), self.mode) {
            (Some(rv), _) => Source::Explicit(rv),
            (None, Randomness::Auto) if upstream.th & HAS_TH == 0 => Source::SaltedHash,
            (None, Randomness::Hash) if upstream.th & SAMPLED == 0 => Source::Hash,
            (None, _) => Source::TraceId,
        }
    }

    /// 56 bits.
    pub(crate) fn randomness(&self, id: TraceId, upstream: Upstream) -> u64 {
        match self.source(upstream) {
            Source::Explicit(rv) => rv,
            Source::TraceId => u128::from_be_bytes(id.0) as u64 & VALUE,
            // The collector keeps low hashes, a threshold high randomness.
            Source::SaltedHash => !fnv1a(self.salted, &id.0) >> 8,
            Source::Hash => hashed_randomness(id),
        }
    }
}

/// The 56 bits of a trace under `randomness: hash`.
pub fn hashed_randomness(id: TraceId) -> u64 {
    xxh64(&id.0, HASH_SEED) >> 8
}

fn fnv1a(hash: u64, bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(hash, step)
}
