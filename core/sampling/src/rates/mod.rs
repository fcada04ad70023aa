//! The state behind `diversity` and `volumetric` policies; see README.md.
//!
//! ```text
//! Reader::read ─▶ Reader::add (an Outline for each trace) ─▶ Voter::decide ─▶ late spans: Reader::add, Voter::review
//! ```

mod ballots;
mod diversity;
mod fingerprint;
mod fragments;
pub mod limits;
mod names;
mod outline;
mod reader;
mod state;
mod volumetric;
mod voter;

pub use outline::Outline;
pub use reader::Reader;
pub use state::{Rates, TenantRates};
pub use voter::{Round, Usage, Voter, thin_votes};

/// Memory of a hash map with this capacity.
fn map_bytes<K, V>(map: &foldhash::HashMap<K, V>) -> usize {
    map.capacity() * 8 / 7 * (size_of::<(K, V)>() + 1)
}
