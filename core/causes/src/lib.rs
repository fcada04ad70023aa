//! Ranks services by how well they explain the difference between two sets of traces; see README.md.

mod beside;
mod breakdown;
mod change;
mod children;
mod database;
mod describe;
mod evidence;
pub mod limits;
mod record;
mod report;
mod score;
mod statistics;
mod strata;
mod summary;
mod sums;
mod timeline;
mod wire;

pub use change::{Change, Deploy, find_change};
pub use describe::service_name;
pub use record::{Name, PLACE_ATTRIBUTES, Parent, Place, Recorder, Span, is_in_sample};
pub use report::{
    Cause, Concentration, CriticalTime, Finding, FindingType, Report, Status, rank, rank_at_guess,
};
pub use summary::Summary;
