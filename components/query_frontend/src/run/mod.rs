//! Running queries: a query's jobs, and what is made of their results.

mod held;
mod metrics;
mod page;
mod runner;
mod search;
mod tags;
#[cfg(test)]
mod tests;

pub use metrics::{MetricsRun, no_memory};
pub use page::Page;
pub use runner::{Progress, Rules, Runner};
pub use search::{SearchRun, TenantTrace};
pub use tags::{TagBounds, TagsRun};

/// Frees a long list a little at a time.
pub async fn discard<T>(items: impl IntoIterator<Item = T>) {
    for _ in items {
        vivace_shards::breathe().await;
    }
}
