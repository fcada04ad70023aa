//! The state of every module on every shard: what `/ready` and `/status/services` answer from.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::sync::{Mutex, PoisonError};

use vivace_shards::time::unix_nanos;

/// What a process starts and stops as a unit. A target is a list of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Module {
    Server,
    /// Also stands for background work that has no module of its own.
    Overrides,
    Store,
    PartitionRing,
    IngestLog,
    LiveStore,
    BlockBuilder,
    Sampler,
    /// In no target's list: readiness does not wait for it.
    Anomalies,
    MetricsGenerator,
    Querier,
    QueryFrontend,
    Distributor,
    BackendScheduler,
    BackendWorker,
    Compactor,
    GatewayProxy,
}

impl Module {
    /// Its name in `/status/services`, `/ready` and logs.
    pub fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Overrides => "overrides",
            Self::Store => "store",
            Self::PartitionRing => "partition-ring",
            Self::IngestLog => "ingest-log",
            Self::LiveStore => "live-store",
            Self::BlockBuilder => "block-builder",
            Self::Sampler => "sampler",
            Self::Anomalies => "anomalies",
            Self::MetricsGenerator => "metrics-generator",
            Self::Querier => "querier",
            Self::QueryFrontend => "query-frontend",
            Self::Distributor => "distributor",
            Self::BackendScheduler => "backend-scheduler",
            Self::BackendWorker => "backend-worker",
            Self::Compactor => "compactor",
            Self::GatewayProxy => "forwarder",
        }
    }
}

impl fmt::Display for Module {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// Life of a module, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// Known, not started.
    New,
    /// Starting, for example replaying the log.
    Starting,
    /// Serving.
    Running,
    /// Asked to stop, finishing what it has.
    Stopping,
    /// Stopped as asked.
    Terminated,
    /// Gave up; the process ends.
    Failed,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            State::New => "New",
            State::Starting => "Starting",
            State::Running => "Running",
            State::Stopping => "Stopping",
            State::Terminated => "Terminated",
            State::Failed => "Failed",
        }
    }
}

#[derive(Debug, Default)]
struct Table {
    states: BTreeMap<(Module, usize), State>,
    /// When a module became what it is on all shards, in nanoseconds since 1970.
    since: BTreeMap<Module, u64>,
    failure: Option<(String, String)>,
    /// What keeps a module from running, though it has not failed.
    missing: BTreeMap<Module, String>,
    stopping: bool,
}

/// Shared by all shards; touched only at start, stop and by probes.
#[derive(Debug)]
pub struct Modules {
    /// In the order in which they start.
    modules: &'static [Module],
    shards: usize,
    table: Mutex<Table>,
}

impl Modules {
    /// All modules are New on all shards.
    pub fn new(modules: &'static [Module], shards: usize) -> Self {
        let states = modules
            .iter()
            .flat_map(|module| (0..shards).map(move |shard| ((*module, shard), State::New)))
            .collect();
        Self {
            modules,
            shards,
            table: Mutex::new(Table {
                states,
                ..Table::default()
            }),
        }
    }

    fn with<T>(&self, change: impl FnOnce(&mut Table) -> T) -> T {
        // A panic while the lock was held leaves a table that is still true.
        change(&mut self.table.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Says where a module of one shard is. Returns true when the module just became this on all shards.
    pub fn set(&self, module: Module, shard: usize, state: State) -> bool {
        self.with(|table| {
            table.states.insert((module, shard), state);
            let mut shards = 0..self.shards;
            let everywhere = shards.all(|other| table.states.get(&(module, other)) == Some(&state));
            if everywhere {
                table.since.insert(module, unix_nanos());
            }
            everywhere
        })
    }

    /// The state of a module of the process.
    pub fn state(&self, module: Module) -> State {
        self.with(|table| self.state_of(table, module))
    }

    /// When it became that, in nanoseconds since 1970; none before it was anything on all shards.
    pub fn since(&self, module: Module) -> Option<u64> {
        self.with(|table| table.since.get(&module).copied())
    }

    /// A module cannot do its work in this configuration, or not yet: the process goes on with the others, and is not ready.
    pub fn lacks(&self, module: Module, why: &str) {
        self.with(|table| table.missing.insert(module, why.to_owned()));
    }

    /// What a module lacked is there.
    pub fn lacks_nothing(&self, module: Module) {
        self.with(|table| table.missing.remove(&module));
    }

    /// A module gave up; the first failure is the one that is told.
    pub fn fail(&self, module: &str, why: &str) {
        self.with(|table| {
            table
                .failure
                .get_or_insert_with(|| (module.to_owned(), why.to_owned()));
        });
    }

    /// The first failure: module and reason.
    pub fn failure(&self) -> Option<(String, String)> {
        self.with(|table| table.failure.clone())
    }

    /// From now on `/ready` answers 503 `Application is stopping`.
    pub fn stopping(&self) {
        self.with(|table| table.stopping = true);
    }

    pub fn is_stopping(&self) -> bool {
        self.with(|table| table.stopping)
    }

    /// `Ok` with the body of a ready answer, `Err` with the body of a 503 (observability.md §5.1).
    pub fn readiness(&self) -> Result<&'static str, String> {
        self.with(|table| {
            if table.stopping {
                return Err("Application is stopping".to_owned());
            }
            if let Some((module, why)) = &table.failure {
                return Err(format!("{module} failed: {why}\n"));
            }
            if let Some((module, why)) = table.missing.first_key_value() {
                return Err(format!("{module} is not ready: {why}\n"));
            }
            let mut counts: BTreeMap<State, usize> = BTreeMap::new();
            for module in self.modules {
                *counts.entry(self.state_of(table, *module)).or_default() += 1;
            }
            counts.remove(&State::Running);
            if counts.is_empty() {
                return Ok("ready\n");
            }
            let mut text = "Some services are not Running:\n".to_owned();
            for (state, count) in counts {
                let _infallible = writeln!(text, "{}: {count}", state.name());
            }
            Err(text)
        })
    }

    /// The state of a module is that of the shard that is furthest from Running.
    fn state_of(&self, table: &Table, module: Module) -> State {
        let states =
            (0..self.shards).filter_map(|shard| table.states.get(&(module, shard)).copied());
        let mut worst = State::Running;
        for state in states {
            worst = match (worst, state) {
                (State::Failed, _) | (_, State::Failed) => State::Failed,
                (State::Running, other) => other,
                (known, State::Running) => known,
                (known, other) => known.min(other),
            };
        }
        worst
    }

    /// The table of `/status/services`.
    pub fn table(&self) -> String {
        self.with(|table| {
            let rows = self.modules.iter().map(|module| {
                let failure = match &table.failure {
                    Some((failed, why)) if failed == module.name() => why.clone(),
                    _ => table.missing.get(module).cloned().unwrap_or_default(),
                };
                [
                    module.name().to_owned(),
                    self.state_of(table, *module).name().to_owned(),
                    failure,
                ]
            });
            super::status::ascii_table(["SERVICE NAME", "STATUS", "FAILURE CASE"], rows)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MODULES: &[Module] = &[Module::Server, Module::LiveStore, Module::Distributor];

    #[test]
    fn ready_when_every_module_runs_on_every_shard() {
        let modules = Modules::new(MODULES, 2);
        assert_eq!(
            modules.readiness(),
            Err(format!(
                "Some services are not Running:\nNew: {}\n",
                MODULES.len()
            ))
        );
        for &module in MODULES {
            assert!(!modules.set(module, 0, State::Running));
            if module != Module::LiveStore {
                assert!(modules.set(module, 1, State::Running));
            }
        }
        modules.set(Module::LiveStore, 1, State::Starting);
        assert_eq!(
            modules.readiness(),
            Err("Some services are not Running:\nStarting: 1\n".to_owned())
        );
        modules.set(Module::LiveStore, 1, State::Running);
        assert_eq!(modules.readiness(), Ok("ready\n"));
        modules.stopping();
        assert_eq!(
            modules.readiness(),
            Err("Application is stopping".to_owned())
        );
    }

    #[test]
    fn what_a_module_lacks_keeps_the_process_from_being_ready() {
        let modules = Modules::new(MODULES, 1);
        for &module in MODULES {
            modules.set(module, 0, State::Running);
        }
        modules.lacks(Module::Distributor, "no receiver");
        assert_eq!(
            modules.readiness(),
            Err("distributor is not ready: no receiver\n".to_owned())
        );
        assert!(modules.table().contains("no receiver"));
        modules.lacks(Module::LiveStore, "catching up");
        modules.lacks_nothing(Module::Distributor);
        assert!(modules.readiness().unwrap_err().contains("catching up"));
        modules.lacks_nothing(Module::LiveStore);
        assert_eq!(modules.readiness(), Ok("ready\n"));
    }

    #[test]
    fn a_failure_is_told() {
        let modules = Modules::new(MODULES, 1);
        modules.fail("live-store", "disk is gone");
        assert_eq!(
            modules.readiness(),
            Err("live-store failed: disk is gone\n".to_owned())
        );
        assert!(modules.table().contains("disk is gone"));
    }
}
