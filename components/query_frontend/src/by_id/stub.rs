//! What a lookup remembers of each span of a trace to choose those of its answer.

use vivace_model::Identity;
use vivace_protocol::otlp::Sizes;
use vivace_protocol::trace::Fragment;

use crate::prune::Looks;
use crate::spans::Breath;
use crate::trace_filter::SpanIds;

/// Of several copies of a span, that with the first rank is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    Stored,
    /// From a sampler or the external endpoint.
    Unsampled,
    /// What a label policy leaves of a hidden span.
    Outline,
    /// The same, while it is not known that the tenant's trace has a visible span.
    PendingOutline,
}

/// A span without its contents.
#[derive(Clone, Copy, Debug)]
pub struct Stub {
    pub span: Identity,
    /// This and the next two are as the span was sent, until the stubs of a whole trace are arranged. Then they are as in the answer.
    pub id: u64,
    /// 0: none.
    pub parent: u64,
    pub start: u64,
    /// Equal for spans that pruning takes for alike.
    pub look: u64,
    /// As protobuf, without resource and scope.
    pub bytes: u32,
    pub rank: Rank,
    /// The lookup's filter matches it.
    pub matches: bool,
    /// It stands for spans that were pruned before they were sent.
    pub is_summary: bool,
}

/// Adds a stub for each row. `looks`: of a lookup that prunes.
pub async fn describe(
    fragment: &Fragment,
    rank: Rank,
    matching: &SpanIds,
    looks: Option<&Looks<'_>>,
    stubs: &mut Vec<Stub>,
) {
    let view = fragment.batch.view();
    let (sizes, mut breath) = (Sizes::new(&view), Breath::default());
    for row in fragment.rows.clone() {
        let (span, identity) = (view.span(row), view.identity(row));
        let (look, is_summary) = looks.map_or((0, false), |looks| looks.of(&span));
        stubs.push(Stub {
            span: identity,
            id: identity.id,
            parent: span
                .parent_span_id()
                .map_or(0, |id| u64::from_be_bytes(id.0)),
            start: identity.start,
            look,
            bytes: u32::try_from(sizes.span(span)).unwrap_or(u32::MAX),
            rank,
            matches: matching.contains(&identity.id),
            is_summary,
        });
        breath.step().await;
    }
}
