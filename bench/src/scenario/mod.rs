//! End-to-end scenarios: a server process, load on it, and what both used. Each is repeated; RESULTS.md has the last medians.

mod blocks;
mod bucket;
mod cluster;
mod connection;
mod cores;
mod cpu;
mod crowd;
mod everyday;
mod explorer;
mod fair;
mod footer;
mod gateway;
mod ingest;
mod lookup;
mod machine;
mod many_blocks;
mod options;
mod queries;
mod receivers;
mod response;
mod result_cache;
mod results;
mod sampling;
mod scale;
mod server;
mod small_tenants;
mod stages;
mod start;
mod steady;
mod storage;
mod summary;
mod whole_traces;

use thiserror::Error;

pub use cores::CoresOptions;
pub use crowd::CrowdPart;
pub use machine::Machine;
pub use options::{Options, Scenario};
pub use results::{deciding, rewrite};
pub use scale::ScaleOptions;
pub use server::{External, S3, Server, Setup};
pub use steady::SteadyOptions;
pub use summary::{Measured, Row, Summary, Table, TableRow, Target};
pub use whole_traces::WholeTracesOptions;

/// Why a scenario has no result.
#[derive(Debug, Error)]
pub enum Error {
    /// A file, process or socket.
    #[error("{what}: {source}")]
    Io {
        /// What was being done.
        what: String,
        /// What the system said.
        source: std::io::Error,
    },
    /// The server or a tool did not do what it should.
    #[error("{0}")]
    Failed(String),
}

impl Error {
    fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }

    fn at(path: &std::path::Path) -> impl FnOnce(std::io::Error) -> Self + use<> {
        Self::io(path.display().to_string())
    }
}

/// Runs all scenarios that were asked for, each as often as asked for.
///
/// # Errors
/// The first that fails ends the run: figures beside a broken scenario would not be believed.
pub fn run(options: &Options) -> Result<Vec<Summary>, Error> {
    let mut summaries = Vec::new();
    for scenario in options.scenarios() {
        let of_scenario = summaries_of(scenario, options)?;
        of_scenario.iter().for_each(|one| eprint!("{}", one.text()));
        summaries.extend(of_scenario);
    }
    Ok(summaries)
}

fn summaries_of(scenario: Scenario, options: &Options) -> Result<Vec<Summary>, Error> {
    eprintln!("{}", scenario.name());
    let repeated = |usual: usize, once: &dyn Fn(&Options) -> Result<Vec<Summary>, Error>| {
        let times = options.runs(usual);
        let runs = (1..=times).map(|number| {
            eprintln!("  {number} of {times}");
            once(options)
        });
        runs.collect::<Result<_, _>>().map(Summary::across)
    };
    let times = |usual: usize, once: &dyn Fn(&Options) -> Result<Vec<Measured>, Error>| {
        repeated(usual, &|options| {
            Ok(vec![Summary::new(scenario, &[once(options)?])])
        })
    };
    match scenario {
        Scenario::Start => times(3, &start::empty),
        Scenario::Replay => times(3, &start::replay),
        Scenario::RateHttp => times(3, &ingest::at_rate),
        Scenario::FullHttp | Scenario::FullGrpc => {
            times(3, &|options| ingest::full_speed(scenario, options))
        }
        Scenario::Mixed => times(3, &ingest::mixed),
        Scenario::Everyday => times(3, &everyday::everyday),
        Scenario::Blocks => times(3, &blocks::full_speed),
        Scenario::ManyBlocks => times(3, &many_blocks::many_blocks),
        Scenario::Fair => times(3, &fair::fair),
        Scenario::Cluster => times(3, &cluster::cluster),
        Scenario::Sampling => times(3, &sampling::sampling),
        Scenario::Receivers => times(3, &receivers::receivers),
        Scenario::Gateway => times(3, &gateway::gateway),
        Scenario::SmallTenants => times(3, &small_tenants::small_tenants),
        Scenario::Crowd => times(1, &crowd::crowd),
        Scenario::Explorer => times(1, &|_| explorer::explorer()),
        Scenario::Steady => repeated(1, &steady::steady),
        Scenario::Cores => repeated(1, &cores::cores),
        Scenario::Storage => repeated(1, &|options| Ok(vec![storage::storage(options)?])),
        Scenario::Queries => repeated(1, &queries::queries),
        Scenario::Scale => repeated(1, &scale::scale),
        Scenario::CutTraces => repeated(1, &queries::cut_traces),
        // It repeats its queries, and loads its data once.
        Scenario::WholeTraces => whole_traces::whole_traces(options),
    }
}
