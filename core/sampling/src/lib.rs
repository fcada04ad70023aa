//! Sampling policies: their documents and checks, votes on traces, rate limits, and thresholds in `tracestate`. See README.md.
//!
//! ```text
//! PolicySet::from_value ─▶ Rules::compile ─▶ observe, merge ─▶ decide ─▶ Stamper::copy ─▶ Limiter::debit
//! ```

mod coin;
mod condition;
mod decide;
mod document;
mod explain;
mod head;
mod join;
mod learned;
mod limiter;
pub mod limits;
mod observe;
pub mod operations;
mod ottl;
mod policy;
mod problem;
mod program;
pub mod rates;
mod rules;
mod set;
mod stamp;
mod summary;
mod threshold;
mod trace_state;

pub use coin::hashed_randomness;
pub use decide::{Candidate, NO_POLICY, Verdict};
pub use document::default_policies;
pub use explain::{Explanation, PolicyVote};
pub use head::HeadSampler;
pub use join::{Join, Matched, TraceQueries};
pub use learned::{Ballot, Diversity, Learned, LearnedPolicy, Learner, Level, Sensitivity};
pub use limiter::{Charge, Limiter};
pub use ottl::{Context as OttlContext, condition as ottl_condition};
pub use policy::{Limit, Mode, Policy};
pub use problem::{Code, Problem};
pub use rules::{Counts, PolicyCounts, Rules};
pub use set::{Annotate, Budget, Checked, Inverted, PolicySet, Randomness};
pub use stamp::{Kept, POLICY_ATTRIBUTE, Stamp, Stamper};
pub use summary::Summary;
pub use threshold::Threshold;
pub use trace_state::TraceState;
