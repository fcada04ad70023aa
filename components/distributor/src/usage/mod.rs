//! The usage tracker: received bytes by tenant and cost attribution dimensions.

mod limits;
mod plan;
mod series;
mod tracker;

pub use series::Usage;
pub use tracker::Tracker;
