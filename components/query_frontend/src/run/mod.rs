//! Running queries: the queue of jobs, a query's jobs, and what is made of their results.

mod held;
mod metrics;
mod page;
mod queue;
mod runner;
mod search;
mod tags;
#[cfg(test)]
mod tests;

pub use metrics::{MetricsRun, no_memory};
pub use page::Page;
pub use queue::{Queue, QueueFull};
pub use runner::{Progress, Rules, Runner};
pub use search::{SearchRun, TenantTrace};
pub use tags::{TagBounds, TagsRun};
