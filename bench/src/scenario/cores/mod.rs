//! The same traffic on few and on many shards: what it costs, and the rate that the serial stages would allow with a CPU for each shard.

mod ceiling;
mod minio;
mod options;
mod run;

use std::path::Path;

use self::ceiling::{Stage, slowest_first};
pub use self::options::CoresOptions;
use self::options::Variant;
use self::run::{Run, run};
use super::summary::Measured;
use super::{Error, Options, Scenario, Summary};

const SECTION_SECONDS: &str = "vivace_block_builder_section_duration_seconds_sum";
/// The share of the busiest shard's time that merges may have taken.
const MERGES_MOST: f64 = 0.02;
/// Further stages are threads with next to no work.
const STAGES_SHOWN: usize = 7;

/// What came of one number of shards.
struct Outcome {
    shards: usize,
    run: Run,
    /// CPU microseconds of the busiest shard for each span of one partition.
    busiest: f64,
    /// Stages and their spans per second, the lowest first.
    ceilings: Vec<(String, f64)>,
}

/// A summary for each variant, and one for its baseline. Each runs once.
pub fn cores(options: &Options) -> Result<Vec<Summary>, Error> {
    let (cores, programs) = (&options.cores, options.programs()?);
    if cores.minio.is_none() && cores.cores_variants.iter().any(|variant| variant.minio) {
        return Err(Error::Failed("the variant minio needs --minio".into()));
    }
    let mut summaries = Vec::new();
    for variant in &cores.cores_variants {
        let all = |program: &Path, shards: &[u16]| -> Result<Vec<Outcome>, Error> {
            let each = |shards: &u16| outcome(options, variant, program, usize::from(*shards));
            shards.iter().map(each).collect()
        };
        let mut add = |name: &str, outcomes: &[Outcome], baseline: Option<&Outcome>| {
            let figures = outcomes
                .iter()
                .flat_map(|one| one.figures(&outcomes[0], baseline));
            let summary = Summary::new(Scenario::Cores, &[figures.collect()]);
            summaries.push(summary.named(&format!("{name}-{}", variant.name)));
        };
        let baseline = programs
            .get(1)
            .map(|program| all(program, &cores.cores_baseline_shards));
        let baseline = baseline.transpose()?.unwrap_or_default();
        add(
            "cores",
            &all(&programs[0], &cores.cores_shards)?,
            baseline.first(),
        );
        if !baseline.is_empty() {
            add("baseline: cores", &baseline, None);
        }
    }
    Ok(summaries)
}

fn outcome(
    options: &Options,
    variant: &Variant,
    program: &Path,
    shards: usize,
) -> Result<Outcome, Error> {
    eprintln!("  {}, {shards} shards: {}", variant.name, program.display());
    let mut options = Options {
        shards,
        ..options.clone()
    };
    let whole = run(&options, variant, program)?;
    // Merges can run on any shard, and the server does not tell which one they kept busy.
    let mut unmerged = None;
    if whole.early_merges > MERGES_MOST * whole.built.busiest_shard().seconds {
        eprintln!("    again without compaction, for the serial stages");
        options.no_compaction = true;
        unmerged = Some(run(&options, variant, program)?);
    }
    let serial = unmerged.as_ref().unwrap_or(&whole);
    // Seconds for as many spans as the first run had.
    let scale = whole.spans as f64 / serial.spans as f64;
    let partitions = serial.samples.partitions();
    let mut shard = serial.built.busiest_shard();
    shard.seconds *= scale;
    let busiest = whole.micros(shard.seconds) * partitions.min(shards) as f64;
    let sections = scale * serial.samples.sum(SECTION_SECONDS);
    let mut stages = whole.merged.pools();
    stages.extend([shard, Stage::new("sections", partitions, sections)]);
    let ceilings = slowest_first(stages).into_iter().map(|stage| {
        let name = match stage.width {
            1 => stage.name.clone(),
            width => format!("{} ({width})", stage.name),
        };
        (name, stage.ceiling(whole.spans))
    });
    Ok(Outcome {
        shards,
        busiest,
        ceilings: ceilings.collect(),
        run: whole,
    })
}

impl Run {
    fn micros(&self, seconds: f64) -> f64 {
        seconds * 1e6 / self.spans as f64
    }

    fn cpu(&self) -> f64 {
        self.micros(self.merged.process.as_secs_f64())
    }
}

impl Outcome {
    /// With ratios to the first number of shards, of this binary and of the baseline.
    fn figures(&self, first: &Self, baseline: Option<&Self>) -> Vec<Measured> {
        let (run, shards) = (&self.run, self.shards);
        let mut figures = Vec::new();
        let mut add = |name: &str, unit, value| {
            figures.push(Measured::new(
                format!("{shards} shards: {name}"),
                unit,
                value,
            ));
        };
        let each = |metric| run.samples.sum(metric) / run.requests as f64;
        add("partitions", "", run.samples.partitions() as f64);
        add("throughput", "spans/s", run.rate);
        add("ack p99", "ms", run.ack_p99);
        add("CPU", "us/span", run.cpu());
        if shards != first.shards {
            add(
                &format!("CPU to {} shards", first.shards),
                "",
                run.cpu() / first.run.cpu(),
            );
        }
        add(
            "CPU of short-lived threads",
            "us/span",
            run.micros(run.merged.unlisted().as_secs_f64()),
        );
        add(
            "clock time of merges",
            "us/span",
            run.micros(run.samples.stage_seconds("compact")),
        );
        add("peak RSS", "MiB", run.peak_rss);
        add("disk when idle", "MiB", run.idle_disk);
        add("disk afterwards", "MiB", run.disk);
        add(
            "records a request",
            "",
            each("vivace_ingest_log_records_total"),
        );
        add(
            "syncs a request",
            "",
            each("vivace_ingest_log_write_sync_duration_seconds_count"),
        );
        add("busiest shard", "us/span of a partition", self.busiest);
        if let Some(Self {
            shards, run: old, ..
        }) = baseline
        {
            for (name, ratio) in [
                ("CPU", run.cpu() / old.cpu()),
                ("busiest shard to CPU", self.busiest / old.cpu()),
                ("peak RSS", run.peak_rss / old.peak_rss),
                ("ack p99", run.ack_p99 / old.ack_p99),
            ] {
                add(
                    &format!("{name}, ratio to the baseline's {shards}"),
                    "",
                    ratio,
                );
            }
        }
        for (stage, ceiling) in self.ceilings.iter().take(STAGES_SHOWN) {
            add(&format!("ceiling of {stage}"), "spans/s", *ceiling);
        }
        if let Some((stage, ceiling)) = self.ceilings.first() {
            let name = format!("{shards} shards, limited by {stage}: ceiling");
            figures.push(Measured::new(name, "spans/s", *ceiling));
        }
        figures
    }
}
