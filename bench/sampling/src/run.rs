//! Feeds one generated stream to all variants, and scores each.

use std::time::Duration;

use foldhash::HashSet;
use vivace_anomaly::Kind;
use vivace_model::TraceId;

use crate::Result;
use crate::cluster::Cluster;
use crate::control::{Bias, Control};
use crate::episodes::{Detection, Episode};
use crate::kept::{Kept, Quality};
use crate::variants::{Pilot, Variant};
use crate::workload::{DRAIN, Generator, Log, MINUTE, Options, START, Signal, Truth, Workload};

#[derive(Clone, Debug, clap::Parser)]
#[command(about = "Compares sampling policies on a synthetic workload with injected faults")]
pub struct Arguments {
    #[command(flatten)]
    pub workload: Options,
    /// The percentage of traces to keep
    #[arg(long, default_value_t = 5.0)]
    pub keep: f64,
    /// Sampler processes, which share the partitions
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub processes: u32,
    /// Only these policy sets
    #[arg(long, value_delimiter = ',')]
    pub only: Vec<Variant>,
    /// Also measures the bias of `adaptive` against a control run, which removes most of the sampling noise
    #[arg(long)]
    pub control: bool,
    /// Lists each missed fault and each false episode
    #[arg(long)]
    pub details: bool,
}

pub struct Scored {
    pub variant: Variant,
    pub quality: Quality,
    pub detection: Detection,
    pub controlled_bias: Option<Bias>,
    /// For each span of the measured hours: observing, deciding, copying kept spans, and the work of each minute.
    pub cpu_nanos: f64,
}

pub struct Results {
    pub workload: Workload,
    pub pilot: Pilot,
    pub variants: Vec<Scored>,
}

struct Contender {
    variant: Variant,
    cluster: Cluster,
    kept: Kept,
    credited: HashSet<TraceId>,
    listed: HashSet<u64>,
    episodes: Vec<Episode>,
    cpu: Duration,
}

#[allow(unsafe_code, reason = "std has no CPU clock")]
pub fn cpu_time() -> Duration {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the pointer is to a timespec that lives through the call.
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

impl Contender {
    /// Runs the minute that ends at a second since the start.
    fn minute(&mut self, end: u32, log: &Log, workload: &Workload, truth: &Truth) -> Result<()> {
        let is_measured = workload.options.measured().contains(&(end - 1));
        let before = cpu_time();
        for second in end - MINUTE + 1..=end {
            self.cluster.turn(second, &log.partitions)?;
        }
        if is_measured {
            self.cpu += cpu_time() - before;
        }
        for batch in self.cluster.forwarded.drain(..) {
            self.kept.add(&batch, truth, &workload.options);
        }
        let parts = self.cluster.steps.drain(..).flat_map(|step| step.parts);
        for sampled in parts.filter_map(|part| part.sampled) {
            for keep in &sampled.keeps {
                if self.credited.insert(keep.id) && is_measured {
                    self.kept
                        .credit(sampled.policy_of(keep).unwrap_or_default());
                }
            }
        }
        for episode in self.cluster.episodes() {
            if self.listed.insert(episode.id) {
                let (service, name) = (&episode.operation.service, &episode.operation.name);
                self.episodes.push(Episode {
                    operation: workload.find_operation(service, name),
                    signal: match episode.kind {
                        Kind::Latency => Signal::Latency,
                        Kind::ErrorRate => Signal::Errors,
                        Kind::NewOperation | Kind::NewEdge | Kind::NewException => Signal::Novelty,
                    },
                    listed: end,
                    description: format!(
                        "{:?} of {service} {name} {}: {:.4} against {:.4}, since second {}",
                        episode.kind,
                        episode.detail,
                        episode.observed,
                        episode.baseline,
                        episode.started.saturating_sub(START),
                    ),
                });
            }
        }
        Ok(())
    }
}

pub fn run(arguments: &Arguments) -> Result<Results> {
    let options = &arguments.workload;
    let workload = Workload::new(options);
    let pilot = Pilot::new(&workload);
    let variants = match arguments.only.as_slice() {
        [] => clap::ValueEnum::value_variants(),
        only => only,
    };
    let cluster = |variant: Variant| -> Result<Cluster> {
        let set = variant.policies(arguments.keep, pilot)?;
        Ok(Cluster::new(set, arguments.processes, options.partitions))
    };
    let control = arguments.control.then(|| cluster(Variant::Adaptive));
    let mut control = control.transpose()?.map(|one| Control::new(&workload, one));
    let contender = |&variant: &Variant| {
        Ok(Contender {
            variant,
            cluster: cluster(variant)?,
            kept: Kept::default(),
            credited: HashSet::default(),
            listed: HashSet::default(),
            episodes: Vec::new(),
            cpu: Duration::ZERO,
        })
    };
    let mut contenders = variants.iter().map(contender).collect::<Result<Vec<_>>>()?;
    let (mut generator, mut log) = (Generator::new(&workload, 1.0), Log::new(&workload, ""));
    let mut spans = 0;
    for second in 1..=options.measured().end + DRAIN {
        let delivered = generator.next_second();
        if options.measured().contains(&(second - 1)) {
            spans += delivered.len();
        }
        log.append(second, &delivered)?;
        if let Some(control) = &mut control {
            control.append(second, &delivered, &generator.truth)?;
        }
        if second.is_multiple_of(MINUTE) {
            for contender in &mut contenders {
                contender.minute(second, &log, &workload, &generator.truth)?;
            }
        }
    }
    let truth = generator.truth;
    let services: Vec<usize> = workload
        .topology
        .operations
        .iter()
        .map(|one| one.service)
        .collect();
    let scored = contenders.into_iter().map(|one| Scored {
        variant: one.variant,
        quality: one
            .kept
            .quality(&truth, options, pilot.slow_millis, &services),
        detection: Detection::new(&workload, &truth, &one.kept, &one.episodes),
        controlled_bias: (control.as_ref())
            .filter(|_| one.variant == Variant::Adaptive)
            .map(|control| control.bias(&one.kept.entries, &truth)),
        cpu_nanos: one.cpu.as_nanos() as f64 / spans as f64,
    });
    Ok(Results {
        variants: scored.collect(),
        workload,
        pilot,
    })
}
