//! Scalar types of configurations: durations, sizes, secrets, lists written as one text.

mod any;
mod credentials;
mod csv;
mod defaulted;
mod document;
mod duration;
mod prom_duration;
mod secret;
mod size;

pub use any::{Any, Enabled};
pub use credentials::mask_url;
pub(crate) use credentials::printed;
pub use csv::Csv;
pub use defaulted::Defaulted;
pub(crate) use document::to_json;
pub use document::{Document, Explicit, mark_of};
pub use duration::{Duration, hours, millis, mins, secs};
pub use prom_duration::PromDuration;
pub use secret::Secret;
pub use size::{GIB, KIB, MIB, Size};
