//! Vivace's configuration: Tempo's YAML and flags, typed, with Vivace's own keys. See README.md.

mod block;
pub mod blocks;
mod check;
mod effect;
pub mod env;
mod error;
mod field;
pub mod flags;
mod limits;
mod load;
mod log_sizes;
mod memory_plan;
mod mended;
mod ordinal;
mod overlay;
pub mod overrides;
mod read_only;
mod removed;
mod scalable;
mod tempo2;
pub mod tenant;
pub mod text;
pub mod types;
mod unexpanded;
pub mod yaml;

pub use blocks::root::Config;
pub use check::{TARGETS, Warning, is_secure_url};
pub use effect::{Effect, Mode, effect_of};
pub use error::{Error, Problem, Problems};
pub use field::{Block, Field, KeyInfo, Reader, Secrets};
pub use flags::{Command, Invocation};
pub use load::{EMBEDDED_DEFAULTS, Env, Loaded, Source, View, load, load_with_overlays};
pub use memory_plan::{MemoryPlan, OwnerMemory};
pub use ordinal::split_ordinal;
pub use overrides::{LONG_ATTRIBUTES, LimitSource, Resolver, TenantFile, TenantLimits};
pub use scalable::SCALABLE_SINGLE_BINARY;
