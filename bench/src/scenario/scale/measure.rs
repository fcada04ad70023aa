//! Runs queries on several targets in turns, and compares their answers.

use std::time::{Duration, Instant};

use super::answer::Answer;
use super::dataset::Dataset;
use super::ingest::Subject;
use super::list::Query;
use super::store::Store;
use crate::load::Process;
use crate::scenario::connection::Connection;
use crate::scenario::cpu::cpu_time;
use crate::scenario::summary::median;
use crate::scenario::{Error, Options, Server, Setup};

/// Kept buckets do not expire.
const YAML: &str = "backend_worker: {compaction: {block_retention: 87600h}}\n";
/// The kernel accounts a thread's CPU time when it stops running.
const ACCOUNTING: Duration = Duration::from_millis(1);
/// A query is repeated for this long, within these numbers of rounds...
const BUDGET: Duration = Duration::from_millis(300);
const ROUNDS: std::ops::RangeInclusive<usize> = 3..=21;
/// ...but no round begins after this time.
const LONG: Duration = Duration::from_millis(1_500);
/// A target whose first run takes longer does not repeat it.
const TOO_LONG: Duration = Duration::from_secs(8);

/// What one run of a query cost.
#[derive(Debug, Clone, Copy, Default)]
pub struct Cost {
    pub ms: f64,
    pub cpu_ms: f64,
    /// Of the object store.
    pub requests: f64,
    pub kib: f64,
}

/// Something that answers queries.
pub trait Target {
    fn name(&self) -> &'static str;

    /// Runs the query once.
    fn run(&mut self, query: &Query, dataset: &Dataset) -> Result<(Cost, Answer), Error>;

    /// Whether its quantiles are estimated in another way than Vivace's.
    fn has_own_quantiles(&self) -> bool {
        false
    }
}

/// A server on a bucket that does not change.
pub struct Vivace {
    name: &'static str,
    server: Server,
    connection: Connection,
    store: Option<Store>,
}

impl Vivace {
    /// With a latency, it reads its bucket through an object store.
    pub fn start(
        options: &Options,
        subject: &Subject,
        latency: Option<Duration>,
    ) -> Result<Self, Error> {
        Self::start_with(options, subject, latency, "")
    }

    /// The same with more configuration.
    pub fn start_with(
        options: &Options,
        subject: &Subject,
        latency: Option<Duration>,
        yaml: &str,
    ) -> Result<Self, Error> {
        if subject.ingested().is_none() {
            let folder = subject.folder.display();
            return Err(Error::Failed(format!(
                "{folder} has no bucket: run its ingest phase first"
            )));
        }
        let store = latency.map(|latency| Store::start(subject.bucket(), latency));
        let store = store.transpose()?;
        let setup = Setup {
            yaml: format!("{YAML}{yaml}"),
            store: store.as_ref().map(|store| store.bucket.clone()),
            program: Some(subject.program.clone()),
            bucket: Some(subject.bucket()),
            keeps_blocks: true,
            skips_settling: true,
            ..Setup::default()
        };
        let server = Server::start_with(options, &setup)?;
        Ok(Self {
            name: subject.name,
            connection: server.connect()?,
            server,
            store,
        })
    }

    /// Empties its caches. The operating system keeps its page cache.
    pub fn restart(&mut self) -> Result<(), Error> {
        self.server.restart()?;
        self.connection = self.server.connect()?;
        Ok(())
    }

    /// Whether `fetch` counts requests and bytes. On a local disk only the answer tells them.
    pub fn counts_reads(&self) -> bool {
        self.store.is_some()
    }

    /// The cost and the body of a 200.
    pub fn fetch(&mut self, path: &str) -> Result<(Cost, Vec<u8>), Error> {
        let pid = self.server.at().pid;
        let reads = || self.store.as_ref().map_or((0, 0), Store::reads);
        let (before, used, began) = (reads(), cpu_time(pid)?, Instant::now());
        let body = self.connection.fetch(path)?;
        let took = began.elapsed();
        std::thread::sleep(ACCOUNTING);
        let (cpu, after) = (cpu_time(pid)?.saturating_sub(used), reads());
        let cost = Cost {
            ms: took.as_secs_f64() * 1e3,
            cpu_ms: cpu.as_secs_f64() * 1e3,
            requests: (after.0 - before.0) as f64,
            kib: (after.1 - before.1) as f64 / 1024.0,
        };
        Ok((cost, body))
    }

    /// In bytes, since its last start.
    pub fn peak_rss(&self) -> Result<u64, Error> {
        let peak = Process::read(self.server.at().pid).map(|process| process.peak_rss);
        peak.ok_or_else(|| Error::Failed("the server has exited".into()))
    }
}

impl Target for Vivace {
    /// Release 0.2 has power-of-two buckets.
    fn has_own_quantiles(&self) -> bool {
        self.name == "baseline"
    }

    fn name(&self) -> &'static str {
        self.name
    }

    fn run(&mut self, query: &Query, dataset: &Dataset) -> Result<(Cost, Answer), Error> {
        let (mut cost, body) = self.fetch(&query.path(dataset))?;
        let answer = Answer::from_json(query.kind, &body).map_err(Error::Failed)?;
        if !self.counts_reads() {
            (cost.requests, cost.kib) = (answer.reads.0 as f64, answer.reads.1 as f64 / 1024.0);
        }
        Ok((cost, answer))
    }
}

/// A query's cost on each target; `None` where it failed.
#[derive(Debug, Clone)]
pub struct Line {
    pub query: &'static Query,
    pub costs: Vec<Option<Cost>>,
}

/// Measures over one dataset. A failed query or a wrong answer is noted, and the run goes on.
pub struct Meter<'a> {
    pub dataset: &'a Dataset,
    pub problems: &'a mut Vec<String>,
}

impl Meter<'_> {
    /// One run on each target. All answers must equal the first.
    pub fn once(&mut self, targets: &mut [&mut dyn Target], query: &'static Query) -> Line {
        let mut first: Option<Answer> = None;
        let mut costs = Vec::new();
        for target in targets {
            let outcome = self.run(*target, query);
            costs.push(outcome.as_ref().map(|(cost, _)| *cost));
            let Some((_, answer)) = outcome else { continue };
            let Some(first) = &first else {
                first = Some(answer);
                continue;
            };
            let compared = match target.has_own_quantiles() && query.text.contains("quantile") {
                true => first.compare_roughly(&answer),
                false => first.compare(query.kind, &answer),
            };
            if let Err(difference) = compared {
                self.note(query, &format!("{} differs: {difference}", target.name()));
            }
        }
        Line { query, costs }
    }

    /// The medians of the runs that follow `first`.
    pub fn repeated(&mut self, targets: &mut [&mut dyn Target], first: &Line) -> Line {
        let is_quick = |cost: Cost| cost.ms < TOO_LONG.as_secs_f64() * 1e3;
        let mut runs = vec![Vec::new(); targets.len()];
        let began = Instant::now();
        for round in 1..=*ROUNDS.end() {
            for ((target, runs), cost) in targets.iter_mut().zip(&mut runs).zip(&first.costs) {
                if cost.is_some_and(is_quick) {
                    runs.extend(self.run(*target, first.query).map(|(cost, _)| cost));
                }
            }
            let limit = if round < *ROUNDS.start() {
                LONG
            } else {
                BUDGET
            };
            if began.elapsed() > limit {
                break;
            }
        }
        let costs = runs.iter().zip(&first.costs);
        Line {
            query: first.query,
            costs: costs
                .map(|(runs, first)| medians(runs).or(*first))
                .collect(),
        }
    }

    fn run(&mut self, target: &mut dyn Target, query: &Query) -> Option<(Cost, Answer)> {
        // Older releases reject this intrinsic.
        if target.name() == "baseline" && query.text.contains("span:criticalTime") {
            return None;
        }
        let outcome = target.run(query, self.dataset).and_then(|(cost, answer)| {
            answer.check(query, self.dataset).map_err(Error::Failed)?;
            Ok((cost, answer))
        });
        let noted = |error: &Error| self.note(query, &format!("{}: {error}", target.name()));
        outcome.inspect_err(noted).ok()
    }

    fn note(&mut self, query: &Query, what: &str) {
        let problem = format!("{}, {}: {what}", self.dataset.name(), query.name);
        if !self.problems.contains(&problem) {
            eprintln!("  {problem}");
            self.problems.push(problem);
        }
    }
}

fn medians(runs: &[Cost]) -> Option<Cost> {
    let of = |figure: fn(&Cost) -> f64| median(&runs.iter().map(figure).collect::<Vec<_>>());
    (!runs.is_empty()).then(|| Cost {
        ms: of(|cost| cost.ms),
        cpu_ms: of(|cost| cost.cpu_ms),
        requests: of(|cost| cost.requests),
        kib: of(|cost| cost.kib),
    })
}
