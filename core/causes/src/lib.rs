//! Ranks services by how well they explain the difference between two sets of traces; see README.md.

mod attributes;
mod beside;
mod breakdown;
mod change;
mod children;
mod competitors;
mod critical_path;
mod database;
mod evidence;
mod harm;
mod impact;
pub mod limits;
mod peers;
mod queries;
mod ranking;
mod rare;
mod record;
mod report;
mod rules;
mod sample;
mod score;
mod sentences;
mod sides;
mod statistics;
mod strata;
mod summary;
mod sums;
mod thresholds;
mod timeline;
mod wire;

pub use attributes::{AttributeReport, AttributeValue, Comparison, Profile, Profiles, ValueScope};
pub use change::{
    Change, ChangeReport, Changes, Coverage, Deploy, Period, Side, Signal, find_changes,
};
pub use competitors::CompetingEndpoint;
pub use harm::Harm;
pub use impact::{Endpoint, Retries};
pub use ranking::{rank, rank_change};
pub use rare::RareConsumers;
pub use record::{INSTANCE_ATTRIBUTE, Name, PLACE_ATTRIBUTES, Parent, Place, Recorder, Span};
pub use report::{
    Cause, Concentration, CriticalTime, Finding, FindingDetail, FindingType, Report, Status,
};
pub use rules::Rules;
pub use sample::{TraceSample, sample_order};
pub use sentences::service_name;
pub use sides::Sides;
pub use summary::{OperationKey, Summary, SummaryDialect, SummaryKind};
