//! The synthetic workload. It knows nothing of policies or detectors.

mod faults;
mod partition;
mod planted;
mod random;
mod records;
#[cfg(test)]
mod tests;
mod topology;
mod traces;
mod truth;

use std::f64::consts::TAU;
use std::ops::Range;

use fastrand::Rng;

pub use faults::{Fault, Kind, PER_DAY, Signal};
pub use partition::{Partition, TENANT};
pub use records::{Log, service_name};
use topology::Role;
pub use topology::{OPERATIONS, SERVICES, Topology, word};
pub use traces::{Generator, Label, Span};
pub use truth::{Histograms, Trace, Truth};

pub const MINUTE: u32 = 60;
pub const HOUR: u32 = 60 * MINUTE;
pub const DAY: u32 = 24 * HOUR;
pub const NANOS: u64 = 1_000_000_000;
/// The virtual clock starts at this midnight, in Unix seconds.
pub const START: u64 = 1_767_225_600;
/// All spans are delivered and decided this long after the last trace has started.
pub const DRAIN: u32 = 27 * MINUTE;

#[derive(Clone, Debug, clap::Args)]
pub struct Options {
    /// Decides the topology, the faults and the traffic
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Mean traces a second; the daily cycle adds and takes 40 %
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub rate: u32,
    /// Hours before the first fault, which are not scored
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(..=48))]
    pub warm_up: u32,
    /// Measured hours
    #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u32).range(1..=48))]
    pub hours: u32,
    /// Multiplies the 400 faults of a day; 0 leaves only the chronic errors
    #[arg(long, default_value_t = 1.0)]
    pub faults: f64,
    /// Standard deviation of the slow random wander of each service's latency
    #[arg(long, default_value_t = 0.04)]
    pub wander: f64,
    /// Minutes between traces of 50,000 spans
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub huge_every: u32,
    /// Partitions of the adaptive log
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub partitions: u32,
    /// Each service sends its own requests, instead of one collector for all: records of a few spans
    #[arg(long)]
    pub by_service: bool,
}

impl Options {
    /// In seconds since the start.
    pub fn measured(&self) -> Range<u32> {
        self.warm_up * HOUR..(self.warm_up + self.hours) * HOUR
    }

    /// Traces a second.
    fn rate_at(&self, second: u32) -> f64 {
        f64::from(self.rate) * (1.0 + 0.4 * daily_cycle(second))
    }
}

/// From -1 to 1.
fn daily_cycle(second: u32) -> f64 {
    (TAU * f64::from(second) / f64::from(DAY)).sin()
}

/// All that is fixed before the first trace.
pub struct Workload {
    pub options: Options,
    pub topology: Topology,
    /// In the order of their starts.
    pub faults: Vec<Fault>,
    /// Operations that fail 30 % of the time, from the start.
    pub chronic: Vec<usize>,
    /// The operations of the huge traces: a job and its query.
    job: [usize; 2],
}

impl Workload {
    pub fn new(options: &Options) -> Self {
        let rng = &mut Rng::with_seed(options.seed);
        let mut topology = Topology::new(rng);
        let job = [Role::Consumer, Role::Query];
        let job = job.map(|role| topology.add_operation(SERVICES - 1, role, rng));
        let chronic = faults::add_chronic_errors(&mut topology, rng);
        let faults = faults::schedule(&mut topology, options, rng);
        Self {
            options: options.clone(),
            topology,
            faults,
            chronic,
            job,
        }
    }

    /// The operation that a sampler knows by these names.
    pub fn find_operation(&self, service: &str, name: &str) -> Option<usize> {
        let mut operations = self.topology.operations.iter();
        operations.position(|one| name.contains(&one.word) && service_name(one.service) == service)
    }
}
