//! Ingest with compaction, then queries, at up to 60 million spans: this binary beside a baseline binary and ClickHouse.

mod answer;
mod clickhouse;
mod dataset;
mod ingest;
mod list;
mod measure;
mod options;
mod report;
mod store;

use std::fs;
use std::path::Path;
use std::time::Duration;

use self::clickhouse::ClickHouse;
pub use self::dataset::{Dataset, entries};
pub use self::ingest::Subject;
use self::list::{LARGE, NEEDLES, Query};
pub use self::measure::{Cost, Vivace};
use self::measure::{Line, Meter, Target};
use self::options::Phase;
pub use self::options::ScaleOptions;
use self::report::Size;
use super::server::sibling;
use super::{Error, Options, Summary};

/// What a size is there for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// Shows how query times grow. It runs on the local disk only.
    Small,
    /// Runs everything.
    Main,
    /// Runs few queries.
    Large,
}

/// The figures that have targets, then a table for each size and phase.
pub fn scale(options: &Options) -> Result<Vec<Summary>, Error> {
    in_kept_folder(options, |keep| measure_sizes(options, keep))
}

/// Calls `run` with the absolute path of `--scale-keep`, or of a temporary folder.
pub fn in_kept_folder(
    options: &Options,
    run: impl FnOnce(&Path) -> Result<Vec<Summary>, Error>,
) -> Result<Vec<Summary>, Error> {
    let scale = &options.scale;
    let temporary = tempfile::tempdir_in(options.data.clone().unwrap_or_else(std::env::temp_dir));
    let temporary = temporary.map_err(Error::io("data folder"))?;
    let keep = scale.scale_keep.as_deref().unwrap_or(temporary.path());
    fs::create_dir_all(keep).map_err(Error::at(keep))?;
    run(&absolute(keep)?)
}

fn measure_sizes(options: &Options, keep: &Path) -> Result<Vec<Summary>, Error> {
    let scale = &options.scale;
    let main = scale.scale_spans.len().clamp(1, 2) - 1;
    let (mut sizes, mut problems) = (Vec::new(), Vec::new());
    for (at, &spans) in scale.scale_spans.iter().enumerate() {
        let role = match at.cmp(&main) {
            std::cmp::Ordering::Less => Role::Small,
            std::cmp::Ordering::Equal => Role::Main,
            std::cmp::Ordering::Greater => Role::Large,
        };
        let dataset = Dataset::open(keep, spans, scale.scale_hour_spans)?;
        let meter = Meter {
            dataset: &dataset,
            problems: &mut problems,
        };
        sizes.push(measure_size(options, role, meter)?);
    }
    let summaries = report::summaries(&sizes, main);
    if problems.is_empty() {
        return Ok(summaries);
    }
    summaries.iter().for_each(|one| eprint!("{}", one.text()));
    Err(Error::Failed(format!(
        "failed queries or wrong answers:\n{}",
        problems.join("\n")
    )))
}

/// Servers run in folders of their own.
fn absolute(path: &Path) -> Result<std::path::PathBuf, Error> {
    path.canonicalize().map_err(Error::at(path))
}

/// This binary, then the baseline if there is one.
fn subjects(options: &Options, dataset: &Dataset) -> Result<Vec<Subject>, Error> {
    let subject = |name, program| Subject {
        name,
        program,
        folder: dataset.folder.join(name),
    };
    let mut subjects = vec![subject("current", sibling("vivace")?)];
    if let Some(baseline) = &options.baseline {
        subjects.push(subject("baseline", absolute(baseline)?));
    }
    Ok(subjects)
}

fn measure_size(options: &Options, role: Role, mut meter: Meter<'_>) -> Result<Size, Error> {
    let (scale, dataset) = (&options.scale, meter.dataset);
    let mut subjects = subjects(options, dataset)?;
    for (subject, phase) in subjects.iter().zip([Phase::Ingest, Phase::IngestBaseline]) {
        if scale.has(phase) {
            subject.ingest(options, dataset)?;
        }
    }
    let mut size = Size {
        name: dataset.name(),
        spans: dataset.spans() as f64,
        ingested: subjects.iter().map(Subject::ingested).collect(),
        ..Size::default()
    };
    if let [current, baseline] = &mut subjects[..]
        && baseline.ingested().is_none()
    {
        baseline.folder.clone_from(&current.folder);
    }
    let start = |phase: Phase, subjects: &[Subject]| {
        eprintln!("  {}: {phase:?}", dataset.name());
        let latency = (phase == Phase::Remote).then(|| Duration::from_millis(scale.scale_latency));
        let servers = subjects.iter();
        let servers = servers.map(|subject| Vivace::start(options, subject, latency));
        servers.collect::<Result<Vec<_>, _>>()
    };
    if scale.has(Phase::Warm) {
        let mut servers = start(Phase::Warm, &subjects)?;
        for query in queries(scale, role, Phase::Warm) {
            size.warm
                .push(warm(&mut meter, &mut targets(&mut servers), query));
        }
    }
    if scale.has(Phase::Cold) {
        let mut servers = start(Phase::Cold, &subjects)?;
        for query in queries(scale, role, Phase::Cold) {
            size.cold.push(cold(&mut meter, &mut servers, query)?);
        }
    }
    if scale.has(Phase::Remote) && role != Role::Small {
        let mut servers = start(Phase::Remote, &subjects)?;
        for query in queries(scale, role, Phase::Remote) {
            let first = cold(&mut meter, &mut servers, query)?;
            if role == Role::Main {
                (size.remote_warm).push(meter.repeated(&mut targets(&mut servers), &first));
            }
            size.remote_cold.push(first);
        }
    }
    if let Some(python) = &scale.chdb_python
        && scale.has(Phase::Clickhouse)
        && role == Role::Main
    {
        let mut clickhouse = ClickHouse::start(python, dataset)?;
        let mut servers = start(Phase::Clickhouse, &subjects[..1])?;
        let mut targets = targets(&mut servers);
        targets.push(&mut clickhouse);
        let all = queries(scale, role, Phase::Clickhouse);
        for query in all.filter(|query| clickhouse::sql(query).is_some()) {
            size.clickhouse.push(warm(&mut meter, &mut targets, query));
        }
    }
    Ok(size)
}

fn queries(scale: &ScaleOptions, role: Role, phase: Phase) -> impl Iterator<Item = &'static Query> {
    list::all().filter(move |query| match &scale.scale_queries[..] {
        [] if role == Role::Large => {
            LARGE.contains(&query.name) || (phase == Phase::Remote && NEEDLES.contains(&query.name))
        }
        [] => true,
        parts => parts.iter().any(|part| query.name.contains(part.as_str())),
    })
}

fn targets(servers: &mut [Vivace]) -> Vec<&mut dyn Target> {
    (servers.iter_mut().map(|server| server as &mut dyn Target)).collect()
}

fn warm(meter: &mut Meter<'_>, targets: &mut [&mut dyn Target], query: &'static Query) -> Line {
    let first = meter.once(targets, query);
    meter.repeated(targets, &first)
}

fn cold(
    meter: &mut Meter<'_>,
    servers: &mut [Vivace],
    query: &'static Query,
) -> Result<Line, Error> {
    servers.iter_mut().try_for_each(Vivace::restart)?;
    Ok(meter.once(&mut targets(servers), query))
}
