//! The traces that a tenant's pending redactions hide.

use std::ops::Deref;
use std::sync::Arc;

use vivace_model::TraceId;

use super::job::TraceSet;

/// An immutable set of trace IDs that clones share. Processes name it by its digest instead of sending it with every job.
#[derive(Clone, Debug, Default, Eq)]
pub struct HiddenSet {
    digest: u128,
    traces: Arc<TraceSet>,
}

impl HiddenSet {
    /// Returns a hash of the IDs, which is the same in every process and release, whatever their order.
    pub fn digest(&self) -> u128 {
        self.digest
    }
}

/// A bijection in which every bit of the ID affects every bit of the result. The digest of a set is the wrapping sum of these.
pub fn trace_digest(id: &TraceId) -> u128 {
    const ODD: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;
    (0..4).fold(u128::from_be_bytes(id.0), |value, _| {
        (value ^ (value >> 64)).wrapping_mul(ODD).wrapping_add(ODD)
    })
}

pub(super) fn digest_of(traces: &TraceSet) -> u128 {
    traces.iter().map(trace_digest).fold(0, u128::wrapping_add)
}

impl From<TraceSet> for HiddenSet {
    fn from(traces: TraceSet) -> Self {
        Self {
            digest: digest_of(&traces),
            traces: Arc::new(traces),
        }
    }
}

impl FromIterator<TraceId> for HiddenSet {
    fn from_iter<I: IntoIterator<Item = TraceId>>(ids: I) -> Self {
        TraceSet::from_iter(ids).into()
    }
}

impl Deref for HiddenSet {
    type Target = TraceSet;

    fn deref(&self) -> &TraceSet {
        &self.traces
    }
}

impl PartialEq for HiddenSet {
    fn eq(&self, other: &Self) -> bool {
        (self.digest, self.len()) == (other.digest, other.len())
    }
}
