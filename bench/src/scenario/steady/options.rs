//! Command line of the `steady` scenario.

use clap::{Args, ValueEnum, value_parser};

/// Seconds after a window's last span at which the scheduler merges what is left of it.
pub const LAST_MERGES: u64 = 15 * 60;

/// How Vivace is deployed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Layout {
    /// One process.
    Process,
    /// A process for each component, around one Kafka broker.
    Cluster,
    /// Three processes of `scalable-single-binary` around one Kafka broker.
    Replicas,
}

/// Options of the `steady` scenario.
#[derive(Debug, Clone, Args)]
pub struct SteadyOptions {
    /// Layouts of the steady scenario (comma-separated).
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "process,cluster"
    )]
    pub steady_layouts: Vec<Layout>,
    /// Its spans per second [default: 50,000 for one process, 30,000 for each partition of a cluster].
    #[arg(long, value_parser = value_parser!(u64).range(1_000..=1_000_000))]
    pub steady_rate: Option<u64>,
    /// Seconds of traffic before its searches begin; 0 = no searches.
    #[arg(long, default_value_t = 120)]
    pub steady_search_after: u64,
    /// Times that each search is measured.
    #[arg(long, default_value_t = 9, value_parser = value_parser!(u64).range(1..))]
    pub steady_search_runs: u64,
    /// Seconds of the traffic whose cost is measured; 0 = only searches.
    #[arg(long, default_value_t = 1_200)]
    pub steady_seconds: u64,
    /// Seconds after the last span at which its last merges are due. With fewer than the default, they are left out.
    #[arg(long, default_value_t = LAST_MERGES)]
    pub steady_wait: u64,
    /// Its measured spans arrive 16 minutes late, so that their last merges are due after 75 s.
    #[arg(long, conflicts_with = "steady_wait")]
    pub steady_late: bool,
    /// Partitions of its cluster, each with a block builder.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u64).range(1..=32))]
    pub steady_partitions: u64,
    /// Live stores of each partition.
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u64).range(1..=3))]
    pub steady_zones: u64,
    /// Its cluster or replicas generate span metrics and service graphs, without remote write.
    #[arg(long)]
    pub steady_generator: bool,
    /// Its cluster or replicas sample, with a policy that keeps every trace.
    #[arg(long)]
    pub steady_sampling: bool,
    /// `memory.limit` of the processes that build blocks, such as 4GiB [default: none].
    #[arg(long)]
    pub steady_memory: Option<String>,
    /// `memory.limit` of each live store, such as 512MiB [default: none].
    #[arg(long)]
    pub steady_live_store_memory: Option<String>,
}

impl SteadyOptions {
    /// Spans per second.
    pub(super) fn rate(&self, layout: Layout) -> u64 {
        self.steady_rate.unwrap_or(match layout {
            Layout::Process => 50_000,
            Layout::Cluster | Layout::Replicas => 30_000 * self.partitions(layout),
        })
    }

    /// What tells a run's name from that of a plain one at the same rate.
    pub(super) fn suffix(&self, layout: Layout) -> &'static str {
        match layout {
            Layout::Process => "",
            _ if self.steady_sampling => "-sampling",
            _ if self.steady_generator => "-generator",
            _ => "",
        }
    }

    pub(super) fn partitions(&self, layout: Layout) -> u64 {
        match layout {
            Layout::Cluster => self.steady_partitions,
            Layout::Process | Layout::Replicas => 1,
        }
    }
}
